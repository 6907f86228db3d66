//! Drives two workspaces of one control plane concurrently. No request over any transport reveals anything about
//! the other workspace. Its objects get the same responses as objects that do not exist.
//!
//! Operations are chosen at random from a seed, which is printed on failure. To reproduce a failure, set
//! `CONTROL_PLANE_ISOLATION_SEED` to that seed. To run for longer, set `CONTROL_PLANE_ISOLATION_SECONDS`, for
//! example to 60 for one minute.

use std::time::Duration;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use contracts::{
    event::EventName, manifest::SkillManifest, problem::Code, registry::OperationName,
};
use domain::execution::intake::{SubmissionEndpoint as Through, keyed_id};
use serde_json::{Value, json};
use skills::{
    key::keygen,
    signature::{Validity, sign},
};
use tokio::time::Instant;

use crate::{
    api::{
        isolation::{Listeners, check_foreign_subjects, is_refused_by_the_broker},
        sides::{Ids, NAMES_NOTHING, Side, marked_requests, normalize, requests_for},
    },
    support::{
        stage::{installation, manifest, trusting},
        transports::{Newcomer, PATIENCE, Plane, Reply, Transport},
    },
};

/// The number of random operations per workspace if no duration is set.
const OPERATIONS: u32 = 150;

const SEED: u64 = 2_718_281_828;

/// The ID of an event that is published to one workspace's inbox but addressed to the other workspace.
const ASTRAY: &str = "astray";

const SIGNER: [u8; 32] = [7; 32];

/// The number of attempts to get equal responses in [`is_not_found`]. An execution in the requesting workspace may
/// change between the two requests, so the responses can differ by chance. A leak makes them differ every time.
const PAIRS: usize = 20;

/// Requests an object of the other workspace and one that does not exist. The responses must be equal and must find
/// nothing.
async fn is_not_found(
    plane: &Plane,
    sides: (&Side, &Side),
    transport: Transport,
    number: usize,
    (own, theirs): (&Ids, &Ids),
) {
    let side = sides.0;
    let (role, operation, _) = requests_for(side, theirs, own).swap_remove(number);
    let about = async |ids: &Ids| {
        let (_, _, input) = requests_for(side, ids, own).swap_remove(number);
        send(plane, sides, transport, role, operation, &input).await
    };
    let mut pairs = 0;
    let reply = loop {
        let nowhere = side.nowhere();
        let (reply, unknown) = (about(theirs).await, about(&nowhere).await);
        let (one, another) = (normalize(&reply, theirs), normalize(&unknown, &nowhere));
        pairs += 1;
        if one == another {
            break reply;
        }
        assert!(
            pairs < PAIRS,
            "{operation:?} through {transport:?} reveals that the object exists in another workspace: {one:#?} \
             and {another:#?}"
        );
    };
    if let Some(outcomes) = reply.body["outcomes"].as_array() {
        let not_found = Code::ExecutionNotFound.as_str();
        let mut codes = outcomes.iter().map(|outcome| &outcome["code"]);
        assert!(
            codes.all(|code| code == not_found),
            "{operation:?}: {reply:#?}"
        );
    } else if reply.is_answer() {
        assert_eq!(reply.body["total"], 0, "{operation:?}: {reply:#?}");
    } else {
        // An execution in the requesting workspace may have changed state, which causes these rejections.
        let passing = [
            Code::PolicyNotActive,
            Code::AlreadyStarted,
            Code::ExecutionEnded,
            Code::NoOpenBlock,
        ];
        let is_passing = passing.iter().any(|code| code.as_str() == reply.code());
        assert!(
            reply.status == 404 || is_passing,
            "{operation:?}: {reply:#?}"
        );
    }
    side.foreign.borrow_mut().insert(operation);
}

