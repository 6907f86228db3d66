//! Explains an execution in plain language: what it is waiting for, since when, and what would unblock it. This
//! module and [`outcome`] contain all of that user-facing text.

mod outcome;

use contracts::{
    connection::{ConnectionNeed, link_path},
    facts::Eligible,
    hold::{HeldSteps, HoldScope},
    operations::{
        execution::{ExecutionRecord, OpenApproval, StepStatus, StepSummary, WaitingFor},
        explanation::{Explained, Pause, Standing},
    },
    plan::{Mode, Status, Verdict},
    registry::OperationName,
    step_error::StepError,
    time::Timestamp,
    wording::{count, sanitize_text},
};

use self::outcome::{
    explain_finished, explain_resolution, explain_stopping, explain_unfinished_compensation,
    explain_unknown_outcome,
};

/// Explains the state of an execution, most urgent item first. Always returns at least one sentence.
pub fn explain_execution(record: &ExecutionRecord) -> Vec<Explained> {
    let steps = || record.steps.iter().flatten();
    let mut all: Vec<Explained> = steps()
        .filter_map(|step| explain_unknown_outcome(record, step))
        .collect();
    match record.status {
        Status::Completed | Status::Failed | Status::Rejected | Status::Corrupt => {
            all.push(explain_finished(record));
            all.extend(steps().filter_map(|step| explain_unfinished_compensation(record, step)));
        }
        Status::Stopping => {
            all.push(explain_stopping(record));
            all.extend(
                record
                    .held
                    .iter()
                    .flatten()
                    .map(|it| explain_hold(record, it)),
            );
            all.extend(steps().filter_map(|step| {
                explain_queue(step).or_else(|| explain_step_wait(record, step))
            }));
        }
        Status::Received
        | Status::AwaitingDraft
        | Status::Drafted
        | Status::Compiled
        | Status::Verified
        | Status::Running
        | Status::Blocked
        | Status::Paused => {
            all.extend(record.paused.as_ref().map(explain_pause));
            all.extend(
                record
                    .held
                    .iter()
                    .flatten()
                    .map(|it| explain_hold(record, it)),
            );
            all.extend(explain_execution_wait(record));
            all.extend(steps().filter_map(|step| {
                explain_queue(step).or_else(|| explain_step_wait(record, step))
            }));
            if all.iter().all(|it| it.kind == Standing::InDoubt) {
                all.push(explain_next_action(record));
            }
        }
    }
    all.extend(steps().filter_map(explain_resolution));
    all.sort_by_key(|it| it.kind);
    all
}

fn build_explanation(kind: Standing, text: impl Into<String>) -> Explained {
    Explained {
        kind,
        text: text.into(),
        operations: Vec::new(),
        step_id: None,
        since: None,
        until: None,
        next: None,
    }
}

/// Adds the recommended next action and the operations that perform it.
fn with_next_action(
    explained: Explained,
    next: &str,
    operations: impl IntoIterator<Item = OperationName>,
) -> Explained {
    let operations = operations.into_iter();
    Explained {
        next: Some(next.to_owned()),
        operations: operations.map(|it| it.entry().key.to_owned()).collect(),
        ..explained
    }
}

/// Builds a sentence about a step, with the time at which the state began and the time at which it expires.
fn explain_step(
    kind: Standing,
    step: &StepSummary,
    description: &str,
    since: Option<Timestamp>,
    until: Option<Timestamp>,
) -> Explained {
    Explained {
        step_id: Some(step.id.clone()),
        ..explain_with_period(
            kind,
            &format!("Step `{}` {description}", step.id),
            since,
            until,
        )
    }
}

fn explain_with_period(
    kind: Standing,
    description: &str,
    since: Option<Timestamp>,
    until: Option<Timestamp>,
) -> Explained {
    let mut text = description.to_owned();
    if let Some(since) = since {
        text = format!("{text} since {since}");
    }
    if let Some(until) = until {
        text = format!("{text} (until {until})");
    }
    Explained {
        since,
        until,
        ..build_explanation(kind, format!("{text}."))
    }
}

/// Strips any trailing period from a message.
fn trim_period(message: &str) -> &str {
    message.trim().trim_end_matches('.')
}

fn explain_pause(Pause { by, at, reason }: &Pause) -> Explained {
    let reason_text = reason
        .as_deref()
        .map(trim_period)
        .filter(|reason_text| !reason_text.is_empty());
    let reason_text =
        reason_text.map_or_else(String::new, |reason_text| format!(": {reason_text}"));
    let explained = Explained {
        since: Some(*at),
        ..build_explanation(
            Standing::Paused,
            format!("Paused by `{by}` at {at}{reason_text}."),
        )
    };
    with_next_action(
        explained,
        "Resume the execution. Until then, no new steps start, but votes still count.",
        [OperationName::ExecutionResume],
    )
}

