//! Checks of a manifest's origin: artifact, signature, publisher, key, provenance.

use crate::case::{Case, NOW, SIGNER, at, check, check_manifest, trusted};
use contracts::bundle::Trust;
use serde_json::{Value, json};
use skills::key::{keygen, public_key_text};
use std::collections::BTreeSet;

#[test]
fn the_artifact_must_match_the_signed_digest() {
    check(
        |case| case.artifact_digest = "sha256:AB",
        &["ARTIFACT_DIGEST_MISMATCH"],
    );
}

#[test]
fn an_unsigned_manifest_is_rejected() {
    let unsign = |m: &mut Value| _ = m.as_object_mut().unwrap().remove("signature");
    check(|case| case.tamper = unsign, &["SIGNATURE_MISSING"]);
}

#[test]
fn a_change_after_signing_is_detected() {
    for tamper in [
        (|m| m["metadata"]["actions"]["refund"]["effect"] = json!("read")) as fn(&mut Value),
        |m| m["publisher"]["repositoryUrl"] = json!("https://example.com"),
        |m| m["compatibility"]["controlPlaneFeature"] = json!({}),
        |m| m["metadata"]["description"] = Value::String(String::new()),
    ] {
        check(|case| case.tamper = tamper, &["SIGNATURE_INVALID"]);
    }
}

#[test]
fn a_malformed_ed25519_signature_is_rejected() {
    for tamper in [
        (|m| m["signature"]["algorithm"] = json!("rsa-pss-sha256")) as fn(&mut Value),
        |m| m["signature"]["signature"] = json!("AAAA"),
        |m| m["signature"]["signature"] = json!("not base64"),
        |m| m["signature"]["publicKey"] = json!("AAAA"),
        // The identity point, for which an all-zero signature satisfies the basic verification equation.
        |m| {
            m["signature"]["publicKey"] = json!("AQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=");
        },
    ] {
        check(|case| case.tamper = tamper, &["SIGNATURE_INVALID"]);
    }
}

#[test]
fn a_signature_expires_at_its_expiration_time() {
    let expiring = |time| move |case: &mut Case| case.validity.expires_at = Some(at(time));
    check(expiring(NOW), &["SIGNATURE_EXPIRED"]);
    check(expiring("2030-06-01T12:00:00.001Z"), &[]);
}

#[test]
fn a_signature_from_the_future_is_rejected_beyond_the_allowed_clock_skew() {
    let issued = |time| move |case: &mut Case| case.validity.issued_at = Some(at(time));
    check(issued("2030-06-01T12:06:00Z"), &["SIGNATURE_INVALID"]);
    check(issued("2030-06-01T12:04:00Z"), &[]);
}

#[test]
fn an_empty_trust_document_trusts_nobody() {
    check(
        |case| case.trust = Trust::default(),
        &["PUBLISHER_UNTRUSTED"],
    );
}

#[test]
fn a_trusted_key_does_not_make_another_publisher_trusted() {
    check_manifest("/publisher/id", json!("evil"), &["PUBLISHER_UNTRUSTED"]);
}

#[test]
fn a_key_is_trusted_by_its_bytes_only() {
    check(|case| case.signer = [8; 32], &["KEY_UNTRUSTED"]);
    check(
        |case| case.trust.publishers[0].keys.clear(),
        &["KEY_UNTRUSTED"],
    );
    check(
        |case| case.trust.publishers[0].keys[0].public_key = "a name".to_owned(),
        &["KEY_UNTRUSTED"],
    );
    // The ID of a trusted key proves nothing.
    check(
        |case| {
            case.signer = [8; 32];
            case.tamper = |m| m["signature"]["keyId"] = json!("acme-1");
        },
        &["KEY_UNTRUSTED"],
    );
    // A signature made with another key is invalid even if it claims the trusted key.
    check(
        |case| {
            case.signer = [8; 32];
            case.tamper = |m| {
                let key = public_key_text(&keygen(SIGNER).verifying_key()).unwrap();
                m["signature"]["publicKey"] = json!(key);
            };
        },
        &["SIGNATURE_INVALID"],
    );
}

#[test]
fn a_retired_key_is_untrusted_regardless_of_the_signature_date() {
    check(
        |case| {
            case.trust.publishers[0].keys = vec![trusted(SIGNER, Some("2030-06-01T11:59:59Z"))];
            case.validity.issued_at = Some(at("2020-01-01T00:00:00Z"));
        },
        &["KEY_UNTRUSTED"],
    );
    check(
        |case| case.trust.publishers[0].keys = vec![trusted(SIGNER, Some(NOW))],
        &[],
    );
}

#[test]
fn an_old_trust_document_round_trips_unchanged() {
    let old = json!({ "publishers": [{
        "id": "acme",
        "provenances": ["ci:acme/orders"],
        "keys": [{ "publicKey": "AAAA" }, { "publicKey": "BBBB", "notAfter": "2030-01-01T00:00:00.000Z" }],
    }] });
    let trust: Trust = serde_json::from_value(old.clone()).unwrap();
    assert_eq!(serde_json::to_value(&trust).unwrap(), old);
    assert!(!trust.publishers[0].allow_expired_signatures);
}

#[test]
fn provenance_must_match_exactly() {
    check(
        |case| case.trust.publishers[0].provenances = BTreeSet::new(),
        &["PROVENANCE_UNTRUSTED"],
    );
    check_manifest(
        "/publisher/provenance",
        json!("ci:acme/orders-fork"),
        &["PROVENANCE_UNTRUSTED"],
    );
}
