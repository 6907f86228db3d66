//! Runs one demo intent to completion: follows the live feed, casts the scripted votes, and narrates the events.

use client::{
    api::{Api, ApiTransport},
    calls,
    context::Context,
    failure::{Failure, format_findings},
    feed::{CloudEvent, Feed},
    votes,
};
use contracts::{
    event::EventName,
    ids::ExecutionId,
    operations::{execution::ExecutionRecord, intent::SubmitOutput, trace::TraceEntry},
    plan::Finding,
    position::Positions,
    registry::OperationName,
};
use serde::Deserialize as _;
use serde_json::Value;
use terminal::screen::{Screen, count, pretty_json, sanitize_text};

use super::script::{Choice, DemoCase, Script};

/// The identities that submit, vote and observe.
pub struct DemoClients {
    submitter: Api,
    approver: Api,
    admin: Api,
}

/// The outcome of an intent.
pub struct IntentOutcome {
    pub record: ExecutionRecord,
    /// The number of votes that were cast.
    pub votes: usize,
}

impl DemoClients {
    pub fn new(context: &Context) -> Result<Self, Failure> {
        Ok(Self {
            submitter: Api::new(context, "submitter", ApiTransport::Http)?,
            approver: Api::new(context, "approver", ApiTransport::Http)?,
            admin: Api::new(context, "admin", ApiTransport::Http)?,
        })
    }
}

pub async fn submit(
    script: &Script,
    case: &DemoCase,
    clients: &DemoClients,
) -> Result<ExecutionId, Failure> {
    let request = script.request(case)?;
    let output: SubmitOutput = clients
        .submitter
        .call(OperationName::IntentSubmit, &request)
        .await?;
    Ok(output.execution_id)
}

/// Follows an execution until a step requires approval. Returns false if the execution finishes first.
pub async fn wait_until_blocked(
    clients: &DemoClients,
    execution: ExecutionId,
) -> Result<bool, Failure> {
    let mut feed = Feed::for_execution(&clients.admin, execution);
    while let Some(event) = feed.next().await? {
        if event.event_name() == Some(EventName::StepBlocked) {
            return Ok(true);
        }
    }
    Ok(false)
}

pub async fn run_intent(
    script: &Script,
    case: &DemoCase,
    clients: &DemoClients,
    screen: Screen,
) -> Result<IntentOutcome, Failure> {
    screen.line(&format!("  {}", screen.faint(&case.story)));
    let request = script.request(case)?;
    let text = request
        .get("text")
        .and_then(Value::as_str)
        .unwrap_or_default();
    print_labeled(screen, "asked", &format!("“{}”", sanitize_text(text)));
    let execution = submit(script, case, clients).await?;
    print_labeled(screen, "execution", &execution.to_string());

    let mut feed = Feed::for_execution(&clients.admin, execution);
    let mut votes = 0;
    while let Some(event) = feed.next().await? {
        print_event(screen, &event);
        if event.event_name() == Some(EventName::StepBlocked)
            && vote_on(case, clients, execution, &event, feed.position(), screen).await?
        {
            votes += 1;
        }
    }
    let record = calls::execution(&clients.admin, execution, feed.position()).await?;
    let entries = calls::trace(&clients.admin, execution, false, record.position)
        .await?
        .entries;
    print_outcome(screen, &record.execution, &entries);
    Ok(IntentOutcome {
        record: record.execution,
        votes,
    })
}

fn print_labeled(screen: Screen, topic: &str, text: &str) {
    if screen.is_json() {
        screen.note(topic, text);
    } else {
        // `topic` appears in the JSON output and must stay stable, so map it to a more readable label for text
        // output.
        let label = match topic {
            "asked" => "request",
            "refused" => "rejected",
            "judged" => "verdict",
            "waits" => "waiting",
            "runs" => "started",
            "did" => "completed",
            "undone" => "reversed",
            "end" => "status",
            other => other,
        };
        screen.line(&format!(
            "  {} {text}",
            screen.bold(&format!("{label:<10}"))
        ));
    }
}

