//! Tasks. A task groups an agent's calls, so that policy can evaluate each call with what came before it.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

pub use self::{
    repeats::{IdenticalStep, RepeatedCall, RepeatedOutcome},
    scope::{ApprovedScope, ScopeKind, ScopeOption},
    targets::{Derivation, Evidence, EvidenceKind, ScopedInput, TargetFacts},
};
pub use crate::facts::actor::TaskScope;
use crate::{
    canonical::Digest,
    confirmation::ConfirmationMethod,
    connection::UsedConnection,
    facts::{actor::Actor, amount::Amount},
    ids::{ActionName, BlockId, ExecutionId, Fingerprint, Pin, StepId, TaskId, ValueKind},
    time::Timestamp,
    wording::count,
};

/// The label of an action whose results contain nothing that outsiders can write. All other results are untrusted.
pub const TRUSTED_RESULT: &str = "trusted-result";

/// The labels of actions that a trusted target alone does not allow.
pub const DELETES: &str = "deletes";
pub const PURCHASE: &str = "purchase";

/// The label of an action that an import took for a read, although its server does not declare that.
pub const ASSUMED_READ: &str = "assumed-read";

/// The prefix of the label that separates an action's data from that of other actions, as in `store:contacts`.
pub const STORE_PREFIX: &str = "store:";

/// The prefix of a task token.
pub const TOKEN_PREFIX: &str = "cpt_";

const HOUR_MS: u64 = 60 * 60 * 1000;

/// The default lifetime of a task or a standing approval, and how long an implicit task remembers a read by default.
pub const LIFETIME_MS_DEFAULT: u64 = 24 * HOUR_MS;
pub const LIFETIME_MS_MAX: u64 = 7 * 24 * HOUR_MS;

/// The maximum number of uses of a declared step or a standing approval.
pub const USES_MAX: u32 = 1000;

/// The maximum number of inputs that a standing approval lets differ.
pub const VARY_MAX: usize = 32;

/// The kinds of values in an action's inputs or output, by JSON pointer. The segment `*` matches every item of a list.
pub type FieldKinds = BTreeMap<String, ValueKind>;

