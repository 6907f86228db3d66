//! A rule's identity is its content, and a restriction never waits.

use policy::engine::Engine;
use project::restrictions;

use crate::office::Office;

const CLOSED: &str = "{ deny: office/write, when: { path: { under: /a/closed } } }";
const OPEN: &str = "{ allow: office/write, when: { path: { under: /a } }, limit: 9 per day }";
const BANNED: &str = "{ deny: office/pay, when: { name: b } }";
const SMALL: &str = "{ allow: office/pay, when: { name: [a, c] }, amount: up to 50 EUR }";

#[test]
fn only_more_lowered_calls_need_a_second_person() {
    let before = format!("[{CLOSED}, {OPEN}, {BANNED}, {SMALL}]");
    let office = Office::new().applied(&before);
    let old = Engine::load(&office.workspace.bundle).unwrap();
    for (after, is_looser) in [
        (
            format!("[{{ deny: office }}, {CLOSED}, {OPEN}, {BANNED}, {SMALL}]"),
            false,
        ),
        (
            format!("[{{ deny: office/write, user: approver }}, {CLOSED}, {OPEN}, {SMALL}]"),
            false,
        ),
        (format!("[{SMALL}, {BANNED}, {CLOSED}, {OPEN}]"), false),
        (before.replace("50 EUR", "20 EUR, reason: Small"), false),
        (
            before.replace("9 per", "8 per").replace("[a, c]", "a"),
            false,
        ),
        (before.replace("/a }", "/a/b }"), false),
        (format!("[{OPEN}, {CLOSED}, {BANNED}, {SMALL}]"), true),
        (before.replace("/a/closed", "/a/closed/old"), true),
        (before.replace("50 EUR", "51 EUR"), true),
        (before.replace("50 EUR", "50 USD"), true),
        (before.replace("9 per day", "9 per hour"), true),
        (before.replace("[a, c]", "[a, d]"), true),
    ] {
        let new = Engine::load(&office.compile(&after).plan.bundle).unwrap();
        assert_eq!(
            !new.newly_lowered(Some(&old)).is_empty(),
            is_looser,
            "{after}"
        );
    }
}

#[test]
fn freeing_a_target_or_adding_a_person_needs_a_confirmation() {
    let before = "[{ allow: office/send, user: a, when: { to: { domain: example.com } } }]";
    let office = Office::new().applied(before);
    assert!(!office.compile(before).plan.needs_confirmation());
    for after in [
        before.replace("to:", "bcc: { any: true }, to:"),
        before.replace("user: a", "user: [a, b]"),
    ] {
        assert!(office.compile(&after).plan.needs_confirmation(), "{after}");
    }
}

#[test]
fn a_limit_keeps_its_total_when_a_rule_is_inserted() {
    let office = Office::new().applied(&format!("[{OPEN}]"));
    let total = office.workspace.bundle.limits.keys().next().unwrap();
    let after = office.compile(&format!("[{}, {OPEN}]", OPEN.replace("/a", "/b")));
    assert!(
        after.plan.bundle.limits[total]
            .matching
            .iter()
            .eq(["rule-2"])
    );
}

#[test]
fn the_stricter_verdict_applies_until_a_mixed_edit_is_confirmed() {
    let before =
        format!("[{CLOSED}, {OPEN}, {SMALL}, {{ allow: office/query }}]\ntrial: office/move");
    let mut office = Office::new().applied(&before);
    let mut after = office.compile(&format!(
        "[{}, {OPEN}, {SMALL}, {{ allow: office/send }}]\nbudgets: {{ all: {{ tools: office/pay, limit: 9 EUR per day }} }}",
        CLOSED.replace("closed", "new")
    ));
    after.plan.bundle = restrictions::bundle(&after.project, &office.workspace).unwrap();
    after.expect(&[
        ("write path=/a/closed/1", "deny rule_denies 1"),
        ("write path=/a/new/1", "deny rule_denies 1"),
        ("write path=/a/1", "allow rule_allows 2"),
        ("pay name=a cents=1000 currency=EUR", "deny budget_exceeded"),
        ("query", "ask"),
        ("move", "ask"),
        ("send", "ask"),
    ]);
    let confirmed = std::mem::replace(&mut office.workspace.bundle, after.plan.bundle);
    assert_eq!(office.compile(&before).plan.bundle, confirmed);
    let only_looser = office.load(&before.replace("50 EUR", "60 EUR"));
    assert_eq!(
        restrictions::bundle(&only_looser, &office.workspace),
        Some(confirmed)
    );
    assert_eq!(
        restrictions::bundle(&office.load("[{ deny: office/typo }]"), &office.workspace),
        None
    );
}

#[test]
fn a_restore_can_keep_a_denial_with_its_exceptions() {
    let mut compiled = Office::new()
        .compile("[{ allow: office/read, when: { path: { under: /a } } }, { deny: office }]");
    let bundle = &mut compiled.plan.bundle;
    let kept = Engine::load(bundle)
        .unwrap()
        .standalone_prohibitions()
        .join("\n");
    bundle
        .policies
        .insert("controlplane-rules.cedar".to_owned(), kept);
    compiled.expect(&[("read path=/a/1", "allow"), ("read path=/b/1", "deny")]);
}

#[test]
fn a_total_that_restarts_is_announced() {
    let office = Office::new().applied(&format!("[{OPEN}]"));
    let restarts = |limit| {
        let changes = office
            .compile(&format!("[{}]", OPEN.replace("9 per day", limit)))
            .plan
            .changes;
        changes
            .iter()
            .any(|it| it.needs_confirmation && it.text.contains("starts at zero"))
    };
    assert!(restarts("9 per month") && !restarts("8 per day"));
}
