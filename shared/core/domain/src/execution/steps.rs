//! Decisions for one step of a run: when it may start, which events it waits for, and when it stops the run.
//!
//! * [`permission`]: whether policy and approvers allow the step to start
//! * [`batches`]: when a batch starts and finishes
//! * [`connecting`]: whether the step waits for its user's account
//! * [`waiting`]: steps that only wait for a time or a signal
//! * [`in_flight`]: what happens to an attempt that has started
//! * [`lapsing`]: whether a vote no longer counts
//! * [`offering`]: whether the step waits for its caller
//! * [`outdated`]: whether a started call may still be sent
//! * [`queueing`]: whether the step waits for a concurrency limit or its backup
//! * [`restored`]: whether the step may have run before a restore
//! * [`sessions`]: whether the session that the step was approved for is lost
//! * [`skipping`]: whether the step is skipped
//! * [`teams`]: whether its approvers have changed
//! * [`warnings`]: the warnings shown to its approvers

mod batches;
mod connecting;
mod in_flight;
mod lapsing;
mod offering;
mod outdated;
mod permission;
mod queueing;
mod restored;
mod sessions;
mod skipping;
mod teams;
mod waiting;
mod warnings;

use std::sync::Arc;

use compiler::{
    binding::{self, Binding},
    compile,
    skills::InstalledSkill,
};
use contracts::{
    batch::{item_id, item_inputs},
    canonical::Digest,
    event::Event,
    events::{
        RULES_VERSION,
        executor::{FailureCode, ProposalReason, StepBlocked, StepProposed, StepStarted},
    },
    facts::ApprovalRule,
    hold::Hold,
    ids::{BlockId, ExecutionId, StepId, uuid_v5},
    plan::{PlanStep, Verdict},
};
use serde_json::Value;

pub use self::{
    in_flight::calls_to_cancel,
    lapsing::{lapsed_vote, unused_votes},
    outdated::is_outdated,
    permission::Authorizer,
    queueing::needs_backup,
    restored::{describe_restored, is_unchecked, uncertain_until, unchecked_steps},
    waiting::{awaits_signal, is_wait_only, needs_no_call, wait_ends_at},
};
use self::{
    in_flight::drive_in_flight,
    permission::Permission,
    skipping::{skip_reason, skipped},
};
pub(super) use self::{
    in_flight::finish_while_stopping,
    offering::offer_due_at,
    permission::{asks_people, item_approval_rule, leave},
    restored::doubt_stopped_step,
    sessions::approved_session,
    skipping::missed,
    waiting::is_ownerless,
};
use super::{
    attempt_outcome::{self, Failure, Outcome},
    context::{CatalogueReadSet, Context, StopReason},
    state::{ExecutionState, Run, Stage},
    step::{Block, Step, StepState},
};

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
    /// The event may prevent other steps from starting: an attempt failed, a batch needs approval again, or
    /// approvers have changed.
    Exclusive(Event),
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
    assert!(
        matches!(known.stage, Stage::Running(_)),
        "only the steps of an active run make progress"
    );
    assert_eq!(
        step.undoes.is_some(),
        known.stop.is_some(),
        "compensations run during a rollback, and no other step does"
    );
    if state.report.is_some()
        && let Some(event) = finish_from_report(known, run, step, context)
    {
        return if matches!(event, Event::StepFailed(_)) {
            Transition::Exclusive(event)
        } else {
            Transition::Finished(event)
        };
    }
    if state.is_waiting_to_start()
        && let Some(event) = teams::change_event(known, run, (&step.id, state), context)
    {
        return Transition::Exclusive(event);
    }
    if state.is_waiting_to_start()
        && let Some(event) = lapsing::lapse_event(known, run, &step.id, state, context)
    {
        return if state.batch.is_some() {
            Transition::Exclusive(event)
        } else {
            Transition::Advance(event)
        };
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
            None if state.is_started_batch() => {
                batches::finish(known, run, step, context).unwrap_or(Transition::Idle)
            }
            None if run.paused || !is_ready(run, step) || run.waits_for_batch(step) => {
                Transition::Idle
            }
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
    Transition::Exclusive(attempt_outcome::failed(
        known, run, step, state, attempt, &failure, now,
    ))
}

