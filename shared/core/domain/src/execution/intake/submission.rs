//! Submitting an intent.

use contracts::{
    canonical::Digest,
    confirmation::Confirmation,
    events::{
        RULES_VERSION,
        intake::{CloudEventKey, IntentReceived},
    },
    facts::Actor,
    ids::{EventId, ExecutionId, Fingerprint, IntentId, WorkspaceId, uuid_v5},
    operations::{
        call::{CALL_FIELD, PROPOSAL_FIELD},
        intent::CALLER_CHANNEL,
    },
    plan::{Mode, Start},
    schedule::Occurrence,
    task::RepeatedCall,
    time::Timestamp,
};
use serde::Serialize;
use serde_json::{Map, Value};
use uuid::Uuid;

use super::rejection::{Decision, Rejection};
use crate::execution::state::{Execution, ExecutionState};

/// A parsed intent submission.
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
    /// The schedule occurrence that submitted the intent, if any.
    pub schedule: Option<Occurrence>,
    /// See [`super::repeated_call`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeats: Option<RepeatedCall>,
    /// Not part of any digest, so that a repeated call finds its approval whichever confirmation it offers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confirmation: Option<Confirmation>,
    /// See [`IntentReceived::epoch`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<Timestamp>,
    /// See [`IntentReceived::request_id`]. Not part of any digest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_id: Option<Fingerprint>,
    /// Not part of any digest, so that a client that has restarted does not repeat its call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub local_client: Option<Fingerprint>,
    /// Not part of any digest, so that a rejection or a payment is remembered in every environment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub local_environment: Option<Fingerprint>,
    /// Not part of any digest, because the execution's ID is derived from it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cloud_event: Option<CloudEventKey>,
}

impl Submission {
    /// Returns the request that an event records.
    pub fn of(event: &IntentReceived) -> Self {
        Self {
            actor: event.actor.clone(),
            channel_key: event.channel_key.clone(),
            text: event.text.clone(),
            metadata: event.metadata.clone(),
            draft: event.draft.clone(),
            start: event.start,
            mode: event.mode,
            deadline_at: event.deadline_at,
            repeats: event.repeats,
            epoch: event.epoch,
            request_id: event.request_id.clone(),
            local_client: event.local_client.clone(),
            local_environment: event.local_environment.clone(),
            cloud_event: event.cloud_event.clone(),
            confirmation: event.confirmation.clone(),
            schedule: event.schedule.clone(),
        }
    }

    /// Returns a digest of the request, used to detect a different request under the same idempotency key. The
    /// actor's grants are excluded because they may change between a request and its retry.
    pub fn digest(&self) -> Digest {
        self.digest_with(&self.text)
    }

    /// In another environment, the same call can reach another account or folder.
    pub fn has_environment_of(&self, known: &ExecutionState) -> bool {
        self.local_environment == known.intent.local_environment
    }

    /// Returns the digest used to recognize identical requests, which share one execution. If there is a draft, the
    /// text is excluded: it is only a description, which a model may reword when it repeats a request. So is
    /// the proposal of an in-process call, which depends on the caller's other tools and on what is installed, and
    /// its call ID.
    pub fn join_digest(&self) -> Digest {
        if self.channel_key.as_deref() == Some(CALLER_CHANNEL)
            && let Some(metadata) = &self.metadata
            && (metadata.contains_key(PROPOSAL_FIELD) || metadata.contains_key(CALL_FIELD))
        {
            let mut others = metadata.clone();
            others.remove(PROPOSAL_FIELD);
            others.remove(CALL_FIELD);
            let call = Self {
                metadata: (!others.is_empty()).then_some(others),
                ..self.clone()
            };
            return call.join_digest();
        }
        self.digest_with(if self.draft.is_some() { "" } else { &self.text })
    }

    fn digest_with(&self, text: &str) -> Digest {
        let mut content = serde_json::json!({
            "actor": self.actor.id,
            "channelKey": self.channel_key,
            "text": text,
            "metadata": self.metadata,
            "draft": self.draft,
            "start": self.start,
            "mode": self.mode,
            "deadlineAt": self.deadline_at,
        });
        if let Some(task) = self.actor.task
            && let Some(fields) = content.as_object_mut()
        {
            fields.insert("task".to_owned(), task.id.to_string().into());
        }
        contracts::facts::facts_digest(&content)
    }
}

/// The endpoint that received an idempotency key. Keys are scoped to one endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SubmissionEndpoint {
    Http,
    CloudEvents,
}

/// Derives the execution ID for a submission with an idempotency key. Duplicates get the same ID.
pub fn keyed_id(
    workspace: &WorkspaceId,
    endpoint: SubmissionEndpoint,
    sender: &str,
    key: &str,
) -> ExecutionId {
    /// A project-specific namespace, generated randomly once.
    const NAMESPACE: Uuid = Uuid::from_u128(0x1d0e_53a7_90c4_4a4e_8a55_0b1c_5e0f_7d21);
    let endpoint = match endpoint {
        SubmissionEndpoint::Http => "http",
        SubmissionEndpoint::CloudEvents => "ce",
    };
    ExecutionId::of(derive_uuid(
        &NAMESPACE,
        [workspace.as_str(), endpoint, sender, key],
    ))
}

/// Derives the ID of an operation request with an idempotency key. Duplicates get the same ID. The resulting events
/// store this ID as their causation ID, which shows that the request was already applied.
pub fn request_id(workspace: &WorkspaceId, operation: &str, sender: &str, key: &str) -> EventId {
    /// A project-specific namespace, generated randomly once.
    const NAMESPACE: Uuid = Uuid::from_u128(0x7b52_0c9e_44d1_4f0b_9f6e_31a8_c2d7_605f);
    EventId::of(derive_uuid(
        &NAMESPACE,
        [workspace.as_str(), operation, sender, key],
    ))
}

/// Derives a UUID from four strings. Each is length-prefixed, so different inputs cannot produce the same name.
pub(crate) fn derive_uuid(namespace: &Uuid, parts: [&str; 4]) -> Uuid {
    let mut name = Vec::new();
    for part in parts {
        name.extend_from_slice(&(part.len() as u64).to_be_bytes());
        name.extend_from_slice(part.as_bytes());
    }
    uuid_v5(namespace, &name)
}

/// Derives the ID of an execution's intent. Each execution has exactly one intent.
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
                repeats: submission.repeats,
                epoch: submission.epoch,
                request_id: submission.request_id.clone(),
                local_client: submission.local_client.clone(),
                local_environment: submission.local_environment.clone(),
                cloud_event: submission.cloud_event.clone(),
                confirmation: submission.confirmation.clone(),
                schedule: submission.schedule.clone(),
                rules: RULES_VERSION,
            }
            .into(),
        ]),
        // A duplicate request returns the same execution, but not to a later principal with the same name.
        Execution::Valid(known)
            if known.intent.request_digest == digest
                && submission.has_environment_of(known)
                && known.requester().name_since == submission.actor.name_since =>
        {
            Ok(Vec::new())
        }
        Execution::Valid(_) => Err(Rejection::IdempotencyConflict),
        Execution::Corrupt(_) => Err(Rejection::Corrupt),
    }
}
