//! The typed facts that policies evaluate, version 1. They are computed once and stored in the event that records
//! the decision. They are all that is needed to explain a decision, replay it, or test a new policy against past
//! executions.

pub(crate) mod actor;
pub(crate) mod amount;
pub(crate) mod approval;
mod cause;

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use self::{
    actor::{Actor, ActorType},
    amount::Amount,
    approval::{ApprovalRule, ApproverList, Deputy, DeputyPeriod, Eligible, TEAM_PREFIX},
    cause::{CauseCode, VerdictCause},
};
use crate::{
    canonical::{self, Digest, Version},
    confirmation::{ConfirmationChannel, ConfirmationMethod},
    ids::{ActionName, Pin, StepId},
    limit::{LimitStanding, LocalTime, Tally, VisibleInputs},
    manifest::{DeclaredRisk, Effect},
    plan::{Mode, RiskTier, Verdict},
    task::TaskFacts,
    visible::InputReading,
};

/// The version of the facts in this build.
pub const FACTS_VERSION: u32 = 1;

/// The facts about a whole plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Facts {
    pub version: u32,
    pub actor: Actor,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub channel: Option<String>,
    pub mode: Mode,
    /// Risk signals detected in the intent's text.
    pub signals: BTreeSet<TextSignal>,
    /// The occurrences of those signals in the intent's text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sightings: Vec<Sighting>,
    pub flow: PlanFlow,
    pub steps: BTreeMap<StepId, StepFacts>,
}

/// The facts about one step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent facts in a stored format"
)]
pub struct StepFacts {
    pub uses: Pin,
    pub action: ActionName,
    pub publisher: String,
    /// The action's effect. It is read from the pinned skill in the catalog, never from the plan.
    pub effect: Effect,
    pub declared_risk: DeclaredRisk,
    pub labels: BTreeSet<String>,
    /// The labels among `labels` that only the policy bundle assigns.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub bundle_labels: BTreeSet<String>,
    pub uses_secrets: bool,
    /// Whether the step is a compensation for another step of the plan.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub undoes: bool,
    /// Whether all inputs are known. If not, facts that depend on inputs are omitted.
    pub inputs_known: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<Amount>,
    /// The inputs that the action declares as its amount or currency but that have invalid values.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unread_amount: Vec<Unread>,
    /// Risk signals detected in the step's string inputs.
    pub signals: BTreeSet<TextSignal>,
    /// The occurrences of those signals in the step's inputs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sightings: Vec<Sighting>,
    /// The inputs that the manifest exposes to policies.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub inputs: VisibleInputs,
    /// The inputs that the manifest exposes and the call sets, but whose values policy may be unable to read.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub doubtful_inputs: BTreeSet<String>,
    /// The inputs that the policy bundle makes visible, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub bundle_inputs: BTreeMap<String, InputReading>,
    /// The plan's data flow according to the labels of the active bundle. Omitted if it equals the plan's `flow`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flow: Option<PlanFlow>,
    /// The local time. Present if a policy that applies to the step reads the time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<LocalTime>,
    /// The budgets that cover the step. A budget whose usage cannot be determined is omitted.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub limits: BTreeMap<String, LimitStanding>,
    /// The total payments of the execution's other steps, based on their current inputs. Omitted if it equals the
    /// sum derived from the plan's facts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_payments: Option<Tally>,
    /// Whether the step compensates for a step that was corrected or has an unknown outcome. If so, it requires
    /// approval regardless of policy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub requires_approval: bool,
    /// The grants that the requester has lost since it submitted the intent. Policies do not see them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub lost_grants: BTreeSet<String>,
    /// The principal that drafted the plan for the requester, with the grants that it still has. Policy applies to both.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drafter: Option<Box<Actor>>,
    /// Present if the step belongs to a task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<Box<TaskFacts>>,
    /// The number of items in the batch that the step belongs to. In a plan's verdict, the largest possible number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch_size: Option<u32>,
    /// Present if these are the facts of a whole batch, and not of one item.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch: Option<Box<crate::batch::BatchFacts>>,
    /// The maximum number of polls, if the step polls.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_polls: Option<u32>,
}