/// Returns whether all dependencies of this step have a result.
pub(super) fn is_ready(run: &Run, step: &PlanStep) -> bool {
    step.needs
        .iter()
        .chain(&step.after)
        .all(|id| run.step_result(id).is_some())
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
    let invalid_inputs = if state.corrected.is_none() {
        validate_inputs(step, skill, &inputs)
    } else {
        None
    };
    if let Some(reason) = invalid_inputs
        .or_else(|| offering::check_caller(known, step, context))
        .or_else(|| waiting::check_date(step, &inputs, context.now))
    {
        let read = Some(read);
        return Transition::Stop(StopReason { read, ..reason });
    }
    start_if_permitted(known, run, (step, state), (skill, inputs), read, context)
}

/// Returns the next transition of a ready step with valid inputs.
fn start_if_permitted(
    known: &ExecutionState,
    run: &Run,
    (step, state): (&PlanStep, &Step),
    (skill, inputs): (&InstalledSkill, Value),
    read: CatalogueReadSet,
    context: &Context<'_>,
) -> Transition {
    let inputs_digest = known.rules.inputs_digest(&inputs);
    let run_id = run.id(known.id);
    let basis = permission::Basis {
        policy_version: read.policy_version,
        facts_changed_at: facts_changed_at(known, step, context),
        needs_approvers: run.needs_approvers(step, known.rules),
    };
    let permission = permission::evaluate(run, step, state, inputs_digest, basis, context.now);
    if let Some(wait) =
        connecting::wait_for_account((known, run), (step, state), &permission, &read, context)
    {
        return wait;
    }
    let permission = connecting::bind_account(permission, (known, run), (step, state), context);
    let permission = sessions::bind_session(permission, run, (step, state));
    let is_unreviewed =
        !state.is_reviewed() || crate::repeats::is_unreviewed_retry(known, &step.id);
    let repeats = (is_unreviewed && matches!(permission, Permission::Granted))
        .then(|| (context.earlier_call)(&step.id))
        .flatten();
    let permission = repeats.map_or(permission, |_| {
        Permission::NeedsVerdict(ProposalReason::AboutToStart)
    });
    let event = match permission {
        Permission::NeedsVerdict(ProposalReason::AboutToStart)
            if repeats.is_none()
                && queueing::has_outdated_verdict(state, context.now)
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
            repeats,
            proposed_at: context.now,
            catalogue: context.catalogue.sequence(),
            facts_digest: read.digest(),
            rules: RULES_VERSION,
        }
        .into(),
        // The new items precede other steps in the next decision.
        Permission::Granted if step.batch.is_some() => {
            return Transition::Exclusive(batches::started(known, run, step, &inputs, context));
        }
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
        Permission::NeedsApproval { rule, reason } => {
            let reason = warnings::prepend_warnings(
                reason,
                run,
                known.effective_for(step),
                (&rule, skill),
                &inputs,
            );
            return request_approval(
                known,
                run,
                (step, state),
                (rule, reason, inputs_digest),
                &read,
                context,
            );
        }
        Permission::Denied(reason) => return Transition::Stop(denial(run, step, &reason, read)),
    };
    Transition::Advance(event)
}

fn denial(run: &Run, step: &PlanStep, reason: &str, read: CatalogueReadSet) -> StopReason {
    let message = format!("policy blocks step `{}`: {reason}", step.id);
    // The list as a whole was allowed, so a batch that has partly run must remain resumable.
    let code = if run.batch_of(step).is_some() {
        FailureCode::StepFailed
    } else {
        FailureCode::PolicyBlocked
    };
    StopReason {
        read: Some(read),
        ..StopReason::of_step(code, &step.id, message)
    }
}

