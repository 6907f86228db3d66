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
    republishing::{Ears, is_refused_by_the_broker, tries_what_is_anothers},
    sides::{Ids, NAMES_NOTHING, Side, asked_of, telling, told},
    stage::{installation, manifest, trusting},
    transports::{Door, Doors, Newcomer, PATIENCE, Said},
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
    doors: &Doors,
    sides: (&Side, &Side),
    door: Door,
    number: usize,
    (own, theirs): (&Ids, &Ids),
) {
    let side = sides.0;
    let (role, operation, _) = asked_of(side, theirs, own).swap_remove(number);
    let about = async |ids: &Ids| {
        let (_, _, input) = asked_of(side, ids, own).swap_remove(number);
        asked(doors, sides, door, role, operation, &input).await
    };
    let mut pairs = 0;
    let said = loop {
        let nowhere = side.nowhere();
        let (said, unknown) = (about(theirs).await, about(&nowhere).await);
        let (one, another) = (told(&said, theirs), told(&unknown, &nowhere));
        pairs += 1;
        if one == another {
            break said;
        }
        assert!(
            pairs < PAIRS,
            "{operation:?} through {door:?} reveals that the object exists in another workspace: {one:#?} \
             and {another:#?}"
        );
    };
    if let Some(outcomes) = said.body["outcomes"].as_array() {
        let not_found = Code::ExecutionNotFound.as_str();
        let mut codes = outcomes.iter().map(|outcome| &outcome["code"]);
        assert!(
            codes.all(|code| code == not_found),
            "{operation:?}: {said:#?}"
        );
    } else if said.is_answer() {
        assert_eq!(said.body["total"], 0, "{operation:?}: {said:#?}");
    } else {
        // An execution in the requesting workspace may have changed state, which causes these rejections.
        let passing = [
            Code::PolicyNotActive,
            Code::AlreadyStarted,
            Code::ExecutionEnded,
            Code::NoOpenBlock,
        ];
        let is_passing = passing.iter().any(|code| code.as_str() == said.code());
        assert!(said.status == 404 || is_passing, "{operation:?}: {said:#?}");
    }
    side.foreign.borrow_mut().insert(operation);
}

/// Gives a workspace its own bundle and skill.
async fn equip(doors: &Doors, side: &Side, other: &Side) {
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
        let said = asked(doors, (side, other), Door::Http, "admin", operation, &input).await;
        if operation == OperationName::PolicyActivate {
            side.policy.replace(said.text("hash"));
        }
        said.ok();
    }
}

/// Sends a request in one workspace and checks that the response contains nothing from the other.
async fn asked(
    doors: &Doors,
    (side, other): (&Side, &Side),
    door: Door,
    role: &str,
    operation: OperationName,
    input: &Value,
) -> Said {
    let who = side.person(role);
    let said = doors
        .through(door, side.workspace, &who, operation, input, None)
        .await;
    let text = format!("{} {:?}", said.body, said.headers);
    side.looks_through(other, &text, &format!("{operation:?} through {door:?}"));
    assert!(said.status < 500, "{operation:?}: {said:#?}");
    said
}

/// Checks that the requesting workspace's marker appears in the responses over every transport. Otherwise the
/// absence of the other marker would prove nothing.
async fn its_own_is_told(doors: &Doors, sides: (&Side, &Side)) {
    let side = sides.0;
    for (operation, input) in telling(&side.any()) {
        for door in Door::ALL {
            let said = asked(doors, sides, door, "admin", operation, &input).await;
            let marked = side.marked.borrow();
            let here = format!("{operation:?} through {door:?}");
            assert!(marked.contains(&here), "no marker in {here}: {said:#?}");
        }
    }
    for door in Door::ALL {
        let (list, all) = (OperationName::SkillList, json!({ "limit": 100 }));
        let listed = asked(doors, sides, door, "admin", list, &all).await;
        let listed = listed.ok().to_string();
        // A skill list contains the skill keys, which have no marker.
        assert!(listed.contains(side.skill), "{door:?}: {listed}");
        assert!(!listed.contains(sides.1.skill), "{door:?}: {listed}");
    }
}

/// The kinds of intent: without a draft, with a draft, and with a draft that requires approval.
const KINDS: usize = 3;

