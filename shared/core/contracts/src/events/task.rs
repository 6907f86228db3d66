//! The events of a task. Intake records requests, and the verifier records calls and their results.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    canonical::Digest,
    facts::Actor,
    ids::{BlockId, ExecutionId, Fingerprint, PrincipalId, StepId, TaskId},
    task::{DataLabel, DeclaredStep, FieldKinds, ResultValues, TaskCall, TaskSummary},
    time::Timestamp,
};

payload! {
    /// A host application opened a task. An implicit task has no such event.
    TaskOpened {
        task_id: TaskId,
        /// The host.
        by: Actor,
        agent_id: PrincipalId,
        /// The agent's `nameSince`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        agent_name_since: Option<u64>,
        /// The user's own words. Values in them are trusted.
        #[schemars(extend("x-pii" = true))]
        request: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(extend("x-pii" = true))]
        end_user: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        steps: Option<Vec<DeclaredStep>>,
        /// Present if the end user can confirm waiting calls.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        confirm: Option<crate::confirmation::ConfirmationChannel>,
        /// The SHA-256 hash of the task token.
        token_hash: Digest,
        opened_at: Timestamp,
        expires_at: Timestamp,
    }

    /// The host added a later message of the user to the task's request.
    TaskContinued {
        task_id: TaskId,
        by: Actor,
        /// The user's own words. Values in them are trusted.
        #[schemars(extend("x-pii" = true))]
        request: String,
        /// The steps that the message adds to the declared ones.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        steps: Vec<DeclaredStep>,
        continued_at: Timestamp,
    }

    /// The host issued another token for the task. A subtask shares the whole state of its task.
    SubtaskOpened {
        task_id: TaskId,
        number: u32,
        by: Actor,
        agent_id: PrincipalId,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        agent_name_since: Option<u64>,
        /// What the subtask is for. Values in it are not trusted, because a model may have written it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(extend("x-pii" = true))]
        description: Option<String>,
        token_hash: Digest,
        opened_at: Timestamp,
    }

    /// The agent or the host declared steps: before the task read untrusted content, or the host after a later message.
    TaskDeclared {
        task_id: TaskId,
        by: Actor,
        steps: Vec<DeclaredStep>,
        declared_at: Timestamp,
    }

    /// A standing approval was revoked.
    TaskApprovalRevoked {
        task_id: TaskId,
        approval_id: BlockId,
        by: Actor,
        summary: TaskSummary,
        revoked_at: Timestamp,
    }

    /// A task was closed, which ends its tokens, declared steps and standing approvals. An implicit task instead
    /// forgets what it has read, and continues.
    TaskClosed {
        task_id: TaskId,
        by: Actor,
        summary: TaskSummary,
        closed_at: Timestamp,
    }

    /// A step is about to be allowed to start. The event is stored before the verdict, so the task has the labels of
    /// the result before the result exists.
    TaskCallRecorded {
        task_id: TaskId,
        call: TaskCall,
        step_id: StepId,
        /// Identifies the step's effect and inputs, so that a repeated verdict does not count twice.
        key: Fingerprint,
        labels: BTreeSet<DataLabel>,
        /// Whether the step changes something after the task read untrusted content.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        may_plant: bool,
        /// The store that the action reads or writes. Omitted for the one that actions share by default.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        store: Option<String>,
        /// The file names that the agent chose before the task read untrusted content, and those that resemble links.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        chosen: BTreeSet<Fingerprint>,
        /// Whether the step fetches a page, whose links the task then records.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        fetches: bool,
        /// The step's URLs on a site in the request that no fetched page links to.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        guessed: BTreeSet<Fingerprint>,
        /// Whether the step runs in the agent's own process. Set only in an opened task, which cancels it when it closes.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        runs_in_caller: bool,
        /// The index of the declared step that the call uses.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        declared: Option<u32>,
        /// The standing approval that the call uses.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        standing: Option<BlockId>,
        /// Identifies the action and its inputs, if the step moves money.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        payment: Option<Fingerprint>,
        /// Identifies the action and its inputs, if an identical call must check the outcome of this one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        identity: Option<Fingerprint>,
        /// Identifies the identical steps of other executions, whose outcomes no longer matter.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        clears: Option<Fingerprint>,
        #[serde(default, skip_serializing_if = "FieldKinds::is_empty")]
        trusted_outputs: FieldKinds,
        /// The values in the inputs. They do not become trusted if the result repeats them.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        supplied: BTreeSet<Fingerprint>,
        summary: TaskSummary,
        recorded_at: Timestamp,
    }

    /// An execution attempted calls that are not allowed to start yet.
    TaskValuesAttempted {
        task_id: TaskId,
        execution_id: ExecutionId,
        /// Their values without a trusted origin. A later message of the user does not make these trusted, because it
        /// may only be a question about the attempt.
        values: BTreeSet<Fingerprint>,
        /// Identifies the action and inputs of each step whose outcome an identical call must check.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        steps: BTreeMap<StepId, Fingerprint>,
        recorded_at: Timestamp,
    }

    /// The values in a call's result were recorded. This happens before the task's next verdict.
    TaskResultRecorded {
        task_id: TaskId,
        /// The number of the call.
        call: u64,
        values: ResultValues,
        /// Whether the call was a payment that certainly had no effect, so that an identical one is not a repetition.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_unpaid: bool,
        /// Whether the call was a payment with an unknown outcome. Another result is recorded once that is resolved.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_unresolved: bool,
        recorded_at: Timestamp,
    }
}
