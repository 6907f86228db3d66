//! The facts that a task gives a step, and the event that records the step.

use std::collections::{BTreeMap, BTreeSet};

use compiler::rules::Rules;
use contracts::{
    canonical::Digest,
    confirmation::ConfirmationMethod,
    event::Event,
    events::{RULES_VERSION, task::TaskCallRecorded},
    facts::{Amount, facts_digest},
    ids::{ActionName, BlockId, ExecutionId, Fingerprint, Pin, PrincipalId, StepId, TaskId},
    plan::PlanStep,
    task::{
        DataLabel, FieldKinds, IdenticalStep, RepeatedCall, RepeatedOutcome, StandingApproval,
        TaskCall, TaskFacts, TaskRead, TaskSummary,
    },
    time::Timestamp,
};

use super::{
    Declaration, LEGACY_CALLS_MAX, Task,
    identical::{self, StepRef},
    targets::Targets,
};
pub use super::{result::result_event, targets::SensitiveValue};
use crate::execution::{EffectiveStep, Execution, ExecutionState, step::VERDICT_VALID_MS};

/// What a task needs to know about a step. It contains no large values.
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Call {
    pub rules: Rules,
    pub task_id: TaskId,
    /// How long an implicit task remembers a read.
    pub implicit_lifetime_ms: u64,
    pub requester: PrincipalId,
    pub execution_id: ExecutionId,
    pub step_id: StepId,
    /// See [`key`]. `None` in the verdict on a plan.
    pub key: Option<Fingerprint>,
    pub uses: Pin,
    pub action: ActionName,
    /// Whether the inputs were fixed when the plan was submitted, and so contain no result of its other steps.
    pub is_literal: bool,
    pub is_read: bool,
    pub runs_in_caller: bool,
    /// See [`identical::known_repetition`].
    pub repeats: Option<RepeatedCall>,
    /// See [`offered_confirmation`].
    pub confirmation: Option<ConfirmationMethod>,
    pub amount: Option<Amount>,
    pub moves_money: bool,
    /// Whether the plan is meant to run the step with these inputs: they are literal, the step is not a compensation, and
    /// the execution is not a preview.
    pub is_intended: bool,
    pub is_preview: bool,
    /// See `policy::effect::is_repeatable`.
    pub is_repeatable: bool,
    /// The state of the [`Task::steps_to_inspect`].
    pub identical: Vec<IdenticalStep>,
    pub forecast: UsesForecast,
    /// Shared by the calls with a similar effect, as `policy::effect` defines it. `None` in an implicit task, which keeps
    /// no history to compare it with.
    pub identity: Option<Fingerprint>,
    /// The identity of a payment under rules 3. A task that was open during an upgrade knows its earlier payments by it.
    pub legacy_payment: Option<Fingerprint>,
    /// What the result may contain.
    pub labels: BTreeSet<DataLabel>,
    /// `None` if the action does not mark its sensitive inputs.
    pub sensitive: Option<Vec<SensitiveValue>>,
    /// `None` unless a policy reads `context.task.targets`.
    pub targets: Option<Box<Targets>>,
    /// The digest of each top-level input, or of its default if it is omitted.
    pub fields: BTreeMap<String, Digest>,
    pub trusted_outputs: FieldKinds,
    /// See [`values::supplied`].
    pub supplied: Option<BTreeSet<Fingerprint>>,
}

/// The declared steps and standing approvals that the earlier steps of a preview would use, with one item per use.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct UsesForecast {
    declared: Vec<u32>,
    standing: Vec<BlockId>,
}

impl UsesForecast {
    pub fn add(&mut self, facts: &TaskFacts) {
        self.declared.extend(facts.declared);
        // A declared call does not need an approval that was given for an undeclared one.
        let standing = facts
            .standing
            .as_ref()
            .filter(|it| it.was_declared || facts.declared.is_none());
        self.standing.extend(standing.map(|it| it.id));
    }

    pub(super) fn leaves_use_of(&self, approval: &StandingApproval) -> bool {
        self.standing
            .iter()
            .filter(|it| **it == approval.id)
            .count()
            < approval.uses_left as usize
    }
}

/// What a repeated verdict on a step needs to know about its call.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct CallRecord {
    number: u64,
    labels: BTreeSet<DataLabel>,
    declared: Option<u32>,
    pub standing: Option<BlockId>,
    has_identity: bool,
    recorded_at: Timestamp,
}

