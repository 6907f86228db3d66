//! Re-derives the executor's events. A worker's result is treated as an external input. Every other event must be
//! the first one that `drive` produces, except after a lapsed vote.
//!
//! `drive` depends on inputs that not every event records: which executor process decided, which messages it had
//! just received, and which steps it had in flight. Replay tries different values for these inputs only for an
//! attempt that the event takes over or abandons.

use std::collections::BTreeSet;

use compiler::{
    schema,
    skills::{Builtin, EntryPoint, InstalledSkill},
};
use contracts::{
    canonical::Digest,
    concurrency::ConcurrencyLimit,
    event::Event,
    events::executor::{QuestionAsked, StepAccepted, StepCompleted, StepFailed},
    ids::{EventId, Incarnation, StepId},
    question::WorkerQuestion,
    record::RecordedEvent,
};
use domain::{
    catalogue::Catalogue,
    execution::{
        EffectiveStep, Execution, ExecutionState, Run, Step, StepState,
        attempt_outcome::{self, Failure, Outcome, Success},
        running::{self, Context},
    },
    trace::step_of,
};
use serde_json::Value;
use uuid::Uuid;

use crate::{
    derived::{DecisionContext, Derivation},
    report::DifferenceKind,
};

pub fn derive_driven(
    state: &Execution,
    recorded: &RecordedEvent,
    context: &mut DecisionContext<'_>,
) -> Derivation {
    context.derive_decision(
        recorded_catalogue(&recorded.event),
        recorded,
        |_, catalogue| candidate_events(state, recorded, catalogue),
    )
}

/// Returns the catalog sequence recorded in an executor decision.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other events do not depend on the catalog"
)]
fn recorded_catalogue(event: &Event) -> Option<u64> {
    match event {
        Event::ExecutionHeld(event) => Some(event.catalogue),
        Event::StepProposed(event) => Some(event.catalogue),
        Event::StepBlocked(event) => Some(event.catalogue),
        Event::ApproversChanged(event) => Some(event.catalogue),
        Event::VoteLapsed(event) => Some(event.catalogue),
        Event::StepQueued(event) => Some(event.catalogue),
        Event::ConnectionRequested(event) => Some(event.catalogue),
        Event::BatchStarted(event) => Some(event.catalogue),
        Event::StepOffered(event) => Some(event.catalogue),
        Event::StepStarted(event) => Some(event.catalogue),
        Event::StepSkipped(event) => event.catalogue,
        Event::ExecutionStopping(event) => event.catalogue,
        Event::ExecutionFailed(event) => event.catalogue,
        _ => None,
    }
}

/// Returns the events that `drive` could produce first.
fn candidate_events(
    state: &Execution,
    recorded: &RecordedEvent,
    catalogue: &Catalogue,
) -> Vec<Event> {
    let mut possible = Vec::new();
    for inputs in candidate_inputs(state, &recorded.event) {
        let context = Context {
            now: recorded.time(),
            owner: inputs.owner,
            fresh_triggers: &inputs.fresh,
            in_flight: &|step, _| inputs.lost != Some(step),
            // An overdue attempt is finished in the same way as a lost one, which `candidate_inputs` already
            // covers.
            overdue: &|_, _| false,
            has_capacity: &|step, limit| {
                if ConcurrencyLimit::BUILT_IN.contains(&limit) {
                    return !awaited(limit, state, &recorded.event, step);
                }
                matches!(&recorded.event, Event::StepStarted(it) if it.step_id == *step)
                    || matches!(&recorded.event, Event::StepProposed(it) if it.step_id == *step)
                    || matches!(&recorded.event, Event::StepOffered(_))
            },
            earlier_call: &|step| {
                let Event::StepProposed(proposed) = &recorded.event else {
                    return None;
                };
                proposed
                    .repeats
                    .filter(|_earlier| proposed.step_id == *step)
            },
            session: &|step| {
                if let Event::ExecutionHeld(held) = &recorded.event {
                    return held.sessions.get(step).cloned();
                }
                if let Event::StepQueued(queued) = &recorded.event {
                    return queued.session.clone();
                }
                let Event::StepBlocked(blocked) = &recorded.event else {
                    return None;
                };
                blocked.session.clone()
            },
            catalogue,
            token_hash: &|_, _| inputs.token_hash,
        };
        for event in running::drive(state, &context) {
            let may_come_later = may_follow_a_lapse(state, &event);
            possible.push(event);
            if !may_come_later {
                break;
            }
        }
    }
    possible
}

