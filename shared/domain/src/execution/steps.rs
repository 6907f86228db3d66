//! Decisions for one step of a run: when it may start, which events it waits for, and when it stops the run.
//!
//! * [`permission`]: whether policy and approvers allow the step to start
//! * [`in_flight`]: what happens to an attempt that has started
//! * [`lapsing`]: whether a vote no longer counts
//! * [`offering`]: whether the step waits for its caller
//! * [`queueing`]: whether the step waits for a concurrency limit
//! * [`skipping`]: whether the step is skipped
//! * [`warnings`]: the warnings shown to its approvers

mod in_flight;
mod lapsing;
mod offering;
mod permission;
mod queueing;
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
        RULES_VERSION,
        executor::{
            FailureCode, ProposalReason, StepBlocked, StepCompleted, StepProposed, StepStarted,
        },
        intake::ExecutionSignalled,
    },
    facts::value_digest,
    hold::Hold,
    ids::{BlockId, ExecutionId, StepId, uuid_v5},
    plan::PlanStep,
};
use serde_json::{Value, json};

use self::{
    in_flight::drive_in_flight,
    permission::Permission,
    skipping::{skip_reason, skipped},
};
pub(super) use self::{
    in_flight::finish_while_stopping,
    offering::offer_due_at,
    permission::{asks_people, leave},
    skipping::missed,
};
pub use self::{
    lapsing::{lapsed_vote, unused_votes},
    permission::Authorizer,
};
use super::{
    attempt_outcome::{self, Failure, Outcome},
    context::{CatalogueReadSet, Context, StopReason},
    state::{ExecutionState, Run},
    step::{Attempt, Block, Step, StepState},
};
use crate::catalogue::Catalogue;
pub use crate::execution::step::idempotency_key;

/// The start of the reason for skipping a step because of its `when`.
pub(crate) const CONDITION_IS_FALSE: &str = "its condition is false";

/// The next transition of a step.
pub(super) enum Transition {
    Idle,
    /// The step starts, is taken over from another process, is proposed for a verdict, opens an approval request,
    /// loses a vote, or is queued.
    Advance(Event),
    /// The step is ready but must wait until the hold is lifted.
    Held(Arc<Hold>),
    /// The attempt failed.
    Failed(Event),
    /// The step finishes without a new call: its wait has elapsed, a success was reported, or it is skipped.
    Finished(Event),
    Stop(StopReason),
}

pub(super) fn next_transition(
    known: &ExecutionState,
    run: &Run,
    step: &PlanStep,
    state: &Step,
    context: &Context<'_>,
) -> Transition {
    if state.report.is_some()
        && let Some(event) = finish_from_report(known, run, step, context)
    {
        return if matches!(event, Event::StepFailed(_)) {
            Transition::Failed(event)
        } else {
            Transition::Finished(event)
        };
    }
    if state.is_waiting_to_start()
        && let Some(event) = lapsing::lapse_event(known, run, &step.id, state, context)
    {
        return Transition::Advance(event);
    }
    if let Some(reason) = offering::check_expiry(step, state, context.now) {
        return Transition::Stop(reason);
    }
    match &state.state {
        StepState::Started(attempt) => drive_in_flight(known, run, step, attempt, context),
        StepState::RetryWait { at } if context.now < *at => Transition::Idle,
        StepState::Pending | StepState::RetryWait { .. } => match state.open_block() {
            // Approval requests expire even while the run is paused, because voting remains open during a pause.
            Some(block) => check_approval_expiry(step, block, context)
                .map_or(Transition::Idle, Transition::Stop),
            // A compensation step starts even if the run is paused, and it has no dependencies to wait for.
            None if step.undoes.is_some() => try_start(known, run, step, state, context),
            None if run.paused || !is_ready(run, step) => Transition::Idle,
            None => match skip_reason(known.rules, run, step) {
                Ok(None) => try_start(known, run, step, state, context),
                Ok(Some(reason)) => {
                    Transition::Finished(skipped(known, run, step, reason, context))
                }
                Err(reason) => Transition::Stop(reason),
            },
        },
        StepState::Accepted {
            attempt,
            expires_at,
        } if context.now >= *expires_at => timed_out(known, run, step, state, *attempt, context),
        // Nothing to do: the step is waiting for a verdict or an asynchronous result, or has finished.
        StepState::Proposed { .. }
        | StepState::Accepted { .. }
        | StepState::Completed { .. }
        | StepState::Failed { .. }
        | StepState::Skipped { .. } => Transition::Idle,
    }
}

