//! Decisions for one step of a run: when it may start, which events it waits for, and when it stops the run.
//!
//! * [`permission`]: whether policy and approvers allow the step to start
//! * [`skipping`]: whether the step is skipped
//! * [`warnings`]: the warnings shown to its approvers

mod permission;
mod skipping;
mod warnings;

use std::sync::Arc;

use compiler::{
    binding::{self, Binding},
    compile,
    skills::{
        EntryPoint, InstalledSkill,
        builtins::{signal_ms, wait_ms},
    },
};
use contracts::{
    canonical::Digest,
    event::Event,
    events::{
        RULES,
        executor::{
            EffectOutcome, FailureCode, StepBlocked, StepCompleted, StepFailed, StepProposed,
            StepStarted,
        },
        intake::ExecutionSignalled,
    },
    facts::value_digest,
    hold::Hold,
    ids::{BlockId, ExecutionId, StepId, uuid_v5},
    plan::PlanStep,
    time::Timestamp,
};
use serde_json::{Value, json};

pub use self::permission::Leave;
use self::{
    permission::Permission,
    skipping::{needless, skipped},
};
pub(super) use self::{
    permission::{asks_people, leave},
    skipping::missed,
};
use super::{
    context::{Context, Read, Reason},
    ending::{self, Failure, Outcome},
    state::{Known, Run, Stop},
    step::{Attempt, Block, Step, StepState},
};
use crate::catalogue::Catalogue;
pub use crate::execution::step::idempotency_key;

/// The next transition of a step.
pub(super) enum Next {
    Idle,
    /// The step is started, taken over, proposed or blocked.
    GoesOn(Event),
    /// The step is ready but must wait until the hold is lifted.
    Held(Arc<Hold>),
    /// The attempt failed.
    Failed(Event),
    /// The step finishes without a new call: its wait has elapsed, a success was reported, or it is skipped.
    Over(Event),
    Stop(Reason),
}

pub(super) fn next(
    known: &Known,
    run: &Run,
    step: &PlanStep,
    state: &Step,
    context: &Context<'_>,
) -> Next {
    if state.report.is_some()
        && let Some(event) = reported_end(known, run, step, context)
    {
        return if matches!(event, Event::StepFailed(_)) {
            Next::Failed(event)
        } else {
            Next::Over(event)
        };
    }
    match &state.state {
        StepState::Started(attempt) => under_way(known, run, step, attempt, context),
        StepState::RetryWait { at } if context.now < *at => Next::Idle,
        StepState::Pending | StepState::RetryWait { .. } => match state.open_block() {
            // Approval requests expire even while the run is paused, because voting remains open during a pause.
            Some(block) => expired(step, block, context).map_or(Next::Idle, Next::Stop),
            // Stopping overrides a pause, and a compensation step has no other dependencies to wait for.
            None if step.undoes.is_some() => to_start(known, run, step, state, context),
            None if run.paused || !ready(run, step) => Next::Idle,
            None => match needless(known.rules, run, step) {
                Ok(None) => to_start(known, run, step, state, context),
                Ok(Some(reason)) => Next::Over(skipped(known, run, step, reason, context)),
                Err(reason) => Next::Stop(reason),
            },
        },
        StepState::Accepted {
            attempt,
            expires_at,
        } if context.now >= *expires_at => timed_out(known, run, step, state, *attempt, context),
        // The verifier acts next, the step completes asynchronously, or it has finished.
        StepState::Proposed { .. }
        | StepState::Accepted { .. }
        | StepState::Completed { .. }
        | StepState::Failed { .. }
        | StepState::Skipped { .. } => Next::Idle,
    }
}

/// Returns the event for an externally reported result. Any process that sees the report may store this event.
pub(super) fn reported_end(
    known: &Known,
    run: &Run,
    step: &PlanStep,
    context: &Context<'_>,
) -> Option<Event> {
    let state = run.steps.get(&step.id)?;
    let report = state.last_report()?;
    let skill = context.catalogue.skill(&known.workspace, &step.uses);
    let outcome = Outcome::of_report(known.rules, report, skill, step);
    // A reported success with an invalid output is a failure. It finishes the current attempt, because the report
    // has already been accepted.
    let is_none = matches!(outcome, Outcome::Failed(_));
    let attempt = if is_none {
        state.attempts
    } else {
        report.attempt
    };
    ending::ended(known, run, step, state, attempt, &outcome, context.now).ok()
}

fn timed_out(
    known: &Known,
    run: &Run,
    step: &PlanStep,
    state: &Step,
    attempt: u32,
    context: &Context<'_>,
) -> Next {
    let failure = Failure::timed_out();
    let now = context.now;
    Next::Failed(ending::failed(
        known, run, step, state, attempt, &failure, now,
    ))
}