impl CallRecord {
    pub fn of(event: &TaskCallRecorded) -> Self {
        Self {
            number: event.call.number,
            labels: event.labels.clone(),
            declared: event.declared,
            standing: event.standing,
            has_identity: event.identity.is_some(),
            recorded_at: event.recorded_at,
        }
    }
}

/// A call that a task has recorded, or is about to.
#[derive(Debug, Clone, PartialEq)]
pub struct Recording {
    pub number: u64,
    /// The event to store. `None` if an earlier verdict on the step already stored it.
    pub event: Option<Event>,
}

/// Identifies one effect of a step with these inputs. Retries have the same key, and deliberate repetitions do not.
pub fn key(step: EffectiveStep<'_>, inputs: Digest) -> Fingerprint {
    let repetitions = step.state.map_or(0, |it| it.unknown_effects);
    Fingerprint::of(facts_digest(&(step.idempotency_key(), repetitions, inputs)))
}

/// Returns the confirmation that the host offered for a step. It covers only the first attempt of the call as the host
/// requested it, and never replaces an approval that has already been requested.
pub fn offered_confirmation(
    known: &ExecutionState,
    planned: &PlanStep,
) -> Option<ConfirmationMethod> {
    let offered = known.intent.confirmation.as_ref()?;
    let is_first_request = known
        .step(&planned.id)
        .is_none_or(|it| it.attempts == 0 && it.blocks == 0 && it.corrected.is_none());
    (planned.runs_in_caller && is_first_request).then_some(offered.method)
}

impl Call {
    pub(super) fn step(&self) -> StepRef {
        (self.execution_id, self.step_id.clone())
    }

    /// Returns whether the step may run while a similar one is running or has an unknown outcome. A task checks every
    /// payment, even a repeatable one.
    pub(super) const fn may_overlap(&self) -> bool {
        self.is_repeatable && !self.moves_money
    }

    /// Returns whether the inputs were fixed before a read, because that is a step of the same plan.
    pub(super) fn precedes(&self, read: &TaskRead) -> bool {
        self.is_literal && read.first.execution_id == self.execution_id
    }

    fn payment(&self) -> Option<&Fingerprint> {
        if !self.moves_money {
            return None;
        }
        self.identity.as_ref()
    }

    fn action_name(&self) -> String {
        format!("{}/{}", self.uses.key, self.action)
    }
}

impl Declaration {
    fn is_available_for(&self, call: &Call, index: u32) -> bool {
        let forecast = call.forecast.declared.iter().filter(|it| **it == index);
        let used = self.used_by.len() + forecast.count();
        let mut fields = self.fields.iter();
        self.step.uses == call.action_name()
            && used < self.step.times.unwrap_or(1) as usize
            && fields.all(|(name, digest)| call.fields.get(name) == Some(digest))
    }
}

impl Task {
    /// Returns the steps of other executions whose state the facts about a step depend on.
    pub fn steps_to_inspect(&self, call: &Call) -> impl Iterator<Item = &StepRef> {
        self.identities.to_inspect(call)
    }

    /// Returns the facts about a step.
    pub fn assess(&self, call: &Call, now: Timestamp) -> TaskFacts {
        let has_ended = self.access.has_ended(now);
        let state_of = |step: &StepRef| {
            let mut inspected = call.identical.iter();
            let found = inspected.find(|it| (it.execution_id, &it.step_id) == (step.0, &step.1));
            found
                .cloned()
                .unwrap_or_else(|| identical::inspect(step, &Execution::NeverReceived))
        };
        let identical: Vec<_> = self.steps_to_inspect(call).map(state_of).collect();
        let obstacle = self.identities.obstacle(call, &identical);
        let found = [
            self.earlier_payment(call),
            obstacle,
            self.unresolved_payment(call),
            call.repeats,
        ];
        let repeats = found
            .into_iter()
            .flatten()
            .min_by_key(|it| it.outcome.was_only_stopped());
        let may_cover = !has_ended && repeats.is_none() && !self.identities.is_full();
        let mut declared = None;
        let mut standing = None;
        let mut standing_end = None;
        let mut confirmation = None;
        if may_cover {
            confirmation = self.access.confirmation().or(call.confirmation);
            declared = self.declared_step(call);
            standing = self.standing_approval(call, now).cloned();
            if standing.is_none() {
                standing_end = self.standing_end(call, now);
            }
        }
        let mut reads = self.remembered_reads(call, now);
        reads.retain(|it| !call.precedes(it));
        let opened = self.access.opened.as_ref();
        let expires_at = if call.runs_in_caller {
            opened.map(|it| it.expires_at)
        } else {
            None
        };
        let identity = if call.key.is_some() && !call.is_read {
            call.identity.clone()
        } else {
            None
        };
        let sensitive = call.sensitive.as_ref();
        let origins: Option<Vec<_>> =
            sensitive.map(|values| values.iter().map(|it| self.origin(call, it)).collect());
        let targets = self.target_facts(call, origins.as_deref().unwrap_or_default(), may_cover);
        TaskFacts {
            id: call.task_id,
            version: self.version(),
            end_user: opened.and_then(|it| it.end_user.clone()),
            teams: BTreeSet::new(),
            reads,
            expires_at,
            has_ended,
            repeats,
            identity,
            identical,
            standing_end,
            has_declaration: self.declared_after.is_some(),
            declared,
            origins,
            targets,
            trusted_outputs: call.trusted_outputs.clone(),
            standing,
            confirmation,
            call: None,
        }
    }

