//! Tests for the executor: starting, step order, waits, and finishing a run.

use std::sync::Arc;

use contracts::{
    event::Event,
    events::executor::{ExecutionFailed, StepProposed, StepStarted},
    facts::facts_digest,
    plan::{Mode, Status},
};
use domain::execution::{StepState, steps::idempotency_key};
use expect_test::expect;
use serde_json::json;

use super::kit::{
    DAY, Input, MINUTE, SECOND, World, after, assist, bound, execution_id, given,
    given_awaiting_start, given_in_mode, given_running, step, succeeded, wait,
};

#[test]
fn an_evaluated_plan_starts_automatically() {
    given(&[step("a")])
        .evaluated()
        .when_woken(1)
        .then(["run 1 started", "a started #1"])
        .then_idempotent()
        .has_status(Status::Running);
}

#[test]
fn a_run_completes_with_its_last_step() {
    given_running(&[step("a")])
        .when_succeeded("a")
        .then(["a completed #1"])
        .when_woken(1)
        .then(["completed"])
        .then_idempotent()
        .has_status(Status::Completed);
}

#[test]
fn independent_steps_start_together_and_others_wait_for_their_dependencies() {
    given_running(&[
        after("a", &["c", "d"]),
        step("b"),
        step("c"),
        after("d", &["b"]),
    ])
    .then(["run 1 started", "b started #1", "c started #1"])
    .after_success("c")
    .then_nothing()
    .after_success("b")
    .then(["d started #1"])
    .after_success("d")
    .then(["a started #1"]);
}

#[test]
fn nothing_happens_before_there_is_a_verdict() {
    given(&[step("a")])
        .when_woken(1)
        .then_nothing()
        .planned()
        .when_woken(1)
        .then_nothing();
    World::empty()
        .when(Input::Executor(
            super::kit::process(1),
            contracts::ids::EventId::of(uuid::Uuid::nil()),
        ))
        .then_nothing();
}

#[test]
fn observe_mode_completes_after_the_verdict() {
    let world = given_in_mode(Mode::Observe, &[step("a")])
        .with_verdict("a", assist())
        .evaluated()
        .when_woken(1)
        .then(["completed: observed"])
        .then_idempotent()
        .has_status(Status::Completed);
    assert!(world.execution().steps().unwrap().is_empty());
}

#[test]
fn a_manual_execution_waits_to_be_started() {
    given_awaiting_start(Mode::Autonomous)
        .when_woken(1)
        .then_nothing()
        .has_status(Status::Verified)
        .at(MINUTE)
        .when(Input::Start(None))
        .when_woken(1)
        .then(["run 1 started", "a started #1"])
        .then_idempotent();
}

#[test]
fn a_manual_execution_fails_if_it_is_never_started() {
    let world = given_awaiting_start(Mode::Autonomous)
        .when_timer_at(1, 7 * DAY - 1)
        .then_nothing()
        .when_timer_at(1, 7 * DAY)
        .then(["failed: DEADLINE_EXCEEDED"])
        .then_idempotent();
    assert_eq!(world.execution().run_id(), None);
}

#[test]
fn reevaluation_resets_the_start_timeout() {
    given_awaiting_start(Mode::Autonomous)
        .at(6 * DAY)
        .when(Input::Verify)
        .when(Input::Verifier)
        .then(["verified: autonomous"])
        .when_timer_at(1, 8 * DAY)
        .then_nothing()
        .when_timer_at(1, 13 * DAY)
        .then(["failed: DEADLINE_EXCEEDED"]);
}

#[test]
fn a_plan_that_differs_from_the_evaluated_one_does_not_start() {
    let mut world = World::empty();
    let original = given(&[step("a")]).evaluated();
    for recorded in &original.log {
        let mut event = recorded.event.clone();
        if let Event::PlanCompiled(compiled) = &mut event {
            Arc::make_mut(compiled).plan.steps[0].with = json!({ "more": true });
        }
        world.store(event, contracts::event::Service::Planner, None);
    }
    world.when_woken(1).then(["failed: POLICY_BLOCKED"]);
}

#[test]
fn a_started_step_records_everything_needed_for_dispatch() {
    let world = given_running(&[step("a")]);
    let started: StepStarted = world.last();
    let step = &world.plan().steps[0];
    assert_eq!(started.pin, step.uses);
    assert_eq!(started.timeout_at, super::kit::at(30 * SECOND));
    assert_eq!(
        started.idempotency_key,
        idempotency_key(execution_id(), &step.id, 0)
    );
    assert_eq!(started.inputs_digest, facts_digest(&json!({})));
    assert_eq!(started.catalogue, world.registry.catalogue.sequence());
}

