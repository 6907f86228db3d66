//! The decision card of a Slack message. Unlike other notifications, it shows the step's inputs, with secrets masked.
//! It offers approval only if it can show them completely.

use contracts::{
    canonical::decimal,
    event::Event,
    events::executor::StepBlocked,
    operations::approval::{ApprovalImpact, RejectionEffect, RelatedStep},
    operations::similar::{duplicate_headline, rejection_headline},
    operations::summary::CallSummary,
    record::RecordedEvent,
    task::{Derivation, Evidence, InputOrigin, Origin},
    time::Timestamp,
    wording::{count, sanitize_text},
};
use domain::{
    execution::{Block, ExecutionState},
    record::{impact, review::Review},
};
use masking::Secrets;
use serde_json::Value;
use slack::{text::escape, vote::VoteTarget};

use crate::{sources::Sources, text::truncate};

/// Slack's limit for one section is 3,000 characters.
const INPUTS_BYTES_MAX: usize = 2800;

#[derive(Debug, Clone, PartialEq)]
pub struct Card {
    pub target: VoteTarget,
    /// What the call does, with its input values.
    pub title: String,
    /// Labeled paragraphs.
    pub sections: Vec<(&'static str, String)>,
    pub on_rejection: String,
    /// Why the step cannot be approved in Slack.
    pub obstacle: Option<&'static str>,
    /// Whether the projector has compared the request with others.
    pub is_compared: bool,
}

impl Card {
    pub(crate) fn of(
        state: &ExecutionState,
        (block, call): (&Block, &CallSummary),
        sources: &Sources<'_>,
    ) -> Option<Self> {
        let secrets = sources.secrets;
        let catalogue = sources.catalogue;
        let review = Review::of(state, block)?;
        let opened = &block.opened;
        let workspace = &state.workspace;
        let impact = impact::of(state, review.step);
        let masked = |text: &str| masked(secrets, text);
        let mut inputs = review.inputs.clone()?;
        let has_secrets = secrets.mask_data(&mut inputs);
        let inputs = describe_fields(&inputs, "\n");
        let is_batch = review.step.batch.is_some();
        let is_complete = !is_batch && escape(&inputs).len() <= INPUTS_BYTES_MAX;
        let is_allowed = catalogue
            .active_policy(workspace)
            .is_some_and(|it| it.bundle.allows_slack_approval(block.tier));
        let obstacles = [
            (
                !is_allowed,
                "Policy requires the console to approve this step.",
            ),
            (
                is_batch,
                "Review and approve a batch in the console, which marks unusual and repeated items.",
            ),
            (
                catalogue
                    .principals()
                    .is_revoked(workspace, state.requester()),
                "The requester has been revoked. Review the request in the console.",
            ),
            (
                !is_complete,
                "The inputs are too long for Slack. Review and approve them in the console.",
            ),
            (
                has_secrets,
                "Some inputs are masked. Review and approve them in the console.",
            ),
        ];
        let action = catalogue.action(workspace, &review.step.uses, &review.step.action);
        let origins = impact
            .origins
            .iter()
            .flatten()
            .map(|it| format!("{}: {}", truncate(&it.input), describe_origin(it)));
        let hold = state.covering_hold(catalogue, &review.step.uses);
        let mut sections = vec![
            ("Call", call.title.text.clone()),
            ("Uses", call.account.clone().unwrap_or_default()),
            ("Signs of an attack", describe_evidence(&impact)),
            ("Similar requests", describe_comparison(block)),
            (
                "Action",
                action
                    .and_then(|it| it.1.description.as_deref())
                    .map(truncate)
                    .unwrap_or_default(),
            ),
            ("Inputs", if is_complete { inputs } else { String::new() }),
            ("Changed values", describe_changes(&review, secrets)?),
            ("Source of sensitive values", join(origins, "\n")),
            ("Task", describe_task(sources.task, secrets)),
            ("Request", masked(&state.intent.text)),
            (
                "Latest comments",
                join(
                    review
                        .comments
                        .iter()
                        .map(|it| format!("{}: {}", it.by, masked(&it.text))),
                    "\n",
                ),
            ),
            ("Approved so far by", join(block.votes.keys(), ", ")),
            ("Next steps", describe_steps(&impact.next_steps)),
            (
                "On hold",
                join(
                    hold.map(|_| "An approved step waits until an operator lifts the hold."),
                    "",
                ),
            ),
        ];
        sections.retain(|it| !it.1.is_empty());
        Some(Self {
            target: VoteTarget {
                workspace: workspace.clone(),
                execution_id: state.id,
                step_id: opened.step_id.clone(),
                block_id: opened.block_id,
                plan_hash: (!has_secrets).then_some(opened.plan_hash),
                inputs_digest: (!has_secrets).then_some(opened.inputs_digest),
            },
            title: call.title.text.clone(),
            sections,
            is_compared: block.comparison.is_some(),
            on_rejection: describe_rejection(&impact),
            obstacle: obstacles.into_iter().find(|it| it.0).map(|it| it.1),
        })
    }
}

fn describe_comparison(block: &Block) -> String {
    let Some(found) = &block.comparison else {
        return "Could not be checked. Review this request in the console.".to_owned();
    };
    let mut warnings = Vec::new();
    if found.rejection_count > 0 {
        warnings.push(rejection_headline(&count(
            found.rejection_count,
            "similar request",
        )));
    }
    if found.alike_count > 0 {
        warnings.push(duplicate_headline(&count(
            found.alike_count,
            "similar request",
        )));
    }
    if found.sent_count > 0 {
        warnings.push(format!(
            "{} of them already sent to the tool",
            found.sent_count
        ));
    }
    if warnings.is_empty() {
        return String::new();
    }
    format!(
        "Warning: {}. The console has the details.",
        warnings.join(", and ")
    )
}

fn masked(secrets: &Secrets, text: &str) -> String {
    let mut text = text.to_owned();
    secrets.mask_text(&mut text);
    truncate(&text)
}

fn describe_changes(review: &Review<'_>, secrets: &Secrets) -> Option<String> {
    let mut changes = review.changes.clone();
    secrets.mask(&mut changes).ok()?;
    let changes = changes
        .iter()
        .flat_map(|it| it.fields.iter().flatten())
        .map(|it| {
            let [before, after] = [&it.before, &it.after].map(|it| {
                it.as_ref()
                    .map_or_else(|| "not set".to_owned(), describe_value)
            });
            truncate(&format!("{}: {before} → {after}", it.path))
        });
    Some(join(changes, "\n"))
}

/// Shows what the user requested, so that an approver can compare it with the agent's call.
fn describe_task(events: &[RecordedEvent], secrets: &Secrets) -> String {
    let Some(Event::TaskOpened(opened)) = events.first().map(|it| &it.event) else {
        return String::new();
    };
    let latest = events.iter().rev().find_map(|it| {
        let Event::TaskContinued(continued) = &it.event else {
            return None;
        };
        Some(&continued.request)
    });
    let lines = [
        ("End user", opened.end_user.as_ref()),
        ("User's request", Some(&opened.request)),
        ("Latest message", latest),
    ];
    join(
        lines
            .into_iter()
            .filter_map(|(label, text)| Some(format!("{label}: {}", masked(secrets, text?)))),
        "\n",
    )
}

fn describe_fields(inputs: &Value, separator: &str) -> String {
    let Some(fields) = inputs.as_object() else {
        return describe_value(inputs);
    };
    let describe = |(name, value): (&String, _)| {
        let is_plain = name
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || "_-".contains(it));
        let name = if is_plain {
            name.clone()
        } else {
            describe_value(&name.as_str().into())
        };
        format!("{name}: {}", describe_value(value))
    };
    join(fields.iter().map(describe), separator)
}

