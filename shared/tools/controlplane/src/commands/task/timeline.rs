//! Formats a task and its calls for `task show`.

use contracts::{
    operations::task::{GetOutput, TaskExecution, TaskRecord, TaskStep},
    plan::Mode,
    task::{InputOrigin, StandingApproval, describe_inputs},
    wording::{count, format_money},
};
use terminal::screen::{Screen, sanitize_text};

use crate::output::call;

pub(super) fn render(screen: Screen, output: &GetOutput) -> String {
    let mut lines = summary(screen, &output.task);
    if output.next_cursor.is_some() {
        lines.push(screen.faint("\nearlier executions are not shown: raise `--limit`"));
    }
    for execution in output.timeline.iter().rev() {
        lines.push(format!("\n{}", heading(screen, execution)));
        lines.extend(
            execution
                .failure
                .iter()
                .map(|it| format!("  {}", sanitize_text(it))),
        );
        let has_several = execution.steps.len() > 1;
        for step in &execution.steps {
            let mut calls = execution.calls.iter().flatten();
            let summary = calls.find(|it| it.step_id.as_ref() == Some(&step.step_id));
            lines.extend(summary.map(|it| {
                format!(
                    "  {}  {}",
                    screen.bold(&call::title(it)),
                    call::outcome(screen, it)
                )
            }));
            lines.extend(step_lines(screen, step, has_several));
            if let Some(question) = summary.and_then(|it| it.question.as_ref())
                && !output.task.status.has_ended()
            {
                let message = question.message.text.lines();
                lines.extend(message.map(|it| format!("  {}", screen.waiting(&sanitize_text(it)))));
                lines.push(format!(
                    "  to answer: task confirm {} {} [--decline]",
                    execution.execution_id, question.id
                ));
            }
        }
    }
    lines.join("\n")
}

fn summary(screen: Screen, task: &TaskRecord) -> Vec<String> {
    let agent = task.agent_id.as_ref().zip(task.host_id.as_ref());
    let heading = (
        "task",
        format!("{}  {}", task.task_id, task.status.as_str()),
    );
    let requests = task
        .request
        .iter()
        .chain(task.later_requests.iter().flatten());
    let requests = requests.map(|it| ("request", it.clone()));
    let single = [
        (
            "warning",
            task.token_revoked.map(|_| {
                "the agent or its host has been revoked, so the task's token no longer works"
                    .to_owned()
            }),
        ),
        ("end user", task.end_user.clone()),
        (
            "agent",
            agent.map(|(agent, host)| format!("{agent}, opened by {host}")),
        ),
        ("expires", task.expires_at.map(|it| it.to_string())),
        (
            "declared",
            task.declared_steps
                .as_ref()
                .filter(|it| it.is_empty())
                .map(|_| "only reads".to_owned()),
        ),
    ];
    let single = single
        .into_iter()
        .filter_map(|(topic, text)| Some((topic, text?)));
    let declared = task.declared_steps.iter().flatten().map(|it| {
        let times = count(it.step.times.unwrap_or(1).into(), "call");
        (
            "declared",
            format!("{}: {} of {times} used", it.step.uses, it.used),
        )
    });
    let reads = task.reads.iter();
    let reads = reads.map(|it| {
        (
            "has read",
            format!("{}, first in {}", it.label.describe(), it.first.describe()),
        )
    });
    let approvals = task
        .standing_approvals
        .iter()
        .map(|it| ("approved", describe_approval(it)));
    let all = std::iter::once(heading)
        .chain(requests)
        .chain(single)
        .chain(declared)
        .chain(reads)
        .chain(approvals);
    all.map(|(topic, text)| screen.labeled(topic, &text))
        .collect()
}

fn describe_approval(approval: &StandingApproval) -> String {
    let approvers: Vec<_> = approval.approvers.iter().map(|it| it.id.as_str()).collect();
    let inputs = describe_inputs(&approval.vary, approval.scope.as_ref().map(|it| it.kind));
    let amount = approval
        .amount_max
        .as_ref()
        .map(|it| format!(", never above {}", format_money(it)));
    format!(
        "{}/{} with {inputs}{}: {} left until {}, by {} in execution {} (approval {})",
        approval.uses.key,
        approval.action,
        amount.unwrap_or_default(),
        count(approval.uses_left.into(), "use"),
        approval.expires_at,
        if approval.is_confirmation() {
            "the end user".to_owned()
        } else {
            approvers.join(" and ")
        },
        approval.execution_id,
        approval.id
    )
}

fn heading(screen: Screen, execution: &TaskExecution) -> String {
    let preview = if execution.mode == Mode::Observe {
        "  preview"
    } else {
        ""
    };
    let subtask = execution
        .subtask
        .map_or_else(String::new, |number| format!("  subtask {number}"));
    let status = screen.state(execution.status.as_str());
    format!(
        "{}  {}  {status}{preview}{subtask}",
        execution.created_at, execution.execution_id
    )
}

fn step_lines(screen: Screen, step: &TaskStep, with_id: bool) -> Vec<String> {
    let id = if with_id {
        format!("  step {}", step.step_id)
    } else {
        String::new()
    };
    let call = step
        .call
        .map_or_else(String::new, |number| format!("call {number}: "));
    let declared = if step.declared == Some(true) {
        "  declared"
    } else {
        ""
    };
    let status = screen.state(step.status.as_str());
    let mut details = Vec::from_iter(step.inputs_preview.clone());
    details.extend(step.origins.iter().map(InputOrigin::describe));
    let reasons = step.reasons.iter().filter(|it| !details.contains(it));
    details.extend(reasons.cloned().collect::<Vec<_>>());
    let details = details
        .iter()
        .map(|it| screen.faint(&format!("    {}", sanitize_text(it))));
    std::iter::once(format!("  {call}{}  {status}{declared}{id}", step.uses))
        .chain(details)
        .collect()
}
