//! Cursor and Copilot CLI send each event twice if the hook is in their own settings and in those of Claude Code. The
//! hook that handles an event leaves a receipt, and the other one repeats its answer.
//!
//! A hook never uses a receipt from its own settings, and a receipt is used once. Each event is therefore evaluated
//! even if one of the settings is removed, or does not apply to a tool.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    time::Duration,
};

use contracts::canonical::Digest;
use serde::{Deserialize, Serialize};

use super::{Program, answer::Answer, event::Kind, files};

/// How long a receipt is valid. Other hooks of the user can run between the two.
const VALIDITY: Duration = Duration::from_mins(1);

/// The age at which a file is removed. It exceeds the longest time for which a hook can hold a lock.
const AGE_MAX: Duration = Duration::from_hours(2);

#[derive(Serialize, Deserialize)]
struct Contents {
    is_from_own_settings: bool,
    answer: Answer,
}

/// The exclusive right to handle an event.
pub struct Receipt {
    file: PathBuf,
    is_from_own_settings: bool,
    _lock: File,
}

impl Receipt {
    /// Waits until no other hook is handling the event. `configured` is the agent whose settings ran this hook.
    pub async fn acquire(
        directory: &Path,
        configured: Program,
        kind: &Kind,
    ) -> anyhow::Result<Self> {
        let key = match kind {
            Kind::Prompt { text, .. } => {
                remove_old(directory);
                format!("prompt {text}")
            }
            Kind::Call(call) => format!("call {}", call.id),
            Kind::Result { call_id, .. } => format!("result {call_id}"),
            Kind::TurnEnd => "end".to_owned(),
        };
        let file = directory.join(format!("{}.json", Digest::of(key.as_bytes())));
        let lock = files::lock(&file.with_extension("lock")).await?;
        Ok(Self {
            file,
            is_from_own_settings: configured != Program::ClaudeCode,
            _lock: lock,
        })
    }

    /// Returns the answer of the hook in the other settings, if it has just handled the event.
    pub fn take(&self) -> anyhow::Result<Option<Answer>> {
        let is_valid = files::is_recent(&self.file, VALIDITY);
        let contents: Option<Contents> = files::read(&self.file).ok().flatten();
        files::remove(&self.file)?;
        let other =
            contents.filter(|it| is_valid && it.is_from_own_settings != self.is_from_own_settings);
        Ok(other.map(|it| it.answer))
    }

    pub fn leave(self, answer: Answer) -> anyhow::Result<()> {
        let contents = Contents {
            is_from_own_settings: self.is_from_own_settings,
            answer,
        };
        files::write(&self.file, &contents)
    }
}

/// A failure only leaves files behind.
fn remove_old(directory: &Path) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        if files::age(&entry.path()) > Some(AGE_MAX) {
            let _ = fs::remove_file(entry.path());
        }
    }
}