/// Quotes strings, so that a value cannot pose as further fields.
fn describe_value(value: &Value) -> String {
    match value {
        Value::Object(_) => format!("{{{}}}", describe_fields(value, ", ")),
        Value::Array(items) => format!("[{}]", join(items.iter().map(describe_value), ", ")),
        Value::String(text) if let Some(digits) = decimal::digits(text) => digits.to_owned(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            sanitize_text(&value.to_string())
        }
    }
}

fn describe_evidence(impact: &ApprovalImpact) -> String {
    join(
        impact.evidence.iter().flatten().map(Evidence::describe),
        "\n",
    )
}

const fn describe_origin(value: &InputOrigin) -> &'static str {
    match (value.derived, value.origin) {
        (Some(Derivation::FileName), _) => "a file that the agent wrote",
        _ if value.is_unreadable || value.not_in_schema => "cannot be checked",
        (Some(Derivation::Folder), _) => "a folder in the user's request",
        (Some(Derivation::Site), _) => "a site in the user's request",
        (Some(Derivation::Chosen), _) => "the agent, before it read untrusted content",
        (None, Origin::Request) => "the user's request",
        (None, Origin::Trusted) => "a trusted result",
        (None, Origin::Untrusted) => "untrusted content",
        (None, Origin::Unknown) => "unknown",
    }
}

