//! Submitting an intent.

use contracts::{
    canonical::Digest,
    events::{RULES, intake::IntentReceived},
    facts::Actor,
    ids::{EventId, ExecutionId, IntentId, WorkspaceId, uuid_v5},
    plan::{Mode, Start},
    schedule::Occurrence,
    time::Timestamp,
};
use serde::Serialize;
use serde_json::{Map, Value};
use uuid::Uuid;

use super::rejection::{Decision, Rejection};
use crate::execution::state::Execution;

/// An intent as it was submitted, parsed.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Submission {
    pub actor: Actor,
    pub channel_key: Option<String>,
    pub text: String,
    pub metadata: Option<Map<String, Value>>,
    pub draft: Option<Value>,
    pub start: Start,
    pub mode: Mode,
    pub deadline_at: Option<Timestamp>,
    /// The schedule that submits it.
    pub schedule: Option<Occurrence>,
}

impl Submission {
    /// Identifies a request, so that another request under the same key is noticed. The actor's
    /// grants are left out, because they may have changed since.
    pub fn digest(&self) -> Digest {
        self.digest_with(&self.text)
    }

    /// Identifies the requests that may join each other. With a draft, the text is only a description, which
    /// a model may reword when it repeats a request.
    pub fn join_digest(&self) -> Digest {
        self.digest_with(if self.draft.is_some() { "" } else { &self.text })
    }

    fn digest_with(&self, text: &str) -> Digest {
        let content = serde_json::json!({
            "actor": self.actor.id,
            "channelKey": self.channel_key,
            "text": text,
            "metadata": self.metadata,
            "draft": self.draft,
            "start": self.start,
            "mode": self.mode,
            "deadlineAt": self.deadline_at,
        });
        contracts::facts::facts_digest(&content)
    }
}

/// The entry point that an idempotency key came through. The same key means the same request only
/// within one entry point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Door {
    Http,
    CloudEvents,
}

/// The execution of a keyed submission: the same for every repetition.
pub fn keyed_id(workspace: &WorkspaceId, door: Door, sender: &str, key: &str) -> ExecutionId {
    /// A namespace of this project, drawn at random once.
    const NAMESPACE: Uuid = Uuid::from_u128(0x1d0e_53a7_90c4_4a4e_8a55_0b1c_5e0f_7d21);
    let door = match door {
        Door::Http => "http",
        Door::CloudEvents => "ce",
    };
    ExecutionId::of(named(&NAMESPACE, [workspace.as_str(), door, sender, key]))
}

/// The id of a keyed request for an operation: the same for every repetition. Events name it as their
/// cause, and so tell that the request was carried out.
pub fn request_id(workspace: &WorkspaceId, operation: &str, sender: &str, key: &str) -> EventId {
    /// A namespace of this project, drawn at random once.
    const NAMESPACE: Uuid = Uuid::from_u128(0x7b52_0c9e_44d1_4f0b_9f6e_31a8_c2d7_605f);
    EventId::of(named(
        &NAMESPACE,
        [workspace.as_str(), operation, sender, key],
    ))
}

/// The id that belongs to four texts. Their lengths are part of it, so no others give the same.
pub(crate) fn named(namespace: &Uuid, parts: [&str; 4]) -> Uuid {
    let mut name = Vec::new();
    for part in parts {
        name.extend_from_slice(&(part.len() as u64).to_be_bytes());
        name.extend_from_slice(part.as_bytes());
    }
    uuid_v5(namespace, &name)
}

/// The id of an execution's intent. Each execution has exactly one, so its id follows from the
/// execution's.
pub fn intent_id(execution: ExecutionId) -> IntentId {
    IntentId::of(uuid_v5(&execution.uuid(), b"intent"))
}

pub fn submit(
    state: &Execution,
    id: ExecutionId,
    submission: &Submission,
    now: Timestamp,
) -> Decision {
    let digest = submission.digest();
    match state {
        Execution::NeverReceived => Ok(vec![
            IntentReceived {
                execution_id: id,
                intent_id: intent_id(id),
                received_at: now,
                actor_id: Some(submission.actor.id.to_string()),
                channel_key: submission.channel_key.clone(),
                actor: submission.actor.clone(),
                text: submission.text.clone(),
                metadata: submission.metadata.clone(),
                draft: submission.draft.clone(),
                request_digest: digest,
                start: submission.start,
                mode: submission.mode,
                deadline_at: submission.deadline_at,
                schedule: submission.schedule.clone(),
                rules: RULES,
            }
            .into(),
        ]),
        // The same request gives the same execution.
        Execution::Known(known) if known.intent.request_digest == digest => Ok(Vec::new()),
        Execution::Known(_) => Err(Rejection::IdempotencyConflict),
        Execution::Corrupt(_) => Err(Rejection::Corrupt),
    }
}
