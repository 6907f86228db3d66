//! `controlPlane.plan.compile` and `controlPlane.plan.verify`.

use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    event::Event,
    events::{planner::PlanCompiled, verifier::PlanVerified},
    operations::plan::{CompileInput, CompileOutput, DECLINE_CHARS_MAX, VerifyInput, VerifyOutput},
    position::Positions,
    problem::{Code, Problem},
};
use domain::execution::{
    Execution,
    intake::{self, Rejection, RequestedPlan},
    verification,
};
use journal::history::ReadConsistency;
use serde_json::{Map, Value};

use crate::{
    call::Call, error_response::IntoProblem, execution::commit_on_existing, history::History,
    outcome::Outcome,
};

pub(crate) async fn compile(
    call: &Call<'_>,
    input: CompileInput,
) -> Result<CompileOutput, Problem> {
    check_decline(&input)?;
    let id = input.execution_id;
    let aggregate = call.execution(id);
    let mut history: History<Execution> = call
        .intake
        .load(&aggregate, ReadConsistency::Confirmed)
        .await?;
    intake::state_for_intent(call.visible(history.state()), id, input.intent_id)
        .map_err(IntoProblem::problem)?;
    let empty = input.decline.is_some().then(Map::new);
    let Some(draft) = input.draft.or(empty).map(Value::Object) else {
        return call
            .outcome(&mut history, &aggregate, |history| {
                compile_outcome(history, RequestedPlan::Recorded)
            })
            .await;
    };
    crate::masked::reject_placeholder("/draft", &draft)?;
    let proposal = intake::Proposal {
        prompt_digest: input.prompt_digest,
        declined: input.decline.as_deref(),
        ..intake::Proposal::new(&draft, input.planner_model.as_deref())
    };
    let requested = RequestedPlan::Of(proposal.id(id));
    // Wait for the planner to request a draft. A caller that sends one right after submitting the intent may
    // arrive before that request.
    let ready = call
        .outcome(&mut history, &aggregate, |history| {
            (!intake::planner_will_continue(history.state().valid_state()?)).then_some(Ok(()))
        })
        .await;
    // Ignore a timeout: the decision below is correct whether or not the planner's request has arrived.
    drop(ready);
    let committed = call
        .commit_from_guess(
            history,
            &aggregate,
            (call.traceparent(), None),
            |history, now| {
                intake::state_for_intent(history.state(), id, input.intent_id)
                    .and_then(|state| intake::submit_draft(state, proposal, call.actor(), now))
                    .map_err(IntoProblem::problem)
            },
        )
        .await?;
    let mut history = committed.history;
    call.outcome(&mut history, &aggregate, |history| {
        compile_outcome(history, requested)
    })
    .await
}

fn check_decline(input: &CompileInput) -> Result<(), Problem> {
    let message = match &input.decline {
        Some(_) if input.draft.is_some() => {
            "cannot be combined with `draft`: remove one of them".to_owned()
        }
        Some(reason) if !(1..=DECLINE_CHARS_MAX).contains(&reason.chars().count()) => {
            format!("use 1 to {DECLINE_CHARS_MAX} characters")
        }
        Some(_) | None => return Ok(()),
    };
    Err(one_finding("/decline", INVALID_VALUE, message))
}

fn compile_outcome(
    history: &History<Execution>,
    requested: RequestedPlan,
) -> Outcome<CompileOutput> {
    let state = match history.state() {
        Execution::Valid(state) => state,
        Execution::Corrupt(_) => return Some(Err(Rejection::Corrupt.problem())),
        Execution::NeverReceived => return None,
    };
    match intake::plan(state, requested) {
        Ok(plan) => plan.map(|compiled| Ok(output_of(compiled, history.position()))),
        Err(
            rejection @ (Rejection::PlanRejected(_)
            | Rejection::NotSupportedYet(_)
            | Rejection::DraftTimedOut),
        ) => Some(Err(rejection.problem().with_position(history.position()))),
        Err(rejection) => Some(Err(rejection.problem())),
    }
}

fn output_of(compiled: &PlanCompiled, position: Positions) -> CompileOutput {
    CompileOutput {
        plan_id: compiled.plan_id,
        compiled_at: compiled.compiled_at,
        step_count: compiled.step_count,
        deterministic_hash: compiled.deterministic_hash,
        position: Some(position),
    }
}

pub(crate) async fn verify(call: &Call<'_>, input: VerifyInput) -> Result<VerifyOutput, Problem> {
    let workspace = &call.principal.workspace;
    let aggregate = call.execution(input.execution_id);
    if let Some(expected) = &input.policy_version {
        let catalogue = call.catalogue().await?;
        let active = catalogue
            .policy_version(workspace)
            .map(|hash| hash.to_string());
        if active.as_ref() != Some(expected) {
            return Err(not_active_error(active.as_deref()));
        }
    }
    let mut history = commit_on_existing(call, input.execution_id, |state, now| {
        intake::verify(state, input.plan_id, call.actor(), now)
    })
    .await?;
    // Wait for a verdict after this version, whether this request or an earlier one triggered it.
    let request_version = history.state().version();
    let output = call
        .outcome(&mut history, &aggregate, |history| {
            verify_outcome(history, request_version)
        })
        .await?;
    let evaluated_policy = output.policy_version.map(|hash| hash.to_string());
    if input.policy_version.is_some() && input.policy_version != evaluated_policy {
        return Err(not_active_error(evaluated_policy.as_deref()));
    }
    Ok(output)
}

fn verify_outcome(history: &History<Execution>, request_version: u64) -> Outcome<VerifyOutput> {
    let newer = history
        .events
        .iter()
        .filter(|recorded| recorded.version() > request_version);
    for recorded in newer {
        if let Event::PlanVerified(verified) = &recorded.event {
            return Some(Ok(verify_output(history, verified)));
        }
    }
    match history.state() {
        Execution::Valid(state) if state.stop.is_some() || state.is_finished() => {
            Some(Err(Rejection::Finished(state.status()).problem()))
        }
        Execution::Corrupt(_) => Some(Err(Rejection::Corrupt.problem())),
        Execution::Valid(_) | Execution::NeverReceived => None,
    }
}

fn verify_output(history: &History<Execution>, verified: &PlanVerified) -> VerifyOutput {
    let reasons = verification::blocked_reasons(verified);
    VerifyOutput {
        verdict: verified.verdict,
        requires_approval: verified.requires_approval,
        verified_at: verified.verified_at,
        blocked_reasons: (!reasons.is_empty()).then_some(reasons),
        risk_tier: Some(verified.risk_tier),
        policy_version: verified.policy_version,
        plan_hash: history
            .state()
            .valid_state()
            .and_then(|state| state.compiled())
            .map(|plan| plan.deterministic_hash),
        position: Some(history.position()),
    }
}

fn not_active_error(active: Option<&str>) -> Problem {
    let detail = match active {
        Some(active) => format!("the active policy is `{active}`"),
        None => "no policy is active, so every plan is blocked".to_owned(),
    };
    Problem::new(Code::PolicyNotActive, detail)
}