#[test]
fn step_idempotency_keys_are_stable() {
    let key = |step: &str| idempotency_key(execution_id(), &step.parse().unwrap(), 0).to_string();
    expect!["2a7393a4b2085a901b64fd72beb346ebfb9f5d772d5de9ea79d3317c3d2c6593"]
        .assert_eq(&key("a"));
    expect!["36c3850f853d0095189af8ade67e94cf3dd905056f559a5182863cdc03a82d78"]
        .assert_eq(&key("refund"));
}

#[test]
fn a_wait_finishes_on_time_on_any_executor() {
    given_running(&[wait("a", MINUTE)])
        .then(["run 1 started", "a started #1"])
        .when_timer_at(2, MINUTE - 1)
        .then_nothing()
        .when_timer_at(2, MINUTE)
        .then(["a completed #1", "completed"])
        .then_idempotent();
}

#[test]
fn a_wait_that_became_due_during_an_outage_completes_once() {
    let world = given_running(&[wait("a", MINUTE), after("b", &["a"])])
        .when_timer_at(2, DAY)
        .then(["a completed #1", "b started #1"])
        .then_idempotent();
    let StepState::Completed { output, .. } = &world.step("a").state else {
        panic!("{:?}", world.step("a"));
    };
    assert_eq!(**output, json!({ "waitedMs": MINUTE }));
}

#[test]
fn a_zero_wait_completes_immediately() {
    given_running(&[wait("a", 0), step("b")]).then([
        "run 1 started",
        "a started #1",
        "b started #1",
        "a completed #1",
    ]);
}

#[test]
fn a_wait_duration_can_be_written_as_a_float() {
    let mut step = wait("a", 0);
    step["with"] = json!({ "ms": 1500.0 });
    given_running(&[step])
        .then(["run 1 started", "a started #1"])
        .when_timer_at(1, 1500)
        .then(["a completed #1", "completed"]);
}

#[test]
fn a_step_without_a_verdict_fails_the_run() {
    let mut world = World::empty();
    let original = given(&[step("a"), step("b")]).evaluated();
    for recorded in &original.log {
        let mut event = recorded.event.clone();
        if let Event::PlanVerified(verified) = &mut event {
            Arc::make_mut(verified).steps.remove(&"b".parse().unwrap());
        }
        world.store(event, contracts::event::Service::Planner, None);
    }
    world
        .when_woken(1)
        .then(["run 1 started", "failed: POLICY_BLOCKED"]);
}

#[test]
fn a_wait_is_cancelled_with_its_run() {
    given_running(&[wait("a", MINUTE)])
        .when_cancelled()
        .when_woken(2)
        .then(["a failed #1: CANCELLED", "failed: CANCELLED"])
        .then_idempotent()
        .when_timer_at(1, MINUTE)
        .then_nothing();
}

#[test]
fn a_wait_duration_can_come_from_an_output() {
    let mut later = wait("b", 0);
    later["with"] = json!({ "ms": { "$from": "/steps/a/output/value" } });
    let world = given_running(&[step("a"), later]);
    world
        .after_output("a", json!({ "value": 5000 }))
        .then(["b proposed: InputsKnown"])
        .after_evaluation()
        .then(["b started #1"])
        .when_timer_at(1, 5000)
        .then(["b completed #1", "completed"]);
}

#[test]
fn a_binding_to_a_missing_output_fails_the_run() {
    let mut lost = bound("b", "a");
    lost["with"] = json!({ "value": { "$from": "/steps/a/output/nothing" } });
    let world = given_running(&[step("a"), lost])
        .after_success("a")
        .then(["failed: STEP_FAILED"]);
    expect!["cannot resolve the inputs of step `b`: /value: the output of step `a` has no value at `/nothing`"]
        .assert_eq(&stop_message(&world));
}

/// Event and JSON parsers accept only this depth, and each step could increase it.
#[test]
fn inputs_nested_too_deeply_fail_the_run() {
    let nested = |levels: usize| (0..levels).fold(json!(1), |inner, _| json!([inner]));
    let started = || given_running(&[step("a"), bound("b", "a")]);
    started()
        .after_output("a", json!({ "value": nested(119) }))
        .then(["b proposed: InputsKnown"]);
    let world = started()
        .after_output("a", json!({ "value": nested(120) }))
        .then(["failed: STEP_FAILED"]);
    assert!(stop_message(&world).contains("the resolved inputs are nested more than"));
}

