//! `execution explain`: reports what an execution is waiting for and how to unblock it.

use std::collections::BTreeSet;

use client::{calls, failure::Failure};
use contracts::{
    hold::{Hold, HoldScope},
    ids::ExecutionId,
    operations::{
        execution::ExecutionRecord,
        explanation::{Explained, Standing},
    },
    plan::Status,
    registry::OperationName,
};
use serde::Serialize;
use terminal::{
    screen::{sanitize_text, shell_quote},
    session::{GlobalArgs, Session},
};

/// The JSON output.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct JsonOutput {
    execution_id: ExecutionId,
    status: Status,
    explanation: Vec<Explained>,
}

pub async fn run(execution_id: ExecutionId, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let output = calls::execution(&session.api, execution_id, None).await?;
    let explanation = output.explanation.ok_or_else(|| {
        Failure::Unsuccessful(
            "this control plane is older than the CLI and does not support `execution explain`: use `execution get`"
                .to_owned(),
        )
    })?;
    let result = JsonOutput {
        execution_id,
        status: output.execution.status,
        explanation,
    };
    session.screen.print_result(&result, || {
        let mut shown = BTreeSet::new();
        let lines = result.explanation.iter();
        let lines = lines.map(|it| render_explanation(&session, &output.execution, it, &mut shown));
        lines.collect::<Vec<_>>().join("\n")
    });
    Ok(())
}

/// Formats one explanation, the suggested next action, and the commands that perform that action, except
/// those already `shown`.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "only operations that a user can run from here have a command"
)]
fn render_explanation(
    session: &Session,
    record: &ExecutionRecord,
    explained: &Explained,
    shown: &mut BTreeSet<String>,
) -> String {
    let screen = session.screen;
    let execution = record.execution_id;
    let mut steps = record.steps.iter().flatten();
    let is_compensation =
        steps.any(|it| it.undoes.is_some() && Some(&it.id) == explained.step_id.as_ref());
    let mut lines = vec![sanitize_text(&explained.text)];
    if let Some(next) = &explained.next {
        lines.push(format!("  {}", sanitize_text(next)));
    }
    let unknown = record.may_have_been_done.iter().flatten().next();
    let step = explained
        .step_id
        .as_ref()
        .or(unknown)
        .map(ToString::to_string);
    let step = step.unwrap_or_else(|| "<step>".to_owned());
    let is_unresolvable = record.steps.iter().flatten().any(|it| {
        it.id.as_str() == step
            && (it.batch.is_some()
                || it.status == contracts::operations::execution::StepStatus::Completed)
    });
    let commands = explained.operations.iter().filter_map(|operation| {
        let words = match OperationName::parse(operation)? {
            OperationName::ExecutionApprove => format!("execution approve {execution} {step}"),
            OperationName::ExecutionReject => {
                format!("execution reject {execution} {step} --reason …")
            }
            OperationName::ExecutionStart => format!("execution start {execution}"),
            OperationName::ExecutionCancel => format!("execution cancel {execution}"),
            OperationName::ExecutionResume => format!("execution resume {execution}"),
            OperationName::ExecutionRetry if is_compensation => {
                format!("execution retry {execution} --from {step}")
            }
            // A plain retry would be rejected. The command for resolving the step offers `--retry`.
            OperationName::ExecutionRetry if record.may_have_been_done.is_some() => return None,
            OperationName::ExecutionRetry => format!("execution retry {execution}"),
            OperationName::ExecutionResolve if is_unresolvable => return None,
            OperationName::ExecutionResolve => {
                let choice = match (is_compensation, record.status) {
                    (true, _) if explained.kind == Standing::Failed => "--done",
                    (true, _) => "--done|--not-done",
                    (false, Status::Stopping) => "--done --output …|--not-done",
                    (false, _) if record.may_retry != Some(true) => "--done --output …|--not-done",
                    (false, _) => "--done --output …|--not-done|--retry [--no-resume]",
                };
                format!("execution resolve {execution} {step} {choice} --reason …")
            }
            OperationName::HoldLift => {
                let mut holds = record.held.iter().flatten().map(|it| &it.hold);
                lift_arguments(holds.find(|it| Some(it.placed_at) == explained.since)?)
            }
            OperationName::IncidentList => format!("incident list --execution {execution}"),
            _ => return None,
        };
        let command = screen.faint(&format!("  {} {words}", session.command_prefix));
        shown.insert(words).then_some(command)
    });
    lines.extend(commands);
    lines.join("\n")
}

/// Returns the arguments of the command that lifts `hold`.
fn lift_arguments(hold: &Hold) -> String {
    let scope = match (&hold.scope, hold.revocation) {
        (HoldScope::Actor(id), Some(number)) => format!(
            "--revoked {} --revocation {number}",
            shell_quote(id.as_str())
        ),
        (HoldScope::Actor(id), None) => format!("--actor {}", shell_quote(id.as_str())),
        (HoldScope::Skill(key), _) => format!("--skill {key}"),
        (HoldScope::Publisher(id), _) => format!("--publisher {}", shell_quote(id)),
        (HoldScope::Restore, _) => "--restore".to_owned(),
        (HoldScope::All, _) => "--all".to_owned(),
    };
    format!("hold lift {scope}")
}
