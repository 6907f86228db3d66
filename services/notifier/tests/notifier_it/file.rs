//! What the operator's destinations file permits, and how errors in it are reported.

use serde_json::{Value, json};

use crate::{
    cli::assert_contains,
    deliveries::{Setup, file, webhook},
    receivers::{Behavior, Receiver},
    world::{directory, type_in},
};

#[tokio::test]
async fn only_configured_destinations_are_contacted_and_redirects_are_not_followed() {
    let mut astray = Receiver::new(Behavior::Redirects);
    let mut steady = Receiver::new(Behavior::Accepts);
    let destinations = json!({ "astray": webhook(&astray), "steady": webhook(&steady) });
    let setup = Setup::up(&destinations, &[]).await;
    let test = |name: &str| {
        let answer = setup.world.type_in(&["--json", "notice", "test", name]);
        let report: Value = serde_json::from_str(&answer.out).unwrap_or_default();
        (answer.code, report["destination"]["error"].clone())
    };
    assert_eq!(test("steady"), (0, Value::Null));
    assert_eq!(steady.next().await.verified()["type"], "notice.test");
    let (code, why) = test("astray");
    assert_eq!(code, 1);
    assert_contains(why.as_str().unwrap(), "redirects are not followed");
    assert_eq!(astray.rest().len(), 1, "a redirect was followed");
    let (code, why) = test("nobody");
    assert_eq!(code, 1);
    assert_contains(
        why.as_str().unwrap(),
        "no destination with this name is configured",
    );

    // A misspelled name is reported immediately and does not block other destinations.
    let set = setup.set(&json!([{ "on": ["execution.failed"], "to": ["steddy", "steady"] }]));
    assert_eq!(set["destinations"][0]["state"], "ready");
    assert_eq!(set["destinations"][1]["state"], "unknown");
    // A URL is not a valid destination name.
    let rule = json!({ "rules": [{ "on": ["execution.failed"], "to": ["http://127.0.0.1:1/"] }] });
    let rules = setup.world.write("rules.json", &rule);
    let refused = setup.world.type_in(&["notice", "set", &rules]);
    refused.exits(1);
}

#[test]
fn an_invalid_destinations_file_is_rejected_before_startup() {
    let directory = directory();
    let here = json!({ "kind": "webhook", "url": "https://shop.example/", "secretFile": "secret" });
    let with = |member: &str, value: Value| {
        let mut changed = here.clone();
        changed[member] = value;
        changed
    };
    for (destination, message) in [
        (with("url", json!("https://127.0.0.1/")), "private network"),
        (
            with("url", json!("http://shop.example/")),
            "use an `https:` URL",
        ),
        (with("secretFile", json!("nowhere")), "cannot read"),
        (with("secret", json!("whsec_")), "unknown field `secret`"),
        (
            with("tls", json!({ "caFile": "secret" })),
            "contains no certificate",
        ),
        (with("kind", json!("pigeon")), "unknown variant `pigeon`"),
    ] {
        let file = file(directory.path(), &json!({ "desk": destination }));
        let data = directory.path().join("data");
        type_in(&["up", "--data", data.to_str().unwrap(), "--notices", &file])
            .exits(2)
            .stderr_has(message);
    }
}

#[test]
fn content_after_the_destinations_is_rejected() {
    let directory = directory();
    let file = file(directory.path(), &json!({}));
    std::fs::write(&file, r#"{"destinations":{}} {"destinations":{}}"#).unwrap();
    let data = directory.path().join("data");
    type_in(&["up", "--data", data.to_str().unwrap(), "--notices", &file])
        .exits(2)
        .stderr_has("trailing characters");
}

#[test]
fn the_destinations_schema_matches_the_committed_file() {
    let schema = schemars::schema_for!(notifier::destinations::Document).to_value();
    expect_test::expect_file!["../../../../schemas/configuration/notices.json"]
        .assert_eq(&format!("{schema:#}\n"));
}
