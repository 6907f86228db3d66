//! `drafter`: runs the drafter until it is stopped.

use std::path::PathBuf;

use client::failure::Failure;
use telemetry::logging::{self, LogFormat};
use terminal::{session::GlobalArgs, stop::Stop};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// JSON or YAML file with the model's `url`, `model` and `apiKey`
    file: PathBuf,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let model = local::up::drafter::load(&args.file)?;
    let session = global.session("planner").inspect_err(|_| {
        let advice = "the drafter needs its own principal: run `user add NAME --role planner --type agent` and `login`, then \
                      pass `--context`. With `up`, use `--drafter` instead";
        global.screen().with_notes_to_stderr().note("fix", advice);
    })?;
    logging::start("info", LogFormat::Text);
    let stop = Stop::on_signals()?;
    tokio::select! {
        // An unfinished draft is requested again at the next start.
        () = stop.wait() => Ok(()),
        result = drafter::serve(&session.api, &model) => result,
    }
}
