//! Tests for what a task remembers of its calls.

use std::collections::{BTreeMap, BTreeSet};

use compiler::rules::Rules;
use contracts::{
    canonical::Digest,
    event::Event,
    ids::{ExecutionId, Fingerprint, TaskId},
    task::RepeatedOutcome,
    time::Timestamp,
};
use domain::task::{
    Task,
    call::{Call, UsesForecast},
};
use uuid::Uuid;

fn now() -> Timestamp {
    Timestamp::from_millis(0)
}

fn fingerprint(text: &str) -> Fingerprint {
    Fingerprint::of(Digest::of(text.as_bytes()))
}

/// Returns an in-process call whose result is trusted.
fn call(number: u128, rules: Rules) -> Call {
    Call {
        rules,
        task_id: TaskId::of(Uuid::from_u128(7)),
        implicit_lifetime_ms: 0,
        requester: "agent".parse().unwrap(),
        execution_id: ExecutionId::of(Uuid::from_u128(number)),
        step_id: "call".parse().unwrap(),
        key: Some(fingerprint(&format!("key {number}"))),
        uses: format!("desk@1.0.0#{}", Digest::of(b"desk"))
            .parse()
            .unwrap(),
        action: "send".parse().unwrap(),
        is_literal: true,
        is_read: false,
        runs_in_caller: true,
        confirmation: None,
        repeats: None,
        amount: None,
        moves_money: false,
        is_intended: true,
        is_preview: false,
        is_repeatable: false,
        identical: Vec::new(),
        forecast: UsesForecast::default(),
        identity: Some(fingerprint(&format!("inputs {number}"))),
        legacy_payment: None,
        labels: BTreeSet::new(),
        sensitive: None,
        targets: None,
        fields: BTreeMap::new(),
        trusted_outputs: BTreeMap::new(),
        supplied: None,
    }
}

/// Allows a call, and returns its number.
fn allow(task: &mut Task, call: &Call) -> u64 {
    let facts = task.assess(call, now());
    let recording = task.record(call, &facts, None, now()).unwrap();
    if let Some(Event::TaskCallRecorded(event)) = &recording.event {
        task.add_call(event);
    }
    recording.number
}

fn task_with_100_calls(rules: Rules) -> Task {
    let mut task = Task::default();
    for number in 1..=100 {
        allow(&mut task, &call(number, rules));
    }
    task
}

#[test]
fn every_unfinished_in_process_call_is_remembered() {
    let task = task_with_100_calls(Rules::NEWEST);
    assert_eq!(task.possibly_unfinished().len(), 100);
}

#[test]
fn a_second_verdict_on_an_old_call_counts_again_only_under_earlier_rules() {
    let earlier = Rules::recorded(3);
    for (rules, number, expected) in [(Rules::NEWEST, 1, 1), (earlier, 37, 37), (earlier, 36, 101)]
    {
        let mut task = task_with_100_calls(rules);
        assert_eq!(allow(&mut task, &call(number, rules)), expected);
    }
}

#[test]
fn a_payment_from_before_an_upgrade_is_still_recognized() {
    let paid = Call {
        moves_money: true,
        ..call(1, Rules::recorded(3))
    };
    let mut task = Task::default();
    allow(&mut task, &paid);
    let again = Call {
        moves_money: true,
        legacy_payment: paid.identity,
        ..call(2, Rules::NEWEST)
    };
    let repeats = task.assess(&again, now()).repeats;
    assert_eq!(repeats.unwrap().outcome, RepeatedOutcome::Paid);
}
