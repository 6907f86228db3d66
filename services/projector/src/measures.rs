//! Computes what one execution contributes to the overview.

use std::{collections::BTreeMap, fmt};

use contracts::{
    event::Event,
    facts::{Amount, StepFacts, StepVerdict},
    ids::{SkillKey, StepId},
    plan::{Mode, Verdict},
    time::Timestamp,
};
use domain::{
    execution::{Block, ExecutionState},
    trace,
};
use summary::payments::Movement;

use crate::interruption::HostCall;

const MINUTE_MS: u64 = 60_000;

/// The upper bounds of the ranges of decision times. A last range has no bound.
pub const DECISION_BOUNDS_MS: [u64; 6] = [
    MINUTE_MS,
    5 * MINUTE_MS,
    15 * MINUTE_MS,
    60 * MINUTE_MS,
    4 * 60 * MINUTE_MS,
    24 * 60 * MINUTE_MS,
];

/// A number that is summed over executions. Its name is also the `segment` that lists those executions.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Measure {
    Executions(Verdict),
    /// Minor units of a currency.
    Money(String, Verdict),
    /// The decisions in one range of [`DECISION_BOUNDS_MS`].
    Decisions(usize),
    DecisionMs,
    /// The approval requests that a rule caused.
    Rule(String),
    /// The executions that a budget covers.
    Budget(String),
    HostCalls(HostCall),
    /// The calls to a skill that were interrupted.
    Interrupted(SkillKey),
}

impl fmt::Display for Measure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Executions(verdict) => write!(f, "verdict:{}", verdict.as_str()),
            Self::Money(currency, verdict) => write!(f, "money:{currency}:{}", verdict.as_str()),
            Self::Decisions(range) => write!(f, "decision:{range}"),
            Self::DecisionMs => write!(f, "decision:ms"),
            Self::Rule(id) => write!(f, "rule:{id}"),
            Self::Budget(name) => write!(f, "budget:{name}"),
            Self::HostCalls(call) => write!(f, "calls:{call}"),
            Self::Interrupted(skill) => write!(f, "interrupted:{skill}"),
        }
    }
}

impl Measure {
    pub fn parse(name: &str) -> Option<Self> {
        let verdict = |it: &str| serde_json::from_value(it.into()).ok();
        Some(match name.split_once(':')? {
            ("verdict", it) => Self::Executions(verdict(it)?),
            ("money", it) => {
                let (currency, it) = it.split_once(':')?;
                Self::Money(currency.to_owned(), verdict(it)?)
            }
            ("decision", "ms") => Self::DecisionMs,
            ("decision", it) => Self::Decisions(it.parse().ok()?),
            ("rule", it) => Self::Rule(it.to_owned()),
            ("budget", it) => Self::Budget(it.to_owned()),
            ("calls", it) => Self::HostCalls(HostCall::parse(it)?),
            ("interrupted", it) => Self::Interrupted(it.parse().ok()?),
            _ => return None,
        })
    }
}

#[derive(Debug, Default)]
pub struct Measures {
    sums: BTreeMap<Measure, i64>,
    /// The plan's verdict, which counts until a step starts or requests approval.
    predicted: Option<Verdict>,
    actual: Option<Verdict>,
    denied: BTreeMap<StepId, Option<Amount>>,
    /// When each undecided approval request was opened.
    requests: BTreeMap<StepId, Timestamp>,
    host_call: Option<HostCall>,
}

