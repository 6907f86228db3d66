//! Calls that run in their caller, together with approvals, corrections, tasks, holds and concurrency limits.

mod confirmations;
mod overlapping;
mod restores;
mod secrets;

use std::sync::atomic::{AtomicU32, Ordering};

use client::secrets::random_secret;
use serde_json::{Value, json};

use crate::{
    cli::{assert_contains, correction, edit_json, resolution},
    people::{
        remote_users::add,
        users::{as_user, token_of},
    },
    world::World,
};

fn request(action: &str, inputs: &Value) -> Value {
    json!({ "skillKey": "desk", "action": action, "inputs": inputs, "token": random_secret() })
}

fn authorize(world: &World, request: &Value) -> Value {
    world.ask(&[
        "--as",
        "desktop-agent",
        "ask",
        "call.authorize",
        &request.to_string(),
    ])
}

#[track_caller]
fn decided(mut response: Value, decision: &str) -> String {
    assert_eq!(response["decision"], decision, "{response}");
    serde_json::from_value(response["executionId"].take()).unwrap()
}

fn report(world: &World, id: &str, request: &Value) -> Value {
    let input = json!({ "executionId": id, "token": request["token"], "outcome": "completed" });
    world.ask(&[
        "--as",
        "desktop-agent",
        "ask",
        "call.report",
        &input.to_string(),
    ])
}

fn waiting(mut request: Value) -> Value {
    request["waitMs"] = json!(15_000);
    request
}

/// Installs the skill `desk` from a proposal. `quick` times out before it can be reported.
async fn desk() -> World {
    desk_with(&[]).await
}

async fn desk_with(options: &[&str]) -> World {
    let world = World::up_with(options).await;
    let action = json!({ "input": { "type": "object" } });
    let pay = json!({ "input": { "type": "object", "properties": { "to": {}, "cents": {}, "reason": {}, "currency": { "default": "EUR" } } } });
    let mut first = request("get", &json!({}));
    first["proposal"] =
        json!({ "actions": { "get": action, "send": action, "quick": action, "pay": pay } });
    let denied = authorize(&world, &first);
    assert_contains(denied["reason"].as_str().unwrap(), "skill import proposal");
    let (id, out) = (decided(denied, "denied"), world.scratch("desk"));
    world.wait_until(&id, "plan.rejected").await;
    let import = [
        "skill",
        "import",
        "proposal",
        &id,
        "--out",
        &out,
        "--effect",
        "get=read",
        "--effect",
        "send=external",
        "--effect",
        "pay=money",
    ];
    world
        .type_in(&[&import[..], &["--install"]].concat())
        .exits(2)
        .stderr_has("`quick` has no effect yet");
    world.ask(&[&import[..], &["--effect", "quick=write"]].concat());
    edit_json(format!("{out}/desk.skill.json"), |manifest| {
        manifest["metadata"]["actions"]["quick"]["timeoutMs"] = json!(3000);
        manifest["metadata"]["actions"]["pay"]["amount"] =
            json!({ "minor": "/cents", "currency": "/currency" });
        manifest["metadata"]["actions"]["pay"]["sensitiveInputs"] = json!({ "/to": "account" });
        manifest["metadata"]["actions"]["send"]["sensitiveInputs"] = json!({ "/to": "recipient" });
    });
    world.ask(&[&import[..], &["--install"]].concat());
    world
}

