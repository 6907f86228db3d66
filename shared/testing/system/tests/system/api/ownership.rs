//! An agent reaches only its own work, through every operation and feed.

use contracts::registry::{OperationName as Op, examples};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::{
    cli::HELLO,
    support::transports::{Newcomer, PATIENCE, Plane, WORKSPACE},
};

const SECRET: &str = "Severance pay";

/// Submits an intent that waits for a manual start, and returns the fields that identify it.
async fn submit(plane: &Plane, who: &str, text: &str) -> Value {
    let draft =
        json!({ "steps": [{ "id": "a", "uses": "core.signal/wait", "with": { "name": "go" } }] });
    let intent =
        json!({ "workspaceId": WORKSPACE, "text": text, "draft": draft, "start": "manual" });
    let submitted = plane.ask(who, Op::IntentSubmit, &intent).await;
    let id = submitted.text("executionId");
    let verified = plane
        .until(WORKSPACE, &id, contracts::event::EventName::PlanVerified)
        .await;
    json!({
        "executionId": id, "executionIds": [id], "runId": format!("{id}:1"), "planId": verified["planId"],
        "intentId": submitted.text("intentId"), "scheduleId": who, "name": "go",
    })
}

/// Returns the operation's example with these IDs, and without the fields that name its caller.
fn request(operation: Op, ids: &Value) -> Value {
    let mut fields = examples::input(operation);
    fields.retain(|name, _| {
        !name.ends_with("By") && !["by", "draft", "policyVersion"].contains(&name.as_str())
    });
    for (name, value) in &mut fields {
        *value = ids.get(name).unwrap_or(value).clone();
    }
    fields.into()
}

/// Reads a feed until `end` appears.
async fn read_feed(plane: &Plane, path: &str, end: &str) -> String {
    let (mut feed, mut text) = (plane.feed(WORKSPACE, "bot", path).await, String::new());
    let until = Instant::now() + PATIENCE;
    while !text.contains(end) {
        assert!(Instant::now() < until, "`{end}` is not in {text}");
        text.push_str(&String::from_utf8_lossy(
            &feed.chunk().await.unwrap().unwrap(),
        ));
    }
    text
}

/// Queries that cannot be limited to the caller's own work.
const WORKSPACE_WIDE: [Op; 9] = [
    Op::ApprovalList,
    Op::IncidentList,
    Op::PolicyExplain,
    Op::PolicySimulate,
    Op::PolicyCheck,
    Op::PolicyPrepare,
    Op::OverviewGet,
    Op::TaskApprovalList,
    Op::EventList,
];

#[tokio::test]
#[expect(
    clippy::too_many_lines,
    reason = "all operations share one control plane"
)]
async fn an_agent_reaches_only_its_own_work() {
    let bot = Newcomer {
        workspace: WORKSPACE.to_owned(),
        id: "bot".to_owned(),
        may: &[
            "--type",
            "agent",
            "--role",
            "submitter",
            "--grant",
            "schedule.create",
        ],
    };
    let plane = Plane::open(&[], &[bot]).await;
    let schedule = |id: &str, text: &str| {
        let draft: Value = serde_json::from_str(HELLO).unwrap();
        json!({ "scheduleId": id, "cron": "0 0 1 1 *", "text": text, "draft": draft, "replace": true })
    };
    plane
        .ask(
            "submitter",
            Op::ScheduleCreate,
            &schedule("submitter", SECRET),
        )
        .await
        .ok();
    plane
        .ask("bot", Op::ScheduleCreate, &schedule("bot", "Mine"))
        .await
        .ok();
    let takeover = plane
        .ask("bot", Op::ScheduleCreate, &schedule("submitter", "Mine"))
        .await;
    assert_eq!(takeover.code(), "FORBIDDEN");
    let (mut retired, name) = (
        schedule("retired", "Old"),
        json!({ "scheduleId": "retired" }),
    );
    plane
        .ask("submitter", Op::ScheduleCreate, &retired)
        .await
        .ok();
    plane
        .ask("submitter", Op::ScheduleDisable, &name)
        .await
        .ok();
    retired["replace"] = json!(false);
    let takeover = plane.ask("bot", Op::ScheduleCreate, &retired).await;
    assert_eq!(takeover.code(), "SCHEDULE_EXISTS");
    let (theirs, own) = (
        submit(&plane, "submitter", SECRET).await,
        submit(&plane, "bot", "Mine").await,
    );
    let (their_id, own_id) = (
        theirs["executionId"].as_str().unwrap(),
        own["executionId"].as_str().unwrap(),
    );

    let events = read_feed(&plane, "/v1/events?back=1000", own_id).await;
    assert!(
        !events.contains(their_id) && !events.contains("principal.added"),
        "{events}"
    );
    read_feed(
        &plane,
        &format!("/v1/executions/{own_id}/events"),
        "plan.verified",
    )
    .await;
    let their_feed = plane
        .feed(
            WORKSPACE,
            "bot",
            &format!("/v1/executions/{their_id}/events"),
        )
        .await;
    assert_eq!(their_feed.status(), 404);
    for (list, id) in [(Op::ExecutionList, own_id), (Op::ScheduleList, "bot")] {
        let listed = plane.ask("bot", list, &json!({})).await;
        assert!(
            listed.ok()["total"] == 1 && listed.body.to_string().contains(id),
            "{listed:#?}"
        );
    }

    let before = plane.names(WORKSPACE, their_id).await;
    let mut limited: Vec<_> = Op::ALL
        .into_iter()
        .filter(|it| it.entry().own_grant.is_some())
        .collect();
    limited.retain(|it| {
        ![
            Op::ExecutionList,
            Op::ScheduleList,
            Op::TaskGet,
            Op::TaskList,
            Op::TaskClose,
            Op::ApprovalList,
            Op::TaskApprovalList,
        ]
        .contains(it)
    });
    for operation in limited {
        let hidden = plane
            .ask("bot", operation, &request(operation, &theirs))
            .await
            .body
            .to_string();
        assert!(
            hidden.contains("_NOT_FOUND") && !hidden.contains(SECRET),
            "{operation:?}: {hidden}"
        );
        let reached = plane.ask("bot", operation, &request(operation, &own)).await;
        let is_hidden = reached.body.to_string().contains("_NOT_FOUND");
        assert!(
            !is_hidden && ![400, 403].contains(&reached.status),
            "{operation:?}: {reached:#?}"
        );
    }
    assert_eq!(plane.names(WORKSPACE, their_id).await, before);
    for operation in WORKSPACE_WIDE {
        let denied = plane
            .ask("bot", operation, &request(operation, &theirs))
            .await;
        assert_eq!(denied.code(), "FORBIDDEN", "{operation:?}");
    }

    doctor_reports_wider_rights(&plane, their_id).await;
}

async fn doctor_reports_wider_rights(plane: &Plane, their_id: &str) {
    let doctor = || plane.world.type_in(&["doctor"]).out;
    assert!(!doctor().contains("agent `bot`"));
    plane
        .world
        .ask(&["user", "change", "bot", "--role", "submitter"]);
    plane
        .ask("bot", Op::ExecutionGet, &json!({ "executionId": their_id }))
        .await
        .ok();
    crate::support::agent::eventually(|| {
        doctor()
            .contains("agent `bot` has rights beyond its own work")
            .then_some(())
    })
    .await;
}
