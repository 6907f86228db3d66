//! Formats the step that an approver is about to vote on.

use std::collections::BTreeMap;

use client::votes::Ballot;
use contracts::{
    batch::{ItemRef, item_id, item_inputs},
    masked::contains_mask,
    operations::{
        approval::ApprovalSummary,
        execution::{BatchProgress, StepStatus},
        intent::is_confirmation,
    },
};
use host::clock::{Ambient as _, System};
use serde_json::Value;
use terminal::screen::{Screen, pretty_json, single_line_json, truncate_text};

use super::{
    approval::{render_context, render_subject},
    execution::{describe_actor, describe_terms, effect_label},
};

/// How many characters of a skill's pinned digest are shown: enough to distinguish builds of the skill.
const PIN_CHARS: usize = 20;

/// Formats the details of the step being voted on.
pub fn render_ballot(screen: Screen, ballot: &Ballot, listed: Option<&ApprovalSummary>) -> String {
    let Ballot {
        record,
        step,
        approval,
        position: _,
        item: _,
        details: seen,
    } = ballot;
    if is_confirmation(record.channel_key.as_deref(), &step.uses.key)
        && let Some(changes) = seen
            .as_ref()
            .and_then(|it| it.inputs.get("changes")?.as_array())
    {
        let request = screen.labeled("request", record.text.as_deref().unwrap_or_default());
        let changes = changes
            .iter()
            .filter_map(Value::as_str)
            .map(|it| screen.labeled("", it));
        return [request]
            .into_iter()
            .chain(changes)
            .collect::<Vec<_>>()
            .join("\n");
    }
    // The list may be older or newer than the request that the vote applies to.
    let current =
        listed.filter(|it| it.approval.block_id == approval.block_id && ballot.item.is_none());
    let summary = current.and_then(|it| it.summary.as_ref());
    let mut lines = render_subject(screen, summary, record.text.as_deref());
    let mut add_line = |topic: &str, text: String| lines.push(screen.labeled(topic, &text));
    if let Some(actor) = &record.actor {
        add_line("requester", describe_actor(actor));
    }
    add_line(
        "step",
        format!(
            "{}: {}@{}/{}",
            step.id, step.uses.key, step.uses.version, step.action
        ),
    );
    if let Some(reversed) = &step.undoes {
        add_line("rollback", format!("reverses step `{reversed}`"));
    }
    let pin = step.uses.digest.to_string();
    add_line("manifest", truncate_text(&pin, PIN_CHARS));
    if let Some(facts) = seen.as_ref().and_then(|seen| seen.facts.as_ref()) {
        add_line("publisher", facts.publisher.clone());
        add_line("effect", effect_label(facts.effect).to_owned());
    }
    add_line("reason", approval.reason.clone());
    if let Some(tier) = step.tier {
        add_line("risk", tier.as_str().to_owned());
    }
    add_line("plan hash", approval.plan_hash.to_string());
    match seen {
        Some(seen) if let Some(batch) = &approval.batch => {
            lines.extend(item_lines(ballot, batch, &seen.inputs));
        }
        Some(seen) => {
            // Show the inputs in full, without wrapping.
            let inputs = pretty_json(&seen.inputs, &" ".repeat(12));
            lines.push(format!(
                "{} {}",
                screen.bold("inputs     "),
                inputs.trim_start()
            ));
        }
        None => add_line(
            "inputs",
            format!(
                "hidden (requires the `trace.payloads` grant); digest {}",
                approval.inputs_digest
            ),
        ),
    }
    if seen.as_ref().is_some_and(|it| contains_mask(&it.inputs)) {
        lines.push(screen.labeled(
            "masked",
            "the vote covers the masked values too: review them with `execution approve --reveal`",
        ));
    }
    if ballot.item.is_none()
        && let Some(listed) = listed
    {
        lines.extend(render_context(screen, listed, System.now()));
    }
    lines.push(screen.labeled("votes", describe_terms(approval).trim_start()));
    lines.join("\n")
}

/// Formats each item that the vote is about on one line.
fn item_lines<'a>(
    ballot: &'a Ballot,
    batch: &'a BatchProgress,
    inputs: &'a Value,
) -> impl Iterator<Item = String> {
    let items = (0..).zip(item_inputs(inputs)).filter(|(index, inputs)| {
        !inputs.is_null() && ballot.item.as_ref().is_none_or(|it| it.index == *index)
    });
    let listed = ballot
        .record
        .steps
        .iter()
        .flatten()
        .filter(|it| it.item_of.as_ref() == Some(&ballot.step.id) && it.undoes.is_none());
    let corrected: Vec<_> = listed
        .clone()
        .filter(|it| it.corrected.is_some())
        .map(|it| &it.id)
        .collect();
    let statuses: BTreeMap<_, _> = listed
        .filter_map(|it| Some((ItemRef::parse(&it.id)?.index, it.status)))
        .collect();
    items.filter_map(move |(index, inputs)| {
        let id = item_id(&ballot.step.id, index)?;
        let mark = if batch.dropped.iter().any(|it| it.step_id == id) {
            "(dropped) "
        } else if corrected.contains(&&id) {
            "(replaced by a correction, which this vote does not cover) "
        } else {
            match statuses.range(index..).next() {
                // An item that is not listed has completed if a later one is listed.
                Some((next, status)) if *next > index || *status == StepStatus::Completed => {
                    "(completed) "
                }
                Some((_, StepStatus::Failed)) => "(failed) ",
                Some((_, StepStatus::Started | StepStatus::Waiting)) => "(running) ",
                Some(_) | None => "",
            }
        };
        Some(format!(
            "{:<11} {mark}{}",
            id.as_str(),
            single_line_json(inputs)
        ))
    })
}
