//! What happened to a call, and who or what decided it.

use std::collections::BTreeSet;

use contracts::{
    batch::ItemRef,
    events::executor::FailureCode,
    facts::{CauseCode, Eligible, StepVerdict},
    ids::PrincipalId,
    operations::{
        execution::{BatchProgress, OpenApproval, StepStatus, StepSummary, Vote},
        summary::Outcome,
    },
    plan::{Mode, Status, Verdict},
    step_error::StepError,
    task::StandingApproval,
    time::Timestamp,
    wording::{count, sanitize_text},
};
use domain::execution::{Block, Step};

use crate::{
    Sources, confirmation,
    decisions::Decision,
    failure, old_wording,
    reason::{self, Reasons},
};

/// How many principals an outcome names.
const NAMES_MAX: usize = 3;

#[derive(Debug)]
pub struct Described {
    pub outcome: Outcome,
    pub text: String,
    pub reasons: Reasons,
    pub decided_by: Option<PrincipalId>,
    pub at: Option<Timestamp>,
}

impl Described {
    pub fn new(outcome: Outcome, text: impl Into<String>, reasons: Reasons) -> Self {
        Self {
            outcome,
            text: text.into(),
            reasons,
            decided_by: None,
            at: None,
        }
    }

    fn decided(
        sources: Sources<'_>,
        (outcome, verb): (Outcome, &str),
        decision: &Decision,
    ) -> Self {
        Self {
            outcome,
            text: format!("{verb} by {}", decision.by),
            reasons: Reasons::quoting(sources, "", decision.reason.as_deref()),
            decided_by: Some(decision.by.clone()),
            at: Some(decision.at),
        }
    }
}

pub fn of(sources: Sources<'_>, step: &StepSummary) -> Described {
    let is_stopped = matches!(step.status, StepStatus::Failed | StepStatus::Skipped);
    let is_confirmed = step.confirmation.as_ref().and_then(|it| it.is_confirmed);
    let mut described = if is_confirmed == Some(false)
        && step.may_have_been_done.is_none()
        && let Some(refusal) = &step.confirmation
    {
        Described::new(
            Outcome::NotRun,
            confirmation::describe_refusal(refusal),
            policy_reasons(sources, step),
        )
    } else if step.may_have_been_done.is_some() {
        unknown(sources, step)
    } else if sources.record.mode == Some(Mode::Observe) {
        previewed(sources, step)
    } else if let Some(approval) = &step.approval {
        let has_question = requests(sources, step).any(|it| it.question.is_some());
        let user = if has_question { "the end user or " } else { "" };
        let text = format!(
            "Waiting for {user}{}",
            describe_missing_votes(sources, approval)
        );
        Described::new(Outcome::Waiting, text, policy_reasons(sources, step))
    } else if step.status == StepStatus::Completed {
        done(sources, step)
    } else if step.status == StepStatus::Compensated {
        Described::new(Outcome::Undone, "Done, then undone", cause_of_stop(sources))
    } else if is_stopped && let Some(rejection) = sources.decisions.rejections.get(&step.id) {
        let mut rejected = Described::decided(sources, (Outcome::Rejected, "Rejected"), rejection);
        rejected.reasons.append(policy_reasons(sources, step));
        rejected
    } else if step.verdict == Some(Verdict::Blocked) {
        denied(sources, step)
    } else if is_stopped {
        stopped(sources, step)
    } else {
        held(sources, step).unwrap_or_else(|| running(sources, step))
    };
    if is_confirmed == Some(true)
        && let Some(confirmed) = step.confirmation.as_ref().map(confirmation::describe)
    {
        described.text = format!("{}, {confirmed}", described.text);
    }
    if let Some(batch) = &step.batch {
        add_items(sources, batch, &mut described);
    }
    described
}

/// Returns the approvers whose votes count for a call: its own, its batch's, or those of a standing approval.
pub fn approvers(sources: Sources<'_>, step: &StepSummary) -> Vec<PrincipalId> {
    let current = requests(sources, step).flat_map(|it| it.votes.values());
    let mut voters: BTreeSet<_> = current.map(|it| it.by.id.clone()).collect();
    let has_run = step.attempts > 0 || step.batch.is_some();
    if has_run && step.approval.is_none() {
        let recorded = &sources.decisions.approvers;
        let started = recorded
            .get(&step.id)
            .or_else(|| recorded.get(step.item_of.as_ref()?));
        voters.extend(started.into_iter().flatten().cloned());
    }
    if voters.is_empty() {
        return standing_approvers(sources, step);
    }
    voters.into_iter().collect()
}

