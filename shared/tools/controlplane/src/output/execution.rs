//! Text that describes the steps and approvals of an execution.

use contracts::{
    facts::{Actor, Eligible},
    manifest::Effect,
    operations::execution::{ExecutionRecord, OpenApproval},
};
use terminal::screen::{count, sanitize_text};

/// Returns warnings about steps with an unknown outcome. They must be shown before anything else.
pub fn unknown_outcome_warnings(record: &ExecutionRecord) -> impl Iterator<Item = String> {
    let steps = record.steps.iter().flatten();
    steps.filter_map(|step| {
        let unknown_outcome = step.may_have_been_done.as_ref()?;
        let message = sanitize_text(&unknown_outcome.message);
        Some(format!(
            "step `{}` {message}, since {}",
            step.id, unknown_outcome.since
        ))
    })
}

/// Formats the terms of an approval: eligible approvers, quorum and expiry.
pub fn describe_terms(approval: &OpenApproval) -> String {
    let name = |eligible: &Eligible| match eligible {
        Eligible::Grant(grant) => format!("anyone with `{grant}`"),
        Eligible::Principal(id) => id.to_string(),
    };
    let deputies = approval.deputies.iter().flatten();
    let deputies =
        deputies.map(|it| format!("{} (from {} until {})", name(&it.who), it.from, it.until));
    let eligible: Vec<_> = approval.eligible.iter().map(name).chain(deputies).collect();
    format!(
        "  {} of {} so far; approvers: {}, excluding the requester; expires at {}",
        approval.votes.len(),
        count(approval.quorum.into(), "vote"),
        eligible.join(", "),
        approval.expires_at
    )
}

/// Formats an actor's ID, followed by the principal that acted on the actor's behalf, if any.
pub fn describe_actor(actor: &Actor) -> String {
    match (&actor.via, &actor.client) {
        (Some(via), _) => format!("{} (via {via})", actor.id),
        (None, Some(client)) => format!("{} (via the agent {client})", actor.id),
        (None, None) => actor.id.to_string(),
    }
}

pub fn effect_label(effect: Effect) -> &'static str {
    match effect {
        Effect::Read => "read",
        Effect::Write => "write",
        Effect::External => "external",
        Effect::Money => "money",
        Effect::Irreversible => "irreversible",
    }
}
