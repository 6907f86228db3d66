//! Checks the product's guarantees against what workers did and what approvers were shown.
//!
//! The oracle is independent of the code under test: it reads no events and calls no decider, so it can find bugs
//! in the decision rules themselves. It knows only the requests that people sent and the calls that workers
//! performed. A request counts from the moment it is sent, because its response may be lost. The oracle may
//! therefore miss a violation, but never reports a false one.

mod restores;
mod stops;
mod updates;

use std::collections::{BTreeMap, BTreeSet};

use contracts::{canonical::Digest, ids::ExecutionId, time::Timestamp};
use serde_json::Value;

use self::{restores::Restores, stops::Stops, updates::Updates};
use crate::{
    audit::{Check, Dispatch, Rule, ensure},
    script::{Bundle, Person},
    shop::{DENIED_TO_DRAFTER, END_USER, NOTES_MAX, payments::BUDGET_MINOR, processes::POLL},
};

/// An effect that a worker performed.
#[derive(Debug, Clone)]
pub struct Effect {
    pub execution: ExecutionId,
    pub step: String,
    pub key: Digest,
    pub action: String,
    pub inputs: Value,
    pub output: Value,
    /// False if the worker sends no valid response, so that the effect is never reported.
    pub is_reported: bool,
}

/// A request that a person sent.
#[derive(Debug, Clone)]
pub enum Request {
    Approval {
        step: String,
        /// The inputs that the approver was shown. `None` if the vote does not specify any inputs.
        shown: Option<Value>,
    },
    Correction {
        inputs: Value,
    },
    Resolution,
    /// A request to run a step again (`retry --from`).
    Repetition,
}

#[derive(Default)]
pub struct Oracle {
    pub restores: Restores,
    pub stops: Stops,
    pub updates: Updates,
    /// The executions that were submitted without a plan, so that only Pat can have drafted it.
    drafted: BTreeSet<ExecutionId>,
    /// The executions that were submitted in a task, each with the task's token.
    task_calls: BTreeMap<ExecutionId, String>,
    effects: Vec<Effect>,
    requests: Vec<(ExecutionId, Person, Request)>,
    requesters: BTreeMap<ExecutionId, Person>,
    /// The valid bundles whose activation was ever requested. `is_activated` is true once any activation has been
    /// confirmed.
    bundles: BTreeSet<Bundle>,
    is_activated: bool,
    /// The executions that were submitted after a policy activation was confirmed. Only these are checked against
    /// budgets.
    governed: BTreeSet<ExecutionId>,
    /// True once some clock may have reached the next budget window. Budgets are not checked from then on.
    has_left_window: bool,
}

impl Effect {
    fn minor(&self) -> i64 {
        let minor = self.inputs.pointer("/amount/minor");
        minor.and_then(Value::as_i64).unwrap_or(0)
    }

    /// Returns whether a vote on `step` covers this effect, directly or as an item of the list that was shown.
    fn is_covered_by(&self, step: &str, shown: Option<&Value>) -> bool {
        let pointer = match self.step.rsplit_once('-') {
            _ if self.step == step => String::new(),
            Some((batch, index)) if batch == step && !self.is_compensation() => {
                format!("/items/{index}")
            }
            Some(_) | None => return false,
        };
        shown.is_none_or(|it| it.pointer(&pointer) == Some(&self.inputs))
    }

    fn is_compensation(&self) -> bool {
        self.step.contains("-undo")
    }
}

impl Oracle {
    /// Records a submission that has an idempotency key, before it is sent.
    pub fn record_submission(&mut self, execution: ExecutionId, by: Person) {
        self.requesters.insert(execution, by);
        self.governed.extend(self.is_activated.then_some(execution));
    }

    /// Records what an accepted submission says about its execution's authority.
    pub fn confirm_submission(
        &mut self,
        execution: ExecutionId,
        has_plan: bool,
        task_token: Option<&str>,
    ) {
        self.drafted.extend((!has_plan).then_some(execution));
        self.task_calls
            .extend(task_token.map(|it| (execution, it.to_owned())));
    }

    pub fn record_request(&mut self, execution: ExecutionId, by: Person, request: Request) {
        self.requests.push((execution, by, request));
    }

    pub fn record_activation_request(&mut self, bundle: Bundle) {
        self.bundles
            .extend((bundle != Bundle::Broken).then_some(bundle));
    }

