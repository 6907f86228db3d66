//! The files that connect the events of one session, each of which is handled by a new process.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::Context as _;
use client::secrets::{random_secret, write_private_json};
use contracts::{
    canonical::Digest,
    ids::{ExecutionId, TaskId},
    operations::call::ReportInput,
    task::LIFETIME_MS_MAX,
};
use domain::execution::intake::CLAIM_MS;
use host::clock::{Ambient as _, System};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::tools::real_path;

/// The directory of a session that contains its undelivered messages.
const OUTBOX: &str = "outbox";

/// A message for the control plane, which stays on disk until it has been delivered.
#[derive(Serialize, Deserialize)]
pub enum Message {
    /// A prompt of the user.
    Request(String),
    Report(Box<ReportInput>),
}

/// The file of an undelivered message.
pub struct StoredFile(PathBuf);

impl StoredFile {
    /// A failure only causes the message to be sent again, which is harmless.
    pub fn remove(self) {
        let _ = fs::remove_file(self.0);
    }
}

/// The task of a session.
#[derive(Serialize, Deserialize)]
pub struct SessionTask {
    pub id: TaskId,
    pub token: String,
}

/// A call that was allowed and has not been reported yet.
#[derive(Serialize, Deserialize)]
pub struct RunningCall {
    pub execution_id: ExecutionId,
    pub token: String,
}

pub struct SessionFiles(PathBuf);

impl SessionFiles {
    /// Returns the files of the session with this identity. Names are hashed, because they come from the agent.
    pub fn new(root: &Path, identity: [&str; 3]) -> Self {
        Self(root.join(Digest::of(identity.join("\n").as_bytes()).to_string()))
    }

    pub fn task(&self) -> anyhow::Result<Option<SessionTask>> {
        read(&self.0.join("task.json"))
    }

    /// Saves the task, unless a parallel hook has saved one first. Returns the saved task.
    pub fn save_task(&self, task: SessionTask) -> anyhow::Result<SessionTask> {
        self.remove_old_sessions();
        self.save_once("task.json", task)
    }

    /// Returns the directory of the session's first event. The model can choose the directory of later ones.
    pub fn project(&self, current: &Path) -> anyhow::Result<PathBuf> {
        self.save_once("project.json", real_path(current))
    }

    /// Saves a value unless the file exists, and returns the file's value.
    fn save_once<T: Serialize + DeserializeOwned>(
        &self,
        name: &str,
        value: T,
    ) -> anyhow::Result<T> {
        let own = self.0.join(random_secret());
        let shared = self.0.join(name);
        if let Some(saved) = read(&shared)? {
            return Ok(saved);
        }
        self.write(&own, &value)?;
        let linked = fs::hard_link(&own, &shared);
        fs::remove_file(&own)?;
        match linked {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                Ok(read(&shared)?.unwrap_or(value))
            }
            linked => linked
                .map(|()| value)
                .with_context(|| format!("cannot write `{}`", shared.display())),
        }
    }

    pub fn save_call(&self, id: &str, call: &RunningCall) -> anyhow::Result<()> {
        self.write(&self.call_file(id), call)
    }

    pub fn call(&self, id: &str) -> anyhow::Result<Option<RunningCall>> {
        read(&self.call_file(id))
    }

    /// Saves an allowed call that the agent is about to announce again, with the same inputs and a new ID.
    pub fn save_handover(&self, inputs: Digest, call: &RunningCall) -> anyhow::Result<()> {
        self.write(&self.handover_file(inputs), call)
    }

    /// Moves a recent call from [`Self::save_handover`] to its new ID. Returns whether there was one.
    pub fn take_handover(&self, inputs: Digest, id: &str) -> bool {
        let file = self.handover_file(inputs);
        let is_recent = age(&file).is_some_and(|it| it < Duration::from_millis(CLAIM_MS));
        is_recent && fs::rename(file, self.call_file(id)).is_ok()
    }

    fn handover_file(&self, inputs: Digest) -> PathBuf {
        self.0.join(format!("handover-{inputs}.json"))
    }

    pub fn forget_call(&self, id: &str) -> io::Result<()> {
        fs::remove_file(self.call_file(id))
    }

    pub fn store(&self, message: &Message) -> anyhow::Result<()> {
        let name = format!("{}.json", System.ordered_uuid());
        self.write(&self.0.join(OUTBOX).join(name), message)
    }

    /// Returns the undelivered messages, oldest first. Skips those that a parallel hook is writing or has removed.
    pub fn stored(&self) -> impl Iterator<Item = (StoredFile, Message)> + use<> {
        let entries = fs::read_dir(self.0.join(OUTBOX))
            .into_iter()
            .flatten()
            .flatten();
        let files: BTreeSet<_> = entries.map(|it| it.path()).collect();
        files.into_iter().filter_map(|file| {
            let message = read(&file).ok()??;
            Some((StoredFile(file), message))
        })
    }

    fn call_file(&self, id: &str) -> PathBuf {
        self.0
            .join(format!("call-{}.json", Digest::of(id.as_bytes())))
    }

    fn write(&self, file: &Path, value: &impl Serialize) -> anyhow::Result<()> {
        let written = fs::create_dir_all(file.parent().unwrap_or(&self.0))
            .and_then(|()| write_private_json(file, value));
        written.with_context(|| format!("cannot write `{}`", file.display()))
    }

    /// Removes the sessions whose tasks have expired. A failure only leaves their files behind.
    fn remove_old_sessions(&self) {
        let sessions = self.0.parent().and_then(|root| fs::read_dir(root).ok());
        for session in sessions.into_iter().flatten().flatten() {
            if age(&session.path()) > Some(Duration::from_millis(LIFETIME_MS_MAX)) {
                let _ = fs::remove_dir_all(session.path());
            }
        }
    }
}

fn age(path: &Path) -> Option<Duration> {
    path.metadata().ok()?.modified().ok()?.elapsed().ok()
}

fn read<T: DeserializeOwned>(file: &Path) -> anyhow::Result<Option<T>> {
    let value = match fs::read(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        bytes => bytes.and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)),
    };
    value
        .map(Some)
        .with_context(|| format!("cannot read `{}`", file.display()))
}
