//! A call whose control plane is lost just after allowing it.

use serde_json::json;

use super::{authorize, decided, desk_with, request, waiting};
use crate::{
    storage::backups::{finish_review, restore},
    world::{World, data_in, directory},
};

#[tokio::test]
async fn an_allowed_call_is_in_the_backup_so_its_retry_is_not_allowed_after_a_restore() {
    let place = directory();
    let storage = place.path().join("storage");
    let lost = desk_with(&["--storage", storage.to_str().unwrap()]).await;
    let call = |number: usize| {
        request(
            "send",
            &json!({ "to": "ada@example.com", "number": number }),
        )
    };
    let mut number = 0;
    let id = loop {
        let id = decided(authorize(&lost, &call(number)), "pending");
        lost.wait_until(&id, "execution.step.blocked").await;
        lost.ask(&["execution", "approve", &id, "--yes"]);
        decided(authorize(&lost, &waiting(call(number))), "allowed");
        // On a busy machine, the wait can reach its limit.
        if lost
            .file("logs/intake.log")
            .matches("the backup is behind")
            .count()
            == number
        {
            break id;
        }
        number += 1;
        assert!(number < 10, "the backup is never confirmed");
    };
    lost.kill9().await;

    restore(&storage, &data_in(place.path()), &[]).exits(0);
    let world = World::up_in(place).await;
    finish_review(&world);
    let retried = authorize(&world, &call(number));
    assert_eq!(retried["executionId"], id);
    assert!(
        retried["isDuplicate"] == true || retried["decision"] == "unknown",
        "{retried}"
    );
}