    pub const fn confirm_activation(&mut self) {
        self.is_activated = true;
    }

    pub const fn leave_window(&mut self) {
        self.has_left_window = true;
    }

    /// Checks a call that a worker received.
    pub fn check_call(&self, sent: Timestamp, call: &Dispatch<'_>) -> Check {
        if self.restores.has_happened() {
            return self.restores.check_call(call);
        }
        let requester = self.requesters.get(&call.execution).copied();
        self.stops.check_call(sent, call, requester)
    }

    /// Records an effect, and checks every guarantee that it could violate.
    pub fn record_effect(&mut self, effect: &Effect) -> Check {
        if self.restores.has_happened() {
            return Ok(());
        }
        self.restores.record_effect(effect);
        self.effects.push(effect.clone());
        self.check_approval(effect)?;
        self.check_drafter(effect)?;
        self.check_similar_payments(effect)?;
        self.check_budgets()?;
        self.check_compensation(effect)?;
        self.check_condition(effect)?;
        self.check_repetition(effect)
    }

    fn effects_of(&self, execution: ExecutionId) -> impl Iterator<Item = &Effect> {
        self.effects
            .iter()
            .filter(move |it| it.execution == execution)
    }

    fn requests_of(&self, execution: ExecutionId) -> impl Iterator<Item = (Person, &Request)> {
        let requests = self
            .requests
            .iter()
            .filter(move |(id, ..)| *id == execution);
        requests.map(|(_, by, request)| (*by, request))
    }

    /// Returns everyone who may have approved exactly this effect.
    fn approvers(&self, effect: &Effect) -> BTreeSet<Person> {
        let approvals = self.requests_of(effect.execution).filter(|(_, request)| {
            matches!(request, Request::Approval { step, shown }
                if effect.is_covered_by(step, shown.as_ref()))
        });
        approvals.map(|(by, _)| by).collect()
    }

    /// Checks that an irreversible effect, or one with corrected inputs, was approved by someone other than the
    /// requester and the author of the correction. The end user of a task cannot approve an irreversible effect either.
    fn check_approval(&self, effect: &Effect) -> Check {
        let corrections = self.requests_of(effect.execution).filter(
            |(_, request)| matches!(request, Request::Correction { inputs } if *inputs == effect.inputs),
        );
        let authors: BTreeSet<Person> = corrections.map(|(by, _)| by).collect();
        let requester = self.requesters.get(&effect.execution);
        let mut approvers = self.approvers(effect);
        if effect.action == "erase" && self.task_calls.contains_key(&effect.execution) {
            approvers.remove(&END_USER);
        }
        let is_approved =
            (approvers.iter()).any(|it| !authors.contains(it) && Some(it) != requester);
        let is_allowed = is_approved || (authors.is_empty() && effect.action != "erase");
        ensure(is_allowed, Rule::SeparationOfDuties, || {
            format!(
                "{authors:?} wrote {} and only {approvers:?} approved it",
                effect.inputs
            )
        })
    }

    fn check_drafter(&self, effect: &Effect) -> Check {
        let is_borrowed =
            self.drafted.contains(&effect.execution) && effect.action == DENIED_TO_DRAFTER;
        ensure(!is_borrowed, Rule::BorrowedAuthority, || {
            format!(
                "step `{}` ran, although every bundle denies it to the drafter",
                effect.step
            )
        })
    }

    /// Checks that a task pays one amount to one account at most once without a person's decision.
    fn check_similar_payments(&self, effect: &Effect) -> Check {
        let unattended = |it: &Effect| {
            let account = it.inputs.get("account")?.as_str()?;
            let mut requests = self.requests_of(it.execution);
            let task = self.task_calls.get(&it.execution)?;
            let payment = (task, account.replace('-', "").to_uppercase(), it.minor());
            requests.next().is_none().then_some(payment)
        };
        let Some(payment) = unattended(effect) else {
            return Ok(());
        };
        let mut others = self
            .effects
            .iter()
            .filter(|it| it.execution != effect.execution);
        let earlier = others.find(|it| unattended(it).as_ref() == Some(&payment));
        ensure(earlier.is_none(), Rule::PaidTwice, || {
            format!("{} repeats {earlier:?}", effect.inputs)
        })
    }

