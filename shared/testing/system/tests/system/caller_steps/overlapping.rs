//! In-process calls of one task that wait at the same time.

use serde_json::{Value, json};

use super::{decided, desk, request};
use crate::{
    cli::{assert_contains, correction},
    people::users::{as_user, token_of},
    support::agent::eventually,
    world::World,
};

struct Caller {
    world: World,
    task: Value,
}

impl Caller {
    async fn in_task(steps: &str) -> Self {
        let world = desk().await;
        let task = world.ask(&[
            "task",
            "open",
            "Refund DE89370400 and tell ada@example.com",
            "--agent",
            "desktop-agent",
            "--step",
            steps,
        ]);
        Self { world, task }
    }

    fn ask(&self, operation: &str, input: &Value) -> Value {
        as_user(
            &self.world,
            "desktop-agent",
            &token_of(&self.task),
            &["--json", "ask", operation, &input.to_string()],
        )
        .json()
    }

    #[track_caller]
    fn authorize(&self, call: &Value, decision: &str) -> String {
        decided(self.ask("call.authorize", call), decision)
    }

    fn report(&self, id: &str, call: &Value, outcome: &str, may_have_been_done: bool) {
        self.ask("call.report", &json!({ "executionId": id, "token": call["token"], "outcome": outcome, "mayHaveBeenDone": may_have_been_done }));
    }
}

fn pay(cents: u32, reason: &str) -> Value {
    request(
        "pay",
        &json!({ "to": "DE89370400", "cents": cents, "currency": "EUR", "reason": reason }),
    )
}

#[tokio::test]
async fn an_allowed_payment_is_no_longer_covered_once_another_has_an_unknown_outcome() {
    let caller = Caller::in_task("desk/pay=5").await;
    let (world, first) = (&caller.world, pay(20, ""));
    let unknown = caller.authorize(&first, "allowed");
    let hold = || world.ask(&["hold", "place", "--skill", "desk", "--reason", "a check"]);
    hold();
    let second = caller.authorize(&pay(21, ""), "pending");
    world.ask(&["hold", "lift", "--skill", "desk"]);
    world.wait_until(&second, "execution.step.offered").await;
    caller.report(&unknown, &first, "failed", true);
    hold();
    caller.authorize(&pay(21, ""), "pending");
    world.ask(&["hold", "lift", "--skill", "desk"]);
    world.wait_until(&second, "execution.step.blocked").await;
    world.replays_without_differences();
}

#[tokio::test]
async fn an_approval_request_lists_a_reworded_payment_that_was_made_after_it() {
    let caller = Caller::in_task("desk/send").await;
    let world = &caller.world;
    let [earlier, later, _other] =
        [pay(650, "a"), pay(650, "b"), pay(651, "a")].map(|it| caller.authorize(&it, "pending"));
    world.wait_until(&later, "execution.step.blocked").await;
    world.ask(&["execution", "approve", &later, "--yes"]);
    let call = super::waiting(pay(650, "b"));
    caller.report(
        &caller.authorize(&call, "allowed"),
        &call,
        "completed",
        true,
    );
    let filter = json!({ "executionId": earlier }).to_string();
    let alike = eventually(|| {
        let alike =
            world.ask(&["--as", "approver", "ask", "approval.list", &filter])["items"][0]["alike"]
                .clone();
        (alike[0]["status"] == "completed").then_some(alike)
    })
    .await;
    assert_eq!(
        (&alike[0]["executionId"], &alike[1]),
        (&json!(later), &Value::Null)
    );

    world.ask(&["execution", "approve", &earlier, "--yes"]);
    world.wait_until(&earlier, "execution.step.offered").await;
    world
        .type_in(&["task", "close", caller.task["taskId"].as_str().unwrap()])
        .stdout_has("still has 1 unfinished");
    world.replays_without_differences();
}

