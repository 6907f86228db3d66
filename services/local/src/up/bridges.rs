//! Runs bridges to existing tools as child processes.

use std::{fs, path::PathBuf};

use bridge::file::{BridgeFile, Tools};
use client::{context::NatsTls, failure::Failure, input::InputText};
use contracts::ids::WorkspaceId;
use ops::users::{Passwords, WORKER};
use terminal::screen::Screen;
use tokio::process::Command;

use super::{
    child::{ChildSpec, Children, current_executable},
    directory::Directory,
    readiness::ReadinessCheck,
};

/// The log line that signals that the bridge is ready.
pub const READY: &str = "the bridge serves";

/// Reads a bridge file. Relative paths in it are resolved against its directory.
pub fn read(path: &std::path::Path) -> Result<BridgeFile, Failure> {
    let mut file: BridgeFile = InputText::read_file(path)?.document(&BridgeFile::schema())?;
    if let Some(directory) = path.parent() {
        file.resolve_paths(directory);
    }
    Ok(file)
}

/// The broker that bridges connect to, and the workspace that they serve.
pub struct ConnectionSettings<'a> {
    pub nats_url: &'a str,
    pub nats_tls: &'a NatsTls,
    pub passwords: Option<&'a Passwords>,
    pub workspace: &'a WorkspaceId,
}

/// Starts a bridge for each file and waits until it is ready.
pub async fn start(
    files: &[PathBuf],
    directory: &Directory,
    settings: &ConnectionSettings<'_>,
    children: &mut Children,
    screen: Screen,
) -> Result<(), Failure> {
    for (index, path) in files.iter().enumerate() {
        let skills = read(path)?.skills;
        let is_mcp = skills
            .iter()
            .any(|skill| matches!(skill.tools, Tools::Mcp(_)));
        let read_error =
            |error| Failure::Usage(format!("cannot read `{}`: {error}", path.display()));
        let file = fs::canonicalize(path).map_err(read_error)?;
        let mut arguments = vec![
            "bridge".to_owned(),
            if is_mcp { "mcp" } else { "http" }.to_owned(),
            file.display().to_string(),
            format!("--nats-url={}", settings.nats_url),
            format!("--workspace={}", settings.workspace),
        ];
        if let Some(passwords) = settings.passwords {
            arguments.push(format!("--nats-user={WORKER}"));
            let file = passwords.file(WORKER);
            arguments.push(format!("--nats-password-file={}", file.display()));
        }
        arguments.extend(settings.nats_tls.cli_args());
        let name = format!("bridge-{}", index + 1);
        let program = current_executable()?;
        let spec = ChildSpec::new(directory, &name, ReadinessCheck::Logged(READY), move || {
            let mut command = Command::new(&program);
            command.args(&arguments);
            command
        });
        children.start_other(spec).ready().await?;
        let skills: Vec<String> = skills
            .iter()
            .map(|it| format!("{}@{}", it.key, it.version))
            .collect();
        screen.note("bridge", &format!("serving {}", skills.join(", ")));
    }
    Ok(())
}
