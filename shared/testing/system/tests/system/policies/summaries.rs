//! Every view describes a call with the same words.

use std::fs;

use axum::{Json, Router, http::StatusCode, routing::post};
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::time::poll;

use crate::{
    cli::{correction, resolution},
    mock::ThreadServer,
    people::{
        remote_users::add,
        users::{as_user, token_of},
    },
    world::{World, directory},
};

const RULES: &str = "rules:
  - deny: bank/refund
    when: { body.account: frozen }
    reason: 'This account is frozen: attempt no refund.'
  - allow: bank/refund
    amount: up to 10 EUR
  - ask: bank/refund
    approvers: [finance]
teams: { finance: [ann, bob] }
";

struct Bank {
    world: World,
    _api: ThreadServer,
    _files: TempDir,
}

impl Bank {
    async fn open() -> Self {
        let refund = async |Json(body): Json<Value>| match body["account"].as_str() {
            Some("closed") => (
                StatusCode::CONFLICT,
                Json(json!({ "message": "The account is closed" })),
            ),
            Some("flaky") => (StatusCode::BAD_GATEWAY, Json(json!({}))),
            _ => (StatusCode::OK, Json(json!({}))),
        };
        let api = ThreadServer::start(Router::new().route("/refunds", post(refund)));
        let body = json!({ "type": "object", "required": ["account", "amountMinor", "currency"], "properties": {
            "account": { "type": "string" }, "amountMinor": { "type": "integer" }, "currency": { "type": "string" },
            "reason": { "type": "string" }, "pin": { "type": "string", "writeOnly": true },
        } });
        let operation = json!({
            "operationId": "refund", "responses": { "200": { "description": "Done" } },
            "requestBody": { "required": true, "content": { "application/json": { "schema": body } } },
        });
        let document = json!({
            "openapi": "3.0.3", "info": { "title": "Bank", "version": "1" }, "paths": { "/refunds": { "post": operation } },
        });
        let files = directory();
        fs::write(files.path().join("bank.json"), document.to_string()).unwrap();
        let project = files.path().join("controlplane.yaml");
        let tools = format!(
            "tools:\n  bank: {{ openapi: ./bank.json, url: 'http://{}' }}\n",
            api.address
        );
        fs::write(&project, tools + RULES).unwrap();
        Self {
            world: World::up_with(&["--project", project.to_str().unwrap()]).await,
            _api: api,
            _files: files,
        }
    }

    fn submit(&self, steps: &[Value]) -> String {
        self.world.submit(&[
            "Send one cent",
            "--draft",
            &json!({ "steps": steps }).to_string(),
        ])
    }

    fn get(&self, id: &str) -> Value {
        let input = json!({ "executionId": id, "includeSummaries": true }).to_string();
        self.world
            .ask(&["--as", "admin", "ask", "execution.get", &input])
    }

    /// Waits for an outcome, and checks that the list has the same summary.
    async fn reaches(&self, id: &str, outcome: &str) -> Value {
        let input = json!({ "executionId": id, "includeSummaries": true }).to_string();
        poll(outcome, async || {
            let found = self.get(id);
            let is_settled = ["blocked", "completed", "failed", "rejected"]
                .map(Value::from)
                .contains(&found["execution"]["status"]);
            let listed = self
                .world
                .ask(&["--as", "admin", "ask", "execution.list", &input]);
            is_settled
                && found["summary"]["outcome"] == outcome
                && listed["items"][0]["summary"] == found["summary"]
        })
        .await;
        self.get(id)["summary"].clone()
    }

    async fn request(&self, id: &str) -> Value {
        let listed =
            || self.world.ask(&["approvals", "--all", "--execution", id])["items"][0].clone();
        poll("the request is listed", async || !listed().is_null()).await;
        listed()
    }
}

fn body(account: &str, minor: i64) -> Value {
    json!({ "body": { "account": account, "amountMinor": minor, "currency": "EUR", "reason": "Only one cent" } })
}

fn refund(id: &str, account: &str, minor: i64) -> Value {
    json!({ "id": id, "uses": "bank/refund", "with": body(account, minor) })
}

fn words(summary: &Value) -> [&str; 3] {
    [
        &summary["title"]["text"],
        &summary["outcomeText"],
        &summary["reason"]["text"],
    ]
    .map(|it| it.as_str().unwrap_or_default())
}

