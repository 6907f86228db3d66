//! Notifications about approval requests.

use contracts::{
    event::Event,
    events::executor::StepBlocked,
    notice::Trigger,
    operations::{approval::InputChange, summary::CallSummary},
    record::RecordedEvent,
    wording::{count, format_money},
};
use domain::{
    execution::{Block, ExecutionState},
    record::{
        impact, open_approvals,
        review::{Review, approval_ends_at},
    },
};
use summary::{
    Summaries,
    title::{Call, Draft},
};

use super::{Notice, public_title};
use crate::{
    card::{self, Card},
    destinations::ValidatedDestination,
    lists,
    sources::Sources,
};

pub(super) fn compose(
    sources: &Sources<'_>,
    blocked: &StepBlocked,
    state: &ExecutionState,
) -> Option<Notice> {
    let Sources {
        trigger,
        event,
        history,
        destination,
        is_update,
        now,
        ..
    } = *sources;
    let (earlier, later) =
        history.split_at(history.partition_point(|it| it.version() <= event.version()));
    // Programs that receive webhooks expect one for each step.
    let requests = if is_update || matches!(destination, ValidatedDestination::Webhook(_)) {
        let open = open_approvals(state).remove(&blocked.step_id);
        Vec::from_iter(
            open.filter(|it| it.opened.block_id == blocked.block_id && now < blocked.expires_at),
        )
    } else {
        lists::reported_by(blocked, later, state, now)
    };
    match *requests {
        [] if is_update => {
            // A correction may have changed the step since. A batch keeps its list, but may have dropped items.
            let is_drop = |it: &RecordedEvent| matches!(&it.event, Event::ExecutionRejected(vote) if vote.block_id == blocked.block_id && vote.step_id != blocked.step_id);
            let drops = later.iter().rposition(is_drop).map_or(0, |it| it + 1);
            let original = sources.summaries(history.get(..earlier.len() + drops)?)?;
            let mut outcome = card::outcome(blocked, later, now);
            let approved = state.effective(&blocked.step_id).filter(|it| {
                it.state.is_some_and(|step| {
                    step.is_waiting_to_start() && step.block.as_ref().is_some_and(Block::has_quorum)
                })
            });
            if approved.is_some_and(|it| {
                state
                    .covering_hold(sources.catalogue, &it.planned.uses)
                    .is_some()
            }) {
                outcome.push_str(" during a hold");
            }
            Some(decided(state, blocked, &original, &outcome))
        }
        [] => None,
        [block] => {
            // Only the message of the request itself is updated later.
            let has_card = block.opened.block_id == blocked.block_id
                && matches!(destination, ValidatedDestination::SlackApp(app) if app.workspaces.contains(&state.workspace));
            let summaries = sources.summaries(history)?;
            let call = summaries.call(&block.opened.step_id)?;
            let card = has_card
                .then(|| Card::of(state, (block, call), sources))
                .flatten();
            Some(Notice {
                card,
                ..pending(trigger, state, (block, call))?
            })
        }
        _ => pending_list(sources, state, &requests),
    }
}

fn decided(
    state: &ExecutionState,
    blocked: &StepBlocked,
    original: &Summaries,
    outcome: &str,
) -> Notice {
    let description = original.call(&blocked.step_id).map(public_title);
    let title = format!(
        "{outcome}: {}",
        description.unwrap_or_else(|| format!("step `{}`", blocked.step_id))
    );
    Notice {
        requested_by: Some(state.requester().id.clone()),
        execution_id: Some(state.id),
        step_id: Some(blocked.step_id.clone()),
        ..Notice::new(&state.workspace, blocked.blocked_at, title, "")
    }
}

fn pending_list(
    sources: &Sources<'_>,
    state: &ExecutionState,
    requests: &[&Block],
) -> Option<Notice> {
    let riskiest = requests.iter().max_by_key(|it| it.tier)?;
    let blocked = &riskiest.opened;
    let step = state.effective(&riskiest.opened.step_id)?.planned;
    let action = sources
        .catalogue
        .action(&state.workspace, &step.uses, &step.action);
    let call = Call {
        skill: &step.uses.key,
        action: &step.action,
        definition: action.map(|it| it.1),
        inputs: None,
    };
    let description = format!(
        "{} ({})",
        Draft::of(call, sources.secrets).finish(None).text,
        lists::describe(state, requests)
    );
    Some(Notice {
        requested_by: Some(state.requester().id.clone()),
        expires_at: requests
            .iter()
            .map(|it| approval_ends_at(state, &it.opened))
            .min(),
        execution_id: Some(state.id),
        risk_tier: Some(riskiest.tier),
        skill: Some(step.uses.key.clone()),
        action: Some(step.action.clone()),
        ..Notice::new(
            &state.workspace,
            blocked.blocked_at,
            flagged(
                title(sources.trigger, &description, "approval"),
                state,
                requests,
            ),
            &format!("for step `{}` alone: {}", step.id, blocked.reason),
        )
    })
}

fn pending(
    trigger: Trigger,
    state: &ExecutionState,
    (block, call): (&Block, &CallSummary),
) -> Option<Notice> {
    let workspace = &state.workspace;
    let blocked = &block.opened;
    let review = Review::of(state, block)?;
    let missing = u64::from(blocked.approval.quorum).saturating_sub(block.votes.len() as u64);
    let title = title(trigger, &public_title(call), &count(missing, "vote"));
    let title = flagged(title, state, &[block]);
    let amount_text = review.amount.as_ref().map(format_money);
    Some(Notice {
        requested_by: Some(state.intent.actor.id.clone()),
        expires_at: Some(approval_ends_at(state, blocked)),
        execution_id: Some(blocked.execution_id),
        step_id: Some(blocked.step_id.clone()),
        block_id: Some(blocked.block_id),
        skill: Some(review.step.uses.key.clone()),
        action: Some(review.step.action.clone()),
        amount: review.amount,
        amount_text,
        risk_tier: Some(block.tier),
        changes: review.changes.into_iter().map(without_values).collect(),
        earlier_effects: review.earlier_effects,
        comment_count: Some(review.comment_count).filter(|it| *it > 0),
        ..Notice::new(workspace, blocked.blocked_at, title, &blocked.reason)
    })
}

fn title(trigger: Trigger, description: &str, missing: &str) -> String {
    match trigger {
        Trigger::ApprovalExpires => format!("Expiring soon: {description} still needs {missing}"),
        Trigger::ApprovalEscalated => format!("Escalated: {description} still needs {missing}"),
        Trigger::ApprovalWaits | Trigger::ExecutionFailed | Trigger::IncidentRaised => {
            format!("{description} needs {missing}")
        }
    }
}

/// Starts a title with the strongest sign of an attack in any of the requests.
fn flagged(title: String, state: &ExecutionState, requests: &[&Block]) -> String {
    let kinds = requests.iter().filter_map(|block| {
        let step = state.effective(&block.opened.step_id)?;
        Some(impact::evidence(step.facts()?).first()?.kind)
    });
    match kinds.min() {
        Some(kind) => format!("⚠ {}: {title}", kind.label()),
        None => title,
    }
}

fn without_values(mut change: InputChange) -> InputChange {
    change.reason = None;
    for field in change.fields.iter_mut().flatten() {
        field.before = None;
        field.after = None;
    }
    change
}