/// Explains the steps blocked by one hold.
fn explain_hold(record: &ExecutionRecord, HeldSteps { hold, steps }: &HeldSteps) -> Explained {
    let by = &hold.placed_by;
    let at = hold.placed_at;
    let description = match &hold.scope {
        HoldScope::Restore | HoldScope::All => "All new work".to_owned(),
        HoldScope::Actor(id) => match hold.revocation {
            Some(number) => {
                format!("All work requested by the revoked principal `{id}` (revocation {number})")
            }
            None => format!("All work requested by `{id}`"),
        },
        HoldScope::Publisher(id) => format!("Every skill published by `{}`", sanitize_text(id)),
        HoldScope::Skill(key) => format!("Skill `{key}`"),
    };
    let reason_text = hold
        .reason
        .as_deref()
        .map(trim_period)
        .filter(|reason_text| !reason_text.is_empty());
    let reason_text =
        reason_text.map_or_else(String::new, |reason_text| format!(": {reason_text}"));
    let explained = Explained {
        since: Some(at),
        step_id: if steps.len() == 1 {
            steps.first().cloned()
        } else {
            None
        },
        ..build_explanation(
            Standing::Held,
            format!("{description} has been on hold since {at}, placed by `{by}`{reason_text}."),
        )
    };
    if hold.revocation.is_some() && record.status != Status::Stopping {
        let advice =
            "Cancel the execution, or lift the hold to let the principal's executions continue.";
        return with_next_action(
            explained,
            advice,
            [OperationName::ExecutionCancel, OperationName::HoldLift],
        );
    }
    if hold.everywhere {
        let advice = "The hold applies to all workspaces. An operator of the `global` workspace must lift it.";
        return with_next_action(explained, advice, []);
    }
    with_next_action(
        explained,
        "Lift the hold. Until then, no new work starts, but votes, deadlines and expirations still apply.",
        [OperationName::HoldLift],
    )
}

/// Explains what the execution as a whole is waiting for.
fn explain_execution_wait(record: &ExecutionRecord) -> Option<Explained> {
    let waits = |kind| record.waiting_for.iter().flatten().any(|it| *it == kind);
    let since = Some(record.updated_at);
    let until = record.due_at;
    if waits(WaitingFor::Draft) {
        let description = "The execution has been waiting for a draft from an external planner";
        Some(with_next_action(
            explain_with_period(Standing::Draft, description, since, until),
            "Submit a draft.",
            [OperationName::PlanCompile],
        ))
    } else if waits(WaitingFor::Start) {
        let description = "The execution has been waiting for a manual start";
        Some(with_next_action(
            explain_with_period(Standing::Start, description, since, until),
            "Start or cancel the execution.",
            [
                OperationName::ExecutionStart,
                OperationName::ExecutionCancel,
            ],
        ))
    } else if waits(WaitingFor::Resume) && record.paused.is_none() {
        // The record may lack `paused` if an earlier release stored it for a long history, so use a generic
        // sentence.
        let explained = build_explanation(Standing::Paused, "The execution is paused.");
        Some(with_next_action(
            explained,
            "Resume the execution.",
            [OperationName::ExecutionResume],
        ))
    } else {
        None
    }
}

fn explain_queue(step: &StepSummary) -> Option<Explained> {
    let queued = step.queued.as_ref()?;
    if queued.limit.is_backup() {
        let description = "is unsafe to repeat, and has been waiting for the backup";
        let explained = explain_step(
            Standing::Capacity,
            step,
            description,
            Some(queued.since),
            None,
        );
        let next = "The step starts once the backup works again. An operator can find the cause with `controlplane \
                    backup --status`, or send it now with `controlplane backup --accept-risk`.";
        return Some(with_next_action(explained, next, []));
    }
    if queued.limit.is_server() {
        let description = "has been waiting for its turn at the MCP server";
        let explained = explain_step(
            Standing::Capacity,
            step,
            description,
            Some(queued.since),
            None,
        );
        let next = "Wait for earlier calls to finish. A server runs 64 calls of one requester at a time, and a local \
                    server runs one write at a time. To let writes overlap, set `parallelWrites` in the tool's entry.";
        return Some(with_next_action(explained, next, []));
    }
    let of = sanitize_text(&queued.limit.of);
    let max = queued.limit.max;
    let description = format!("has been queued for `{of}` (concurrency limit: {max})");
    let explained = explain_step(
        Standing::Capacity,
        step,
        &description,
        Some(queued.since),
        None,
    );
    let next = "Wait for a free slot, or raise the limit in the policy bundle's `concurrency` field. A call that got no \
                response keeps its slot for the action's timeout. To free that slot sooner, cancel the call's \
                execution if it is unfinished, then record the outcome with `execution resolve`.";
    Some(with_next_action(explained, next, []))
}