macro_rules! document {
    ($($(#[$meta:meta])* $name:ident { $($(#[$field_meta:meta])* $field:ident: $type:ty,)+ })+) => {$(
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "camelCase")]
        $(#[$meta])*
        pub struct $name {
            $($(#[$field_meta])* pub $field: $type,)+
        }
    )+};
}

mod repeats;
mod scope;
mod targets;

document! {
    /// The task settings of a policy bundle.
    #[derive(Default)]
    #[serde(deny_unknown_fields)]
    TaskSettings {
        /// Inputs that select a target, by `skill.key` or `skill.key/action`. They add to those in the manifest.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        sensitive_inputs: BTreeMap<String, FieldKinds>,
        /// Output fields that outsiders cannot write, by `skill.key` or `skill.key/action`.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        trusted_outputs: BTreeMap<String, FieldKinds>,
        /// How long an implicit task remembers that it read personal data or secrets: 1 to 168. Defaults to 24.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        implicit_lifetime_hours: Option<u32>,
    }

    /// An action that a task intends to call.
    #[serde(deny_unknown_fields)]
    DeclaredStep {
        /// The action, as `skill.key/action`.
        uses: String,
        /// How many calls the declaration covers. Defaults to 1.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(extend("minimum" = 1, "maximum" = USES_MAX))]
        times: Option<u32>,
        /// Inputs that a call must have. Its other inputs are not compared.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(extend("x-pii" = true))]
        with: Option<Map<String, Value>>,
    }

    /// A step that was allowed to start in a task.
    TaskCall {
        /// The position among the task's calls, starting at 1.
        number: u64,
        execution_id: ExecutionId,
        /// The action, as `skill.key/action`.
        uses: String,
    }

    /// A kind of data that a task has read.
    TaskRead {
        label: DataLabel,
        /// The first call that could return such data.
        first: TaskCall,
        /// The time of the latest such call.
        last_at: Timestamp,
    }

    /// Where the value of a sensitive input came from.
    InputOrigin {
        /// A JSON pointer into the step's inputs.
        input: String,
        kind: ValueKind,
        origin: Origin,
        /// The call that first returned the value, if the origin is `trusted` or `untrusted`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        call: Option<TaskCall>,
        /// Why a source that is normally trusted was ignored.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        ignored: Option<IgnoredSource>,
        /// Whether the action's input schema lacks the marked input, for example after a rename. The origin is then unknown.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        not_in_schema: bool,
        /// Whether the input does not have the structure or the size that its mark requires. The origin is then unknown.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_unreadable: bool,
        /// Why the value is trusted, if it is not literally in the request or in a trusted field.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        derived: Option<Derivation>,
    }

    /// An approver's request to also allow later calls of the same action in the same task.
    #[derive(Default)]
    #[serde(deny_unknown_fields)]
    StandingRequest {
        /// The number of later calls to allow. Defaults to 1,000.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(extend("minimum" = 1, "maximum" = USES_MAX))]
        uses: Option<u32>,
        /// How long after the vote to allow them. Defaults to 24 hours.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(extend("minimum" = 1, "maximum" = LIFETIME_MS_MAX))]
        for_ms: Option<u64>,
        /// The top-level inputs that may differ. Sensitive values never may, and an amount may only be lower.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        vary: BTreeSet<String>,
        /// Extends the approval to the call's folder, site or recipient. All inputs that select no target may then differ.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        scope: Option<ScopeKind>,
    }

    /// An approval that covers later calls, and the votes behind it.
    StandingApproval {
        /// The ID of the approval request that the votes were cast on.
        id: BlockId,
        execution_id: ExecutionId,
        step_id: StepId,
        /// Empty if the end user confirmed a read, which covers identical reads.
        approvers: Vec<Actor>,
        uses: Pin,
        action: ActionName,
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        vary: BTreeSet<String>,
        /// Identifies the requester, the inputs that may not differ, and the sensitive values.
        covers: Fingerprint,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        scope: Option<ApprovedScope>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        amount_max: Option<Amount>,
        /// The personal account of the approved call. Calls with another account are not covered.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        connection: Option<UsedConnection>,
        /// The policies that required the approval. A call that other policies stop is not covered.
        policy_ids: Vec<String>,
        /// Whether a declared step covered the approved call. The calls that the approval covers then count as declared.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        was_declared: bool,
        /// The digest of the approval rule that the votes satisfied.
        rule_digest: Digest,
        /// The log position of the catalog when the approval began.
        catalogue: u64,
        uses_left: u32,
        expires_at: Timestamp,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        revoked: bool,
    }

    /// The part of a task's state that its events repeat, so that an implicit task can be restored from its last event.
    #[derive(Default)]
    TaskSummary {
        /// The number of recorded calls.
        calls: u64,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        reads: Vec<TaskRead>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        approvals: Vec<StandingApproval>,
    }

    /// A value in a trusted output field.
    #[derive(PartialOrd, Ord)]
    TrustedValue {
        /// Identifies the value together with its kind.
        exact: Fingerprint,
        /// Identifies the value regardless of letter case and punctuation.
        loose: Fingerprint,
    }

    /// The fingerprints of the values in a call's result.
    #[derive(Default)]
    ResultValues {
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        trusted: BTreeSet<TrustedValue>,
        /// The addresses, links and numbers in untrusted content. They serve only to explain a value's origin.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        mentioned: BTreeSet<Fingerprint>,
        /// The values beside text that instructs a model. Omitted if the result has no such text.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        instructed: Option<BTreeSet<Fingerprint>>,
        /// The paths and queries of the links in a fetched page.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        links: BTreeSet<Fingerprint>,
        /// Whether the action has trusted fields, but the result has a value in none of them.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_unmatched: bool,
    }

    /// The facts about a step that come from its task.
    TaskFacts {
        id: TaskId,
        /// The version of the task that the facts were derived from.
        version: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(extend("x-pii" = true))]
        end_user: Option<String>,
        /// The teams whose grants the end user has, or else the host. Omitted unless a policy reads `context.caller`.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        teams: BTreeSet<String>,
        /// What the task read before the step's inputs were chosen.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        reads: Vec<TaskRead>,
        /// When the task expires. Set only for a step that runs in its caller, which cannot run it after that.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        expires_at: Option<Timestamp>,
        /// Whether the task is closed or has expired.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        has_ended: bool,
        /// Set if the step repeats a call, so that no declared step or standing approval covers it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        repeats: Option<RepeatedCall>,
        /// A value that identical calls share. Omitted for reads, in implicit tasks and in a plan's verdict.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        identity: Option<Fingerprint>,
        /// The steps that were inspected to derive `repeats`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        identical: Vec<IdenticalStep>,
        /// Why the standing approval that would cover the step no longer does.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        standing_end: Option<StandingEnd>,
        /// Whether the task has declared its steps.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        has_declaration: bool,
        /// The index of the declared step that covers this one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        declared: Option<u32>,
        /// The origin of each sensitive value. Omitted if the action does not mark its sensitive inputs.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        origins: Option<Vec<InputOrigin>>,
        /// Omitted unless a policy reads `context.task.targets`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        targets: Option<TargetFacts>,
        /// The output fields that the action marks as trusted.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        trusted_outputs: FieldKinds,
        /// The standing approval that the step uses. In a plan's verdict, the one that it may use.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        standing: Option<StandingApproval>,
        /// The confirmation that the host offers for the step. Omitted if only approvers can allow the step, for example
        /// because it repeats a rejected call.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        confirmation: Option<ConfirmationMethod>,
        /// The number under which the task recorded the step, because this verdict allows it to start.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        call: Option<u64>,
    }
}

/// A kind of data that a call may return.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum DataLabel {
    /// Content that outsiders may have written.
    Untrusted,
    Personal,
    Secret,
}