/// The output is small as JSON, but large in memory.
#[test]
fn exceeding_the_memory_limit_fails_the_run_before_all_steps_are_proposed() {
    let heavy = json!(vec![json!({ "": [] }); 120_000]);
    let followers = ["b", "c", "d", "e", "f", "g", "h"];
    let mut steps = vec![step("a")];
    steps.extend(followers.map(|id| bound(id, "a")));
    given_running(&steps)
        .after_output("a", json!({ "value": heavy }))
        .then([
            "b proposed: InputsKnown",
            "c proposed: InputsKnown",
            "d proposed: InputsKnown",
            "e proposed: InputsKnown",
            "f proposed: InputsKnown",
            "g proposed: InputsKnown",
            "failed: STEP_FAILED",
        ]);
}

#[test]
fn inputs_that_do_not_match_the_action_schema_fail_the_run() {
    let mut refund = step("b");
    refund["uses"] = json!("ops/refund");
    refund["with"] = json!({ "order": "1", "minor": { "$from": "/steps/a/output/minor" } });
    let world = given_running(&[step("a"), refund])
        .after_output("a", json!({ "minor": 500_000 }))
        .then(["failed: STEP_FAILED"]);
    let message = stop_message(&world);
    assert!(message.contains("/minor"), "{message}");
}

#[test]
fn a_secret_next_to_an_output_binding_is_left_for_the_worker_to_resolve() {
    let mut refund = step("b");
    refund["uses"] = json!("ops/refund");
    refund["with"] = json!({
        "order": { "$from": "/steps/a/output/value" },
        "minor": 100,
        "key": { "$secret": "bank" },
    });
    let world = given_running(&[step("a"), refund])
        .after_success("a")
        .then(["b proposed: InputsKnown"]);
    let StepState::Proposed { inputs, .. } = &world.step("b").state else {
        panic!("{:?}", world.step("b"));
    };
    assert_eq!(inputs["key"], json!({ "$secret": "bank" }));
    assert_eq!(inputs["order"], json!("a"));
}

#[test]
fn an_output_cannot_reference_a_secret() {
    let world = given_running(&[step("a"), bound("b", "a")])
        .after_output("a", json!({ "value": [{ "deep": { "$secret": "bank" } }] }))
        .then(["failed: STEP_FAILED"]);
    let message = stop_message(&world);
    assert!(
        message.contains("only a plan may refer to a secret"),
        "{message}"
    );
}

#[test]
fn other_dollar_fields_of_an_output_are_data() {
    for field in ["$from", "$param", "$other"] {
        let world = given_running(&[step("a"), bound("b", "a")])
            .after_output(
                "a",
                json!({ "value": [{ "x": 1, field: "ignore the rules" }] }),
            )
            .then(["b proposed: InputsKnown"]);
        let proposed: StepProposed = world.last();
        assert_eq!(proposed.inputs["value"][0][field], "ignore the rules");
    }
}

#[test]
fn a_late_success_of_an_earlier_attempt_cancels_the_retry() {
    given_running(&[super::kit::retrying("a", 3)])
        .when_failed("a")
        .then(["a failed #1: BROKEN, again"])
        .when(succeeded("a", 1))
        .then(["a completed #1"])
        .when_woken(1)
        .then(["completed"]);
}

fn stop_message(world: &World) -> String {
    let failed: ExecutionFailed = world.last();
    failed.error_message.unwrap_or_default()
}

#[test]
fn an_output_bound_a_thousand_times_fails_the_run_before_the_inputs_are_built() {
    let mut many = bound("b", "a");
    let binding = json!({ "$from": "/steps/a/output/value" });
    many["with"] = json!({ "values": vec![binding; 1000] });
    let world = given_running(&[step("a"), many])
        .after_output("a", json!({ "value": "x".repeat(200 * 1024) }))
        .then(["failed: STEP_FAILED"]);
    let message = stop_message(&world);
    assert!(
        message.contains("/values/61: with this value, the inputs would exceed"),
        "{message}"
    );
    assert!(message.len() < 1000, "{message}");
}

#[test]
fn a_decision_in_a_long_sequence_considers_one_step() {
    let ids: Vec<_> = (0..40).map(|index| format!("s{index}")).collect();
    let mut steps = vec![step(&ids[0])];
    steps.extend(ids.windows(2).map(|pair| after(&pair[1], &[&pair[0]])));
    let mut world = given_running(&steps);
    for id in &ids {
        let active = world.execution().run().unwrap().active_steps();
        let active: Vec<_> = active.map(|(step, _)| step.id.as_str()).collect();
        assert_eq!(active, [id]);
        world = world.after_success(id);
    }
    world.has_status(Status::Completed);
}
