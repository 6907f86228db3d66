//! Compares the canonical form with JavaScript's output for the same input. `vectors/make.js` generated the
//! vectors.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use contracts::{canonical::Digest, manifest::SkillManifest};
use serde::Deserialize;
use serde_json::{Value, json};
use skills::{
    canonical::{AmbiguousOrder, NoCanonicalForm, canonical_bytes, compare, digest, json_bytes},
    signature::{Validity, sign},
};

#[derive(Deserialize)]
pub struct Vectors {
    order: Vec<String>,
    documents: Vec<Document>,
    pub signatures: Vec<SignedByNode>,
}

#[derive(Deserialize)]
struct Document {
    text: String,
    canonical: String,
    sha256: Digest,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SignedByNode {
    pub private_key_pem: String,
    pub public_key_pem: String,
    pub public_key_spki: String,
    pub public_key_raw: String,
    pub unsigned: SkillManifest,
    pub sha256: Digest,
    pub signature: String,
}

pub fn vectors() -> Vectors {
    serde_json::from_str(include_str!("../vectors/vectors.json")).unwrap()
}

#[test]
fn keys_are_ordered_as_locale_compare_orders_them() {
    let order = vectors().order;
    for (position, left) in order.iter().enumerate() {
        for (other, right) in order.iter().enumerate() {
            // Keys that are array indices do not keep their sorted order.
            if left.parse::<u32>().is_err() && right.parse::<u32>().is_err() {
                let expected = Ok(position.cmp(&other));
                assert_eq!(compare(left, right), expected, "{left:?} against {right:?}");
            }
        }
    }
}

#[test]
fn documents_have_the_bytes_that_javascript_writes() {
    for document in vectors().documents {
        let value: Value = serde_json::from_str(&document.text).unwrap();
        let bytes = json_bytes(&value).unwrap();
        assert_eq!(str::from_utf8(&bytes).unwrap(), document.canonical);
        assert_eq!(Digest::of(&bytes), document.sha256);
    }
}

#[test]
fn manifests_have_the_digest_that_javascript_signs() {
    for vector in vectors().signatures {
        assert_eq!(digest(&vector.unsigned).unwrap(), vector.sha256);
    }
}

#[test]
fn the_signature_is_not_part_of_what_is_signed() {
    let vector = vectors().signatures.remove(0);
    let key = skills::key::private_key_from_pem(&vector.private_key_pem).unwrap();
    let signed = sign(&vector.unsigned, &key, Validity::default()).unwrap();
    assert_eq!(canonical_bytes(&signed), canonical_bytes(&vector.unsigned));
    assert_eq!(signed.signature.unwrap().signature, vector.signature);
}

#[test]
fn a_signature_from_node_verifies_against_our_canonical_bytes() {
    for vector in vectors().signatures {
        let key = skills::key::public_key_from_text(&vector.public_key_pem).unwrap();
        let signature = STANDARD.decode(&vector.signature).unwrap();
        let signed = canonical_bytes(&vector.unsigned).unwrap();
        assert_eq!(key.verify(&signed, &signature), Ok(()));
    }
}

#[test]
fn keys_with_an_ambiguous_order_are_rejected_with_their_path() {
    let assert_rejected = |left: &str, right: &str, unsettled| {
        let value = json!({ "a": [{ left: 1, right: 2 }] });
        let (path, left, right) = ("/a/0".to_owned(), left.to_owned(), right.to_owned());
        let expected = NoCanonicalForm::Keys {
            path,
            left,
            right,
            unsettled,
        };
        assert_eq!(json_bytes(&value), Err(expected));
    };
    assert_rejected("住所", "名前", AmbiguousOrder::Ideographs);
    assert_rejected("e\u{301}", "é", AmbiguousOrder::Equal);
    assert!(json_bytes(&json!({ "straße": 1, "strasse": 2, "tab\t": 3 })).is_ok());
}

#[test]
fn an_integer_that_javascript_would_round_keeps_its_digits() {
    for text in [
        "9007199254740993",
        "18446744073709551615",
        "-9007199254740993",
    ] {
        let value: Value = serde_json::from_str(text).unwrap();
        assert_eq!(json_bytes(&value).unwrap(), text.as_bytes());
    }
}

#[test]
fn the_order_of_fields_in_the_source_does_not_matter() {
    let one: Value = serde_json::from_str(r#"{"b":{"y":1,"x":2},"a":[]}"#).unwrap();
    let other: Value = serde_json::from_str(r#"{ "a": [], "b": {"x": 2, "y": 1} }"#).unwrap();
    assert_eq!(json_bytes(&one), json_bytes(&other));
}
