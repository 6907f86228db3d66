//! Steps that may have run between a backup and its restore, and the positions of earlier epochs.

use contracts::{
    concurrency::SlotCall,
    events::{executor::StepStarted, intake::Resolution},
    facts::{Actor, ActorType},
    hold::HoldScope,
    restore::Restore,
    schedule::Occurrence,
    step_error::StepError,
    subject::AggregateId,
};
use domain::{
    execution::{
        attempt_outcome::{Failure, Outcome},
        intake::{self, RESTORE_ACTOR, Submission},
    },
    hold,
    restore::UnknownEpoch,
    slots::{self, Release},
};
use serde_json::{Value, json};

use super::kit::{
    HOUR, Registry, World, actor, at, attempt_result, draft, given_bank, given_running,
    registry::bank, resolution_request, step, submission, submitted, timed_out, wait, workspace,
};

fn restore(registry: &mut Registry, time: i64, cut: &str) {
    let restore = Restore {
        is_drill: false,
        backup_taken_at: at(0),
        restored_at: at(time),
        cut: cut.parse().unwrap(),
    };
    for event in hold::place_for_restore(&restore, &actor("restore")) {
        registry.append(&AggregateId::hold(workspace(), &HoldScope::Restore), event);
    }
}

fn call(id: &str, action: &str, needs: &[&str]) -> Value {
    json!({ "id": id, "uses": format!("bank/{action}"), "needs": needs })
}

impl World {
    fn reviewed_at(self, time: i64) -> Self {
        self.at(time.max(0)).catalogue(|it| {
            restore(it, time, "v1");
            it.lift("skill:core.restore");
        })
    }

    fn resolved_as(self, id: &str, resolution: Resolution) -> Self {
        let failure = Outcome::Failed(Failure::of(StepError::Restored, "lost"));
        let mut world = self.when(attempt_result(id, 1, failure)).when_woken(1);
        let request = resolution_request(id, resolution, "ann");
        world.store_all(world.resolve_and_resume(&request).unwrap());
        world.when_woken(1)
    }

    /// Returns whether the last start, which must be that of this step, sends its call.
    fn sends(&self, id: &str) -> bool {
        let started = self.last::<StepStarted>();
        assert_eq!(started.step_id.as_str(), id);
        !started.may_have_run
    }
}

#[test]
fn nothing_starts_before_the_review_and_an_operators_hold_outlasts_it() {
    given_bank(&[step("a")])
        .catalogue(|it| {
            it.hold("all");
            restore(it, HOUR, "v1");
        })
        .started()
        .then(["run 1 started", "held: a by restore"])
        .catalogue(|it| it.lift("skill:core.restore"))
        .when_timer(1)
        .then(["held: a by all"]);
}

#[test]
fn only_a_step_that_is_safe_to_repeat_is_sent() {
    for (action, is_sent) in [
        ("look", true),
        ("note", true),
        ("pay-by-key", true),
        ("pay", false),
        ("mail", false),
        ("note-forgetful", false),
    ] {
        let world = given_bank(&[call("a", action, &[])])
            .reviewed_at(HOUR)
            .started();
        assert_eq!(world.sends("a"), is_sent, "{action}");
    }
}

#[test]
fn a_later_request_is_sent_unless_it_is_a_scheduled_run_that_was_due_earlier() {
    for (due, is_sent) in [(None, true), (Some(0), true), (Some(-2 * HOUR), false)] {
        let request = Submission {
            schedule: due.map(|it| Occurrence {
                id: "rent".parse().unwrap(),
                at: at(it),
                after: None,
            }),
            ..submission(Some(draft(&[call("a", "pay", &[])])))
        };
        let world = submitted(request).catalogue(|it| it.install("bank", "1.0.0", &bank()));
        assert_eq!(
            world.reviewed_at(-HOUR).started().sends("a"),
            is_sent,
            "{due:?}"
        );
    }
}

