//! Generates the results on the policy examples page by running each plan through the deciders of all services,
//! with the default policy.

use std::fmt::Write as _;

use contracts::{
    ids::StepId,
    manifest::SkillManifest,
    operations::execution::{ExecutionRecord, StepStatus},
    plan::Verdict,
};
use domain::record::record;
use expect_test::expect_file;
use serde_json::{Value, json};

use crate::{
    deciders::World,
    documents::{self, signed},
    worker::Worker,
};

const PAGE: &str = include_str!("../../../../docs/reference/policy-examples.md");

/// Returns a skill with one action of each kind.
fn shop() -> SkillManifest {
    let money = json!({
        "type": "object",
        "properties": { "minor": { "type": "integer" }, "currency": { "type": "string" } },
        "required": ["minor", "currency"],
    });
    let input = |required: &[&str]| {
        json!({
            "type": "object",
            "properties": {
                "order": { "type": "string" }, "text": { "type": "string" },
                "to": { "type": "string" }, "amount": money, "key": { "type": "string" },
            },
            "required": required,
            "additionalProperties": false,
        })
    };
    let order = json!({
        "type": "object",
        "properties": {
            "name": { "type": "string" }, "mail": { "type": "string" },
            "open": { "type": "boolean" }, "paid": money, "note": {},
        },
        "required": ["name", "mail", "open", "paid"],
        "additionalProperties": false,
    });
    let done = json!({ "type": "object", "properties": { "id": { "type": "string" } } });
    let action = |needs: &[&str], output: &Value, effect: &str, risk: &str, labels: &[&str]| {
        json!({
            "input": input(needs), "output": output, "effect": effect, "risk": risk, "labels": labels,
        })
    };
    let mut refund = action(&["order", "amount"], &done, "money", "medium", &[]);
    refund["amount"] = json!({ "minor": "/amount/minor", "currency": "/amount/currency" });
    signed(&json!({
        "key": "shop",
        "version": "1.0.0",
        "metadata": { "actions": {
            "find": action(&["order"], &order, "read", "low", &["personal"]),
            "unlock": action(&[], &done, "read", "low", &["secret"]),
            "note": action(&["text"], &done, "write", "low", &[]),
            "merge": action(&["text"], &done, "write", "medium", &[]),
            "mail": action(&["to", "text"], &done, "external", "low", &[]),
            "post": action(&["text"], &done, "write", "low", &["external"]),
            "refund": refund,
            "delete": action(&["order"], &done, "irreversible", "medium", &[]),
        } },
    }))
}

/// An example from the page: the intent's text, a draft, and the workers' responses.
#[derive(Default)]
struct Example {
    text: Option<String>,
    draft: Option<Value>,
    answers: Option<Value>,
}

async fn outcome(number: u128, example: &Example) -> String {
    let mut world = World::new(1).await;
    world.activate(documents::bundle()).await;
    world.install_skill(shop()).await;
    let text = example.text.as_deref().unwrap_or("Do it");
    let id = world.submit(number, text, example.draft.clone()).await;
    let mut worker = Worker::idle();
    let answers = example.answers.as_ref().and_then(Value::as_object);
    for (step, output) in answers.into_iter().flatten() {
        worker = match output.get("error").and_then(Value::as_str) {
            Some(code) => worker.fails(step, code, false),
            None => worker.answers(step, output.clone()),
        };
    }
    world.run(id, worker.clone()).await;
    // Approve every step so that the plan continues.
    loop {
        let state = world.execution(id).await;
        let record = record(state.valid_state().unwrap());
        let steps = record.steps.iter().flatten();
        let waiting: Vec<StepId> = steps
            .filter(|step| step.approval.is_some())
            .map(|step| step.id.clone())
            .collect();
        if waiting.is_empty() {
            return describe(&record);
        }
        for step in waiting {
            world.approve(id, step.as_str()).await;
        }
        world.run(id, worker.clone()).await;
    }
}

/// Formats the result of a plan: its findings, or one line per step.
fn describe(record: &ExecutionRecord) -> String {
    let mut text = String::new();
    for found in record.findings.iter().flatten() {
        let (code, path, message) = (&found.code, &found.path, &found.message);
        writeln!(text, "rejected: {code} {path}: {message}").unwrap();
    }
    for step in record.steps.iter().flatten() {
        let id = &step.id;
        if let Some(why) = &step.skipped_because {
            writeln!(text, "{id}: skipped, {why}").unwrap();
            continue;
        }
        if step.undoes.is_some() && step.status == StepStatus::Skipped {
            writeln!(text, "{id}: nothing to compensate").unwrap();
            continue;
        }
        let verdict = match step.verdict {
            Some(Verdict::Autonomous) => "runs automatically",
            Some(Verdict::Assist) => "requires approval",
            Some(Verdict::Blocked) | None => "denied",
        };
        let tier = step.tier.map_or("", |tier| tier.as_str());
        let reasons = step.reasons.iter().flatten();
        let reasons: Vec<&str> = reasons.map(String::as_str).collect();
        writeln!(text, "{id}: {verdict}, risk {tier}: {}", reasons.join("; ")).unwrap();
        if step.status == StepStatus::Compensated {
            writeln!(text, "{id}: completed, then compensated").unwrap();
        }
        if step.status == StepStatus::Failed {
            let code = step.error_code.as_deref();
            let why = step.error_message.as_deref().or(code).unwrap_or_default();
            writeln!(text, "{id}: failed, {why}").unwrap();
        }
    }
    text
}

#[tokio::test]
async fn the_policy_examples_page_shows_the_actual_results() {
    expect_file!["../../../../docs/reference/policy-examples.md"]
        .assert_eq(&with_actual_results(PAGE).await);
}

#[tokio::test]
async fn conditions_lists_and_invalid_drafts_have_the_recorded_results() {
    expect_file!["drafts.md"].assert_eq(&with_actual_results(include_str!("drafts.md")).await);
}

/// Runs each example of a page, and replaces its result.
async fn with_actual_results(written: &str) -> String {
    let mut page = String::new();
    let mut example = Example::default();
    let mut count = 0;
    let mut lines = written.lines();
    while let Some(line) = lines.next() {
        writeln!(page, "{line}").unwrap();
        if line.starts_with('#') {
            example = Example::default();
        }
        if let Some(text) = line.strip_prefix("> ") {
            example.text = Some(text.to_owned());
        }
        let mut block =
            || -> Vec<&str> { lines.by_ref().take_while(|line| *line != "```").collect() };
        match line {
            "```json" => {
                let block = block().join("\n");
                let read: Value = serde_json::from_str(&block)
                    .unwrap_or_else(|error| panic!("{error} in\n{block}"));
                if example.draft.is_none() {
                    example.draft = Some(read);
                } else {
                    example.answers = Some(read);
                }
                writeln!(page, "{block}\n```").unwrap();
            }
            "```text" => {
                block();
                count += 1;
                writeln!(page, "{}```", outcome(count, &example).await).unwrap();
            }
            _ => {}
        }
    }
    assert!(count >= 25, "{count} examples");
    page
}
