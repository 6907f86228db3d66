//! `erasure`: finds a data subject's data, and manages erasure requests.

mod request;

use client::failure::Failure;
use contracts::{
    ids::ErasureName,
    operations::erasure::{
        CancelInput, ErasureRequest, ErasureStatus, ListInput, ListOutput, RequestOutput,
    },
    registry::OperationName,
};
use terminal::{screen::sanitize_text, session::GlobalArgs};

use crate::arguments::parse_reason;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// List the executions, tasks and rejected inbox messages that contain any of the values
    Search {
        /// A value that identifies the data subject, such as an email address
        #[arg(required = true, value_name = "VALUE")]
        values: Vec<String>,
    },
    /// Request an erasure, or extend the request with this name
    Request(request::Args),
    /// List the pending and the latest erasure requests
    List,
    /// Show a request, and what prevents its completion
    Show {
        /// Name of the request
        name: ErasureName,
    },
    /// Cancel the pending part of a request
    Cancel {
        /// Name of the request
        name: ErasureName,
        /// Reason for the permanent record
        #[arg(long, value_parser = parse_reason)]
        reason: Option<String>,
    },
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let name = match command {
        Command::Search { values } => return request::search(&session, values).await,
        Command::Request(args) => return request::run(&session, args).await,
        Command::Cancel { name, reason } => {
            let output: RequestOutput = session
                .api
                .call(OperationName::ErasureCancel, &CancelInput { name, reason })
                .await?;
            session
                .screen
                .print_result(&output, || describe(&output.request));
            return Ok(());
        }
        Command::List => None,
        Command::Show { name } => Some(name),
    };
    let output: ListOutput = session
        .api
        .call(OperationName::ErasureList, &ListInput { name })
        .await?;
    session.screen.print_result(&output, || render(&output));
    Ok(())
}

fn render(output: &ListOutput) -> String {
    let mut lines: Vec<_> = output.items.iter().map(describe).collect();
    if let Some(obstacles) = &output.obstacles {
        for target in output
            .items
            .iter()
            .flat_map(|it| &it.pending)
            .map(ToString::to_string)
        {
            let obstacle = obstacles
                .iter()
                .find(|it| it.id == target)
                .and_then(|it| it.obstacle.as_deref());
            lines.push(format!(
                "  {target}  {}",
                sanitize_text(obstacle.unwrap_or("waiting for the next erasure run"))
            ));
        }
    }
    if lines.is_empty() {
        "no erasure requests".to_owned()
    } else {
        lines.join("\n")
    }
}

fn describe(request: &ErasureRequest) -> String {
    let ErasureRequest {
        name,
        requested_by,
        requested_at,
        updated_at,
        erased,
        ..
    } = request;
    let status = match request.status {
        ErasureStatus::Pending => format!("{} pending", request.pending.len()),
        ErasureStatus::Completed => format!("completed at {updated_at}"),
        ErasureStatus::Cancelled => format!("cancelled at {updated_at}"),
    };
    format!(
        "{name}: {status}, {erased} erased\n  requested by {requested_by} at {requested_at}: {}",
        sanitize_text(&request.reason)
    )
}
