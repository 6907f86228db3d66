//! Plans and execution statuses.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{
    batch::{Batch, ItemRef},
    canonical::{Digest, NotCanonical},
    ids::{ActionName, ExecutionId, Pin, PlanId, StepId, uuid_v5},
};

/// A compiled plan. Its canonical JSON is what is hashed, evaluated, approved and executed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Plan {
    /// The steps, sorted by ID.
    pub steps: Vec<PlanStep>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlanStep {
    pub id: StepId,
    pub uses: Pin,
    pub action: ActionName,
    /// The steps that must complete before this one starts, sorted. Includes the steps that its inputs and
    /// condition reference. If any of them is skipped, this step is skipped too.
    pub needs: Vec<StepId>,
    /// The steps that must either complete or be skipped before this one starts, sorted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<StepId>,
    /// The step's condition. If omitted, the step runs unconditionally.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub when: Option<Condition>,
    /// The step that this one compensates for. The compensation runs only if the run fails or is cancelled after
    /// that step was performed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undoes: Option<StepId>,
    /// The inputs, with parameters substituted. `$from`, `$text` and `$secret` are resolved later. Data that
    /// resembles these expressions is wrapped in `$literal`.
    pub with: Value,
    pub retry: RetryPolicy,
    pub timeout_ms: u64,
    /// Whether an operator must confirm a retry after an attempt with an unknown outcome. This applies if the
    /// worker is not known to deduplicate calls by idempotency key and a duplicate effect cannot be reversed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ask_before_repeat: bool,
    /// Whether the requester runs the step itself, instead of a worker.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub runs_in_caller: bool,
    /// Whether the run continues if this step fails without effect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub continues_on_failure: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub poll: Option<Box<Poll>>,
    /// Present if the step is a batch. Its other fields then describe each item.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch: Option<Batch>,
    /// Set for the step of a batch item, and for its compensation. A run derives these steps, so no stored plan has one.
    #[serde(skip)]
    pub item: Option<ItemRef>,
}

/// Repeats a read until its output satisfies a condition.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Poll {
    pub until: Condition,
    /// The delay between two calls, in milliseconds.
    pub interval_ms: u64,
    /// The maximum number of outputs to check.
    pub max_polls: u32,
}

/// A step's condition. If it is false, the step is skipped.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Condition {
    /// The condition in the Common Expression Language (CEL).
    pub cel: String,
    /// The version of the evaluator used for this condition, both at run time and in every replay.
    pub engine: u32,
    /// The playbook parameters that the condition reads.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub params: Map<String, Value>,
    /// The step's `forEach` item, if the condition reads it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub item: Option<Value>,
}

/// How often and how soon a step is retried after a retryable failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RetryPolicy {
    /// The maximum number of attempts, including the first. 1 disables retries. An attempt that takes over from an
    /// abandoned one is not counted.
    #[serde(default = "RetryPolicy::default_attempts")]
    pub max_attempts: u32,
    /// The delay before the second attempt, in milliseconds. It doubles after each attempt.
    #[serde(default = "RetryPolicy::default_backoff_ms")]
    pub backoff_ms: u64,
    #[serde(default = "RetryPolicy::default_backoff_ms_max")]
    pub backoff_ms_max: u64,
}

impl RetryPolicy {
    /// Returns a policy with a single attempt and no retries.
    pub fn once() -> Self {
        Self {
            max_attempts: 1,
            ..Self::default()
        }
    }

    fn default_attempts() -> u32 {
        3
    }

    fn default_backoff_ms() -> u64 {
        500
    }

    fn default_backoff_ms_max() -> u64 {
        30_000
    }
}

impl Default for RetryPolicy {
    fn default() -> Self {
        Self {
            max_attempts: Self::default_attempts(),
            backoff_ms: Self::default_backoff_ms(),
            backoff_ms_max: Self::default_backoff_ms_max(),
        }
    }
}

impl Plan {
    /// Returns the `deterministicHash`, which is the same for a given plan on every machine.
    pub fn hash(&self) -> Result<Digest, NotCanonical> {
        Digest::of_json(self)
    }

    /// Returns the steps in topological order, breaking ties by ID.
    pub fn in_dependency_order(&self) -> Vec<&PlanStep> {
        let mut remaining: Vec<_> = self.steps.iter().collect();
        let mut ordered = Vec::new();
        let mut seen = std::collections::BTreeSet::new();
        while let Some(index) = remaining
            .iter()
            .position(|it| it.needs.iter().chain(&it.after).all(|id| seen.contains(id)))
        {
            let step = remaining.remove(index);
            seen.insert(&step.id);
            ordered.push(step);
        }
        ordered
    }

