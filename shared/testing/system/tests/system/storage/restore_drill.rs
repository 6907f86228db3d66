//! Restores a backup after more has happened. The bank keeps its own ledger, and ignores idempotency keys.

mod from_storage;
mod outage;

use std::{
    collections::BTreeSet,
    path::Path,
    sync::{Arc, Mutex},
    thread,
};

use contracts::registry::{OperationName, examples};
use serde_json::{Value, json};
use testkit::user_client::UserClient;
use tokio::{runtime, sync::oneshot};

use crate::{
    cli::{correction, resolution},
    people::{remote_users, users::as_user},
    storage::backups::{backup, finish_review, restore},
    support::agent::eventually,
    world::{World, data_in, directory},
};

#[derive(Default)]
struct Bank {
    calls: Arc<Mutex<Vec<Value>>>,
    /// Dropping it disconnects the worker.
    connection: Option<oneshot::Sender<()>>,
}

impl Bank {
    async fn open() -> (Self, World) {
        let world = World::up().await;
        let action = |remembers| json!({ "input": {}, "output": {}, "effect": "write", "risk": "low", "remembersKeys": remembers });
        let mut manifest = examples::input(OperationName::SkillInstall)["manifest"].take();
        manifest["skill"] = json!({ "key": "bank", "version": "1.0.0", "entryPoint": "nats:bank" });
        manifest["metadata"] = json!({ "actions": { "pay": action(false), "note": action(true) } });
        world.install_skill(&manifest);
        let mut bank = Self::default();
        bank.connect(&world);
        (bank, world)
    }

    fn connect(&mut self, world: &World) {
        let url = world.context_field("/natsUrl");
        let password = world.file("secrets/worker.password");
        let calls = Arc::clone(&self.calls);
        let (connection, closed) = oneshot::channel();
        self.connection = Some(connection);
        let worker = async move {
            let client =
                UserClient::connect(&url, "worker", password.trim(), "_INBOX_worker").await;
            let reply = move |_: &_, call: &[u8]| {
                calls
                    .lock()
                    .unwrap()
                    .push(serde_json::from_slice(call).unwrap());
                br#"{"output":{}}"#.to_vec()
            };
            client.respond("cp.skill.demo.bank", reply).await;
            let _ = closed.await;
        };
        // Commands block the test's own thread.
        thread::spawn(|| {
            let runtime = runtime::Builder::new_current_thread().enable_all().build();
            runtime.unwrap().block_on(worker);
        });
    }

    async fn move_to_restored(&mut self, lost: &World) -> World {
        lost.stop().await;
        let place = directory();
        restore(
            Path::new(&lost.scratch("backup")),
            &data_in(place.path()),
            &[],
        )
        .exits(0)
        .stdout_has("hold lift --restore");
        let world = World::up_in(place).await;
        self.connect(&world);
        world
    }

    fn ledger(&self, pointer: &str) -> Vec<Value> {
        self.calls
            .lock()
            .unwrap()
            .iter()
            .map(|it| it.pointer(pointer).unwrap().clone())
            .collect()
    }
}

fn take_backup(world: &World) {
    backup(world, Path::new(&world.scratch("backup"))).exits(0);
}

async fn request_payment(world: &World, to: &str) -> String {
    let draft = json!({ "steps": [{ "id": "pay", "uses": "bank/pay", "with": { "to": to } }] });
    world.submit_blocked("Pay", &draft.to_string()).await
}

fn approve(world: &World, id: &str) {
    world.ask(&["execution", "approve", id, "--yes"]);
}

async fn correct_and_approve(world: &World, id: &str) {
    world.ask(&correction(
        id,
        "pay",
        r#"{"to":"corrected"}"#,
        "wrong payee",
    ));
    let token = remote_users::add(world, "second", &["--role", "approver"]);
    let vote = || {
        as_user(
            world,
            "second",
            &token,
            &["execution", "approve", id, "--yes"],
        )
    };
    eventually(|| (vote().code == 0).then_some(())).await;
}

