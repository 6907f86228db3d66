//! Runs one demo intent to completion: follows the live feed, casts the scripted votes, and narrates the events.

use client::{
    api::{Api, ApiTransport},
    calls,
    context::{AGENT_HOST, Context, DESKTOP_AGENT},
    failure::{Failure, format_findings},
    feed::{CloudEvent, Feed},
    votes,
};
use contracts::{
    event::EventName,
    ids::ExecutionId,
    operations::{
        execution::ExecutionRecord, intent::SubmitOutput, task::OpenOutput, trace::TraceEntry,
    },
    plan::Finding,
    position::Positions,
    registry::OperationName,
};
use serde::Deserialize as _;
use serde_json::{Value, json};
use terminal::screen::{Screen, count, pretty_json, sanitize_text};

use super::script::{Choice, DemoCase, DemoTask, Script};

/// The indentation of text that continues below a label.
const INDENT: &str = "             ";

/// The identities that submit, vote and observe.
pub struct DemoClients {
    submitter: Api,
    approver: Api,
    admin: Api,
    context: Context,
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
            context: context.clone(),
        })
    }
}

pub async fn submit(
    script: &Script,
    case: &DemoCase,
    clients: &DemoClients,
) -> Result<ExecutionId, Failure> {
    submit_as(&clients.submitter, &script.request(case)?).await
}

async fn submit_as(api: &Api, request: &impl serde::Serialize) -> Result<ExecutionId, Failure> {
    let output: SubmitOutput = api.call(OperationName::IntentSubmit, request).await?;
    Ok(output.execution_id)
}

/// Opens a task and makes its first call. Returns the agent's client.
async fn begin_task(
    task: &DemoTask,
    clients: &DemoClients,
    screen: Screen,
) -> Result<Api, Failure> {
    let host = Api::new(&clients.context, AGENT_HOST, ApiTransport::Http)?;
    let input = json!({ "agentId": DESKTOP_AGENT, "request": task.request, "steps": task.steps });
    let opened: OpenOutput = host.call(OperationName::TaskOpen, &input).await?;
    print_labeled(
        screen,
        "task",
        &format!("“{}”", sanitize_text(&task.request)),
    );
    let agent = Api::token_client(&clients.context, &opened.token)?
        .identify()
        .await?;
    let mut step = task.reads.clone();
    step.insert("id".to_owned(), json!("read"));
    let read = json!({ "workspaceId": agent.workspace, "text": "Read the email", "draft": { "steps": [step] } });
    let mut feed = Feed::for_execution(&clients.admin, submit_as(&agent, &read).await?);
    while let Some(event) = feed.next().await? {
        if event.event_name() == Some(EventName::StepCompleted) {
            print_event(screen, &event);
        }
    }
    Ok(agent)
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
    let requester = match &case.task {
        Some(task) => begin_task(task, clients, screen).await?,
        None => clients.submitter.clone(),
    };
    let request = script.request(case)?;
    let text = sanitized(request.get("text"));
    print_labeled(screen, "asked", &format!("“{text}”"));
    let execution = submit_as(&requester, &request).await?;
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
    let entries = calls::trace(
        &clients.admin,
        execution,
        calls::TraceDetail::Events,
        record.position,
    )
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
        let label = screen.bold(&format!("{label:<10}"));
        screen.line(&format!("  {label} {text}"));
    }
}

fn print_event(screen: Screen, event: &CloudEvent) {
    let text = |field: &str| sanitized(event.data.get(field));
    let print = |topic: &str, text: String| print_labeled(screen, topic, &text);
    let step = format!("`{}`", text("stepId"));
    let step_and_reason = format!("{step}: {}", text("reason"));
    match event.event_name() {
        Some(EventName::PlanCompiled) => print_plan(screen, event),
        Some(EventName::PlanVerified) => print_verdict(screen, event),
        Some(EventName::PlanRejected) => {
            print("refused", screen.alert(&text("cause")));
            let findings = array_items(event.data.get("findings")).iter();
            let findings: Vec<Finding> = findings
                .filter_map(|finding| Finding::deserialize(finding).ok())
                .collect();
            for line in format_findings(findings.iter()) {
                print("", line);
            }
        }
        Some(EventName::StepJudged) => {
            let verdict = screen.state(&text("verdict"));
            let tier = screen.state(&text("tier"));
            let line =
                format!("{step} re-evaluated with its actual inputs: {verdict}, risk {tier}");
            print("judged", line);
        }
        Some(EventName::StepBlocked) => print("waits", screen.waiting(&step_and_reason)),
        Some(EventName::StepStarted) => print("runs", step),
        Some(EventName::StepCompleted) => {
            let output = event.data.get("output").unwrap_or(&Value::Null).to_string();
            print("did", format!("{step}: {}", sanitize_text(&output)));
        }
        Some(EventName::StepSkipped) => print("skipped", step_and_reason),
        Some(EventName::StepCompensated) => print("undone", screen.success(&step)),
        Some(EventName::StepFailed) => {
            let is_unknown = event.string_field("outcome") == Some("unknown");
            let prefix = if is_unknown { "outcome unknown; " } else { "" };
            let code = text("errorCode");
            let message = text("errorMessage");
            let description = format!("{step}: {prefix}{code} {message}");
            print("failed", screen.alert(&description));
        }
        // Other events are reported elsewhere or appear only in the trace.
        Some(_) | None => {}
    }
}