/// Gives a workspace its own bundle and skill.
async fn equip(plane: &Plane, sides: (&Side, &Side)) {
    let side = sides.0;
    let mut bundle = trusting();
    let policy = format!(
        "@id(\"own-{0}\")\n@reason(\"{0} says so\")\n\
         permit (principal, action == Action::\"runAssisted\", resource);\n",
        side.marker
    );
    bundle.policies.insert("own.cedar".to_owned(), policy);
    let mut own = json!(manifest("1.0.0"));
    own["skill"]["key"] = json!(side.skill);
    own["metadata"]["owner"] = json!(side.marker);
    let own: SkillManifest = serde_json::from_value(own).unwrap();
    let own = sign(&own, &keygen(SIGNER), Validity::default()).unwrap();
    for (operation, input) in [
        (OperationName::PolicyActivate, json!({ "bundle": bundle })),
        (OperationName::SkillInstall, installation(&own)),
    ] {
        let reply = send(plane, sides, Transport::Http, "admin", operation, &input).await;
        if operation == OperationName::PolicyActivate {
            side.policy.replace(reply.text("hash"));
        }
        reply.ok();
    }
}

/// Sends a request in one workspace and checks that the response contains nothing from the other.
async fn send(
    plane: &Plane,
    (side, other): (&Side, &Side),
    transport: Transport,
    role: &str,
    operation: OperationName,
    input: &Value,
) -> Reply {
    let who = side.person(role);
    let reply = plane
        .through(transport, side.workspace, &who, operation, input, None)
        .await;
    let text = format!("{} {:?}", reply.body, reply.headers);
    let request = format!("{operation:?} through {transport:?}");
    side.check_no_leak(other, &text, &request);
    assert!(reply.status < 500, "{operation:?}: {reply:#?}");
    reply
}

/// Checks that the requesting workspace's marker appears in the responses over every transport. Otherwise the
/// absence of the other marker would prove nothing.
async fn own_marker_is_returned(plane: &Plane, sides: (&Side, &Side)) {
    let side = sides.0;
    for (operation, input) in marked_requests(&side.any()) {
        for transport in Transport::ALL {
            let reply = send(plane, sides, transport, "admin", operation, &input).await;
            let marked = side.marked.borrow();
            let here = format!("{operation:?} through {transport:?}");
            assert!(marked.contains(&here), "no marker in {here}: {reply:#?}");
        }
    }
    for transport in Transport::ALL {
        let (list, all) = (OperationName::SkillList, json!({ "limit": 100 }));
        let listed = send(plane, sides, transport, "admin", list, &all).await;
        let listed = listed.ok().to_string();
        // A skill list contains the skill keys, which have no marker.
        assert!(listed.contains(side.skill), "{transport:?}: {listed}");
        assert!(!listed.contains(sides.1.skill), "{transport:?}: {listed}");
    }
}

/// The kinds of intent: without a draft, with a draft, and with a draft that requires approval.
const KINDS: usize = 3;

async fn submit(plane: &Plane, sides: (&Side, &Side), transport: Transport, kind: usize) -> Ids {
    let side = sides.0;
    let mut input = json!({
        "workspaceId": side.workspace, "text": side.text("look after it"),
        "metadata": { "note": side.marker }, "channelKey": side.marker,
    });
    if kind > 0 {
        input["draft"] = side.draft();
        input["mode"] = json!(["autonomous", "assist"][kind - 1]);
    }
    let operation = OperationName::IntentSubmit;
    let reply = send(plane, sides, transport, "submitter", operation, &input).await;
    let execution = reply.text("executionId");
    let plan = if kind > 0 {
        let compiled = EventName::PlanCompiled;
        let compiled = plane.until(side.workspace, &execution, compiled).await;
        compiled["planId"].as_str().unwrap().to_owned()
    } else {
        side.chance.borrow_mut().id()
    };
    let block = if kind == 2 {
        let blocked = EventName::StepBlocked;
        let blocked = plane.until(side.workspace, &execution, blocked).await;
        blocked["blockId"].as_str().unwrap().to_owned()
    } else {
        side.chance.borrow_mut().id()
    };
    let intent = reply.text("intentId");
    known(side, execution, [intent, plan, block])
}

fn known(side: &Side, execution: String, [intent, plan, block]: [String; 3]) -> Ids {
    let ids = Ids {
        execution,
        intent,
        plan,
        block,
        skill: side.skill.to_owned(),
        policy: side.policy.borrow().clone(),
        person: side.person("submitter"),
    };
    side.executions.borrow_mut().push(ids.clone());
    ids
}