fn explain_offer(step: &StepSummary) -> Explained {
    let description = "is allowed, and is waiting for its caller to run it";
    with_next_action(
        explain_step(Standing::Caller, step, description, None, step.due_at),
        "Have the agent repeat the call, or cancel the execution.",
        [OperationName::ExecutionCancel],
    )
}

fn explain_connection(
    record: &ExecutionRecord,
    step: &StepSummary,
    need: &ConnectionNeed,
) -> Explained {
    let user = &need.user;
    let description = format!("is waiting for `{user}` to {}", need.describe());
    let link = link_path(record.execution_id);
    with_next_action(
        explain_step(Standing::Connection, step, &description, None, step.due_at),
        &format!("`{user}` must open `{link}` in the console."),
        [],
    )
}

/// Explains what a step is waiting for.
fn explain_step_wait(record: &ExecutionRecord, step: &StepSummary) -> Option<Explained> {
    match step.status {
        _ if let Some(need) = &step.awaited_connection => {
            Some(explain_connection(record, step, need))
        }
        _ if step.awaits_caller == Some(true) => Some(explain_offer(step)),
        StepStatus::Blocked => {
            let approval = step.approval.as_ref()?;
            let description = format!(
                "has been waiting for {}",
                describe_missing_approvals(approval)
            );
            let until = Some(approval.expires_at);
            let asked = explain_step(
                Standing::Approval,
                step,
                &description,
                step.blocked_at,
                until,
            );
            let reason_text = trim_period(&approval.reason);
            let text = match reason_text {
                "" => asked.text,
                reason_text => format!("{}: {reason_text}.", trim_period(&asked.text)),
            };
            let requester = record.actor.as_ref();
            let next = requester.map_or_else(String::new, |actor| {
                format!(" `{}` is the requester and cannot vote.", actor.id)
            });
            let authors = approval.excluded.iter().flatten();
            let next = authors.fold(next, |next, id| {
                format!("{next} `{id}` requested the call or supplied its inputs, and cannot approve it.")
            });
            let too_few = if approval.excluded.is_some() {
                " If too few approvers remain, add an approver, or reject the step and submit a new request \
                 with the correct inputs."
            } else {
                ""
            };
            Some(with_next_action(
                Explained { text, ..asked },
                &format!("Approve or reject the step.{next}{too_few}"),
                [
                    OperationName::ExecutionApprove,
                    OperationName::ExecutionReject,
                ],
            ))
        }
        StepStatus::RetryWait if is_held(record, step) => None,
        StepStatus::RetryWait
            if step.error_code.as_deref() == Some(StepError::NoWorker.as_str()) =>
        {
            let skill = &step.uses.key;
            let description = format!("has been waiting for a `{skill}` worker to connect");
            let explained =
                explain_step(Standing::Worker, step, &description, step.started_at, None);
            let next = "Start the worker. If it is already running, check its log for broker authentication errors.";
            Some(Explained {
                until: step.next_attempt_at,
                ..with_next_action(explained, next, [])
            })
        }
        StepStatus::RetryWait if step.awaits_tool == Some(true) => {
            let reason_text =
                trim_period(step.error_message.as_deref().unwrap_or("it is unavailable"));
            let text = format!("Step `{}` is waiting for its tool: {reason_text}.", step.id);
            Some(Explained {
                step_id: Some(step.id.clone()),
                until: step.next_attempt_at,
                ..build_explanation(Standing::Worker, text)
            })
        }
        StepStatus::RetryWait => explain_retry(step),
        StepStatus::Proposed => {
            let description = "is being evaluated with its resolved inputs";
            Some(explain_step(
                Standing::Working,
                step,
                description,
                None,
                None,
            ))
        }
        StepStatus::Started | StepStatus::Waiting => explain_in_flight(step),
        StepStatus::Pending
        | StepStatus::Permitted
        | StepStatus::Completed
        | StepStatus::Failed
        | StepStatus::Skipped
        | StepStatus::Compensated => None,
    }
}

