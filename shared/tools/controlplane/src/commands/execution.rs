//! `execution get|start|cancel`. Voting and watching are in `vote` and `watch`.
//!
//! * [`list`]: `execution list`
//! * [`explain`]: reports what an execution is waiting for
//! * [`view`]: text output for an execution
//! * [`run`]: pause, resume and retry
//! * [`resolve`]: records the actual outcome of a step
//! * [`correct`]: replaces a step's inputs
//! * [`messages`]: signals and comments
//! * [`choice`]: the execution and the voter of a vote
//! * [`bulk`]: bulk operations

mod bulk;
mod choice;
mod correct;
mod explain;
pub mod list;
mod messages;
mod resolve;
mod run;
mod task_context;
pub mod view;
pub mod vote;

use client::failure::Failure;
use contracts::{
    ids::{ExecutionId, StepId},
    operations::execution::{
        CancelInput, CancelOutput, GetInput, GetOutput, StartInput, StartOutput,
    },
    plan::Mode,
    position::Positions,
    registry::OperationName,
};
use terminal::session::GlobalArgs;

use self::{
    bulk::{BulkOperation, SelectionArgs},
    list::parse_mode,
    view::{render_execution, render_values},
};
use crate::output::{REVEAL_HINT, watch};
use crate::stopped_calls::{Covered, Report, Reported};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Show an execution
    Get {
        /// Execution ID, as shown by `intent submit` and `execution list`
        execution: ExecutionId,
        /// Include the inputs and output of each step
        #[arg(long)]
        payloads: bool,
        /// Show secrets instead of masking them; the access log records this
        #[arg(long)]
        reveal: bool,
        /// Return data at least as recent as this log position, taken from an earlier response
        #[arg(long, value_name = "POSITION")]
        at_least: Option<Positions>,
    },
    /// Explain what an execution is waiting for, since when, and how to unblock it
    Explain {
        /// Execution ID
        execution: ExecutionId,
    },
    /// List executions, newest first
    List(Box<list::Args>),
    /// Review and approve a pending step
    Approve(vote::Approve),
    /// Review and reject a pending step, which ends the run, or drop one item of a batch
    Reject(vote::Reject),
    /// Start a verified execution that was submitted with `--start manual`
    Start {
        /// Execution ID
        execution: ExecutionId,
        /// Mode to run in; it can be stricter than the intent's mode, but not more permissive
        #[arg(long, value_parser = parse_mode)]
        mode: Option<Mode>,
    },
    /// Cancel executions and their running calls; payments and irreversible calls finish
    Cancel {
        #[command(flatten)]
        which: Box<SelectionArgs>,
        /// Reason to record in the audit trail
        #[arg(long)]
        reason: Option<String>,
    },
    /// Pause executions. Running steps finish, but no new steps start until you resume the execution
    Pause {
        #[command(flatten)]
        which: Box<SelectionArgs>,
        /// Reason to record in the audit trail
        #[arg(long)]
        reason: Option<String>,
    },
    /// Resume paused executions
    Resume {
        #[command(flatten)]
        which: Box<SelectionArgs>,
    },
    /// Retry failed executions, starting from their unfinished steps
    Retry {
        #[command(flatten)]
        which: Box<SelectionArgs>,
        /// Reason to record in the audit trail
        #[arg(long)]
        reason: Option<String>,
        /// Run this step again even though it may already have taken effect; may be repeated. In a terminal, you
        /// are prompted instead
        #[arg(long, value_name = "STEP", value_delimiter = ',')]
        confirm: Vec<StepId>,
        /// Run this completed step again, along with all steps that ran after it
        #[arg(long, value_name = "STEP")]
        from: Option<StepId>,
        /// Drop this failed batch item instead of running it again; may be repeated
        #[arg(long, value_name = "ITEM", value_delimiter = ',')]
        drop: Vec<StepId>,
        /// New inputs for unfinished steps, as an object that maps each step ID to its complete inputs: a file, `-`
        /// for standard input, or inline JSON
        #[arg(long, value_name = "FILE|JSON")]
        inputs: Option<String>,
    },
    /// Replace the inputs of a step that is pending approval; policy evaluation and voting start again
    Correct(Box<correct::Args>),
    /// Record the actual outcome of a step that failed or has an unknown outcome, and resume its execution
    Resolve(Box<resolve::Args>),
    /// Send a signal about an external event to an execution that is waiting for it, now or in a later step
    Signal(messages::Signal),
    /// Add a comment to an execution for its approvers
    Comment(messages::Comment),
    /// Follow an execution until it finishes
    Watch {
        /// Execution ID
        execution: ExecutionId,
    },
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    match command {
        Command::Get {
            execution,
            payloads,
            reveal,
            at_least,
        } => {
            let session = global.session("admin")?;
            let displays_payloads = payloads && !session.screen.is_json();
            let input = GetInput {
                execution_id: execution,
                include_payloads: payloads.then_some(true),
                reveal_secrets: (reveal || displays_payloads).then_some(reveal),
                include_summaries: None,
                at_least,
            };
            let screen = session.screen;
            let operation = OperationName::ExecutionGet;
            let output: GetOutput = if screen.is_json() {
                session.api.call(operation, &input).await?
            } else {
                client::calls::with_summaries(&session.api, operation, &input).await?
            };
            screen.print_result(&output, || {
                let headline = output.summary.iter().map(|it| crate::output::call::headline(screen, it).join("\n"));
                let shown = render_execution(screen, &output.execution);
                let steps = output.values.iter().flatten();
                let steps = steps.map(|it| render_values(screen, it));
                headline
                    .chain([shown])
                    .chain(steps)
                    .chain(output.secrets_masked.map(|_| REVEAL_HINT.to_owned()))
                    .collect::<Vec<_>>()
                    .join("\n\n")
            });
            Ok(())
        }
        Command::Explain { execution } => explain::run(execution, global).await,
        Command::List(args) => list::run(*args, global).await,
        Command::Approve(approve) => Box::pin(vote::approve(approve, global)).await,
        Command::Reject(reject) => vote::reject(reject, global).await,
        Command::Start { execution, mode } => start(global, execution, mode).await,
        Command::Cancel { which: selection, reason } => match selection.single_execution() {
            Some(execution) => cancel(global, execution, reason).await,
            None => bulk::run(BulkOperation::Cancel, *selection, reason, global).await,
        },
        Command::Pause { which: selection, reason } => match selection.single_execution() {
            Some(execution) => run::pause(global, execution, reason).await,
            None => bulk::run(BulkOperation::Pause, *selection, reason, global).await,
        },
        Command::Resume { which: selection } => match selection.single_execution() {
            Some(execution) => run::resume(global, execution).await,
            None => bulk::run(BulkOperation::Resume, *selection, None, global).await,
        },
        Command::Retry {
            which: selection,
            reason,
            confirm,
            from, drop,
            inputs,
        } => match selection.single_execution() {
            Some(execution) => {
                let changes = run::Changes {
                    confirm,
                    from, drop,
                    inputs,
                };
                run::retry(global, execution, reason, selection.yes, changes).await
            }
            None if confirm.is_empty() && drop.is_empty() && from.is_none() && inputs.is_none() => {
                bulk::run(BulkOperation::Retry, *selection, reason, global).await
            }
            None => Err(Failure::Usage(
                "`--confirm`, `--drop`, `--from` and `--inputs` apply to a single execution: specify one execution ID"
                    .to_owned(),
            )),
        },
        Command::Correct(args) => correct::run(*args, global).await,
        Command::Resolve(args) => resolve::run(*args, global).await,
        Command::Signal(args) => messages::signal(args, global).await,
        Command::Comment(args) => messages::comment(args, global).await,
        Command::Watch { execution } => {
            let session = global.session("admin")?;
            watch::follow(&session, execution).await
        }
    }
}

