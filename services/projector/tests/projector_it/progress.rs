//! The progress of each step in `execution.get`.

use contracts::plan::Mode;
use domain::execution::{Execution, intake};
use policy::defaults::default_bundle;
use serde_json::{Value, json};

use super::{
    story::{actor, chained, echo},
    world::{READER, World},
};

/// The fields with a step's transition times, in the order in which the transitions occur.
const MOVES: [&str; 3] = ["blockedAt", "startedAt", "endedAt"];

fn moves(step: &Value) -> Vec<&str> {
    let made = MOVES.iter().filter_map(|name| step[*name].as_str());
    made.collect()
}

#[tokio::test]
async fn step_reports_its_transition_times_and_votes() {
    let world = World::new();
    world.story.activate(&default_bundle()).await;
    let id = world.story.submitted(Mode::Assist, &chained()).await;
    world.story.approve(id, "say").await;
    world.story.finish(id).await;
    let projector = world.projector().await;
    let caller = projector.caller(READER);
    let found = caller.ok(&format!("/v1/executions/{id}")).await;
    let steps = found["execution"]["steps"].as_array().unwrap();
    let [repeat, say] = steps.as_slice() else {
        panic!("{steps:#?}");
    };
    assert_eq!((&say["order"], &say["needs"]), (&json!(0), &json!([])));
    assert_eq!(
        (&repeat["order"], &repeat["needs"]),
        (&json!(1), &json!(["say"]))
    );

    assert_eq!(moves(say).len(), 3, "{say:#}");
    assert!(moves(say).is_sorted(), "{say:#}");
    assert_eq!(say["votes"][0]["by"], "ann");
    assert_eq!(say["votes"][0]["approves"], true);
    assert_eq!(say["votes"].as_array().unwrap().len(), 1);

    assert_eq!(repeat["status"], "blocked");
    assert_eq!(moves(repeat), [repeat["blockedAt"].as_str().unwrap()]);
    assert_eq!(repeat.get("votes"), None);
    projector.stop().await;
}

#[tokio::test]
async fn rejected_step_ends_with_its_run() {
    let world = World::new();
    world.story.activate(&default_bundle()).await;
    let id = world.story.submitted(Mode::Assist, &echo()).await;
    let ballot = intake::Ballot {
        step: "say".parse().unwrap(),
        block: None,
        by: actor("ann", &["execution.approve"]),
        plan_hash: None,
        inputs_digest: None,
    };
    let reject = |state: &Execution, now| {
        let known = intake::require_existing(state, id).unwrap();
        intake::reject(known, &ballot, "not today", now).unwrap()
    };
    world.story.decide(id, reject).await;
    world.story.finish(id).await;
    let projector = world.projector().await;
    let caller = projector.caller(READER);
    let found = caller.ok(&format!("/v1/executions/{id}")).await;
    let step = &found["execution"]["steps"][0];
    assert_eq!(step["status"], "failed", "{step:#}");
    assert_eq!(step["votes"][0]["approves"], false);
    assert_eq!(step.get("startedAt"), None);
    assert_eq!(moves(step).len(), 2, "{step:#}");
    assert!(moves(step).is_sorted(), "{step:#}");
    projector.stop().await;
}

#[tokio::test]
async fn steps_that_will_not_run_are_reported_as_skipped() {
    let world = World::new();
    world.story.activate(&default_bundle()).await;
    let cancelled = world.story.submitted(Mode::Assist, &echo()).await;
    world.story.cancel(cancelled).await;
    let observed = world.story.submitted(Mode::Observe, &echo()).await;
    let projector = world.projector().await;
    let caller = projector.caller(READER);
    for id in [cancelled, observed] {
        let found = caller.ok(&format!("/v1/executions/{id}")).await;
        let step = &found["execution"]["steps"][0];
        assert_eq!(step["status"], "skipped", "{found:#}");
        assert_eq!(step.get("startedAt"), None);
        assert_eq!(step.get("endedAt"), None);
    }
    projector.stop().await;
}