/// Returns the current verdict on a call.
pub fn verdict<'a>(sources: Sources<'a>, step: &StepSummary) -> Option<&'a StepVerdict> {
    domain::record::verdict(sources.state, &step.id)
}

pub fn cancelled(sources: Sources<'_>) -> Option<Described> {
    sources.state.stop_with_code(FailureCode::Cancelled)?;
    let cancellation = sources.decisions.cancellation.as_ref()?;
    let outcome = (Outcome::Cancelled, "Cancelled");
    Some(Described::decided(sources, outcome, cancellation))
}

/// Returns the approval requests of a call, or else those of its batch.
fn requests<'a>(sources: Sources<'a>, step: &StepSummary) -> impl Iterator<Item = &'a Block> {
    let own = sources.state.step(&step.id).filter(|it| it.block.is_some());
    let state = own.or_else(|| sources.state.step(step.item_of.as_ref()?));
    state.into_iter().flat_map(Step::approval_requests)
}

fn standing_approval<'a>(sources: Sources<'a>, step: &StepSummary) -> Option<&'a StandingApproval> {
    let evaluation = sources
        .state
        .step(&step.id)
        .and_then(|it| it.evaluation.as_ref());
    let covered = evaluation.filter(|it| it.event.verdict.verdict == Verdict::Autonomous);
    covered?.event.facts.task.as_ref()?.standing.as_ref()
}

fn standing_approvers(sources: Sources<'_>, step: &StepSummary) -> Vec<PrincipalId> {
    let standing = standing_approval(sources, step);
    let approvers = standing.into_iter().flat_map(|it| &it.approvers);
    approvers.map(|it| it.id.clone()).collect()
}

/// Returns why a call required approval, or else the reasons for its verdict.
fn policy_reasons(sources: Sources<'_>, step: &StepSummary) -> Reasons {
    let recorded = step.reasons.as_deref().unwrap_or_default();
    let own = sources
        .state
        .step(&step.id)
        .and_then(|it| it.block.as_ref());
    let request = own.map(|it| &it.opened.reason);
    let is_denied = step.verdict == Some(Verdict::Blocked);
    let joined = recorded.join("; ");
    // A request can add causes of its own, and a batch has the reasons of each group of items in one text.
    let reasons = match request {
        Some(request) if !is_denied && *request != joined => reason::split(request),
        Some(_) | None if step.batch.is_some() => reason::split(&joined),
        Some(_) | None => recorded.iter().map(String::as_str).collect(),
    };
    let reasons = old_wording::update(sources, reasons);
    let reasons: Vec<_> = reasons.iter().map(|it| reword(sources, step, it)).collect();
    Reasons::recorded(sources, reasons.iter().map(String::as_str))
}

/// Numbers the items of a batch as rows, from 1. Omits the number of a rule that denied the call, which its outcome names.
fn reword(sources: Sources<'_>, step: &StepSummary, reason: &str) -> String {
    if let Some(rule) = denied_by(sources, step)
        && let Some(text) = reason.strip_prefix(&format!("{rule}: "))
    {
        return text.to_owned();
    }
    let row = |name: &str| {
        let item = ItemRef::parse(&name.parse().ok()?)?;
        (item.batch == step.id).then(|| format!("row {}", item.index + 1))
    };
    // Every second piece is a name.
    let pieces = reason
        .split('`')
        .enumerate()
        .map(|(index, piece)| match index % 2 {
            0 => piece.to_owned(),
            _ => row(piece).unwrap_or_else(|| format!("`{piece}`")),
        });
    if step.batch.is_some() {
        pieces.collect()
    } else {
        reason.to_owned()
    }
}

fn unknown(sources: Sources<'_>, step: &StepSummary) -> Described {
    let mut reasons = failure::explain(sources, step);
    let text = match &step.approval {
        Some(approval) => {
            reasons.append(policy_reasons(sources, step));
            let approvers = describe_missing_votes(sources, approval);
            format!("Outcome unknown, repeat is waiting for {approvers}")
        }
        None => "Outcome unknown".to_owned(),
    };
    let voters = approvers(sources, step);
    if step.approval.is_none() && !voters.is_empty() {
        reasons.add_detail(sources, &format!("Approved by {}", list(&voters, "and")));
    }
    Described {
        at: step.may_have_been_done.as_ref().map(|it| it.since),
        ..Described::new(Outcome::Unknown, text, reasons)
    }
}