/// Returns whether a step waited for a built-in limit when `event` was decided.
fn awaited(limit: &str, state: &Execution, event: &Event, id: &StepId) -> bool {
    if step_of(event) == Some(id) {
        return matches!(event, Event::StepQueued(it) if it.limit.of == limit);
    }
    let queued = state
        .valid_state()
        .and_then(|it| it.step(id)?.queued.as_ref());
    queued.is_some_and(|it| it.limit.of == limit)
}

/// A lapse is stored together with the next events of other steps. Its own step continues only after those.
fn may_follow_a_lapse(state: &Execution, event: &Event) -> bool {
    let step = current_run(state).and_then(|(_, run)| run.steps.get(step_of(event)?));
    matches!(event, Event::VoteLapsed(_)) || step.is_some_and(|it| it.lapse.is_some())
}

/// The inputs of an executor decision other than the state, time and catalog.
struct ExternalInputs<'a> {
    owner: Incarnation,
    fresh: BTreeSet<EventId>,
    /// The step whose attempt was started but is no longer in flight in this process.
    lost: Option<&'a StepId>,
    /// The token's hash. The token itself is random and is not recorded.
    token_hash: Digest,
}

/// Returns the candidate inputs, most likely first.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "only starts and failures depend on the deciding process"
)]
fn candidate_inputs<'a>(state: &Execution, event: &'a Event) -> Vec<ExternalInputs<'a>> {
    let defaults = ExternalInputs {
        owner: Incarnation::of(Uuid::nil()),
        fresh: BTreeSet::new(),
        lost: None,
        token_hash: Digest::of(&[]),
    };
    match event {
        Event::StepStarted(event) => vec![ExternalInputs {
            owner: event.owner,
            token_hash: event.token_hash,
            fresh: if event.takeover {
                triggering_events(state, &event.step_id)
            } else {
                BTreeSet::new()
            },
            lost: event.takeover.then_some(&event.step_id),
        }],
        Event::StepFailed(event) => {
            let owners = attempt_owners(state).into_iter();
            let abandoned = owners.chain([defaults.owner]).map(|owner| ExternalInputs {
                owner,
                fresh: triggering_events(state, &event.step_id),
                lost: Some(&event.step_id),
                token_hash: defaults.token_hash,
            });
            let abandoned: Vec<_> = abandoned.collect();
            std::iter::once(defaults).chain(abandoned).collect()
        }
        _ => vec![defaults],
    }
}

fn current_run(state: &Execution) -> Option<(&ExecutionState, &Run)> {
    let execution = state.valid_state()?;
    Some((execution, execution.run()?))
}

/// Returns the ID of the triggering event that led to a step's attempt.
fn triggering_events(state: &Execution, step: &StepId) -> BTreeSet<EventId> {
    let step = current_run(state).and_then(|(_, run)| run.steps.get(step));
    step.and_then(Step::attempt)
        .and_then(|attempt| attempt.trigger)
        .into_iter()
        .collect()
}

fn attempt_owners(state: &Execution) -> BTreeSet<Incarnation> {
    let steps = current_run(state)
        .into_iter()
        .flat_map(|(_, run)| run.steps.values());
    steps
        .filter_map(Step::attempt)
        .map(|attempt| attempt.owner)
        .collect()
}

