//! The worker of a skill under development. One process first describes the skill and then serves it, so the installed
//! manifest always describes the code that runs.

use std::{
    process::{ExitStatus, Stdio},
    time::Duration,
};

use anyhow::{Context as _, bail};
use client::{context::Context, failure::Failure};
use contracts::{bundle::DEVELOPMENT, canonical::Digest, ids::SkillKey, manifest::SkillManifest};
use ops::manifest::development_manifest;
use serde::Deserialize;
use serde_json::Value;
use tokio::{
    io::{self, AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    process::{Child, ChildStdout},
    time::timeout,
};

use super::Project;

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
        // The SDKs derive the same entry point from the key.
        let entry_point = format!("nats:{}", key.replace('.', "-"));
        let mut metadata = self.metadata.clone();
        bridge::proposal::complete_functions(&mut metadata);
        development_manifest((key, version), DEVELOPMENT, (&entry_point, code), &metadata)
    }
}

pub struct WorkerProcess(Child);

impl WorkerProcess {
    /// Starts the worker. It receives no calls until [`Self::serve`], and is killed if it is dropped. Without a
    /// context, it can only describe itself.
    pub async fn start(
        project: &Project,
        context: Option<&Context>,
    ) -> anyhow::Result<(Self, Description)> {
        let mut command = project.worker_command();
        command.env("CONTROL_PLANE_DESCRIBE", MARKER);
        if let Some(context) = context {
            let ca_file = context.nats_tls.ca_file.iter();
            command
                .env("CONTROL_PLANE_NATS_URL", &context.nats_url)
                .env("CONTROL_PLANE_WORKSPACE", context.workspace.as_str())
                .envs(ca_file.map(|it| ("CONTROL_PLANE_NATS_CA_FILE", it)));
        }
        if let Some(user) = context.and_then(|it| it.worker.as_ref()) {
            command.env("CONTROL_PLANE_NATS_USER", &user.user).env(
                "CONTROL_PLANE_NATS_PASSWORD_FILE",
                std::path::absolute(&user.password_file)?,
            );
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
