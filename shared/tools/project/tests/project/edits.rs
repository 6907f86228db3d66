//! A rule's identity is its content, and a restriction never waits.

use contracts::bundle::Bundle;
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
fn a_higher_quorum_and_a_smaller_team_apply_while_new_approvers_wait() {
    let file = |terms: &str| {
        format!(
            "[{{ ask: office/send, {terms} }}]\npeople: {{ a: approver, b: approver, c: approver, d: approver }}"
        )
    };
    for (before, after, meanwhile) in [
        (
            "approvers: [a, b]",
            "approvers: [a, b, c], quorum: 2",
            "2 of a or b",
        ),
        ("approvers: [a, b]", "approvers: [a, c]", "a"),
        ("approvers: [a, b]", "quorum: 2", "2 of a or b"),
        ("quorum: 2", "approvers: [a, b]", "2 of a or b"),
        (
            "approvers: a",
            "approvers: [a, b], quorum: 2",
            "2 of a or b",
        ),
        // The new approvers could decide without a confirmed one.
        ("approvers: a", "approvers: [a, b, c], quorum: 2", "nobody"),
        (
            "approvers: [a, b]",
            "approvers: [c, d], quorum: 2",
            "nobody",
        ),
    ] {
        let office = Office::new().applied(&file(before));
        let mut edited = office.compile(&file(after));
        edited.plan.bundle = restrictions::bundle(&edited.project, &office.workspace).unwrap();
        let outcome = edited.outcome(&edited.evaluator(), "send");
        assert_eq!(outcome.decision.as_str() == "deny", meanwhile == "nobody");
        assert_eq!(
            outcome.approvers.as_deref().unwrap_or("nobody"),
            meanwhile,
            "from {before} to {after}"
        );
    }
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
            .any(|it| it.needs_confirmation && it.text.contains("does not count the calls"))
    };
    assert!(restarts("9 per month") && !restarts("8 per day"));
}

#[test]
fn a_total_stays_with_its_supplier() {
    let rule = |name: &str, rest: &str| {
        format!("{{ allow: office/pay, when: {{ name: {name} }}, limit: 100 EUR per month{rest} }}")
    };
    let total = |bundle: &Bundle, number: usize| {
        let mut limits = bundle.limits.iter();
        let found = limits.find(|it| it.1.matching.contains(&format!("rule-{number}")));
        found.unwrap().0.clone()
    };
    let office = Office::new().applied(&format!("[{}, {}]", rule("a", ""), rule("b", "")));
    let [a, b] = [1, 2].map(|it| total(&office.workspace.bundle, it));
    let edited = [
        rule("c", ""),
        rule("[a, e]", ", user: approver"),
        rule("d", ""),
    ];
    let bundle = office
        .compile(&format!("[{}]", edited.join(", ")))
        .plan
        .bundle;
    assert_eq!(total(&bundle, 2), a);
    assert!(!bundle.limits.contains_key(&b));
    let swapped = Office::new().applied(&format!("[{}, {}]", rule("b", ""), rule("a", "")));
    assert_eq!(total(&swapped.workspace.bundle, 1), b);
}

#[test]
fn a_large_payment_within_a_ceiling_needs_the_approvers_of_the_next_rule() {
    let allow = "{ allow: office/pay, when: { name: a }, amount: up to 3000 EUR }";
    let ask = "{ ask: office/pay, approvers: treasury, quorum: 2 }";
    let teams = "teams: { treasury: [cfo, tom], legal: [lea] }";
    let before = format!("[{allow}, {ask}]\n{teams}");
    let office = Office::new().applied(&before);
    let compiled = office.compile(&before);
    let evaluator = compiled.evaluator();
    for (cents, approvers) in [(40_000, None), (250_000, Some("2 of treasury"))] {
        let outcome = compiled.outcome(
            &evaluator,
            &format!("pay name=a cents={cents} currency=EUR"),
        );
        assert_eq!(outcome.approvers.as_deref(), approvers, "{outcome:?}");
    }
    assert!(compiled.plan.warnings.concat().contains("above 500.00"));
    let other = allow
        .replace("allow", "approvers: legal, ask")
        .replace("3000", "2900");
    let changes = office
        .compile(&format!("[{other}, {allow}, {ask}]\n{teams}"))
        .plan
        .changes;
    assert!(
        changes.iter().any(|it| it.text.starts_with("! looser")),
        "{changes:?}"
    );
}

#[test]
fn a_check_without_a_workspace_accepts_an_emergency_stop() {
    let plan = Office::new()
        .compile(&format!("[{{ deny: '*' }}, {OPEN}]"))
        .plan;
    assert!(plan.ineffective.is_empty());
    assert!(plan.warnings.concat().contains("rule 2: it has no effect"));
}

#[test]
fn removing_a_schedule_needs_no_confirmation() {
    let schedule = "[]\nschedules: { daily: { cron: '0 6 * * *', call: office/read } }";
    let changes = Office::new().applied(schedule).compile("[]").plan.changes;
    let found = changes.iter().find(|it| it.text == "- schedule daily");
    assert!(!found.unwrap().needs_confirmation);
}

#[test]
fn a_team_that_becomes_too_small_does_not_leave_its_former_members_in_charge() {
    let file = "[{ ask: office/send, approvers: finance, quorum: 2 }]\nteams: { finance: [a, b], legal: [b] }";
    let office = Office::new().applied(file);
    let mut compiled = office.compile(file);
    let edited = office.load(&file.replace("[a, b]", "[a]"));
    compiled.plan.bundle = restrictions::bundle(&edited, &office.workspace).unwrap();
    compiled.expect(&[("send", "deny rule_denies 1"), ("read", "allow")]);
}

#[test]
fn splitting_a_limit_or_changing_the_time_zone_is_announced() {
    let rule =
        |names| format!("{{ allow: office/pay, when: {{ name: {names} }}, limit: 3 per day }}");
    let before = format!("[{}]", rule("[a, b]"));
    let office = Office::new().applied(&before);
    for (after, expected) in [
        (format!("[{}, {}]", rule("a"), rule("b")), "does not count"),
        (format!("{before}\ntimeZone: Pacific/Auckland"), "at zero"),
    ] {
        let plan = office.compile(&after).plan;
        assert!(plan.needs_confirmation());
        assert!(
            plan.changes.iter().any(|it| it.text.contains(expected)),
            "{after}"
        );
    }
}
