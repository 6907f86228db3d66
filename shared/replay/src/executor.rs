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
    record::Recorded,
};
use domain::{
    catalogue::Catalogue,
    execution::{
        EffectiveStep, Execution, Known, Run, Step, StepState,
        ending::{self, Failure, Outcome, Success},
        running::{self, Context},
    },
};
use serde_json::Value;
use uuid::Uuid;

use crate::{
    derived::{Derived, Memory, first},
    report::What,
};

pub fn driven(state: &Execution, recorded: &Recorded, memory: &mut Memory<'_>) -> Derived {
    memory.decided(
        named_catalogue(&recorded.event),
        recorded,
        |_, catalogue| possible(state, recorded, catalogue),
    )
}

/// Returns the catalog sequence recorded in an executor decision.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other events do not depend on the catalog"
)]
fn named_catalogue(event: &Event) -> Option<u64> {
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
fn possible(state: &Execution, recorded: &Recorded, catalogue: &Catalogue) -> Vec<Event> {
    let mut possible = Vec::new();
    for outside in outsides(state, &recorded.event) {
        let context = Context {
            now: recorded.time(),
            owner: outside.owner,
            fresh: &outside.fresh,
            under_way: &|step, _| outside.lost != Some(step),
            // A process that receives an attempt's timer finishes the attempt in the same way, and `outsides`
            // covers that case.
            overdue: &|_, _| false,
            catalogue,
            token_hash: &|_, _| outside.token_hash,
        };
        possible.extend(first(running::drive(state, &context)));
    }
    possible
}

/// The inputs of an executor decision other than the state, time and catalog.
struct Outside<'a> {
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
fn outsides<'a>(state: &Execution, event: &'a Event) -> Vec<Outside<'a>> {
    let nobody = Outside {
        owner: Incarnation::of(Uuid::nil()),
        fresh: BTreeSet::new(),
        lost: None,
        token_hash: Digest::of(&[]),
    };
    match event {
        Event::StepStarted(event) => vec![Outside {
            owner: event.owner,
            token_hash: event.token_hash,
            fresh: if event.takeover {
                left_under(state, &event.step_id)
            } else {
                BTreeSet::new()
            },
            lost: event.takeover.then_some(&event.step_id),
        }],
        Event::StepFailed(event) => {
            let owners = owners_of(state).into_iter();
            let left = owners.chain([nobody.owner]).map(|owner| Outside {
                owner,
                fresh: left_under(state, &event.step_id),
                lost: Some(&event.step_id),
                token_hash: nobody.token_hash,
            });
            let left: Vec<_> = left.collect();
            std::iter::once(nobody).chain(left).collect()
        }
        _ => vec![nobody],
    }
}

fn run(state: &Execution) -> Option<(&Known, &Run)> {
    let known = state.known()?;
    Some((known, known.run()?))
}

/// Returns the ID of the triggering event that led to a step's attempt.
fn left_under(state: &Execution, step: &StepId) -> BTreeSet<EventId> {
    let step = run(state).and_then(|(_, run)| run.steps.get(step));
    step.and_then(Step::attempt)
        .and_then(|attempt| attempt.wake)
        .into_iter()
        .collect()
}

fn owners_of(state: &Execution) -> BTreeSet<Incarnation> {
    let steps = run(state)
        .into_iter()
        .flat_map(|(_, run)| run.steps.values());
    steps
        .filter_map(Step::attempt)
        .map(|attempt| attempt.owner)
        .collect()
}

/// A step of the running plan and the skill that it uses.
struct Used<'a> {
    step: EffectiveStep<'a>,
    skill: &'a InstalledSkill,
}

fn used<'a>(state: &'a Execution, step: &StepId, catalogue: &'a Catalogue) -> Option<Used<'a>> {
    let (known, _) = run(state)?;
    let step = known.effective(step)?;
    let skill = catalogue.skill(&known.workspace, &step.planned.uses)?;
    Some(Used { step, skill })
}

impl Used<'_> {
    fn ends_by_itself(&self) -> bool {
        self.skill.entry_point.ends_by_itself()
    }

    fn is(&self, builtin: Builtin) -> bool {
        self.skill.entry_point == EntryPoint::Builtin(builtin)
    }
}

