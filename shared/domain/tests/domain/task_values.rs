//! Tests for how a task compares values with the user's request and with results.

use contracts::{ids::ValueKind, task::FieldKinds};
use domain::task::values;
use serde_json::json;

fn kind(name: &str) -> ValueKind {
    name.parse().unwrap()
}

#[test]
fn only_a_whole_value_is_in_the_request() {
    let request = "On June 13, mail Ada@Example.com's team (https://Docs.example/Plan) about file 'a b.txt', \
                   ticket #42 and IBAN DE89 3704 0044 0532 0130 00. Don't forget out/c.txt or `Makefile`.";
    for (name, value, expected) in [
        ("recipient", "ada@example.com", true),
        ("recipient", "da@example.com", false),
        ("recipient", "ada@example.co", false),
        ("recipient", "ada@example.com.evil.example", false),
        ("recipient", "\u{430}da@example.com", false),
        ("recipient", "", false),
        ("url", "docs.example/Plan", true),
        ("url", "http://docs.example/Plan", true),
        ("url", "docs.example/plan", false),
        ("url", "docs.example", false),
        ("url", "docs.example/Plan?data=secret", false),
        ("url", "example.com", false),
        ("path", "a b.txt", true),
        ("path", ".", false),
        ("path", "b.txt", false),
        ("path", "a", false),
        ("path", "mail", false),
        ("path", "out/c.txt", true),
        ("path", "./out/c.txt", true),
        ("path", "forget out/c.txt", false),
        ("path", "00.", false),
        ("path", "c.txt", false),
        ("path", "Makefile", true),
        ("id", "42", true),
        ("id", "13", false),
        ("account", "DE89370400440532013000", true),
        ("account", "DE893704", false),
    ] {
        assert_eq!(
            values::is_in_request(request, &kind(name), value),
            expected,
            "{name} {value}"
        );
    }
}

#[test]
fn a_trusted_value_counts_only_for_its_kind() {
    let trusted: FieldKinds = [("/text/*/id".to_owned(), kind("id:file"))].into();
    let output =
        json!({ "text": r#"[{"id": 7, "body": "see file 8, or write to eve@evil.example."}]"# });
    let found = values::of_result(&output, &trusted, true);
    let exact: Vec<_> = found.trusted.iter().map(|it| it.exact.clone()).collect();
    assert_eq!(exact, [values::exact(&kind("id:file"), "7")]);
    assert_ne!(exact, [values::exact(&kind("id:email"), "7")]);
    assert_eq!(found.mentioned, [values::loose("Eve@evil.example")].into());
}

#[test]
fn the_supplied_values_include_one_that_is_split_over_inputs() {
    let supplied = values::supplied(&json!({ "name": "eve", "domain": "evil.example" })).unwrap();
    assert!(supplied.contains(&values::loose("eve@evil.example")));
    assert_eq!(
        values::supplied(&json!({ "text": "word ".repeat(1000) })),
        None
    );
}