    /// Records a step that is allowed to start under `facts`. `granted` is the standing approval that its votes
    /// create. Returns `None` if the task need not record the step.
    pub fn record(
        &self,
        call: &Call,
        facts: &TaskFacts,
        granted: Option<&StandingApproval>,
        now: Timestamp,
    ) -> Option<Recording> {
        let key = call.key.clone()?;
        if !must_record(call, facts, granted) {
            return None;
        }
        let standing = facts.standing.as_ref().map(|it| it.id);
        let granted = granted.filter(|new| self.summary.approvals.iter().all(|it| it.id != new.id));
        let earlier = self.earlier_record(call).filter(|it| {
            let is_current =
                !call.task_id.is_implicit() || now.since_ms(it.recorded_at) < VERDICT_VALID_MS;
            (&it.labels, it.declared, it.standing) == (&call.labels, facts.declared, standing)
                && is_current
                // An operator may retry a call that the task has forgotten because it failed.
                && (!it.has_identity || self.identities.contains(call))
                && call.payment().is_none_or(|it| self.first_payer(it).is_some())
        });
        if granted.is_none()
            && let Some(earlier) = earlier
        {
            let number = earlier.number;
            return Some(Recording {
                number,
                event: None,
            });
        }
        let event = self.call_event(call, key, facts, granted, now);
        Some(Recording {
            number: event.call.number,
            event: Some(event.into()),
        })
    }

    /// Returns the event that would have recorded a past call, if other settings had described it as `call`. The call
    /// keeps the declared step and the standing approval that it used.
    pub fn restate(&self, recorded: &TaskCallRecorded, call: &Call) -> TaskCallRecorded {
        let at = recorded.recorded_at;
        let mut event =
            self.call_event(call, recorded.key.clone(), &self.assess(call, at), None, at);
        event.declared = recorded.declared;
        event.standing = recorded.standing;
        event
            .summary
            .approvals
            .clone_from(&recorded.summary.approvals);
        event
    }

    fn call_event(
        &self,
        call: &Call,
        key: Fingerprint,
        facts: &TaskFacts,
        granted: Option<&StandingApproval>,
        now: Timestamp,
    ) -> TaskCallRecorded {
        let own = self.next_call(call);
        let is_tainted = facts.has_read(DataLabel::Untrusted);
        // Inputs that were chosen before any untrusted content was read are not an attacker's.
        let supplied = if is_tainted {
            call.supplied.clone()
        } else {
            Some(BTreeSet::new())
        };
        let identity = if !call.may_overlap() || self.identities.has_step(call) {
            call.identity.clone()
        } else {
            None
        };
        let has_identical_steps = self.identities.others(call).next().is_some();
        let clears = if has_identical_steps {
            call.identity.clone()
        } else {
            None
        };
        let [chosen, guessed] = self.derived_values(call);
        TaskCallRecorded {
            task_id: call.task_id,
            summary: TaskSummary {
                calls: own.number,
                reads: self.reads_after(call, now),
                approvals: self.approvals_after(facts, granted, now),
            },
            call: own,
            step_id: call.step_id.clone(),
            key,
            labels: call.labels.clone(),
            may_plant: is_tainted && !call.is_read,
            store: call.targets.as_ref().and_then(|it| it.store.clone()),
            chosen,
            fetches: call.fetches(),
            guessed,
            runs_in_caller: call.runs_in_caller
                && !call.task_id.is_implicit()
                && call.rules.recognize_similar_effects(),
            declared: facts.declared,
            standing: facts.standing.as_ref().map(|it| it.id),
            payment: call.payment().cloned(),
            identity,
            clears,
            trusted_outputs: supplied
                .as_ref()
                .map(|_| call.trusted_outputs.clone())
                .unwrap_or_default(),
            supplied: supplied.unwrap_or_default(),
            recorded_at: now,
            rules: RULES_VERSION,
        }
    }

