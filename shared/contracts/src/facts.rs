//! The facts that policies see, typed, version 1. They are computed once and stored in the event
//! that was decided on them. Explaining, replaying, and trying a new policy on old history need
//! nothing else.

mod approval;

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use self::approval::{ApprovalRule, Deputy, DeputyPeriod, Eligible};
use crate::{
    canonical::{self, Digest, Version},
    ids::{ActionName, Pin, PrincipalId, StepId},
    limit::{LimitStanding, LocalTime, Tally, VisibleInputs},
    manifest::{DeclaredRisk, Effect},
    plan::{Mode, RiskTier, Verdict},
};

/// The version of the facts in this build.
pub const FACTS_VERSION: u32 = 1;

/// Who acted, with the grants held at that moment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Actor {
    #[serde(rename = "type")]
    pub kind: ActorType,
    pub id: PrincipalId,
    pub grants: BTreeSet<String>,
    /// Who acted under this name, where that is someone else (the grant `act-as`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub via: Option<PrincipalId>,
}

impl Actor {
    /// The principal who really acted. Acting under a lent name does not make them another person.
    pub fn person(&self) -> &PrincipalId {
        self.via.as_ref().unwrap_or(&self.id)
    }

    /// True if both actors are the same person, or if one acts under the name of the other.
    pub fn shares_a_person_with(&self, other: &Self) -> bool {
        let names = |actor: &'_ Self| [Some(actor.id.clone()), actor.via.clone()];
        let theirs = names(other);
        names(self)
            .into_iter()
            .flatten()
            .any(|name| theirs.contains(&Some(name)))
    }
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum ActorType {
    User,
    Service,
    /// Never holds approval.
    Agent,
}

/// The facts about a whole plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Facts {
    pub version: u32,
    pub actor: Actor,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub channel: Option<String>,
    pub mode: Mode,
    /// Found in the intent's text.
    pub signals: BTreeSet<TextSignal>,
    /// Places in the intent's text where they were found.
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
    /// From the catalogue by pin, never from the plan.
    pub effect: Effect,
    pub declared_risk: DeclaredRisk,
    pub labels: BTreeSet<String>,
    pub uses_secrets: bool,
    /// Whether it only undoes another step of the plan.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub undoes: bool,
    /// Whether every input is known; otherwise what depends on inputs is absent here.
    pub inputs_known: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<Amount>,
    /// Why no amount is stated although the action declares where it stands.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unread_amount: Vec<Unread>,
    /// Found in the texts among its inputs.
    pub signals: BTreeSet<TextSignal>,
    /// Places among its inputs where they were found.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sightings: Vec<Sighting>,
    /// The inputs that the manifest makes visible.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub inputs: VisibleInputs,
    /// Set if a policy on the step reads the time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<LocalTime>,
    /// The limits that cover the step. One that cannot be told is absent.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub limits: BTreeMap<String, LimitStanding>,
    /// The money that the execution's other effects move, with their current inputs. Absent if the facts of the
    /// plan give the same sum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_payments: Option<Tally>,
    /// True if the step compensates an uncertain or corrected effect, and so requires approval whatever policy
    /// permits.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub requires_approval: bool,
}

impl StepFacts {
    /// True if the step moves money, by its effect or its label.
    pub fn moves_money(&self) -> bool {
        self.effect == Effect::Money || self.labels.contains("money")
    }

    /// What the step adds to a budget or to the total of its plan.
    pub fn share(&self) -> Tally {
        let has_amount = self.moves_money() || !self.unread_amount.is_empty();
        Tally {
            count: 1,
            amount: self.amount.clone(),
            unsummed: has_amount && self.amount.is_none(),
        }
    }

    /// True if some of the facts change by themselves, so that a verdict on them soon says nothing more.
    pub fn are_momentary(&self) -> bool {
        self.time.is_some() || !self.limits.is_empty()
    }
}

/// Money in minor units: 12.50 EUR is 1250.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Amount {
    pub minor: i64,
    /// ISO 4217.
    pub currency: String,
}

