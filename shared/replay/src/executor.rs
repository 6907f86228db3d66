//! Re-derives the executor's events. A worker's result is an input. Every other event must be the first one that
//! `drive` produces.
//!
//! `drive` depends on inputs that not every event records: the process that decided, the deliveries that it had
//! just received, and the steps that it was working on. Replay varies them only where they can matter: for the
//! attempt that the event takes over or abandons.

use std::collections::BTreeSet;

use compiler::{
    schema,
    skills::{Builtin, EntryPoint, InstalledSkill},
};
use contracts::{
    canonical::Digest,
    event::Event,
    events::executor::{StepAccepted, StepCompleted, StepFailed},
    ids::{EventId, Incarnation, StepId},
    record::RecordedEvent,
};
use domain::{
    catalogue::Catalogue,
    execution::{
        EffectiveStep, Execution, ExecutionState, Run, Step, StepState,
        attempt_outcome::{self, Failure, Outcome, Success},
        running::{self, Context},
    },
};
use serde_json::Value;
use uuid::Uuid;

use crate::{
    derived::{DecisionContext, Derivation, keep_first},
    report::DifferenceKind,
};

pub fn derive_driven(
    state: &Execution,
    recorded: &RecordedEvent,
    memory: &mut DecisionContext<'_>,
) -> Derivation {
    memory.derive_decision(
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
    for outside in candidate_inputs(state, &recorded.event) {
        let context = Context {
            now: recorded.time(),
            owner: outside.owner,
            fresh_triggers: &outside.fresh,
            in_flight: &|step, _| outside.lost != Some(step),
            // A process that receives an attempt's timer finishes the attempt in the same way, and `outsides`
            // covers that case.
            overdue: &|_, _| false,
            catalogue,
            token_hash: &|_, _| outside.token_hash,
        };
        possible.extend(keep_first(running::drive(state, &context)));
    }
    possible
}

/// The inputs of an executor decision other than the state, time and catalog.
struct ExternalInputs<'a> {
    owner: Incarnation,
    fresh: BTreeSet<EventId>,
    /// The step whose attempt the process started but is not working on.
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
    let nobody = ExternalInputs {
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
            let left = owners.chain([nobody.owner]).map(|owner| ExternalInputs {
                owner,
                fresh: triggering_events(state, &event.step_id),
                lost: Some(&event.step_id),
                token_hash: nobody.token_hash,
            });
            let left: Vec<_> = left.collect();
            std::iter::once(nobody).chain(left).collect()
        }
        _ => vec![nobody],
    }
}

fn current_run(state: &Execution) -> Option<(&ExecutionState, &Run)> {
    let known = state.valid_state()?;
    Some((known, known.run()?))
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
    let (known, _) = current_run(state)?;
    let step = known.effective(step)?;
    let skill = catalogue.skill(&known.workspace, &step.planned.uses)?;
    Some(StepWithSkill { step, skill })
}

impl StepWithSkill<'_> {
    fn finishes_automatically(&self) -> bool {
        self.skill.entry_point.is_wait_only()
    }

    fn is_builtin(&self, builtin: Builtin) -> bool {
        self.skill.entry_point == EntryPoint::Builtin(builtin)
    }
}

pub fn derive_completed(
    state: &Execution,
    event: &StepCompleted,
    recorded: &RecordedEvent,
    memory: &mut DecisionContext<'_>,
) -> Derivation {
    // A pin identifies exact content, so every later catalog resolves it to the same skill.
    let catalogue = memory.catalogues.latest();
    let used = step_with_skill(state, &event.step_id, &catalogue);
    if used
        .as_ref()
        .is_some_and(StepWithSkill::finishes_automatically)
    {
        return derive_driven(state, recorded, memory);
    }
    if let Some(used) = used.as_ref().filter(|used| used.is_builtin(Builtin::Echo)) {
        // `echo` runs inside the executor and returns its input.
        let echoed = used.step.inputs().unwrap_or(Value::Null);
        return match finish_attempt(state, event, &Outcome::completed(echoed), recorded) {
            Ok(event) => Derivation::Decision(event),
            Err(refused) => rejected_outcome(refused),
        };
    }
    if is_completed_externally(state, event) {
        // Only an external report can complete the step now.
        return derive_driven(state, recorded, memory);
    }
    let misfit = used.and_then(|used| output_mismatch(&used, &event.output));
    let keeps = state
        .valid_state()
        .is_some_and(|known| known.rules.keep_invalid_outputs());
    let deviations = match misfit {
        // Only the worker knows whether it asked to keep an invalid output.
        Some(_) if keeps && !event.deviations.is_empty() => event.deviations.clone(),
        Some(misfit) => return Derivation::NoEvent(DifferenceKind::Outcome, misfit),
        None => Vec::new(),
    };
    let outcome = Outcome::Completed(Success {
        output: event.output.clone(),
        native: event.native.clone(),
        deviations,
    });
    match finish_attempt(state, event, &outcome, recorded) {
        Ok(event) => Derivation::Input(DifferenceKind::Outcome, event),
        Err(refused) => rejected_outcome(refused),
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
    let (step, attempt) = (&event.step_id, event.attempt);
    match attempt_outcome::finish_attempt(state, step, attempt, &outcome, recorded.time()) {
        Ok(event) => Derivation::Input(DifferenceKind::Outcome, event),
        Err(refused) => rejected_outcome(refused),
    }
}

fn finish_attempt(
    state: &Execution,
    event: &StepCompleted,
    outcome: &Outcome,
    recorded: &RecordedEvent,
) -> Result<Event, attempt_outcome::DiscardReason> {
    let (step, attempt) = (&event.step_id, event.attempt);
    attempt_outcome::finish_attempt(state, step, attempt, outcome, recorded.time())
}

fn rejected_outcome(refused: attempt_outcome::DiscardReason) -> Derivation {
    Derivation::NoEvent(
        DifferenceKind::Outcome,
        format!("the outcome is rejected: {refused}"),
    )
}

/// Validates an output against its action's schema and describes any mismatch. The executor rejects or flags such
/// an output.
fn output_mismatch(used: &StepWithSkill<'_>, output: &Value) -> Option<String> {
    let action = used.skill.metadata.actions.get(&used.step.planned.action)?;
    let said = match schema::validate_instance(&action.output, output) {
        Ok(faults) if faults.is_empty() => return None,
        Ok(faults) => faults
            .iter()
            .map(|fault| format!("{} {}", fault.path, fault.message))
            .collect::<Vec<_>>()
            .join("; "),
        Err(error) => error.to_string(),
    };
    Some(format!(
        "the output does not match the action's schema: {said}"
    ))
}

pub fn derive_failed(
    state: &Execution,
    event: &StepFailed,
    recorded: &RecordedEvent,
    memory: &mut DecisionContext<'_>,
) -> Derivation {
    let found = memory.find(None, recorded, |_, catalogue| {
        candidate_events(state, recorded, catalogue)
    });
    let found = match found {
        Ok(found) => found,
        Err(error) => return error.into(),
    };
    if let Some(event) = found.matching {
        return Derivation::Decision(event);
    }
    let catalogue = memory.catalogues.latest();
    let waits = step_with_skill(state, &event.step_id, &catalogue)
        .is_some_and(|used| used.finishes_automatically());
    if waits {
        // Only the executor can end a wait.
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
    match attempt_outcome::finish_attempt(
        state,
        &event.step_id,
        event.attempt,
        &outcome,
        recorded.time(),
    ) {
        Ok(event) => Derivation::Input(DifferenceKind::Outcome, event),
        Err(refused) => rejected_outcome(refused),
    }
}
