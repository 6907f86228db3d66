//! The files that connect the events of one session, each of which is handled by a new process.

use std::{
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
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// The directory of a session that contains its undelivered reports.
const REPORTS: &str = "reports";

/// The number of stored reports that one hook sends, so that it still has time for its own event.
const RESENT_MAX: usize = 8;

/// The task of a session.
#[derive(Serialize, Deserialize)]
pub struct SessionTask {
    pub id: TaskId,
    pub token: String,
    /// The directory that the session started in.
    pub project: PathBuf,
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
        let (own, shared) = (self.0.join(random_secret()), self.0.join("task.json"));
        self.write(&own, &task)?;
        let linked = fs::hard_link(&own, &shared);
        fs::remove_file(&own)?;
        match linked {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                Ok(self.task()?.unwrap_or(task))
            }
            linked => linked
                .map(|()| task)
                .with_context(|| format!("cannot write `{}`", shared.display())),
        }
    }

    pub fn save_call(&self, id: &str, call: &RunningCall) -> anyhow::Result<()> {
        self.write(&self.call_file(id), call)
    }

    pub fn call(&self, id: &str) -> anyhow::Result<Option<RunningCall>> {
        read(&self.call_file(id))
    }

    /// Replaces a running call with its report, which stays on disk until it has been delivered.
    pub fn store_report(&self, id: &str, report: &ReportInput) -> anyhow::Result<()> {
        self.write(&self.report_file(report.execution_id), report)?;
        Ok(fs::remove_file(self.call_file(id))?)
    }

    /// Returns some of the undelivered reports. Skips those that a parallel hook is writing or has removed.
    pub fn stored_reports(&self) -> Vec<ReportInput> {
        let files = fs::read_dir(self.0.join(REPORTS))
            .into_iter()
            .flatten()
            .flatten();
        let reports = files.filter_map(|it| read(&it.path()).ok()?);
        reports.take(RESENT_MAX).collect()
    }

    /// A failure only causes the report to be sent again.
    pub fn remove_report(&self, execution: ExecutionId) {
        let _ = fs::remove_file(self.report_file(execution));
    }

    fn report_file(&self, execution: ExecutionId) -> PathBuf {
        self.0.join(REPORTS).join(format!("{execution}.json"))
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
            let age = session
                .metadata()
                .and_then(|it| it.modified())
                .ok()
                .and_then(|it| it.elapsed().ok());
            if age > Some(Duration::from_millis(LIFETIME_MS_MAX)) {
                let _ = fs::remove_dir_all(session.path());
            }
        }
    }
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
