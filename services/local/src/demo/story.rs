//! Runs one demo intent to completion: follows the live feed, casts the scripted votes, and narrates the events.

use client::{
    api::{Api, Over},
    calls,
    context::Context,
    failure::{Failure, found},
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
use terminal::screen::{Screen, count, plain, pretty};

use super::script::{Choice, Scene, Script};

/// The identities that submit, vote and observe.
pub struct Cast {
    submitter: Api,
    approver: Api,
    admin: Api,
}

/// The outcome of an intent.
pub struct Ending {
    pub record: ExecutionRecord,
    /// The number of votes that were cast.
    pub votes: usize,
}

impl Cast {
    pub fn of(context: &Context) -> Result<Self, Failure> {
        Ok(Self {
            submitter: Api::new(context, "submitter", Over::Http)?,
            approver: Api::new(context, "approver", Over::Http)?,
            admin: Api::new(context, "admin", Over::Http)?,
        })
    }
}

pub async fn submit(script: &Script, scene: &Scene, cast: &Cast) -> Result<ExecutionId, Failure> {
    let request = script.request(scene)?;
    let output: SubmitOutput = cast
        .submitter
        .ask(OperationName::IntentSubmit, &request)
        .await?;
    Ok(output.execution_id)
}

/// Follows an execution until a step requires approval. Returns false if the execution finishes first.
pub async fn is_blocked(cast: &Cast, execution: ExecutionId) -> Result<bool, Failure> {
    let mut feed = Feed::of(&cast.admin, execution);
    while let Some(event) = feed.next().await? {
        if event.known() == Some(EventName::StepBlocked) {
            return Ok(true);
        }
    }
    Ok(false)
}

pub async fn tell(
    script: &Script,
    scene: &Scene,
    cast: &Cast,
    screen: Screen,
) -> Result<Ending, Failure> {
    screen.line(&format!("  {}", screen.faint(&scene.story)));
    let request = script.request(scene)?;
    let text = request
        .get("text")
        .and_then(Value::as_str)
        .unwrap_or_default();
    say(screen, "asked", &format!("“{}”", plain(text)));
    let execution = submit(script, scene, cast).await?;
    say(screen, "execution", &execution.to_string());

    let mut feed = Feed::of(&cast.admin, execution);
    let mut votes = 0;
    while let Some(event) = feed.next().await? {
        tell_event(screen, &event);
        if event.known() == Some(EventName::StepBlocked)
            && vote_on(scene, cast, execution, &event, feed.position(), screen).await?
        {
            votes += 1;
        }
    }
    let record = calls::execution(&cast.admin, execution, feed.position()).await?;
    let entries = calls::trace(&cast.admin, execution, false, record.position)
        .await?
        .entries;
    tell_end(screen, &record.execution, &entries);
    Ok(Ending {
        record: record.execution,
        votes,
    })
}

fn say(screen: Screen, topic: &str, text: &str) {
    if screen.is_json() {
        screen.note(topic, text);
    } else {
        // The topics are part of the JSON output, so only their labels differ.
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

fn tell_event(screen: Screen, event: &CloudEvent) {
    let text = |member: &str| plain(event.text(member).unwrap_or_default());
    let step = text("stepId");
    match event.known() {
        Some(EventName::PlanCompiled) => tell_plan(screen, event),
        Some(EventName::PlanVerified) => tell_verdict(screen, event),
        Some(EventName::PlanRejected) => {
            say(screen, "refused", &screen.alert(&text("cause")));
            let findings = list(event.data.get("findings")).iter();
            let findings: Vec<Finding> = findings
                .filter_map(|finding| Finding::deserialize(finding).ok())
                .collect();
            for line in found(findings.iter()) {
                say(screen, "", &line);
            }
        }
        Some(EventName::StepJudged) => {
            let verdict = screen.state(&text("verdict"));
            let tier = screen.state(&text("tier"));
            let line =
                format!("`{step}` re-evaluated with its actual inputs: {verdict}, risk {tier}");
            say(screen, "judged", &line);
        }
        Some(EventName::StepBlocked) => {
            say(
                screen,
                "waits",
                &screen.waiting(&format!("`{step}`: {}", text("reason"))),
            );
        }
        Some(EventName::StepStarted) => say(screen, "runs", &format!("`{step}`")),
        Some(EventName::StepCompleted) => {
            let output = event.data.get("output").cloned().unwrap_or(Value::Null);
            say(
                screen,
                "did",
                &format!("`{step}`: {}", plain(&output.to_string())),
            );
        }
        Some(EventName::StepSkipped) => {
            say(screen, "skipped", &format!("`{step}`: {}", text("reason")));
        }
        Some(EventName::StepCompensated) => {
            say(screen, "undone", &screen.good(&format!("`{step}`")));
        }
        Some(EventName::StepFailed) => {
            let doubt = if event.text("outcome") == Some("unknown") {
                "outcome unknown; "
            } else {
                ""
            };
            let (code, message) = (text("errorCode"), text("errorMessage"));
            let why = format!("`{step}`: {doubt}{code} {message}");
            say(screen, "failed", &screen.alert(&why));
        }
        // Other events are reported elsewhere or appear only in the trace.
        Some(_) | None => {}
    }
}

fn tell_plan(screen: Screen, event: &CloudEvent) {
    let steps = list(event.data.get("plan").and_then(|plan| plan.get("steps")));
    let hash = plain(event.text("deterministicHash").unwrap_or_default());
    let number = count(steps.len() as u64, "step");
    say(
        screen,
        "plan",
        &format!("{number}, hash {}", hash.get(..16).unwrap_or(&hash)),
    );
    let ids = steps.iter().filter_map(|step| step.get("id")?.as_str());
    let width = width(ids);
    for step in steps {
        let member = |name| plain(step.get(name).and_then(Value::as_str).unwrap_or_default());
        let uses = member("uses");
        let uses = uses.split('#').next().unwrap_or_default();
        let needs: Vec<_> = list(step.get("needs"))
            .iter()
            .filter_map(Value::as_str)
            .collect();
        let after = if let Some(undone) = step.get("undoes").and_then(Value::as_str) {
            format!("  compensates {}", plain(undone))
        } else if needs.is_empty() {
            String::new()
        } else {
            format!("  after {}", plain(&needs.join(", ")))
        };
        say(
            screen,
            "",
            &format!(
                "{:<width$} {uses}/{}{after}",
                member("id"),
                member("action")
            ),
        );
    }
}

fn tell_verdict(screen: Screen, event: &CloudEvent) {
    let text = |member: &str| plain(event.text(member).unwrap_or_default());
    let verdict = screen.state(&text("verdict"));
    say(
        screen,
        "verdict",
        &format!("{verdict}, risk {}", screen.state(&text("riskTier"))),
    );
    let Some(Value::Object(steps)) = event.data.get("steps") else {
        return;
    };
    let width = width(steps.keys().map(String::as_str));
    for (id, step) in steps {
        let verdict = plain(
            step.get("verdict")
                .and_then(Value::as_str)
                .unwrap_or_default(),
        );
        let reasons: Vec<_> = list(step.get("reasons"))
            .iter()
            .filter_map(Value::as_str)
            .collect();
        let reasons = plain(&reasons.join("; "));
        say(
            screen,
            "",
            &format!(
                "{:<width$} {}: {reasons}",
                plain(id),
                screen.state(&verdict)
            ),
        );
    }
}

/// Casts the scripted vote. If the script has no vote for the step, leaves it pending and returns an error.
async fn vote_on(
    scene: &Scene,
    cast: &Cast,
    execution: ExecutionId,
    event: &CloudEvent,
    position: Option<Positions>,
    screen: Screen,
) -> Result<bool, Failure> {
    let step = event.text("stepId").unwrap_or_default();
    let Some(planned) = scene.votes.iter().find(|vote| vote.step.as_str() == step) else {
        return Err(Failure::Unsuccessful(format!(
            "`{step}` requires an approval that the demo does not expect"
        )));
    };
    let ballot = votes::find(&cast.approver, execution, Some(&planned.step), position).await?;
    if let Some(seen) = &ballot.seen {
        say(
            screen,
            "inputs",
            pretty(&seen.inputs, "             ").trim_start(),
        );
    }
    let note = planned.note.clone();
    let said = format!("by {}: “{note}”", cast.approver.principal);
    match planned.vote {
        Choice::Approve => {
            votes::cast_for(&cast.approver, &ballot, Some(note)).await?;
            say(screen, "approved", &screen.good(&said));
        }
        Choice::Reject => {
            votes::cast_against(&cast.approver, &ballot, note).await?;
            say(screen, "rejected", &screen.alert(&said));
        }
    }
    Ok(true)
}

fn tell_end(screen: Screen, record: &ExecutionRecord, entries: &[TraceEntry]) {
    let failure = record
        .failure
        .as_ref()
        .map(|failure| format!(": {}", plain(&failure.code)));
    let text = format!(
        "{}{}",
        screen.state(record.status.as_str()),
        failure.unwrap_or_default()
    );
    say(screen, "end", &text);
    let took = match (entries.first(), entries.last()) {
        (Some(first), Some(last)) => last.timestamp.since_ms(first.timestamp),
        (Some(_) | None, None) | (None, Some(_)) => 0,
    };
    let summary = format!(
        "{} in {took} ms, linked in a hash chain",
        count(entries.len() as u64, "event")
    );
    say(screen, "trace", &summary);
    let names: Vec<_> = entries
        .iter()
        .filter_map(|entry| entry.event.as_deref())
        .collect();
    screen.line(&screen.faint(&wrapped(&names.join(" → "), 100, "             ")));
}

/// Returns the column width needed for these names.
fn width<'a>(names: impl Iterator<Item = &'a str>) -> usize {
    names.map(str::len).max().unwrap_or_default()
}

/// Wraps text at spaces into lines of about `width` characters.
fn wrapped(text: &str, width: usize, indent: &str) -> String {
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

fn list(value: Option<&Value>) -> &[Value] {
    value.and_then(Value::as_array).map_or(&[], Vec::as_slice)
}
