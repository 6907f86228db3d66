//! `controlPlane.execution.resolve`: a user records the actual outcome of a step in a failed run.

use std::sync::Arc;

use compiler::{
    input::invalid,
    schema::findings::{INVALID_VALUE, UNKNOWN_MEMBER, finding},
};
use contracts::{
    event::Event,
    events::intake::{Resolution, StepResolved},
    ids::{RunId, StepId},
    operations::execution::{ResolveInput, ResolveOutput},
    problem::Problem,
};
use domain::{
    catalogue::Catalogue,
    execution::{
        Execution,
        intake::{self, ResolutionRequest},
    },
};
use serde_json::json;

use crate::{
    call::Call,
    execution::{commit_on_existing, missing_event_error, status},
    history::History,
};

pub(crate) async fn resolve(
    call: &Call<'_>,
    input: ResolveInput,
) -> Result<ResolveOutput, Problem> {
    check(&input)?;
    if let Some(output) = &input.output {
        crate::masked::reject_placeholder("/output", output)?;
    }
    let by = call.resolve_actor(input.resolved_by.as_ref())?;
    let catalogue = catalogue(call, input.resolution).await?;
    let execution_id = input.execution_id;
    let step_id = input.step_id;
    let resumes = input.resume != Some(false);
    let request = ResolutionRequest {
        step: step_id.clone(),
        run: input.run_id,
        resolution: input.resolution,
        // An action that returns nothing has an empty output.
        output: match input.resolution {
            Resolution::Done => Some(input.output.unwrap_or_else(|| json!({}))),
            Resolution::NotDone | Resolution::Retry => None,
        },
        by,
        reason: input.reason,
    };
    let history = commit_on_existing(call, execution_id, |state, now| {
        if !resumes {
            intake::check_stays_stopped(state)?;
        }
        intake::resolve(state, &request, &catalogue, now)
    })
    .await?;
    let resolved =
        recorded_resolution(&history, &step_id, input.run_id).ok_or_else(missing_event_error)?;
    // The resolution is now stored. Resuming is a separate append; if the request is interrupted between the two,
    // the caller resends it.
    let history = commit_on_existing(call, execution_id, |state, now| {
        if !resumes {
            return Ok(Vec::new());
        }
        intake::resume_after_resolution(state, resolved.run_id, &request.by, &request.reason, now)
    })
    .await?;
    let unresolved = unresolved_steps(&history, resolved.run_id);
    let is_same_run = history
        .state()
        .valid_state()
        .is_some_and(|state| state.run_id() == Some(resolved.run_id));
    let next = RunId {
        number: resolved.run_id.number + 1,
        ..resolved.run_id
    };
    Ok(ResolveOutput {
        execution_id,
        step_id,
        resolution: resolved.resolution,
        status: status(&history),
        resolved_at: resolved.resolved_at,
        resolved_by: Some(resolved.by.id.clone()),
        run_id: (unresolved.is_empty() && !is_same_run).then_some(next),
        unresolved: (!unresolved.is_empty()).then_some(unresolved),
        position: Some(history.position()),
    })
}

/// Rejects an output that would not be used, and a resolution without a reason.
fn check(input: &ResolveInput) -> Result<(), Problem> {
    let mut findings = Vec::new();
    let mut add_finding = |path: &str, code, message: &str| {
        findings.push(finding(path.to_owned(), code, message.to_owned()));
    };
    if input.output.is_some() && input.resolution != Resolution::Done {
        let message = "an output is allowed only for a step that is resolved as done";
        add_finding("/output", UNKNOWN_MEMBER, message);
    }
    if input.reason.trim().is_empty() {
        let message = "a reason is required: describe how you verified the outcome";
        add_finding("/reason", INVALID_VALUE, message);
    }
    if findings.is_empty() {
        Ok(())
    } else {
        Err(invalid(findings))
    }
}

/// Returns the catalog for validating the output. Reads nothing if the resolution has no output.
async fn catalogue(call: &Call<'_>, resolution: Resolution) -> Result<Arc<Catalogue>, Problem> {
    if resolution != Resolution::Done {
        return Ok(Arc::new(Catalogue::empty()));
    }
    call.catalogue().await
}

/// Returns the recorded resolution of the step, from this request or an earlier one.
fn recorded_resolution(
    history: &History<Execution>,
    step: &StepId,
    run: Option<RunId>,
) -> Option<Arc<StepResolved>> {
    history.last(|event| {
        let Event::StepResolved(resolved) = event else {
            return None;
        };
        let is_match = resolved.step_id == *step && run.is_none_or(|run| run == resolved.run_id);
        is_match.then(|| Arc::clone(resolved))
    })
}

/// Returns the steps that prevent the execution from resuming after this run.
fn unresolved_steps(history: &History<Execution>, run: RunId) -> Vec<StepId> {
    let state = history.state().valid_state();
    state.map_or_else(Vec::new, |state| intake::unresolved_steps(state, run))
}