async fn start(
    global: &GlobalArgs,
    execution_id: ExecutionId,
    mode: Option<Mode>,
) -> Result<(), Failure> {
    let session = global.session("submitter")?;
    let execution = client::calls::execution(&session.api, execution_id, None)
        .await?
        .execution;
    let Some(plan_id) = execution.plan_id else {
        return Err(Failure::Unsuccessful(format!(
            "there is no plan to start: the execution is {}",
            execution.status
        )));
    };
    let input = StartInput {
        execution_id,
        plan_id,
        mode,
    };
    let output: StartOutput = session
        .api
        .call(OperationName::ExecutionStart, &input)
        .await?;
    let screen = session.screen;
    screen.print_result(&output, || {
        let status = screen.state(output.status.as_str());
        format!("started  run {}  {status}", output.run_id)
    });
    Ok(())
}

async fn cancel(
    global: &GlobalArgs,
    execution_id: ExecutionId,
    reason: Option<String>,
) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let input = CancelInput {
        execution_id,
        cancelled_by: session.api.principal.clone(),
        reason,
    };
    let output: CancelOutput = session
        .api
        .call(OperationName::ExecutionCancel, &input)
        .await?;
    let screen = session.screen;
    let cancelled = Covered::Cancelled(&[execution_id], output.position.as_ref());
    let report = Report::of(&session.api, &cancelled, screen).await;
    let reported = Reported {
        output: &output,
        executions: report.as_ref(),
    };
    screen.print_result(&reported, || {
        let state = match &report {
            Some(it) if !it.already_sent.is_empty() => {
                "a call had already been sent, and may take effect".to_owned()
            }
            Some(it) if !it.finished.is_empty() => "too late: its call has finished".to_owned(),
            Some(it) if !it.stopped.is_empty() => "stopped".to_owned(),
            Some(_) | None => screen.state(output.status.as_str()),
        };
        format!("cancellation requested  {execution_id}  {state}")
    });
    if !screen.is_json()
        && let Ok(found) = client::calls::execution(&session.api, execution_id, None).await
        && let Some(task) = task_context::fetch(&session.api, &found.execution).await
    {
        for line in task_context::standing_warnings(screen, &task, &found.execution) {
            screen.line(&line);
        }
    }
    Ok(())
}
