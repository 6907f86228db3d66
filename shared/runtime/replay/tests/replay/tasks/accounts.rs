//! A standing approval covers one personal account.

use contracts::{
    facts::{Actor, ActorType},
    plan::Status,
    task::StandingRequest,
};
use serde_json::json;

use super::desk::{Desk, action};
use crate::{deciders::ada, documents::signed, worker::Worker};

async fn approved_with_first_account() -> Desk {
    let mut desk = Desk::new("").await;
    let metadata =
        json!({ "personalAccounts": true, "actions": { "note": action("write", &json!({})) } });
    let skill = json!({ "key": "shop", "version": "2.0.0", "metadata": metadata });
    desk.world.install_skill(signed(&skill)).await;
    desk.actor = Actor {
        kind: ActorType::Agent,
        client: Some("editor".to_owned()),
        ..ada()
    };
    desk.world.connect(1).await;
    let id = desk.waits("shop/note", json!({ "text": "a" }), "").await;
    let terms = StandingRequest {
        vary: ["text".to_owned()].into(),
        ..StandingRequest::default()
    };
    desk.approve_with(id, Some(terms)).await;
    desk.runs("shop/note", json!({ "text": "b" })).await;
    desk
}

#[tokio::test]
async fn a_call_with_another_account_requires_approval() {
    let mut desk = approved_with_first_account().await;
    desk.world.connect(2).await;
    desk.waits("shop/note", json!({ "text": "c" }), "").await;
    desk.assert_replays().await;
}

#[tokio::test]
async fn a_covered_call_that_waits_for_its_user_runs_only_with_the_approved_account() {
    for (account, status) in [(1, Status::Completed), (2, Status::Blocked)] {
        let mut desk = approved_with_first_account().await;
        desk.world.set_connection(None).await;
        let id = desk
            .call("shop/note", &json!({ "text": "c" }), json!({}))
            .await;
        desk.world.connect(account).await;
        desk.world
            .run_to(id, Worker::idle().answers("call", json!({})), status)
            .await;
        assert!(
            !desk.reason(id).await.contains("different account"),
            "policy must choose the approvers"
        );
        desk.assert_replays().await;
    }
}
