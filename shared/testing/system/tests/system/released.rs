//! Data directories and backups written by released versions.

use std::{path::Path, process::Command};

use tempfile::TempDir;
use testkit::process::Process;

use crate::{
    cli::edit_json,
    people::remote_users::add,
    storage::{
        backups::{backup, restore},
        erasure::{
            erase, now,
            residue::contains,
            stop_when_idle,
            storage::{archive_in_broker, until_backed_up},
        },
        store_encryption::write_key,
    },
    support::agent::eventually,
    world::{World, command, data_in, directory, processes_of},
};

const RELEASED: &str = "../../runtime/replay/tests/replay/released";
const KEY_OF_RULES_2: &str = "control-plane+9c679961+AeGSSKCM0cCLP81Xzlh1ttmrOdNO5vN62dHhfEL/1Aqs";
const KEY_OF_RULES_3: &str = "control-plane+a651c33a+AeQKqwa8KSVBqm/X0BNOsMptAIdsl7q93VVO8J9zPu/S";
const KEY_OF_RULES_4: &str = "control-plane+9396eb27+ARg6N3GcJw8wcrms8YjPqUH93Eie18AJ0cTBQmnRWw9z";

/// Unpacks a release's `data` or `backup` directory.
fn unpack(release: &str, what: &str) -> TempDir {
    let directory = directory();
    let unpacked = Command::new("tar")
        .args(["-xf", &format!("{RELEASED}/{release}.{what}.tar.xz"), "-C"])
        .arg(directory.path())
        .status();
    assert!(unpacked.unwrap().success());
    directory
}

/// Starts a release's data after a crash in the migration of its archive. The logs are too short to have one of their own.
async fn migrate(release: &str) -> World {
    let directory = unpack(release, "data");
    let root = directory.path();
    archive_in_broker(&data_in(root), 8).await;
    let reached = root.join("reached");
    let mut up = command(&["up", "--listen", "0", "--erase-at", "off", "--data"]);
    up.arg(data_in(root))
        .env("CONTROL_PLANE_FAILPOINT", "archive-migrating")
        .env("CONTROL_PLANE_FAILPOINT_STOPS", "1")
        .env("CONTROL_PLANE_FAILPOINT_FILE", &reached);
    let up = Process::spawn("up", up, &root.join("killed.log"));
    eventually(|| reached.exists().then_some(())).await;
    up.kill9().await;
    eventually(|| processes_of(root).is_empty().then_some(())).await;
    let world = World::up_in(directory).await;
    until_backed_up(&world).await;
    world
}

async fn restores_and_replays(release: &str, executions: u64, key: &str) {
    let directory = unpack(release, "backup");
    let root = directory.path();
    restore(&root.join("backup"), &root.join("data"), &[]).exits(0);
    check(&World::up_in(directory).await, release, executions, key);
}

async fn opens_and_replays(release: &str, executions: u64, key: &str, subject: &str) {
    let mut world = migrate(release).await;
    check(&world, release, executions, key);
    world.stop().await;
    world
        .again_with(&["--store-key", &write_key(&world, "1")])
        .await;
    check(&world, release, executions, key);

    world.stop().await;
    world.again_with(&["--store-key", "off"]).await;

    for item in world.ask(&["erasure", "search", subject])["items"]
        .as_array()
        .unwrap()
    {
        let id = item["id"]
            .as_str()
            .unwrap()
            .trim_start_matches("execution:");
        // It may have finished or expired already.
        world.type_in(&["execution", "cancel", id]);
        world.watch(id);
    }
    stop_when_idle(&world).await;
    assert!(contains(&world.path("storage"), subject));
    erase(&world, &["--containing", subject, "--include-unresolved"]).exits(0);
    assert!(!contains(&world.data(), subject));
    let answer = erase(
        &world,
        &["--json", "--before", &now(), "--include-unresolved"],
    );
    let outcome: serde_json::Value = serde_json::from_str(&answer.out).unwrap();
    assert!(
        outcome["erased"].as_array().unwrap().len() as u64 >= executions - 3,
        "{outcome:#}"
    );
    world.again().await;
    let after = world.scratch("after");
    backup(&world, Path::new(&after)).exits(0);
    assert!(!contains(Path::new(&after), subject));
    let evidence = format!("{RELEASED}/{release}.evidence.json");
    let report = world.ask(&["replay", "--all", "--checkpoint", &evidence, "--key", key]);
    assert_eq!(report["erasures"][0]["signerVerified"], true);
}

