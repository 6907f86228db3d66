//! The reader of the JSON and YAML files that users write.

use std::path::Path;

use contracts::canonical::parsing::file::decode;
use serde_json::{Value, json};

fn read(name: &str, bytes: &[u8]) -> Result<Value, String> {
    let document = decode(bytes, Path::new(name)).map_err(|error| error.to_string())?;
    serde_json::from_str(&document.json).map_err(|error| error.to_string())
}

#[test]
fn yaml_is_read_in_any_encoding_and_with_any_line_ending() {
    let yaml = "# A plan\r\nid: pay\r\nwith: { country: NO, day: 2026-03-02, big: 18446744073709551615 }\r\n";
    let expected =
        json!({ "id": "pay", "with": { "country": "NO", "day": "2026-03-02", "big": u64::MAX } });
    let marked = format!("\u{feff}{yaml}");
    let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [yaml.as_bytes(), marked.as_bytes(), &utf16] {
        for name in ["plan.yaml", "PLAN.YML", "-"] {
            assert_eq!(read(name, bytes), Ok(expected.clone()), "{name}");
        }
    }
    assert!(read("plan.json", yaml.as_bytes()).is_err());
}

#[test]
fn anchors_and_merge_keys_are_expanded() {
    let yaml = b"a: &usual { retry: 3, ms: 1 }\nb: { <<: *usual, ms: 2 }";
    let expected = json!({ "a": { "retry": 3, "ms": 1 }, "b": { "retry": 3, "ms": 2 } });
    assert_eq!(read("plan.yaml", yaml), Ok(expected));
}

#[test]
fn yaml_that_json_cannot_represent_is_rejected_with_the_cause() {
    for (yaml, cause) in [
        ("a: 1\na: 2", "duplicate"),
        ("1: a", "the key `1` is not a string"),
        ("a: !secret x", "the tag `!secret` is not supported"),
        ("a: .inf", "not a finite number"),
        ("a: 0.12345678901234567890123", "would lose precision"),
        ("a: 1\n---\na: 2", "more than one document"),
        ("a: [1", "line"),
    ] {
        let error = read("plan.yaml", yaml.as_bytes()).unwrap_err();
        assert!(error.contains(cause), "{yaml}: {error}");
    }
}
