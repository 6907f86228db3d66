//! A sample event of each type, adapted to a state.

use std::collections::BTreeSet;

use contracts::{
    canonical::Digest,
    concurrency::ConcurrencyLimit,
    event::{Event, EventName},
    events::{RULES_VERSION, executor, intake, planner, verifier},
    hold::{HeldSteps, Hold, HoldScope},
    ids::{BlockId, DraftId, StepId},
    plan::{Mode, Status},
};
use domain::execution::{StepState, steps::idempotency_key};
use serde_json::json;
use uuid::Uuid;

use super::{
    World, actor, after, control, execution_id, fake_verifier, given, policy, process, rule,
};

/// Returns an event of this type that matches the state as closely as possible.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other samples reject an event that has none"
)]
pub fn sample(name: EventName, world: &World) -> Event {
    let state = world.state.valid_state();
    let execution_id = execution_id();
    let (run_id, plan_id) = (control::run_id(world), world.plan_id());
    let step_id: StepId = "a".parse().unwrap();
    let step = world.find_step("a");
    let attempts = step.map_or(0, |step| step.attempts);
    let block = step.and_then(|step| step.block.as_ref());
    let block_id = block.map_or(BlockId::of(Uuid::nil()), |block| block.opened.block_id);
    let stopping = state.and_then(|state| state.stop.as_ref());
    let time = world.time();
    let facts_digest = Digest::of(b"facts");
    let inputs_digest = contracts::facts::facts_digest(&json!({}));
    let rules = RULES_VERSION;
    let by = actor("ann");
    let reference = given(&[super::step("a"), after("b", &["a"])]).evaluated();
    let plan = reference.execution().compiled().unwrap();
    let hash = plan.deterministic_hash;
    let verdict = world.verifier.step(Some(policy("base")), &step_id, false);

    match name {
        EventName::IntentReceived => reference.log[0].event.clone(),
        EventName::PlanDrafted => intake::PlanDrafted {
            execution_id,
            draft_id: DraftId::of(Uuid::nil()),
            draft: json!({}),
            planner_model: None,
            prompt_digest: None,
            declined: None,
            by,
            drafted_at: time,
            rules,
        }
        .into(),
        EventName::PlanVerificationRequested => intake::PlanVerificationRequested {
            execution_id,
            plan_id,
            by,
            requested_at: time,
            rules,
        }
        .into(),
        EventName::ExecutionStartRequested => intake::ExecutionStartRequested {
            execution_id,
            plan_id,
            mode: Mode::Autonomous,
            by,
            requested_at: time,
            rules,
        }
        .into(),
        EventName::ExecutionApproved => intake::ExecutionApproved {
            standing: None,
            execution_id,
            run_id,
            step_id,
            block_id,
            by,
            plan_hash: None,
            inputs_digest: None,
            note: None,
            approved_at: time,
            rules,
        }
        .into(),
        EventName::StepAnswered => intake::StepAnswered {
            execution_id,
            run_id,
            step_id,
            block_id,
            inputs_digest,
            confirmed: true,
            end_user: None,
            channel: contracts::confirmation::ConfirmationChannel::Host,
            by,
            answered_at: time,
            rules,
        }
        .into(),
        EventName::ExecutionRejected => intake::ExecutionRejected {
            execution_id,
            run_id,
            step_id,
            block_id,
            by,
            plan_hash: None,
            inputs_digest: None,
            reason: "no".to_owned(),
            rejected_at: time,
            rules,
        }
        .into(),
        EventName::StepReported => intake::StepReported {
            execution_id,
            run_id,
            step_id,
            attempt: attempts,
            outcome: intake::ReportedOutcome::Completed,
            output: None,
            error: None,
            error_code: None,
            retryable: None,
            may_have_been_done: false,
            by: Some(by),
            reported_at: time,
            rules,
        }
        .into(),
        EventName::CancelRequested => intake::CancelRequested {
            execution_id,
            by,
            reason: None,
            requested_at: time,
            rules,
        }
        .into(),
        EventName::Paused => control::pause_event(world).into(),
        EventName::Resumed => control::resume_event(world).into(),
        EventName::RetryRequested => control::retry_event(world).into(),
        EventName::StepResolved => intake::StepResolved {
            execution_id,
            run_id,
            step_id,
            resolution: intake::Resolution::Done,
            output: Some(json!({})),
            by,
            reason: "it was".to_owned(),
            resolved_at: time,
            rules,
        }
        .into(),
        EventName::StepCorrected => intake::StepCorrected {
            execution_id,
            run_id,
            step_id,
            inputs: json!({}),
            by,
            reason: "it was too much".to_owned(),
            corrected_at: time,
            rules,
        }
        .into(),
        EventName::StepReopened => intake::StepReopened {
            execution_id,
            run_id,
            step_id,
            by,
            reopened_at: time,
            rules,
        }
        .into(),
        EventName::ExecutionSignalled => intake::ExecutionSignalled {
            execution_id,
            name: "go".parse().unwrap(),
            data: None,
            by,
            signalled_at: time,
            rules,
        }
        .into(),
        EventName::ExecutionCommented => intake::ExecutionCommented {
            execution_id,
            text: "it is urgent".to_owned(),
            by,
            commented_at: time,
            rules,
        }
        .into(),
        EventName::CallerReported => intake::CallerReported {
            execution_id,
            state: intake::CallerState::Disconnected,
            request_id: None,
            by,
            reported_at: time,
            rules,
        }
        .into(),
        EventName::StepOffered => executor::StepOffered {
            execution_id,
            run_id,
            step_id,
            offered_at: time,
            expires_at: time,
            turn_until: None,
            catalogue: 0,
            rules,
        }
        .into(),
        EventName::StepClaimed => intake::StepClaimed {
            call_digest: None,
            execution_id,
            run_id,
            step_id,
            token_hash: contracts::canonical::Digest::of(b"token"),
            by,
            claimed_at: time,
            expires_at: time,
            rules,
        }
        .into(),
        EventName::BatchStarted => executor::BatchStarted {
            execution_id,
            run_id,
            step_id,
            items: 1,
            inputs_digest: Digest::of(b""),
            started_at: time,
            catalogue: 0,
            rules,
        }
        .into(),
        EventName::BatchFinished => executor::BatchFinished {
            execution_id,
            run_id,
            step_id,
            completed: 1,
            failed: 0,
            finished_at: time,
            rules,
        }
        .into(),
        EventName::ConnectionRequested => executor::ConnectionRequested {
            execution_id,
            run_id,
            step_id,
            need: contracts::connection::ConnectionNeed {
                user: by.id,
                skill: "ops".parse().unwrap(),
                must_connect: true,
                was_rejected: false,
                hosts: Vec::new(),
            },
            requested_at: time,
            expires_at: time,
            catalogue: 0,
            rules,
        }
        .into(),
        EventName::StepQueued => executor::StepQueued {
            session: None,
            execution_id,
            run_id,
            step_id,
            limit: ConcurrencyLimit {
                of: "ops".to_owned(),
                max: 1,
            },
            queued_at: time,
            catalogue: 0,
            rules,
        }
        .into(),
        EventName::StepCompared => contracts::events::projector::StepCompared {
            execution_id,
            step_id,
            block_id,
            alike_count: 1,
            sent_count: 0,
            rejection_count: 0,
            compared_at: time,
            rules,
        }
        .into(),
        EventName::ApproversChanged => executor::ApproversChanged {
            execution_id,
            run_id,
            step_id,
            block_id,
            added: [].into(),
            removed: [].into(),
            changed_at: time,
            catalogue: 0,
            rules,
        }
        .into(),
        EventName::VoteLapsed => executor::VoteLapsed {
            approver: None,
            execution_id,
            run_id,
            step_id,
            block_id,
            voter: by.id,
            cause: executor::LapseCause::Revoked,
            lapsed_at: time,
            catalogue: 0,
            rules,
        }
        .into(),
        EventName::DraftRequested => planner::DraftRequested {
            execution_id,
            attempt: match state.map(|state| &state.stage) {
                Some(domain::execution::Stage::DraftRejected { attempt, .. }) => attempt + 1,
                _ => 1,
            },
            requested_at: time,
            expires_at: time,
            rules,
        }
        .into(),
        EventName::PlanCompiled => (**plan).clone().into(),
        EventName::PlanRejected => planner::PlanRejected {
            execution_id,
            plan_id: None,
            rejected_at: time,
            reasons: None,
            cause: match state.map(domain::execution::ExecutionState::status) {
                Some(Status::AwaitingDraft) => planner::RejectionCause::DraftTimeout,
                Some(Status::Verified) => planner::RejectionCause::Policy,
                _ => planner::RejectionCause::Compile,
            },
            findings: Vec::new(),
            is_final: true,
            catalogue: None,
            facts_digest: None,
            rules,
        }
        .into(),
        EventName::PlanVerified => {
            let evaluation = world.verifier.plan(Some(policy("base")), &plan.plan);
            verifier::PlanVerified {
                execution_id,
                plan_id,
                verdict: evaluation.verdict,
                requires_approval: false,
                risk_tier: evaluation.risk_tier,
                steps: evaluation.steps,
                facts: evaluation.facts,
                effects: [].into(),
                policy_version: None,
                engine_version: String::new(),
                verified_at: time,
                catalogue: 0,
                facts_digest,
                rules,
            }
            .into()
        }
        EventName::StepJudged => verifier::StepJudged {
            counts: BTreeSet::new(),
            effect_id: None,
            item_effects: Vec::new(),
            execution_id,
            run_id,
            step_id,
            answers: match step.map(|step| &step.state) {
                Some(StepState::Proposed { version, .. }) => *version,
                _ => 0,
            },
            inputs_digest,
            verdict,
            facts: fake_verifier::step_facts(&plan.plan.steps[0], true),
            policy_version: None,
            engine_version: String::new(),
            judged_at: time,
            catalogue: 0,
            facts_digest,
            rules,
        }
        .into(),
        EventName::ExecutionStarted => executor::ExecutionStarted {
            execution_id,
            run_id,
            plan_id,
            mode: Mode::Autonomous,
            started_at: time,
            rules,
        }
        .into(),
        EventName::ExecutionHeld => executor::ExecutionHeld {
            sessions: [].into(),
            execution_id,
            run_id,
            held: vec![HeldSteps {
                hold: Hold {
                    scope: HoldScope::All,
                    revocation: None,
                    placed_by: by.id,
                    everywhere: false,
                    placed_at: time,
                    reason: None,
                },
                steps: vec![step_id],
            }],
            held_at: time,
            catalogue: 0,
            facts_digest,
            rules,
        }
        .into(),
        EventName::StepProposed => executor::StepProposed {
            execution_id,
            run_id,
            step_id,
            inputs: json!({}),
            inputs_digest,
            reason: executor::ProposalReason::InputsKnown,
            repeats: None,
            proposed_at: time,
            catalogue: 0,
            facts_digest,
            rules,
        }
        .into(),
        EventName::StepBlocked => executor::StepBlocked {
            session: None,
            connection: None,
            item: None,
            execution_id,
            run_id,
            step_id,
            blocked_at: time,
            reason: String::new(),
            block_id: BlockId::of(Uuid::nil()),
            plan_hash: hash,
            inputs_digest,
            approval: rule(1),
            expires_at: time,
            catalogue: 0,
            facts_digest,
            rules,
        }
        .into(),
        EventName::StepStarted => executor::StepStarted {
            session: None,
            may_have_run: false,
            connection: None,
            batch_approval: None,
            execution_id,
            run_id,
            idempotency_key: idempotency_key(execution_id, &step_id, 0),
            step_id,
            started_at: time,
            attempt: attempts + 1,
            takeover: false,
            owner: process(1),
            pin: plan.plan.steps[0].uses.clone(),
            inputs_digest,
            token_hash: hash,
            timeout_at: time,
            catalogue: 0,
            facts_digest,
            rules,
        }
        .into(),
        EventName::QuestionAsked => executor::QuestionAsked {
            execution_id,
            run_id,
            step_id,
            attempt: attempts,
            question_id: "q1".parse().unwrap(),
            kind: contracts::question::QuestionKind::Elicitation,
            request: json!({}),
            asked_at: time,
            expires_at: time.plus_ms(1000),
            rules,
        }
        .into(),
        EventName::QuestionAnswered => intake::QuestionAnswered {
            execution_id,
            run_id,
            step_id,
            question_id: "q1".parse().unwrap(),
            response: None,
            by,
            answered_at: time,
            rules,
        }
        .into(),
        EventName::StepAccepted => executor::StepAccepted {
            execution_id,
            run_id,
            step_id,
            attempt: attempts,
            accepted_at: time,
            expires_at: time,
            rules,
        }
        .into(),
        EventName::StepCompleted => executor::StepCompleted {
            execution_id,
            run_id,
            step_id,
            completed_at: time,
            attempt: attempts,
            output: json!({}),
            output_digest: inputs_digest,
            native: None,
            deviations: Vec::new(),
            rules,
        }
        .into(),
        EventName::StepFailed => executor::StepFailed {
            polled: None,
            execution_id,
            run_id,
            step_id,
            failed_at: time,
            attempt: attempts,
            error_code: String::new(),
            error_message: None,
            retryable: false,
            outcome: executor::EffectOutcome::NotDone,
            next_attempt_at: None,
            unsent: false,
            unavailable: None,
            native: None,
            rules,
        }
        .into(),
        EventName::StepSkipped => executor::StepSkipped {
            execution_id,
            run_id,
            step_id,
            reason: String::new(),
            is_condition_false: true,
            skipped_at: time,
            catalogue: None,
            facts_digest: None,
            rules,
        }
        .into(),
        EventName::StepCompensated => executor::StepCompensated {
            execution_id,
            run_id,
            step_id,
            reason: String::new(),
            compensated_at: time,
            rules,
        }
        .into(),
        EventName::ExecutionStopping => executor::ExecutionStopping {
            execution_id,
            run_id: Some(run_id),
            code: executor::FailureCode::DeadlineExceeded,
            step_id: None,
            cause: String::new(),
            stopping_at: time,
            catalogue: None,
            facts_digest: None,
            rules,
        }
        .into(),
        EventName::ExecutionCompleted => executor::ExecutionCompleted {
            execution_id,
            run_id,
            completed_at: time,
            outcome: match state.map(domain::execution::ExecutionState::status) {
                Some(Status::Verified) => Some(executor::CompletionOutcome::Observed),
                _ => None,
            },
            rules,
        }
        .into(),
        EventName::ExecutionFailed => executor::ExecutionFailed {
            execution_id,
            run_id: state.and_then(|state| state.run()).map(|_| run_id),
            failed_at: time,
            error_code: stopping.map_or(executor::FailureCode::DeadlineExceeded, |stop| stop.code),
            error_message: None,
            problem: None,
            step_id: None,
            restored_at: None,
            catalogue: None,
            facts_digest: None,
            rules,
        }
        .into(),
        _ => super::other_samples::sample(name, world),
    }
}
