//! Renders the response tables as Markdown and as JSON.

use std::fmt::Write as _;

use contracts::{plan::Status, problem::Code, registry::OperationName};
use serde_json::{Value, json};

use super::requests::Response;

/// The responses of one operation: one column per request variant, one row per state.
pub struct Section {
    pub operation: OperationName,
    pub labels: Vec<&'static str>,
    pub lines: Vec<(&'static str, Vec<Response>)>,
}

const HEAD: &str = "\
# Command responses by execution state

This page lists the response to each command in each state of an execution. Each section covers one
command. A row lists the states that produce the same responses, and a column is one variant of the
request.

| Cell | Meaning |
| --- | --- |
| An event type in bold | The command appends that event to the log. |
| same response | The result is already recorded. The command returns it and appends nothing. |
| waits for a service | The command appends nothing, and waits for that service to record the result. |
| An HTTP status and an error code | The command is rejected. |
| – | The request is impossible in this state: there is no such mode, run, earlier draft, earlier vote or plan to refer to. |

A successful command returns status 200, or 201 for the submission that creates the execution. For
`plan.compile`, `plan.verify` and `execution.start`, another service records the result. These
commands wait for that result and return it, even if they append an event themselves. If that takes
more than ten seconds, they return 504 `OUTCOME_PENDING`.

Commands are idempotent. After a command has appended an event, repeating it returns the same
response, waits, or is rejected. It does not append the event again.

In the tables, `a` is the step that is voted on, and step `b` runs after it. “Stopping” means that no
new work starts and the execution is about to finish. The requester is the principal that submitted
the intent. The policy verdict for the step determines who is an eligible approver.

The tables omit errors that do not depend on the state:

- An invalid request or credential: 400, 401, 403 (`FORBIDDEN`, `ACTOR_MISMATCH`,
  `WORKSPACE_MISMATCH`), 413, 415 and 429.
- 409 `POLICY_NOT_ACTIVE`, if `plan.verify` specifies a policy bundle that is not the active one.
- 503 `LOG_UNAVAILABLE`.

An execution in another workspace is treated as nonexistent. A submission without an
`Idempotency-Key` always creates a new execution.

This page is generated from the code that handles the commands, and a test fails if it is out of
date. To regenerate it, run `UPDATE_EXPECT=1 cargo test --test domain`. `answers.json`, in the same
directory, contains the same data in machine-readable form and lists every state explicitly.

## States

The table shows the status that `execution.get` returns for each state.

| State | Status |
| --- | --- |
";

/// The largest row of a section is abbreviated if it has more states than this.
const GROUP_SIZE_MAX: usize = 10;

pub fn markdown(states: &[(&str, Option<Status>)], sections: &[Section]) -> String {
    let mut page = HEAD.to_owned();
    for (state, shown) in states {
        let shown = shown.map_or("none".to_owned(), |status| format!("`{status}`"));
        writeln!(page, "| {state} | {shown} |").unwrap();
    }
    for section in sections {
        let key = section.operation.entry().key;
        writeln!(page, "\n## `{key}`\n\n{}\n", description(section.operation)).unwrap();
        writeln!(page, "| State | {} |", section.labels.join(" | ")).unwrap();
        writeln!(page, "|{}", " --- |".repeat(section.labels.len() + 1)).unwrap();
        let mut rows = group_states(&section.lines);
        let largest = (0..rows.len())
            .max_by_key(|row| rows[*row].0.len())
            .unwrap();
        if rows[largest].0.len() > GROUP_SIZE_MAX {
            let (_, responses) = rows.remove(largest);
            rows.push((vec!["*all other states*"], responses));
        }
        for (states, responses) in rows {
            let cells: Vec<_> = responses.iter().map(cell).collect();
            writeln!(page, "| {} | {} |", states.join("<br>"), cells.join(" | ")).unwrap();
        }
    }
    page
}

fn description(operation: OperationName) -> &'static str {
    match operation {
        OperationName::IntentSubmit => {
            "Creates an execution from an intent. Repeating the request with the same `Idempotency-Key` \
             returns the existing execution, whatever its state."
        }
        OperationName::PlanCompile => {
            "Without a draft, returns the plan. With a draft, submits that draft, which is allowed only \
             while the execution is waiting for one. A draft that arrives just before the planner requests \
             one waits for that request."
        }
        OperationName::PlanVerify => {
            "Evaluates the plan again against the active policy. This is allowed only before the execution starts."
        }
        OperationName::ExecutionStart => {
            "Starts the execution manually. The mode can be stricter than the intent's mode, but never less \
             strict. Repeating the request returns the same run, even after it has finished."
        }
        OperationName::ExecutionApprove => {
            "Approves a blocked step. If the vote includes a plan hash, an inputs digest or a block ID, it \
             is accepted only if they match. A high-risk step requires the plan hash."
        }
        OperationName::ExecutionReject => {
            "Rejects a blocked step. A single rejection stops the run. An approver who has approved can \
             still reject until the quorum is reached."
        }
        OperationName::ExecutionCancel => {
            "Cancels the execution: no new work starts, and it finishes as cancelled. An execution that is \
             stopping or has finished for another reason keeps that reason."
        }
        OperationName::ExecutionPause => {
            "Pauses the run, so that no new steps start. Running steps finish, votes still count, and \
             deadlines still apply."
        }
        OperationName::ExecutionResume => "Resumes a paused run.",
        OperationName::ExecutionRetry => {
            "Starts a new run that continues a failed run from its incomplete steps. A failure caused by a \
             user's or a policy's decision is not retried."
        }
        OperationName::ExecutionCorrect => {
            "Changes the inputs of a step. The caller must be eligible to vote on it. The new inputs are \
             evaluated and voted on again."
        }
        OperationName::ExecutionSignal => {
            "Delivers an external event that a step is waiting for, or will wait for later. Only the first \
             signal with a given name counts."
        }
        OperationName::QuestionAnswer => {
            "Answers the question of a running tool. Only the requester's first answer counts."
        }
        OperationName::ExecutionComment => "Adds a comment for the approvers.",
        OperationName::ExecutionCallerReport => {
            "The requester reports that it has disconnected, or has collected the result."
        }
        OperationName::ExecutionResolve => {
            "Records the actual outcome of a step that failed or has an unknown outcome. The execution then \
             resumes as it does after a retry, without calling a worker for a step that was resolved as \
             done. Only the first resolution counts."
        }
        OperationName::ExecutionAbort | OperationName::ExecutionShutdown => {
            "Cancels the execution, addressed by its run ID."
        }
        OperationName::StepReport => {
            "Reports the result of a step that completes asynchronously, or whose worker has not responded \
             yet. The call's token identifies the attempt. A success is accepted for any attempt, and a \
             failure only for the latest one. Only the first report counts."
        }
        other => panic!("{other:?} is not an execution command"),
    }
}

