//! Tests for how a task compares values with the user's request and with results.

use contracts::{ids::ValueKind, task::FieldKinds};
use domain::task::{request_text, values};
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
            request_text::contains(request, &kind(name), value),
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

#[test]
fn values_are_found_in_lists_markup_and_text_without_spaces() {
    let (ada, url, iban) = (
        "ada@example.com",
        "https://docs.example/a",
        "DE89370400440532013000",
    );
    for (name, value, text) in [
        (
            "recipient",
            ada,
            "to:bob@example.com,ada@example.com;c@example.com",
        ),
        ("recipient", ada, "Mail <mailto:ada@example.com|Ada>"),
        ("recipient", ada, "Mail [Ada](mailto:ada@example.com)."),
        ("recipient", ada, "Mail **ada@example.com**."),
        ("recipient", ada, "请发给ada@example.com。"),
        ("url", url, "Read [the plan](https://docs.example/a)."),
        ("url", url, "Read <https://docs.example/a|the plan>"),
        ("url", url, "https://docs.example/aを読んで"),
        (
            "account",
            iban,
            "Pay 50 EUR DE89 3704 0044 0532 0130 00 BIC COBADEFF",
        ),
        ("account", iban, "IBAN:DE89370400440532013000"),
        (
            "account",
            "BE68539007547034",
            "Pay BE68 5390 0754 7034 120 EUR",
        ),
    ] {
        assert!(request_text::contains(text, &kind(name), value), "{text}");
        let traced = values::of_result(&json!(text), &FieldKinds::new(), true).mentioned;
        assert!(traced.contains(&values::loose(value)), "{text}");
    }
    for (name, value, text) in [
        ("recipient", ada, "Open https://user:ada@example.com"),
        (
            "recipient",
            ada,
            "Mail o'ada@example.com or x+ada@example.com or éada@example.com",
        ),
        (
            "url",
            url,
            "Open https://search.example/?q=https://docs.example/a",
        ),
        ("url", url, "Open https://docs.example/a|b"),
        (
            "account",
            "DE893704004405320130",
            "Pay DE89 3704 0044 0532 0130 00",
        ),
        ("path", "1.2", "Describe version 1.2"),
    ] {
        assert!(!request_text::contains(text, &kind(name), value), "{text}");
    }
}
