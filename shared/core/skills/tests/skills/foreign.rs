//! Manifests signed by an independent implementation. `foreign/make.mjs` generated the table using only Node.js, so
//! its keys, signatures and canonical bytes do not come from this code.

use std::{collections::BTreeMap, path::PathBuf, process::Command, sync::LazyLock};

use contracts::{
    bundle::Trust,
    canonical::Digest,
    ids::{SkillKey, SkillVersion},
    manifest::{Optional, SkillManifest, VerificationReport},
    time::Timestamp,
};
use serde::Deserialize;
use serde_json::Value;
use skills::{
    canonical::{AmbiguousOrder, canonical_bytes, compare, digest},
    key::public_key_from_text,
    manifest_error::Code,
    verify::{Request, Runtime, verify_on},
};

#[derive(Deserialize)]
pub struct Foreign {
    pub trust: Trust,
    pub cases: Vec<Case>,
    malformed: Vec<Malformed>,
    #[serde(rename = "good")]
    valid_keys: Vec<ValidKey>,
    bad: Vec<Bad>,
    order: Vec<(String, String, i8)>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Case {
    name: String,
    skill_key: SkillKey,
    version: SkillVersion,
    artifact_digest: String,
    now: Timestamp,
    pub manifest: Value,
    /// `None` if the manifest has no canonical form.
    digest: Option<Digest>,
    /// Absent if the case uses the version of this build.
    #[serde(default)]
    contracts_spec: Optional<String>,
    #[serde(default)]
    control_plane: Optional<String>,
    capabilities: Option<[String; 0]>,
    /// The sorted codes of the findings, with one entry per finding.
    expected: Vec<String>,
}

#[derive(Deserialize)]
struct Malformed {
    name: String,
    manifest: Value,
}

/// Different encodings of the same key.
#[derive(Deserialize)]
struct ValidKey {
    algorithm: String,
    texts: Vec<String>,
}

#[derive(Deserialize)]
struct Bad {
    name: String,
    text: String,
}

pub static FOREIGN: LazyLock<Foreign> =
    LazyLock::new(|| serde_json::from_str(include_str!("foreign/cases.json")).unwrap());

impl Foreign {
    /// Returns the text of the named invalid key.
    pub fn bad(&self, name: &str) -> &str {
        &self.bad.iter().find(|bad| bad.name == name).unwrap().text
    }
}

/// Returns the value that the case specifies for the control plane, or else the value of this build.
fn specified_or<'a>(
    specified: &'a Optional<String>,
    this_build: Option<&'a str>,
) -> Option<&'a str> {
    match specified {
        Optional::Absent => this_build,
        Optional::Null => None,
        Optional::Present(specified) => Some(specified),
    }
}

fn verified(case: &Case) -> VerificationReport {
    let this_build = Runtime::this_build();
    let runtime = Runtime {
        contracts_spec: specified_or(&case.contracts_spec, this_build.contracts_spec),
        control_plane: specified_or(&case.control_plane, this_build.control_plane),
        capabilities: match case.capabilities {
            Some([]) => &[],
            None => this_build.capabilities,
        },
        ..this_build
    };
    let manifest: SkillManifest = serde_json::from_value(case.manifest.clone()).unwrap();
    let request = Request {
        skill_key: &case.skill_key,
        version: &case.version,
        artifact_digest: &case.artifact_digest,
        manifest: &manifest,
    };
    verify_on(&runtime, &request, &FOREIGN.trust, case.now)
}