/// Groups the states that have the same responses, in order of first appearance.
fn group_states<'a>(
    lines: &'a [(&'static str, Vec<Response>)],
) -> Vec<(Vec<&'static str>, &'a [Response])> {
    let mut groups: Vec<(Vec<&'static str>, &[Response], Vec<String>)> = Vec::new();
    for (state, responses) in lines {
        let cells: Vec<_> = responses.iter().map(cell).collect();
        match groups.iter_mut().find(|(_, _, other)| *other == cells) {
            Some((states, ..)) => states.push(state),
            None => groups.push((vec![state], responses, cells)),
        }
    }
    groups
        .into_iter()
        .map(|(states, responses, _)| (states, responses))
        .collect()
}

fn cell(response: &Response) -> String {
    match response {
        Response::Appends(events) => {
            let names = events.iter().map(|event| format!("**`{}`**", event.name()));
            names.collect::<Vec<_>>().join(", ")
        }
        Response::Same => "same response".to_owned(),
        Response::Waits(service) => format!("waits for the {}", service.as_str()),
        Response::Rejected(rejection) => {
            let code = code(rejection.code());
            format!("{} `{code}`", code.http())
        }
        Response::Impossible => "–".to_owned(),
    }
}

pub fn code(text: &str) -> Code {
    text.parse()
        .expect("every rejection has a known error code")
}

/// Renders one line per response to each request variant, with the states that produce it.
pub fn json(sections: &[Section]) -> String {
    // Rows are compared across releases by their labels, so reworded labels keep their released keys.
    let keys: Value = serde_json::from_str(include_str!("keys.json")).unwrap();
    let key = |group: &str, label: &str| keys[group][label].as_str().unwrap_or(label).to_owned();
    let mut labels = Vec::new();
    for section in sections {
        for (index, label) in section.labels.iter().enumerate() {
            let mut responses: Vec<(Value, Vec<String>)> = Vec::new();
            for (state, cells) in &section.lines {
                let Some(response) = value(&cells[index]) else {
                    continue;
                };
                match responses.iter_mut().find(|(other, _)| *other == response) {
                    Some((_, states)) => states.push(key("states", state)),
                    None => responses.push((response, vec![key("states", state)])),
                }
            }
            let lines: Vec<_> = responses
                .into_iter()
                .map(|(response, states)| {
                    json!({ "answer": response, "states": states }).to_string()
                })
                .collect();
            let operation = json!(section.operation.entry().key);
            let label = json!(key(section.operation.entry().key, label));
            labels.push(format!(
                "{{\"operation\":{operation},\"how\":{label},\"answers\":[\n{}\n]}}",
                lines.join(",\n")
            ));
        }
    }
    format!("[\n{}\n]\n", labels.join(",\n"))
}

fn value(response: &Response) -> Option<Value> {
    match response {
        Response::Appends(events) => {
            let names = events.iter().map(|event| event.name().to_string());
            Some(json!({ "appends": names.collect::<Vec<_>>() }))
        }
        Response::Same => Some(json!("same")),
        Response::Waits(service) => Some(json!({ "waitsFor": service.as_str() })),
        Response::Rejected(rejection) => {
            let code = code(rejection.code());
            Some(json!({ "refused": code, "status": code.http() }))
        }
        Response::Impossible => None,
    }
}