/// Returns the event for an externally reported result. Any process that sees the report may store this event.
pub(super) fn finish_from_report(
    known: &ExecutionState,
    run: &Run,
    step: &PlanStep,
    context: &Context<'_>,
) -> Option<Event> {
    let state = run.steps.get(&step.id)?;
    let report = state.last_report()?;
    let skill = context.catalogue.skill(&known.workspace, &step.uses);
    let outcome = Outcome::of_report(known.rules, report, skill, step);
    // A reported success with an invalid output becomes a failure. Failures apply only to the current attempt, so
    // use that attempt: the report was already accepted and must not be discarded.
    let is_failure = matches!(outcome, Outcome::Failed(_));
    let attempt = if is_failure {
        state.attempts
    } else {
        report.attempt
    };
    attempt_outcome::finish_step_attempt(known, run, step, state, attempt, &outcome, context.now)
        .ok()
}

fn timed_out(
    known: &ExecutionState,
    run: &Run,
    step: &PlanStep,
    state: &Step,
    attempt: u32,
    context: &Context<'_>,
) -> Transition {
    let failure = Failure::timed_out();
    let now = context.now;
    Transition::Failed(attempt_outcome::failed(
        known, run, step, state, attempt, &failure, now,
    ))
}

/// Returns whether all dependencies of this step are completed or skipped.
pub(super) fn is_ready(run: &Run, step: &PlanStep) -> bool {
    step.needs.iter().chain(&step.after).all(|id| {
        run.steps.get(id).is_some_and(|need| {
            matches!(
                need.state,
                StepState::Completed { .. } | StepState::Skipped { .. }
            )
        })
    })
}

fn check_approval_expiry(
    step: &PlanStep,
    block: &Block,
    context: &Context<'_>,
) -> Option<StopReason> {
    (context.now >= block.opened.expires_at).then(|| {
        let message = format!(
            "step `{}` was not approved in time: the request expired at {}",
            step.id, block.opened.expires_at
        );
        StopReason::of_step(FailureCode::ApprovalExpired, &step.id, message)
    })
}