impl Measures {
    /// Applies an event, given the state after it.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no other event changes a measure"
    )]
    pub fn apply(&mut self, event: &Event, execution: &ExecutionState) {
        let id = trace::step_of(event);
        let step = id.and_then(|id| execution.step(id));
        let block = step.and_then(|it| it.block.as_ref());
        let is_approved = block.is_some_and(Block::has_quorum);
        let earlier = self.host_call.as_ref();
        if earlier.is_none_or(|it| it.interruption.is_none())
            && let Some(call) = HostCall::after(event, execution)
        {
            self.host_call = Some(call);
        }
        match event {
            Event::PlanVerified(it) => {
                self.predicted = Some(it.verdict);
                self.denied.clear();
                for (id, verdict) in &it.steps {
                    self.record_verdict(id, verdict, it.facts.steps.get(id));
                }
            }
            Event::StepJudged(it) => self.record_verdict(&it.step_id, &it.verdict, Some(&it.facts)),
            Event::StepBlocked(it) => {
                self.actual = Some(Verdict::Assist);
                self.requests.insert(it.step_id.clone(), it.blocked_at);
                // The execution's mode or a correction can require a vote on a step that its rules allow.
                let verdict = execution
                    .run()
                    .and_then(|run| run.verdict(it.item.as_ref().unwrap_or(&it.step_id)));
                for rule in verdict
                    .filter(|it| it.verdict == Verdict::Assist)
                    .into_iter()
                    .flat_map(|it| &it.policy_ids)
                {
                    add(&mut self.sums, Measure::Rule(rule.clone()), 1);
                }
            }
            Event::ExecutionApproved(it) if is_approved => {
                self.record_decision(&it.step_id, it.approved_at);
            }
            Event::ExecutionRejected(it) => self.record_decision(&it.step_id, it.rejected_at),
            Event::StepStarted(_) => {
                self.actual.get_or_insert(Verdict::Autonomous);
            }
            _ => {}
        }
    }

    pub fn add_payment(&mut self, movement: Movement) {
        let verdict = if movement.is_approved {
            Verdict::Assist
        } else {
            Verdict::Autonomous
        };
        let Amount { minor, currency } = movement.amount;
        add(&mut self.sums, Measure::Money(currency, verdict), minor);
    }

    fn record_verdict(&mut self, id: &StepId, verdict: &StepVerdict, facts: Option<&StepFacts>) {
        if verdict.verdict == Verdict::Blocked {
            // The total of a batch whose list is unknown is only an upper bound.
            let payment = facts.filter(|it| {
                it.moves_money()
                    && !it.undoes
                    && (it.inputs_known || it.batch.as_ref().is_none_or(|batch| batch.is_listed))
            });
            self.denied
                .insert(id.clone(), payment.and_then(|it| it.total().amount));
        } else {
            self.denied.remove(id);
        }
        for name in facts.into_iter().flat_map(|it| it.limits.keys()) {
            self.sums.insert(Measure::Budget(name.clone()), 1);
        }
    }

    fn record_decision(&mut self, step: &StepId, at: Timestamp) {
        if let Some(opened) = self.requests.remove(step) {
            let ms = at.since_ms(opened);
            add(
                &mut self.sums,
                Measure::Decisions(DECISION_BOUNDS_MS.partition_point(|it| *it <= ms)),
                1,
            );
            add(&mut self.sums, Measure::DecisionMs, ms.cast_signed());
        }
    }

    /// Returns the nonzero measures by name. A preview has none.
    pub fn by_name(&self, mode: Option<Mode>) -> BTreeMap<String, i64> {
        if mode == Some(Mode::Observe) {
            return BTreeMap::new();
        }
        let mut sums = self.sums.clone();
        let verdict = if self.denied.is_empty() {
            self.actual.or(self.predicted)
        } else {
            Some(Verdict::Blocked)
        };
        sums.extend(verdict.map(|it| (Measure::Executions(it), 1)));
        if let Some(call) = &self.host_call {
            sums.insert(Measure::HostCalls(call.clone()), 1);
            if call.interruption.is_some() {
                sums.insert(Measure::Interrupted(call.skill.clone()), 1);
            }
        }
        for Amount { minor, currency } in self.denied.values().flatten() {
            add(
                &mut sums,
                Measure::Money(currency.clone(), Verdict::Blocked),
                *minor,
            );
        }
        sums.iter()
            .filter(|it| *it.1 > 0)
            .map(|(measure, sum)| (measure.to_string(), *sum))
            .collect()
    }
}

pub fn add(sums: &mut BTreeMap<Measure, i64>, measure: Measure, value: i64) {
    let sum = sums.entry(measure).or_default();
    *sum = sum.saturating_add(value);
}
