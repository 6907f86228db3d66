//! `controlPlane.execution.step.report`: reports the result of a step that completes asynchronously.

use std::sync::OnceLock;

use compiler::{
    input::invalid,
    schema::findings::{MISSING_MEMBER, UNKNOWN_MEMBER, finding},
};
use contracts::{
    canonical::Digest,
    event::Event,
    events::intake::ReportedOutcome,
    ids::ExecutionId,
    operations::step::{ReportInput, ReportOutput},
    plan::Finding,
    problem::{Code, Problem},
    truncate,
};
use domain::{
    execution::{
        attempt_outcome::{CODE_CHARS_MAX, MESSAGE_CHARS_MAX},
        intake::{self, Report, ReportedFailure},
    },
    incident::{Incidents, OUTCOME_CONTRADICTED},
};
use host::incident::{Incident, raise_unless};
use serde_json::Value;

use crate::{
    call::Call,
    execution::{commit_on_existing, missing_event_error, status},
};

pub(crate) async fn report(call: &Call<'_>, input: ReportInput) -> Result<ReportOutput, Problem> {
    let execution_id = input.execution_id;
    let step_id = input.step_id.clone();
    let report = Report {
        step: step_id.clone(),
        token_hash: Digest::of(input.token.as_bytes()),
        by: call.actor().clone(),
        result: parse_result(input)?,
    };
    let contradicted = OnceLock::new();
    let committed = commit_on_existing(call, execution_id, |state, now| {
        if let Some(attempt) = report.contradicted_attempt(state) {
            contradicted.get_or_init(|| attempt);
        }
        intake::report(state, &report, now)
    })
    .await;
    if let Some(attempt) = contradicted.get() {
        let cause = format!(
            "the worker reported that attempt {attempt} of step `{step_id}` succeeded, after it was resolved as not done"
        );
        raise_contradiction(call, execution_id, cause).await?;
    }
    let history = committed?;
    let reported_at = history.last(|event| {
        let Event::StepReported(reported) = event else {
            return None;
        };
        (reported.step_id == step_id).then_some(reported.reported_at)
    });
    Ok(ReportOutput {
        execution_id,
        step_id,
        status: status(&history),
        reported_at: reported_at.ok_or_else(missing_event_error)?,
        position: Some(history.position()),
    })
}

/// Raises the incident once, whether or not the report was accepted. If that fails, the worker must resend its report.
async fn raise_contradiction(
    call: &Call<'_>,
    execution: ExecutionId,
    cause: String,
) -> Result<(), Problem> {
    let incident = Incident {
        workspace: call.principal.workspace.clone(),
        subject_id: execution.to_string(),
        code: OUTCOME_CONTRADICTED,
        cause,
        about: call.execution(execution).to_string(),
        event: None,
    };
    let is_known = |earlier: &Incidents| {
        earlier
            .raised
            .values()
            .any(|it| it.raised.cause == incident.cause)
    };
    let raised = raise_unless(&call.intake.host, &incident, is_known).await;
    raised.map_err(|error| Problem::new(Code::LogUnavailable, error.to_string()))
}

/// Parses the reported result. A success must not contain failure fields, and vice versa.
pub(crate) fn parse_result(input: ReportInput) -> Result<Result<Value, ReportedFailure>, Problem> {
    let mut findings: Vec<Finding> = Vec::new();
    let mut reject_field = |is_present: bool, path: &str, why: &str| {
        if is_present {
            findings.push(finding(path.to_owned(), UNKNOWN_MEMBER, why.to_owned()));
        }
    };
    let result = match input.outcome {
        ReportedOutcome::Completed => {
            let why = "not allowed for a completed step";
            reject_field(input.error_code.is_some(), "/errorCode", why);
            reject_field(input.error.is_some(), "/error", why);
            reject_field(input.retryable.is_some(), "/retryable", why);
            let path = "/output".to_owned();
            if input.output.is_none() {
                let why =
                    "a completed step requires an output that matches the action's output schema"
                        .to_owned();
                findings.push(finding(path, MISSING_MEMBER, why));
            }
            Ok(input.output.unwrap_or_default())
        }
        ReportedOutcome::Failed => {
            let why = "not allowed for a failed step";
            reject_field(input.output.is_some(), "/output", why);
            Err(ReportedFailure {
                code: input
                    .error_code
                    .map(|code| truncate::chars(&code, CODE_CHARS_MAX)),
                message: input
                    .error
                    .map(|error| truncate::chars(&error, MESSAGE_CHARS_MAX)),
                retryable: input.retryable.unwrap_or(false),
                may_have_been_done: false,
            })
        }
    };
    if findings.is_empty() {
        Ok(result)
    } else {
        Err(invalid(findings))
    }
}