/// Publishes an intent to the workspace's own inbox and waits until intake has received it.
async fn publish(plane: &Plane, side: &Side) {
    let id = side.chance.borrow_mut().draw().to_string();
    let event = json!({
        "specversion": "1.0", "type": "controlPlane.intent.submit", "id": id, "source": "/desk",
        "data": {
            "workspaceId": side.workspace, "text": side.text("from the inbox"),
            "draft": side.draft(),
        },
    });
    to_inbox(plane, side, &event).await;
    let workspace = side.workspace.parse().unwrap();
    let execution = keyed_id(&workspace, Through::CloudEvents, "/desk", &id).to_string();
    let received = EventName::IntentReceived;
    let received = plane.until(side.workspace, &execution, received).await;
    let intent = received["intentId"].as_str().unwrap().to_owned();
    let [plan, block] = [(), ()].map(|()| side.chance.borrow_mut().id());
    known(side, execution, [intent, plan, block]);
}

/// Checks that a plan that uses the other workspace's skill is rejected like one that uses an unknown skill.
async fn a_skill_of_the_other_is_unknown(plane: &Plane, sides: (&Side, &Side)) {
    let (side, other) = sides;
    let (theirs, nowhere) = (other.any(), side.nowhere());
    let mut answers = Vec::new();
    for ids in [&theirs, &nowhere] {
        let uses = format!("{}/tell", ids.skill);
        let input = json!({
            "workspaceId": side.workspace, "text": side.text("with another's skill"),
            "draft": { "steps": [{ "id": "only", "uses": uses, "with": {} }] },
        });
        let submit = OperationName::IntentSubmit;
        let reply = send(plane, sides, Transport::Nats, "submitter", submit, &input).await;
        let (execution, intent) = (reply.text("executionId"), reply.text("intentId"));
        let input = json!({ "executionId": execution, "intentId": intent });
        let compile = OperationName::PlanCompile;
        let reply = send(plane, sides, Transport::Nats, "submitter", compile, &input).await;
        assert_eq!(reply.code(), Code::PlanRejected.as_str(), "{reply:#?}");
        let mut ids = ids.clone();
        ids.execution = execution;
        answers.push(normalize(&reply, &ids));
    }
    assert_eq!(answers[0], answers[1]);
}

/// Checks that the same idempotency key in two workspaces creates two executions.
async fn one_key_is_two_executions(plane: &Plane, sides: [&Side; 2]) {
    let mut ids = Vec::new();
    for side in sides {
        let input = json!({ "workspaceId": side.workspace, "text": side.text("once") });
        let (who, submit) = (side.person("submitter"), OperationName::IntentSubmit);
        let key = Some("the same in both");
        let reply = plane
            .through(Transport::Http, side.workspace, &who, submit, &input, key)
            .await;
        assert_eq!(reply.status, 201, "{reply:#?}");
        ids.push(reply.text("executionId"));
    }
    assert_ne!(ids[0], ids[1]);
}

/// Checks that the intent for the other workspace is rejected, and that a workspace lists only the rejected
/// messages from its own inbox.
fn only_its_own_is_refused(plane: &Plane, side: &Side) {
    let listed = || {
        let words = ["inbox", "refused", "--workspace", side.workspace];
        let listed = plane.world.ask(&words);
        listed["items"].as_array().unwrap().clone()
    };
    let is_astray = |item: &Value| {
        let payload = item["refusal"]["payload"].as_str().unwrap();
        let payload = STANDARD.decode(payload).unwrap();
        // The list also contains messages that only tested broker permissions and are not events.
        serde_json::from_slice::<Value>(&payload).is_ok_and(|event| event["id"] == ASTRAY)
    };
    let until = Instant::now() + PATIENCE;
    let listed = loop {
        let listed = listed();
        if listed.iter().any(is_astray) {
            break listed;
        }
        assert!(
            Instant::now() < until,
            "the intent was not rejected: {listed:#?}"
        );
    };
    let subject = format!("cp.inbox.{}.", side.workspace);
    for item in listed {
        let found = item["refusal"]["subject"].as_str().unwrap();
        assert!(found.starts_with(&subject), "{item:#}");
    }
}