#[tokio::test]
async fn each_outcome_names_who_decided_and_why() {
    let bank = Bank::open().await;
    let world = &bank.world;
    let [small, large, frozen, closed, flaky, unwanted] = [
        ("AC1", 900),
        ("LT60", 95_000),
        ("frozen", 100),
        ("closed", 100),
        ("flaky", 640),
        ("AC2", 2000),
    ]
    .map(|(account, minor)| bank.submit(&[refund("call", account, minor)]));

    let done = bank.reaches(&small, "done").await;
    assert_eq!(
        words(&done)[..2],
        ["Refund 9.00 EUR to AC1", "Done automatically"]
    );
    assert_eq!(done["moved"], json!([{ "minor": 900, "currency": "EUR" }]));

    correct_and_approve(&bank, &large).await;

    let denied = bank.reaches(&frozen, "denied").await;
    assert_eq!(
        words(&denied)[1..],
        [
            "Denied by rule 1",
            "This account is frozen: attempt no refund"
        ]
    );

    let failed = bank.reaches(&closed, "failed").await;
    assert!(
        words(&failed)[2].starts_with("The tool declined the call: "),
        "{failed}"
    );
    assert_eq!(failed["next"]["action"], "retry");

    let unknown = bank.reaches(&flaky, "unknown").await;
    assert_eq!(
        [&unknown["next"]["action"], &unknown["moved"]],
        [&json!("resolve"), &Value::Null]
    );
    world.ask(&resolution(
        &flaky,
        "call",
        &["--done"],
        "It is on the statement",
    ));
    let resolved = bank.reaches(&flaky, "done").await;
    assert_eq!(resolved["moved"][0]["minor"], 640);

    bank.request(&unwanted).await;
    world
        .type_in(&[
            "--as",
            "ann",
            "reject",
            &unwanted,
            "--reason",
            "Not our customer",
            "--yes",
        ])
        .exits(0);
    let rejected = bank.reaches(&unwanted, "rejected").await;
    assert_eq!(
        words(&rejected),
        [
            "Refund 20.00 EUR to AC2",
            "Rejected by ann",
            "Not our customer"
        ]
    );
    assert_eq!(rejected["next"], Value::Null);

    assert_other_views(world);
    world.replays_without_differences();
}

async fn correct_and_approve(bank: &Bank, large: &str) {
    let world = &bank.world;
    let waiting = bank.reaches(large, "waiting").await;
    assert_eq!(
        words(&waiting),
        [
            "Refund 950.00 EUR to LT60",
            "Waiting for ann or bob",
            "The amount is over the 500.00 EUR limit"
        ]
    );
    assert_eq!(waiting["reason"]["parts"][1]["amount"]["minor"], 50_000);
    assert_eq!(bank.request(large).await["summary"], waiting);
    world.ask(
        &[
            &["--as", "ann"],
            &correction(
                large,
                "call",
                &body("LT61", 60_000).to_string(),
                "Wrong account",
            )[..],
        ]
        .concat(),
    );
    poll("the correction is listed", async || {
        bank.request(large).await["summary"]["target"] == "LT61"
    })
    .await;
    assert_eq!(
        words(&bank.request(large).await["summary"])[..2],
        ["Refund 600.00 EUR to LT61", "Waiting for bob"]
    );
    world
        .type_in(&["--as", "bob", "approve", large, "--yes"])
        .exits(0)
        .stdout_has("Refund 600.00 EUR to LT61");
    assert_eq!(
        bank.reaches(large, "done").await["outcomeText"],
        "Done, approved by bob, corrected by ann"
    );
}

/// Checks the log, the report, and the list as a reader without payload access sees it.
fn assert_other_views(world: &World) {
    world.type_in(&["log"]).stdout_has_all(&[
        "Refund 20.00 EUR to AC2  Rejected by ann",
        "Denied by rule 1",
    ]);
    let votes = world.type_in(&["--json", "report", "approvals"]).lines();
    let votes: Vec<_> = votes
        .iter()
        .map(|it| [&it["vote"], &it["summary"]])
        .collect();
    assert_eq!(
        json!(votes),
        json!([
            ["approved", "Refund 600.00 EUR to LT61"],
            ["rejected", "Refund 20.00 EUR to AC2"]
        ])
    );

    let token = add(world, "reader", &["--grant", "execution.read"]);
    let input = json!({ "includeSummaries": true }).to_string();
    let listed = as_user(
        world,
        "reader",
        &token,
        &["--json", "ask", "execution.list", &input],
    )
    .json();
    let newest = &listed["items"][0]["summary"];
    assert_eq!(
        [&newest["title"]["text"], &newest["valuesHidden"]],
        [&json!("Refund 20.00 EUR"), &json!(true)]
    );
    assert!(!listed.to_string().contains("LT6"), "{listed}");
}

