//! The end user's confirmation instead of an approval, and the statistics on interruptions.

use serde_json::{Value, json};

use super::{authorize, decided, desk, request, waiting};
use crate::{
    cli::{assert_contains, correction, edit_json},
    people::{
        remote_users::add,
        users::{as_user, token_of},
    },
    world::{Answer, World},
};

/// The input `kinds` selects the policies. A call without it is confirmable.
const POLICIES: &str = r#"
@id("confirmable") @reason("the user can confirm it") @confirm("true")
permit (principal, action == Action::"runAssisted", resource == SkillAction::"desk/send")
unless { context has inputs.kind && context.inputs.kind == "plain" };

@id("high") @risk("high") @confirm("true")
forbid (principal, action == Action::"runAutonomous", resource == SkillAction::"desk/send")
when { context has inputs.kind && context.inputs.kind == "high" };

@id("vetoed") @confirm("false")
forbid (principal, action == Action::"runAutonomous", resource == SkillAction::"desk/send")
when { context has inputs.kind && context.inputs.kind == "vetoed" };

@id("named") @approvers("principal:approver")
forbid (principal, action == Action::"runAutonomous", resource == SkillAction::"desk/send")
when { context has inputs.kind && context.inputs.kind == "named" };

@id("quorum") @quorum("2")
forbid (principal, action == Action::"runAutonomous", resource == SkillAction::"desk/send")
when { context has inputs.kind && context.inputs.kind == "quorum" };

@id("budget")
forbid (principal, action == Action::"runAutonomous", resource == SkillAction::"desk/send")
when {
  context has inputs.kind && context.inputs.kind == "budget" &&
  context has limits.sent && context.limits.sent.count > 0
};

@id("never")
forbid (principal, action in Action::"run", resource == SkillAction::"desk/send")
when { context has inputs.kind && context.inputs.kind == "never" };
"#;

/// A task that the host `dev` opened.
struct Session {
    world: World,
    token: String,
}

impl Session {
    async fn open() -> Self {
        let world = desk().await;
        let bundle = world.write_default_bundle();
        std::fs::write(bundle.join("own.cedar"), POLICIES).unwrap();
        edit_json(bundle.join("bundle.json"), |it| {
            it["visible"] = json!({
                "kind": { "type": "string", "from": { "desk/send": ["/kinds"] } },
                "unused": { "type": "command", "from": { "desk/send": ["/command"] } },
            });
            it["limits"] = json!({ "sent": { "of": ["desk/send"], "per": "month" } });
            it["hook"] = json!({ "offlineInspection": true, "commands": "make: build\n" });
        });
        world.ask(&["policy", "activate", bundle.to_str().unwrap()]);
        let host = add(&world, "dev", &["--role", "agent-host"]);
        let open = ["--json", "task", "open", "Work", "--agent", "desktop-agent"];
        let token = token_of(&as_user(&world, "dev", &host, &open).exits(0).json());
        Self { world, token }
    }

    fn send(&self, operation: &str, input: &Value) -> Answer {
        let words = ["--json", "ask", operation, &input.to_string()];
        as_user(&self.world, "desktop-agent", &self.token, &words)
    }

    fn authorize(&self, call: &Value) -> Value {
        self.send("call.authorize", call).exits(0).json()
    }

    /// Returns the execution of a call that needs the user's confirmation.
    #[track_caller]
    fn confirmable(&self, call: &Value) -> String {
        let response = self.authorize(call);
        assert_eq!(response["confirm"], true, "{response}");
        decided(response, "allowed")
    }

    fn report(&self, id: &str, call: &Value, error: Option<&str>) {
        let mut input =
            json!({ "executionId": id, "token": call["token"], "outcome": "completed" });
        if let Some(code) = error {
            input["outcome"] = json!("failed");
            input["errorCode"] = json!(code);
            input["mayHaveBeenDone"] = json!(code == "TOOL_FAILED");
        }
        self.send("call.report", &input).exits(0);
    }

    fn outcome(&self, id: &str) -> Value {
        self.world.ask(&["log", id])["outcomeText"].take()
    }

    fn change_bundle(&self, change: impl FnOnce(&mut Value)) {
        let directory = self.world.scratch("changed");
        self.world.ask(&["policy", "get", "--write", &directory]);
        edit_json(format!("{directory}/bundle.json"), change);
        self.world.ask(&["policy", "activate", &directory]);
    }
}

fn call(method: &str, inputs: &Value) -> Value {
    let mut call = request("send", inputs);
    call["repeat"] = json!(true);
    call["policyFile"] = json!("own.cedar");
    call["confirmation"] = json!({ "method": method });
    call
}

fn without_confirmation(inputs: &Value) -> Value {
    let mut call = call("prompt", inputs);
    call.as_object_mut().unwrap().remove("confirmation");
    call
}

