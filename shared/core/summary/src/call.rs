//! The summary of one call.

use compiler::binding::{BindingForms, resolve_constants};
use contracts::{
    facts::Amount,
    manifest::{ActionDefinition, Effect},
    operations::{
        execution::StepSummary,
        explanation::Explained,
        intent::is_confirmation,
        summary::{CallSummary, Outcome, PartKind, Sentence, SentencePart},
    },
    wording::count,
};
use domain::execution::EffectiveStep;

use crate::{Sources, next, outcome, question, title, unless_empty};

pub fn summarize(
    sources: Sources<'_>,
    step: &StepSummary,
    explanations: &[Explained],
) -> CallSummary {
    let state = sources.state;
    let action = sources
        .catalogue
        .action(&state.workspace, &step.uses, &step.action);
    let definition = action.map(|it| it.1);
    let effective = state.effective(&step.id);
    let amount = effective.and_then(|it| amount(it, step.approval.is_some()));
    let facts = effective.and_then(EffectiveStep::planned_facts);
    let effect = facts.map(|it| it.effect).or(definition.map(|it| it.effect));
    let title = describe(sources, step, definition, amount.as_ref());
    let described = outcome::of(sources, step);
    let outcome = described.outcome;
    let (reason, details) = described.reasons.into_parts();
    let is_payment = amount.is_some() || effect == Some(Effect::Money);
    let since = match outcome {
        Outcome::Waiting => step.blocked_at,
        Outcome::Running => step.started_at,
        Outcome::Unknown
        | Outcome::Held
        | Outcome::Failed
        | Outcome::Denied
        | Outcome::Rejected
        | Outcome::Expired
        | Outcome::Cancelled
        | Outcome::Undone
        | Outcome::Done
        | Outcome::Previewed
        | Outcome::NotRun => step.ended_at,
    };
    let verdict = outcome::verdict(sources, step);
    let answer = state
        .step(&step.id)
        .and_then(|it| it.block.as_ref()?.answer.as_ref());
    CallSummary {
        question: question::of(sources, step, &title),
        end_user: answer.and_then(|it| it.end_user.clone()),
        target: title::target(&title),
        title,
        outcome,
        outcome_text: described.text,
        account: step
            .connection
            .as_ref()
            .map(contracts::connection::UsedConnection::describe),
        at: described.at.or(since).unwrap_or(sources.record.updated_at),
        step_id: Some(step.id.clone()),
        tool: Some(format!("{}/{}", step.uses.key, step.action)),
        effect,
        amount,
        moved: unless_empty(sources.payments.moved_by(&step.id)),
        values_hidden: None,
        reason,
        details,
        approved_by: unless_empty(outcome::approvers(sources, step)),
        decided_by: described.decided_by,
        denied_by: verdict.and_then(|it| unless_empty(it.denied_by.clone())),
        trial: step.trial,
        confirmation: step.confirmation.clone(),
        next: next::for_call(sources, (step, outcome), is_payment, explanations),
        items: step.batch.as_ref().map(|it| it.items),
        item_of: step.item_of.clone(),
        other_calls: None,
    }
}

/// Returns the amount of a call. For a batch, it is the total of the items that were not dropped, or of those that an open
/// approval request covers.
fn amount(step: EffectiveStep<'_>, is_waiting: bool) -> Option<Amount> {
    match step.state.and_then(|it| it.batch_total([])) {
        Some(total) if !is_waiting => total.amount,
        Some(_) | None => step.amount(),
    }
}

fn describe(
    sources: Sources<'_>,
    step: &StepSummary,
    definition: Option<&ActionDefinition>,
    amount: Option<&Amount>,
) -> Sentence {
    let words = |text: &str| SentencePart::new(PartKind::Text, text);
    if is_confirmation(sources.record.channel_key.as_deref(), &step.uses.key) {
        return Sentence::of([words("Apply an edit of the project file")]);
    }
    let effective = sources.state.effective(&step.id);
    let is_batch = effective.is_some_and(|it| it.planned.batch.is_some());
    // Inputs that depend on other calls are omitted until they are known.
    let inputs = effective.filter(|it| it.planned.batch.is_none()).map(|it| {
        let constants = |_| resolve_constants(BindingForms::All, &it.planned.with);
        it.inputs().unwrap_or_else(constants)
    });
    let call = title::Call {
        skill: &step.uses.key,
        action: &step.action,
        definition,
        inputs: inputs.as_ref(),
    };
    let mut parts = title::Draft::of(call, sources.secrets).finish(amount).parts;
    if step.undoes.is_some() {
        parts.push(words(" (rollback)"));
    }
    if let Some(batch) = &step.batch {
        let dropped = u32::try_from(batch.dropped.len()).unwrap_or(u32::MAX);
        let items = match step.approval {
            Some(_) => batch.remaining,
            None => batch.items.saturating_sub(dropped + batch.skipped),
        };
        parts.push(words(&format!(" ({})", count(items.into(), "item"))));
    } else if is_batch {
        parts.push(words(" (each item of a list)"));
    }
    Sentence::of(parts)
}
