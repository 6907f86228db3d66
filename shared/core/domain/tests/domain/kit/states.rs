//! Every kind of state that an execution can be in.

use contracts::{
    event::{EventName, Service},
    plan::Mode,
};
use serde_json::json;

use super::{
    Input, World, after, assist, blocked, given, given_awaiting_draft, given_bank, given_in_mode,
    given_manual, given_running, retrying, samples::sample, step,
};

/// Returns every kind of state. Each plan has a step `a`.
pub fn states() -> Vec<(&'static str, World)> {
    let steps = [step("a"), after("b", &["a"])];
    let running = || given_running(&steps);
    let manual = || given_manual(Mode::Autonomous, &steps).evaluated();
    let observed = || given_in_mode(Mode::Observe, &steps).evaluated();
    let unrejected = || {
        let mut world = given(&steps).with_verdict("a", blocked()).planned();
        let verdict = world.decide(&Input::Verifier).unwrap().remove(0);
        world.store(verdict, Service::Verifier, None);
        world
    };
    let proposed = || {
        given(&steps)
            .evaluated()
            .catalogue(|registry| registry.activate("other"))
            .when_woken(1)
    };
    let accepted = || with(running(), EventName::StepAccepted);
    let done = || given_running(&[step("a")]).when_succeeded("a");
    let failed = || running().after_failure("a");
    let in_doubt = || {
        given_bank(&[json!({ "id": "a", "uses": "bank/pay" }), after("b", &["a"])])
            .started()
            .after_timeout("a", 1)
    };
    vec![
        ("does not exist", World::empty()),
        ("received", given(&steps)),
        ("received, stopping", given(&steps).when_cancelled()),
        ("awaiting a draft", given_awaiting_draft()),
        ("drafted", given_awaiting_draft().when_offered(&steps)),
        (
            "draft rejected",
            given_awaiting_draft()
                .when_offered(&[])
                .when(Input::Planner),
        ),
        ("compiled", given(&steps).planned()),
        ("verified", given(&steps).evaluated()),
        ("verified, manual start", manual()),
        ("verified, in observe mode", observed()),
        ("verified, blocked", unrejected()),
        (
            "verified, stopping",
            given(&steps).evaluated().when_cancelled(),
        ),
        (
            "a is blocked",
            given(&steps).with_verdict("a", assist()).started(),
        ),
        ("a is proposed", proposed()),
        ("a is running", running()),
        ("a is accepted", accepted()),
        (
            "a is waiting for a retry",
            given_running(&[retrying("a", 2)]).when_failed("a"),
        ),
        ("a is completed, b is not", running().when_succeeded("a")),
        ("all steps are completed", done()),
        ("a is running, paused", with(running(), EventName::Paused)),
        ("a is running, stopping", running().when_cancelled()),
        ("a has failed, stopping", running().when_failed("a")),
        (
            "rejected by policy",
            given(&steps).with_verdict("a", blocked()).evaluated(),
        ),
        ("completed", done().when_woken(1)),
        ("failed", failed()),
        ("failed, a has an unknown outcome", in_doubt()),
        ("cancelled", done().after_cancellation()),
        ("retried", with(failed(), EventName::RetryRequested)),
    ]
}

/// Stores a sample event directly, bypassing the commands and deciders.
pub fn with(mut world: World, event: EventName) -> World {
    let event = sample(event, &world);
    world.store(event, Service::Executor, None);
    world
}