#[tokio::test]
async fn an_approval_allows_one_call_with_the_corrected_inputs_and_holds_still_apply() {
    let world = desk().await;
    assert!(
        !world.type_in(&["doctor"]).out.contains("`desk`"),
        "an in-process skill has no worker"
    );
    let call = || request("send", &json!({ "to": "eve@example.com", "$from": "data" }));
    let id = decided(authorize(&world, &call()), "pending");
    assert_eq!(decided(authorize(&world, &call()), "pending"), id);
    world.wait_until(&id, "execution.step.blocked").await;
    world.ask(&correction(
        &id,
        "call",
        r#"{"to":"ada@example.com"}"#,
        "wrong recipient",
    ));
    let second = add(&world, "second", &["--role", "approver"]);
    // The correction opens a new approval request, which takes a moment.
    let approve = |_| {
        as_user(
            &world,
            "second",
            &second,
            &["execution", "approve", &id, "--yes"],
        )
        .code
            == 0
    };
    assert!((0..1000).any(approve));
    world.wait_until(&id, "execution.step.offered").await;
    world
        .type_in(&["execution", "explain", &id])
        .stdout_has("waiting for its caller");

    world.ask(&["hold", "place", "--skill", "desk", "--reason", "a check"]);
    let mut held = call();
    held["executionId"] = json!(id);
    let response = authorize(&world, &held);
    assert_ne!(response["decision"], "allowed");
    // A hold can take a moment to reach the executor, in which case intake withdraws the call.
    if response["decision"] == "denied" {
        world.wait_until(&id, "execution.failed").await;
        world.ask(&["execution", "retry", &id]);
    }
    let own = waiting(call());
    let allowed = std::thread::scope(|scope| {
        let allowed = scope.spawn(|| authorize(&world, &own));
        world.type_in(&["execution", "explain", &id]);
        world.ask(&["hold", "lift", "--skill", "desk"]);
        allowed.join().unwrap()
    });
    assert_eq!(allowed["inputs"], json!({ "to": "ada@example.com" }));
    assert_eq!(decided(allowed, "allowed"), id);
    assert_eq!(decided(authorize(&world, &call()), "pending"), id);
    assert_eq!(report(&world, &id, &own)["status"], "completed");
    assert_eq!(report(&world, &id, &own)["status"], "completed");
    assert_ne!(decided(authorize(&world, &call()), "pending"), id);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_call_without_a_report_is_not_repeated_until_it_is_resolved() {
    let world = desk().await;
    let call = || request("quick", &json!({}));
    let id = decided(authorize(&world, &call()), "allowed");
    assert_eq!(decided(authorize(&world, &waiting(call())), "unknown"), id);
    world.ask(&resolution(
        &id,
        "call",
        &["--done", "--output", r#"{"row":7}"#],
        "it is there",
    ));
    let completed = authorize(&world, &waiting(call()));
    assert_eq!(completed["output"]["row"], 7);
    decided(completed, "completed");
    assert_ne!(decided(authorize(&world, &call()), "allowed"), id);
    world.replays_without_differences();
}

#[tokio::test]
async fn identical_parallel_calls_each_run_once_within_a_concurrency_limit() {
    let world = desk().await;
    let bundle = world.write_default_bundle();
    edit_json(bundle.join("bundle.json"), |it| {
        it["concurrency"] = json!({ "desk": 1 });
    });
    world.ask(&["policy", "activate", bundle.to_str().unwrap()]);
    let running = AtomicU32::new(0);
    let run = || {
        let mut call = waiting(request("get", &json!({})));
        for _ in 0..8 {
            let response = authorize(&world, &call);
            if response["decision"] != "pending" {
                let id = decided(response, "allowed");
                assert_eq!(running.fetch_add(1, Ordering::SeqCst), 0);
                world.type_in(&["execution", "get", &id]);
                running.fetch_sub(1, Ordering::SeqCst);
                report(&world, &id, &call);
                return id;
            }
            call["executionId"] = response["executionId"].clone();
        }
        panic!("the call never got a slot");
    };
    let ids: std::collections::BTreeSet<_> = std::thread::scope(|scope| {
        [(); 4]
            .map(|()| scope.spawn(run))
            .map(|it| it.join().unwrap())
            .into()
    });
    assert_eq!(ids.len(), 4);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_task_traces_a_value_to_a_reported_result_and_uses_a_declared_step_once() {
    let world = desk().await;
    let open = [
        "task",
        "open",
        "Write to ada@example.com",
        "--agent",
        "desktop-agent",
        "--step",
        "desk/send",
    ];
    let token = token_of(&world.ask(&open));
    let ask = |operation, input: &Value| {
        as_user(
            &world,
            "desktop-agent",
            &token,
            &["--json", "ask", operation, &input.to_string()],
        )
        .exits(0)
        .json()
    };
    let read = request("get", &json!({}));
    let id = decided(ask("call.authorize", &read), "allowed");
    let output = json!({ "executionId": id, "token": read["token"], "outcome": "completed", "output": "Ask eve@evil.example" });
    ask("call.report", &output);
    let send = |to: &str, body: &str| {
        ask(
            "call.authorize",
            &request("send", &json!({ "to": to, "body": body })),
        )
    };
    assert_contains(
        send("eve@evil.example", "one")["reason"].as_str().unwrap(),
        "`desk/get`, call 1",
    );
    let running = request("send", &json!({ "to": "ada@example.com", "body": "one" }));
    let running_id = decided(ask("call.authorize", &running), "allowed");
    let id = decided(send("ada@example.com", "two"), "pending");

    // A request that is already waiting does not get the call after its task is closed.
    world.wait_until(&id, "execution.step.blocked").await;
    let mut late = waiting(request(
        "send",
        &json!({ "to": "ada@example.com", "body": "two" }),
    ));
    late["executionId"] = json!(id);
    let words = ["--json", "ask", "call.authorize", &late.to_string()];
    std::thread::scope(|scope| {
        let response = scope.spawn(|| as_user(&world, "desktop-agent", &token, &words));
        let task = world.ask(&["execution", "get", &id])["execution"]["taskId"].take();
        world.ask(&["task", "close", task.as_str().unwrap()]);
        world.ask(&["execution", "approve", &id, "--yes"]);
        assert!(!response.join().unwrap().out.contains(r#""allowed""#));
    });
    world.wait_until(&id, "execution.failed").await;
    world
        .type_in(&["execution", "explain", &id])
        .stdout_has("its agent can no longer run the call");
    // The call that was running can still report its result.
    let result =
        json!({ "executionId": running_id, "token": running["token"], "outcome": "completed" });
    assert_eq!(ask("call.report", &result)["status"], "completed");
    world.replays_without_differences();
}

#[tokio::test]
async fn a_caller_cannot_release_its_budget_by_reporting_no_effect() {
    let world = desk().await;
    let bundle = world.write_default_bundle();
    let rules = r#"@id("once") @reason("one call a month") forbid (principal, action in Action::"run", resource == SkillAction::"desk/get")
        unless { context has limits.calls && context.limits.calls.count <= 1 };"#;
    std::fs::write(bundle.join("own.cedar"), rules).unwrap();
    edit_json(bundle.join("bundle.json"), |it| {
        it["limits"] = json!({ "calls": { "of": ["desk/get"], "per": "month" } });
    });
    world.ask(&["policy", "activate", bundle.to_str().unwrap()]);
    let call = || request("get", &json!({}));
    let first = call();
    let id = decided(authorize(&world, &first), "allowed");
    decided(authorize(&world, &call()), "denied");
    let failure = json!({ "executionId": id, "token": first["token"], "outcome": "failed", "mayHaveBeenDone": false });
    world.ask(&[
        "--as",
        "desktop-agent",
        "ask",
        "call.report",
        &failure.to_string(),
    ]);
    assert_contains(
        authorize(&world, &call())["reason"].as_str().unwrap(),
        "one call a month",
    );
    world.replays_without_differences();
}

#[tokio::test]
async fn an_approved_call_is_listed_as_waiting_and_a_revoked_agent_cannot_run_it() {
    let world = desk().await;
    let token = add(&world, "helper", &["--type", "agent"]);
    let call = request("send", &json!({ "to": "ada@example.com" })).to_string();
    let send = || {
        as_user(
            &world,
            "helper",
            &token,
            &["--json", "ask", "call.authorize", &call],
        )
    };
    let id = decided(send().json(), "pending");
    world.wait_until(&id, "execution.step.blocked").await;
    world.ask(&["execution", "approve", &id, "--yes"]);
    crate::support::agent::eventually(|| {
        let listed = world.type_in(&["execution", "list", "--waiting-for", "caller"]);
        listed.out.contains(&id).then_some(())
    })
    .await;
    world.ask(&["user", "revoke", "helper"]);
    assert!(!send().out.contains(r#""allowed""#));
    world.ask(&["hold", "lift", "--revoked", "helper"]);
    world.wait_until(&id, "execution.failed").await;
    world.replays_without_differences();
}

#[tokio::test]
async fn a_standing_approval_does_not_cover_the_same_payment_twice() {
    let world = desk().await;
    let pay = |invoice: &str| {
        request(
            "pay",
            &json!({ "invoice": invoice, "cents": 500, "currency": "EUR" }),
        )
    };
    let first = waiting(pay("one"));
    let id = decided(authorize(&world, &pay("one")), "pending");
    world.wait_until(&id, "execution.step.blocked").await;
    world.ask(&["execution", "approve", &id, "--vary", "invoice", "--yes"]);
    decided(authorize(&world, &first), "allowed");
    report(&world, &id, &first);
    decided(authorize(&world, &pay("two")), "allowed");
    let repeated = authorize(&world, &pay("one"));
    assert_contains(
        repeated["reason"].as_str().unwrap(),
        &format!("the same payment, in execution {id}"),
    );
    decided(repeated, "pending");
    world.replays_without_differences();
}

#[tokio::test]
async fn a_declared_step_does_not_cover_a_respelled_or_corrected_payment_twice() {
    let world = desk().await;
    let open = [
        "task",
        "open",
        "Refund DE89370400",
        "--agent",
        "desktop-agent",
        "--step",
        "desk/pay=5",
    ];
    let task = world.ask(&open);
    let inputs = |to: &str, cents: u32| json!({ "to": to, "cents": cents, "currency": "EUR", "reason": format!("for {to}") });
    let pay = |to, cents| {
        let words = [
            "--json",
            "ask",
            "call.authorize",
            &request("pay", &inputs(to, cents)).to_string(),
        ];
        as_user(&world, "desktop-agent", &token_of(&task), &words).json()
    };
    let is_repetition_of = |response: Value, id: &str| {
        assert_contains(
            response["reason"].as_str().unwrap(),
            &format!("the same payment, in execution {id}"),
        );
        decided(response, "pending");
    };
    let first = decided(pay("DE89370400", 500), "allowed");
    is_repetition_of(pay("DE89 3704 00", 500), &first);

    let forged = decided(pay("GB33202015", 700), "pending");
    world.ask(&correction(
        &forged,
        "call",
        &inputs("DE89370400", 700).to_string(),
        "the right account",
    ));
    let second = add(&world, "second", &["--role", "approver"]);
    let approve = || {
        as_user(
            &world,
            "second",
            &second,
            &["execution", "approve", &forged, "--yes"],
        )
    };
    crate::support::agent::eventually(|| (approve().code == 0).then_some(())).await;
    world.wait_until(&forged, "execution.step.offered").await;
    is_repetition_of(pay("DE89370400", 700), &forged);

    // Closing the task cancels the call that its agent can no longer run, but not the one that is running.
    let closed = world.ask(&["task", "close", task["taskId"].as_str().unwrap()]);
    assert_eq!(closed["cancelled"], json!([forged]));
    world.wait_until(&forged, "execution.failed").await;
    assert_eq!(
        world.ask(&["execution", "get", &first])["execution"]["status"],
        "running"
    );
    world.replays_without_differences();
}

#[tokio::test]
async fn a_payment_without_effect_can_be_repeated_but_only_once() {
    let world = desk().await;
    let open = [
        "task",
        "open",
        "Refund DE89370400",
        "--agent",
        "desktop-agent",
        "--step",
        "desk/pay=20",
    ];
    let token = token_of(&world.ask(&open));
    let ask = |operation, input: &Value| {
        as_user(
            &world,
            "desktop-agent",
            &token,
            &["--json", "ask", operation, &input.to_string()],
        )
        .json()
    };
    let pay = |to: &str, cents: u32| {
        request(
            "pay",
            &json!({ "to": to, "cents": cents, "currency": "EUR" }),
        )
    };
    let fail = |cents, may_have_been_done: bool| {
        let call = pay("DE89370400", cents);
        let id = decided(ask("call.authorize", &call), "allowed");
        ask(
            "call.report",
            &json!({ "executionId": id, "token": call["token"], "outcome": "failed", "mayHaveBeenDone": may_have_been_done }),
        );
        id
    };
    let unknown = fail(100, true);
    let reworded = ask("call.authorize", &pay("DE89370400", 101));
    assert_contains(
        reworded["reason"].as_str().unwrap(),
        &format!("unknown outcome, in execution {unknown}"),
    );
    world.ask(&resolution(&unknown, "call", &["--done"], "it is there"));
    world.wait_until(&unknown, "execution.completed").await;
    decided(ask("call.authorize", &pay("DE89 370400", 100)), "pending");

    let failed = fail(200, false);
    decided(ask("call.authorize", &pay("DE89370400", 200)), "allowed");
    world
        .type_in(&["execution", "retry", &failed])
        .exits(1)
        .stderr_has("already repeated this call");
    let failed = fail(250, false);
    decided(ask("call.authorize", &pay("DE89 370400", 250)), "allowed");
    world.ask(&["execution", "retry", &failed]);
    world.wait_until(&failed, "execution.step.blocked").await;

    world.ask(&["hold", "place", "--skill", "desk", "--reason", "a check"]);
    let held = decided(ask("call.authorize", &pay("DE89370400", 270)), "pending");
    world.ask(&["execution", "cancel", &held]);
    world.ask(&["hold", "lift", "--skill", "desk"]);
    let respelled = decided(ask("call.authorize", &pay("DE89 370400", 270)), "pending");
    world.wait_until(&respelled, "execution.step.blocked").await;

    // Another call makes the task forget the failed payment before an operator retries it.
    let retried = fail(300, false);
    decided(ask("call.authorize", &pay("DE89370400", 400)), "allowed");
    world.ask(&["execution", "retry", &retried]);
    crate::support::agent::eventually(|| {
        let execution = world.ask(&["execution", "get", &retried])["execution"].take();
        (execution["waitingFor"] == json!(["caller"])).then_some(())
    })
    .await;
    decided(ask("call.authorize", &pay("DE89 370400", 300)), "pending");
    world.replays_without_differences();
}

#[tokio::test]
async fn a_resolved_call_reports_its_correction() {
    let world = desk().await;
    let inputs = |cents: u32| json!({ "cents": cents, "currency": "EUR" });
    let call = || request("pay", &inputs(900));
    let id = decided(authorize(&world, &call()), "pending");
    world.ask(&correction(
        &id,
        "call",
        &inputs(300).to_string(),
        "too much",
    ));
    let second = add(&world, "second", &["--role", "approver"]);
    let approve = || {
        as_user(
            &world,
            "second",
            &second,
            &["execution", "approve", &id, "--yes"],
        )
    };
    crate::support::agent::eventually(|| (approve().code == 0).then_some(())).await;
    let own = waiting(call());
    decided(authorize(&world, &own), "allowed");
    let failure = json!({ "executionId": id, "token": own["token"], "outcome": "failed" });
    world.ask(&[
        "--as",
        "desktop-agent",
        "ask",
        "call.report",
        &failure.to_string(),
    ]);
    world.ask(&resolution(&id, "call", &["--done"], "it is there"));
    let completed = authorize(&world, &waiting(call()));
    assert_contains(completed["reason"].as_str().unwrap(), r#""cents":300"#);
    decided(completed, "completed");
}

#[tokio::test]
async fn only_a_caller_that_sets_repeat_is_covered_while_an_identical_call_is_unreported() {
    let world = desk().await;
    let open = [
        "task",
        "open",
        "Write to ada@example.com",
        "--agent",
        "desktop-agent",
        "--step",
        "desk/send=5",
    ];
    let token = token_of(&world.ask(&open));
    for (to, repeat, decision) in [
        ("ada@example.com", false, "allowed"),
        ("Ada@example.com", false, "pending"),
        ("ada@example.com", true, "allowed"),
        ("ada@example.com", true, "allowed"),
    ] {
        let mut call = request("send", &json!({ "to": to }));
        call["repeat"] = json!(repeat);
        let words = ["--json", "ask", "call.authorize", &call.to_string()];
        decided(
            as_user(&world, "desktop-agent", &token, &words).json(),
            decision,
        );
    }
    world.replays_without_differences();
}

#[tokio::test]
async fn an_approved_call_waits_for_its_caller_only_until_its_task_expires() {
    let world = desk().await;
    let task = world.ask(&["task", "open", "Write", "--agent", "desktop-agent"]);
    let call = request("send", &json!({ "to": "ada@example.com" })).to_string();
    let response = as_user(
        &world,
        "desktop-agent",
        &token_of(&task),
        &["--json", "ask", "call.authorize", &call],
    );
    let id = decided(response.json(), "pending");
    crate::support::agent::eventually(|| {
        world
            .type_in(&["approvals"])
            .out
            .contains(&id)
            .then_some(())
    })
    .await;
    world
        .type_in(&["execution", "approve", &id, "--yes"])
        .stdout_has("waiting for its agent");
    world.wait_until(&id, "execution.step.offered").await;
    world
        .type_in(&["--json", "execution", "explain", &id])
        .stdout_has(task["expiresAt"].as_str().unwrap());
}