/// Returns whether all dependencies of this step are completed or skipped.
pub(super) fn ready(run: &Run, step: &PlanStep) -> bool {
    step.needs.iter().chain(&step.after).all(|id| {
        run.steps.get(id).is_some_and(|need| {
            matches!(
                need.state,
                StepState::Completed { .. } | StepState::Skipped { .. }
            )
        })
    })
}

fn expired(step: &PlanStep, block: &Block, context: &Context<'_>) -> Option<Reason> {
    (context.now >= block.opened.expires_at).then(|| {
        let message = format!("step `{}` was not approved in time", step.id);
        Reason::of_step(FailureCode::ApprovalExpired, &step.id, message)
    })
}

/// Returns the next transition of a step that only holds and policy can still prevent from starting. Policy is not
/// evaluated while a block is open, because its verdict may change before the votes arrive.
fn to_start(
    known: &Known,
    run: &Run,
    step: &PlanStep,
    state: &Step,
    context: &Context<'_>,
) -> Next {
    let catalogue = context.catalogue;
    if let Some(hold) = catalogue.hold_on(&known.workspace, known.requester(), &step.uses) {
        return Next::Held(Arc::clone(hold));
    }
    let inputs = match known.effective_of(step).inputs_by(known.rules) {
        Ok(inputs) => inputs,
        Err(unresolved) => {
            let message: Vec<String> = unresolved.iter().map(ToString::to_string).collect();
            return Next::Stop(Reason::of_step(
                FailureCode::StepFailed,
                &step.id,
                format!(
                    "cannot resolve the inputs of step `{}`: {}",
                    step.id,
                    message.join("; ")
                ),
            ));
        }
    };
    let skill = catalogue.skill(&known.workspace, &step.uses);
    let read = Read {
        policy_version: catalogue.policy_version(&known.workspace),
        skill_enabled: Some(skill.is_some_and(|skill| skill.enabled)),
    };
    let Some(skill) = skill.filter(|skill| skill.enabled) else {
        let message = format!("skill `{}` is no longer available", step.uses);
        return Next::Stop(Reason {
            read: Some(read),
            ..Reason::of_step(FailureCode::SkillUnavailable, &step.id, message)
        });
    };
    // Corrected inputs were validated when they were submitted.
    if let Some(reason) = misfit(step, skill, &inputs).filter(|_| state.corrected.is_none()) {
        let read = Some(read);
        return Next::Stop(Reason { read, ..reason });
    }
    let inputs_digest = known.rules.inputs_digest(&inputs);
    let run_id = run.id(known.id);
    let reclassified_at = catalogue.reclassified_at(&known.workspace, &step.uses, &step.action);
    let basis = permission::Basis {
        policy_version: read.policy_version,
        reclassified_at: reclassified_at.filter(|_| known.rules.inherit_raised_effects()),
        needs_approvers: run.needs_approvers(step, known.rules),
    };
    let event = match permission::of(run, step, state, inputs_digest, basis, context.now) {
        Permission::Asked(reason) => StepProposed {
            execution_id: known.id,
            run_id,
            step_id: step.id.clone(),
            inputs,
            inputs_digest,
            reason,
            proposed_at: context.now,
            catalogue: context.catalogue.sequence(),
            facts_digest: read.digest(),
            rules: RULES,
        }
        .into(),
        Permission::Given => started(known, run, step, state, inputs_digest, &read, context),
        Permission::ByPeople { rule, reason } => StepBlocked {
            execution_id: known.id,
            run_id,
            step_id: step.id.clone(),
            blocked_at: context.now,
            reason: warnings::before(
                reason,
                run,
                known.effective_of(step),
                (&rule, skill),
                &inputs,
            ),
            block_id: block_id(known.id, &step.id, state.blocks + 1),
            plan_hash: run.judged.compiled.deterministic_hash,
            inputs_digest,
            expires_at: context.now.plus_ms(rule.expires_after_ms),
            approval: rule,
            catalogue: context.catalogue.sequence(),
            facts_digest: read.digest(),
            rules: RULES,
        }
        .into(),
        Permission::Refused(reason) => {
            let message = format!("policy blocks step `{}`: {reason}", step.id);
            return Next::Stop(Reason {
                read: Some(read),
                ..Reason::of_step(FailureCode::PolicyBlocked, &step.id, message)
            });
        }
    };
    Next::GoesOn(event)
}

