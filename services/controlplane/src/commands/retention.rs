//! `retention`: manages the retention period and legal holds of a workspace.

use client::failure::Failure;
use contracts::{
    ids::{ExecutionId, LegalHoldName, TaskId},
    operations::retention::{GetInput, HoldInput, ReleaseInput, RetentionOutput, SetInput},
    registry::OperationName,
    retention::describe_period,
};
use terminal::session::GlobalArgs;

use crate::arguments::{parse_duration_ms, parse_reason};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Show the retention period and the legal holds
    Show,
    /// Set how long finished executions and tasks are kept; `erase --expired` applies it
    Set {
        /// A duration such as 90d, or `forever`
        #[arg(value_parser = parse_period)]
        period: Period,
        #[command(flatten)]
        reason: Reason,
    },
    /// Place a legal hold that prevents erasure, or extend the one with this name
    Hold {
        /// Name of the hold, such as case-12
        name: LegalHoldName,
        /// Execution to keep; can be repeated
        #[arg(long, value_name = "ID")]
        execution: Vec<ExecutionId>,
        /// Task to keep, with all of its executions; can be repeated
        #[arg(long, value_name = "ID")]
        task: Vec<TaskId>,
        /// Keep everything in the workspace
        #[arg(long, required_unless_present_any = ["execution", "task"], conflicts_with_all = ["execution", "task"])]
        all: bool,
        #[command(flatten)]
        reason: Reason,
    },
    /// Release a legal hold
    Release {
        /// Name of the hold
        name: LegalHoldName,
        #[command(flatten)]
        reason: Reason,
    },
}

#[derive(Debug, clap::Args)]
pub struct Reason {
    /// Reason for the permanent record
    #[arg(long = "reason", value_parser = parse_reason)]
    text: Option<String>,
}

#[derive(Debug, Clone, Copy)]
pub struct Period(Option<u64>);

fn parse_period(text: &str) -> Result<Period, String> {
    (text != "forever")
        .then(|| parse_duration_ms(text))
        .transpose()
        .map(Period)
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let api = &session.api;
    let output: RetentionOutput = match command {
        Command::Show => api.call(OperationName::RetentionGet, &GetInput {}).await?,
        Command::Set { period, reason } => {
            api.call(
                OperationName::RetentionSet,
                &SetInput {
                    keep_ms: period.0,
                    reason: reason.text,
                },
            )
            .await?
        }
        Command::Hold {
            name,
            execution,
            task,
            reason,
            ..
        } => {
            let input = HoldInput {
                name,
                execution_ids: Some(execution),
                task_ids: Some(task),
                reason: reason.text,
            };
            api.call(OperationName::RetentionHold, &input).await?
        }
        Command::Release { name, reason } => {
            api.call(
                OperationName::RetentionRelease,
                &ReleaseInput {
                    name,
                    reason: reason.text,
                },
            )
            .await?
        }
    };
    session.screen.print_result(&output, || {
        let mut lines = vec![format!(
            "retention period of `{}`: {}",
            api.workspace,
            describe_period(output.keep_ms)
        )];
        lines.extend(
            output.keep_ms.map(|_| {
                "expired data remains until an operator runs `erase --expired`".to_owned()
            }),
        );
        lines.extend(
            output
                .legal_holds
                .iter()
                .map(|it| format!("legal hold `{}`: {}", it.name, it.describe_scope())),
        );
        lines.extend(
            output
                .legal_holds
                .is_empty()
                .then(|| "no legal holds".to_owned()),
        );
        lines.join("\n")
    });
    Ok(())
}