#[tokio::test]
async fn a_careless_review_repeats_no_payment_and_undoes_no_finished_order() {
    let (mut bank, lost) = Bank::open().await;
    let paid = request_payment(&lost, "paid").await;
    let open = request_payment(&lost, "open").await;
    let later = request_payment(&lost, "later").await;
    let draft = json!({ "steps": [
        { "id": "order", "uses": "core.echo/echo", "compensate": { "uses": "bank/note", "with": { "to": "undone" } } },
        { "id": "ship", "uses": "core.signal/wait", "needs": ["order"], "with": { "name": "go" } },
    ] });
    let order = lost.submit(&["Order", "--draft", &draft.to_string()]);
    lost.wait_until(&order, "execution.step.completed").await;
    let corrected = request_payment(&lost, "mistyped").await;
    let draft = json!({ "steps": [{
        "id": "pay", "uses": "bank/pay", "forEach": ["item"], "maxItems": 9, "with": { "to": { "$item": "" } },
    }] });
    let batch = lost.submit_blocked("Pay all", &draft.to_string()).await;
    remote_users::add(&lost, "gone", &["--role", "approver"]);
    lost.ask(&["user", "revoke", "gone"]);
    take_backup(&lost);
    approve(&lost, &paid);
    lost.watch(&paid).exits(0);

    let world = bank.move_to_restored(&lost).await;
    for id in [&paid, &open] {
        approve(&world, id);
        world.wait_until(id, "execution.held").await;
    }
    world
        .type_in(&["hold", "lift", "--restore"])
        .exits(2)
        .stdout_has_all(&[
            &paid,
            &order,
            "6 executions will resume",
            "the latest revocations in effect:\n  gone, at",
            &format!("\n  {later} pay\n"),
        ]);
    finish_review(&world);
    approve(&world, &batch);
    correct_and_approve(&world, &corrected).await;
    for id in [&paid, &open, &batch, &corrected] {
        world.wait_until(id, "execution.failed").await;
    }
    world.type_in(&["execution", "retry", &paid]).exits(1);
    world
        .type_in(&[
            "execution",
            "resolve",
            &batch,
            "--not-done",
            "--reason",
            "checked",
        ])
        .exits(2)
        .stderr_has("ID: `pay-0`");
    world
        .type_in(&resolution(&open, "call", &["--not-done"], "checked"))
        .exits(1)
        .stderr_has("`pay`");
    world.ask(&["execution", "cancel", &order]);
    world.wait_until(&order, "execution.step.blocked").await;
    assert_eq!(bank.ledger("/inputs/to"), ["paid"]);

    for (id, step, outcome) in [
        (&paid, "pay", &["--done", "--output", "{}"][..]),
        (&open, "pay", &["--not-done"]),
        (&batch, "pay-0", &["--not-done"]),
        (&corrected, "pay", &["--not-done"]),
    ] {
        world.ask(&resolution(id, step, outcome, "checked the ledger"));
        world.wait_until(id, "execution.completed").await;
    }
    let go_on = ["hold", "lift", "--restore", "--go-on", "--yes"];
    world.ask(&go_on);
    world.type_in(&go_on).exits(1).stderr_has("HOLD_NOT_FOUND");
    approve(&world, &later);
    world.watch(&later).exits(0);
    assert_eq!(
        bank.ledger("/inputs/to"),
        ["paid", "open", "item", "corrected", "later"]
    );

    let evidence = world.scratch("evidence.json");
    world
        .type_in(&["evidence", "get", &open, "--output", &evidence])
        .exits(0);
    world.ask(&["evidence", "verify", &evidence]);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_new_epoch_reuses_only_a_callers_own_key_and_skips_no_event() {
    let (mut bank, lost) = Bank::open().await;
    let draft = json!({ "steps": [{ "id": "a", "uses": "bank/note" }] });
    let work = |world: &World| {
        let request =
            json!({ "workspaceId": "demo", "text": "Note", "draft": draft, "join": "always" });
        let joined = world.ask(&[
            "--as",
            "submitter",
            "ask",
            "intent.submit",
            &request.to_string(),
        ]);
        let joined = joined["executionId"].as_str().unwrap().to_owned();
        world.watch(&joined).exits(0);
        let keyed = world.submit(&["Note", "--draft", &draft.to_string(), "--key", "own"]);
        world.watch(&keyed).exits(0);
        let position = world.ask(&["execution", "get", &keyed])["position"].take();
        world.ask(&["ask", "hold.place", r#"{"scope":"actor:nobody"}"#]);
        (joined, position.as_str().unwrap().to_owned())
    };
    let event_ids = |world: &World| -> BTreeSet<_> {
        let cursor = world.scratch("cursor");
        let events = world
            .type_in(&["events", "forward", "--cursor", &cursor])
            .exits(0)
            .lines();
        events.iter().map(|it| it["id"].to_string()).collect()
    };
    let kept = event_ids(&lost);
    take_backup(&lost);
    let (_, old_position) = work(&lost);
    let lost_ids = event_ids(&lost);
    let checkpoint = lost.scratch("checkpoint");
    let old_key = lost.ask(&["evidence", "checkpoint", "--keep", &checkpoint])["verifier"].take();

    let world = bank.move_to_restored(&lost).await;
    world.ask(&["execution", "list", "--at-least", &old_position]);
    finish_review(&world);
    let (first, new_position) = work(&world);
    let keys = bank.ledger("/idempotencyKey");
    assert_ne!(keys[0], keys[2]);
    assert_eq!(keys[1], keys[3]);
    let ids = event_ids(&world);
    assert!(ids.is_superset(&kept) && ids.is_disjoint(&lost_ids) && !lost_ids.is_empty());

    let newest = world.run_hello();
    for (position, next) in [(&old_position, &first), (&new_position, &newest)] {
        let feed = world.spawn(
            next,
            &[
                "--json",
                "events",
                "tail",
                "--type",
                "execution.completed",
                "--after",
                position,
            ],
        );
        testkit::assert_contains(&feed.line("execution.completed").await, next);
    }
    let new_key = world.ask(&["evidence", "checkpoint"])["verifier"].take();
    world
        .type_in(&[
            "evidence",
            "checkpoint",
            "--keep",
            &checkpoint,
            "--key",
            old_key.as_str().unwrap(),
            "--key",
            new_key.as_str().unwrap(),
        ])
        .exits(1)
        .stderr_has("which cut `CONTROL_PLANE_00` after event 0");
    world.replays_without_differences();
}

#[tokio::test]
async fn a_payment_that_is_stopped_in_the_review_stays_unknown_until_it_is_resolved() {
    let (mut bank, lost) = Bank::open().await;
    let cancelled = request_payment(&lost, "cancelled").await;
    let rejected = request_payment(&lost, "rejected").await;
    take_backup(&lost);

    let world = bank.move_to_restored(&lost).await;
    world.ask(&["execution", "cancel", &cancelled]);
    world.ask(&[
        "execution",
        "reject",
        &rejected,
        "--reason",
        "paid",
        "--yes",
    ]);
    for id in [&cancelled, &rejected] {
        world.wait_until(id, "execution.failed").await;
        assert_eq!(world.ask(&["log", id])["outcome"], "unknown");
        world.ask(&resolution(
            id,
            "pay",
            &["--done", "--output", "{}"],
            "checked the ledger",
        ));
        assert_eq!(world.ask(&["log", id])["outcome"], "done");
    }
    world.replays_without_differences();
}
