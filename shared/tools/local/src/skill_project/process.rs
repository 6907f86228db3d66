//! The worker of a skill under development. One process first describes the skill and then serves it, so the installed
//! manifest always describes the code that runs.

use std::{
    process::{ExitStatus, Stdio},
    time::Duration,
};

use anyhow::{Context as _, bail};
use client::failure::Failure;
use contracts::{
    bundle::DEVELOPMENT,
    canonical::Digest,
    ids::{SkillKey, SkillVersion},
    manifest::SkillManifest,
};
use ops::manifest::development_manifest;
use serde::Deserialize;
use serde_json::Value;
use tokio::{
    io::{self, AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    process::{Child, ChildStdout},
    time::timeout,
};

use super::Project;
use crate::worker_login::WorkerLogin;

/// Distinguishes the description from anything else that the skill prints.
const MARKER: &str = "control-plane-skill:";

const DESCRIBE_TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Deserialize)]
pub struct Description {
    pub key: SkillKey,
    pub metadata: Value,
}

impl Description {
    /// Returns the unsigned manifest. `code` is the digest of the sources.
    pub fn manifest(&self, version: &str, code: Digest) -> Result<SkillManifest, Failure> {
        let key = self.key.as_str();
        let entry_point = format!("nats:{}", entry_point(&self.key));
        let mut metadata = self.metadata.clone();
        bridge::proposal::complete_functions(&mut metadata);
        development_manifest((key, version), DEVELOPMENT, (&entry_point, code), &metadata)
    }
}

/// Returns the name of the entry point that the SDKs derive from a key.
pub(crate) fn entry_point(key: &SkillKey) -> String {
    key.as_str().replace('.', "-")
}

pub struct WorkerProcess(Child);

impl WorkerProcess {
    /// Starts the worker. It receives no calls until [`Self::serve`], and is killed if it is dropped. Without a
    /// login, it can only describe itself. With a version, it returns the calls that were planned for another one.
    pub async fn start(
        project: &Project,
        login: Option<&WorkerLogin>,
        version: Option<&SkillVersion>,
    ) -> anyhow::Result<(Self, Description)> {
        let mut command = project.worker_command();
        command.env("CONTROL_PLANE_DESCRIBE", MARKER);
        command.envs(version.map(|it| ("CONTROL_PLANE_SKILL_VERSION", it.as_str())));
        if let Some(login) = login {
            login.pass_to(&mut command);
        }
        // In a process group of its own, Ctrl-C does not interrupt the programs that a handler is running.
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .process_group(0)
            .spawn()
            .context("cannot start the skill")?;
        let mut output = BufReader::new(
            child
                .stdout
                .take()
                .context("the skill has no standard output")?,
        );
        let description = timeout(DESCRIBE_TIMEOUT, read_description(&mut output))
            .await
            .context("the skill did not call `run` within a minute")??;
        tokio::spawn(async move { io::copy(&mut output, &mut io::stderr()).await });
        Ok((Self(child), description))
    }

    pub async fn serve(&mut self) -> anyhow::Result<()> {
        let mut input = self
            .0
            .stdin
            .take()
            .context("the skill is already serving")?;
        input.write_all(b"\n").await.context("the skill has exited")
    }

    /// Tells the worker to finish its calls and exit.
    pub fn request_stop(&self) {
        crate::up::child::signal(self.0.id(), libc::SIGTERM);
    }

    /// Waits until the worker exits. Cancel-safe.
    pub async fn wait(&mut self) -> anyhow::Result<ExitStatus> {
        self.0.wait().await.context("cannot wait for the worker")
    }
}

async fn read_description(output: &mut BufReader<ChildStdout>) -> anyhow::Result<Description> {
    let mut lines = output.split(b'\n');
    while let Some(line) = lines.next_segment().await? {
        let line = String::from_utf8_lossy(&line);
        match line.split_once(MARKER) {
            Some((_, json)) => {
                return serde_json::from_str(json).context("the skill's declaration is invalid");
            }
            None => eprintln!("{line}"),
        }
    }
    bail!("the skill exited before it called `run`")
}