fn request_approval(
    known: &ExecutionState,
    run: &Run,
    (step, state): (&PlanStep, &Step),
    (rule, reason, inputs_digest): (ApprovalRule, String, Digest),
    read: &CatalogueReadSet,
    context: &Context<'_>,
) -> Transition {
    assert!(
        state.open_block().is_none(),
        "a step has at most one open approval request"
    );
    let request = StepBlocked {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.id.clone(),
        blocked_at: context.now,
        reason,
        block_id: block_id(known.id, &step.id, state.blocks + 1),
        plan_hash: run.evaluated.compiled.deterministic_hash,
        inputs_digest,
        expires_at: context.now.plus_ms(rule.expires_after_ms),
        approval: rule,
        item: None,
        // If that session was lost during the earlier wait, the approved call is returned, and approvers learn why.
        session: state
            .queued_session
            .clone()
            .filter(|_session| state.blocks == 0)
            .or_else(|| (context.session)(&step.id)),
        connection: connecting::connection(known, step, state, context),
        catalogue: context.catalogue.sequence(),
        facts_digest: read.digest(),
        rules: RULES_VERSION,
    };
    match batches::widen_request(run, step, state, &request) {
        Some(request) => Transition::Exclusive(request.into()),
        None => Transition::Advance(request.into()),
    }
}

/// See [`permission::Basis::facts_changed_at`].
fn facts_changed_at(known: &ExecutionState, step: &PlanStep, context: &Context<'_>) -> Option<u64> {
    let catalogue = context.catalogue;

    let principals = catalogue.principals();
    let evaluated = std::iter::once(known.requester()).chain(known.separate_drafter());
    let demoted_at = evaluated
        .filter_map(|it| principals.demoted_at(&known.workspace, it))
        .max();
    if !known.rules.inherit_raised_effects() {
        return demoted_at;
    }
    let reclassified_at = catalogue.reclassified_at(&known.workspace, &step.uses, &step.action);
    reclassified_at.max(demoted_at)
}

fn unresolved_inputs(step: &PlanStep, unresolved: &[impl ToString]) -> StopReason {
    let causes: Vec<String> = unresolved.iter().map(ToString::to_string).collect();
    let id = &step.id;
    let causes = causes.join("; ");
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
    let describe =
        |inputs: &Value| match compile::inputs::find_violations(&action.input, inputs, &secrets) {
            Ok(violations) => violations
                .iter()
                .map(|it| format!("{} {}", it.path, it.message))
                .reduce(|all, it| format!("{all}; {it}")),
            Err(error) => Some(error.to_string()),
        };
    let (id, violations) = if step.batch.is_some() {
        let mut items = item_inputs(inputs)
            .iter()
            .enumerate()
            .filter(|it| !it.1.is_null());
        items.find_map(|(index, inputs)| item_id(&step.id, index).zip(describe(inputs)))?
    } else {
        (step.id.clone(), describe(inputs)?)
    };
    let message = format!("the inputs of step `{id}` are invalid: {violations}");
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
    assert!(
        state.is_waiting_to_start(),
        "a step that is running or has finished does not start"
    );
    assert!(
        state.open_block().is_none(),
        "no step starts while approvers vote on it"
    );
    assert!(
        run.verdict(&step.id)
            .is_some_and(|it| it.verdict != Verdict::Blocked),
        "a step starts only under a verdict that does not block it"
    );
    assert!(
        step.batch.is_none(),
        "a batch makes calls only through its items"
    );
    if step.undoes.is_none() {
        assert!(!run.paused, "only compensations start in a paused run");
        assert!(
            is_ready(run, step),
            "a step starts only after its dependencies have finished"
        );
        assert!(
            !run.waits_for_batch(step),
            "an item starts only among the first `maxParallel` unfinished ones"
        );
    }
    let claim = state.offer.as_ref().and_then(|it| it.claim.as_ref());
    assert!(
        claim.is_some() || !step.runs_in_caller,
        "a step that runs in its caller starts only once it is claimed"
    );
    let attempt = state.attempts + 1;
    StepStarted {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.id.clone(),
        started_at: context.now,
        attempt,
        takeover: false,
        may_have_run: restored::may_have_run(known, run, (step, state), context.catalogue),
        connection: connecting::connection(known, step, state, context),
        session: sessions::required_session(run, (step, state)).cloned(),
        batch_approval: permission::used_batch_approval(run, step, state, inputs_digest),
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
