//! Tests for notification rules: which destinations are notified of which triggers, and from when.

use contracts::{
    event::Event,
    ids::DestinationName,
    notice::{Destination, DestinationState, NoticeRule, Trigger},
    subject::AggregateId,
};
use domain::notices::{self, Notices};

use super::kit::{MINUTE, actor, at, elapsed_ms, sealed, workspace};

fn name(text: &str) -> DestinationName {
    text.parse().unwrap()
}

fn rule(on: &[Trigger], to: &[&str], minutes_before: Option<u32>) -> NoticeRule {
    NoticeRule {
        on: on.to_vec(),
        to: to.iter().map(|to| name(to)).collect(),
        minutes_before,
    }
}

/// Stores events with the timestamp `now`.
fn after(notices: Notices, events: impl IntoIterator<Item = Event>, now: i64) -> Notices {
    events.into_iter().fold(notices, |notices, event| {
        let aggregate = AggregateId::notices(workspace());
        let recorded = sealed(&aggregate, notices.head, event, at(now));
        notices.evolve(&recorded)
    })
}

fn set(notices: Notices, rules: &[NoticeRule], now: i64) -> Notices {
    let event = notices::set(rules, &actor("ann"), at(now));
    after(notices, [event], now)
}

fn subscribers(notices: &Notices, trigger: Trigger, now: i64) -> Vec<&str> {
    let subscribers = notices.subscribers(trigger, at(now));
    subscribers.map(DestinationName::as_str).collect()
}

#[test]
fn rules_apply_from_when_they_are_set_and_retained_destinations_miss_nothing() {
    let waits = Trigger::ApprovalWaits;
    let notices = set(Notices::default(), &[rule(&[waits], &["a", "b"], None)], 10);
    assert_eq!(subscribers(&notices, waits, 9), [""; 0]);
    assert_eq!(subscribers(&notices, waits, 10), ["a", "b"]);
    assert_eq!(subscribers(&notices, Trigger::ExecutionFailed, 10), [""; 0]);

    let notices = set(notices, &[rule(&[waits], &["b", "c"], None)], 20);
    // Events from before the change go to retained destinations, but not to added or removed ones.
    assert_eq!(subscribers(&notices, waits, 15), ["b"]);
    assert_eq!(subscribers(&notices, waits, 20), ["b", "c"]);
}

#[test]
fn a_reminder_is_sent_before_expiry_but_not_before_half_the_timeout() {
    let expires = Trigger::ApprovalExpires;
    let rules = [
        rule(&[expires], &["usual", "early"], None),
        rule(&[expires], &["early"], Some(120)),
    ];
    let notices = set(Notices::default(), &rules, 0);
    let reminds = |to: &str, minutes: i64| {
        let at = notices.reminder_at(&name(to), at(0), at(minutes * MINUTE));
        elapsed_ms(at) / MINUTE
    };
    assert_eq!(reminds("usual", 24 * 60), 23 * 60);
    assert_eq!(reminds("early", 24 * 60), 22 * 60);
    assert_eq!(reminds("usual", 10), 5);
}

#[test]
fn only_changes_of_destination_state_are_stored() {
    let destination = |state, now| Destination {
        name: name("a"),
        kind: None,
        state,
        error: None,
        since: at(now),
    };
    let (ready, failing) = (DestinationState::Ready, DestinationState::Failing);
    let mut notices = Notices::default();
    for (state, answers, is_stored) in [
        (ready, None, false),
        (failing, None, true),
        (failing, None, false),
        (ready, None, true),
        // The response to a test request is always stored.
        (ready, Some(7), true),
    ] {
        let event = notices::report(&notices, answers, vec![destination(state, 5)], at(5));
        assert_eq!(event.is_some(), is_stored, "{state:?} {answers:?}");
        notices = after(notices, event, 5);
    }
}
