//! Approvers see what a step would do, and whether a similar step ran recently, is also pending or was rejected.

use contracts::{ids::ExecutionId, plan::Mode};
use domain::{execution::intake, record::open_approvals};
use serde_json::{Value, json};

use super::{
    in_process::{AUDITOR, Caller, READER, REQUESTER, VOTER, World},
    queries::text,
    skills::{install, signed, trusting},
    story::ballot,
};

fn refunds() -> Value {
    let object = json!({ "type": "object" });
    json!({ "refund": {
        "input": object, "output": object, "effect": "money", "risk": "medium",
        "amount": { "minor": "/minor", "currency": "/currency" },
        "sensitiveInputs": { "/to": "account" },
    }})
}

fn refund(minor: u64) -> Value {
    let inputs = json!({ "minor": minor, "currency": "EUR", "why": "x".repeat(300) });
    json!([{ "id": "pay", "uses": "acme.refunds/refund", "with": inputs }])
}

async fn waiting(caller: &Caller, world: &World, id: ExecutionId) -> Value {
    let end = world.story.end().await;
    let path = format!("/v1/approvals?all=true&executionId={id}&atLeast={end}");
    caller.ok(&path).await["items"][0].clone()
}

fn alike(item: &Value) -> Vec<(String, String)> {
    let steps = item["alike"].as_array().into_iter().flatten();
    steps
        .map(|step| (text(step, "executionId"), text(step, "status")))
        .collect()
}

#[tokio::test]
async fn approver_sees_the_requested_action_and_identical_steps() {
    let world = World::new();
    world.story.use_system_time();
    world.story.activate(&trusting()).await;
    let manifest = signed("acme.refunds", "1.0.0", &refunds());
    world.story.install(&install(manifest)).await;
    let story = &world.story;
    let submit = async |minor| story.submitted(Mode::Autonomous, &refund(minor)).await;
    let done = submit(2450).await;
    world.story.approve(done, "pay").await;
    world.story.finish(done).await;
    let (one, other, more) = (submit(2450).await, submit(2450).await, submit(2451).await);
    let cancelled = submit(2450).await;
    world.story.cancel(cancelled).await;

    let projector = world.projector().await;
    let [voter, requester, auditor] =
        [VOTER, REQUESTER, AUDITOR].map(|name| projector.caller(name));
    let item = waiting(&auditor, &world, one).await;
    let uses = item["uses"].as_str().unwrap();
    assert!(uses.starts_with("acme.refunds@1.0.0#"), "{uses}");
    assert_eq!(item["action"], "refund");
    assert_eq!(item["amount"], json!({ "minor": 2450, "currency": "EUR" }));
    assert_eq!(item["inputs"]["minor"], 2450);
    assert_eq!(item["inputs"]["why"].as_str().unwrap().chars().count(), 201);
    assert_eq!(item["inputsAreCut"], true);
    let named = |id: ExecutionId, status: &str| (id.to_string(), status.to_owned());
    assert_eq!(
        alike(&item),
        [named(other, "waiting"), named(done, "completed")]
    );
    assert_eq!(alike(&waiting(&voter, &world, more).await), []);
    // Inputs follow the rule for all payloads: the audience sees them, and so does a caller with the grants.
    for member in [&requester, &voter] {
        assert_eq!(waiting(member, &world, one).await["inputs"]["minor"], 2450);
    }
    let masked = waiting(&projector.caller(READER), &world, one).await;
    assert!(masked.get("inputs").is_none(), "{masked:#}");
    assert_eq!(masked["amount"], item["amount"]);
    assert_eq!(masked["alike"], item["alike"]);

    // A rebuilt read model returns the same results, including after further events.
    projector.stop().await;
    let projector = world
        .projector_at(&world.directory.path().join("again.db"))
        .await;
    let projector = projector.unwrap();
    let auditor = projector.caller(AUDITOR);
    assert_eq!(waiting(&auditor, &world, one).await, item);
    world.story.approve(other, "pay").await;
    world.story.finish(other).await;
    let item = waiting(&auditor, &world, one).await;
    assert_eq!(
        alike(&item),
        [named(other, "completed"), named(done, "completed")]
    );
    projector.stop().await;
}

async fn bank() -> World {
    let world = World::new();
    world.story.use_system_time();
    world.story.activate(&trusting()).await;
    let manifest = signed("acme.refunds", "1.0.0", &refunds());
    world.story.install(&install(manifest)).await;
    world
}

