//! Tests for changes to a team while a step waits for it.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    bundle::{Bundle, PendingEdit},
    facts::{ApprovalRule, ApproverList, Deputy, Eligible},
    plan::Status,
};

use super::kit::{FakeVerdict, World, assist, given, rule, step};

fn people(names: &[&str]) -> BTreeSet<Eligible> {
    let ids = names.iter().map(|it| it.parse().unwrap());
    ids.map(Eligible::Principal).collect()
}

fn finance(members: &[&str]) -> BTreeMap<String, BTreeSet<Eligible>> {
    [("finance".to_owned(), people(members))].into()
}

fn two_of(members: &[&str]) -> FakeVerdict {
    let list = ApproverList {
        teams: ["finance".to_owned()].into(),
        ..ApproverList::default()
    };
    let approval = ApprovalRule {
        eligible: people(members),
        lists: [list].into(),
        ..rule(2)
    };
    FakeVerdict {
        approval: Some(approval),
        ..assist()
    }
}

fn with_members(world: World, members: &[&str]) -> World {
    let bundle = Bundle {
        teams: finance(members),
        ..Bundle::default()
    };
    world.under_bundle(bundle, "a", two_of(members))
}

fn approved_by_ann() -> World {
    with_members(given(&[step("a")]), &["ann", "bob"])
        .started()
        .approved("a", "ann")
        .when_woken(1)
        .then_nothing()
}

#[test]
fn a_new_member_completes_the_quorum_of_an_earlier_vote() {
    let early = approved_by_ann()
        .when_approved("a", "cat")
        .then_rejected("NOT_ELIGIBLE");
    with_members(early, &["ann", "cat"])
        .when_timer(1)
        .then([r#"a gains ["principal:cat"] and loses ["principal:bob"]"#])
        .then_idempotent()
        .when_rejected("a", "bob")
        .then_rejected("NOT_ELIGIBLE")
        .approved("a", "cat")
        .when_woken(1)
        .then(["a proposed: PolicyChanged"])
        .after_evaluation()
        .then(["a started #1"]);
}

#[test]
fn the_vote_of_a_former_member_lapses() {
    with_members(approved_by_ann(), &["bob", "cat"])
        .when_timer(1)
        .then([
            r#"a gains ["principal:cat"] and loses ["principal:ann"]"#,
            "a loses the vote of ann: GrantRemoved",
        ])
        .approved("a", "bob")
        .when_woken(1)
        .then_nothing()
        .has_status(Status::Blocked)
        .approved("a", "cat")
        .when_woken(1)
        .then(["a proposed: PolicyChanged"])
        .after_evaluation()
        .then(["a started #1"]);
}

#[test]
fn an_unconfirmed_edit_removes_members_and_adds_none() {
    let edit = PendingEdit {
        teams: finance(&["ann", "cat"]),
        ..PendingEdit::default()
    };
    let bundle = Bundle {
        teams: finance(&["ann", "bob"]),
        pending: Some(Box::new(edit)),
        ..Bundle::default()
    };
    approved_by_ann()
        .under_bundle(bundle, "a", two_of(&["ann"]))
        .when_timer(1)
        .then([r#"a gains [] and loses ["principal:bob"]"#])
        .when_approved("a", "cat")
        .then_rejected("NOT_ELIGIBLE");
}

#[test]
fn a_step_keeps_the_last_members_of_a_deleted_team() {
    approved_by_ann()
        .under_bundle(Bundle::default(), "a", assist())
        .when_timer(1)
        .then_nothing()
        .when_approved("a", "cat")
        .then_rejected("NOT_ELIGIBLE");
}

#[test]
fn a_deputy_of_another_policy_must_remain_in_the_team() {
    let verdict = |members: &[&str], deputies: &[&str]| {
        let mut verdict = two_of(&["ann", "bob"]);
        let rule = verdict.approval.as_mut().unwrap();
        rule.lists.insert(ApproverList {
            others: people(&["ann", "bob"]),
            deputies: people(&["cat"]),
            ..ApproverList::default()
        });
        let deputy = |who| Deputy {
            after_percent: Some(0),
            ..Deputy::always(who)
        };
        rule.deputies = people(deputies).into_iter().map(deputy).collect();
        let bundle = Bundle {
            teams: finance(members),
            ..Bundle::default()
        };
        (bundle, verdict)
    };
    let (before, first) = verdict(&["ann", "bob", "cat"], &["cat"]);
    let (after, second) = verdict(&["ann", "bob"], &[]);
    given(&[step("a")])
        .under_bundle(before, "a", first)
        .started()
        .approved("a", "cat")
        .when_woken(1)
        .then_nothing()
        .under_bundle(after, "a", second)
        .when_timer(1)
        .then([
            r#"a gains [] and loses ["principal:cat"]"#,
            "a loses the vote of cat: GrantRemoved",
        ])
        .then_idempotent()
        .when_rejected("a", "cat")
        .then_rejected("NOT_ELIGIBLE");
}
