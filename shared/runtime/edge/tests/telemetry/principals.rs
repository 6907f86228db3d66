//! Principals that a control plane accepts, and their grants.

use std::collections::BTreeMap;

use auth::principals::{Document, assignable::AssignableGrant, voters::find_shortages};
use contracts::{bundle::Bundle, registry::Grant, time::Timestamp};
use policy::engine::Engine;
use serde_json::{Value, json};

#[track_caller]
fn refused(text: &str, expected: &str) {
    let error = text.parse::<AssignableGrant>().unwrap_err().to_string();
    assert!(error.contains(expected), "{text}: {error}");
}

#[test]
fn built_in_and_custom_grants_are_accepted() {
    let own = ["team.finance", "team.read", "approve.refunds", "finance"];
    for text in Grant::ALL.map(Grant::as_str).into_iter().chain(own) {
        assert_eq!(text.parse::<AssignableGrant>().unwrap().as_str(), text);
    }
}

#[test]
fn a_grant_that_resembles_a_built_in_one_is_rejected() {
    refused("excution.approve", "did you mean `execution.approve`?");
    refused("Execution.Approve", "did you mean `execution.approve`?");
    refused("skills.read", "did you mean `skill.read`?");
    refused("act.as", "did you mean `act-as`?");
    refused(
        "execution.everything",
        "the prefix `execution.` is reserved",
    );
    refused("approval.finance", "the prefix `approval.` is reserved");
    refused("approver", "--role approver");
    refused("aprover", "did you mean `approver`?");
}

#[test]
fn a_grant_name_that_no_policy_can_refer_to_is_rejected() {
    for text in [
        "",
        "team.",
        ".finance",
        "team finance",
        "tëam.finance",
        "execution.*",
        &"x".repeat(65),
    ] {
        refused(text, "1 to 64");
    }
}

const FINANCE: &str = r#"@id("finance") @quorum("2") @approvers("grant:team.finance, principal:eve")
permit (principal, action == Action::"runAssisted", resource);"#;

/// Checks the number of eligible voters reported for a policy that has too few. Principals are given as (ID, type,
/// workspace, grants, expiry).
#[track_caller]
fn check_voters(people: &[(&str, &str, &str, &[&str], Value)], expected: Option<usize>) {
    let people = people.iter().enumerate();
    let principals = people.map(|(number, (id, kind, workspace, grants, end))| {
        json!({
            "id": id, "type": kind, "workspace": workspace, "grants": grants, "notAfter": end,
            "tokenHash": format!("{number:064}"),
        })
    });
    let document = json!({ "principals": principals.collect::<Vec<_>>() }).to_string();
    let document = Document::parse(&document, "a test").unwrap();
    let policies = BTreeMap::from([("finance.cedar".to_owned(), FINANCE.to_owned())]);
    let engine = Engine::load(&Bundle {
        policies,
        ..Bundle::default()
    });
    let now = Timestamp::from_millis(1_700_000_000_000);
    let lacks = find_shortages(
        engine.as_ref().unwrap().approvers(),
        &document.principals,
        &"demo".parse().unwrap(),
        now,
    );
    let voters: Vec<_> = lacks.iter().map(|lack| lack.voters).collect();
    assert_eq!(voters, Vec::from_iter(expected));
}

#[test]
fn a_policy_with_too_few_approvers_is_reported() {
    let both: &[&str] = &["execution.approve", "team.finance"];
    let vote: &[&str] = &["execution.approve"];
    let ann = ("ann", "user", "demo", both, Value::Null);
    let bob = ("bob", "user", "demo", both, Value::Null);
    check_voters(&[], Some(0));
    check_voters(&[ann.clone(), bob.clone()], None);
    check_voters(
        &[ann.clone(), ("eve", "user", "demo", vote, Value::Null)],
        None,
    );
    // The same user twice, an agent, a user in another workspace, an expired credential, and two users who each
    // have only one of the two grants.
    let ended = json!("2020-01-01T00:00:00Z");
    check_voters(
        &[
            ann.clone(),
            ann,
            ("bot", "agent", "demo", both, Value::Null),
            ("far", "user", "other", both, Value::Null),
            ("old", "user", "demo", both, ended),
            ("fay", "user", "demo", &["team.finance"], Value::Null),
            ("guy", "user", "demo", vote, Value::Null),
        ],
        Some(1),
    );
}