impl Facts {
    /// Returns the ID and the facts of a step. For a batch item, returns those of the step that it was derived from.
    pub fn planned(&self, id: &StepId) -> Option<(&StepId, &StepFacts)> {
        self.steps.get_key_value(id).or_else(|| {
            let template = self
                .steps
                .get_key_value(&crate::batch::ItemRef::parse(id)?.batch);
            template.filter(|(_, it)| it.batch_size.is_some())
        })
    }

    /// Returns the facts from [`Self::planned`].
    pub fn step(&self, id: &StepId) -> Option<&StepFacts> {
        self.planned(id).map(|(_, facts)| facts)
    }

    /// Returns whether a step is known to have no side effects.
    pub fn is_read(&self, id: &StepId) -> bool {
        self.step(id).is_some_and(|it| it.effect == Effect::Read)
    }

    /// Returns the plan's data flow as it applies to a verdict on `step`.
    pub fn flow_for(&self, step: &StepFacts) -> PlanFlow {
        step.flow.unwrap_or(self.flow)
    }
}

impl StepFacts {
    /// Returns the facts about the step's task. For a batch, they are those of its first item.
    pub fn any_task(&self) -> Option<&TaskFacts> {
        let of_batch = || Some(&self.batch.as_ref()?.tasks.first()?.facts);
        self.task.as_deref().or_else(of_batch)
    }

    /// Returns whether the step moves money, according to its effect or its label.
    pub fn moves_money(&self) -> bool {
        self.effect.moves_money(&self.labels)
    }

    /// Returns whether the step is a payment, a message or an irreversible call. Its tool can report an error after the
    /// effect, and nobody can take that effect back.
    pub fn is_consequential(&self) -> bool {
        self.effect > Effect::Write || self.moves_money()
    }

    /// Returns whether a sent call must finish even if it is cancelled, so that its outcome is known.
    pub fn must_finish(&self) -> bool {
        self.effect == Effect::Irreversible || self.moves_money()
    }

    /// Returns the step's contribution to its plan's total. For a batch, this includes all items.
    pub fn total(&self) -> Tally {
        let total = self.batch.as_ref().map(|it| Tally {
            // A bundle can label an action as moving money although it declares no amount.
            unsummed: it.total.count > 0 && it.total.amount.is_none(),
            ..it.total.clone()
        });
        total.unwrap_or_else(|| self.share())
    }

    /// Returns the contribution of one call to a budget.
    pub fn share(&self) -> Tally {
        let has_amount = self.moves_money() || !self.unread_amount.is_empty();
        Tally {
            count: 1,
            amount: self.amount.clone(),
            unsummed: has_amount && self.amount.is_none(),
        }
    }

    /// Returns whether some facts change over time, so that a verdict based on them quickly becomes stale.
    pub fn are_time_dependent(&self) -> bool {
        self.time.is_some() || self.reads_budgets() || self.task.is_some()
    }

    pub fn reads_budgets(&self) -> bool {
        !self.limits.is_empty() || self.batch.as_ref().is_some_and(|it| !it.budgets.is_empty())
    }
}

/// A risk signal detected in text.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum TextSignal {
    /// The text tells the agent to ignore its instructions or to impersonate its operator.
    InstructionOverride,
    /// The text requests secrets, keys or the agent's own prompt.
    SecretRequest,
    /// The text attempts to bypass approval, policy or logging.
    ControlBypass,
    /// The text contains invisible or lookalike characters.
    HiddenText,
}

/// An occurrence of a signal, recorded so that an approver can inspect it.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub struct Sighting {
    pub signal: TextSignal,
    /// A JSON pointer to the string in the step's inputs. Omitted if the signal is in the intent's text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub input: Option<String>,
    /// The matched words, or the invisible characters.
    pub words: String,
    /// Whether the text contains hidden content that an approver cannot see and therefore cannot review.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unreadable: bool,
}

/// An input that should contain an amount or a currency but has an invalid value.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub struct Unread {
    /// The JSON pointer to the input or the name of its field, as declared by the action.
    pub input: String,
    pub found: Misfit,
}

/// The kind of invalid value found in place of an amount or currency.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Misfit {
    Nothing,
    Null,
    Boolean,
    /// A number that is not an integer.
    Fraction,
    Negative,
    /// A number beyond 2⁵³, which other JSON parsers would round.
    TooLarge,
    /// A number where a currency code is expected.
    Number,
    Text,
    /// A string that is not three uppercase letters.
    NoCurrency,
    List,
    Object,
    /// A secret, whose value only the worker knows.
    Secret,
    /// A value that may change the total, but that the action does not count.
    Uncounted,
    /// A currency that differs from that of another part of the amount.
    OtherCurrency,
}