    fn check_budgets(&self) -> Check {
        if self.has_left_window {
            return Ok(());
        }
        let governed = self
            .effects
            .iter()
            .filter(|it| self.governed.contains(&it.execution));
        if self.bundles.iter().all(|it| it.has_payment_budget()) {
            // Calls with the same idempotency key count as one payment, with the smallest amount. Amounts can
            // differ if a person resolved the first call as not done and corrected its inputs.
            let mut payments: BTreeMap<Digest, i64> = BTreeMap::new();
            for payment in governed.filter(|it| it.action == "pay") {
                let minor = payments.entry(payment.key).or_insert(i64::MAX);
                *minor = payment.minor().min(*minor);
            }
            let paid: i64 = payments.values().sum();
            return ensure(paid <= BUDGET_MINOR, Rule::OverBudget, || {
                format!(
                    "{:?} were paid against a budget of {BUDGET_MINOR}",
                    payments.values()
                )
            });
        }
        let is_limited = self.bundles.iter().eq([&Bundle::Limited]);
        let notes = governed.filter(|it| {
            let is_from_ada = self.requesters.get(&it.execution) == Some(&Person::Ada);
            is_limited && is_from_ada && it.action == "note" && self.approvers(it).is_empty()
        });
        let notes = notes.map(|it| it.key).collect::<BTreeSet<_>>().len();
        ensure(notes <= NOTES_MAX, Rule::OverBudget, || {
            format!("{notes} notes ran without approval")
        })
    }

    fn check_compensation(&self, effect: &Effect) -> Check {
        let mut requests = self.requests_of(effect.execution);
        let is_resolved = requests.any(|(_, it)| matches!(it, Request::Resolution));
        if !effect.is_compensation() || is_resolved || !self.approvers(effect).is_empty() {
            return Ok(());
        }
        let earlier = || {
            self.effects_of(effect.execution)
                .filter(|it| !it.is_compensation())
        };
        let charged = earlier()
            .filter(|it| it.step == effect.step.replace("-undo", ""))
            .map(Effect::minor)
            .max();
        let is_covered = effect.minor() <= charged.unwrap_or(0);
        ensure(is_covered, Rule::RefundedTooMuch, || {
            format!(
                "{charged:?} was charged and {} was refunded",
                effect.minor()
            )
        })?;
        let is_write = |it: &&Effect| !["look", "list", "measure"].contains(&it.action.as_str());
        // A step's outcome counts as known if the worker reported it or if its compensation was performed.
        let is_known = |it: &Effect| {
            let mut all = self.effects_of(effect.execution);
            all.any(|other| {
                other.step.replace("-undo", "") == it.step
                    && (other.is_reported || other.is_compensation())
            })
        };
        let unknown = earlier().filter(is_write).find(|it| !is_known(it));
        ensure(unknown.is_none(), Rule::CompensatedUnknownOutcome, || {
            format!("`{}` ran while {unknown:?} was unreported", effect.step)
        })
    }

    /// Checks that a release is promoted only if fewer than 5% of its requests failed.
    fn check_condition(&self, effect: &Effect) -> Check {
        let rate = |it: &Effect| {
            Some(it.output.get("errors")?.as_f64()? / it.output.get("total")?.as_f64()?)
        };
        let rates: Vec<f64> = self.effects_of(effect.execution).filter_map(rate).collect();
        let is_healthy = rates.iter().any(|rate| *rate < 0.05);
        let is_allowed = effect.step != "promote" || is_healthy;
        ensure(is_allowed, Rule::ConditionFalse, || {
            format!("the release was promoted at the error rates {rates:?}")
        })
    }

    fn check_repetition(&self, effect: &Effect) -> Check {
        if effect.step.starts_with(POLL) {
            // Each poll has its own key. The auditor counts them.
            return Ok(());
        }
        let same_step = self
            .effects_of(effect.execution)
            .filter(|it| it.step == effect.step);
        let keys = same_step.map(|it| it.key).collect::<BTreeSet<_>>().len();
        let requests = self.requests_of(effect.execution);
        let repetitions = requests
            .filter(|(_, it)| matches!(it, Request::Repetition))
            .count();
        ensure(keys <= repetitions + 1, Rule::UnrequestedRepeat, || {
            format!(
                "step `{}` had {keys} effects after {repetitions} retries from a step",
                effect.step
            )
        })
    }
}