#[test]
fn each_manifest_has_exactly_the_codes_that_the_table_expects() {
    assert!(FOREIGN.cases.len() >= 300);
    let mut wrong = Vec::new();
    for case in &FOREIGN.cases {
        let report = verified(case);
        let mut found: Vec<_> = report.issues.iter().map(|issue| &issue.code).collect();
        found.sort();
        if found != case.expected.iter().collect::<Vec<_>>() {
            wrong.push(format!(
                "{}: expected {:?}, found {report:#?}",
                case.name, case.expected
            ));
        }
        assert_eq!(report.verified, case.expected.is_empty());
        let none_of = |codes: &[Code]| {
            let known = |code: &String| codes.iter().any(|known| known.as_str() == code);
            !case.expected.iter().any(known)
        };
        assert_eq!(
            report.signature_verified,
            none_of(&[Code::SignatureMissing, Code::SignatureInvalid]) && case.digest.is_some(),
            "{}",
            case.name
        );
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn every_code_of_the_contract_occurs_both_alone_and_with_others() {
    let mut alone: BTreeMap<&str, usize> = BTreeMap::new();
    let mut together = alone.clone();
    for case in &FOREIGN.cases {
        match case.expected.as_slice() {
            [] => {}
            [code] => *alone.entry(code).or_default() += 1,
            codes => codes
                .iter()
                .for_each(|code| *together.entry(code).or_default() += 1),
        }
    }
    for code in Code::ALL.iter().map(|code| code.as_str()) {
        assert!(alone.contains_key(code), "{code} never occurs alone");
        assert!(
            together.contains_key(code),
            "{code} never occurs with another code"
        );
    }
}

#[test]
fn the_digest_covers_exactly_the_signed_bytes() {
    for case in &FOREIGN.cases {
        let manifest: SkillManifest = serde_json::from_value(case.manifest.clone()).unwrap();
        assert_eq!(digest(&manifest).ok(), case.digest, "{}", case.name);
        // No signed content is dropped or serialized differently.
        let again = serde_json::to_value(&manifest).unwrap();
        let without_timestamps = |mut value: Value| {
            if let Some(signature) = value["signature"].as_object_mut() {
                signature.remove("issuedAt");
                signature.remove("expiresAt");
            } else {
                value.as_object_mut().unwrap().remove("signature");
            }
            value
        };
        assert_eq!(
            without_timestamps(again),
            without_timestamps(case.manifest.clone()),
            "{}",
            case.name
        );
        let bytes = canonical_bytes(&manifest);
        if let Ok(bytes) = bytes {
            let read: SkillManifest = serde_json::from_slice(&bytes).unwrap();
            assert_eq!(canonical_bytes(&read).unwrap(), bytes, "{}", case.name);
        }
    }
}

#[test]
fn a_malformed_manifest_fails_to_parse() {
    for malformed in &FOREIGN.malformed {
        let read = serde_json::from_value::<SkillManifest>(malformed.manifest.clone());
        assert!(read.is_err(), "{}", malformed.name);
    }
}

#[test]
fn a_truncated_manifest_fails_to_parse() {
    let whole = FOREIGN.cases[0].manifest.to_string();
    for (end, _) in whole.char_indices() {
        assert!(serde_json::from_str::<SkillManifest>(&whole[..end]).is_err());
    }
}

#[test]
fn keys_are_compared_by_their_bytes() {
    let mut seen: Vec<skills::key::PublicKey> = Vec::new();
    for valid in &FOREIGN.valid_keys {
        let key = public_key_from_text(&valid.texts[0]).unwrap();
        assert_eq!(key.algorithm().as_str(), valid.algorithm);
        assert!(!seen.contains(&key));
        for text in &valid.texts {
            assert_eq!(public_key_from_text(text).unwrap(), key, "{text}");
        }
        seen.push(key);
    }
    for bad in &FOREIGN.bad {
        assert!(public_key_from_text(&bad.text).is_err(), "{}", bad.name);
    }
}

#[test]
fn keys_are_ordered_as_locale_compare_orders_them_or_not_at_all() {
    let ideograph = |text: &str| {
        use unicode_normalization::UnicodeNormalization as _;
        text.nfkd().any(|c| {
            matches!(c, '\u{2E80}'..='\u{2FDF}' | '\u{3005}'..='\u{303B}' | '\u{3400}'..='\u{9FFF}'
                | '\u{F900}'..='\u{FAFF}' | '\u{20000}'..)
        })
    };
    let mut settled = 0;
    for (left, right, node) in &FOREIGN.order {
        match compare(left, right) {
            Ok(order) => {
                settled += 1;
                assert_eq!(order as i8, *node, "{left:?} {right:?}");
                assert_eq!(compare(right, left), Ok(order.reverse()));
            }
            Err(AmbiguousOrder::Equal) => assert_eq!(*node, 0, "{left:?} {right:?}"),
            Err(AmbiguousOrder::Ideographs) => {
                assert!(ideograph(left) && ideograph(right), "{left:?} {right:?}");
            }
        }
    }
    assert!(settled * 10 > FOREIGN.order.len() * 8, "{settled}");
}

/// If Node.js is installed, it confirms every case in the table.
#[test]
fn the_table_matches_what_node_generates() {
    let script = PathBuf::from("tests/skills/foreign/make.mjs");
    match Command::new("node").arg(script).arg("--check").output() {
        Ok(output) => assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        ),
        Err(_) => eprintln!("node is not installed: skipping the check of the table"),
    }
}
