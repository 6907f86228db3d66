//! `execution signal|comment`: sends signals and comments to an unfinished execution.

use client::{failure::Failure, input::InputText};
use contracts::{
    ids::{ExecutionId, SignalName},
    operations::execution::{CommentInput, CommentOutput, SignalInput, SignalOutput},
    registry::OperationName,
};
use terminal::session::GlobalArgs;

use crate::arguments::parse_reason;

#[derive(Debug, clap::Args)]
pub struct Signal {
    /// Execution ID
    execution: ExecutionId,
    /// Signal name that a `core.signal` step waits for
    name: SignalName,
    /// Signal payload: a file, `-` for standard input, or inline JSON
    #[arg(long, value_name = "FILE|JSON")]
    data: Option<String>,
}

#[derive(Debug, clap::Args)]
pub struct Comment {
    /// Execution ID
    execution: ExecutionId,
    /// Comment for the approvers
    #[arg(value_parser = parse_reason)]
    text: String,
}

pub async fn signal(args: Signal, global: &GlobalArgs) -> Result<(), Failure> {
    let data = match &args.data {
        Some(data) => Some(InputText::read_argument(data, "--data")?.value()?),
        None => None,
    };
    let session = global.session("submitter")?;
    let input = SignalInput {
        execution_id: args.execution,
        name: args.name,
        data,
    };
    let output: SignalOutput = session
        .api
        .call(OperationName::ExecutionSignal, &input)
        .await?;
    let screen = session.screen;
    screen.print_result(&output, || {
        let status = screen.state(output.status.as_str());
        format!("signaled  {}  {status}", output.name)
    });
    Ok(())
}

pub async fn comment(args: Comment, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session("submitter")?;
    let input = CommentInput {
        execution_id: args.execution,
        text: args.text,
    };
    let output: CommentOutput = session
        .api
        .call(OperationName::ExecutionComment, &input)
        .await?;
    session.screen.print_result(&output, || {
        format!(
            "recorded  comment on {}, visible to everyone who can view the execution",
            output.execution_id
        )
    });
    Ok(())
}
