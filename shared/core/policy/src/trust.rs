//! Validates a bundle's trusted publishers and keys, for example that none is listed twice.

use std::collections::BTreeMap;

use contracts::bundle::{BundleFinding, Trust};

use crate::bundle_error::BundleError;

/// The maximum length of a key ID, which is compared, displayed and logged.
const KEY_ID_CHARS_MAX: usize = 200;

pub fn findings(trust: &Trust) -> Vec<BundleFinding> {
    let mut findings = check_publishers(trust);
    findings.extend(check_keys(trust));
    findings.extend(check_key_ids_and_periods(trust));
    findings
}

fn check_publishers(trust: &Trust) -> Vec<BundleFinding> {
    let mut findings = Vec::new();
    let mut seen = BTreeMap::new();
    for (index, publisher) in trust.publishers.iter().enumerate() {
        let path = format!("/trust/publishers/{index}/id");
        let id = publisher.id.as_str();
        if id.is_empty() || id.trim() != id {
            findings.push(BundleError::PublisherMalformed.finding_at(&*path));
        }
        if seen.insert(id, index).is_some() {
            let id = id.to_owned();
            findings.push(BundleError::PublisherDuplicate { id }.finding_at(path));
        }
        // The path uses index 0, because an empty prefix always sorts first in the set.
        if publisher.provenance_prefixes.contains("") {
            let path = format!("/trust/publishers/{index}/provenancePrefixes/0");
            findings.push(BundleError::ProvenancePrefixEmpty.finding_at(path));
        }
    }
    findings
}

fn check_key_ids_and_periods(trust: &Trust) -> Vec<BundleFinding> {
    let mut findings = Vec::new();
    for (publisher, entry) in trust.publishers.iter().enumerate() {
        for (index, key) in entry.keys.iter().enumerate() {
            let path = format!("/trust/publishers/{publisher}/keys/{index}");
            let name = key.key_id.as_deref();
            if name.is_some_and(|name| name.is_empty() || name.chars().count() > KEY_ID_CHARS_MAX) {
                let max = KEY_ID_CHARS_MAX;
                findings
                    .push(BundleError::KeyIdMalformed { max }.finding_at(format!("{path}/keyId")));
            }
            if let Some(from) = key.not_before
                && let Some(until) = key.not_after
                && until < from
            {
                findings.push(BundleError::KeyNeverTrusted.finding_at(format!("{path}/notAfter")));
            }
        }
    }
    findings
}

fn check_keys(trust: &Trust) -> Vec<BundleFinding> {
    let mut findings = Vec::new();
    // Keyed by bytes, because the same key can be encoded in several ways.
    let mut seen: BTreeMap<Vec<u8>, String> = BTreeMap::new();
    for (publisher, entry) in trust.publishers.iter().enumerate() {
        for (index, key) in entry.keys.iter().enumerate() {
            let path = format!("/trust/publishers/{publisher}/keys/{index}/publicKey");
            match skills::key::public_key_from_text(&key.public_key) {
                Err(error) => {
                    let error = error.to_string();
                    findings.push(BundleError::KeyMalformed { error }.finding_at(path));
                }
                Ok(parsed) => {
                    if let Some(other) = seen.get(parsed.bytes()) {
                        let other = other.clone();
                        findings.push(BundleError::KeyDuplicate { other }.finding_at(path));
                    } else {
                        seen.insert(parsed.bytes().to_vec(), path);
                    }
                }
            }
        }
    }
    findings
}