#[tokio::test]
async fn a_plan_and_a_batch_report_the_money_that_moved() {
    let bank = Bank::open().await;
    let world = &bank.world;
    let mut second = refund("second", "AC2", 3000);
    second["needs"] = json!(["first"]);
    let plan = bank.submit(&[refund("first", "AC1", 500), second]);
    bank.request(&plan).await;
    world.ask(&["execution", "cancel", &plan, "--reason", "Duplicate"]);
    let cancelled = bank.reaches(&plan, "cancelled").await;
    assert_eq!(
        [words(&cancelled)[0], words(&cancelled)[2]],
        ["Refund 30.00 EUR to AC2", "Duplicate"]
    );
    assert_eq!(
        [&cancelled["otherCalls"], &cancelled["moved"][0]["minor"]],
        [1, 500]
    );
    assert_eq!(bank.get(&plan)["calls"][0]["outcome"], "done");

    // The history of this batch is long enough for the read model to store its summaries.
    let mut items: Vec<_> = (1..=20)
        .map(|it| body(&format!("B{it}"), 1100)["body"].clone())
        .collect();
    items[19]["account"] = json!("closed");
    let step = json!({ "id": "pay", "uses": "bank/refund", "forEach": items, "maxItems": 20, "with": { "body": { "$item": "" } } });
    let batch = bank.submit(&[step]);
    assert_eq!(
        words(&bank.request(&batch).await["summary"])[0],
        "Refund 220.00 EUR (20 items)"
    );
    world
        .type_in(&[
            "--as",
            "ann",
            "execution",
            "reject",
            &batch,
            "pay-3",
            "--reason",
            "Paid before",
            "--yes",
        ])
        .exits(0);
    world
        .type_in(&["--as", "bob", "approve", &batch, "--yes"])
        .exits(0);
    let failed = bank.reaches(&batch, "failed").await;
    assert_eq!(words(&failed)[1], "Failed (18 of 20 done)");
    world.ask(&["execution", "retry", &batch, "--drop", "pay-19", "--yes"]);
    let done = bank.reaches(&batch, "done").await;
    assert_eq!(
        words(&done)[..2],
        [
            "Refund 198.00 EUR (18 items)",
            "Done, approved by bob (18 of 20 done)"
        ]
    );
    assert_eq!(done["moved"][0]["minor"], 19_800);
    assert!(
        done["details"]
            .to_string()
            .contains("Item pay-3 was removed by ann: Paid before"),
        "{done}"
    );
}

#[tokio::test]
async fn a_secret_from_another_call_of_the_task_is_masked_before_it_is_cut() {
    let bank = Bank::open().await;
    let world = &bank.world;
    let token = token_of(&world.ask(&["task", "open", "Pay", "--agent", "desktop-agent"]));
    let submit = |step: Value| {
        let draft = json!({ "steps": [step] }).to_string();
        let submitted = as_user(
            world,
            "desktop-agent",
            &token,
            &["--json", "intent", "submit", "Pay", "--draft", &draft],
        )
        .json();
        submitted["executionId"].as_str().unwrap().to_owned()
    };
    let secret = "walrus-plum-42-orchard";
    let mut first = refund("call", "AC1", 2000);
    first["with"]["body"]["pin"] = json!(secret);
    bank.request(&submit(first)).await;
    let padding = "x".repeat(30);
    let second = submit(refund(
        "call",
        &format!("{padding}{secret}{padding}{padding}"),
        2000,
    ));
    let request = bank.request(&second).await;
    let task = world.ask(&[
        "--as",
        "admin",
        "task",
        "show",
        request["taskId"].as_str().unwrap(),
    ]);
    world
        .type_in(&["--as", "ann", "reject", &second, "--reason", "No", "--yes"])
        .exits(0);
    let rejected = bank.reaches(&second, "rejected").await;
    let report = world.type_in(&["--json", "report", "approvals"]).json();
    for shown in [
        &request["summary"],
        &task["timeline"][0]["calls"][0],
        &rejected,
        &report["summary"],
    ] {
        let shown = shown.to_string();
        assert!(
            shown.contains("[MASKED") && !shown.contains("walrus"),
            "{shown}"
        );
    }
}

#[tokio::test]
async fn a_rollback_and_a_hold_are_described() {
    let bank = Bank::open().await;
    let world = &bank.world;
    let mut first = refund("first", "AC1", 500);
    first["compensate"] = json!({ "uses": "bank/refund", "with": body("AC0", 200) });
    let mut second = refund("second", "closed", 100);
    second["needs"] = json!(["first"]);
    let plan = bank.submit(&[first, second]);
    let failed = bank.reaches(&plan, "failed").await;
    assert_eq!(failed["moved"][0]["minor"], 300);
    let calls = bank.get(&plan)["calls"].clone();
    let outcome = |title: &str| {
        let mut calls = calls.as_array().unwrap().iter();
        calls.find(|it| words(it)[0] == title).unwrap()["outcome"].clone()
    };
    assert_eq!(outcome("Refund 5.00 EUR to AC1"), "undone");
    assert_eq!(outcome("Refund 2.00 EUR to AC0 (rollback)"), "done");

    world.ask(&["hold", "place", "--all", "--reason", "Audit"]);
    let held = bank.submit(&[refund("call", "AC2", 100)]);
    poll("the call is held", async || {
        bank.get(&held)["summary"]["outcome"] == "held"
    })
    .await;
    assert_eq!(
        words(&bank.get(&held)["summary"])[1..],
        ["Put on hold by admin", "Audit"]
    );
    world.replays_without_differences();
}