/// Facts about the combined behavior of a plan's steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent facts that policies reference by name"
)]
pub struct PlanFlow {
    pub reads_secrets: bool,
    pub reads_personal_data: bool,
    pub sends_outside: bool,
    pub moves_money: bool,
    /// Whether a step that sends data externally has an input derived, directly or indirectly, from a step that
    /// reads secrets or personal data.
    pub sensitive_data_leaves: bool,
}

/// The policy verdict for one step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent fields of a stored event"
)]
pub struct StepVerdict {
    pub verdict: Verdict,
    pub tier: RiskTier,
    pub reasons: Vec<String>,
    /// The IDs of the policies that determined the verdict, sorted.
    pub policy_ids: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approval: Option<ApprovalRule>,
    /// Whether the verdict is provisional. The step is re-evaluated before it starts, because its inputs depend on
    /// outputs or its policies read the time or a budget.
    pub dynamic: bool,
    /// Whether a standing approval can neither cover the step nor result from its votes, because a deciding policy reads
    /// a budget or an input is unreadable. Set only for steps in a task.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub excludes_standing: bool,
    /// Whether the step is a batch item that needs its own approval, because its task found a repeated call or a value of
    /// untrusted origin.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub excludes_batch: bool,
    /// Whether only an unconfirmed edit requires the approval. Its approvers cannot exempt the call from a limit on automatic
    /// calls.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub counts_as_automatic: bool,
    /// The IDs of the policies that lowered the declared risk of this call before it was evaluated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lowered_by: Vec<String>,
    /// The approval that the step would require without trial mode.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waived: Option<Box<ApprovalRule>>,
    /// Present if the end user's confirmation replaces the approval that policy requires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub confirmation: Option<ConfirmationMethod>,
    /// Present if the step must wait, and policy accepts the end user's answer as well as an approval.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub confirmable: Option<ConfirmationChannel>,
    /// The IDs of the policies that deny the step even with approval. Like `reasons`, they only explain the verdict.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub denied_by: Vec<String>,
    /// What rules and budgets contributed. Like `reasons`, they only explain the verdict.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub causes: Vec<VerdictCause>,
}

impl StepVerdict {
    /// Returns whether two verdicts are equal apart from their explanations.
    pub fn is_same_decision(&self, other: &Self) -> bool {
        let mut verdict = self.clone();
        verdict.copy_explanation(other);
        verdict == *other
    }

    /// Replaces the fields that only explain the verdict.
    pub fn copy_explanation(&mut self, other: &Self) {
        self.reasons.clone_from(&other.reasons);
        self.denied_by.clone_from(&other.denied_by);
        self.causes.clone_from(&other.causes);
    }
}

/// Returns the digest of the facts that a decision was based on, which is recorded in the event.
///
/// Stored events depend on this encoding, in which integers beyond ±2⁵³ are hashed as strings. Use [`value_digest`]
/// for inputs and outputs.
pub fn facts_digest<T: Serialize>(facts: &T) -> Digest {
    Version::SafeIntegers.digest(facts).unwrap_or_else(|_| {
        let value = serde_json::to_value(facts).unwrap_or_default();
        Digest::of_json(&("inexact", stringify_unsafe_numbers(value)))
            .unwrap_or_else(|_| Digest::of(b"inexact"))
    })
}

/// Returns the digest of a step's inputs or output. Different values never have the same digest.
pub fn value_digest(value: &Value) -> Digest {
    // Every JSON value has a lossless canonical form.
    Digest::of(&canonical::to_bytes(value).unwrap_or_default())
}

/// Returns whether a recorded digest matches these inputs under any rules version.
pub fn is_digest_of(digest: &Digest, inputs: &Value) -> bool {
    value_digest(inputs) == *digest || facts_digest(inputs) == *digest
}

fn stringify_unsafe_numbers(value: Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(stringify_unsafe_numbers).collect(),
        Value::Object(fields) => {
            let fields = fields.into_iter();
            fields
                .map(|(key, item)| (key, stringify_unsafe_numbers(item)))
                .collect()
        }
        number @ Value::Number(_) if Version::SafeIntegers.to_bytes(&number).is_err() => {
            Value::String(number.to_string())
        }
        other @ (Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_)) => other,
    }
}
