//! Connects coding agents to the hook. `hook settings` prints their settings, and [`enroll`] installs them.
//!
//! * [`credential`]: the context that the hook reads, which can only request
//! * [`formats`]: each agent's settings; [`locations`]: their files
//! * [`settings_file`]: edits a file; [`switches`]: finds the settings that turn hooks off
//! * [`verify`]: runs the commands in the settings

mod credential;
pub mod enroll;
mod formats;
mod locations;
mod settings_file;
mod switches;
mod verify;

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use client::{context::store::ENROLLED, failure::Failure};
use serde_json::json;
use terminal::{screen::shell_quote, session::GlobalArgs};

use self::{credential::Credential, formats::Invocation};
use super::{Options, Program};

/// Where managed settings expect this program, if it is in a home directory on the administrator's machine.
const SHARED_BINARY: &str = "/usr/local/bin/controlplane";

#[derive(Debug, clap::Args)]
pub struct SettingsArgs {
    /// The coding agent
    #[arg(value_name = "PROGRAM")]
    program: Program,
    /// Print machine-wide settings, which use each user's enrollment
    #[arg(long)]
    managed: bool,
    #[command(flatten)]
    options: Options,
}

pub async fn print_settings(args: SettingsArgs, global: &GlobalArgs) -> Result<(), Failure> {
    if args.managed {
        return print_managed_settings(args.program, &args.options, global);
    }
    let credential = Credential::select(global).await?;
    let invocation = Invocation {
        binary: &binary()?,
        context: &credential.save(&global.context_store()?)?,
        options: &args.options,
        enroll_command: None,
    };
    let settings = formats::settings(args.program, &invocation);
    let screen = global.screen().with_notes_to_stderr();
    screen.print_result(&settings, || format!("{settings:#}"));
    if let Some(warning) = switches::trust_warning(args.program, false) {
        screen.note("warning", warning);
    }
    Ok(())
}

fn print_managed_settings(
    program: Program,
    options: &Options,
    global: &GlobalArgs,
) -> Result<(), Failure> {
    let mut binary = binary()?;
    if global.home().is_some_and(|home| binary.starts_with(home)) {
        binary = SHARED_BINARY.into();
    }
    let url = global.context().map_or("URL".to_owned(), |it| it.url);
    let enroll = format!("controlplane hook enroll --url {}", shell_quote(&url));
    let invocation = Invocation {
        binary: &binary,
        context: Path::new(ENROLLED),
        options,
        enroll_command: Some(&enroll),
    };
    let text = formats::managed_settings(program, &invocation);
    let [linux, macos] = locations::managed_files(program);
    let screen = global.screen().with_notes_to_stderr();
    let report = json!({ "content": text, "linux": linux, "macos": macos, "binary": binary });
    screen.print_result(&report, || text.clone());
    let place = if linux == macos {
        format!("`{linux}`")
    } else {
        format!("`{linux}` (Linux) or `{macos}` (macOS)")
    };
    let steps = format!(
        "on each machine, install `{}`, and add these settings to {place}, writable only by root",
        binary.display()
    );
    screen.note("next", &steps);
    screen.note("then", &format!("each developer runs `{enroll}`"));
    if let Some(warning) = switches::trust_warning(program, true) {
        screen.note("warning", warning);
    }
    Ok(())
}

/// Returns the absolute path of this program, because an agent's `PATH` can differ from its user's.
fn binary() -> anyhow::Result<PathBuf> {
    std::env::current_exe().context("cannot determine the path of this program")
}