/// The source of a value.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Origin {
    /// The user's request.
    Request,
    /// A trusted field of an earlier result.
    Trusted,
    /// Untrusted content in an earlier result.
    Untrusted,
    Unknown,
}

/// A source of a value that is normally trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum IgnoredSource {
    /// A trusted field, in which the task could have planted the value.
    TrustedField,
    /// A message that the user sent after the agent had tried to use the value.
    LaterMessage,
}

/// Why a standing approval has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum StandingEnd {
    Revoked,
    Expired,
    UsedUp,
}

impl StandingEnd {
    pub const fn describe(self) -> &'static str {
        match self {
            Self::Revoked => "the standing approval for this call was revoked",
            Self::Expired => "the standing approval for this call has expired",
            Self::UsedUp => "the standing approval for this call has no uses left",
        }
    }
}

impl DataLabel {
    pub const fn describe(self) -> &'static str {
        match self {
            Self::Untrusted => "untrusted content",
            Self::Personal => "personal data",
            Self::Secret => "secrets",
        }
    }
}

impl Origin {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Request => "request",
            Self::Trusted => "trusted",
            Self::Untrusted => "untrusted",
            Self::Unknown => "unknown",
        }
    }

    pub const fn is_trusted(self) -> bool {
        matches!(self, Self::Request | Self::Trusted)
    }
}

impl TaskId {
    /// Returns whether the ID was derived from a credential, rather than generated when a host opened the task.
    pub fn is_implicit(self) -> bool {
        self.uuid().get_version_num() == 5
    }

    /// Returns whether the ID was derived from the thread of a message.
    pub fn is_thread(self) -> bool {
        self.uuid().get_version_num() == 8
    }
}

impl TaskSettings {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub fn implicit_lifetime_ms(&self) -> u64 {
        let hours = self.implicit_lifetime_hours;
        hours.map_or(LIFETIME_MS_DEFAULT, |it| u64::from(it) * HOUR_MS)
    }
}

impl ValueKind {
    /// Returns the kind without its qualifier: `id` for `id:file`.
    pub fn base(&self) -> &str {
        self.as_str().split(':').next().unwrap_or_default()
    }
}

impl TaskCall {
    pub fn describe(&self) -> String {
        format!("`{}`, call {}", self.uses, self.number)
    }
}

impl StandingRequest {
    pub fn describe(&self) -> String {
        let calls = count(self.uses.unwrap_or(USES_MAX).into(), "later call");
        let time = match self.for_ms.unwrap_or(LIFETIME_MS_DEFAULT).div_ceil(60_000) {
            minutes if minutes % (24 * 60) == 0 => count(minutes / (24 * 60), "day"),
            minutes if minutes % 60 == 0 => count(minutes / 60, "hour"),
            minutes => count(minutes, "minute"),
        };
        format!(
            "up to {calls} in the task within {time}, with {}",
            describe_inputs(&self.vary, self.scope)
        )
    }
}

/// Describes the inputs that a standing approval covers, if those in `vary` may differ.
pub fn describe_inputs(vary: &BTreeSet<String>, scope: Option<ScopeKind>) -> String {
    if let Some(scope) = scope {
        return format!("any content for the same {}", scope.as_str());
    }
    let names: Vec<_> = vary.iter().map(|it| format!("`{it}`")).collect();
    if names.is_empty() {
        return "the same inputs".to_owned();
    }
    format!(
        "the same sensitive values, and the same inputs except {}",
        names.join(", ")
    )
}

impl StandingApproval {
    pub fn is_active(&self, now: Timestamp) -> bool {
        self.end(now).is_none()
    }

    pub fn end(&self, now: Timestamp) -> Option<StandingEnd> {
        if self.revoked {
            Some(StandingEnd::Revoked)
        } else if now >= self.expires_at {
            Some(StandingEnd::Expired)
        } else {
            (self.uses_left == 0).then_some(StandingEnd::UsedUp)
        }
    }

    /// Returns whether the end user's confirmation created the approval, and not votes.
    pub const fn is_confirmation(&self) -> bool {
        self.approvers.is_empty()
    }

    /// Returns a noun phrase that cites the votes.
    pub fn describe(&self) -> String {
        if self.is_confirmation() {
            return format!(
                "the end user's confirmation in execution {}",
                self.execution_id
            );
        }
        let names: Vec<_> = self
            .approvers
            .iter()
            .map(|it| format!("`{}`", it.id))
            .collect();
        format!(
            "the standing approval that {} gave in execution {}",
            names.join(" and "),
            self.execution_id
        )
    }
}

impl TaskFacts {
    /// Returns whether the task has read this kind of data. An implicit task may have seen any content.
    pub fn has_read(&self, label: DataLabel) -> bool {
        (label == DataLabel::Untrusted && self.id.is_implicit())
            || self.reads.iter().any(|it| it.label == label)
    }
}
