//! Runs bridges to existing tools as child processes.

use std::{fs, path::PathBuf};

use bridge::file::{BridgeFile, Tools};
use client::{context::Context, failure::Failure, input::InputText};
use contracts::ids::SkillKey;
use tokio::process::Command;
use tokio_util::sync::CancellationToken;

use super::{
    child::{ChildSpec, Children, current_executable},
    directory::Directory,
    readiness::ReadinessCheck,
};

/// The log line that signals that the bridge is ready.
pub const READY: &str = "the bridge serves";

/// Passes the broker's URL to a bridge. Other users could read its credentials in a command line.
pub const URL_VARIABLE: &str = "CONTROL_PLANE_BRIDGE_NATS_URL";

/// Reads a bridge file. Relative paths in it are resolved against its directory.
pub fn read(path: &std::path::Path) -> Result<BridgeFile, Failure> {
    let mut file: BridgeFile = InputText::read_file(path)?.document(&BridgeFile::schema())?;
    if let Some(directory) = path.parent() {
        file.resolve_paths(directory);
    }
    Ok(file)
}

/// The bridge of one file.
#[derive(Clone)]
pub struct RunningBridge {
    pub skills: Vec<SkillKey>,
    pub stop: CancellationToken,
}

/// Returns the subcommand of `bridge` that serves a file.
pub fn kind(file: &BridgeFile) -> &'static str {
    let is_mcp = file
        .skills
        .iter()
        .any(|it| matches!(it.tools, Tools::Mcp(_)));
    if is_mcp { "mcp" } else { "http" }
}

/// Starts a bridge for each file and waits until it is ready.
pub async fn start(
    files: &[PathBuf],
    directory: &Directory,
    context: &Context,
    children: &mut Children,
) -> Result<Vec<RunningBridge>, Failure> {
    let screen = children.screen();
    let mut running = Vec::new();
    for (index, path) in files.iter().enumerate() {
        let bridge = read(path)?;
        let read_error =
            |error| Failure::Usage(format!("cannot read `{}`: {error}", path.display()));
        let file = fs::canonicalize(path).map_err(read_error)?;
        let mut arguments = vec![
            "bridge".to_owned(),
            kind(&bridge).to_owned(),
            file.display().to_string(),
            format!("--workspace={}", context.workspace),
        ];
        if let Some(worker) = &context.worker {
            arguments.push(format!("--nats-user={}", worker.user));
            arguments.push(format!(
                "--nats-password-file={}",
                worker.password_file.display()
            ));
        }
        arguments.extend(context.nats_tls.cli_args());
        let name = format!("bridge-{}", index + 1);
        let program = current_executable()?;
        let url = context.nats_url.clone();
        let spec = ChildSpec::new(directory, &name, ReadinessCheck::Logged(READY), move || {
            let mut command = Command::new(&program);
            command.args(&arguments).env(URL_VARIABLE, url.reveal());
            command
        });
        let child = children.start_other(spec);
        child.ready().await.map_err(|failure| {
            Failure::Unsuccessful(format!(
                "{failure}\nto start without it, pass `--bridge off`"
            ))
        })?;
        running.push(RunningBridge {
            skills: bridge.skills.iter().map(|it| it.key.clone()).collect(),
            stop: child.stop_token(),
        });
        let skills: Vec<String> = bridge
            .skills
            .iter()
            .map(|it| format!("{}@{}", it.key, it.version))
            .collect();
        screen.note("bridge", &format!("serving {}", skills.join(", ")));
    }
    Ok(running)
}
