//! Restores from the continuous backup.

use std::{
    fs,
    path::Path,
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use host::clock::{Ambient as _, System};
use serde_json::json;

use super::{Bank, approve, request_payment};
use crate::{
    cli::{HELLO, edit_json, resolution},
    provider,
    storage::backups::{finish_review, restore},
    world::{World, data_in, directory},
};

const QUOTA: &str = r#"@id("quota")
forbid (principal, action, resource == SkillAction::"bank/pay")
unless { context has limits.payments && context.limits.payments.count <= context.thresholds.payments };"#;

const PERMIT_ALL: &str = r#"@id("anything") permit (principal, action, resource);"#;

/// Allows this many payments, one at a time.
fn limit_payments(world: &World, bundle: &Path, count: u32) {
    fs::write(bundle.join("quota.cedar"), QUOTA).unwrap();
    edit_json(bundle.join("bundle.json"), |it| {
        it["limits"] = json!({ "payments": { "of": ["bank/pay"], "per": "month" } });
        it["thresholds"]["payments"] = json!(count);
        it["concurrency"] = json!({ "bank": 1 });
    });
    world.ask(&["policy", "activate", bundle.to_str().unwrap()]);
}

async fn pay(world: &World, to: &str) {
    let id = request_payment(world, to).await;
    approve(world, &id);
    world.watch(&id).exits(0);
}

/// Connects a bank whose ledger stays locked until the result is dropped.
fn unresponsive_worker(world: &World) -> (Bank, mpsc::SyncSender<()>) {
    let mut bank = Bank::default();
    let calls = Arc::clone(&bank.calls);
    let (sender, receiver) = mpsc::sync_channel(0);
    thread::spawn(move || {
        let _locked = calls.lock().unwrap();
        while receiver.recv().is_ok() {}
    });
    sender.send(()).unwrap();
    bank.connect(world);
    (bank, sender)
}

/// Waits until intake has copied a user's tokens from the principals file to the log.
async fn wait_for_tokens(world: &World, user: &str, count: usize) {
    crate::support::agent::eventually(|| {
        let list = world.ask(&["ask", "principal.list", "{}"]);
        let users = list["items"].as_array().unwrap();
        let found = users.iter().find(|it| it["id"] == user)?;
        (found["tokens"].as_array()?.len() == count).then_some(())
    })
    .await;
}

fn assert_denied(world: &World, action: &str) {
    let draft = json!({ "steps": [{ "id": "a", "uses": action }] });
    let id = world.submit(&["Denied", "--draft", &draft.to_string()]);
    world.watch(&id).exits(1);
}

fn assert_damage_needs_consent(lost: &World, data: &Path) {
    let generation = lost.path("storage/generations/1");
    let recent = fs::read_dir(generation.join("recent")).unwrap();
    let points = fs::read_dir(generation.join("points")).unwrap();
    let newest = points.map(|it| it.unwrap().file_name()).max().unwrap();
    let mut files: Vec<_> = recent.map(|it| it.unwrap().path()).collect();
    files.retain(|it| it.file_name().unwrap() > newest.as_os_str());
    files.push(generation.join("settings"));
    let intact: Vec<_> = files.iter().map(|it| fs::read(it).unwrap()).collect();
    for file in &files {
        fs::write(file, "damaged").unwrap();
    }
    restore(&lost.data(), data, &[])
        .exits(1)
        .stderr_has("is corrupt: the newest intact recovery point is from")
        .stderr_has("the settings of `up` are lost")
        .stderr_has("--accept-loss");
    assert!(!lost.path("storage/fences").exists());
    for (file, bytes) in files.iter().zip(intact) {
        fs::write(file, bytes).unwrap();
    }
}

#[tokio::test]
async fn a_restore_fences_the_original_and_keeps_its_spending_and_slots() {
    let (mut bank, mut original) = Bank::open().await;
    limit_payments(&original, &original.write_default_bundle(), 3);
    pay(&original, "paid").await;
    bank.connection = None;
    original.stop().await;
    let storage = original.scratch("storage");
    let key = original.scratch("key");
    fs::write(&key, "7".repeat(64)).unwrap();
    provider::configure(original.directory.path());
    original
        .again_with(&["--storage", &storage, "--storage-key", &key])
        .await;
    let verifier = original.ask(&["evidence", "checkpoint"])["verifier"].take();
    // This call holds the only slot, because its worker never responds.
    let stuck = unresponsive_worker(&original);
    let open = request_payment(&original, "open").await;
    approve(&original, &open);
    original.wait_until(&open, "execution.step.started").await;

    original
        .type_in(&["backup", "--status"])
        .exits(0)
        .stdout_has("behind the log");
    assert!(original.ask(&["status"])["backup"].is_object());
    let place = directory();
    let data = data_in(place.path());
    let storage = Path::new(&storage);
    restore(storage, &data, &[])
        .exits(2)
        .stderr_has("--storage-key");
    restore(storage, &original.data(), &["--storage-key", &key]).exits(2);
    let drill = directory();
    restore(&original.data(), &data_in(drill.path()), &["--drill"]).exits(0);
    let drill = World::up_in(drill).await;
    drill.type_in(&["status"]).stdout_has("this is a drill");
    drill.stop().await;
    assert!(!storage.join("fences").exists());
    assert_eq!(
        fs::read_dir(storage.join("generations")).unwrap().count(),
        1
    );

    fs::remove_file(original.scratch(provider::FILE)).unwrap();
    let checkpoint_key = original.path("secrets/checkpoints.pem");
    restore(
        storage,
        &data,
        &[
            "--storage-key",
            &key,
            "--checkpoint-key",
            checkpoint_key.to_str().unwrap(),
        ],
    )
    .exits(0)
    .stdout_has_all(&[
        "recovered all events up to",
        "the original is fenced",
        "start `up` with CONTROL_PLANE_IDENTITY_PROVIDERS_FILE=",
    ]);
    drop(stuck);
    original
        .process()
        .line("a restore replaced this installation")
        .await;
    original.process().wait(Duration::from_mins(1)).await;
    original
        .type_in(&["status"])
        .exits(3)
        .stderr_has("a restore replaced this installation");

    let world = World::up_in(place).await;
    bank.connect(&world);
    let draft =
        json!({ "steps": [{ "id": "pay", "uses": "bank/pay", "with": { "to": "later" } }] });
    let later = world.submit(&["Pay", "--draft", &draft.to_string(), "--mode", "assist"]);
    world.wait_until(&later, "execution.held").await;
    crate::support::agent::eventually(|| {
        (world.ask(&["execution", "list"])["total"] == 3).then_some(())
    })
    .await;
    world
        .type_in(&["hold", "lift", "--restore", "--yes"])
        .exits(0)
        .stdout_has("1 execution arrived after the restore");
    world.wait_until(&open, "execution.failed").await;
    world.ask(&resolution(
        &open,
        "pay",
        &["--done", "--output", "{}"],
        "checked the ledger",
    ));
    world.wait_until(&later, "execution.step.blocked").await;
    approve(&world, &later);
    world.watch(&later).exits(0);
    assert_denied(&world, "bank/pay");
    assert_eq!(bank.ledger("/inputs/to"), ["paid", "later"]);
    assert_eq!(world.ask(&["evidence", "checkpoint"])["verifier"], verifier);
    world.replays_without_differences();
}

#[tokio::test]
async fn an_earlier_time_revokes_later_grants_and_keeps_later_restrictions() {
    let (mut bank, lost) = Bank::open().await;
    let bundle = lost.write_default_bundle();
    limit_payments(&lost, &bundle, 5);
    let schedule = |id, cron| {
        lost.ask(&[
            "schedule",
            "create",
            id,
            "Hi",
            "--cron",
            cron,
            "--draft",
            HELLO,
            "--replace",
        ])
    };
    schedule("kept", "0 0 29 2 *");
    for user in ["promoted", "dismissed"] {
        lost.ask(&["user", "add", user, "--role", "viewer"]);
        wait_for_tokens(&lost, user, 1).await;
    }
    lost.ask(&["ask", "hold.place", r#"{"scope":"actor:nobody"}"#]);
    lost.ask(&["retention", "hold", "case", "--all"]);
    let earlier = lost.submit_blocked("Earlier", HELLO).await;
    let at = System.now().to_string();

    pay(&lost, "paid").await;
    let later = lost.submit_blocked("Later", HELLO).await;
    let closed =
        r#"@id("closed") forbid (principal, action, resource == SkillAction::"bank/note");"#;
    fs::write(bundle.join("later.cedar"), [PERMIT_ALL, closed].join("\n")).unwrap();
    limit_payments(&lost, &bundle, 1);
    let mut manifest = crate::cli::read_json(lost.scratch("manifest.json"));
    manifest["skill"]["version"] = json!("2.0.0");
    lost.install_skill(&manifest);
    for id in ["kept", "added"] {
        schedule(id, "0 1 29 2 *");
    }
    lost.ask(&["user", "add", "added", "--role", "admin"]);
    lost.ask(&["user", "change", "promoted", "--role", "admin"]);
    lost.ask(&["user", "rotate", "promoted"]);
    wait_for_tokens(&lost, "promoted", 2).await;
    lost.ask(&["user", "revoke", "dismissed"]);
    lost.ask(&["hold", "lift", "--actor", "nobody"]);
    lost.ask(&["retention", "release", "case"]);
    lost.stop().await;

    let place = directory();
    let data = data_in(place.path());
    restore(&lost.data(), &data, &["--at", "2020-01-01T00:00:00Z"])
        .exits(2)
        .stderr_has("the log begins at");
    assert_damage_needs_consent(&lost, &data);
    fs::write(
        lost.path("storage/generations/1/points/000000999999"),
        "damaged",
    )
    .unwrap();
    restore(&lost.data(), &data, &["--at", &at, "--accept-loss"])
        .exits(0)
        .stdout_has_all(&[
            "lacks all later events",
            "1 on hold, 1 cancelled",
            "demo: set the policy back",
            "disabled the skill `bank` 2.0.0",
            "set the schedule `kept` back",
            "disabled the schedule `added`",
            "revoked the user `added`",
            "later grants of `promoted`",
            "later tokens of `promoted`",
            "placed the hold `actor:nobody`",
            "placed the legal hold `case`",
            &later,
        ]);
    let world = World::up_in(place).await;
    bank.connect(&world);
    let policy = crate::support::agent::eventually(|| {
        let policy = world.ask(&["ask", "policy.get", "{}"]).to_string();
        policy.contains("restored-").then_some(policy)
    })
    .await;
    assert!(!policy.contains("later.cedar"), "{policy}");
    finish_review(&world);
    assert_denied(&world, "bank/note");
    assert_denied(&world, "bank/pay");
    world.watch(&later).exits(1);
    approve(&world, &earlier);
    world.watch(&earlier).exits(0);
    let users = world.ask(&["ask", "principal.list", "{}"]).to_string();
    assert!(
        !users.contains("dismissed") && !users.contains("\"added\""),
        "{users}"
    );
    assert_eq!(bank.ledger("/inputs/to"), ["paid"]);
    world.replays_without_differences();
}

#[tokio::test]
async fn an_unencrypted_data_directory_moves_to_an_encrypted_storage_and_is_fenced() {
    let original = World::up().await;
    let id = original.run_hello();
    crate::storage::erasure::storage::until_backed_up(&original).await;
    original.stop().await;
    let place = directory();
    let path = |name: &str| place.path().join(name).display().to_string();
    let (storage, key) = (path("storage"), path("storage.key"));
    fs::write(&key, "1".repeat(64)).unwrap();
    let options = ["--storage", &storage, "--storage-key", &key];
    restore(&original.data(), &data_in(place.path()), &options)
        .exits(0)
        .stdout_has("the original is fenced");
    let file = path("controlplane.yaml");
    fs::write(&file, "").unwrap();
    for command in ["diff", "apply"] {
        let answer = original.type_in(&[command, "--project", &file]);
        answer.exits(3).stderr_has("restore");
    }
    let checked = crate::world::type_in(&["check", "--locked", "--project", &file]);
    checked.exits(0).stdout_has("is empty");
    World::up_in(place).await.ask(&["execution", "get", &id]);
}
