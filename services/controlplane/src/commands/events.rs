//! `events`. `events tail` follows the live feed. The other subcommands read the log directly, as a read-only
//! broker user.

pub mod account;
pub mod show;
pub mod tail;

use std::{os::fd::AsFd as _, path::PathBuf};

use anyhow::Context as _;
use client::failure::Failure;
use ops::log::open;
use replay::export;
use terminal::{screen::count, session::GlobalArgs};

#[derive(Debug, clap::Subcommand)]
pub enum Events {
    /// Export the entire log as JSON lines, byte for byte as stored
    Export {
        /// File to write to; defaults to standard output
        #[arg(long, value_name = "FILE")]
        output: Option<PathBuf>,
    },
    /// Show events from the log or an exported file: who did what, when, and with which inputs
    Show(Box<show::Args>),
    /// Print the audit report of an execution: the request, the policies applied, the votes with their inputs, and
    /// the results
    Account(account::Args),
    /// Follow new events in the workspace until Ctrl-C
    Tail(tail::Args),
}

pub async fn events(command: Events, global: &GlobalArgs) -> Result<(), Failure> {
    let output = match command {
        Events::Export { output } => output,
        Events::Show(args) => return show::run(*args, global).await,
        Events::Account(args) => return account::run(args, global).await,
        Events::Tail(args) => return tail::run(args, global).await,
    };
    let journal = open(&global.context()?).await?;
    let exported = match &output {
        None => {
            let stdout = std::io::stdout().as_fd().try_clone_to_owned();
            let stdout = stdout.context("cannot write to standard output")?;
            let mut stdout = tokio::fs::File::from_std(stdout.into());
            export::run(journal.as_ref(), &mut stdout).await
        }
        Some(path) => {
            let mut file = tokio::fs::File::create(path)
                .await
                .with_context(|| format!("cannot write `{}`", path.display()))?;
            export::run(journal.as_ref(), &mut file).await
        }
    };
    journal.close().await;
    let exported = exported.map_err(anyhow::Error::new)?;
    if let Some(path) = output {
        global.screen().print_result(&exported, || {
            let messages = count(exported.messages, "message");
            format!(
                "wrote {messages} to {}\nsha256 {}",
                path.display(),
                exported.sha256
            )
        });
    }
    Ok(())
}