fn print_event(screen: Screen, event: &CloudEvent) {
    let text = |field: &str| sanitize_text(event.string_field(field).unwrap_or_default());
    let step = text("stepId");
    match event.event_name() {
        Some(EventName::PlanCompiled) => print_plan(screen, event),
        Some(EventName::PlanVerified) => print_verdict(screen, event),
        Some(EventName::PlanRejected) => {
            print_labeled(screen, "refused", &screen.alert(&text("cause")));
            let findings = array_items(event.data.get("findings")).iter();
            let findings: Vec<Finding> = findings
                .filter_map(|finding| Finding::deserialize(finding).ok())
                .collect();
            for line in format_findings(findings.iter()) {
                print_labeled(screen, "", &line);
            }
        }
        Some(EventName::StepJudged) => {
            let verdict = screen.state(&text("verdict"));
            let tier = screen.state(&text("tier"));
            let line =
                format!("`{step}` re-evaluated with its actual inputs: {verdict}, risk {tier}");
            print_labeled(screen, "judged", &line);
        }
        Some(EventName::StepBlocked) => {
            print_labeled(
                screen,
                "waits",
                &screen.waiting(&format!("`{step}`: {}", text("reason"))),
            );
        }
        Some(EventName::StepStarted) => print_labeled(screen, "runs", &format!("`{step}`")),
        Some(EventName::StepCompleted) => {
            let output = event.data.get("output").cloned().unwrap_or(Value::Null);
            print_labeled(
                screen,
                "did",
                &format!("`{step}`: {}", sanitize_text(&output.to_string())),
            );
        }
        Some(EventName::StepSkipped) => {
            print_labeled(screen, "skipped", &format!("`{step}`: {}", text("reason")));
        }
        Some(EventName::StepCompensated) => {
            print_labeled(screen, "undone", &screen.success(&format!("`{step}`")));
        }
        Some(EventName::StepFailed) => {
            let prefix = if event.string_field("outcome") == Some("unknown") {
                "outcome unknown; "
            } else {
                ""
            };
            let (code, message) = (text("errorCode"), text("errorMessage"));
            let description = format!("`{step}`: {prefix}{code} {message}");
            print_labeled(screen, "failed", &screen.alert(&description));
        }
        // Other events are reported elsewhere or appear only in the trace.
        Some(_) | None => {}
    }
}

fn print_plan(screen: Screen, event: &CloudEvent) {
    let steps = array_items(event.data.get("plan").and_then(|plan| plan.get("steps")));
    let hash = sanitize_text(event.string_field("deterministicHash").unwrap_or_default());
    let number = count(steps.len() as u64, "step");
    print_labeled(
        screen,
        "plan",
        &format!("{number}, hash {}", hash.get(..16).unwrap_or(&hash)),
    );
    let ids = steps.iter().filter_map(|step| step.get("id")?.as_str());
    let width = column_width(ids);
    for step in steps {
        let field =
            |name| sanitize_text(step.get(name).and_then(Value::as_str).unwrap_or_default());
        let uses = field("uses");
        let uses = uses.split('#').next().unwrap_or_default();
        let needs: Vec<_> = array_items(step.get("needs"))
            .iter()
            .filter_map(Value::as_str)
            .collect();
        let after = if let Some(compensated) = step.get("undoes").and_then(Value::as_str) {
            format!("  compensates {}", sanitize_text(compensated))
        } else if needs.is_empty() {
            String::new()
        } else {
            format!("  after {}", sanitize_text(&needs.join(", ")))
        };
        print_labeled(
            screen,
            "",
            &format!("{:<width$} {uses}/{}{after}", field("id"), field("action")),
        );
    }
}