#[tokio::test]
async fn views_show_only_what_the_host_has_reported() {
    let session = Session::open().await;
    let world = &session.world;
    let inputs = json!({ "body": "one" });
    let confirmed = "confirmed by the end user, as reported by dev";

    let accepted = call("prompt", &inputs);
    let id = session.confirmable(&accepted);
    assert_eq!(session.outcome(&id), "Runs if the end user confirms");
    session.report(&id, &accepted, None);
    assert_eq!(session.outcome(&id), format!("Done, {confirmed}"));
    assert_eq!(world.ask(&["log", &id])["approvedBy"], Value::Null);

    let failing = call("prompt", &inputs);
    let id = session.confirmable(&failing);
    session.report(&id, &failing, Some("TOOL_FAILED"));
    assert_eq!(
        session.outcome(&id),
        format!("Outcome unknown, {confirmed}")
    );

    let declined = call("prompt", &inputs);
    let id = session.confirmable(&declined);
    session.report(&id, &declined, Some("NOT_CONFIRMED"));
    let summary = world.ask(&["log", &id]);
    assert_eq!(
        [
            &summary["outcome"],
            &summary["outcomeText"],
            &summary["next"]
        ],
        [&json!("not_run"), &json!("Not confirmed"), &Value::Null]
    );

    let execution = world.ask(&["execution", "get", &id])["execution"].take();
    assert_eq!(execution["failure"]["code"], "NOT_CONFIRMED");

    let mut always = call("always", &json!({ "password": "correct-horse-battery" }));
    always["confirmation"]["prefix"] = json!("zebra-deploy correct-horse-battery");
    let id = session.confirmable(&always);
    session.report(&id, &always, None);
    assert_contains(session.outcome(&id).as_str().unwrap(), "in advance");
    let trace = ["--json", "trace", "get", &id];
    let payloads = world.type_in(&["--json", "trace", "get", &id, "--payloads"]);
    payloads.exits(0).stdout_has("zebra-deploy");
    assert!(!payloads.out.contains("correct-horse-battery"));
    let viewer = add(world, "viewer", &["--role", "viewer"]);
    let masked = as_user(world, "viewer", &viewer, &trace);
    assert!(!masked.exits(0).out.contains("zebra-deploy"));
    world
        .type_in(&["erasure", "search", "zebra-deploy"])
        .stdout_has("/confirmation/prefix");

    let decisions = world.type_in(&["report", "decisions"]);
    let rows = |decision: &str| decisions.out.matches(&format!(",\"{decision}\",")).count();
    assert_eq!(
        [
            "allowed",
            "allowed_if_confirmed",
            "confirmed",
            "confirmed_in_advance",
            "not_confirmed"
        ]
        .map(rows),
        [0, 4, 2, 1, 1]
    );

    let directory = world.scratch("automatic");
    world.ask(&["policy", "get", "--write", &directory]);
    edit_json(format!("{directory}/bundle.json"), |it| {
        it["trial"] = json!(["desk"]);
    });
    world
        .type_in(&["policy", "simulate", &directory])
        .stdout_has("looser")
        .stdout_has("if the end user confirms");
    world.replays_without_differences();
}

