//! Checks what verdicts state about their tasks against the events of those tasks.
//!
//! A task and its executions may be replayed by different threads, so each thread collects task events and verdicts,
//! and the comparison runs after all threads finish. This takes about 3 kB per call of a task.

mod outcomes;

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    event::Event,
    events::task::TaskResultRecorded,
    ids::{BlockId, PrincipalId, TaskId},
    record::RecordedEvent,
    subject::{AggregateId, AggregateKind},
    task::{ResultValues, StandingApproval},
    time::Timestamp,
};
use domain::{
    execution::{EffectiveStep, Execution},
    task::{Task, requests, values},
};
use host::invariant;
use policy::verifier::TaskCitation;

use self::outcomes::Outcomes;
use crate::{
    budgets::IN_FLIGHT_MS,
    diff,
    report::{Change, Difference, DifferenceKind, EventLocation},
};

/// A message's index among all messages, and its location.
pub type Place = (u64, EventLocation);

#[derive(Default)]
pub struct Tasks {
    by_id: BTreeMap<AggregateId, Collected>,
    /// The votes that requested a standing approval.
    votes: BTreeSet<(BlockId, PrincipalId)>,
    outcomes: Outcomes,
    newest: Option<Timestamp>,
}

#[derive(Default)]
struct Collected {
    events: Vec<(Place, RecordedEvent)>,
    verdicts: Vec<(Place, TaskCitation)>,
    /// The values in the trusted fields of each completed call's output, and the links in a fetched page.
    outputs: BTreeMap<u64, ResultValues>,
}

struct Mismatch(String, Vec<Change>);

impl Tasks {
    /// Observes an event. `execution` is the state before it, if it belongs to an execution.
    pub fn observe(
        &mut self,
        place: impl Fn() -> Place,
        execution: Option<&Execution>,
        recorded: &RecordedEvent,
    ) {
        self.newest = self.newest.max(Some(recorded.time()));
        let has_task = |it: &&Execution| {
            it.valid_state()
                .is_some_and(|it| it.requester().task.is_some())
        };
        if let Some(execution) = execution.filter(has_task) {
            self.outcomes.observe(execution, recorded);
        }
        let aggregate = &recorded.subject.aggregate;
        if aggregate.kind() == AggregateKind::Task {
            let task = self.by_id.entry(aggregate.clone()).or_default();
            task.events.push((place(), recorded.clone()));
        } else if let Event::ExecutionApproved(vote) = &recorded.event
            && vote.standing.is_some()
        {
            self.votes.insert((vote.block_id, vote.by.id.clone()));
        } else if let Event::StepCompleted(completed) = &recorded.event
            && let Some(step) =
                execution.and_then(|it| it.valid_state()?.effective(&completed.step_id))
            && let Some(facts) = EffectiveStep::facts(step).and_then(|it| it.task.as_ref())
            && !facts.id.is_implicit()
            && let Some(call) = facts.call
        {
            let values = values::of_result(&completed.output, &facts.trusted_outputs, false);
            let outputs = &mut self.task(aggregate, facts.id).outputs;
            let found = outputs.entry(call).or_default();
            found.trusted.extend(values.trusted);
            let mut origins = facts.origins.iter().flatten();
            if origins.any(|it| matches!(it.kind.base(), "url" | "links")) {
                found.links.extend(values::links(&completed.output));
            }
        }
    }

    /// Adds the votes for standing approvals that a tombstone preserves.
    pub fn add_votes(&mut self, votes: &BTreeSet<(BlockId, PrincipalId)>) {
        self.votes.extend(votes.iter().cloned());
    }

    /// Adds what a verdict of `execution` states about its task.
    pub fn cite(&mut self, place: Place, execution: &AggregateId, citation: TaskCitation) {
        // Most verdicts cite an implicit task without events, and need not be kept.
        let is_settled = citation.facts.version == 0
            && citation.facts.call.is_none()
            && citation.facts.id.is_implicit()
            && check_facts(&Task::default(), &citation).is_ok();
        if !is_settled {
            self.task(execution, citation.facts.id)
                .verdicts
                .push((place, citation));
        }
    }

