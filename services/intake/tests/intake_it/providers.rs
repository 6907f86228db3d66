//! Validation of the identity providers file, and its error messages.

use std::time::Duration;

use auth::identity::document::Document;
use edge::config::names;
use expect_test::{expect, expect_file};
use serde_json::{Value, json};

use super::{gate::provider, in_process::World};

#[test]
fn file_schema_matches_the_committed_one() {
    let schema = schemars::schema_for!(Document).to_value();
    expect_file!["../../../../schemas/configuration/identity-providers.json"]
        .assert_eq(&format!("{schema:#}\n"));
}

#[test]
fn documented_example_is_valid() {
    let page = include_str!("../../../../shared/docs/operations/identity-providers.md");
    let (_, rest) = page.split_once("```json\n").unwrap();
    let (example, _) = rest.split_once("```").unwrap();
    let document = Document::parse(example.as_bytes()).unwrap();
    assert_eq!(document.providers.len(), 1);
}

fn errors(document: &Value) -> Vec<String> {
    let errors = Document::parse(document.to_string().as_bytes()).err();
    errors
        .unwrap_or_default()
        .iter()
        .map(|error| format!("{} {}: {}", error.code, error.path, error.message))
        .collect()
}

#[test]
fn every_error_in_the_file_is_reported_with_its_path() {
    let good = provider(
        "kc",
        "https://id.example.com",
        &json!({ "file": "keys.json" }),
    );
    assert_eq!(errors(&json!({ "providers": [good] })), [""; 0]);

    let mut odd = good.clone();
    odd["algorithms"] = json!(["HS256"]);
    odd["clockSkewSeconds"] = json!(301);
    odd["name"] = json!("Key Cloak");
    odd["principal"] = json!("sub");
    odd["secret"] = json!("s3cr3t");
    odd.as_object_mut().unwrap().remove("audiences");
    expect![[r#"
        [
            "INVALID_VALUE /providers/0/algorithms/0: value is not one of \"RS256\", \"PS256\" or 2 other candidates",
            "MISSING_MEMBER /providers/0/audiences: `audiences` is required",
            "INVALID_VALUE /providers/0/clockSkewSeconds: value is greater than the maximum of 300",
            "INVALID_VALUE /providers/0/name: value does not match \"^[a-z0-9][a-z0-9-]{0,31}$\"",
            "INVALID_VALUE /providers/0/principal: value does not match \"^(/([^~/]|~[01])*)+$\"",
            "UNKNOWN_MEMBER /providers/0/secret: unknown field",
        ]
    "#]].assert_debug_eq(&errors(&json!({ "providers": [odd] })));

    let mut again = good.clone();
    again["keys"] = json!({ "url": "http://id.example.com/keys" });
    again["workspace"] = json!({ "claim": "/workspace", "among": ["acme", "Not One"] });
    again["type"] = json!({ "claim": "/kind" });
    let mut both = provider(
        "other",
        "https://other",
        &json!({ "file": "a", "url": "https://b" }),
    );
    both["workspace"] = json!({ "claim": "/workspace" });
    expect![[r#"
        [
            "INVALID_VALUE /providers/1/name: another provider already uses this name",
            "INVALID_VALUE /providers/1/issuer: another provider already uses this issuer",
            "INVALID_VALUE /providers/1/keys/url: use an `https:` URL, or `http:` with a loopback address, without a user name, password or fragment",
            "INVALID_VALUE /providers/1/workspace/among/1: specify a workspace, or `*` for all workspaces except `global`",
            "INVALID_VALUE /providers/1/type: set either `constant`, or both `claim` and `values`",
            "INVALID_VALUE /providers/2/keys: set either `file` or `url`, not both",
            "INVALID_VALUE /providers/2/workspace: set either `constant`, or both `claim` and `among`",
        ]
    "#]].assert_debug_eq(&errors(&json!({ "providers": [good, again, both] })));

    expect![[r#"
        [
            "WRONG_TYPE /providers: value is not of type \"array\"",
        ]
    "#]]
    .assert_debug_eq(&errors(&json!({ "providers": {} })));
    let twice = br#"{ "providers": [], "providers": [] }"#;
    assert!(Document::parse(twice).is_err());
    assert!(Document::parse(b"{ not json").is_err());
    assert!(Document::parse(&vec![b' '; 2 << 20]).is_err());
}

#[test]
fn key_url_must_use_https_or_loopback() {
    for (url, is_good) in [
        ("https://id.example.com/keys", true),
        ("http://127.0.0.1:8080/keys", true),
        ("http://[::1]/keys", true),
        ("http://localhost/keys", true),
        ("http://id.example.com/keys", false),
        ("http://127.0.0.1.example.com/keys", false),
        ("http://localhost.example.com/keys", false),
        ("https://user:password@id.example.com/keys", false),
        ("ftp://127.0.0.1/keys", false),
        ("file:///etc/keys", false),
        ("keys.json", false),
    ] {
        let document = json!({ "providers": [provider("kc", "i", &json!({ "url": url }))] });
        assert_eq!(errors(&document).is_empty(), is_good, "{url}");
    }
}

#[tokio::test]
async fn invalid_file_prevents_startup_and_all_errors_are_logged() {
    let world = World::on_broker().await;
    let mut first = provider(
        "kc",
        "https://one",
        &json!({ "file": "/nonexistent/keys.json" }),
    );
    let mut second = first.clone();
    second["name"] = json!("other");
    second["issuer"] = json!("https://two");
    for (document, paths) in [
        (
            json!({ "providers": [first, second] }),
            vec![
                "`/providers/0/keys`",
                "`/providers/1/keys`",
                "/nonexistent/keys.json",
            ],
        ),
        (
            {
                first["algorithms"] = json!(["none"]);
                second["clockSkewSeconds"] = json!(-1);
                json!({ "providers": [first, second], "extra": 1 })
            },
            vec![
                "`/extra`",
                "`/providers/0/algorithms/0`",
                "`/providers/1/clockSkewSeconds`",
            ],
        ),
    ] {
        let file = world.sandbox.write("providers.json", &document);
        let process = world.spawn_with(&[(names::IDENTITY_PROVIDERS_FILE, &file)]);
        assert!(!process.wait(Duration::from_secs(30)).await.success());
        let line = process.line("invalid identity providers file").await;
        for path in paths {
            assert!(line.contains(path), "{path}: {line}");
        }
    }
}