/// Returns the next transition of a ready step, after checking holds, inputs and policy. Not called while an
/// approval request is open, because the policy's verdict may change again before the votes arrive.
fn try_start(
    known: &ExecutionState,
    run: &Run,
    step: &PlanStep,
    state: &Step,
    context: &Context<'_>,
) -> Transition {
    let catalogue = context.catalogue;
    if let Some(hold) = known.covering_hold(catalogue, &step.uses) {
        return Transition::Held(Arc::clone(hold));
    }
    let inputs = match known.effective_for(step).inputs_with_rules(known.rules) {
        Ok(inputs) => inputs,
        Err(unresolved) => return Transition::Stop(unresolved_inputs(step, &unresolved)),
    };
    let skill = catalogue.skill(&known.workspace, &step.uses);
    let read = CatalogueReadSet {
        policy_version: catalogue.policy_version(&known.workspace),
        skill_enabled: Some(skill.is_some_and(|skill| skill.enabled)),
    };
    let Some(skill) = skill.filter(|skill| skill.enabled) else {
        let message = format!("skill `{}` is no longer available", step.uses);
        return Transition::Stop(StopReason {
            read: Some(read),
            ..StopReason::of_step(FailureCode::SkillUnavailable, &step.id, message)
        });
    };
    // Skip validation for corrected inputs, which were validated when they were submitted.
    if let Some(reason) = validate_inputs(step, skill, &inputs)
        .filter(|_| state.corrected.is_none())
        .or_else(|| offering::check_caller(known, step, context))
    {
        let read = Some(read);
        return Transition::Stop(StopReason { read, ..reason });
    }
    let inputs_digest = known.rules.inputs_digest(&inputs);
    let run_id = run.id(known.id);
    let basis = permission::Basis {
        policy_version: read.policy_version,
        facts_changed_at: facts_changed_at(known, step, context),
        needs_approvers: run.needs_approvers(step, known.rules),
    };
    let event = match permission::evaluate(run, step, state, inputs_digest, basis, context.now) {
        Permission::NeedsVerdict(ProposalReason::AboutToStart)
            if queueing::has_outdated_verdict(state, context.now)
                && let Some(wait) = queueing::wait_for_turn(known, run, step, state, context) =>
        {
            return wait;
        }
        Permission::NeedsVerdict(reason) => StepProposed {
            execution_id: known.id,
            run_id,
            step_id: step.id.clone(),
            inputs,
            inputs_digest,
            reason,
            proposed_at: context.now,
            catalogue: context.catalogue.sequence(),
            facts_digest: read.digest(),
            rules: RULES_VERSION,
        }
        .into(),
        Permission::Granted => {
            return queueing::wait_for_slot(known, run, step, state, context)
                .or_else(|| offering::wait_for_caller(known, run, step, state, context))
                .unwrap_or_else(|| {
                    Transition::Advance(started(
                        known,
                        run,
                        step,
                        state,
                        inputs_digest,
                        &read,
                        context,
                    ))
                });
        }
        Permission::NeedsApproval { rule, reason } => StepBlocked {
            execution_id: known.id,
            run_id,
            step_id: step.id.clone(),
            blocked_at: context.now,
            reason: warnings::prepend_warnings(
                reason,
                run,
                known.effective_for(step),
                (&rule, skill),
                &inputs,
            ),
            block_id: block_id(known.id, &step.id, state.blocks + 1),
            plan_hash: run.evaluated.compiled.deterministic_hash,
            inputs_digest,
            expires_at: context.now.plus_ms(rule.expires_after_ms),
            approval: rule,
            catalogue: context.catalogue.sequence(),
            facts_digest: read.digest(),
            rules: RULES_VERSION,
        }
        .into(),
        Permission::Denied(reason) => {
            let message = format!("policy blocks step `{}`: {reason}", step.id);
            return Transition::Stop(StopReason {
                read: Some(read),
                ..StopReason::of_step(FailureCode::PolicyBlocked, &step.id, message)
            });
        }
    };
    Transition::Advance(event)
}

/// See [`permission::Basis::facts_changed_at`].
fn facts_changed_at(known: &ExecutionState, step: &PlanStep, context: &Context<'_>) -> Option<u64> {
    let catalogue = context.catalogue;
    let reclassified_at = catalogue.reclassified_at(&known.workspace, &step.uses, &step.action);
    let principals = catalogue.principals();
    let demoted_at = principals.demoted_at(&known.workspace, known.requester());
    let reclassified_at = reclassified_at.filter(|_| known.rules.inherit_raised_effects());
    reclassified_at.max(demoted_at)
}

fn unresolved_inputs(step: &PlanStep, unresolved: &[impl ToString]) -> StopReason {
    let causes: Vec<String> = unresolved.iter().map(ToString::to_string).collect();
    let (id, causes) = (&step.id, causes.join("; "));
    let message = format!("cannot resolve the inputs of step `{id}`: {causes}");
    StopReason::of_step(FailureCode::StepFailed, id, message)
}

/// Validates the fully resolved inputs against the action's schema, and returns a stop reason if they are invalid.
fn validate_inputs(step: &PlanStep, skill: &InstalledSkill, inputs: &Value) -> Option<StopReason> {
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
    let violations = match compile::inputs::find_violations(&action.input, inputs, &secrets) {
        Ok(violations) if violations.is_empty() => return None,
        Ok(violations) => violations
            .iter()
            .map(|violation| format!("{} {}", violation.path, violation.message))
            .collect::<Vec<_>>()
            .join("; "),
        Err(error) => error.to_string(),
    };
    let message = format!("the inputs of step `{}` are invalid: {violations}", step.id);
    Some(StopReason::of_step(
        FailureCode::StepFailed,
        &step.id,
        message,
    ))
}

fn block_id(execution: ExecutionId, step: &StepId, number: u32) -> BlockId {
    let name = format!("block\n{step}\n{number}");
    BlockId::of(uuid_v5(&execution.uuid(), name.as_bytes()))
}