    pub fn step(&self, id: &StepId) -> Option<&PlanStep> {
        let index = self.steps.binary_search_by(|step| step.id.cmp(id)).ok()?;
        self.steps.get(index)
    }
}

impl PlanStep {
    /// Returns whether an input depends on another step's output and is therefore known only at run time.
    pub fn has_bindings(&self) -> bool {
        // A compiled plan contains a `$text` template only if the template references outputs.
        self.batch.is_some()
            || self.item.is_some()
            || contains_key(&self.with, &["$from", "$text", "$item"])
    }

    /// Returns whether an input references a secret.
    pub fn uses_secrets(&self) -> bool {
        contains_key(&self.with, &["$secret"])
    }
}

fn contains_key(value: &Value, keys: &[&str]) -> bool {
    match value {
        // The content of a literal is plain data.
        Value::Object(fields) if fields.contains_key("$literal") => false,
        Value::Object(fields) => {
            keys.iter().any(|key| fields.contains_key(*key))
                || fields.values().any(|item| contains_key(item, keys))
        }
        Value::Array(items) => items.iter().any(|item| contains_key(item, keys)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

impl PlanId {
    /// Derives the plan ID from the execution ID and the plan's hash.
    pub fn derive(execution: ExecutionId, hash: &Digest) -> Self {
        Self::of(uuid_v5(&execution.uuid(), hash.bytes()))
    }
}

/// A validation error in a draft. All errors are reported together.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    /// A JSON pointer to the location in the draft.
    pub path: String,
    /// A stable error code, such as `UNKNOWN_SKILL`.
    pub code: String,
    /// A description of the problem and how to fix it.
    pub message: String,
}

/// The policy verdict on a step or plan. Values are ordered from least to most strict.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Autonomous,
    /// Human approval is required.
    Assist,
    Blocked,
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum RiskTier {
    Low,
    Medium,
    /// High risk. The step never runs without approval, regardless of policy.
    High,
    Blocked,
}

/// The execution mode of a run.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// Steps run according to their verdicts.
    #[default]
    Autonomous,
    /// Every step requires human approval.
    Assist,
    /// The plan is evaluated and recorded, but no steps are run.
    Observe,
}

/// Who advances an execution from one stage to the next.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Start {
    /// The control plane advances the execution automatically.
    #[default]
    Auto,
    /// The caller advances the execution.
    Manual,
}

/// The status of an execution.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    Received,
    AwaitingDraft,
    Drafted,
    Compiled,
    Verified,
    Running,
    /// No step can run until an approver votes.
    Blocked,
    Paused,
    Stopping,
    Completed,
    Failed,
    Rejected,
    /// The execution's history is inconsistent. An incident reports the details.
    Corrupt,
}

impl Status {
    /// The statuses of executions that have neither finished nor begun to stop.
    pub const CANCELLABLE: [Self; 8] = [
        Self::Received,
        Self::AwaitingDraft,
        Self::Drafted,
        Self::Compiled,
        Self::Verified,
        Self::Running,
        Self::Blocked,
        Self::Paused,
    ];

    /// The statuses that are not terminal.
    pub const UNFINISHED: [Self; 9] = [
        Self::Received,
        Self::AwaitingDraft,
        Self::Drafted,
        Self::Compiled,
        Self::Verified,
        Self::Running,
        Self::Blocked,
        Self::Paused,
        Self::Stopping,
    ];

    /// Returns whether the execution has finished, so that only a retry can change its status.
    pub const fn is_terminal(self) -> bool {
        matches!(
            self,
            Self::Completed | Self::Failed | Self::Rejected | Self::Corrupt
        )
    }

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Received => "received",
            Self::AwaitingDraft => "awaiting_draft",
            Self::Drafted => "drafted",
            Self::Compiled => "compiled",
            Self::Verified => "verified",
            Self::Running => "running",
            Self::Blocked => "blocked",
            Self::Paused => "paused",
            Self::Stopping => "stopping",
            Self::Completed => "completed",
            Self::Failed => "failed",
            Self::Rejected => "rejected",
            Self::Corrupt => "corrupt",
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Mode {
    pub const ALL: [Self; 3] = [Self::Autonomous, Self::Assist, Self::Observe];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Autonomous => "autonomous",
            Self::Assist => "assist",
            Self::Observe => "observe",
        }
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Verdict {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Autonomous => "autonomous",
            Self::Assist => "assist",
            Self::Blocked => "blocked",
        }
    }
}

impl RiskTier {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Low => "low",
            Self::Medium => "medium",
            Self::High => "high",
            Self::Blocked => "blocked",
        }
    }
}
