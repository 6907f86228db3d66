//! An execution in sentences: what it waits for, since when, and what would move it. All the words
//! that people read about this are here and in [`outcome`].

use contracts::{
    facts::Eligible,
    hold::{HeldSteps, HoldScope},
    operations::{
        execution::{ExecutionRecord, OpenApproval, StepStatus, StepSummary, WaitingFor},
        explanation::{Explained, Pause, Standing},
    },
    plan::{Mode, Status, Verdict},
    registry::OperationName,
    time::Timestamp,
    wording::{count, plain},
};

mod outcome;

use outcome::{doubt, end, resolved, stopping, unfinished_compensation};

/// The code of a step that no worker has taken.
const NO_WORKER: &str = "NO_WORKER";

/// Explains how an execution stands. What needs somebody most comes first, and there is always one
/// sentence.
pub fn of(record: &ExecutionRecord) -> Vec<Explained> {
    let steps = || record.steps.iter().flatten();
    let mut all: Vec<Explained> = steps().filter_map(|step| doubt(record, step)).collect();
    match record.status {
        Status::Completed | Status::Failed | Status::Rejected | Status::Corrupt => {
            all.push(end(record));
            all.extend(steps().filter_map(|step| unfinished_compensation(record, step)));
        }
        Status::Stopping => {
            all.push(stopping(record));
            all.extend(record.held.iter().flatten().map(held));
            all.extend(steps().filter_map(|step| awaited(record, step)));
        }
        Status::Received
        | Status::AwaitingDraft
        | Status::Drafted
        | Status::Compiled
        | Status::Verified
        | Status::Running
        | Status::Blocked
        | Status::Paused => {
            all.extend(record.paused.as_ref().map(paused));
            all.extend(record.held.iter().flatten().map(held));
            all.extend(waiting(record));
            all.extend(steps().filter_map(|step| awaited(record, step)));
            if all.iter().all(|it| it.kind == Standing::InDoubt) {
                all.push(next_move(record));
            }
        }
    }
    all.extend(steps().filter_map(resolved));
    all.sort_by_key(|it| it.kind);
    all
}

