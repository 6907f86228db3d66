//! The files that connect the events of one session, each of which is handled by a new process.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use contracts::{
    canonical::Digest,
    ids::{ExecutionId, TaskId},
    task::LIFETIME_MS_MAX,
};
use domain::execution::intake::CLAIM_MS;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{files, outbox::Outbox, paths::real_path};

const PLANE: &str = "plane.json";
const TASK: &str = "task.json";
const ENDED: &str = "ended.json";
const PROMPTS: &str = "prompts";

/// The task of a session.
#[derive(Clone, Serialize, Deserialize)]
pub struct SessionTask {
    pub id: TaskId,
    pub token: String,
}

/// A call that was allowed and has not been reported yet.
#[derive(Serialize, Deserialize)]
pub struct RunningCall {
    /// `None` if the call runs offline.
    pub execution_id: Option<ExecutionId>,
    pub token: String,
}

/// A call for which the agent has prompted its user.
#[derive(Serialize, Deserialize)]
pub struct OpenPrompt {
    pub call_id: String,
    pub turn: Option<String>,
}

pub struct SessionFiles(PathBuf);

impl SessionFiles {
    /// Returns the files of a session with a control plane. Names are hashed, because they come from the agent.
    pub fn open(root: &Path, plane: &str, session_id: &str) -> anyhow::Result<Self> {
        let name = Digest::of(format!("{plane}\n{session_id}").as_bytes());
        let session = Self(root.join(name.to_string()));
        files::create(&session.0.join(PLANE), &plane)?;
        Ok(session)
    }

    /// Returns the sessions with a control plane that have undelivered messages.
    pub fn with_messages(&self, plane: &str) -> impl Iterator<Item = Self> {
        self.all().filter(move |session| {
            let saved = || files::read::<String>(&session.0.join(PLANE)).ok().flatten();
            !session.outbox().is_empty() && saved().as_deref() == Some(plane)
        })
    }

    pub fn outbox(&self) -> Outbox {
        Outbox::new(self.0.join("outbox"))
    }

    pub fn receipts_directory(&self) -> PathBuf {
        self.0.join("receipts")
    }

    pub fn task(&self) -> anyhow::Result<Option<SessionTask>> {
        files::read(&self.0.join(TASK))
    }

    /// Saves the task, unless a parallel hook has saved one first. Returns the saved task.
    pub fn save_task(&self, task: SessionTask) -> anyhow::Result<SessionTask> {
        self.remove_old_sessions();
        self.save_once(TASK, task)
    }

    /// Remembers that the control plane no longer accepts the task.
    pub fn mark_ended(&self) -> anyhow::Result<()> {
        files::create(&self.0.join(ENDED), &true).map(drop)
    }

    pub fn has_ended(&self) -> bool {
        self.0.join(ENDED).exists()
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
        let file = self.0.join(name);
        files::create(&file, &value)?;
        Ok(files::read(&file)?.unwrap_or(value))
    }

    pub fn save_call(&self, id: &str, call: &RunningCall) -> anyhow::Result<()> {
        for file in self.call_files(id) {
            if files::create(&file, call)? {
                break;
            }
        }
        Ok(())
    }

    /// Removes and returns the newest call with this ID. An older one was probably declined.
    pub fn take_call(&self, id: &str) -> anyhow::Result<Option<RunningCall>> {
        while let Some(file) = self.call_files(id).take_while(|it| it.exists()).last() {
            let call = files::read(&file)?;
            if files::remove(&file)? {
                return Ok(call);
            }
        }
        Ok(None)
    }

    /// Returns the file names for calls with this ID. Identical calls share an ID if their agent assigns none.
    fn call_files(&self, id: &str) -> impl Iterator<Item = PathBuf> {
        let digest = Digest::of(id.as_bytes());
        let later = (2..u32::MAX).map(move |number| format!("call-{digest}-{number}.json"));
        let names = std::iter::once(format!("call-{digest}.json")).chain(later);
        names.map(|it| self.0.join(it))
    }

    /// Saves an allowed call that the agent is about to announce again, with the same inputs and a new ID.
    pub fn save_handover(&self, inputs: Digest, call: &RunningCall) -> anyhow::Result<()> {
        files::write(&self.handover_file(inputs), call)
    }

    /// Moves a recent call from [`Self::save_handover`] to its new ID. Returns whether there was one.
    pub fn take_handover(&self, inputs: Digest, id: &str) -> bool {
        let file = self.handover_file(inputs);
        let target = self.call_files(id).find(|it| !it.exists());
        files::is_recent(&file, Duration::from_millis(CLAIM_MS))
            && target.is_some_and(|it| fs::rename(file, it).is_ok())
    }

    fn handover_file(&self, inputs: Digest) -> PathBuf {
        self.0.join(format!("handover-{inputs}.json"))
    }

    pub fn save_prompt(&self, prompt: &OpenPrompt) -> anyhow::Result<()> {
        files::write(&self.prompt_file(&prompt.call_id), prompt)
    }

    pub fn forget_prompt(&self, call_id: &str) -> anyhow::Result<()> {
        files::remove(&self.prompt_file(call_id)).map(drop)
    }

    pub fn open_prompts(&self) -> impl Iterator<Item = OpenPrompt> + use<> {
        files::read_all(&self.0.join(PROMPTS)).map(|(_, prompt)| prompt)
    }

    fn prompt_file(&self, call_id: &str) -> PathBuf {
        let name = format!("{}.json", Digest::of(call_id.as_bytes()));
        self.0.join(PROMPTS).join(name)
    }

    fn all(&self) -> impl Iterator<Item = Self> + use<> {
        let sessions = self.0.parent().and_then(|root| fs::read_dir(root).ok());
        sessions
            .into_iter()
            .flatten()
            .flatten()
            .map(|it| Self(it.path()))
    }

    /// Removes the sessions whose tasks have expired, unless they have unrecorded calls. A failure only leaves their
    /// files behind.
    fn remove_old_sessions(&self) {
        for session in self.all() {
            let has_expired = files::age(&session.0) > Some(Duration::from_millis(LIFETIME_MS_MAX));
            if has_expired && session.0 != self.0 && session.outbox().offline_calls() == 0 {
                let _ = fs::remove_dir_all(&session.0);
            }
        }
    }
}