/// A step of the running plan and the skill that it uses.
struct StepWithSkill<'a> {
    step: EffectiveStep<'a>,
    skill: &'a InstalledSkill,
}

fn step_with_skill<'a>(
    state: &'a Execution,
    step: &StepId,
    catalogue: &'a Catalogue,
) -> Option<StepWithSkill<'a>> {
    let (execution, _) = current_run(state)?;
    let step = execution.effective(step)?;
    let skill = catalogue.skill(&execution.workspace, &step.planned.uses)?;
    Some(StepWithSkill { step, skill })
}

impl StepWithSkill<'_> {
    fn finishes_automatically(&self) -> bool {
        self.skill.entry_point.is_wait_only() || self.step.planned.runs_in_caller
    }

    fn is_builtin(&self, builtin: Builtin) -> bool {
        self.skill.entry_point == EntryPoint::Builtin(builtin)
    }
}

pub fn derive_completed(
    state: &Execution,
    event: &StepCompleted,
    recorded: &RecordedEvent,
    context: &mut DecisionContext<'_>,
) -> Derivation {
    // A pin identifies exact content, so every later catalog resolves it to the same skill.
    let catalogue = context.catalogues.latest();
    let used = step_with_skill(state, &event.step_id, &catalogue);
    if used
        .as_ref()
        .is_some_and(StepWithSkill::finishes_automatically)
    {
        return derive_driven(state, recorded, context);
    }
    if let Some(used) = used.as_ref().filter(|used| used.is_builtin(Builtin::Echo)) {
        // `echo` runs inside the executor and returns its input.
        let echoed = used.step.inputs().unwrap_or(Value::Null);
        return match finish_attempt(state, event, &Outcome::completed(echoed), recorded) {
            Ok(event) => Derivation::Decision(event),
            Err(reason) => rejected_outcome(reason),
        };
    }
    if is_completed_externally(state, event) {
        // No worker result is expected in this state, so the event must follow from an externally reported
        // outcome.
        return derive_driven(state, recorded, context);
    }
    let mismatch = used.and_then(|used| output_mismatch(&used, &event.output));
    let keeps_invalid = state
        .valid_state()
        .is_some_and(|execution| execution.rules.keep_invalid_outputs());
    let deviations = match mismatch {
        // Only the worker knows whether it asked to keep an invalid output.
        Some(_) if keeps_invalid && !event.deviations.is_empty() => event.deviations.clone(),
        Some(mismatch) => return Derivation::NoEvent(DifferenceKind::Outcome, mismatch),
        None => Vec::new(),
    };
    let outcome = Outcome::Completed(Success {
        output: event.output.clone(),
        native: event.native.clone(),
        deviations,
    });
    match finish_attempt(state, event, &outcome, recorded) {
        Ok(event) => Derivation::Input(DifferenceKind::Outcome, event),
        Err(reason) => rejected_outcome(reason),
    }
}

/// Returns true if only an external report can complete the step: the worker has accepted the attempt, or the
/// attempt is known to have had no effect.
fn is_completed_externally(state: &Execution, event: &StepCompleted) -> bool {
    let step = current_run(state).and_then(|(_, run)| run.steps.get(&event.step_id));
    step.is_some_and(|step| match step.state {
        StepState::Accepted { attempt, .. } => attempt == event.attempt,
        StepState::Failed { .. } => !step.unknown_outcomes.contains_key(&event.attempt),
        StepState::Pending
        | StepState::Proposed { .. }
        | StepState::Started(_)
        | StepState::RetryWait { .. }
        | StepState::Completed { .. }
        | StepState::Skipped { .. } => false,
    })
}

