//! A session's messages for the control plane, which stay on disk until they have been delivered.

use std::{fs::File, path::PathBuf};

use contracts::{
    canonical::Digest,
    events::intake::ReportedOutcome,
    ids::ExecutionId,
    operations::{bounds::TEXT_BYTES_MAX, call::ReportInput},
    step_error::StepError,
    truncate,
};
use host::clock::{Ambient as _, System};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    event::Outcome,
    files,
    session::{RunningCall, SessionTask},
};

/// The size of the part of a result that is stored. Tasks trace values only to this part.
const RESULT_BYTES_MAX: usize = 256 * 1024;

/// How the file name of an offline call ends, so that these calls can be counted without reading them.
const OFFLINE_SUFFIX: &str = "-offline.json";

#[derive(Serialize, Deserialize)]
pub enum Message {
    /// A prompt of the user.
    Request(String),
    Report(Box<ReportInput>),
    /// A call that was allowed while the control plane was unreachable.
    OfflineCall {
        action: String,
        inputs: Value,
        token: String,
    },
    /// The result of the offline call with this token.
    OfflineResult {
        token: String,
        result: CallResult,
    },
}

/// The output of a call, or its error.
#[derive(Serialize, Deserialize)]
pub enum CallResult {
    Output(Value),
    Error {
        code: String,
        message: String,
        may_have_been_done: bool,
    },
}

/// An offline call that has been recorded, and whose result has not.
#[derive(Serialize, Deserialize)]
pub struct RecordedCall {
    pub execution_id: ExecutionId,
    pub task: SessionTask,
}

pub struct Outbox(PathBuf);

impl Message {
    pub fn request(prompt: &str) -> Self {
        Self::Request(whole_words(prompt).to_owned())
    }

    pub fn result(call: RunningCall, outcome: &Outcome) -> Self {
        let error = |code: StepError, message: &str, may_have_been_done| CallResult::Error {
            code: code.as_str().to_owned(),
            message: whole_words(message).to_owned(),
            may_have_been_done,
        };
        let result = match outcome {
            Outcome::Completed(output) => CallResult::Output(shorten(output)),
            Outcome::Failed(message) => error(StepError::ToolFailed, message, true),
            Outcome::NotRun(code, message) => error(*code, message, false),
        };
        match call.execution_id {
            Some(id) => Self::Report(Box::new(result.into_report(id, call.token))),
            None => Self::OfflineResult {
                token: call.token,
                result,
            },
        }
    }

    pub fn is_offline(&self) -> bool {
        matches!(self, Self::OfflineCall { .. } | Self::OfflineResult { .. })
    }
}

impl CallResult {
    pub fn into_report(self, execution_id: ExecutionId, token: String) -> ReportInput {
        let completed = ReportInput {
            execution_id,
            token,
            outcome: ReportedOutcome::Completed,
            output: None,
            error_code: None,
            error: None,
            may_have_been_done: None,
        };
        match self {
            Self::Output(output) => ReportInput {
                output: Some(output),
                ..completed
            },
            Self::Error {
                code,
                message,
                may_have_been_done,
            } => ReportInput {
                outcome: ReportedOutcome::Failed,
                error_code: Some(code),
                error: Some(message),
                // After the tool's own error, the action's effect decides.
                may_have_been_done: (!may_have_been_done).then_some(false),
                ..completed
            },
        }
    }
}

impl Outbox {
    pub fn new(directory: PathBuf) -> Self {
        Self(directory)
    }

    pub fn store(&self, message: &Message) -> anyhow::Result<()> {
        let is_call = matches!(message, Message::OfflineCall { .. });
        let suffix = if is_call { OFFLINE_SUFFIX } else { ".json" };
        let name = format!("{}{suffix}", System.ordered_uuid());
        files::write(&self.0.join(name), message)?;
        if is_call {
            // The file is the only record of the call, so its name must survive a power loss too.
            File::open(&self.0)?.sync_all()?;
        }
        Ok(())
    }

    /// Returns the messages with their files, oldest first.
    pub fn messages(&self) -> impl Iterator<Item = (PathBuf, Message)> + use<> {
        files::read_all(&self.0)
    }

    pub fn is_empty(&self) -> bool {
        files::list(&self.0).is_empty()
    }

    pub fn offline_calls(&self) -> usize {
        let is_call = |file: &&PathBuf| file.to_string_lossy().ends_with(OFFLINE_SUFFIX);
        files::list(&self.0).iter().filter(is_call).count()
    }

    /// Returns the file that a hook locks while it delivers these messages.
    pub fn lock_file(&self) -> PathBuf {
        self.0.join("lock")
    }

    /// Returns the file for the [`RecordedCall`] with this token.
    pub fn recorded_file(&self, token: &str) -> PathBuf {
        self.0
            .with_file_name(format!("recorded-{}.json", Digest::of(token.as_bytes())))
    }
}

fn shorten(result: &Value) -> Value {
    let text = result
        .as_str()
        .map_or_else(|| result.to_string(), str::to_owned);
    if text.len() <= RESULT_BYTES_MAX {
        return result.clone();
    }
    json!({ "truncated": true, "text": truncate::bytes(&text, RESULT_BYTES_MAX) })
}

/// Returns the words that fit in a text field. A word that is cut off could be another valid address.
fn whole_words(text: &str) -> &str {
    if text.len() <= TEXT_BYTES_MAX {
        return text;
    }
    truncate::bytes(text, TEXT_BYTES_MAX)
        .rsplit_once(char::is_whitespace)
        .map_or("", |(words, _)| words)
}