async fn submit(doors: &Doors, sides: (&Side, &Side), door: Door, kind: usize) -> Ids {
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
    let said = asked(doors, sides, door, "submitter", operation, &input).await;
    let execution = said.text("executionId");
    let plan = if kind > 0 {
        let compiled = EventName::PlanCompiled;
        let compiled = doors.until(side.workspace, &execution, compiled).await;
        compiled["planId"].as_str().unwrap().to_owned()
    } else {
        side.chance.borrow_mut().id()
    };
    let block = if kind == 2 {
        let blocked = EventName::StepBlocked;
        let blocked = doors.until(side.workspace, &execution, blocked).await;
        blocked["blockId"].as_str().unwrap().to_owned()
    } else {
        side.chance.borrow_mut().id()
    };
    let intent = said.text("intentId");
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
async fn publish(doors: &Doors, side: &Side) {
    let id = side.chance.borrow_mut().draw().to_string();
    let who = side.person("submitter");
    let event = json!({
        "specversion": "1.0", "type": "controlPlane.intent.submit", "id": id, "source": "/desk",
        "data": {
            "workspaceId": side.workspace, "text": side.text("from the inbox"),
            "draft": side.draft(),
        },
    });
    let person = doors.person(side.workspace, &who);
    let subject = journal::inbox::inbox_subject(&person.workspace, &person.id);
    person
        .guest
        .publish(&subject, event.to_string().as_bytes())
        .await;
    let execution = keyed_id(&person.workspace, Through::CloudEvents, "/desk", &id).to_string();
    let received = EventName::IntentReceived;
    let received = doors.until(side.workspace, &execution, received).await;
    let intent = received["intentId"].as_str().unwrap().to_owned();
    let [plan, block] = [(), ()].map(|()| side.chance.borrow_mut().id());
    known(side, execution, [intent, plan, block]);
}

/// Checks that a plan that uses the other workspace's skill is rejected like one that uses an unknown skill.
async fn a_skill_of_the_other_is_unknown(doors: &Doors, sides: (&Side, &Side)) {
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
        let said = asked(doors, sides, Door::Nats, "submitter", submit, &input).await;
        let (execution, intent) = (said.text("executionId"), said.text("intentId"));
        let compile = json!({ "executionId": execution, "intentId": intent });
        let operation = OperationName::PlanCompile;
        let said = asked(doors, sides, Door::Nats, "submitter", operation, &compile).await;
        assert_eq!(said.code(), Code::PlanRejected.as_str(), "{said:#?}");
        answers.push(told(
            &said,
            &Ids {
                execution,
                ..ids.clone()
            },
        ));
    }
    assert_eq!(answers[0], answers[1]);
}

/// Checks that the same idempotency key in two workspaces creates two executions.
async fn one_key_is_two_executions(doors: &Doors, sides: [&Side; 2]) {
    let mut ids = Vec::new();
    for side in sides {
        let input = json!({ "workspaceId": side.workspace, "text": side.text("once") });
        let (who, submit) = (side.person("submitter"), OperationName::IntentSubmit);
        let key = Some("the same in both");
        let said = doors
            .through(Door::Http, side.workspace, &who, submit, &input, key)
            .await;
        assert_eq!(said.status, 201, "{said:#?}");
        ids.push(said.text("executionId"));
    }
    assert_ne!(ids[0], ids[1]);
}

/// Checks that the intent for the other workspace is rejected, and that a workspace lists only the rejected
/// messages from its own inbox.
fn only_its_own_is_refused(doors: &Doors, side: &Side) {
    let listed = || {
        let words = ["inbox", "refused", "--workspace", side.workspace];
        let listed = doors.world.ask(&words);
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
        let told = item["refusal"]["subject"].as_str().unwrap();
        assert!(told.starts_with(&subject), "{item:#}");
    }
}

/// Publishes an intent for the other workspace to this workspace's inbox.
async fn publish_elsewhere(doors: &Doors, (side, other): (&Side, &Side)) {
    let event = json!({
        "specversion": "1.0", "type": "controlPlane.intent.submit", "id": ASTRAY,
        "source": "/desk",
        "data": { "workspaceId": other.workspace, "text": side.text("astray") },
    });
    let person = doors.person(side.workspace, &side.person("submitter"));
    let subject = journal::inbox::inbox_subject(&person.workspace, &person.id);
    person
        .guest
        .publish(&subject, event.to_string().as_bytes())
        .await;
}

