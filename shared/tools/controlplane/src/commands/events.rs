//! `events`. `events tail` follows the live feed, and `events forward` uses the API. The other subcommands read the
//! log as a read-only broker user, or through the API if the context has no broker.

pub mod account;
pub mod export;
pub mod forward;
pub mod show;
pub mod tail;

use client::failure::Failure;
use terminal::session::GlobalArgs;

#[derive(Debug, clap::Subcommand)]
pub enum Events {
    /// Export the log as JSON lines, byte for byte as stored; after `login`, only your workspace
    Export(export::Args),
    /// Show events from the log or an exported file: who did what, when, and with which inputs
    Show(Box<show::Args>),
    /// Print the audit report of an execution: the request, the policies applied, the votes with their inputs, and
    /// the results
    Account(account::Args),
    /// Follow new events in the workspace until Ctrl-C
    Tail(tail::Args),
    /// Write the workspace's events as JSON Lines for a SIEM, resuming where the previous run stopped
    Forward(forward::Args),
}

pub async fn events(command: Events, global: &GlobalArgs) -> Result<(), Failure> {
    match command {
        Events::Export(args) => export::run(args, global).await,
        Events::Show(args) => show::run(*args, global).await,
        Events::Account(args) => account::run(args, global).await,
        Events::Tail(args) => tail::run(args, global).await,
        Events::Forward(args) => forward::run(args, global).await,
    }
}
