//! Masking of responses, and `Retry-After`.

use std::time::Duration;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use outbound::retry_after;
use outbound_auth::Secrets;
use reqwest::header::{DATE, HeaderMap, RETRY_AFTER};
use serde_json::json;

const SECRET: &str = "s3cr/et+to_ken=";

fn secrets(values: &[&str]) -> Secrets {
    let secrets = Secrets::default();
    for value in values {
        secrets.register(value);
    }
    secrets
}

#[test]
fn a_secret_is_masked_in_each_encoding() {
    let secrets = secrets(&[&format!("Bearer {SECRET}")]);
    for echoed in [
        SECRET,
        "s3cr%2Fet%2Bto_ken%3D",
        "s3cr%2fet%2bto_ken%3d",
        "s3cr/et%2Bto_ken%3D",
        r"s3cr\/et+to_ken=",
        &STANDARD.encode(SECRET),
    ] {
        assert_eq!(secrets.mask(&format!("é {echoed}!")), "é [REDACTED]!");
    }
    for prefix in ["", "a", "ab", "user:"] {
        let masked = secrets.mask(&STANDARD.encode(format!("{prefix}{SECRET}.")));
        assert!(
            masked.contains("[REDACTED]") && masked.len() < 24,
            "{masked}"
        );
    }
}

#[test]
fn overlapping_secrets_are_fully_masked_and_short_values_are_not_masked() {
    let secrets = secrets(&["abcdefgh", "efghijkl", "eu"]);
    assert_eq!(secrets.mask("eu abcdefghijkl"), "eu [REDACTED]");
    assert_eq!(*secrets.mask_bytes(b"\xffabcdefgh"), *b"\xff[REDACTED]");
}

#[test]
fn json_is_masked_in_strings_names_and_numbers() {
    let mut value = json!({ SECRET: [{ "key": SECRET, "pin": 12_345_678, "id": u64::MAX }] });
    secrets(&[SECRET, "12345678"]).mask_json(&mut value);
    let masked = json!({ "key": "[REDACTED]", "pin": "[REDACTED]", "id": u64::MAX });
    assert_eq!(value, json!({ "[REDACTED]": [masked] }));
}

#[test]
fn a_secret_in_use_outlives_any_number_of_rotated_tokens() {
    let secrets = Secrets::default();
    for number in 0..200 {
        secrets.register(SECRET);
        secrets.register(&format!("token-{number:03}"));
    }
    let masked = secrets.mask(&format!("{SECRET} token-198 token-000"));
    assert_eq!(masked, "[REDACTED] [REDACTED] token-000");
}

#[test]
fn retry_after_is_in_seconds_or_relative_to_the_servers_clock() {
    for (value, expected) in [
        ("120", Some(Duration::from_mins(2))),
        ("0.5", Some(Duration::from_millis(500))),
        ("99999999999999999999999", Some(Duration::MAX)),
        (
            "Wed, 21 Oct 2015 07:30:00 GMT",
            Some(Duration::from_mins(2)),
        ),
        ("Wed, 21 Oct 2015 07:00:00 GMT", Some(Duration::ZERO)),
        ("soon", None),
        ("NaN", None),
        ("-1", None),
    ] {
        let headers = [
            (RETRY_AFTER, value),
            (DATE, "Wed, 21 Oct 2015 07:28:00 GMT"),
        ];
        let headers = HeaderMap::from_iter(headers.map(|(name, it)| (name, it.parse().unwrap())));
        assert_eq!(retry_after(&headers), expected, "{value}");
    }
}
