//! A call does not seem to run on after its bridge has died.

use serde_json::json;

use crate::support::agent::{Office, assert_status, id};

#[tokio::test]
async fn a_write_whose_bridge_dies_ends_before_its_timeout_and_is_not_sent_again() {
    let mut office = Office::open().await;
    let agent = office.patient_agent().await;
    let call =
        tokio::spawn(async move { agent.call("office__set", json!({ "slow": true })).await });
    let arrival = std::sync::Arc::clone(&office.slow_call);
    tokio::task::spawn_blocking(move || arrival.wait())
        .await
        .unwrap();
    office.restart_bridge().await;
    office.slow_call.wait();

    let result = call.await.unwrap();
    assert_status(&result, "unknown");

    let step = &office.world.ask(&["execution", "get", id(&result)])["execution"]["steps"][0];
    assert_eq!(step["errorCode"], "CALL_LOST");
    assert_eq!(step["attempts"], 1);
    assert_eq!(office.calls().len(), 1);
    office.world.replays_without_differences();
}
