//! `execution pause|resume|retry`: commands that act on an execution's latest run.

use std::{
    collections::BTreeMap,
    io::{self, Write as _},
};

use client::{calls, failure::Failure, input::InputText};
use contracts::{
    ids::{ExecutionId, RunId, StepId},
    operations::execution::{
        ExecutionRecord, PauseInput, PauseOutput, ResumeInput, ResumeOutput, RetryInput,
        RetryOutput,
    },
    problem::Code,
    registry::OperationName,
};
use terminal::{
    screen::Screen,
    session::{GlobalArgs, Session},
};

use crate::output::execution::unknown_outcome_warnings;

async fn last_run(session: &Session, execution: ExecutionId) -> Result<RunId, Failure> {
    let output = calls::execution(&session.api, execution, None).await?;
    last_run_id(&output.execution)
}

fn last_run_id(execution: &ExecutionRecord) -> Result<RunId, Failure> {
    execution.run_id.ok_or_else(|| {
        let id = execution.execution_id;
        let status = execution.status;
        Failure::Unsuccessful(format!("execution `{id}` is {status}: it has no run yet"))
    })
}

pub async fn pause(
    global: &GlobalArgs,
    execution: ExecutionId,
    reason: Option<String>,
) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let input = PauseInput {
        run_id: last_run(&session, execution).await?,
        paused_by: session.api.principal.clone(),
        reason,
    };
    let output: PauseOutput = session
        .api
        .call(OperationName::ExecutionPause, &input)
        .await?;
    let screen = session.screen;
    screen.print_result(&output, || {
        let status = screen.state(output.status.as_str());
        format!("paused  run {}  {status}", output.run_id)
    });
    Ok(())
}

pub async fn resume(global: &GlobalArgs, execution: ExecutionId) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let input = ResumeInput {
        run_id: last_run(&session, execution).await?,
        resumed_by: session.api.principal.clone(),
    };
    let output: ResumeOutput = session
        .api
        .call(OperationName::ExecutionResume, &input)
        .await?;
    let screen = session.screen;
    screen.print_result(&output, || {
        let status = screen.state(output.status.as_str());
        format!("resumed  run {}  {status}", output.run_id)
    });
    Ok(())
}

/// The retry options that select steps to repeat and replace their inputs.
pub struct Changes {
    pub confirm: Vec<StepId>,
    pub from: Option<StepId>,
    pub drop: Vec<StepId>,
    pub inputs: Option<String>,
}

pub async fn retry(
    global: &GlobalArgs,
    execution: ExecutionId,
    reason: Option<String>,
    yes: bool,
    Changes {
        confirm,
        drop,
        from,
        inputs,
    }: Changes,
) -> Result<(), Failure> {
    let inputs = match &inputs {
        Some(inputs) => {
            let value = InputText::read_argument(inputs, "--inputs")?.value()?;
            let inputs: BTreeMap<StepId, _> = serde_json::from_value(value).map_err(|error| {
                Failure::Usage(format!(
                    "`--inputs` must contain an object for each step, such as `{{\"pay\": {{\"amount\": \
                     20}}}}`: {error}"
                ))
            })?;
            Some(inputs)
        }
        None => None,
    };
    let session = global.session("admin")?;
    let api = &session.api;
    let screen = session.screen;
    let failed = calls::execution(api, execution, None).await?.execution;
    if failed.collected_at.is_some() && failed.may_retry == Some(true) {
        let warning =
            "the caller has received this failure, and may already have repeated the request";
        // The remaining items of a batch may run without a new vote. Other retries proceed, as in earlier releases.
        let has_batch = failed.steps.iter().flatten().any(|it| it.batch.is_some());
        if has_batch && !yes && !terminal::prompt::is_possible(screen) {
            return Err(Failure::Usage(format!(
                "{warning}\ncheck that the remaining items have not run in another execution, then pass `--yes`"
            )));
        }
        if yes || !terminal::prompt::is_possible(screen) {
            screen.with_notes_to_stderr().note("warning", warning);
        } else if !is_confirmed(screen, &[warning.to_owned()]) {
            return Err(Failure::Unsuccessful("retry cancelled".to_owned()));
        }
    }
    let is_step = |id: &StepId| failed.steps.iter().flatten().any(|it| it.id == *id);
    if inputs
        .iter()
        .flat_map(BTreeMap::keys)
        .any(|id| !is_step(id))
    {
        let hint = "`--inputs` maps step ids to inputs, such as `{\"pay\": {\"amount\": 20}}`";
        screen.with_notes_to_stderr().note("hint", hint);
    }
    let mut input = RetryInput {
        run_id: last_run_id(&failed)?,
        retried_by: api.principal.clone(),
        reason,
        confirm: (!confirm.is_empty()).then_some(confirm),
        drop: (!drop.is_empty()).then_some(drop),
        from,
        inputs,
    };
    let result = api.call(OperationName::ExecutionRetry, &input).await;
    let output: RetryOutput = match result {
        // Prompt only if a step's outcome is unknown. If the steps definitely completed, the server's error
        // already lists them.
        Err(failure)
            if is_outcome_unknown(&failure)
                && failed.may_have_been_done.is_some()
                && input.confirm.is_none()
                && terminal::prompt::is_possible(screen) =>
        {
            let warnings: Vec<_> = unknown_outcome_warnings(&failed).collect();
            if !is_confirmed(screen, &warnings) {
                return Err(Failure::Unsuccessful("retry cancelled".to_owned()));
            }
            // Confirm only the steps that the prompt listed, not steps whose outcome became unknown after it.
            input.confirm = failed.may_have_been_done;
            api.call(OperationName::ExecutionRetry, &input).await?
        }
        Err(failure) if is_outcome_unknown(&failure) => {
            let hint = if input.inputs.is_some() {
                "repeat a completed step with `--confirm <step>`; resolve an unknown outcome before you change its inputs"
            } else if failed.may_have_been_done.is_none() {
                "repeat a completed step with `--confirm <step>`"
            } else {
                "record what happened with `execution resolve`, or repeat a step with `--confirm <step>`"
            };
            screen.with_notes_to_stderr().note("hint", hint);
            return Err(failure);
        }
        other => other?,
    };
    screen.print_result(&output, || {
        let status = screen.state(output.status.as_str());
        format!("retried  as run {}  {status}", output.run_id)
    });
    Ok(())
}

fn is_outcome_unknown(failure: &Failure) -> bool {
    matches!(failure, Failure::Rejected(rejection) if rejection.code == Code::MayHaveBeenDone.as_str())
}

/// Warns that steps may already have taken effect, and returns whether the user wants to run them again.
pub(super) fn is_confirmed(screen: Screen, warnings: &[String]) -> bool {
    for warning in warnings {
        screen.line(&screen.alert(warning));
    }
    let mut out = io::stdout().lock();
    let mut answer = String::new();
    let question = "Check whether the effect has happened. Run it again? [y/N] ";
    let result = write!(out, "{question}").and_then(|()| out.flush());
    let read = result.and_then(|()| io::stdin().read_line(&mut answer));
    read.is_ok() && matches!(answer.trim(), "y" | "Y" | "yes")
}