fn explain_retry(step: &StepSummary) -> Option<Explained> {
    let at = step.next_attempt_at?;
    let code = step.error_code.as_deref().unwrap_or("FAILED");
    let message = step.error_message.as_deref().map(trim_period);
    let reason_text = message.map_or_else(String::new, |message| format!(": {message}"));
    let text = if code == StepError::PollPending.as_str() {
        format!("Step `{}` will poll again at {at}{reason_text}.", step.id)
    } else {
        format!(
            "Step `{}` will be retried at {at} after failing with `{code}`{reason_text}.",
            step.id
        )
    };
    Some(Explained {
        step_id: Some(step.id.clone()),
        until: Some(at),
        ..build_explanation(Standing::Retry, text)
    })
}

fn is_held(record: &ExecutionRecord, step: &StepSummary) -> bool {
    let mut held = record.held.iter().flatten();
    held.any(|held| held.steps.contains(&step.id))
}

/// Explains a step that is running or awaiting completion.
fn explain_in_flight(step: &StepSummary) -> Option<Explained> {
    let since = step.started_at;
    let until = step.due_at;
    match step.status {
        StepStatus::Waiting => Some(with_next_action(
            explain_step(
                Standing::Completion,
                step,
                "was accepted by its worker and has been waiting for its result",
                since,
                until,
            ),
            "The person or system doing the work must report the result.",
            [OperationName::StepReport],
        )),
        StepStatus::Started if let Some(name) = &step.awaited_signal => Some(with_next_action(
            explain_step(
                Standing::Completion,
                step,
                &format!("has been waiting for the signal `{name}`"),
                since,
                until,
            ),
            "Send the signal.",
            [OperationName::ExecutionSignal],
        )),
        StepStatus::Started if step.awaited_answer.is_some() => Some(with_next_action(
            explain_step(
                Standing::Completion,
                step,
                "is waiting for the answer to its tool's question",
                None,
                until,
            ),
            "The requester must answer it.",
            [OperationName::QuestionAnswer],
        )),
        StepStatus::Started if let Some(batch) = &step.batch => Some(explain_step(
            Standing::Working,
            step,
            &format!("is a batch of {}", batch.describe()),
            None,
            None,
        )),
        StepStatus::Started if matches!(step.uses.key.as_str(), "core.wait" | "core.date") => {
            let description = "has been waiting on a timer";
            Some(explain_step(
                Standing::Time,
                step,
                description,
                since,
                until,
            ))
        }
        StepStatus::Started => {
            let description = "has been running";
            Some(explain_step(
                Standing::Working,
                step,
                description,
                since,
                until,
            ))
        }
        StepStatus::Pending
        | StepStatus::Proposed
        | StepStatus::Permitted
        | StepStatus::Blocked
        | StepStatus::RetryWait
        | StepStatus::Completed
        | StepStatus::Failed
        | StepStatus::Skipped
        | StepStatus::Compensated => None,
    }
}

/// Describes the missing approvals and who may give them.
fn describe_missing_approvals(approval: &OpenApproval) -> String {
    let received = u32::try_from(approval.votes.len()).unwrap_or(u32::MAX);
    let missing = approval.quorum.saturating_sub(received);
    let missing = match (missing, received) {
        (1, 0) => "one approval".to_owned(),
        (1, _) => "one more approval".to_owned(),
        (some, 0) => count(some.into(), "approval"),
        (some, _) => format!("{some} more approvals"),
    };
    let name = |eligible: &Eligible| match eligible {
        Eligible::Grant(grant) => format!("anyone with the `{grant}` grant"),
        Eligible::Principal(id) => format!("`{id}`"),
    };
    let deputies = approval.deputies.iter().flatten();
    let deputies =
        deputies.map(|it| format!("{} (from {} until {})", name(&it.who), it.from, it.until));
    let eligible = approval.eligible.iter().map(name).chain(deputies);
    let eligible = eligible.collect::<Vec<_>>().join(" or ");
    format!("{missing} from {eligible}")
}

/// Explains what the services will do next when no external input is needed.
fn explain_next_action(record: &ExecutionRecord) -> Explained {
    let text = match record.status {
        Status::Received | Status::AwaitingDraft | Status::Drafted => "The plan is being compiled.",
        Status::Compiled => "The plan is being evaluated.",
        Status::Verified if record.verdict == Some(Verdict::Blocked) => {
            "The plan is being rejected."
        }
        Status::Verified if record.mode == Some(Mode::Observe) => {
            "The execution is about to finish."
        }
        Status::Verified => "The execution is about to start.",
        Status::Running
        | Status::Blocked
        | Status::Paused
        | Status::Stopping
        | Status::Completed
        | Status::Failed
        | Status::Rejected
        | Status::Corrupt => "The next step is about to start.",
    };
    build_explanation(Standing::Working, text)
}
