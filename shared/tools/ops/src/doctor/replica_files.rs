//! Reports the configuration files that a replica cannot reload, and replicas with different principals files.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{operations::health::ReplicaStatus, wording::sanitize_text};

use super::finding::Finding;

pub fn findings(replicas: &[ReplicaStatus]) -> Vec<Finding> {
    let mut invalid = BTreeMap::<_, BTreeSet<_>>::new();
    for replica in replicas {
        for path in replica.invalid_files.iter().flatten() {
            let hosts = invalid.entry(path).or_default();
            hosts.insert(replica.host.as_str());
        }
    }
    let describe = |(path, hosts): (_, BTreeSet<_>)| {
        let hosts = Vec::from_iter(hosts).join(" and ");
        let text = format!(
            "`{path}` on {hosts} is invalid, so the services that read it use its previous version, and would not start again"
        );
        let advice = "correct the file; the log of those services has the error";
        Finding::problem(sanitize_text(&text), advice)
    };
    let invalid = invalid.into_iter().map(describe);
    invalid.chain(compare_principals(replicas)).collect()
}

fn compare_principals(replicas: &[ReplicaStatus]) -> Option<Finding> {
    // The replicas that read the same file differ only until both have reported.
    let mut files = BTreeMap::new();
    for replica in replicas {
        if let Some(file) = &replica.principals_file {
            files.insert((&replica.host, &file.path), &file.fingerprint);
        }
    }
    let mut versions = BTreeMap::<_, Vec<_>>::new();
    for ((host, path), fingerprint) in files {
        let state = if fingerprint.is_none() {
            ", which is missing or blank"
        } else {
            ""
        };
        let copies = versions.entry(fingerprint).or_default();
        copies.push(format!("`{path}` on {host}{state}"));
    }
    let mut versions = versions.into_values().map(|it| it.join(" and "));
    let text = format!(
        "the replicas have different principals files, so a token can fail on some of them: compare {} with {}",
        versions.next()?,
        versions.next()?
    );
    Some(Finding::problem(
        sanitize_text(&text),
        "give intake and the projector the same file on every host, because an intake that starts revokes the users that its copy lacks",
    ))
}