fn started(
    known: &ExecutionState,
    run: &Run,
    step: &PlanStep,
    state: &Step,
    inputs_digest: Digest,
    read: &CatalogueReadSet,
    context: &Context<'_>,
) -> Event {
    let claim = state.offer.as_ref().and_then(|it| it.claim.as_ref());
    let attempt = state.attempts + 1;
    StepStarted {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.id.clone(),
        started_at: context.now,
        attempt,
        takeover: false,
        owner: context.owner,
        idempotency_key: known.effective_for(step).idempotency_key(),
        pin: step.uses.clone(),
        inputs_digest,
        token_hash: claim.map_or_else(
            || (context.token_hash)(&step.id, attempt),
            |it| it.token_hash,
        ),
        timeout_at: context.now.plus_ms(step.timeout_ms),
        catalogue: context.catalogue.sequence(),
        facts_digest: read.digest(),
        rules: RULES_VERSION,
    }
    .into()
}

/// Returns the entry point of a step's skill, if the skill is known.
fn entry_point<'a>(
    known: &ExecutionState,
    step: &PlanStep,
    catalogue: &'a Catalogue,
) -> Option<&'a EntryPoint> {
    let skill = catalogue.skill(&known.workspace, &step.uses)?;
    Some(&skill.entry_point)
}

/// Returns the time at which a started `core.wait` completes or a `core.signal` times out.
pub fn wait_ends_at(
    known: &ExecutionState,
    step: &PlanStep,
    attempt: &Attempt,
) -> contracts::time::Timestamp {
    let inputs = known.effective_for(step).inputs().ok();
    let ms = if awaits_signal(step) {
        inputs.map(|inputs| signal_ms(&inputs))
    } else {
        inputs.and_then(|inputs| wait_ms(&inputs))
    };
    attempt.started_at.plus_ms(ms.unwrap_or(0))
}

/// Returns whether a step only waits for a timer or a signal. No process owns such a step or takes it over.
/// Comparing skill keys is enough, because the `core.wait` and `core.signal` keys are reserved.
pub fn is_wait_only(step: &PlanStep) -> bool {
    step.uses.key.as_str() == "core.wait" || awaits_signal(step)
}

/// Returns whether the executor sends no call for a step, so that no executor owns its attempts.
pub fn needs_no_call(step: &PlanStep) -> bool {
    is_wait_only(step) || step.runs_in_caller
}

pub fn awaits_signal(step: &PlanStep) -> bool {
    step.uses.key.as_str() == "core.signal"
}

/// Finishes a waiting step once its time has elapsed or its signal has arrived.
fn finish_wait(
    known: &ExecutionState,
    run: &Run,
    step: &PlanStep,
    attempt: &Attempt,
    context: &Context<'_>,
) -> Transition {
    let ends_at = wait_ends_at(known, step, attempt);
    let signal = awaits_signal(step).then(|| received_signal(known, step));
    let output = match signal {
        Some(Some(signal)) => json!({ "data": signal.data }),
        Some(None) | None if context.now < ends_at => return Transition::Idle,
        Some(None) => {
            let Some(state) = run.steps.get(&step.id) else {
                return Transition::Idle;
            };
            let failure = Failure::no_signal(ends_at.since_ms(attempt.started_at));
            let (number, now) = (attempt.number, context.now);
            return Transition::Failed(attempt_outcome::failed(
                known, run, step, state, number, &failure, now,
            ));
        }
        None => json!({ "waitedMs": ends_at.since_ms(attempt.started_at) }),
    };
    Transition::Finished(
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
            rules: RULES_VERSION,
        }
        .into(),
    )
}

/// Returns the signal that a step is waiting for, if it has arrived.
fn received_signal<'a>(
    known: &'a ExecutionState,
    step: &PlanStep,
) -> Option<&'a ExecutionSignalled> {
    let name = known.effective_for(step).signal_name()?;
    known.signals.get(&name).map(AsRef::as_ref)
}

pub(super) fn is_ownerless(known: &ExecutionState, step: &PlanStep, catalogue: &Catalogue) -> bool {
    is_wait_only(step) && entry_point(known, step, catalogue).is_some_and(EntryPoint::is_wait_only)
}