fn previewed(sources: Sources<'_>, step: &StepSummary) -> Described {
    let text = match step.verdict {
        Some(Verdict::Autonomous) => "Preview: would run automatically",
        Some(Verdict::Assist) => "Preview: would require approval",
        Some(Verdict::Blocked) => "Preview: would be denied",
        None => "Preview",
    };
    Described::new(Outcome::Previewed, text, policy_reasons(sources, step))
}

fn done(sources: Sources<'_>, step: &StepSummary) -> Described {
    let approvers = approvers(sources, step);
    let names = list(&approvers, "and");
    let mut text = if approvers.is_empty() && step.trial.is_some() {
        "Done without approval in trial mode".to_owned()
    } else if step.confirmation.is_some() {
        "Done".to_owned()
    } else if standing_approval(sources, step).is_some_and(StandingApproval::is_confirmation) {
        "Done under an earlier confirmation by the end user".to_owned()
    } else if approvers.is_empty() {
        "Done automatically".to_owned()
    } else if approvers == standing_approvers(sources, step) {
        format!("Done under a standing approval by {names}")
    } else {
        format!("Done, approved by {names}")
    };
    let mut reasons = Reasons::default();
    if step.is_repeated_write() {
        text.push_str(", possibly twice");
        let warning = "It was repeated after an unknown outcome, so it may have taken effect twice";
        reasons = Reasons::quoting(sources, warning, None);
    } else if cancelled(sources).is_some() {
        text.push_str(", despite its cancellation");
        reasons = Reasons::quoting(sources, "It was sent before the cancellation", None);
    }
    if reasons.deciding.is_some() {
        reasons.append(policy_reasons(sources, step));
    } else {
        reasons = policy_reasons(sources, step);
    }
    if let Some(corrected) = &step.corrected {
        text.extend([", corrected by ", corrected.by.as_str()]);
        reasons.add_detail(
            sources,
            &format!("Corrected by {}: {}", corrected.by, corrected.reason),
        );
    }
    if let Some(resolved) = &step.resolved {
        text.extend([", resolved by ", resolved.by.as_str()]);
        reasons.add_detail(
            sources,
            &format!("Resolved by {}: {}", resolved.by, resolved.reason),
        );
    }
    Described {
        decided_by: step.resolved.as_ref().map(|it| it.by.clone()),
        ..Described::new(Outcome::Done, text, reasons)
    }
}

fn denied(sources: Sources<'_>, step: &StepSummary) -> Described {
    let rule = denied_by(sources, step).unwrap_or_else(|| "policy".to_owned());
    let text = format!("Denied by {rule}");
    Described::new(Outcome::Denied, text, policy_reasons(sources, step))
}

/// Names the rule, budget or policy that denied a call, as its author knows it.
fn denied_by(sources: Sources<'_>, step: &StepSummary) -> Option<String> {
    let denial = verdict(sources, step).filter(|it| it.verdict == Verdict::Blocked)?;
    let cause = denial.causes.iter().find_map(|it| match &it.budget {
        Some(name) => Some(format!("the budget {}", sanitize_text(name))),
        None if it.code == CauseCode::RuleDenies => Some(format!("rule {}", it.rule?)),
        None => None,
    });
    cause.or_else(|| denial.denied_by.first().map(|it| name_rule(it)))
}

/// Names a policy by its ID. Before rules version 5, only IDs such as `rule-2.1` identified a rule or a budget.
fn name_rule(id: &str) -> String {
    let is_number = |it: &str| it.parse::<u32>().is_ok();
    let (stem, part) = id.split_once('.').unwrap_or((id, ""));
    match stem.split_once('-') {
        Some(("rule", number)) if is_number(number) => format!("rule {number}"),
        Some(("budget", name)) if is_number(part) => format!("the budget {}", sanitize_text(name)),
        Some(_) | None => format!("the rule {}", sanitize_text(id)),
    }
}

