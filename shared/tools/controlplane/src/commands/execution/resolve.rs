//! `execution resolve`: records the actual outcome of a step, as determined by an operator.

use client::{api::Api, calls, failure::Failure, input::InputText};
use contracts::{
    events::intake::Resolution,
    ids::{ExecutionId, StepId},
    operations::execution::{ExecutionRecord, ResolveInput, ResolveOutput, StepStatus},
    plan::Status,
    problem::Code,
    registry::OperationName,
};
use terminal::{prompt, session::GlobalArgs};

use super::run::is_confirmed;
use crate::arguments::parse_reason;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Execution ID, as shown by `execution list --status failed`
    execution: ExecutionId,
    /// Step to resolve; omit it to list them
    step: Option<StepId>,
    #[command(flatten)]
    what: ResolutionArgs,
    /// With `--done`, the step's output: a file, `-` for standard input, or JSON. The output must match the
    /// action's output schema. Required if another step reads this output
    #[arg(long, value_name = "FILE|JSON", requires = "done")]
    output: Option<String>,
    /// Only record the outcome, and leave the failed execution stopped
    #[arg(long, conflicts_with = "retry")]
    no_resume: bool,
    /// How you determined the outcome, for the audit trail
    #[arg(long, value_parser = parse_reason)]
    reason: String,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct ResolutionArgs {
    /// The step took effect: continue without calling the worker again
    #[arg(long)]
    done: bool,
    /// The step did not take effect and the tool has stopped: run it again, unless a rollback is running or an
    /// agent has received a definite failure. A step with `onFailure: continue` stays failed, and the plan continues
    #[arg(long)]
    not_done: bool,
    /// Run the step again even though it may already have taken effect
    #[arg(long)]
    retry: bool,
}

impl ResolutionArgs {
    const fn resolution(&self) -> Resolution {
        if self.done {
            Resolution::Done
        } else if self.not_done {
            Resolution::NotDone
        } else {
            Resolution::Retry
        }
    }
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let output = match &args.output {
        Some(output) => Some(InputText::read_argument(output, "--output")?.value()?),
        None => None,
    };
    let session = global.session("admin")?;
    let api = &session.api;
    let screen = session.screen;
    // Include the current run ID, so that a delayed request cannot affect a later run.
    let execution = calls::execution(api, args.execution, None).await?.execution;
    let step_id = args
        .step
        .ok_or_else(|| Failure::Usage(describe_steps(&execution)))?;
    let input = ResolveInput {
        execution_id: args.execution,
        step_id,
        resolution: args.what.resolution(),
        reason: args.reason,
        output,
        run_id: execution.run_id,
        resolved_by: None,
        resume: args.no_resume.then_some(false),
    };
    let mut steps = execution.steps.iter().flatten();
    let is_compensation = steps.any(|it| it.id == input.step_id && it.undoes.is_some());
    let left = execution.unfinished_compensations.iter().flatten();
    let left = left.filter(|id| **id != input.step_id).count();
    let others = execution.steps.iter().flatten().filter(|it| {
        it.status == StepStatus::Failed
            && it.id != input.step_id
            && it.batch.is_none()
            && it.continued.is_none()
            && it.resolved.is_none()
            && it.undoes.is_none()
            && !is_compensation
    });
    let others: Vec<_> = others.map(|it| format!("`{}`", it.id)).collect();
    let may_resume =
        execution.status == Status::Failed && !args.no_resume && execution.may_retry != Some(false);
    let has_batch = execution
        .steps
        .iter()
        .flatten()
        .any(|it| it.batch.is_some());
    if may_resume && has_batch && !others.is_empty() && prompt::is_possible(screen) {
        let warning = format!(
            "resuming also retries {}, which another execution may have done since",
            others.join(", ")
        );
        if !is_confirmed(screen, &[warning]) {
            return Err(Failure::Unsuccessful(
                "nothing was recorded: pass `--no-resume` to only record the outcome".to_owned(),
            ));
        }
    }
    let mut steps = execution.steps.iter().flatten();
    let sends_again = input.resolution == Resolution::NotDone
        && !is_compensation
        && steps.any(|it| it.id == input.step_id && it.continued.is_none());
    if may_resume && sends_again && prompt::is_possible(screen) {
        let question = format!("this may send `{}` again; continue", input.step_id);
        prompt::confirm(
            screen,
            &question,
            "nothing was recorded: pass `--no-resume` to only record the outcome",
            "",
        )?;
    }
    let output = send(api, &input, &execution).await?;
    screen.print_result(&output, || {
        let step = &output.step_id;
        let status = screen.state(output.status.as_str());
        match (&output.run_id, output.unresolved.as_deref()) {
            (Some(run), _) if !others.is_empty() => {
                format!("recorded  the execution continues as run {run}, which also retries {}", others.join(", "))
            }
            (Some(run), _) if sends_again => format!("recorded  the execution continues as run {run}, and sends `{step}` again, unless it needs approval: to prevent that, cancel it"),
            (Some(run), _) => format!("recorded  the execution continues as run {run}, with status {status}"),
            (None, _) if is_compensation && output.resolution != Resolution::Done => format!(
                "recorded  `{step}` has not run again: use `execution retry --from {step}` once the \
                 execution has finished"
            ),
            (None, None) if is_compensation && execution.status == Status::Failed => match left {
                0 => "recorded  the rollback is complete".to_owned(),
                _ => format!("recorded  unfinished compensations: {left}; run `execution explain` to list them"),
            },
            (None, None) if output.status == Status::Stopping => "recorded  the rollback continues".to_owned(),
            (None, None) if output.status != Status::Failed => format!("recorded  the execution resumes  {status}"),
            (None, None) => {
                format!("recorded  the execution stays {status}: `execution explain` shows whether `execution retry` can resume it")
            }
            (None, Some(steps)) => {
                let steps = steps.iter().map(|step| format!("`{step}`"));
                let steps = steps.collect::<Vec<_>>().join(", ");
                format!("recorded  the execution stays {status} until {steps} is resolved too")
            }
        }
    });
    Ok(())
}

async fn send(
    api: &Api,
    input: &ResolveInput,
    execution: &ExecutionRecord,
) -> Result<ResolveOutput, Failure> {
    let result = api.call(OperationName::ExecutionResolve, input).await;
    result.map_err(|mut failure| {
        if failure.has_code(Code::StepNotFound)
            && let Failure::Rejected(rejection) = &mut failure
        {
            rejection.detail = format!("{}; {}", rejection.detail, describe_steps(execution));
        }
        failure
    })
}

/// Even a single step is not chosen automatically, because a repeated command could then resolve the next one.
fn describe_steps(execution: &ExecutionRecord) -> String {
    let steps = execution.steps.iter().flatten();
    let resolvable = steps.filter(|it| it.may_resolve == Some(true));
    let names: Vec<_> = resolvable.map(|it| format!("`{}`", it.id)).collect();
    if names.is_empty() {
        return "no step has an outcome to resolve now: see `execution explain`".to_owned();
    }
    format!(
        "specify the step after the execution ID: {}",
        names.join(", ")
    )
}
