//! `task open|continue|subtask|declare|confirm|list|show|revoke|close`: the tasks that group an agent's calls.

mod list;
mod timeline;

use client::{api::Api, failure::Failure};
use contracts::{
    confirmation::ConfirmationChannel,
    ids::{BlockId, ExecutionId, PrincipalId, TaskId},
    operations::execution,
    operations::task::{
        ChangeOutput, CloseInput, ConfirmInput, ContinueInput, DeclareInput, GetInput, GetOutput,
        OpenInput, OpenOutput, RevokeInput, SubtaskInput,
    },
    plan::Status,
    registry::OperationName,
    task::DeclaredStep,
    wording::count,
};
use serde::Serialize;
use serde_json::json;
use terminal::{
    screen::Screen,
    session::{GlobalArgs, Session},
};

use crate::arguments::{parse_enum, parse_lifetime_ms};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Open a task, and print the token with which its agent makes calls
    Open {
        /// The user's own words; values in them are trusted
        request: String,
        /// Agent that the token acts as
        #[arg(long, value_name = "ID")]
        agent: PrincipalId,
        /// Person that the agent acts for
        #[arg(long, value_name = "NAME")]
        end_user: Option<String>,
        /// Declare a step, such as `acme.mail/send`, or `acme.mail/send=3` for three calls
        #[arg(long = "step", value_name = "ACTION[=N]", value_parser = parse_step)]
        steps: Vec<DeclaredStep>,
        /// Declare that the task only reads
        #[arg(long, conflicts_with = "steps")]
        read_only: bool,
        /// Let the end user confirm waiting calls, through the `host` or through MCP `elicitation`
        #[arg(long, value_name = "CHANNEL", value_parser = parse_channel)]
        confirm: Option<ConfirmationChannel>,
        /// Lifetime of the task, up to 7d (default: 24h)
        #[arg(long, value_name = "DURATION", value_parser = parse_lifetime_ms)]
        lifetime: Option<u64>,
    },
    /// Add a later message of the user to a task's request
    Continue {
        /// Task ID
        task: TaskId,
        /// The user's own words; values in them are trusted
        request: String,
        /// Declare a further step, such as `acme.mail/send`, or `acme.mail/send=3` for three calls
        #[arg(long = "step", value_name = "ACTION[=N]", value_parser = parse_step)]
        steps: Vec<DeclaredStep>,
    },
    /// Report the end user's answer to the question about a waiting call
    Confirm(Answer),
    /// Print another token for a task, for a subagent that shares the task's state
    Subtask {
        /// Task ID
        task: TaskId,
        /// Agent that the token acts as (default: the task's agent)
        #[arg(long, value_name = "ID")]
        agent: Option<PrincipalId>,
        /// What the subtask is for
        #[arg(long)]
        description: Option<String>,
    },
    /// Declare the steps of a task that has not read untrusted content yet
    Declare {
        /// Task ID
        task: TaskId,
        /// Steps, such as `acme.mail/send`, or `acme.mail/send=3` for three calls
        #[arg(value_name = "ACTION[=N]", value_parser = parse_step, required = true)]
        steps: Vec<DeclaredStep>,
    },
    /// List the tasks that hosts have opened, newest first
    List(list::Args),
    /// Show a task's request, standing approvals and calls
    #[command(alias = "get")]
    Show {
        /// Task ID, as shown by `task list` or `execution get`
        #[arg(required_unless_present = "of")]
        task: Option<TaskId>,
        /// Show the implicit task of this user or agent
        #[arg(long, value_name = "ID", conflicts_with = "task")]
        of: Option<PrincipalId>,
        /// Number of recent executions to show, up to 500
        #[arg(long, value_name = "N")]
        limit: Option<u32>,
    },
    /// Revoke a standing approval
    Revoke {
        /// Task ID
        task: TaskId,
        /// Approval ID, as shown by `task show`
        approval: BlockId,
    },
    /// Close a task and end its tokens, or make an implicit task forget what it has read
    Close {
        /// Task ID
        task: TaskId,
    },
}

#[derive(Debug, clap::Args)]
pub struct Answer {
    /// Execution ID
    execution: ExecutionId,
    /// Question ID, as shown by `task show`
    question: BlockId,
    /// Report that the user declined, which ends the call
    #[arg(long)]
    decline: bool,
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session(command.default_identity())?;
    let Session { api, screen, .. } = &session;
    match command {
        Command::Open {
            request,
            agent,
            end_user,
            steps,
            read_only,
            confirm,
            lifetime,
        } => {
            let input = OpenInput {
                agent_id: agent,
                request,
                end_user,
                steps: (read_only || !steps.is_empty()).then_some(steps),
                confirm,
                lifetime_ms: lifetime,
            };
            open(api, *screen, OperationName::TaskOpen, &input).await
        }
        Command::Continue {
            task,
            request,
            steps,
        } => {
            let input = ContinueInput {
                task_id: task,
                request,
                steps: (!steps.is_empty()).then_some(steps),
            };
            change(
                &session,
                OperationName::TaskContinue,
                &input,
                "added the request to",
            )
            .await
        }
        Command::Subtask {
            task,
            agent,
            description,
        } => {
            let input = SubtaskInput {
                task_id: task,
                agent_id: agent,
                description,
            };
            open(api, *screen, OperationName::TaskSubtaskOpen, &input).await
        }
        Command::Declare { task, steps } => {
            let input = DeclareInput {
                steps,
                task_id: Some(task),
            };
            change(&session, OperationName::TaskDeclare, &input, "declared").await
        }
        Command::Confirm(answer) => confirm(&session, answer).await,
        Command::List(args) => list::run(args, &session).await,
        Command::Show { task, of, limit } => {
            let input = GetInput {
                task_id: task,
                principal_id: of,
                limit,
                cursor: None,
                at_least: None,
            };
            let output: GetOutput = api.call(OperationName::TaskGet, &input).await?;
            screen.print_result(&output, || timeline::render(*screen, &output));
            Ok(())
        }
        Command::Revoke { task, approval } => {
            let input = RevokeInput {
                task_id: task,
                approval_id: approval,
            };
            let output = session
                .api
                .call(OperationName::TaskApprovalRevoke, &input)
                .await?;
            // A call can still start under a verdict that is this recent.
            tokio::time::sleep(contracts::hold::STOP_DELAY_MAX).await;
            print_change(&session, &output, "revoked the standing approval in");
            Ok(())
        }
        Command::Close { task } => close(&session, task).await,
    }
}