fn say(kind: Standing, text: impl Into<String>) -> Explained {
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

/// Adds what would move it, and the operations that do so.
fn then(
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

/// A sentence about a step, with the time that it has lasted and the time when it ends by itself.
fn of_step(
    kind: Standing,
    step: &StepSummary,
    what: &str,
    since: Option<Timestamp>,
    until: Option<Timestamp>,
) -> Explained {
    Explained {
        step_id: Some(step.id.clone()),
        ..lasting(kind, &format!("Step `{}` {what}", step.id), since, until)
    }
}

fn lasting(
    kind: Standing,
    what: &str,
    since: Option<Timestamp>,
    until: Option<Timestamp>,
) -> Explained {
    let mut text = what.to_owned();
    if let Some(since) = since {
        text = format!("{text} since {since}");
    }
    if let Some(until) = until {
        text = format!("{text} (until {until})");
    }
    Explained {
        since,
        until,
        ..say(kind, format!("{text}."))
    }
}

/// A message without the full stop that it may have.
fn bare(message: &str) -> &str {
    message.trim().trim_end_matches('.')
}

fn paused(Pause { by, at, reason }: &Pause) -> Explained {
    let why = reason.as_deref().map(bare).filter(|why| !why.is_empty());
    let why = why.map_or_else(String::new, |why| format!(": {why}"));
    let explained = Explained {
        since: Some(*at),
        ..say(Standing::Paused, format!("`{by}` paused it at {at}{why}."))
    };
    then(
        explained,
        "Resume it. Until then no step begins, and votes count.",
        [OperationName::ExecutionResume],
    )
}

/// The steps that wait for one hold.
fn held(HeldSteps { hold, steps }: &HeldSteps) -> Explained {
    let (by, at) = (&hold.placed_by, hold.placed_at);
    let what = match &hold.scope {
        HoldScope::All => "Everything new".to_owned(),
        HoldScope::Actor(id) => format!("Everything that `{id}` asks for"),
        HoldScope::Publisher(id) => format!("Every skill of `{}`", plain(id)),
        HoldScope::Skill(key) => format!("Skill `{key}`"),
    };
    let why = hold
        .reason
        .as_deref()
        .map(bare)
        .filter(|why| !why.is_empty());
    let why = why.map_or_else(String::new, |why| format!(": {why}"));
    let explained = Explained {
        since: Some(at),
        step_id: steps.first().filter(|_| steps.len() == 1).cloned(),
        ..say(
            Standing::Held,
            format!("{what} is held since {at} by `{by}`{why}."),
        )
    };
    if hold.everywhere {
        let advice =
            "The hold covers every workspace. An operator of the workspace `global` lifts it.";
        return then(explained, advice, []);
    }
    then(
        explained,
        "Lift the hold. Until then nothing new begins; votes, deadlines and expiries count.",
        [OperationName::HoldLift],
    )
}

/// The waits of an execution as a whole.
fn waiting(record: &ExecutionRecord) -> Option<Explained> {
    let waits = |kind| record.waiting_for.iter().flatten().any(|it| *it == kind);
    let (since, until) = (Some(record.updated_at), record.due_at);
    if waits(WaitingFor::Draft) {
        let what = "It waits for an outside planner's draft of its plan";
        Some(then(
            lasting(Standing::Draft, what, since, until),
            "Offer a draft.",
            [OperationName::PlanCompile],
        ))
    } else if waits(WaitingFor::Start) {
        let what = "It waits to be started by hand";
        Some(then(
            lasting(Standing::Start, what, since, until),
            "Start it, or cancel it.",
            [
                OperationName::ExecutionStart,
                OperationName::ExecutionCancel,
            ],
        ))
    } else if waits(WaitingFor::Resume) && record.paused.is_none() {
        // Records of long histories that an earlier version stored do not say who paused them.
        let explained = say(Standing::Paused, "It is paused.");
        Some(then(
            explained,
            "Resume it.",
            [OperationName::ExecutionResume],
        ))
    } else {
        None
    }
}

/// The wait of a step.
fn awaited(record: &ExecutionRecord, step: &StepSummary) -> Option<Explained> {
    match step.status {
        StepStatus::Blocked => {
            let approval = step.approval.as_ref()?;
            let what = format!("waits for {}", votes(approval));
            let until = Some(approval.expires_at);
            let asked = of_step(Standing::Approval, step, &what, step.blocked_at, until);
            let why = bare(&approval.reason);
            let text = match why {
                "" => asked.text,
                why => format!("{}: {why}.", bare(&asked.text)),
            };
            let requester = record.actor.as_ref();
            let next = requester.map_or_else(String::new, |actor| {
                format!(" `{}` asked for it, and has no vote.", actor.id)
            });
            let authors = approval.excluded.iter().flatten();
            let next = authors.fold(next, |next, id| {
                format!("{next} `{id}` changed its inputs, and cannot approve it.")
            });
            let too_few = if approval.excluded.is_some() {
                " If too few approvers remain, add an approver, or reject it and submit the right inputs as a new request."
            } else {
                ""
            };
            Some(then(
                Explained { text, ..asked },
                &format!("Approve or reject it.{next}{too_few}"),
                [
                    OperationName::ExecutionApprove,
                    OperationName::ExecutionReject,
                ],
            ))
        }
        StepStatus::RetryWait if is_held(record, step) => None,
        StepStatus::RetryWait if step.error_code.as_deref() == Some(NO_WORKER) => {
            let skill = &step.uses.key;
            let what = format!("waits for a worker that serves `{skill}`");
            let explained = of_step(Standing::Worker, step, &what, step.started_at, None);
            let next = "Start the worker; if it runs, its log says whether the broker lets it in.";
            Some(Explained {
                until: step.next_attempt_at,
                ..then(explained, next, [])
            })
        }
        StepStatus::RetryWait if step.awaits_tool == Some(true) => {
            let why = bare(step.error_message.as_deref().unwrap_or("it is unavailable"));
            let text = format!("Step `{}` waits for its tool: {why}.", step.id);
            Some(Explained {
                step_id: Some(step.id.clone()),
                until: step.next_attempt_at,
                ..say(Standing::Worker, text)
            })
        }
        StepStatus::RetryWait => {
            let at = step.next_attempt_at?;
            let code = step.error_code.as_deref().unwrap_or("FAILED");
            let message = step.error_message.as_deref().map(bare);
            let why = message.map_or_else(String::new, |message| format!(": {message}"));
            let text = format!(
                "Step `{}` is tried again at {at}, after `{code}`{why}.",
                step.id
            );
            Some(Explained {
                step_id: Some(step.id.clone()),
                until: Some(at),
                ..say(Standing::Retry, text)
            })
        }
        StepStatus::Proposed => {
            let what = "is being judged with its inputs";
            Some(of_step(Standing::Working, step, what, None, None))
        }
        StepStatus::Started | StepStatus::Waiting => under_way(step),
        StepStatus::Pending
        | StepStatus::Permitted
        | StepStatus::Completed
        | StepStatus::Failed
        | StepStatus::Skipped
        | StepStatus::Compensated => None,
    }
}

fn is_held(record: &ExecutionRecord, step: &StepSummary) -> bool {
    let mut held = record.held.iter().flatten();
    held.any(|held| held.steps.contains(&step.id))
}

/// A step whose end is awaited.
fn under_way(step: &StepSummary) -> Option<Explained> {
    let (since, until) = (step.started_at, step.due_at);
    match step.status {
        StepStatus::Waiting => Some(then(
            of_step(
                Standing::Completion,
                step,
                "was accepted by its worker, and waits for a report of its end",
                since,
                until,
            ),
            "Whoever works on it reports its end.",
            [OperationName::StepReport],
        )),
        StepStatus::Started if let Some(name) = &step.awaited_signal => Some(then(
            of_step(
                Standing::Completion,
                step,
                &format!("waits for the signal `{name}`"),
                since,
                until,
            ),
            "Send the signal.",
            [OperationName::ExecutionSignal],
        )),
        StepStatus::Started if step.uses.key.as_str() == "core.wait" => {
            let what = "lets time pass";
            Some(of_step(Standing::Time, step, what, since, until))
        }
        StepStatus::Started => {
            let what = "is under way";
            Some(of_step(Standing::Working, step, what, since, until))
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

/// The votes that are missing, and the people who may give them.
fn votes(approval: &OpenApproval) -> String {
    let given = u32::try_from(approval.votes.len()).unwrap_or(u32::MAX);
    let missing = approval.quorum.saturating_sub(given);
    let missing = match (missing, given) {
        (1, 0) => "one approval".to_owned(),
        (1, _) => "one more approval".to_owned(),
        (some, 0) => count(some.into(), "approval"),
        (some, _) => format!("{some} more approvals"),
    };
    let name = |eligible: &Eligible| match eligible {
        Eligible::Grant(grant) => format!("someone who holds `{grant}`"),
        Eligible::Principal(id) => format!("`{id}`"),
    };
    let deputies = approval.deputies.iter().flatten();
    let deputies =
        deputies.map(|it| format!("{} (from {} until {})", name(&it.who), it.from, it.until));
    let eligible = approval.eligible.iter().map(name).chain(deputies);
    let eligible = eligible.collect::<Vec<_>>().join(" or ");
    format!("{missing} by {eligible}")
}

/// The move of the services, if nothing from outside is awaited.
fn next_move(record: &ExecutionRecord) -> Explained {
    let text = match record.status {
        Status::Received | Status::AwaitingDraft | Status::Drafted => "Its plan is being made.",
        Status::Compiled => "Its plan is being judged.",
        Status::Verified if record.verdict == Some(Verdict::Blocked) => {
            "Its plan is being refused."
        }
        Status::Verified if record.mode == Some(Mode::Observe) => "It is about to end.",
        Status::Verified => "It is about to run.",
        Status::Running
        | Status::Blocked
        | Status::Paused
        | Status::Stopping
        | Status::Completed
        | Status::Failed
        | Status::Rejected
        | Status::Corrupt => "Its next step is about to begin.",
    };
    say(Standing::Working, text)
}