fn payment(to: &str, why: &str) -> Value {
    json!({ "to": to, "minor": 2450, "currency": "EUR", "why": why })
}

async fn pay(world: &World, inputs: Value) -> ExecutionId {
    let steps = json!([{ "id": "pay", "uses": "acme.refunds/refund", "with": inputs }]);
    world.story.submitted(Mode::Assist, &steps).await
}

async fn pay_all(world: &World, rows: &[Value]) -> ExecutionId {
    let steps = json!([{
        "id": "pay", "uses": "acme.refunds/refund", "forEach": rows, "maxItems": 40,
        "with": {
            "to": { "$item": "/to" }, "minor": { "$item": "/minor" }, "currency": "EUR", "why": { "$item": "/why" },
        },
    }]);
    world.story.submitted(Mode::Assist, &steps).await
}

async fn reject(world: &World, id: ExecutionId, step: &str, reason: &str) {
    let vote = |state: &_, now| {
        let known = intake::require_existing(state, id).unwrap();
        intake::reject(known, &ballot(step), reason, now).unwrap()
    };
    world.story.decide(id, vote).await;
    world.story.finish(id).await;
}

/// Returns these fields of each entry of a list.
fn fields(list: &Value, names: &[&str]) -> Vec<Value> {
    let entries = list.as_array().into_iter().flatten();
    entries
        .map(|entry| names.iter().map(|name| entry[name].clone()).collect())
        .collect()
}

#[tokio::test]
async fn every_item_that_was_already_paid_is_reported_in_any_wording() {
    let world = bank().await;
    let rows = |prefix: &str, why: &str| -> Vec<_> {
        let row = |number| payment(&format!("{prefix}{number}"), why);
        (0..25).map(row).collect()
    };
    let paid = pay_all(&world, &rows("DE77", "March")).await;
    let approve = |state: &_, now| {
        let known = intake::require_existing(state, paid).unwrap();
        let mut ballot = ballot("pay");
        ballot.plan_hash = Some(open_approvals(known)[&ballot.step].opened.plan_hash);
        intake::approve(known, &ballot, None, now).unwrap()
    };
    world.story.decide(paid, approve).await;
    world.story.finish(paid).await;
    let mut again = rows("de 77 ", "March, second request");
    again.extend(["FR 1", "FR1", "FR2"].map(|to| payment(to, "new")));
    let batch = pay_all(&world, &again).await;
    let single = pay(&world, payment("DE773", "March")).await;

    let projector = world.projector().await;
    let voter = projector.caller(VOTER);
    let item = waiting(&voter, &world, batch).await;
    let mut expected: Vec<_> = (0..25)
        .map(|index| format!("pay-{index}"))
        .map(|id| json!([id, paid, id, "completed"]))
        .collect();
    expected.push(json!(["pay-25", batch, "pay-26", "waiting"]));
    expected.push(json!(["pay-26", batch, "pay-25", "waiting"]));
    let names = ["item", "executionId", "stepId", "status"];
    assert_eq!(fields(&item["alike"], &names), expected);
    assert_eq!(item["alikeCount"], 27);
    let item = waiting(&voter, &world, single).await;
    assert_eq!(
        fields(&item["alike"], &["executionId", "stepId", "isSame"]),
        [json!([batch, "pay-3", null]), json!([paid, "pay-3", true])]
    );
    projector.stop().await;
}

#[tokio::test]
async fn a_payment_without_a_known_payee_matches_however_its_total_is_divided() {
    let world = World::new();
    world.story.use_system_time();
    world.story.activate(&trusting()).await;
    let mut actions = refunds();
    actions["refund"]["sensitiveInputs"] = json!({});
    actions["refund"]["amount"]["plus"] = json!([{ "minor": "/tip/minor" }]);
    world
        .story
        .install(&install(signed("acme.refunds", "1.0.0", &actions)))
        .await;
    let divided = |order: u32, minor: u32, tip: Value| json!({ "order": order, "minor": minor, "currency": "EUR", "tip": tip });
    let first = pay(
        &world,
        json!({ "order": 1, "minor": 920, "currency": "EUR" }),
    )
    .await;
    let mut later = Vec::new();
    for (inputs, is_similar) in [
        (divided(1, 920, Value::Null), true),
        (divided(1, 920, json!({ "minor": 0 })), true),
        (divided(1, 20, json!({ "minor": 900 })), true),
        (divided(1, 920, json!({ "minor": 1 })), false),
        (divided(2, 920, Value::Null), false),
    ] {
        later.push((pay(&world, inputs).await, is_similar));
    }
    let projector = world.projector().await;
    for (id, is_similar) in later {
        let found = alike(&waiting(&projector.caller(AUDITOR), &world, id).await);
        assert_eq!(found.iter().any(|it| it.0 == first.to_string()), is_similar);
    }
}