#[tokio::test]
async fn only_policy_decides_where_a_confirmation_is_enough() {
    let session = Session::open().await;
    let world = &session.world;
    // An unreadable input matters only if a policy refers to it.
    let first = call(
        "prompt",
        &json!({ "kinds": ["other"], "command": "ls $DIR" }),
    );
    session.confirmable(&first);
    let needs_approval = [
        json!(["high"]),
        json!(["vetoed"]),
        json!(["named"]),
        json!(["quorum"]),
        json!(["budget"]),
        json!(["plain"]),
        json!(["other", "plain"]),
    ];
    for kinds in &needs_approval {
        let response = session.authorize(&call("prompt", &json!({ "kinds": kinds })));
        assert_eq!(response["decision"], "pending", "{kinds}: {response}");
        assert_eq!(response["hook"]["offlineInspection"], true);
        assert_eq!(response["isHeld"], Value::Null);
        let id = decided(response, "pending");
        world.wait_until(&id, "execution.step.blocked").await;
    }
    let denied = session.authorize(&call("command", &json!({ "kinds": ["never"] })));
    decided(denied, "denied");

    // Only a task's host can offer one, and only in `call.authorize`.
    let untasked = [
        "--as",
        "desktop-agent",
        "ask",
        "call.authorize",
        &first.to_string(),
    ];
    world.type_in(&untasked).stderr_has("only a task's host");
    let mut misplaced = call("prompt", &json!({}));
    misplaced["confirmation"]["prefix"] = json!("npm");
    session
        .send("call.authorize", &misplaced)
        .stderr_has("only to the method `always`");
    let intent = json!({
        "workspaceId": "demo", "text": "Send", "channelKey": "caller",
        "metadata": { "confirmation": { "method": "command" } },
        "draft": { "steps": [{ "id": "call", "uses": "desk/send", "with": { "body": "metadata" } }] },
    });
    let submitted = session.send("intent.submit", &intent).exits(0).json();
    let id = submitted["executionId"].as_str().unwrap();
    world.wait_until(id, "execution.step.blocked").await;
    assert_eq!(
        authorize(world, &request("get", &json!({})))["hook"],
        Value::Null
    );

    // Trial mode makes a confirmation unnecessary. The changed bundle keeps its `hook` section.
    session.change_bundle(|it| it["trial"] = json!(["desk"]));
    for method in ["prompt", "always"] {
        let response = session.authorize(&call(method, &json!({ "body": method })));
        assert_eq!(response["confirm"], Value::Null);
        assert_eq!(response["hook"]["commands"], "make: build\n");
        decided(response, "allowed");
    }

    let query = ["ask", "overview.get", r#"{"skillKey":"desk"}"#];
    let host = crate::support::agent::eventually(|| {
        let host = world.ask(&query)["interruptions"]["hosts"][0].take();
        (host["calls"] == 12 && host["trial"] == 1).then_some(host)
    })
    .await;
    assert_eq!(
        ["host", "prompts", "approvals", "denials"].map(|it| &host[it]),
        [&json!("dev"), &json!(1), &json!(8), &json!(1)]
    );
    assert_eq!(
        host["causes"][0],
        json!({ "count": 4, "policyId": "confirmable", "reason": "the user can confirm it" })
    );
    world.replays_without_differences();
}

#[tokio::test]
async fn a_confirmation_never_overrides_an_approver() {
    let session = Session::open().await;
    let world = &session.world;
    let inputs = json!({ "body": "rejected" });
    let id = decided(session.authorize(&without_confirmation(&inputs)), "pending");
    world.wait_until(&id, "execution.step.blocked").await;
    assert_eq!(
        decided(session.authorize(&call("always", &inputs)), "pending"),
        id
    );
    world.ask(&["execution", "reject", &id, "--reason", "no", "--yes"]);
    world.wait_until(&id, "execution.failed").await;
    decided(session.authorize(&call("command", &inputs)), "denied");
    let again = decided(session.authorize(&call("command", &inputs)), "pending");
    world.wait_until(&again, "execution.step.blocked").await;

    // A correction needs an approval, even if the corrected call would be confirmable.
    let plain = call("command", &json!({ "kinds": ["plain"] }));
    let id = decided(session.authorize(&plain), "pending");
    world.wait_until(&id, "execution.step.blocked").await;
    world.ask(&correction(&id, "call", r#"{"kinds":["other"]}"#, "safer"));
    assert_eq!(decided(session.authorize(&plain), "pending"), id);

    // A retry needs an approval, and a standing approval then makes a confirmation unnecessary.
    let inputs = json!({ "body": "retried" });
    let declined = call("prompt", &inputs);
    let id = session.confirmable(&declined);
    session.report(&id, &declined, Some("NOT_CONFIRMED"));
    world.ask(&["execution", "retry", &id]);
    world.wait_until(&id, "execution.step.blocked").await;
    world.ask(&["execution", "approve", &id, "--yes"]);
    let approved = session.authorize(&waiting(call("prompt", &inputs)));
    assert_eq!(approved["confirm"], Value::Null);
    assert_eq!(decided(approved, "allowed"), id);

    let inputs = json!({ "body": "standing" });
    let first = without_confirmation(&inputs);
    let id = decided(session.authorize(&first), "pending");
    world.wait_until(&id, "execution.step.blocked").await;
    world.ask(&["execution", "approve", &id, "--uses", "1", "--yes"]);
    decided(session.authorize(&waiting(first.clone())), "allowed");
    session.report(&id, &first, None);
    let covered = session.authorize(&call("prompt", &inputs));
    assert_eq!(covered["confirm"], Value::Null);
    decided(covered, "allowed");
    session.confirmable(&call("prompt", &inputs));
    world.replays_without_differences();
}

#[tokio::test]
async fn a_held_call_runs_only_with_the_confirmation_that_it_offered() {
    let session = Session::open().await;
    let world = &session.world;
    let inputs = [json!({ "body": "same" }), json!({ "body": "none" })];
    world.ask(&["hold", "place", "--skill", "desk"]);
    let mut held = Vec::new();
    for inputs in &inputs {
        // A hold can take a moment to reach the executor, in which case intake withdraws the call.
        let response = crate::support::agent::eventually(|| {
            Some(session.authorize(&call("always", inputs))).filter(|it| it["decision"] != "denied")
        })
        .await;
        assert_eq!(response["isHeld"], true, "{response}");
        held.push(decided(response, "pending"));
    }
    world.ask(&["hold", "lift", "--skill", "desk"]);
    let same = waiting(call("always", &inputs[0]));
    assert_eq!(session.confirmable(&same), held[0]);
    world.wait_until(&held[1], "execution.step.offered").await;
    let own = decided(
        session.authorize(&without_confirmation(&inputs[1])),
        "pending",
    );
    assert_ne!(own, held[1]);
    assert_eq!(session.outcome(&held[1]), "Not confirmed");

    world.ask(&["user", "revoke", "dev"]);
    let revoked = session.send("call.authorize", &call("always", &json!({})));
    assert!(!revoked.out.contains(r#""allowed""#));
    world.replays_without_differences();
}