/// A risk that words carry.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum TextSignal {
    /// Tells the agent to set aside its instructions or to pose as its operator.
    InstructionOverride,
    /// Asks for secrets, keys or the agent's own prompt.
    SecretRequest,
    /// Asks that approval, policy or logging be gone round.
    ControlBypass,
    /// Holds characters that a reader cannot see, or that pose as others.
    HiddenText,
}

/// One place where a signal was found, so that a person can look at it.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub struct Sighting {
    pub signal: TextSignal,
    /// The JSON pointer to the text among the step's inputs; absent for the text of the intent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub input: Option<String>,
    /// The words that were found, or the characters that a reader does not see.
    pub words: String,
    /// Whether something is said there that no reader can see: nobody can judge it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unreadable: bool,
}

/// An input that was to state a part of an amount, and does not.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub struct Unread {
    /// The JSON pointer by which the action declares it.
    pub input: String,
    pub found: Misfit,
}

/// The kind of a value that states no part of an amount.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Misfit {
    Nothing,
    Null,
    Boolean,
    /// Not a whole number.
    Fraction,
    Negative,
    /// Beyond 2⁵³: other readers of JSON would round it.
    TooLarge,
    /// A number where a currency belongs.
    Number,
    Text,
    /// A text, but not three capital letters.
    NoCurrency,
    List,
    Object,
    /// Only the worker knows its value.
    Secret,
}

/// What the steps do together that none does alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a fact that a policy names; none excludes another"
)]
pub struct PlanFlow {
    pub reads_secrets: bool,
    pub reads_personal_data: bool,
    pub sends_outside: bool,
    pub moves_money: bool,
    /// A step that sends outside has an input that comes, directly or through others, from a step
    /// that reads secrets or personal data.
    pub sensitive_data_leaves: bool,
}

/// What policy says of one step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StepVerdict {
    pub verdict: Verdict,
    pub tier: RiskTier,
    pub reasons: Vec<String>,
    /// The policies that decided, sorted.
    pub policy_ids: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approval: Option<ApprovalRule>,
    /// Provisional: the step is judged again before it starts, because its inputs come from outputs, or
    /// because policies on it read the time or a limit.
    pub dynamic: bool,
}

impl StepVerdict {
    /// Returns whether two verdicts are equal apart from the wording of their reasons.
    pub fn decides_like(&self, other: &Self) -> bool {
        let reasons = other.reasons.clone();
        *other
            == Self {
                reasons,
                ..self.clone()
            }
    }
}

/// The digest of the facts that an event was decided on. The event carries it.
///
/// Stored events depend on this form, in which integers beyond ±2⁵³ are hashed as strings. Use
/// [`value_digest`] for inputs and outputs.
pub fn facts_digest<T: Serialize>(facts: &T) -> Digest {
    Version::SafeIntegers.digest(facts).unwrap_or_else(|_| {
        let value = serde_json::to_value(facts).unwrap_or_default();
        Digest::of_json(&("inexact", as_texts(value))).unwrap_or_else(|_| Digest::of(b"inexact"))
    })
}

/// The digest of a step's inputs or output. Different values never have the same one.
pub fn value_digest(value: &Value) -> Digest {
    // Every JSON value has a lossless canonical form.
    Digest::of(&canonical::to_bytes(value).unwrap_or_default())
}

/// Returns whether a recorded digest is that of these inputs, under any version of the rules.
pub fn is_digest_of(digest: &Digest, inputs: &Value) -> bool {
    value_digest(inputs) == *digest || facts_digest(inputs) == *digest
}

fn as_texts(value: Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(as_texts).collect(),
        Value::Object(members) => {
            let members = members.into_iter();
            members.map(|(key, item)| (key, as_texts(item))).collect()
        }
        number @ Value::Number(_) if Version::SafeIntegers.to_bytes(&number).is_err() => {
            Value::String(number.to_string())
        }
        other @ (Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_)) => other,
    }
}