    fn task(&mut self, sibling: &AggregateId, id: TaskId) -> &mut Collected {
        let aggregate = AggregateId::task(sibling.workspace().clone(), id);
        self.by_id.entry(aggregate).or_default()
    }

    pub fn merge(&mut self, mut other: Self) {
        for (id, mut collected) in other.by_id {
            let own = self.by_id.entry(id).or_default();
            own.events.append(&mut collected.events);
            own.verdicts.append(&mut collected.verdicts);
            own.outputs.append(&mut collected.outputs);
        }
        self.outcomes.merge(other.outcomes);
        self.votes.append(&mut other.votes);
        self.newest = self.newest.max(other.newest);
    }

    /// Returns the differences, each with the index of its message, and the tasks that can still allow a call.
    pub fn check(&self) -> (Vec<(u64, Difference)>, Vec<AggregateId>) {
        let mut found = Vec::new();
        let mut active = Vec::new();
        for (id, collected) in &self.by_id {
            let mut report = |(number, place): &Place, Mismatch(message, changes)| {
                let difference = Difference {
                    place: place.clone(),
                    what: DifferenceKind::Task,
                    message,
                    changes,
                };
                found.push((*number, difference));
            };
            match invariant::contain(|| self.check_task(collected, &mut report)) {
                Ok(task) => {
                    if self.newest.is_some_and(|it| task.is_active(it)) {
                        active.push(id.clone());
                    }
                }
                Err(violation) => {
                    let events = collected.events.iter().map(|(place, _)| place);
                    let verdicts = collected.verdicts.iter().map(|(place, _)| place);
                    if let Some(first) = events.chain(verdicts).next() {
                        report(first, mismatch(violation.to_string()));
                    }
                }
            }
        }
        (found, active)
    }

    /// Folds a task once, and checks each verdict at the version that it cites.
    fn check_task(&self, collected: &Collected, report: &mut impl FnMut(&Place, Mismatch)) -> Task {
        let mut verdicts: Vec<_> = collected.verdicts.iter().collect();
        verdicts.sort_by_key(|((number, _), it)| (it.facts.version, *number));
        let mut verdicts = verdicts.into_iter().peekable();
        let mut events = collected.events.iter();
        let mut task = Task::default();
        loop {
            let next = events.next();
            while let Some((place, verdict)) =
                verdicts.next_if(|(_, it)| it.facts.version == task.version())
            {
                if let Err(mismatch) =
                    self.check_verdict(&task, next.map(|(_, it)| &it.event), verdict)
                {
                    report(place, mismatch);
                }
            }
            let Some((place, recorded)) = next else {
                break;
            };
            if let Err(mismatch) = self.check_event(&task, collected, &recorded.event) {
                report(place, mismatch);
            }
            task = task.evolve(recorded);
        }
        for (place, verdict) in verdicts.filter(|(_, it)| self.is_settled(it.at)) {
            report(
                place,
                mismatch(format!(
                    "version {} of the task is missing",
                    verdict.facts.version
                )),
            );
        }
        task
    }

    /// Returns whether the events that preceded a decision at this time must have been read.
    fn is_settled(&self, at: Timestamp) -> bool {
        self.newest
            .is_some_and(|it| it.since_ms(at) >= IN_FLIGHT_MS)
    }