/// Describes a call that ended without completing, although nobody rejected or denied it.
fn stopped(sources: Sources<'_>, step: &StepSummary) -> Described {
    let code = step.error_code.as_deref();
    if code == Some(FailureCode::ApprovalExpired.as_str()) {
        let mut reasons = Reasons::quoting(sources, "No approver decided in time", None);
        reasons.append(policy_reasons(sources, step));
        return Described::new(Outcome::Expired, "Expired without approval", reasons);
    }
    if let Some(cause) = &step.skipped_because {
        let reasons = Reasons::recorded(sources, [cause.as_str()]);
        return Described::new(Outcome::NotRun, "Skipped", reasons);
    }
    if let Some(resolved) = &step.resolved {
        // The step was resumed after its resolution.
        if let Some(cancelled) = cancelled(sources).filter(|it| it.at > Some(resolved.at)) {
            return cancelled;
        }
        let decision = Decision {
            by: resolved.by.clone(),
            at: resolved.at,
            reason: Some(resolved.reason.clone()),
        };
        let outcome = (Outcome::Failed, "Not done, resolved");
        return Described::decided(sources, outcome, &decision);
    }
    if !step.has_own_error()
        && let Some(cancelled) = cancelled(sources)
    {
        return cancelled;
    }
    if let Some(batch) = step.batch.as_ref().filter(|it| it.failed > 0) {
        let mut cause = format!("{} failed", count(batch.failed.into(), "item"));
        let steps = sources.record.steps.iter().flatten();
        let unknown = steps
            .filter(|it| it.item_of.as_ref() == Some(&step.id) && it.may_have_been_done.is_some())
            .count();
        if unknown > 0 {
            cause = format!("{cause}, of which {unknown} may have taken effect");
        }
        return Described::new(
            Outcome::Failed,
            "Failed",
            Reasons::quoting(sources, &cause, None),
        );
    }
    if code.is_some() {
        return Described::new(Outcome::Failed, "Failed", failure::explain(sources, step));
    }
    if sources.is_unchecked(step) {
        let reasons = Reasons::quoting(sources, failure::RESTORED, None);
        return Described::new(Outcome::Unknown, "Outcome unknown", reasons);
    }
    let is_begun = step.batch.as_ref().is_some_and(|it| it.completed > 0);
    let text = if is_begun { "Stopped" } else { "Not run" };
    Described::new(Outcome::NotRun, text, cause_of_stop(sources))
}

/// Explains why the execution stopped, for a call that did not cause it.
fn cause_of_stop(sources: Sources<'_>) -> Reasons {
    let record = sources.record;
    if let Some(cancelled) = cancelled(sources) {
        let mut reasons = Reasons::quoting(sources, &cancelled.text, None);
        reasons.append(cancelled.reasons);
        return reasons;
    }
    let Some(stop) = record.failure.as_ref().or(record.stopping.as_ref()) else {
        return Reasons::default();
    };
    let is = |code: FailureCode| stop.code == code.as_str();
    let cause = if record.status == Status::Rejected || is(FailureCode::PolicyBlocked) {
        "Another call of the request was denied"
    } else if is(FailureCode::ApprovalRejected) {
        "Another call of the request was rejected"
    } else if is(FailureCode::ApprovalExpired) {
        "Another call of the request was not approved in time"
    } else {
        failure::describe_stop(&stop.code).unwrap_or("Another call of the request failed")
    };
    let mut reasons = Reasons::quoting(sources, cause, None);
    if let Some(message) = &stop.message {
        reasons.add_detail(sources, message);
    }
    reasons
}

fn held(sources: Sources<'_>, step: &StepSummary) -> Option<Described> {
    let is_in_flight = matches!(step.status, StepStatus::Started | StepStatus::Waiting);
    if is_in_flight && step.batch.is_none() {
        return None;
    }
    let mut holds = sources.record.held.iter().flatten();
    let (verb, decision) = if let Some(held) = holds.find(|it| it.steps.contains(&step.id)) {
        let decision = Decision {
            by: held.hold.placed_by.clone(),
            at: held.hold.placed_at,
            reason: held.hold.reason.clone(),
        };
        ("Put on hold", decision)
    } else {
        let pause = sources.record.paused.as_ref()?;
        let decision = Decision {
            by: pause.by.clone(),
            at: pause.at,
            reason: pause.reason.clone(),
        };
        ("Paused", decision)
    };
    Some(Described::decided(
        sources,
        (Outcome::Held, verb),
        &decision,
    ))
}