impl Command {
    /// Returns the identity of `up` that runs the command.
    const fn default_identity(&self) -> &'static str {
        match self {
            Self::Open { .. }
            | Self::Continue { .. }
            | Self::Confirm(_)
            | Self::Subtask { .. }
            | Self::Declare { .. } => client::context::AGENT_HOST,
            Self::List(_) | Self::Show { .. } | Self::Revoke { .. } | Self::Close { .. } => "admin",
        }
    }
}

async fn open(
    api: &Api,
    screen: Screen,
    operation: OperationName,
    input: &impl Serialize,
) -> Result<(), Failure> {
    let output: OpenOutput = api.call(operation, input).await?;
    screen.print_result(&output, || {
        let subtask = output
            .subtask
            .map_or_else(String::new, |number| format!(", subtask {number}"));
        let opened = screen.success("opened");
        let id = output.task_id;
        let until = output.expires_at;
        format!(
            "{opened}  task {id}{subtask}, until {until}\nThe token is shown only once:\n{}",
            output.token
        )
    });
    Ok(())
}

async fn change(
    session: &Session,
    operation: OperationName,
    input: &impl Serialize,
    verb: &str,
) -> Result<(), Failure> {
    print_change(session, &session.api.call(operation, input).await?, verb);
    Ok(())
}

async fn confirm(session: &Session, answer: Answer) -> Result<(), Failure> {
    let input = ConfirmInput {
        execution_id: answer.execution,
        question_id: answer.question,
        confirmed: !answer.decline,
    };
    let verb = if answer.decline {
        "declined the call in"
    } else {
        "confirmed the call in"
    };
    change(session, OperationName::TaskConfirm, &input, verb).await
}

/// Closes a task, and reports the executions that outlive it.
async fn close(session: &Session, task: TaskId) -> Result<(), Failure> {
    let Session { api, screen, .. } = session;
    let output: ChangeOutput = api
        .call(OperationName::TaskClose, &CloseInput { task_id: task })
        .await?;
    print_change(
        session,
        &output,
        if task.is_implicit() {
            "reset"
        } else {
            "closed"
        },
    );
    let cancelled = output.cancelled.as_deref().unwrap_or_default();
    for id in cancelled {
        screen.line(&screen.waiting(&format!(
            "cancelled execution {id}: its agent can no longer run the call"
        )));
    }
    if screen.is_json() {
        return Ok(());
    }
    let others = async |statuses: &[Status]| {
        let filter = json!({ "taskId": task, "statuses": statuses, "limit": 100, "atLeast": output.position });
        let page: execution::ListOutput =
            api.call(OperationName::ExecutionList, &filter).await.ok()?;
        let own = page
            .items
            .iter()
            .filter(|it| cancelled.contains(&it.execution_id));
        page.total
            .checked_sub(own.count() as u64)
            .filter(|it| *it > 0)
    };
    let prefix = &session.command_prefix;
    if let Some(number) = others(&Status::CANCELLABLE).await {
        screen.line(&screen.waiting(&format!(
            "the task still has {}: to cancel, run `{prefix} execution cancel --task {task}`",
            count(number, "unfinished execution"),
        )));
    }
    if let Some(number) = others(&[Status::Stopping]).await {
        screen.line(&screen.waiting(&format!(
            "the task still has {}, whose compensations may now need approval: see `{prefix} execution list --task {task}`",
            count(number, "stopping execution"),
        )));
    }
    Ok(())
}

fn print_change(session: &Session, output: &ChangeOutput, verb: &str) {
    session.screen.print_result(output, || {
        let already = if output.changed { "" } else { "already " };
        format!(
            "{} task {}",
            session.screen.success(&format!("{already}{verb}")),
            output.task_id
        )
    });
}

fn parse_channel(text: &str) -> Result<ConfirmationChannel, String> {
    parse_enum(text, "use host or elicitation")
}

fn parse_step(text: &str) -> Result<DeclaredStep, String> {
    let (uses, times) = text
        .split_once('=')
        .map_or((text, None), |(uses, times)| (uses, Some(times)));
    let times = times.map(str::parse).transpose();
    Ok(DeclaredStep {
        uses: uses.to_owned(),
        times: times
            .map_err(|_| "use `skill.key/action`, or `skill.key/action=3` for three calls")?,
        with: None,
    })
}
