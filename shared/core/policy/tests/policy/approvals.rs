//! How approval rules are combined when several policies apply.

use expect_test::expect;
use policy::engine::Engine;
use serde_json::json;

use crate::{fixtures::bundle, verdicts::check_policies};

#[test]
fn strictest_approval_rule_applies() {
    check_policies(
        r#"
@id("a") @quorum("2") @approvers("grant:finance, principal:alice, principal:bob") @expires("48h")
permit (principal, action == Action::"runAssisted", resource);
@id("b") @approvers("principal:bob, principal:alice, principal:carol") @expires("2h")
permit (principal, action == Action::"runAssisted", resource);
@id("c") @quorum("1") permit (principal, action == Action::"runAssisted", resource);"#,
        &[("a", "notes/add", json!({}))],
        expect![[r#"
            assist low, requires approval
              a: assist low [2 of principal:alice|principal:bob in 2 h] by a, b, c
                policy `a` permits it
                policy `b` permits it
                policy `c` permits it
        "#]],
    );
}

#[test]
fn disjoint_approver_lists_block_the_step() {
    check_policies(
        r#"
@id("a") @approvers("grant:finance") permit (principal, action == Action::"runAssisted", resource);
@id("b") @approvers("grant:legal") permit (principal, action == Action::"runAssisted", resource);"#,
        &[("a", "notes/add", json!({}))],
        expect![[r#"
            blocked low
              a: blocked low by a, b
                the deciding policies have no approvers in common (see `@approvers` in `a`, `b`)
                policy `a` permits it
                policy `b` permits it
        "#]],
    );
}

#[test]
fn requester_does_not_count_as_an_approver() {
    // `sam` is the requester.
    check_policies(
        r#"@id("a") @quorum("2") @approvers("principal:sam, principal:alice")
permit (principal, action == Action::"runAssisted", resource);"#,
        &[("a", "notes/add", json!({}))],
        expect![[r#"
            blocked low
              a: blocked low by a
                2 approvals are required, but only 1 of the listed approvers can vote, excluding the requester (see `@approvers` in `a`)
                policy `a` permits it
        "#]],
    );
}

#[test]
fn documented_deputies_are_part_of_the_approval_rule() {
    let page = include_str!("../../../../docs/guides/policies.md");
    let (_, section) = page.split_once("## Add deputies and escalation\n").unwrap();
    let example = section.split("```").nth(1).unwrap();
    let example = example
        .replace("cedar\n", "")
        .replace("acme.payments/refund", "notes/add");
    check_policies(
        &example,
        &[("a", "notes/add", json!({}))],
        expect![[r#"
        assist low, requires approval
          a: assist low [1 of grant:team.finance in 8 h] [or grant:team.audit from 2026-07-31T22:00:00.000Z until 2026-08-14T22:00:00.000Z] [or grant:team.leads after 50%] by finance-decides-on-refunds
            policy `finance-decides-on-refunds` permits it
    "#]],
    );
}

#[test]
fn a_deputy_votes_only_while_every_policy_accepts_them() {
    check_policies(
        r#"
@id("a") @approvers("principal:alice, principal:bob")
@deputies("principal:carol until 2026-08-10T00:00:00Z, principal:dan until 2026-08-01T00:00:00Z")
@escalate("grant:leads after 25%, grant:only.here after 25%, principal:alice after 1%")
permit (principal, action == Action::"runAssisted", resource);
@id("b") @approvers("principal:alice")
@deputies("principal:carol from 2026-08-01T00:00:00Z until 2026-08-15T00:00:00Z,
           principal:dan from 2026-08-01T00:00:00Z until 2026-08-15T00:00:00Z")
@escalate("grant:leads after 75%, principal:bob after 50%")
permit (principal, action == Action::"runAssisted", resource);"#,
        &[("a", "notes/add", json!({}))],
        expect![[r#"
            assist low, requires approval
              a: assist low [1 of principal:alice in 24 h] [or grant:leads after 75%] [or principal:bob after 50%] [or principal:carol from 2026-08-01T00:00:00.000Z until 2026-08-10T00:00:00.000Z] by a, b
                policy `a` permits it
                policy `b` permits it
        "#]],
    );
}

#[test]
fn deputies_without_valid_bounds_are_rejected() {
    let codes = |annotations: &str| {
        let text = format!(
            r#"@id("a") {annotations} permit (principal, action == Action::"runAssisted", resource);"#
        );
        let findings = Engine::load(&bundle(&text)).err().unwrap_or_default();
        findings.into_iter().map(|it| it.code).collect::<Vec<_>>()
    };
    for malformed in [
        r#"@deputies("principal:bob")"#,
        r#"@deputies("principal:bob until 2026-08-01")"#,
        r#"@deputies("principal:bob from 2026-08-01T00:00:00Z")"#,
        r#"@deputies("principal:bob from 2026-08-01T00:00:00Z until 2026-08-01T00:00:00Z")"#,
        r#"@escalate("")"#,
        r#"@escalate("bob after 50%")"#,
        r#"@escalate("principal:bob after 50")"#,
        r#"@escalate("principal:bob after 0%")"#,
        r#"@escalate("principal:bob after 100%")"#,
    ] {
        let annotations = format!(r#"@approvers("principal:alice") {malformed}"#);
        assert_eq!(codes(&annotations), ["ANNOTATION_MALFORMED"], "{malformed}");
    }
    assert_eq!(
        codes(r#"@escalate("principal:bob after 50%")"#),
        ["APPROVERS_MISSING"]
    );
}

#[test]
fn too_many_combined_periods_block_the_step() {
    let list = |item: fn(u32) -> String| (10..27).map(item).collect::<Vec<_>>().join(", ");
    let periods = list(|day| format!("grant:leads until 2026-08-{day}T00:00:00Z"));
    let shares = list(|share| format!("grant:leads after {share}%"));
    let rest = r#"@approvers("grant:finance") permit (principal, action == Action::"runAssisted", resource);"#;
    check_policies(
        &format!(r#"@id("a") @deputies("{periods}") {rest} @id("b") @escalate("{shares}") {rest}"#),
        &[("a", "notes/add", json!({}))],
        expect![[r#"
            blocked low
              a: blocked low by a, b
                the deciding policies define more than 256 deputy periods; use a grant, or merge periods (see `@approvers` in `a`, `b`)
                policy `a` permits it
                policy `b` permits it
        "#]],
    );
}