/// Re-derives the event in which a worker accepted a step for later completion. Only the worker knows how long that
/// may take, so the duration comes from the event.
pub fn derive_accepted(
    state: &Execution,
    event: &StepAccepted,
    recorded: &RecordedEvent,
) -> Derivation {
    let outcome = Outcome::Accepted {
        within_ms: event.expires_at.since_ms(event.accepted_at),
    };
    let step = &event.step_id;
    let attempt = event.attempt;
    match attempt_outcome::finish_attempt(state, step, attempt, &outcome, recorded.time()) {
        Ok(event) => Derivation::Input(DifferenceKind::Outcome, event),
        Err(reason) => rejected_outcome(reason),
    }
}

/// Re-derives a tool's question, whose content only the worker knows.
pub fn derive_question(
    state: &Execution,
    event: &QuestionAsked,
    recorded: &RecordedEvent,
) -> Derivation {
    let question = WorkerQuestion {
        id: event.question_id.clone(),
        kind: event.kind,
        request: event.request.clone(),
    };
    let asked = state.valid_state().and_then(|known| {
        domain::execution::questions::ask(
            known,
            &event.step_id,
            event.attempt,
            &question,
            recorded.time(),
        )
    });
    asked.map_or_else(Derivation::no_decision, |it| {
        Derivation::Input(DifferenceKind::Outcome, it)
    })
}

fn finish_attempt(
    state: &Execution,
    event: &StepCompleted,
    outcome: &Outcome,
    recorded: &RecordedEvent,
) -> Result<Event, attempt_outcome::DiscardReason> {
    let step = &event.step_id;
    let attempt = event.attempt;
    attempt_outcome::finish_attempt(state, step, attempt, outcome, recorded.time())
}

fn rejected_outcome(reason: attempt_outcome::DiscardReason) -> Derivation {
    Derivation::NoEvent(
        DifferenceKind::Outcome,
        format!("the outcome is rejected: {reason}"),
    )
}

/// Validates an output against its action's schema and describes any mismatch. The executor rejects or flags such
/// an output.
fn output_mismatch(used: &StepWithSkill<'_>, output: &Value) -> Option<String> {
    let action = used.skill.metadata.actions.get(&used.step.planned.action)?;
    let details = match schema::validate_instance(&action.output, output) {
        Ok(errors) if errors.is_empty() => return None,
        Ok(errors) => errors
            .iter()
            .map(|fault| format!("{} {}", fault.path, fault.message))
            .collect::<Vec<_>>()
            .join("; "),
        Err(error) => error.to_string(),
    };
    Some(format!(
        "the output does not match the action's schema: {details}"
    ))
}

pub fn derive_failed(
    state: &Execution,
    event: &StepFailed,
    recorded: &RecordedEvent,
    context: &mut DecisionContext<'_>,
) -> Derivation {
    let found = context.find(None, recorded, |_, catalogue| {
        candidate_events(state, recorded, catalogue)
    });
    let found = match found {
        Ok(found) => found,
        Err(error) => return error.into(),
    };
    if let Some(event) = found.matching {
        return Derivation::Decision(event);
    }
    let catalogue = context.catalogues.latest();
    let waits = step_with_skill(state, &event.step_id, &catalogue)
        .is_some_and(|used| used.finishes_automatically());
    if waits {
        // This step has no worker, so its failure must be an executor decision.
        return match found.most_likely {
            Some(event) => Derivation::Decision(event),
            None => Derivation::no_decision(),
        };
    }
    let outcome = Outcome::Failed(Failure {
        code: event.error_code.clone(),
        message: event.error_message.clone(),
        retryable: event.retryable,
        outcome: event.outcome,
        unsent: event.unsent,
        unavailable: event.unavailable,
        native: event.native.clone(),
    });
    let outcome = event
        .polled
        .as_ref()
        .map_or(outcome, |it| Outcome::completed(it.output.clone()));
    match attempt_outcome::finish_attempt(
        state,
        &event.step_id,
        event.attempt,
        &outcome,
        recorded.time(),
    ) {
        Ok(event) => Derivation::Input(DifferenceKind::Outcome, event),
        Err(reason) => rejected_outcome(reason),
    }
}