fn running(sources: Sources<'_>, step: &StepSummary) -> Described {
    let error = step.error_code.as_deref().and_then(StepError::parse);
    let confirmation = step.confirmation.as_ref();
    let is_unconfirmed = confirmation.is_some_and(|it| it.is_confirmed.is_none());
    let text = match step.status {
        _ if step.awaits_caller.is_some() => "Allowed, waiting for the agent to run it",
        StepStatus::Started if is_unconfirmed => "Runs if the end user confirms",
        _ if let Some(need) = &step.awaited_connection => &format!(
            "Waiting for {} to {}",
            need.user,
            need.describe().replace('`', "")
        ),
        _ if step.queued.as_ref().is_some_and(|it| it.limit.is_backup()) => {
            "Waiting for the backup"
        }
        _ if step.queued.is_some() => "Queued behind other calls",
        _ if step.awaited_answer.is_some() => "Waiting for the requester's answer",
        _ if step.awaited_signal.is_some() => "Waiting for a signal",
        _ if step.awaits_tool.is_some() || error == Some(StepError::NoWorker) => {
            "Waiting for the tool"
        }
        StepStatus::RetryWait if error == Some(StepError::PollPending) => "Polling",
        StepStatus::RetryWait => "Retrying",
        StepStatus::Waiting => "Waiting for the tool's result",
        StepStatus::Started => "Running",
        StepStatus::Pending
        | StepStatus::Proposed
        | StepStatus::Permitted
        | StepStatus::Blocked
        | StepStatus::Completed
        | StepStatus::Failed
        | StepStatus::Skipped
        | StepStatus::Compensated => "Not started yet",
    };
    let approvers = approvers(sources, step);
    let text = if approvers.is_empty() {
        text.to_owned()
    } else {
        format!("{text}, approved by {}", list(&approvers, "and"))
    };
    let reasons = if step.error_code.is_some() {
        failure::explain(sources, step)
    } else {
        policy_reasons(sources, step)
    };
    Described::new(Outcome::Running, text, reasons)
}

/// States how much of a batch has run, unless it is all or nothing.
fn add_items(sources: Sources<'_>, batch: &BatchProgress, described: &mut Described) {
    if batch.completed > 0 && batch.completed < batch.items {
        described.text = format!(
            "{} ({} of {} done)",
            described.text, batch.completed, batch.items
        );
    }
    for item in &batch.dropped {
        let detail = format!(
            "Item {} was removed by {}: {}",
            item.step_id, item.by, item.reason
        );
        described.reasons.add_detail(sources, &detail);
    }
}

/// Names who can still approve: `ann or bob`, `2 of ann, bob and cat`, `an approver`.
fn describe_missing_votes(sources: Sources<'_>, approval: &OpenApproval) -> String {
    let received = approval.votes.len();
    let missing = (approval.quorum as usize).saturating_sub(received);
    let has_voted = |id| {
        approval
            .votes
            .iter()
            .flat_map(Vote::names)
            .any(|it| it == id)
    };
    let is_excluded = |id| {
        approval.excluded.iter().flatten().any(|it| it == id)
            || sources.record.actor.iter().any(|it| it.is_named(id))
    };
    let mut names = Vec::new();
    let mut is_open = false;
    for eligible in &approval.eligible {
        match eligible {
            Eligible::Principal(id) if has_voted(id) || is_excluded(id) => {}
            Eligible::Principal(id) => names.push(id.to_string()),
            Eligible::Grant(grant) => match grant.strip_prefix(contracts::principal::TEAM_GRANT) {
                Some(team) => names.push(format!("team {}", sanitize_text(team))),
                None => is_open = true,
            },
        }
    }
    match (missing, received) {
        (1, 0) if is_open || names.is_empty() => "an approver".to_owned(),
        (1, _) if is_open || names.is_empty() => "another approver".to_owned(),
        _ if is_open || names.is_empty() => format!("{missing} approvers"),
        (1, _) => list(&names, "or"),
        _ => format!("{missing} of {}", list(&names, "and")),
    }
}

fn list(names: &[impl ToString], conjunction: &str) -> String {
    let mut shown: Vec<_> = names
        .iter()
        .take(NAMES_MAX)
        .map(ToString::to_string)
        .collect();
    if names.len() > NAMES_MAX {
        shown.push(count((names.len() - NAMES_MAX) as u64, "other"));
    }
    match shown.split_last() {
        Some((last, rest)) if !rest.is_empty() => {
            format!("{} {conjunction} {last}", rest.join(", "))
        }
        Some(_) | None => shown.concat(),
    }
}