fn check(world: &World, release: &str, executions: u64, key: &str) {
    // The stored schedule may have submitted more executions since then.
    let listed = world.ask(&["execution", "list"])["total"].as_u64().unwrap();
    assert!(listed >= executions, "{listed}");
    let report = world.ask(&["replay", "--all"]);
    assert_eq!(report["summary"]["differences"], 0, "{report:#}");
    assert_eq!(report["summary"]["notRederived"], 0, "{report:#}");
    // Nobody has accepted the risk, but an existing installation does not wait for its backup.
    assert_eq!(
        world.ask(&["hold", "list"])["backupRisk"],
        serde_json::json!({})
    );
    let evidence = format!("{RELEASED}/{release}.evidence.json");
    world.ask(&["evidence", "verify", &evidence, "--key", key]);
}

#[tokio::test]
async fn data_of_rules_1_opens_and_replays() {
    let key = "control-plane+2a590b13+AZzVkIBBVZMmmGpkz7bd/pY1LCaf6bNCxol4DMx60pmb";
    opens_and_replays("a22c233", 11, key, "ada@example.com").await;
}

#[tokio::test]
async fn data_of_rules_2_opens_and_replays() {
    opens_and_replays("77b665e", 13, KEY_OF_RULES_2, "ann@example.com").await;
}

#[tokio::test]
async fn a_backup_of_rules_2_restores_and_replays() {
    restores_and_replays("77b665e", 13, KEY_OF_RULES_2).await;
}

#[tokio::test]
async fn data_of_rules_3_opens_and_replays() {
    let world = migrate("d17b895").await;
    check(&world, "d17b895", 23, KEY_OF_RULES_3);
}

#[tokio::test]
async fn a_backup_of_rules_3_restores_and_replays() {
    restores_and_replays("d17b895", 23, KEY_OF_RULES_3).await;
}

#[tokio::test]
async fn data_of_rules_4_opens_and_replays() {
    let world = World::up_in(unpack("f758bf6", "data")).await;
    check(&world, "f758bf6", 23, KEY_OF_RULES_4);
}

#[tokio::test]
async fn a_backup_of_rules_4_restores_and_replays() {
    restores_and_replays("f758bf6", 23, KEY_OF_RULES_4).await;
}

#[tokio::test]
async fn earlier_data_gains_the_identities_that_the_guides_use() {
    let directory = unpack("77b665e", "data");
    // Another test starts the same data on its saved ports.
    std::fs::remove_file(directory.path().join("data/addresses.json")).unwrap();
    edit_json(directory.path().join("data/principals.json"), |file| {
        let principals = file["principals"].as_array_mut().unwrap();
        principals.retain(|it| it["id"] != "approver");
    });
    let mut world = World::up_in(directory).await;
    world.ask(&["task", "open", "Say hello", "--agent", "desktop-agent"]);
    world.ask(&["--as", "desktop-agent", "execution", "list"]);
    add(&world, "ada", &["--role", "viewer"]);
    assert_eq!(world.context_field("/identities/mcp/id"), "submitter");

    // Neither the upgrade nor a later start restores a revoked user.
    world.ask(&["user", "revoke", "agent-host"]);
    world.stop().await;
    world.again().await;
    let file = world.file("principals.json");
    assert!(
        !file.contains(r#""id": "approver""#) && !file.contains("agent-host"),
        "{file}"
    );
}