#[tokio::test]
async fn a_fee_that_policy_cannot_count_does_not_hide_a_repeated_payment() {
    let world = World::new();
    world.story.use_system_time();
    world.story.activate(&trusting()).await;
    let mut actions = refunds();
    actions["refund"]["amount"]["unknownIf"] = json!(["fee"]);
    world
        .story
        .install(&install(signed("acme.refunds", "1.0.0", &actions)))
        .await;
    let mut inputs = payment("A1", "first");
    let first = pay(&world, inputs.clone()).await;
    inputs["fee"] = json!(2);
    let second = pay(&world, inputs).await;
    let projector = world.projector().await;
    let found = alike(&waiting(&projector.caller(AUDITOR), &world, second).await);
    assert!(found.iter().any(|it| it.0 == first.to_string()));
}

#[tokio::test]
async fn pending_requests_are_all_counted_and_do_not_hide_a_completed_one() {
    let world = bank().await;
    let paid = pay(&world, payment("A1", "first")).await;
    world.story.approve(paid, "pay").await;
    world.story.finish(paid).await;
    let mut last = paid;
    for number in 0..14 {
        last = pay(&world, payment("A1", &number.to_string())).await;
    }
    let projector = world.projector().await;
    let item = waiting(&projector.caller(VOTER), &world, last).await;
    assert_eq!(item["alikeCount"], 14);
    let listed = alike(&item);
    assert_eq!(listed.len(), 10);
    assert_eq!(listed[9], (paid.to_string(), "completed".to_owned()));
    projector.stop().await;
}

#[tokio::test]
async fn rejections_of_steps_items_and_batches_are_remembered_with_masked_reasons() {
    let world = bank().await;
    let mut inputs = payment("LT 60", "first");
    inputs["password"] = json!("plum-walrus");
    let single = pay(&world, inputs).await;
    reject(&world, single, "pay", "Fraud with plum-walrus").await;
    let batch = pay_all(&world, &["B1", "B2"].map(|to| payment(to, "first"))).await;
    reject(&world, batch, "pay-0", "Closed account").await;
    reject(&world, batch, "pay", "Wrong month").await;
    let cancelled = pay(&world, payment("C1", "first")).await;
    world.story.cancel(cancelled).await;
    let rows = ["lt60", "B1", "B2", "C1"].map(|to| payment(to, "again"));
    let again = pay_all(&world, &rows).await;

    let projector = world.projector().await;
    let item = waiting(&projector.caller(VOTER), &world, again).await;
    let names = ["item", "executionId", "by", "reason", "withOthers"];
    assert_eq!(
        fields(&item["rejections"], &names),
        [
            json!(["pay-0", single, "ann", "Fraud with [MASKED SECRET]", null]),
            json!(["pay-1", batch, "ann", "Closed account", null]),
            json!(["pay-2", batch, "ann", "Wrong month", true]),
        ]
    );
    assert_eq!(item["rejectionCount"], 3);
    assert_eq!(alike(&item), []);
    projector.stop().await;
}

#[tokio::test]
async fn the_same_inputs_match_after_a_policy_marks_other_targets() {
    let world = bank().await;
    let first = pay(&world, payment("A1", "rent")).await;
    let projector = world.projector().await;
    let voter = projector.caller(VOTER);
    assert_eq!(alike(&waiting(&voter, &world, first).await), []);
    let mut bundle = trusting();
    let marks = json!({ "sensitiveInputs": { "acme.refunds/refund": { "/why": "recipient" } } });
    bundle.tasks = serde_json::from_value(marks).unwrap();
    world.story.activate(&bundle).await;
    let second = pay(&world, payment("A1", "rent")).await;
    let item = waiting(&voter, &world, second).await;
    assert_eq!(alike(&item), [(first.to_string(), "waiting".to_owned())]);
    projector.stop().await;
}
