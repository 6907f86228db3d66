//! `erasure`: finds a data subject's data, and manages erasure requests.

mod request;

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use client::{failure::Failure, secrets::write_private};
use contracts::{
    ids::ErasureName,
    operations::erasure::{
        CancelInput, ErasureRequest, ErasureStatus, ListInput, ListOutput, RequestOutput,
        TARGETS_MAX,
    },
    registry::OperationName,
};
use erasure::receipt::Receipt;
use terminal::{
    screen::{sanitize_text, shell_quote},
    session::GlobalArgs,
};

use crate::{arguments::parse_reason, output::describe_deletion};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// List the data that contains any of the values
    Search {
        /// A value that identifies the data subject, such as an email address
        #[arg(required = true, value_name = "VALUE")]
        values: Vec<String>,
        /// Has no effect, so that the values can be written as for `request`
        #[arg(long, hide = true, action = clap::ArgAction::Count)]
        containing: u8,
    },
    /// Request an erasure, or extend the request with this name
    Request(request::Args),
    /// List the pending and the latest erasure requests
    List,
    /// Show a request, and what prevents its completion
    Show {
        /// Name of the request
        name: ErasureName,
        /// Save the signed receipt for what has been deleted
        #[arg(long, value_name = "FILE")]
        receipt: Option<PathBuf>,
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
    let (name, receipt) = match command {
        Command::Search { values, .. } => return request::search(&session, values).await,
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
        Command::List => (None, None),
        Command::Show { name, receipt } => (Some(name), receipt),
    };
    let output: ListOutput = session
        .api
        .call(OperationName::ErasureList, &ListInput { name })
        .await?;
    session.screen.print_result(&output, || render(&output));
    if let Some(file) = receipt {
        save_receipt(&output, &file)?;
        let key = global.context()?.checkpoint_key;
        session.screen.line(&format!(
            "wrote the receipt, which anyone can check:\n  controlplane evidence verify {} --key {}",
            shell_quote(&file.to_string_lossy()),
            shell_quote(key.as_deref().unwrap_or("PUBLIC_KEY"))
        ));
    } else if output.receipt.is_some() {
        session
            .screen
            .line("to save the signed receipt, add `--receipt FILE`");
    }
    Ok(())
}

fn save_receipt(output: &ListOutput, file: &Path) -> Result<(), Failure> {
    let Some(receipt) = &output.receipt else {
        let obstacle = output.items.first().and_then(Receipt::obstacle);
        let cause = obstacle.unwrap_or("the projector has no checkpoint key to sign it with");
        return Err(Failure::Unsuccessful(format!(
            "there is no receipt: {cause}"
        )));
    };
    write_private(file, receipt.as_bytes())
        .with_context(|| format!("cannot write `{}`", file.display()))?;
    Ok(())
}

fn render(output: &ListOutput) -> String {
    let mut lines: Vec<_> = output.items.iter().map(describe).collect();
    if lines.is_empty() {
        lines.push("no erasure requests".to_owned());
    }
    if let Some(obstacles) = &output.obstacles {
        for (index, target) in output.items.iter().flat_map(|it| &it.pending).enumerate() {
            let target = target.to_string();
            let obstacle = obstacles
                .iter()
                .find(|it| it.id == target)
                .and_then(|it| it.obstacle.as_deref());
            let otherwise = if index < TARGETS_MAX {
                "ready to be erased"
            } else {
                "not checked for obstacles"
            };
            lines.push(format!(
                "  {target}  {}",
                sanitize_text(obstacle.unwrap_or(otherwise))
            ));
        }
    }
    lines.extend(
        output
            .delay
            .iter()
            .map(|it| format!("delayed: {}", sanitize_text(it))),
    );
    lines.join("\n")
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
        ErasureStatus::Pending if request.pending.is_empty() => "deleting".to_owned(),
        ErasureStatus::Pending => format!("{} pending", request.pending.len()),
        ErasureStatus::Completed => format!("completed at {updated_at}"),
        ErasureStatus::Cancelled => format!("cancelled at {updated_at}"),
    };
    let mut lines = vec![
        format!("{name}: {status}, {erased} erased"),
        format!(
            "requested by {requested_by} at {requested_at}: {}",
            sanitize_text(&request.reason)
        ),
    ];
    if *erased > 0 {
        let deletion = request
            .delete_by
            .map_or_else(|| "the bytes are deleted".to_owned(), describe_deletion);
        lines.push(format!("the erased data is unreadable; {deletion}"));
    }
    if !request.pending.is_empty() {
        lines.push("the pending data is still readable".to_owned());
    }
    lines.join("\n  ")
}
