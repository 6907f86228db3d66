//! The benchmark's worker, which runs as a separate process.

use std::{fs, path::PathBuf};

use contracts::ids::WorkspaceId;
use serde_json::json;
use worker::{Call, Limits, Worker};

use crate::{plan::ENTRY_POINT, process::print_line};

/// The line that the worker prints once it is ready.
pub const READY: &str = "serves the skill";

#[derive(Debug, clap::Args)]
pub struct WorkerArgs {
    #[arg(long)]
    url: String,
    #[arg(long)]
    workspace: WorkspaceId,
    #[arg(long)]
    password_file: PathBuf,
}

/// Serves the skill as the broker user `user`.
pub async fn run(args: WorkerArgs, user: &str) -> anyhow::Result<()> {
    let password = fs::read_to_string(&args.password_file)?;
    let limits = Limits {
        calls_max: 4096,
        ..Limits::default()
    };
    let worker = Worker::connect(&args.url, user, password.trim_end(), limits).await?;
    let echo = |call: Call| async move { Ok(json!({ "message": call.inputs.get("message") })) };
    print_line(READY);
    let forever = std::future::pending();
    let served = worker
        .serve(args.workspace.as_str(), ENTRY_POINT, echo, forever)
        .await;
    Ok(served?)
}