fn print_plan(screen: Screen, event: &CloudEvent) {
    let steps = array_items(event.data.get("plan").and_then(|plan| plan.get("steps")));
    let hash = sanitized(event.data.get("deterministicHash"));
    let hash = hash.get(..16).unwrap_or(&hash);
    let number = count(steps.len() as u64, "step");
    print_labeled(screen, "plan", &format!("{number}, hash {hash}"));
    let ids = steps.iter().filter_map(|step| step.get("id")?.as_str());
    let width = column_width(ids);
    for step in steps {
        let [id, uses, action] = ["id", "uses", "action"].map(|name| sanitized(step.get(name)));
        let uses = uses.split('#').next().unwrap_or_default();
        let needs = strings(step.get("needs"));
        let after = if let Some(compensated) = step.get("undoes").and_then(Value::as_str) {
            format!("  compensates {}", sanitize_text(compensated))
        } else if needs.is_empty() {
            String::new()
        } else {
            format!("  after {}", sanitize_text(&needs.join(", ")))
        };
        print_labeled(screen, "", &format!("{id:<width$} {uses}/{action}{after}"));
    }
}

fn print_verdict(screen: Screen, event: &CloudEvent) {
    let verdict = screen.state(&sanitized(event.data.get("verdict")));
    let tier = screen.state(&sanitized(event.data.get("riskTier")));
    print_labeled(screen, "verdict", &format!("{verdict}, risk {tier}"));
    let Some(Value::Object(steps)) = event.data.get("steps") else {
        return;
    };
    let width = column_width(steps.keys().map(String::as_str));
    for (id, step) in steps {
        let id = sanitize_text(id);
        let verdict = screen.state(&sanitized(step.get("verdict")));
        let reasons = sanitize_text(&strings(step.get("reasons")).join("; "));
        print_labeled(screen, "", &format!("{id:<width$} {verdict}: {reasons}"));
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
    let ballot = votes::find(
        &clients.approver,
        execution,
        Some(&planned.step),
        calls::TraceDetail::Payloads,
        position,
    )
    .await?;
    if let Some(details) = &ballot.details {
        let inputs = pretty_json(&details.inputs, INDENT);
        print_labeled(screen, "inputs", inputs.trim_start());
    }
    let note = planned.note.clone();
    let vote_text = format!("by {}: “{note}”", clients.approver.principal);
    match planned.vote {
        Choice::Approve => {
            votes::cast_approval(&clients.approver, &ballot, Some(note), None).await?;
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
    let status = screen.state(record.status.as_str());
    let text = match &record.failure {
        Some(failure) => format!("{status}: {}", sanitize_text(&failure.code)),
        None => status,
    };
    print_labeled(screen, "end", &text);
    let span = entries.first().zip(entries.last());
    let took = span.map_or(0, |(first, last)| last.timestamp.since_ms(first.timestamp));
    let summary = format!(
        "{} in {took} ms, linked in a hash chain",
        count(entries.len() as u64, "event")
    );
    print_labeled(screen, "trace", &summary);
    let names: Vec<_> = entries
        .iter()
        .filter_map(|entry| entry.event.as_deref())
        .collect();
    screen.line(&screen.faint(&wrap_words(&names.join(" → "), 100)));
}

/// Returns the column width needed for these names.
fn column_width<'a>(names: impl Iterator<Item = &'a str>) -> usize {
    names.map(str::len).max().unwrap_or_default()
}

/// Wraps text at spaces into lines of about `width` characters.
fn wrap_words(text: &str, width: usize) -> String {
    let mut lines = Vec::new();
    let mut line = String::new();
    for word in text.split(' ') {
        if line.len() + word.len() > width {
            lines.push(std::mem::take(&mut line));
        } else if !line.is_empty() {
            line.push(' ');
        }
        line.push_str(word);
    }
    lines.push(line);
    INDENT.to_owned() + &lines.join(&format!("\n{INDENT}"))
}

/// Returns a string value that is safe to print, or an empty string for any other value.
fn sanitized(value: Option<&Value>) -> String {
    sanitize_text(value.and_then(Value::as_str).unwrap_or_default())
}

fn strings(value: Option<&Value>) -> Vec<&str> {
    let items = array_items(value).iter();
    items.filter_map(Value::as_str).collect()
}

fn array_items(value: Option<&Value>) -> &[Value] {
    value.and_then(Value::as_array).map_or(&[], Vec::as_slice)
}