fn describe_steps(steps: &[RelatedStep]) -> String {
    join(
        steps
            .iter()
            .map(|it| format!("{} ({})", it.step_id, sanitize_text(&it.uses))),
        ", ",
    )
}

fn describe_rejection(impact: &ApprovalImpact) -> String {
    match impact.on_rejection {
        RejectionEffect::DropsItem => {
            "Rejecting drops this item. The rest of its batch continues.".to_owned()
        }
        RejectionEffect::SkipsCompensation => {
            "Rejecting skips this rollback, so the earlier effect remains.".to_owned()
        }
        RejectionEffect::StopsExecution if impact.compensations.is_empty() => {
            "Rejecting stops the whole execution.".to_owned()
        }
        RejectionEffect::StopsExecution => format!(
            "Rejecting stops the whole execution and starts a rollback: {}.",
            describe_steps(&impact.compensations)
        ),
    }
}

/// Describes how an approval request that no longer accepts votes has ended.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "no other event decides a request"
)]
pub fn outcome(blocked: &StepBlocked, later: &[RecordedEvent], now: Timestamp) -> String {
    let mut approvers = Vec::new();
    for recorded in later.iter().take_while(|it| it.time() < blocked.expires_at) {
        match &recorded.event {
            Event::ExecutionApproved(it) if it.block_id == blocked.block_id => {
                approvers.push(&it.by);
                if approvers.len() >= blocked.approval.quorum as usize {
                    return format!(
                        "Approved by {}",
                        join(approvers.iter().map(|it| &it.id), ", ")
                    );
                }
            }
            Event::VoteLapsed(it) if it.block_id == blocked.block_id => {
                approvers.retain(|by| *by.acting_principal() != it.voter);
            }
            Event::ExecutionRejected(it)
                if (it.block_id, &it.step_id) == (blocked.block_id, &blocked.step_id) =>
            {
                return format!("Rejected by {}", it.by.id);
            }
            Event::StepAnswered(it) if it.block_id == blocked.block_id => {
                let verb = if it.confirmed {
                    "Confirmed"
                } else {
                    "Declined"
                };
                return format!("{verb} by the end user");
            }
            Event::StepCorrected(it) if it.step_id == blocked.step_id => {
                return format!("Replaced after a correction by {}", it.by.id);
            }
            Event::CancelRequested(it) => return format!("Cancelled by {}", it.by.id),
            Event::ExecutionStopping(_) | Event::ExecutionFailed(_) => {
                return "The execution has stopped".to_owned();
            }
            _ => {}
        }
    }
    if now >= blocked.expires_at {
        "Expired"
    } else {
        "No longer waiting for approval"
    }
    .to_owned()
}

fn join(items: impl IntoIterator<Item = impl ToString>, separator: &str) -> String {
    items
        .into_iter()
        .map(|it| it.to_string())
        .collect::<Vec<_>>()
        .join(separator)
}