/// Publishes an intent for the other workspace to this workspace's inbox.
async fn publish_elsewhere(plane: &Plane, (side, other): (&Side, &Side)) {
    let event = json!({
        "specversion": "1.0", "type": "controlPlane.intent.submit", "id": ASTRAY,
        "source": "/desk",
        "data": { "workspaceId": other.workspace, "text": side.text("astray") },
    });
    to_inbox(plane, side, &event).await;
}

/// Publishes an event to the submitter's inbox.
async fn to_inbox(plane: &Plane, side: &Side, event: &Value) {
    let person = plane.person(side.workspace, &side.person("submitter"));
    let subject = journal::inbox::inbox_subject(&person.workspace, &person.id);
    let event = event.to_string();
    person.guest.publish(&subject, event.as_bytes()).await;
}

/// Performs a random operation.
async fn act(plane: &Plane, sides: (&Side, &Side)) {
    let (side, other) = sides;
    let transport = [Transport::Http, Transport::Nats][side.below(2)];
    match side.below(10) {
        0 | 1 => {
            submit(plane, sides, transport, side.below(KINDS)).await;
        }
        2 => publish(plane, side).await,
        3 | 4 => {
            // Any outcome is acceptable: the operation may already be done, or not yet possible.
            let own = side.any();
            let requests = requests_for(side, &own, &own);
            let number = side.below(requests.len());
            let (role, operation, input) = &requests[number];
            // The skill must stay enabled, because the other workspace requests it.
            if *operation != OperationName::SkillDisable {
                send(plane, sides, transport, role, *operation, input).await;
            }
        }
        5 => {
            let list = [
                (OperationName::ExecutionList, json!({ "limit": 100 })),
                (OperationName::SkillList, json!({ "limit": 100 })),
                (OperationName::ApprovalList, json!({ "all": true })),
                (OperationName::ExecutionList, json!({ "text": "look" })),
            ];
            let (operation, input) = &list[side.below(list.len())];
            send(plane, sides, transport, "admin", *operation, input).await;
            // A search for the marker of the other workspace finds nothing.
            let words = json!({ "text": other.marker });
            let who = side.person("admin");
            let list = OperationName::ExecutionList;
            let found = plane
                .through(transport, side.workspace, &who, list, &words, None)
                .await;
            assert_eq!(found.ok()["total"], 0, "{found:#?}");
        }
        _ => {
            let (own, theirs) = (side.any(), other.any());
            let number = side.below(requests_for(side, &own, &own).len());
            is_not_found(plane, sides, transport, number, (&own, &theirs)).await;
        }
    }
}

/// Performs random operations until the count is reached or, if a deadline is set, until it passes.
async fn drive(plane: &Plane, sides: (&Side, &Side), until: Option<Instant>) {
    let mut done = 0;
    while until.map_or(done < OPERATIONS, |until| Instant::now() < until) {
        act(plane, sides).await;
        done += 1;
    }
}

/// Tries every request on objects of the other workspace, over each transport.
async fn everything_once(plane: &Plane, sides: (&Side, &Side)) {
    let (side, other) = sides;
    let (own, theirs) = (side.any(), other.any());
    for number in 0..requests_for(side, &own, &own).len() {
        for transport in Transport::ALL {
            is_not_found(plane, sides, transport, number, (&own, &theirs)).await;
        }
    }
    let nowhere = side.nowhere();
    for rest in ["", "/trace", "/policy", "/events"] {
        let who = side.person("admin");
        let mut answers = Vec::new();
        for ids in [&theirs, &nowhere] {
            let path = format!("/v1/executions/{}{rest}", ids.execution);
            let reply = plane.get(side.workspace, &who, &path).await;
            side.check_no_leak(other, &reply.body.to_string(), &path);
            assert_eq!(reply.code(), Code::ExecutionNotFound.as_str(), "{path}");
            answers.push(normalize(&reply, ids));
        }
        assert_eq!(answers[0], answers[1], "{rest}");
    }
}

