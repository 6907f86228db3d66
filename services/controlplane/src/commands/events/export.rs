//! `events export`: writes the log as JSON lines, exactly as stored.

use std::{
    os::fd::AsFd as _,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use audit::remote::{ApiLog, Filter, is_api_only};
use client::failure::Failure;
use replay::{
    export::{self, ExportSummary, writer::ExportWriter},
    remote::RemoteLog as _,
};
use terminal::{screen::count, session::GlobalArgs};
use tokio::fs::File;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// File to write to; defaults to standard output
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let context = global.context()?;
    let output = args.output.as_deref();
    let exported = if is_api_only(&context) {
        let log = ApiLog::open(global, None, Filter::whole_log()).await?;
        export_workspace(log, create(output).await?).await?
    } else {
        let journal = ops::log::open_for_export(&context, "events export").await?;
        let exported = export::run(journal.as_ref(), &mut create(output).await?).await;
        journal.close().await;
        exported.map_err(anyhow::Error::new)?
    };
    if let Some(path) = output {
        global.screen().print_result(&exported, || {
            let omitted = exported.omitted.map(|omitted| {
                format!(
                    ", with only the hashes of {} of other workspaces",
                    count(omitted, "event")
                )
            });
            format!(
                "wrote {} to {}{}\nsha256 {}",
                count(exported.messages, "message"),
                path.display(),
                omitted.unwrap_or_default(),
                exported.sha256
            )
        });
    }
    Ok(())
}

async fn export_workspace(mut log: ApiLog, output: File) -> Result<ExportSummary, Failure> {
    let writer = ExportWriter::start(output, log.header()).await;
    let mut writer = writer.map_err(anyhow::Error::new)?;
    while let Some(item) = log.next_item().await? {
        writer.write_item(item).await.map_err(anyhow::Error::new)?;
    }
    Ok(writer.finish().await.map_err(anyhow::Error::new)?)
}

async fn create(output: Option<&Path>) -> anyhow::Result<File> {
    let Some(path) = output else {
        let stdout = std::io::stdout().as_fd().try_clone_to_owned();
        let stdout = stdout.context("cannot write to standard output")?;
        return Ok(File::from_std(stdout.into()));
    };
    let file = File::create(path).await;
    file.with_context(|| format!("cannot write `{}`", path.display()))
}
