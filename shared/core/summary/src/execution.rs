//! The summary of an execution: its most important call, with the outcome of the whole.

use std::cmp::Reverse;

use contracts::{
    manifest::Effect,
    operations::{
        execution::StepSummary,
        explanation::{Explained, Standing},
        intent::called_action,
        summary::{CallSummary, Outcome, PartKind, Sentence, SentencePart},
    },
    plan::{Finding, Status},
    wording::count,
};
use domain::execution::planning::MESSAGE_DENIED;

use crate::{
    Sources, next,
    outcome::{self, Described},
    reason::Reasons,
    unless_empty,
};

pub fn summarize(
    sources: Sources<'_>,
    calls: &[CallSummary],
    explanations: &[Explained],
) -> CallSummary {
    let record = sources.record;
    // An item stands for the execution only if it needs someone's attention.
    let candidates = calls
        .iter()
        .filter(|it| it.item_of.is_none() || it.outcome <= Outcome::Held);
    let Some(call) = candidates.min_by_key(|it| rank(record.status, it)) else {
        return without_plan(sources, explanations);
    };
    let planned = calls.iter().filter(|it| it.item_of.is_none());
    let others = planned.count().saturating_sub(1);
    let mut summary = CallSummary {
        moved: unless_empty(sources.payments.moved()),
        other_calls: u32::try_from(others).ok().filter(|it| *it > 0),
        item_of: None,
        ..call.clone()
    };
    let is_overridden = matches!(
        call.outcome,
        Outcome::Done | Outcome::Undone | Outcome::NotRun
    );
    let unreached = count_unreached(sources, calls);
    let has_started = record.status == Status::Running;
    if let Some(start) = explanations.iter().find(|it| it.kind == Standing::Start) {
        "Waiting to be started".clone_into(&mut summary.outcome_text);
        summary.next = next::of_explanation(sources, start);
    } else if has_started && others > 0 && call.outcome == Outcome::Running && call.next.is_none() {
        "Running".clone_into(&mut summary.outcome_text);
    } else if is_overridden
        && others > 0
        && let Some(cancelled) = outcome::cancelled(sources)
    {
        replace_outcome(&mut summary, cancelled);
    } else if call.outcome == Outcome::Done && unreached > 0 {
        summary.outcome = Outcome::Failed;
        summary.outcome_text = format!("Stopped, {} not run", count(unreached, "call"));
    }
    let failed = calls
        .iter()
        .filter(|it| it.item_of.is_none() && it.outcome == Outcome::Failed);
    let failed = failed.count() as u64;
    if failed > 0 && is_overridden && record.status == Status::Completed {
        summary.outcome_text = format!(
            "{} ({} failed)",
            summary.outcome_text,
            count(failed, "other call")
        );
    }
    // A call can be rejected or cancelled while other calls have left something to do.
    let has_remains = record.unfinished_compensations.is_some()
        || (others > 0 && sources.steps().any(StepSummary::has_lasting_effect));
    if summary.next.is_none() && has_remains {
        let failed = explanations.iter().rfind(|it| it.kind == Standing::Failed);
        summary.next = failed.and_then(|it| next::of_explanation(sources, it));
    }
    summary
}

/// Counts the calls that a failed execution still had to make.
fn count_unreached(sources: Sources<'_>, calls: &[CallSummary]) -> u64 {
    let is_unreached = |step: &&StepSummary| {
        let is_not_run = |it: &CallSummary| {
            it.step_id.as_ref() == Some(&step.id) && it.outcome == Outcome::NotRun
        };
        step.item_of.is_none() && step.skipped_because.is_none() && calls.iter().any(is_not_run)
    };
    if sources.record.status != Status::Failed {
        return 0;
    }
    sources.steps().filter(is_unreached).count() as u64
}

/// Orders calls by how well they represent their execution: by outcome, then by the size of their effect.
fn rank(status: Status, call: &CallSummary) -> impl Ord {
    (
        is_passed_over(status, call),
        call.outcome,
        Reverse(call.denied_by.is_some() || call.next.is_some()),
        Reverse(call.amount.as_ref().map(|it| it.minor)),
        Reverse(call.approved_by.is_some()),
        Reverse(call.effect.unwrap_or(Effect::Read)),
    )
}

/// Returns whether a call ended badly without ending its execution.
fn is_passed_over(status: Status, call: &CallSummary) -> bool {
    (Outcome::Failed..=Outcome::Cancelled).contains(&call.outcome)
        && !matches!(status, Status::Stopping | Status::Failed | Status::Rejected)
}

fn without_plan(sources: Sources<'_>, explanations: &[Explained]) -> CallSummary {
    let record = sources.record;
    let tool = record.text.as_deref().and_then(called_action);
    let action = tool.and_then(|it| {
        it.split_once('/')?
            .1
            .parse::<contracts::ids::ActionName>()
            .ok()
    });
    let mut findings = record.findings.iter().flatten();
    let is_denied_message = findings.any(|it| it.code == MESSAGE_DENIED);
    // The name is the requester's claim, because no plan confirms it.
    let title = match &action {
        Some(name) => vec![
            SentencePart::new(PartKind::Text, "Request to "),
            SentencePart::new(
                PartKind::Value,
                sources.masked(&contracts::wording::words(name.as_str()).join(" ")),
            ),
        ],
        None if is_denied_message => {
            let text = sources.masked(record.text.as_deref().unwrap_or_default());
            vec![SentencePart::new(PartKind::Value, text)]
        }
        None => vec![SentencePart::new(PartKind::Text, "Request without a plan")],
    };
    let described = outcome::cancelled(sources).unwrap_or_else(|| match &record.failure {
        Some(failure) => {
            let mut findings: Vec<_> = record
                .findings
                .iter()
                .flatten()
                .map(describe_finding)
                .collect();
            if findings.is_empty() {
                findings.extend(failure.message.clone());
            }
            let reasons = findings.iter().map(String::as_str);
            Described::new(
                Outcome::NotRun,
                "Not run",
                Reasons::recorded(sources, reasons),
            )
        }
        None => Described::new(Outcome::Running, "Waiting for a plan", Reasons::default()),
    });
    let next = if described.outcome == Outcome::Cancelled {
        None
    } else {
        explanations.first()
    };
    let mut summary = CallSummary {
        title: Sentence::of(title),
        outcome: described.outcome,
        outcome_text: String::new(),
        at: record.updated_at,
        step_id: None,
        tool: None,
        effect: None,
        amount: None,
        moved: None,
        target: None,
        values_hidden: None,
        reason: None,
        details: None,
        approved_by: None,
        decided_by: None,
        denied_by: None,
        trial: None,
        confirmation: None,
        question: None,
        end_user: None,
        account: None,
        next: next.and_then(|it| next::of_explanation(sources, it)),
        items: None,
        item_of: None,
        other_calls: None,
    };
    replace_outcome(&mut summary, described);
    summary
}

fn describe_finding(finding: &Finding) -> String {
    let message = &finding.message;
    match finding.path.split_once("/with/") {
        Some((_, input)) => format!(
            "the input {} is invalid: {message}",
            input.replace('/', ".")
        ),
        None if finding.code == MESSAGE_DENIED => format!("it was not accepted: {message}"),
        None => format!("the request is invalid: {message}"),
    }
}

fn replace_outcome(summary: &mut CallSummary, described: Described) {
    summary.outcome = described.outcome;
    summary.outcome_text = described.text;
    summary.decided_by = described.decided_by;
    summary.at = described.at.unwrap_or(summary.at);
    (summary.reason, summary.details) = described.reasons.into_parts();
}