    fn check_verdict(
        &self,
        task: &Task,
        next: Option<&Event>,
        verdict: &TaskCitation,
    ) -> Result<(), Mismatch> {
        check_facts(task, verdict)?;
        let TaskCitation {
            call,
            facts,
            granted,
            at,
        } = verdict;
        let has_votes = |approval: &StandingApproval| {
            let has_vote = |name: PrincipalId| self.votes.contains(&(approval.id, name));
            let mut approvers = approval.approvers.iter();
            approvers.all(|it| has_vote(it.id.clone()) || has_vote(PrincipalId::omitted()))
        };
        if self.is_settled(*at) && !facts.standing.iter().all(has_votes) {
            return Err(mismatch(
                "the votes behind the standing approval are missing",
            ));
        }
        if self.is_settled(*at) && !facts.identical.iter().all(|it| self.outcomes.confirms(it)) {
            return Err(mismatch(
                "an identical step had another outcome than the verdict states",
            ));
        }
        let Some(number) = facts.call else {
            return Ok(());
        };
        let recording = task.record(call, facts, granted.as_ref(), *at);
        match (
            recording
                .filter(|it| it.number == number)
                .map(|it| it.event),
            next,
        ) {
            (Some(None), _) => Ok(()),
            (Some(Some(expected)), Some(found)) => {
                compare("the task recorded the call differently", &expected, found)
            }
            (Some(Some(_)), None) if !self.is_settled(*at) => Ok(()),
            (Some(Some(_)) | None, _) => Err(mismatch(format!(
                "the task did not record this step as call {number}"
            ))),
        }
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "a call is checked with its verdict"
    )]
    fn check_event(
        &self,
        task: &Task,
        collected: &Collected,
        event: &Event,
    ) -> Result<(), Mismatch> {
        let decision = match event {
            Event::TaskOpened(_) if task.head().is_some() => {
                return Err(mismatch("the task is already open"));
            }
            Event::TaskContinued(it) => requests::add_request(
                task,
                it.task_id,
                (&it.request, &it.steps),
                &it.by,
                it.continued_at,
            ),
            Event::SubtaskOpened(it) => requests::open_subtask(task, it.as_ref().clone()),
            Event::TaskDeclared(it) => {
                requests::declare(task, it.task_id, &it.steps, &it.by, it.declared_at)
            }
            Event::TaskApprovalRevoked(it) => {
                requests::revoke(task, it.task_id, it.approval_id, &it.by, it.revoked_at)
            }
            Event::TaskClosed(it) => requests::close(task, it.task_id, &it.by, it.closed_at),
            Event::TaskResultRecorded(it) => return self.check_result(collected, it),
            _ => return Ok(()),
        };
        let events = decision
            .map_err(|rejection| mismatch(format!("the request would be rejected: {rejection}")))?;
        let expected = events
            .first()
            .ok_or_else(|| mismatch("the request duplicates one that was already applied"))?;
        compare("the request would be recorded differently", expected, event)
    }

    fn check_result(
        &self,
        collected: &Collected,
        result: &TaskResultRecorded,
    ) -> Result<(), Mismatch> {
        if result.is_unpaid && collected.outputs.contains_key(&result.call) {
            return Err(mismatch("the task forgets a payment that was completed"));
        }
        let ResultValues { trusted, links, .. } = &result.values;
        let is_valid = match collected.outputs.get(&result.call) {
            Some(in_output) => {
                trusted.is_subset(&in_output.trusted) && links.is_subset(&in_output.links)
            }
            None => {
                (trusted.is_empty() && links.is_empty()) || !self.is_settled(result.recorded_at)
            }
        };
        is_valid
            .then_some(())
            .ok_or_else(|| mismatch("the task trusts a value that the call did not return"))
    }
}

fn check_facts(task: &Task, verdict: &TaskCitation) -> Result<(), Mismatch> {
    let found = &verdict.facts;
    let mut expected = task.assess(&verdict.call, verdict.at);
    // A verdict cites a standing approval only if it relies on it.
    expected.standing.take_if(|_| found.standing.is_none());
    expected.call = found.call;
    // They come from the catalog, and are checked with the verdict.
    expected.teams.clone_from(&found.teams);
    if expected == *found {
        return Ok(());
    }
    let json = |facts| serde_json::to_value(facts).unwrap_or_default();
    let message = format!("version {} of the task gives other facts", found.version);
    Err(Mismatch(
        message,
        diff::changes(&json(&expected), &json(found)),
    ))
}

fn compare(message: &str, expected: &Event, found: &Event) -> Result<(), Mismatch> {
    let expected = &expected.clone().by_rules(found.rules());
    if expected == found {
        return Ok(());
    }
    let json = |event: &Event| event.to_json().unwrap_or_default();
    Err(Mismatch(
        message.to_owned(),
        diff::changes(&json(expected), &json(found)),
    ))
}

fn mismatch(message: impl Into<String>) -> Mismatch {
    Mismatch(message.into(), Vec::new())
}
