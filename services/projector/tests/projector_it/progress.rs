//! The progress of each step in `execution.get`.

use contracts::plan::Mode;
use domain::execution::{Execution, intake};
use serde_json::{Value, json};

use super::{
    in_process::{READER, World},
    story::{ballot, chained, echo},
};

/// The fields with a step's transition times, in the order in which the transitions occur.
const TRANSITIONS: [&str; 3] = ["blockedAt", "startedAt", "endedAt"];

fn transitions(step: &Value) -> Vec<&str> {
    let made = TRANSITIONS.iter().filter_map(|name| step[*name].as_str());
    made.collect()
}

#[tokio::test]
async fn step_reports_its_transition_times_and_votes() {
    let world = World::with_policy().await;
    let id = world.story.approved(&chained()).await;
    let (projector, caller) = world.projector_for(READER).await;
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

    assert_eq!(transitions(say).len(), 3, "{say:#}");
    assert!(transitions(say).is_sorted(), "{say:#}");
    assert_eq!(say["votes"][0]["by"], "ann");
    assert_eq!(say["votes"][0]["approves"], true);
    assert_eq!(say["votes"].as_array().unwrap().len(), 1);

    assert_eq!(repeat["status"], "blocked");
    assert_eq!(transitions(repeat), [repeat["blockedAt"].as_str().unwrap()]);
    assert_eq!(repeat.get("votes"), None);
    projector.stop().await;
}

#[tokio::test]
async fn rejected_step_ends_with_its_run() {
    let world = World::with_policy().await;
    let id = world.story.submitted(Mode::Assist, &echo()).await;
    let reject = |state: &Execution, now| {
        let known = intake::require_existing(state, id).unwrap();
        intake::reject(known, &ballot("say"), "not today", now).unwrap()
    };
    world.story.decide(id, reject).await;
    world.story.finish(id).await;
    let (projector, caller) = world.projector_for(READER).await;
    let found = caller.ok(&format!("/v1/executions/{id}")).await;
    let step = &found["execution"]["steps"][0];
    assert_eq!(step["status"], "failed", "{step:#}");
    assert_eq!(step["votes"][0]["approves"], false);
    assert_eq!(step.get("startedAt"), None);
    assert_eq!(transitions(step).len(), 2, "{step:#}");
    assert!(transitions(step).is_sorted(), "{step:#}");
    projector.stop().await;
}

#[tokio::test]
async fn steps_that_will_not_run_are_reported_as_skipped() {
    let world = World::with_policy().await;
    let cancelled = world.story.submitted(Mode::Assist, &echo()).await;
    world.story.cancel(cancelled).await;
    let observed = world.story.submitted(Mode::Observe, &echo()).await;
    let (projector, caller) = world.projector_for(READER).await;
    for id in [cancelled, observed] {
        let found = caller.ok(&format!("/v1/executions/{id}")).await;
        let step = &found["execution"]["steps"][0];
        assert_eq!(step["status"], "skipped", "{found:#}");
        assert_eq!(step.get("startedAt"), None);
        assert_eq!(step.get("endedAt"), None);
    }
    projector.stop().await;
}