/// Performs a random operation.
async fn act(doors: &Doors, sides: (&Side, &Side)) {
    let (side, other) = sides;
    let door = [Door::Http, Door::Nats][side.below(2)];
    match side.below(10) {
        0 | 1 => {
            submit(doors, sides, door, side.below(KINDS)).await;
        }
        2 => publish(doors, side).await,
        3 | 4 => {
            // Any outcome is acceptable: the operation may already be done, or not yet possible.
            let own = side.any();
            let asks = asked_of(side, &own, &own);
            let number = side.below(asks.len());
            let (role, operation, input) = &asks[number];
            // The skill must stay enabled, because the other workspace requests it.
            if *operation != OperationName::SkillDisable {
                asked(doors, sides, door, role, *operation, input).await;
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
            asked(doors, sides, door, "admin", *operation, input).await;
            // A search for the marker of the other workspace finds nothing.
            let words = json!({ "text": other.marker });
            let who = side.person("admin");
            let list = OperationName::ExecutionList;
            let found = doors
                .through(door, side.workspace, &who, list, &words, None)
                .await;
            assert_eq!(found.ok()["total"], 0, "{found:#?}");
        }
        _ => {
            let (own, theirs) = (side.any(), other.any());
            let number = side.below(asked_of(side, &own, &own).len());
            is_not_found(doors, sides, door, number, (&own, &theirs)).await;
        }
    }
}

/// Performs random operations until the count is reached or, if a deadline is set, until it passes.
async fn drive(doors: &Doors, sides: (&Side, &Side), until: Option<Instant>) {
    let mut done = 0;
    while until.map_or(done < OPERATIONS, |until| Instant::now() < until) {
        act(doors, sides).await;
        done += 1;
    }
}

/// Tries every request on objects of the other workspace, over each transport.
async fn everything_once(doors: &Doors, sides: (&Side, &Side)) {
    let (side, other) = sides;
    let (own, theirs) = (side.any(), other.any());
    for number in 0..asked_of(side, &own, &own).len() {
        for door in Door::ALL {
            is_not_found(doors, sides, door, number, (&own, &theirs)).await;
        }
    }
    let nowhere = side.nowhere();
    for rest in ["", "/trace", "/policy", "/events"] {
        let who = side.person("admin");
        let mut answers = Vec::new();
        for ids in [&theirs, &nowhere] {
            let path = format!("/v1/executions/{}{rest}", ids.execution);
            let said = doors.get(side.workspace, &who, &path).await;
            side.looks_through(other, &said.body.to_string(), &path);
            assert_eq!(said.code(), Code::ExecutionNotFound.as_str(), "{path}");
            answers.push(told(&said, ids));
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
    let doors = Doors::open(&options, &people).await;
    let (forth, back) = ((&acme, &globex), (&globex, &acme));
    for (side, other) in [forth, back] {
        equip(&doors, side, other).await;
    }
    let mut ears = [
        Ears::of(&doors, &acme).await,
        Ears::of(&doors, &globex).await,
    ];
    let reader = doors.guest("events-reader", "_INBOX_events-reader").await;
    let republished = format!("events.{}.>", acme.workspace);
    let mut republished = reader.listen(&republished).await;
    for sides in [forth, back] {
        for number in 0..2 * KINDS {
            submit(&doors, sides, Door::Http, number % KINDS).await;
        }
    }
    for (sides, ears) in [forth, back].into_iter().zip(&mut ears) {
        its_own_is_told(&doors, sides).await;
        everything_once(&doors, sides).await;
        a_skill_of_the_other_is_unknown(&doors, sides).await;
        let theirs = sides.1.any();
        ears.listen_to(&doors, sides.0, &theirs).await;
    }
    one_key_is_two_executions(&doors, [&acme, &globex]).await;
    for sides in [forth, back] {
        publish_elsewhere(&doors, sides).await;
    }
    let until = seconds.map(|seconds| Instant::now() + Duration::from_secs(seconds));
    tokio::join!(drive(&doors, forth, until), drive(&doors, back, until));

    for ((side, other), ears) in [forth, back].into_iter().zip(&mut ears) {
        let last = submit(&doors, (side, other), Door::Nats, 0).await;
        ears.heard_nothing_of(side, other, &last.execution).await;
        for operation in OperationName::ALL {
            let is_asked = side.foreign.borrow().contains(&operation);
            assert_ne!(
                is_asked,
                NAMES_NOTHING.contains(&operation),
                "{operation:?}"
            );
        }
        is_refused_by_the_broker(&doors, side, other).await;
        only_its_own_is_refused(&doors, side);
    }
    let mut heard = 0;
    while let Ok(event) = republished.try_recv() {
        let payload = String::from_utf8_lossy(&event.payload).into_owned();
        let text = format!("{} {:?} {payload}", event.subject, event.headers);
        acme.looks_through(&globex, &text, &"a republished event");
        heard += 1;
    }
    assert!(heard > 50, "only {heard} events were republished");
    assert!(acme.marked.borrow().contains("a republished event"));
    for (user, their, other) in [
        ("events-reader", "basalt", &globex),
        ("worker", "basalt", &globex),
    ] {
        let mut guest = doors.guest(user, &format!("_INBOX_{user}")).await;
        let them = other.person("submitter");
        tries_what_is_anothers(&mut guest, user, their, &them).await;
    }
    // Metrics cover all workspaces and are scraped as a whole, so they must not identify any workspace.
    let metrics = doors.metrics().await;
    assert!(metrics.contains("# TYPE"), "{metrics}");
    for side in [&acme, &globex] {
        for name in [side.marker, side.workspace] {
            assert!(!metrics.contains(name), "`{name}` is in the metrics");
        }
    }
    doors.check_events().await;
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