/// Validates the fully resolved inputs against the action's schema, and returns a stop reason if they are invalid.
fn misfit(step: &PlanStep, skill: &InstalledSkill, inputs: &Value) -> Option<Reason> {
    if !step.has_bindings() {
        // The compiler has already validated inputs without bindings.
        return None;
    }
    let action = skill.metadata.actions.get(&step.action)?;
    let bound = binding::find(&step.with);
    let secrets = bound.iter().filter_map(|bound| match bound.binding {
        Ok(Binding::Secret(_)) => Some(bound.path.as_str()),
        Ok(_) | Err(_) => None,
    });
    let secrets: Vec<&str> = secrets.collect();
    let faults = match compile::inputs::faults(&action.input, inputs, &secrets) {
        Ok(faults) if faults.is_empty() => return None,
        Ok(faults) => faults
            .iter()
            .map(|fault| format!("{} {}", fault.path, fault.message))
            .collect::<Vec<_>>()
            .join("; "),
        Err(error) => error.to_string(),
    };
    let message = format!("the inputs of step `{}` are invalid: {faults}", step.id);
    Some(Reason::of_step(FailureCode::StepFailed, &step.id, message))
}

fn block_id(execution: ExecutionId, step: &StepId, number: u32) -> BlockId {
    let name = format!("block\n{step}\n{number}");
    BlockId::of(uuid_v5(&execution.uuid(), name.as_bytes()))
}

fn started(
    known: &Known,
    run: &Run,
    step: &PlanStep,
    state: &Step,
    inputs_digest: Digest,
    read: &Read,
    context: &Context<'_>,
) -> Event {
    let attempt = state.attempts + 1;
    StepStarted {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.id.clone(),
        started_at: context.now,
        attempt,
        takeover: false,
        owner: context.owner,
        idempotency_key: known.effective_of(step).idempotency_key(),
        pin: step.uses.clone(),
        inputs_digest,
        token_hash: (context.token_hash)(&step.id, attempt),
        timeout_at: context.now.plus_ms(step.timeout_ms),
        catalogue: context.catalogue.sequence(),
        facts_digest: read.digest(),
        rules: RULES,
    }
    .into()
}

/// Returns the entry point of a step's skill, if the skill is known.
fn entry_point<'a>(
    known: &Known,
    step: &PlanStep,
    catalogue: &'a Catalogue,
) -> Option<&'a EntryPoint> {
    let skill = catalogue.skill(&known.workspace, &step.uses)?;
    Some(&skill.entry_point)
}

/// Returns when a started `core.wait` completes, or when a `core.signal` times out.
pub fn wait_over(known: &Known, step: &PlanStep, attempt: &Attempt) -> contracts::time::Timestamp {
    let inputs = known.effective_of(step).inputs().ok();
    let ms = if awaits_signal(step) {
        inputs.map(|inputs| signal_ms(&inputs))
    } else {
        inputs.and_then(|inputs| wait_ms(&inputs))
    };
    attempt.started_at.plus_ms(ms.unwrap_or(0))
}

/// Returns whether a step only waits. No process owns such a step or takes it over. The keys of these skills are
/// reserved.
pub fn ends_by_itself(step: &PlanStep) -> bool {
    step.uses.key.as_str() == "core.wait" || awaits_signal(step)
}

pub fn awaits_signal(step: &PlanStep) -> bool {
    step.uses.key.as_str() == "core.signal"
}

/// Finishes a waiting step once its time has elapsed or its signal has arrived.
fn ended_by_itself(
    known: &Known,
    run: &Run,
    step: &PlanStep,
    attempt: &Attempt,
    context: &Context<'_>,
) -> Next {
    let over = wait_over(known, step, attempt);
    let signal = awaits_signal(step).then(|| awaited(known, step));
    let output = match signal {
        Some(Some(signal)) => json!({ "data": signal.data }),
        Some(None) | None if context.now < over => return Next::Idle,
        Some(None) => {
            let Some(state) = run.steps.get(&step.id) else {
                return Next::Idle;
            };
            let failure = Failure::no_signal();
            let (number, now) = (attempt.number, context.now);
            return Next::Failed(ending::failed(
                known, run, step, state, number, &failure, now,
            ));
        }
        None => json!({ "waitedMs": over.since_ms(attempt.started_at) }),
    };
    Next::Over(
        StepCompleted {
            execution_id: known.id,
            run_id: run.id(known.id),
            step_id: step.id.clone(),
            completed_at: context.now,
            attempt: attempt.number,
            output_digest: value_digest(&output),
            output,
            native: None,
            deviations: Vec::new(),
            rules: RULES,
        }
        .into(),
    )
}

/// Returns the signal that a step is waiting for, if it has arrived.
fn awaited<'a>(known: &'a Known, step: &PlanStep) -> Option<&'a ExecutionSignalled> {
    let name = known.effective_of(step).signal_name()?;
    known.signals.get(&name).map(AsRef::as_ref)
}