#[test]
fn a_step_cannot_have_run_before_its_timer_ended() {
    for (restored_at, is_sent) in [(HOUR, true), (3 * HOUR, false)] {
        let world = given_bank(&[
            wait("w", 2 * HOUR),
            call("a", "look", &["w"]),
            call("b", "pay", &["a"]),
        ])
        .started()
        .reviewed_at(restored_at)
        .when_timer_at(1, 4 * HOUR)
        .when_woken(1)
        .after_success("a");
        assert_eq!(world.sends("b"), is_sent);
    }
}

#[test]
fn a_step_that_was_not_done_is_sent_with_its_key_and_so_are_the_steps_after_it() {
    let first = || {
        given_bank(&[call("a", "pay", &[]), call("b", "mail", &["a"])])
            .reviewed_at(HOUR)
            .started()
    };
    assert!(!first().resolved_as("a", Resolution::Done).sends("b"));
    let repeated = first().resolved_as("a", Resolution::NotDone);
    assert!(repeated.sends("a"));
    assert_eq!(
        repeated.last::<StepStarted>().idempotency_key,
        first().last::<StepStarted>().idempotency_key
    );
    assert!(repeated.after_success("a").sends("b"));
}

#[test]
fn a_position_moves_back_to_each_cut_after_its_epoch() {
    let mut registry = Registry::empty();
    restore(&mut registry, 1, "v1.00-10.c-5");
    restore(&mut registry, 2, "v1.00-20.c-8");
    let token = |log: u32, epoch: i64, catalogue: u32| {
        format!("v1.00-{log}.255-{:x}.c-{catalogue}", at(epoch).as_millis())
    };
    let translate = |text: &str| {
        registry
            .catalogue
            .restores()
            .translate(text.parse().unwrap())
            .map(|it| it.to_string())
    };
    assert_eq!(translate("v1.00-15.c-3"), Ok(token(10, 2, 3)));
    assert_eq!(translate(&token(15, 1, 9)), Ok(token(15, 2, 8)));
    assert_eq!(translate(&token(30, 2, 9)), Ok(token(30, 2, 9)));
    assert_eq!(translate(&token(1, 3, 1)), Err(UnknownEpoch));
}

#[test]
fn a_call_that_ran_during_the_backup_frees_its_slot_at_once() {
    let restored = given_running(&[step("a")])
        .reviewed_at(HOUR)
        .when(timed_out("a", 1));
    let call = SlotCall {
        step_id: "a".parse().unwrap(),
        version: 1,
    };
    let release = slots::release_of(&call, restored.execution(), &restored.registry.catalogue);
    assert!(
        matches!(release, Some(Release::At(time)) if time < at(HOUR)),
        "{release:?}"
    );
}

#[test]
fn a_cancellation_after_the_restore_does_not_claim_that_a_payment_never_ran() {
    let held = || {
        given_bank(&[call("a", "pay", &[])])
            .catalogue(|it| it.hold("all"))
            .started()
    };
    let is_unknown = |world: World| world.when_woken(1).record().may_have_been_done.is_some();
    assert!(is_unknown(held().reviewed_at(HOUR).when_cancelled()));
    assert!(!is_unknown(held().when_cancelled().reviewed_at(HOUR)));
}

#[test]
fn a_cancellation_reports_that_a_restored_execution_without_a_run_may_have_run() {
    let is_reported = |is_restored: bool| {
        let mut world = submitted(submission(Some(draft(&[call("a", "pay", &[])]))));
        if is_restored {
            let restore = Actor {
                kind: ActorType::Service,
                ..actor(RESTORE_ACTOR)
            };
            let comment = intake::comment(world.execution(), "restored", &restore, at(0));
            world.store_all(comment.unwrap());
            world = world.reviewed_at(HOUR);
        }
        let failure = world
            .when_cancelled()
            .when_woken(1)
            .record()
            .failure
            .unwrap();
        let has_note = failure.message.unwrap().contains("may have run");
        assert_eq!(failure.by_restore, Some(has_note));
        has_note
    };
    assert!(is_reported(true));
    assert!(!is_reported(false));
}
