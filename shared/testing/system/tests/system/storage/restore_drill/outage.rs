//! Calls that are unsafe to repeat wait while the storage is unavailable.

use std::fs;

use serde_json::json;

use super::{Bank, approve, request_payment};
use crate::{support::agent::eventually, world::World};

/// A storage that cannot be written to, until this is dropped.
struct Outage(String);

impl Outage {
    fn of(storage: &str) -> Self {
        fs::rename(storage, format!("{storage}.away")).unwrap();
        fs::write(storage, "").unwrap();
        Self(storage.to_owned())
    }
}

impl Drop for Outage {
    fn drop(&mut self) {
        fs::remove_file(&self.0).unwrap();
        fs::rename(format!("{}.away", self.0), &self.0).unwrap();
    }
}

async fn waiting_payment(world: &World, to: &str) -> String {
    let id = request_payment(world, to).await;
    approve(world, &id);
    world.wait_until(&id, "execution.step.queued").await;
    id
}

#[tokio::test]
async fn a_payment_waits_until_the_storage_returns_or_the_risk_is_accepted() {
    let (mut bank, mut world) = Bank::open().await;
    bank.connection = None;
    world.stop().await;
    let storage = world.scratch("storage");
    world.again_with(&["--storage", &storage]).await;
    bank.connect(&world);

    let outage = Outage::of(&storage);
    let delayed = waiting_payment(&world, "delayed").await;
    let cancelled = waiting_payment(&world, "cancelled").await;
    let status = eventually(|| {
        let finding = world.ask(&["status"])["backupWait"].to_string();
        finding.contains("2 calls").then_some(finding)
    });
    assert!(status.await.contains("--accept-risk"));
    world
        .type_in(&["execution", "explain", &delayed])
        .stdout_has("backup");
    let cancellation = world.type_in(&["execution", "cancel", &cancelled]);
    cancellation.exits(0).stderr_has("not backed up yet");

    let draft =
        json!({ "steps": [{ "id": "note", "uses": "bank/note", "with": { "to": "note" } }] });
    let note = world.submit_blocked("Note", &draft.to_string()).await;
    approve(&world, &note);
    world.watch(&note).exits(0);
    assert_eq!(bank.ledger("/inputs/to"), ["note"]);
    drop(outage);
    world.watch(&delayed).exits(0);

    let outage = Outage::of(&storage);
    let risked = waiting_payment(&world, "risked").await;
    world.ask(&[
        "backup",
        "--accept-risk",
        "--reason",
        "the disk is being replaced",
    ]);
    world.watch(&risked).exits(0);
    assert!(
        world.ask(&["status"])["backupWait"]
            .to_string()
            .contains("has accepted")
    );
    world.ask(&["backup", "--require"]);
    let last = waiting_payment(&world, "last").await;
    assert_eq!(bank.ledger("/inputs/to"), ["note", "delayed", "risked"]);
    drop(outage);
    world.watch(&last).exits(0);
    world
        .type_in(&["report", "changes"])
        .stdout_has("the disk is being replaced");
    world.replays_without_differences();
}