#[tokio::test]
async fn two_workspaces_are_isolated_from_each_other() {
    let seed = set("CONTROL_PLANE_ISOLATION_SEED").unwrap_or(SEED);
    let seconds = set("CONTROL_PLANE_ISOLATION_SECONDS");
    // Test runners print this only on failure.
    println!("to reproduce: CONTROL_PLANE_ISOLATION_SEED={seed}");
    let acme = Side::new("quartz", "m4rk3r0fqu4rtz", "orders.desk", seed);
    let globex = Side::new("basalt", "m4rk3r0fb4s4lt", "claims.desk", !seed);
    let people: Vec<Newcomer> = acme.people().chain(globex.people()).collect();
    let options = [
        "--workspace",
        acme.workspace,
        "--republish",
        "--serves",
        "desk",
    ];
    let plane = Plane::open(&options, &people).await;
    let (forth, back) = ((&acme, &globex), (&globex, &acme));
    for sides in [forth, back] {
        equip(&plane, sides).await;
    }
    let mut listeners = [
        Listeners::of(&plane, &acme).await,
        Listeners::of(&plane, &globex).await,
    ];
    let reader = plane.guest("events-reader", "_INBOX_events-reader").await;
    let republished = format!("events.{}.>", acme.workspace);
    let mut republished = reader.listen(&republished).await;
    for sides in [forth, back] {
        for number in 0..2 * KINDS {
            submit(&plane, sides, Transport::Http, number % KINDS).await;
        }
    }
    for (sides, listeners) in [forth, back].into_iter().zip(&mut listeners) {
        own_marker_is_returned(&plane, sides).await;
        everything_once(&plane, sides).await;
        a_skill_of_the_other_is_unknown(&plane, sides).await;
        let theirs = sides.1.any();
        listeners.listen_to(&plane, sides.0, &theirs).await;
    }
    one_key_is_two_executions(&plane, [&acme, &globex]).await;
    for sides in [forth, back] {
        publish_elsewhere(&plane, sides).await;
    }
    let until = seconds.map(|seconds| Instant::now() + Duration::from_secs(seconds));
    tokio::join!(drive(&plane, forth, until), drive(&plane, back, until));

    for ((side, other), listeners) in [forth, back].into_iter().zip(&mut listeners) {
        let last = submit(&plane, (side, other), Transport::Nats, 0).await;
        listeners
            .check_isolation(side, other, &last.execution)
            .await;
        for operation in OperationName::ALL {
            let was_tried = side.foreign.borrow().contains(&operation);
            assert_ne!(
                was_tried,
                NAMES_NOTHING.contains(&operation),
                "{operation:?}"
            );
        }
        is_refused_by_the_broker(&plane, side, other).await;
        only_its_own_is_refused(&plane, side);
    }
    let mut heard = 0;
    while let Ok(event) = republished.try_recv() {
        let payload = String::from_utf8_lossy(&event.payload).into_owned();
        let text = format!("{} {:?} {payload}", event.subject, event.headers);
        acme.check_no_leak(&globex, &text, &"a republished event");
        heard += 1;
    }
    assert!(heard > 50, "only {heard} events were republished");
    assert!(acme.marked.borrow().contains("a republished event"));
    for user in ["events-reader", "worker"] {
        let mut guest = plane.guest(user, &format!("_INBOX_{user}")).await;
        let them = globex.person("submitter");
        check_foreign_subjects(&mut guest, user, globex.workspace, &them).await;
    }
    // Metrics cover all workspaces and are scraped as a whole, so they must not identify any workspace.
    let metrics = plane.metrics().await;
    assert!(metrics.contains("# TYPE"), "{metrics}");
    for side in [&acme, &globex] {
        for name in [side.marker, side.workspace] {
            assert!(!metrics.contains(name), "`{name}` is in the metrics");
        }
    }
    plane.check_events().await;
}

#[expect(
    clippy::disallowed_methods,
    reason = "manual runs are configured through the environment"
)]
fn set(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(
        text.parse()
            .unwrap_or_else(|_| panic!("{name} is not a number: {text}")),
    )
}