    /// Returns what the task will have read once `call` has started.
    pub fn reads_after(&self, call: &Call, now: Timestamp) -> Vec<TaskRead> {
        with_labels(
            self.remembered_reads(call, now),
            call,
            &self.next_call(call),
            now,
        )
    }

    fn next_call(&self, call: &Call) -> TaskCall {
        TaskCall {
            number: self.summary.calls + 1,
            execution_id: call.execution_id,
            uses: call.action_name(),
        }
    }

    fn remembered_reads(&self, call: &Call, now: Timestamp) -> Vec<TaskRead> {
        let lifetime = call
            .task_id
            .is_implicit()
            .then_some(call.implicit_lifetime_ms);
        self.reads_within(lifetime, now)
    }

    /// Returns what the task has read, except what it last read at least `lifetime_ms` ago.
    pub(super) fn reads_within(&self, lifetime_ms: Option<u64>, now: Timestamp) -> Vec<TaskRead> {
        let is_remembered =
            |it: &&TaskRead| lifetime_ms.is_none_or(|ms| now.since_ms(it.last_at) < ms);
        self.summary
            .reads
            .iter()
            .filter(is_remembered)
            .cloned()
            .collect()
    }

    fn first_payer(&self, payment: &Fingerprint) -> Option<&(ExecutionId, StepId)> {
        let mut calls = self
            .payments
            .range((payment.clone(), 0)..=(payment.clone(), u64::MAX));
        calls.next().map(|(_, step)| step)
    }

    /// Returns the call of another step that made the same payment.
    fn earlier_payment(&self, call: &Call) -> Option<RepeatedCall> {
        let mut keys = call.payment().into_iter().chain(&call.legacy_payment);
        let (execution_id, step_id) = keys.find_map(|it| self.first_payer(it))?;
        ((*execution_id, step_id) != (call.execution_id, &call.step_id))
            .then_some(RepeatedCall::new(*execution_id, RepeatedOutcome::Paid))
    }

    /// Returns another execution's payment with an unknown outcome. A model may reword a payment when it tries again.
    fn unresolved_payment(&self, call: &Call) -> Option<RepeatedCall> {
        let mut others = self
            .unresolved
            .values()
            .filter(|it| call.moves_money && **it != call.execution_id);
        others
            .next()
            .map(|&execution_id| RepeatedCall::new(execution_id, RepeatedOutcome::Unresolved))
    }

    /// Returns the record that an earlier verdict on the same step stored.
    pub(super) fn earlier_record(&self, call: &Call) -> Option<&CallRecord> {
        let record = self.records.get(call.key.as_ref()?)?;
        let is_recent = self.summary.calls < record.number + LEGACY_CALLS_MAX as u64;
        (is_recent || call.rules.recognize_similar_effects()).then_some(record)
    }

    /// Returns the declared step that the call has already used, or else the most specific one that is available.
    fn declared_step(&self, call: &Call) -> Option<u32> {
        let steps = || (0..).zip(self.declared.iter().flatten());
        let used = steps().find(|(_, it)| {
            call.key
                .as_ref()
                .is_some_and(|key| it.used_by.contains(key))
        });
        let found = used.or_else(|| {
            let available = steps().filter(|(index, it)| it.is_available_for(call, *index));
            available.min_by_key(|(_, it)| std::cmp::Reverse(it.fields.len()))
        });
        found.map(|(index, _)| index)
    }
}

/// Returns whether the task must record a step before it starts. An implicit task records only what changes it.
pub fn must_record(call: &Call, facts: &TaskFacts, granted: Option<&StandingApproval>) -> bool {
    !call.task_id.is_implicit()
        || !call.labels.is_empty()
        || facts.standing.is_some()
        || granted.is_some()
}

fn with_labels(
    mut reads: Vec<TaskRead>,
    call: &Call,
    own: &TaskCall,
    now: Timestamp,
) -> Vec<TaskRead> {
    for &label in &call.labels {
        match reads.iter_mut().find(|it| it.label == label) {
            Some(read) => read.last_at = read.last_at.max(now),
            None => reads.push(TaskRead {
                label,
                first: own.clone(),
                last_at: now,
            }),
        }
    }
    reads
}
