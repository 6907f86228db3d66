//! JSON from clients, workers and users is either parsed without loss or rejected with the location of the error.

use contracts::canonical::{
    decimal,
    parsing::{JsonParseError, Reader, locations, text},
};
use proptest::prelude::*;
use serde_json::{Value, json};

fn read(json: &str) -> Result<Value, JsonParseError> {
    Reader::INPUT.value(json.as_bytes())
}

/// Encodes a string in UTF-16, with a byte order mark.
fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
    let marked = format!("\u{feff}{text}");
    marked.encode_utf16().flat_map(unit).collect()
}

/// Returns the code, line and path of each error.
fn errors(reader: Reader, json: &str) -> Vec<String> {
    match reader.value(json.as_bytes()) {
        Ok(_) => Vec::new(),
        Err(JsonParseError::InvalidContent(errors)) => {
            let lines = errors
                .iter()
                .map(|it| format!("{} {} {}", it.code(), it.line, it.path));
            lines.collect()
        }
        Err(other) => panic!("{other}"),
    }
}

#[track_caller]
fn assert_error(json: &str, expected: &str) {
    let error = read(json).unwrap_err().to_string();
    assert_eq!(error, expected, "{json}");
}

#[track_caller]
fn assert_error_starts_with(json: impl AsRef<[u8]>, start: &str) {
    let error = Reader::INPUT.value(json.as_ref()).unwrap_err().to_string();
    assert!(error.starts_with(start), "{error}");
}

#[test]
fn all_duplicate_fields_are_reported_with_their_lines() {
    let json = r#"{
  "with": { "amountMinor": 1000,
            "amountMinor": 100000 },
  "steps": [1, { "a/b": { "c~": {}, "c~": [] } }],
  "\u0077ith": 1
}"#;

    assert_eq!(
        errors(Reader::INPUT, json),
        [
            "DUPLICATE_MEMBER 3 /with/amountMinor",
            "DUPLICATE_MEMBER 4 /steps/1/a~1b/c~0",
            "DUPLICATE_MEMBER 5 /with",
        ]
    );
    assert_eq!(errors(Reader::THIRD_PARTY, json).len(), 3);
    assert_eq!(errors(Reader::WORKER_REPLY, json).len(), 3);
    assert_eq!(
        read(r#"{"a":"\"a\":1,","b":{"a":1},"c":{"a":1}}"#).unwrap()["b"]["a"],
        1
    );
}

#[test]
fn a_whole_number_is_an_integer_in_any_notation() {
    for (notation, value) in [
        ("20000.0", json!(20000)),
        ("2e4", json!(20000)),
        ("200000E-1", json!(20000)),
        ("-7.00", json!(-7)),
        ("-0.0", json!(0)),
        ("-0", json!(0)),
        ("0e5", json!(0)),
        ("9007199254740992.0", json!(9_007_199_254_740_992_i64)),
        ("0.5", json!(0.5)),
    ] {
        assert_eq!(read(notation).unwrap(), value, "{notation}");
        assert_eq!(read(notation).unwrap().to_string(), value.to_string());
    }
}

#[test]
fn a_number_keeps_every_digit_or_is_rejected() {
    for kept in [
        "0.1",
        "1.10",
        "0.30000000000000004",
        "19.99",
        "5e-324",
        "1.7976931348623157e308",
        "1e22",
        "100000000000000000000",
        // Integers that other parsers would round are rejected later, during canonicalization.
        "9007199254740993",
        "18446744073709551615",
    ] {
        assert_eq!(errors(Reader::INPUT, kept), [""; 0], "{kept}");
    }
    for lost in [
        "1.000000000000000001",
        "0.1234567890123456789",
        "1e-400",
        "1e-99999999999999999999",
        "18446744073709551617",
        "123456789012345678901234567890",
        "9007199254740993.0",
    ] {
        assert_eq!(
            errors(Reader::INPUT, lost),
            ["NUMBER_NOT_EXACT 1 "],
            "{lost}"
        );
        // Worker replies preserve such a number as a tagged string.
        assert_eq!(errors(Reader::WORKER_REPLY, lost), [""; 0], "{lost}");
        assert_eq!(errors(Reader::THIRD_PARTY, lost), [""; 0], "{lost}");
    }
    // C prints 0.1 and 19.99 like this, with 17 digits.
    for notation in ["0.10000000000000001", "19.989999999999998", "4.9e-324"] {
        assert_eq!(errors(Reader::INPUT, notation), [""; 0]);
        assert_eq!(errors(Reader::WORKER_REPLY, notation), [""; 0]);
    }
    assert!(read("1e400").is_err());
}

#[test]
fn common_json_mistakes_are_reported_with_their_cause_and_line() {
    assert_error("", "the document is empty, at line 1, column 0");
    let comment = "JSON does not allow comments; remove the comment";
    for (json, location) in [
        ("{ // why\n}", "line 1, column 3"),
        ("{\"a\": 1, # why\n}", "line 1, column 10"),
        ("{\"a\": 1\n/* why */}", "line 2, column 1"),
    ] {
        assert_error(json, &format!("{comment}, at {location}"));
    }
    let fence = "a Markdown code fence is not valid JSON; remove the lines that start with ```";
    assert_error("```json\n{}\n```", &format!("{fence}, at line 1, column 1"));
    assert_error("{}\n```", &format!("{fence}, at line 2, column 1"));
    let yaml = "the document appears to be YAML; convert it to JSON";
    for text in [
        "steps:\n  - id: a",
        "---\nsteps: []",
        "# a draft\nsteps: []",
    ] {
        let error = read(text).unwrap_err().to_string();
        assert!(
            error.starts_with(yaml) || error.starts_with(comment),
            "{error}"
        );
    }
    let quotes = "strings and field names must be enclosed in straight double quotes";
    for text in ["{'a': 1}", "{“a”: 1}", "{\"a\": ‘b’}"] {
        assert_error_starts_with(text, quotes);
    }
    for number in ["NaN", "Infinity", "-Infinity"] {
        assert_error_starts_with(
            format!("[{number}]"),
            "JSON does not support NaN or Infinity",
        );
    }
    for word in ["True", "None", "undefined"] {
        assert_error_starts_with(format!("[{word}]"), "invalid literal; use `true`");
    }
    assert_error("{\"a\": 1,}", "trailing comma, at line 1, column 9");
    // On the wire, only one encoding is allowed.
    let encoded = utf16("{}", u16::to_le_bytes);
    assert_error_starts_with(encoded, "the document is encoded in UTF-16; send UTF-8");
}