#[tokio::test]
async fn a_call_that_waited_for_an_identical_one_is_covered_only_if_that_had_no_effect() {
    let caller = Caller::in_task("desk/send=5").await;
    let repeat_after = |outcome| {
        let mail = || request("send", &json!({ "to": "ada@example.com", "body": outcome }));
        let (first, mut second) = (mail(), mail());
        let id = caller.authorize(&first, "allowed");
        let response = caller.ask("call.authorize", &second);
        assert_eq!(response["isDuplicate"], true);
        second["executionId"] = json!(decided(response, "pending"));
        caller.report(&id, &first, outcome, false);
        caller.ask("call.authorize", &second)
    };
    decided(repeat_after("failed"), "allowed");
    let repeated = repeat_after("completed");
    assert_contains(repeated["reason"].as_str().unwrap(), "had not finished");
    decided(repeated, "pending");
    caller.world.replays_without_differences();
}

#[tokio::test]
async fn omitting_a_default_currency_does_not_make_a_new_payment() {
    let caller = Caller::in_task("desk/pay=5").await;
    let (world, inputs) = (&caller.world, json!({ "to": "DE89370400", "cents": 530 }));
    let id = caller.authorize(&request("pay", &inputs), "pending");
    world.wait_until(&id, "execution.step.blocked").await;
    let stated = caller.ask("call.authorize", &pay(530, ""));
    assert_contains(stated["reason"].as_str().unwrap(), &id);
    world
        .type_in(&correction(&id, "call", &inputs.to_string(), "a mistake"))
        .exits(1)
        .stderr_has(r#"even to use its default, "EUR""#);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_repeatable_call_finds_the_execution_that_an_operator_retried() {
    let caller = Caller::in_task("desk/send").await;
    let get = || request("get", &json!({}));
    let first = get();
    let id = caller.authorize(&first, "allowed");
    caller.report(&id, &first, "failed", false);
    caller.world.ask(&["execution", "retry", &id]);
    assert_eq!(caller.authorize(&get(), "allowed"), id);
    assert_ne!(caller.authorize(&get(), "allowed"), id);
    caller.world.replays_without_differences();
}

#[tokio::test]
async fn a_permit_does_not_cover_a_call_that_may_be_a_duplicate() {
    let caller = Caller::in_task("desk/get").await;
    let (world, bundle) = (&caller.world, caller.world.write_default_bundle());
    let permit = r#"@id("desk") @reason("trusted") permit (principal, action in Action::"run", resource in Skill::"desk");"#;
    std::fs::write(bundle.join("desk.cedar"), permit).unwrap();
    world.ask(&["policy", "activate", bundle.to_str().unwrap()]);
    let task = world.ask(&[
        "task",
        "open",
        "Pay DE89370400, and tell ada@example.com",
        "--agent",
        "desktop-agent",
    ]);
    let caller = Caller { task, ..caller };
    let mail = |to| request("send", &json!({ "to": to }));
    for (first, second) in [
        (pay(10, "a"), pay(10, "b")),
        (mail("ada@example.com"), mail("Ada@example.com")),
    ] {
        caller.report(&caller.authorize(&first, "allowed"), &first, "failed", true);
        let response = caller.ask("call.authorize", &second);
        assert_contains(
            response["reason"].as_str().unwrap(),
            "could duplicate an effect",
        );
    }
    caller.world.replays_without_differences();
}

#[tokio::test]
async fn a_retry_does_not_reuse_a_vote_that_predates_the_same_payment() {
    let caller = Caller::in_task("desk/send").await;
    let (world, first) = (&caller.world, super::waiting(pay(10, "a")));
    let id = caller.authorize(&pay(10, "a"), "pending");
    world.wait_until(&id, "execution.step.blocked").await;
    world.ask(&["execution", "approve", &id, "--vary", "reason", "--yes"]);
    caller.report(
        &caller.authorize(&first, "allowed"),
        &first,
        "failed",
        false,
    );
    let paid = caller.authorize(&pay(10, "b"), "allowed");
    world.ask(&["execution", "retry", &id]);
    let response = caller.ask("call.authorize", &pay(10, "a"));
    assert_contains(
        response["reason"].as_str().unwrap(),
        &format!("the same payment, in execution {paid}"),
    );
    world.replays_without_differences();
}