fn print_verdict(screen: Screen, event: &CloudEvent) {
    let text = |field: &str| sanitize_text(event.string_field(field).unwrap_or_default());
    let verdict = screen.state(&text("verdict"));
    print_labeled(
        screen,
        "verdict",
        &format!("{verdict}, risk {}", screen.state(&text("riskTier"))),
    );
    let Some(Value::Object(steps)) = event.data.get("steps") else {
        return;
    };
    let width = column_width(steps.keys().map(String::as_str));
    for (id, step) in steps {
        let verdict = sanitize_text(
            step.get("verdict")
                .and_then(Value::as_str)
                .unwrap_or_default(),
        );
        let reasons: Vec<_> = array_items(step.get("reasons"))
            .iter()
            .filter_map(Value::as_str)
            .collect();
        let reasons = sanitize_text(&reasons.join("; "));
        print_labeled(
            screen,
            "",
            &format!(
                "{:<width$} {}: {reasons}",
                sanitize_text(id),
                screen.state(&verdict)
            ),
        );
    }
}

/// Casts the scripted vote. If the script has no vote for the step, leaves it pending and returns an error.
async fn vote_on(
    case: &DemoCase,
    clients: &DemoClients,
    execution: ExecutionId,
    event: &CloudEvent,
    position: Option<Positions>,
    screen: Screen,
) -> Result<bool, Failure> {
    let step = event.string_field("stepId").unwrap_or_default();
    let Some(planned) = case.votes.iter().find(|vote| vote.step.as_str() == step) else {
        return Err(Failure::Unsuccessful(format!(
            "`{step}` requires an approval that the demo does not expect"
        )));
    };
    let ballot = votes::find(&clients.approver, execution, Some(&planned.step), position).await?;
    if let Some(details) = &ballot.details {
        print_labeled(
            screen,
            "inputs",
            pretty_json(&details.inputs, "             ").trim_start(),
        );
    }
    let note = planned.note.clone();
    let vote_text = format!("by {}: “{note}”", clients.approver.principal);
    match planned.vote {
        Choice::Approve => {
            votes::cast_approval(&clients.approver, &ballot, Some(note)).await?;
            print_labeled(screen, "approved", &screen.success(&vote_text));
        }
        Choice::Reject => {
            votes::cast_rejection(&clients.approver, &ballot, note).await?;
            print_labeled(screen, "rejected", &screen.alert(&vote_text));
        }
    }
    Ok(true)
}

fn print_outcome(screen: Screen, record: &ExecutionRecord, entries: &[TraceEntry]) {
    let failure = record
        .failure
        .as_ref()
        .map(|failure| format!(": {}", sanitize_text(&failure.code)));
    let text = format!(
        "{}{}",
        screen.state(record.status.as_str()),
        failure.unwrap_or_default()
    );
    print_labeled(screen, "end", &text);
    let took = match (entries.first(), entries.last()) {
        (Some(first), Some(last)) => last.timestamp.since_ms(first.timestamp),
        (Some(_) | None, None) | (None, Some(_)) => 0,
    };
    let summary = format!(
        "{} in {took} ms, linked in a hash chain",
        count(entries.len() as u64, "event")
    );
    print_labeled(screen, "trace", &summary);
    let names: Vec<_> = entries
        .iter()
        .filter_map(|entry| entry.event.as_deref())
        .collect();
    screen.line(&screen.faint(&wrap_words(&names.join(" → "), 100, "             ")));
}

/// Returns the column width needed for these names.
fn column_width<'a>(names: impl Iterator<Item = &'a str>) -> usize {
    names.map(str::len).max().unwrap_or_default()
}

/// Wraps text at spaces into lines of about `width` characters.
fn wrap_words(text: &str, width: usize, indent: &str) -> String {
    let mut lines = vec![String::new()];
    for word in text.split(' ') {
        let full = lines
            .last()
            .is_some_and(|line| line.len() + word.len() > width);
        if full {
            lines.push(String::new());
        }
        if let Some(line) = lines.last_mut() {
            if !line.is_empty() {
                line.push(' ');
            }
            line.push_str(word);
        }
    }
    lines
        .iter()
        .map(|line| format!("{indent}{line}"))
        .collect::<Vec<_>>()
        .join("\n")
}

fn array_items(value: Option<&Value>) -> &[Value] {
    value.and_then(Value::as_array).map_or(&[], Vec::as_slice)
}