#[test]
fn a_file_is_decoded_according_to_its_byte_order_mark() {
    let clean = "{\"name\": \"Zoë 🙂\"}\r\n";

    for bytes in [
        clean.as_bytes().to_vec(),
        format!("\u{feff}{clean}").into_bytes(),
        utf16(clean, u16::to_le_bytes),
        utf16(clean, u16::to_be_bytes),
    ] {
        assert_eq!(text::decode_text(&bytes).unwrap(), clean);
    }
    assert_eq!(read("\u{feff}{}").unwrap(), json!({}));
    let error = |bytes: &[u8]| text::decode_text(bytes).unwrap_err().to_string();
    assert!(error(b"{\n\"name\": \"Zo\xeb\"}").starts_with("line 2 is not valid UTF-8"));
    assert!(error(b"{\0}\0").contains("UTF-16 without a byte-order mark"));
    assert!(error(b"\0{\0}").contains("UTF-16 without a byte-order mark"));
    assert!(error(b"\xff\xfe{").contains("is not valid UTF-16"));
    assert!(error(b"\xff\xfe\0\0{\0\0\0").contains("is not valid UTF-16"));
}

#[test]
fn a_json_pointer_is_mapped_to_its_line() {
    let json = "{\n  \"a\": [\n    1,\n    { \"b/c\": 2 }\n  ],\n  \"d\": {\n  }\n}";
    for (pointer, line) in [
        ("", 1),
        ("/a", 2),
        ("/a/0", 3),
        ("/a/1/b~1c", 4),
        ("/d", 6),
        // The line where the missing field would be.
        ("/d/e/f", 6),
        ("/a/10", 2),
    ] {
        assert_eq!(locations::line(json, pointer), line, "{pointer}");
    }
}

proptest! {
    #![proptest_config(super::properties())]

    /// Numbers are accepted from any client that writes doubles in their shortest form.
    #[test]
    fn doubles_in_common_output_formats_are_accepted(number in any::<f64>()) {
        prop_assume!(number.is_finite());
        for text in [
            json!(number).to_string(),
            contracts::canonical::format_ecmascript(number),
            format!("{number:e}"),
        ] {
            let read = read(&text).unwrap();
            prop_assert_eq!(read.as_f64(), Some(number + 0.0), "{}", text);
        }
        let notation = format!("{number:.16e}");
        prop_assert_eq!(Reader::INPUT.value(notation.as_bytes()).unwrap().as_f64(), Some(number + 0.0));
    }

    #[test]
    fn arbitrary_bytes_never_cause_a_panic(bytes in prop::collection::vec(any::<u8>(), 0..64)) {
        let _ = Reader::INPUT.value(&bytes).map_err(|error| error.to_string());
        let _ = text::decode_text(&bytes).map_err(|error| error.to_string());
    }
}

#[test]
fn long_numbers_survive_a_round_trip() {
    let sent = r#"{"z":18446744073709551615,"s":"\"1.00000000000000000001","a":[0.123456789012345678,-18446744073709551617,100000000000000000000,1.00000000000000000001e5,1e-999,0.5]}"#;
    for reader in [Reader::LARGE_INPUT, Reader::WORKER_REPLY, Reader::RESULT] {
        let value = reader.value(sent.as_bytes()).unwrap();
        assert_eq!(decimal::untag(&value.to_string()), sent);
        let canonical = contracts::canonical::to_bytes(&value["a"][0]).unwrap();
        assert_eq!(canonical, b"0.123456789012345678");
    }
    assert_eq!(
        Reader::RESULT.value(br#"{"a":1,"a":2}"#),
        Ok(json!({ "a": 2 }))
    );
}

#[test]
fn a_user_string_is_never_mistaken_for_a_number() {
    let tag = decimal::TAG;
    for reader in [Reader::INPUT, Reader::LARGE_INPUT, Reader::WORKER_REPLY] {
        let escaped = format!("\"\\u0024{}1\"", tag.trim_start_matches('$'));
        let error = reader.value(escaped.as_bytes()).unwrap_err();
        assert!(error.to_string().contains("reserved prefix"), "{error}");
    }
    let tagged = format!("{tag}1");
    let others =
        json!({ &tagged: [format!("\"{tagged}"), format!("{tag}1,2"), format!("{tag}true")] });
    assert_eq!(decimal::untag(&others.to_string()), others.to_string());
}

#[test]
fn an_approximation_stays_on_its_side_of_a_bound() {
    let approximated = |number: &str| {
        let value = Reader::RESULT.value(number.as_bytes()).unwrap();
        decimal::approximate_tagged(&value).as_f64().unwrap()
    };
    assert!(approximated("100.00000000000000000001") > 100.0);
    assert!(approximated("99.99999999999999999999") < 100.0);
    assert!(approximated("-0.10000000000000000000001") < -0.1);
    assert!(approximated("1e-999") > 0.0);
}
