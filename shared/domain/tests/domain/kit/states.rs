//! Every kind of state that an execution can be in.

use contracts::{
    event::{EventName, Service},
    plan::{Mode, Start},
};
use serde_json::json;

use super::{
    Input, World, after, assist, blocked, draft, given, samples::sample, shop::bank, silent, step,
    submission, submitted, tried,
};

/// Returns every kind of state. Each plan has a step `a`.
pub fn states() -> Vec<(&'static str, World)> {
    let awaiting = || submitted(submission(None)).when(Input::Planner);
    let steps = [step("a"), after("b", &["a"])];
    let running = || given(&steps).driven();
    let by_hand = || {
        let mut submission = submission(Some(draft(&steps)));
        submission.start = Start::Manual;
        submitted(submission).judged()
    };
    let observed = || {
        let mut submission = submission(Some(draft(&steps)));
        submission.mode = Mode::Observe;
        submitted(submission).judged()
    };
    let unrejected = || {
        let mut world = given(&steps).says("a", blocked()).planned();
        let verdict = world.decide(&Input::Verifier).unwrap().remove(0);
        world.store(verdict, Service::Verifier, None);
        world
    };
    let proposed = || {
        given(&steps)
            .judged()
            .catalogue(|shop| shop.activate("other"))
            .when_woken(1)
    };
    let accepted = || with(running(), EventName::StepAccepted);
    let done = || given(&[step("a")]).driven().when_succeeded("a");
    let failed = || running().when_failed("a").when_woken(1);
    let in_doubt = || {
        given(&[json!({ "id": "a", "uses": "bank/pay" }), after("b", &["a"])])
            .catalogue(|shop| shop.install("bank", "1.0.0", &bank()))
            .driven()
            .when(silent("a", 1))
            .when_woken(1)
    };
    vec![
        ("does not exist", World::empty()),
        ("received", given(&steps)),
        (
            "received, stopping",
            given(&steps).when(Input::Cancel("sam")),
        ),
        ("awaiting a draft", awaiting()),
        ("drafted", awaiting().when(Input::Offer(draft(&steps)))),
        (
            "draft rejected",
            awaiting()
                .when(Input::Offer(draft(&[])))
                .when(Input::Planner),
        ),
        ("compiled", given(&steps).planned()),
        ("verified", given(&steps).judged()),
        ("verified, manual start", by_hand()),
        ("verified, in observe mode", observed()),
        ("verified, blocked", unrejected()),
        (
            "verified, stopping",
            given(&steps).judged().when(Input::Cancel("sam")),
        ),
        ("a is blocked", given(&steps).says("a", assist()).driven()),
        ("a is proposed", proposed()),
        ("a is running", running()),
        ("a is accepted", accepted()),
        (
            "a is waiting for a retry",
            given(&[tried("a", 2)]).driven().when_failed("a"),
        ),
        ("a is completed, b is not", running().when_succeeded("a")),
        ("all steps are completed", done()),
        ("a is running, paused", with(running(), EventName::Paused)),
        (
            "a is running, stopping",
            running().when(Input::Cancel("sam")),
        ),
        ("a has failed, stopping", running().when_failed("a")),
        (
            "rejected by policy",
            given(&steps).says("a", blocked()).judged(),
        ),
        ("completed", done().when_woken(1)),
        ("failed", failed()),
        ("failed, a has an unknown outcome", in_doubt()),
        ("cancelled", done().when(Input::Cancel("sam")).when_woken(1)),
        ("retried", with(failed(), EventName::RetryRequested)),
    ]
}

/// Stores a sample event directly, bypassing the commands and deciders.
pub fn with(mut world: World, event: EventName) -> World {
    let event = sample(event, &world);
    world.store(event, Service::Executor, None);
    world
}
