//! The tasks of the messages from a channel. One sender's messages in a thread share a task.
//!
//! A chat never ends, but a task does. Task IDs are therefore derived from periods of time, and a message joins the task
//! of the previous period or of its own. Finding it takes a bounded number of reads, however old the chat is.

use contracts::{
    events::intake::IntentReceived,
    facts::{Actor, facts_digest},
    ids::{TaskId, WorkspaceId},
    operations::intent::{MESSAGE_FIELD, SourceMessage},
    task::LIFETIME_MS_MAX,
    time::Timestamp,
};
use serde::Deserialize as _;
use uuid::{Builder, Uuid, Version};

use crate::execution::intake::derive_uuid;

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// A task outlives its last message by a day, so that an approver has time.
const PERIOD_MS: u64 = (LIFETIME_MS_MAX - DAY_MS) / 2;

/// The number of tasks in one period. The next one begins when a task is closed, erased or full.
const TASKS_MAX: u32 = 32;

/// Returns the IDs of a thread's tasks in the previous period and in the current one, in the order of their use.
pub fn task_ids(
    workspace: &WorkspaceId,
    actor: &Actor,
    message: &SourceMessage,
    now: Timestamp,
) -> [Vec<TaskId>; 2] {
    /// A project-specific namespace, generated randomly once.
    const NAMESPACE: Uuid = Uuid::from_u128(0x52c7_e1a4_0b9d_4c36_a8f1_6d20_93be_74c5);
    let thread = facts_digest(&(
        &actor.id,
        &actor.via,
        actor.name_since,
        &message.thread,
        &message.sender,
    ))
    .to_string();
    let current = now.as_millis().unsigned_abs() / PERIOD_MS;
    let id = |period: u64, number: u32| {
        let derived = derive_uuid(
            &NAMESPACE,
            [
                workspace.as_str(),
                &thread,
                &period.to_string(),
                &number.to_string(),
            ],
        );
        TaskId::of(
            Builder::from_bytes(derived.into_bytes())
                .with_version(Version::Custom)
                .into_uuid(),
        )
    };
    [current.saturating_sub(1), current]
        .map(|period| (0..TASKS_MAX).map(|it| id(period, it)).collect())
}

/// Anyone can set the field in `metadata`, so it counts only in the task of a thread.
pub fn source_message(intent: &IntentReceived) -> Option<SourceMessage> {
    if !intent.actor.task?.id.is_thread() {
        return None;
    }
    SourceMessage::deserialize(intent.metadata.as_ref()?.get(MESSAGE_FIELD)?).ok()
}