pub(super) fn is_nobodys(known: &Known, step: &PlanStep, catalogue: &Catalogue) -> bool {
    ends_by_itself(step)
        && entry_point(known, step, catalogue).is_some_and(EntryPoint::ends_by_itself)
}

fn under_way(
    known: &Known,
    run: &Run,
    step: &PlanStep,
    attempt: &Attempt,
    context: &Context<'_>,
) -> Next {
    if is_nobodys(known, step, context.catalogue) {
        return ended_by_itself(known, run, step, attempt, context);
    }
    if !left_behind(&step.id, attempt, context) {
        // The attempt's owner stores its result.
        return Next::Idle;
    }
    let Some(state) = run.steps.get(&step.id) else {
        return Next::Idle;
    };
    if context.now >= attempt.timeout_at {
        return timed_out(known, run, step, state, attempt.number, context);
    }
    if run.asks_before_repeat(step, known.rules) {
        // The lost call may have taken effect, so another call requires confirmation.
        let (failure, now) = (Failure::call_lost(), context.now);
        let number = attempt.number;
        return Next::Failed(ending::failed(
            known, run, step, state, number, &failure, now,
        ));
    }
    Next::GoesOn(taken_over(known, run, step, attempt, context))
}

/// Returns whether an attempt was abandoned: its trigger was redelivered to this process, its owner let it time
/// out, or this process lost track of its own attempt.
fn left_behind(step: &StepId, attempt: &Attempt, context: &Context<'_>) -> bool {
    if attempt.owner == context.owner {
        return !(context.under_way)(step, attempt.number);
    }
    let given_here = attempt
        .wake
        .is_some_and(|wake| context.fresh.contains(&wake));
    // This process's clock may be ahead, so the broker's timer must also have fired.
    given_here || (context.now >= attempt.timeout_at && (context.overdue)(step, attempt.number))
}

/// Takes over an attempt: this process repeats the call under the same key. This does not count as a retry.
/// Permission is not checked again, because the effect may already have happened.
fn taken_over(
    known: &Known,
    run: &Run,
    step: &PlanStep,
    attempt: &Attempt,
    context: &Context<'_>,
) -> Event {
    let number = attempt.number + 1;
    let read = Read {
        policy_version: None,
        skill_enabled: None,
    };
    StepStarted {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.id.clone(),
        started_at: context.now,
        attempt: number,
        takeover: true,
        owner: context.owner,
        idempotency_key: known.effective_of(step).idempotency_key(),
        pin: step.uses.clone(),
        inputs_digest: attempt.inputs_digest,
        token_hash: (context.token_hash)(&step.id, number),
        timeout_at: context.now.plus_ms(step.timeout_ms),
        catalogue: context.catalogue.sequence(),
        facts_digest: read.digest(),
        rules: RULES,
    }
    .into()
}

/// Finishes an attempt that no other process will finish while the run is stopping.
pub(super) fn stopped(
    known: &Known,
    run: &Run,
    step: &PlanStep,
    why: &Stop,
    context: &Context<'_>,
) -> Option<Event> {
    let code = why.code.as_str();
    let state = run.steps.get(&step.id)?;
    if let Some(event) = reported_end(known, run, step, context) {
        return Some(event);
    }
    match &state.state {
        StepState::Started(attempt) if is_nobodys(known, step, context.catalogue) => {
            Some(abandoned(
                known,
                run,
                &step.id,
                attempt.number,
                code,
                EffectOutcome::NotDone,
                context.now,
            ))
        }
        StepState::Started(attempt) if left_behind(&step.id, attempt, context) => Some(abandoned(
            known,
            run,
            &step.id,
            attempt.number,
            "ABANDONED",
            EffectOutcome::Unknown,
            context.now,
        )),
        StepState::Accepted { attempt, .. } => Some(abandoned(
            known,
            run,
            &step.id,
            *attempt,
            code,
            EffectOutcome::Unknown,
            context.now,
        )),
        StepState::Started(_)
        | StepState::Pending
        | StepState::Proposed { .. }
        | StepState::RetryWait { .. }
        | StepState::Completed { .. }
        | StepState::Failed { .. }
        | StepState::Skipped { .. } => None,
    }
}

/// Returns the failure event for an attempt that is not retried because the run is stopping.
fn abandoned(
    known: &Known,
    run: &Run,
    step: &StepId,
    attempt: u32,
    code: &str,
    outcome: EffectOutcome,
    now: Timestamp,
) -> Event {
    StepFailed {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.clone(),
        failed_at: now,
        attempt,
        error_code: code.to_owned(),
        error_message: None,
        retryable: false,
        outcome,
        next_attempt_at: None,
        unsent: false,
        unavailable: None,
        native: None,
        rules: RULES,
    }
    .into()
}
