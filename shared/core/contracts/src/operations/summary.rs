//! The summary of a call: what it does, its outcome, the deciding reason and the next action. Every view shows it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    confirmation::{Question, ReportedConfirmation},
    facts::Amount,
    ids::{PrincipalId, StepId},
    manifest::Effect,
    time::Timestamp,
    wording::format_money,
};

message! {
    /// A call in plain words. The summary of an execution is that of its most important call, with the outcome of the
    /// whole execution. Secrets are always masked.
    output CallSummary {
        /// What the call does, such as `Refund 950.00 EUR to LT601010012345678901`.
        #[schemars(extend("x-pii" = true))]
        title: Sentence,
        outcome: Outcome,
        /// The outcome with who or what decided it, such as `Rejected by ann` or `Waiting for ann or bob`.
        outcome_text: String,
        /// The time at which the call reached this outcome.
        at: Timestamp,
    }, optional {
        /// Omitted if there is no plan.
        step_id: StepId,
        /// The action, as `skill.key/action`.
        tool: String,
        /// The personal account with which the call runs, in words.
        account: String,
        effect: Effect,
        /// The money that the call moves or would have moved. For a batch, the total of the items that were not dropped.
        amount: Amount,
        /// The money that has moved and was not returned, by currency. For an execution, this includes all calls.
        moved: Vec<Amount>,
        /// The payee, path, URL or other value that the call acts on. It is also part of `title`.
        #[schemars(extend("x-pii" = true))]
        target: String,
        /// True if `title` omits input values that the caller may not read.
        values_hidden: bool,
        /// The deciding reason: why the call failed, was stopped, required approval or was allowed.
        reason: Sentence,
        /// Further reasons and technical details, including error codes.
        details: Vec<String>,
        /// The approvers whose votes count, including those of a standing approval.
        approved_by: Vec<PrincipalId>,
        /// The principal that rejected, cancelled, paused, held or resolved the call.
        decided_by: PrincipalId,
        /// The IDs of the policies that denied the call.
        denied_by: Vec<String>,
        /// True if the call would have required approval without trial mode.
        trial: bool,
        /// Present if the end user's confirmation replaces an approval.
        confirmation: ReportedConfirmation,
        /// Present while the end user can confirm the call, if the caller may read its inputs.
        #[schemars(extend("x-pii" = true))]
        question: Question,
        /// The person who answered the question, if the caller may read the call's inputs. `outcomeText` then names them.
        #[schemars(extend("x-pii" = true))]
        end_user: String,
        /// The safe next action, if someone can or must act.
        next: NextAction,
        /// The number of items, if the call is a batch.
        items: u32,
        /// The batch that the call belongs to, if it is an item.
        item_of: StepId,
        /// The number of further calls. Only the summary of an execution has it.
        other_calls: u32,
    }

    /// Plain text, and its parts for clients that format money and distinguish values from the surrounding words.
    output Sentence {
        /// The concatenation of `parts`.
        text: String,
        parts: Vec<SentencePart>,
    }

    output SentencePart {
        kind: PartKind,
        text: String,
    }, optional {
        /// Present if `kind` is `money`.
        amount: Amount,
    }

    output NextAction {
        action: Action,
        /// One or two sentences that explain the action.
        text: String,
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum PartKind {
    Text,
    /// An input, or other text that a requester, an approver or a tool supplied. Display it as untrusted text.
    Value,
    /// An input that is a command or a query.
    Code,
    Money,
}

/// The outcome of a call. The values that most need attention are listed first.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "CallOutcome")]
pub enum Outcome {
    /// The call may or may not have taken effect.
    Unknown,
    /// The call is waiting for approval.
    Waiting,
    /// A hold or a pause keeps the call from starting.
    Held,
    Failed,
    /// Policy denied the call.
    Denied,
    /// An approver rejected the call.
    Rejected,
    /// No approver decided in time.
    Expired,
    Cancelled,
    /// The call is in flight, or will start without anyone's decision.
    Running,
    /// The call took effect, and a compensation reversed it.
    Undone,
    Done,
    /// Policy evaluated the call in a preview.
    Previewed,
    /// The call was skipped or not confirmed, or its execution ended before it.
    NotRun,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "NextActionKind")]
pub enum Action {
    Vote,
    Resolve,
    Retry,
    Resume,
    LiftHold,
    Start,
    Signal,
    /// Submit a new request.
    Resubmit,
    /// Act outside the control plane, for example by starting a worker.
    Investigate,
}

impl Sentence {
    /// Joins parts, and omits the empty ones.
    pub fn of(parts: impl IntoIterator<Item = SentencePart>) -> Self {
        let parts: Vec<_> = parts.into_iter().filter(|it| !it.text.is_empty()).collect();
        Self {
            text: parts.iter().map(|it| it.text.as_str()).collect(),
            parts,
        }
    }
}

impl SentencePart {
    pub fn new(kind: PartKind, text: impl Into<String>) -> Self {
        Self {
            kind,
            text: text.into(),
            amount: None,
        }
    }

    pub fn money(amount: Amount) -> Self {
        Self {
            kind: PartKind::Money,
            text: format_money(&amount),
            amount: Some(amount),
        }
    }
}