pub fn completed(
    state: &Execution,
    event: &StepCompleted,
    recorded: &Recorded,
    memory: &mut Memory<'_>,
) -> Derived {
    // A pin identifies exact content, so every later catalog resolves it to the same skill.
    let catalogue = memory.past.latest();
    let used = used(state, &event.step_id, &catalogue);
    if used.as_ref().is_some_and(Used::ends_by_itself) {
        return driven(state, recorded, memory);
    }
    if let Some(used) = used.as_ref().filter(|used| used.is(Builtin::Echo)) {
        // `echo` runs inside the executor and returns its input.
        let echoed = used.step.inputs().unwrap_or(Value::Null);
        return match end(state, event, &Outcome::completed(echoed), recorded) {
            Ok(event) => Derived::Decision(event),
            Err(refused) => refused_outcome(refused),
        };
    }
    if is_completed_later(state, event) {
        // Only an external report can complete the step now.
        return driven(state, recorded, memory);
    }
    let misfit = used.and_then(|used| misfit(&used, &event.output));
    let keeps = state
        .known()
        .is_some_and(|known| known.rules.keep_invalid_outputs());
    let deviations = match misfit {
        // Only the worker knows whether it asked to keep an invalid output.
        Some(_) if keeps && !event.deviations.is_empty() => event.deviations.clone(),
        Some(misfit) => return Derived::Nothing(What::Outcome, misfit),
        None => Vec::new(),
    };
    let outcome = Outcome::Completed(Success {
        output: event.output.clone(),
        native: event.native.clone(),
        deviations,
    });
    match end(state, event, &outcome, recorded) {
        Ok(event) => Derived::Input(What::Outcome, event),
        Err(refused) => refused_outcome(refused),
    }
}

/// Returns true if only an external report can complete the step: the worker has accepted the attempt, or the
/// attempt is known to have had no effect.
fn is_completed_later(state: &Execution, event: &StepCompleted) -> bool {
    let step = run(state).and_then(|(_, run)| run.steps.get(&event.step_id));
    step.is_some_and(|step| match step.state {
        StepState::Accepted { attempt, .. } => attempt == event.attempt,
        StepState::Failed { .. } => !step.doubts.contains_key(&event.attempt),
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
pub fn accepted(state: &Execution, event: &StepAccepted, recorded: &Recorded) -> Derived {
    let outcome = Outcome::Accepted {
        within_ms: event.expires_at.since_ms(event.accepted_at),
    };
    let (step, attempt) = (&event.step_id, event.attempt);
    match ending::end(state, step, attempt, &outcome, recorded.time()) {
        Ok(event) => Derived::Input(What::Outcome, event),
        Err(refused) => refused_outcome(refused),
    }
}

fn end(
    state: &Execution,
    event: &StepCompleted,
    outcome: &Outcome,
    recorded: &Recorded,
) -> Result<Event, ending::Refused> {
    let (step, attempt) = (&event.step_id, event.attempt);
    ending::end(state, step, attempt, outcome, recorded.time())
}

fn refused_outcome(refused: ending::Refused) -> Derived {
    Derived::Nothing(What::Outcome, format!("the outcome is rejected: {refused}"))
}

/// Validates an output against its action's schema and describes any mismatch. The executor rejects or flags such
/// an output.
fn misfit(used: &Used<'_>, output: &Value) -> Option<String> {
    let action = used.skill.metadata.actions.get(&used.step.planned.action)?;
    let said = match schema::faults(&action.output, output) {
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

pub fn failed(
    state: &Execution,
    event: &StepFailed,
    recorded: &Recorded,
    memory: &mut Memory<'_>,
) -> Derived {
    let found = memory.find(None, recorded, |_, catalogue| {
        possible(state, recorded, catalogue)
    });
    let found = match found {
        Ok(found) => found,
        Err(error) => return error.into(),
    };
    if let Some(event) = found.same {
        return Derived::Decision(event);
    }
    let catalogue = memory.past.latest();
    let waits = used(state, &event.step_id, &catalogue).is_some_and(|used| used.ends_by_itself());
    if waits {
        // Only the executor can end a wait.
        return match found.likeliest {
            Some(event) => Derived::Decision(event),
            None => Derived::nothing_decided(),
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
    match ending::end(
        state,
        &event.step_id,
        event.attempt,
        &outcome,
        recorded.time(),
    ) {
        Ok(event) => Derived::Input(What::Outcome, event),
        Err(refused) => refused_outcome(refused),
    }
}
