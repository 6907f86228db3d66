//! Reports the replicas whose configuration is invalid, or differs from that of the others.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{operations::health::ReplicaStatus, wording::sanitize_text};

use edge::config::names;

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
    invalid
        .chain(compare_principals(replicas))
        .chain(compare_settings(replicas))
        .chain(replicas.iter().filter_map(api_failure))
        .collect()
}

fn api_failure(replica: &ReplicaStatus) -> Option<Finding> {
    let text = format!(
        "the {} on {} cannot reach the API, so MCP clients and channels fail there: {}",
        replica.service,
        replica.host,
        replica.api_failure.as_ref()?
    );
    let advice = "check its `CONTROL_PLANE_API_URL`, and that it trusts the certificate there";
    Some(Finding::problem(sanitize_text(&text), advice))
}

fn compare_settings(replicas: &[ReplicaStatus]) -> Vec<Finding> {
    let mut settings = BTreeMap::<_, BTreeMap<_, Vec<_>>>::new();
    for replica in replicas {
        for (name, fingerprint) in replica.settings.iter().flatten() {
            let values = settings.entry((&replica.service, name)).or_default();
            values
                .entry(fingerprint)
                .or_default()
                .push(replica.host.as_str());
        }
    }
    let describe = |((service, name), values): ((_, &String), BTreeMap<&String, Vec<_>>)| {
        let values = values.into_iter().map(|(fingerprint, hosts)| {
            let value = if fingerprint.is_empty() {
                "none"
            } else {
                "a version"
            };
            format!("{value} on {}", hosts.join(" and "))
        });
        let values: Vec<_> = values.collect();
        let text = format!(
            "the replicas of the {service} differ in `{name}`: there is {}",
            values.join(", and ")
        );
        let advice = "give them the same one, or the result of a request depends on the replica";
        // Other files can differ in the paths that they contain.
        if name == names::CHECKPOINT_KEY_FILE {
            Finding::problem(sanitize_text(&text), advice)
        } else {
            Finding::warning(sanitize_text(&text), advice)
        }
    };
    let different = settings.into_iter().filter(|it| it.1.len() > 1);
    different.map(describe).collect()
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
        let copy = match (path, fingerprint) {
            (None, _) => format!(
                "a replica on {host} that lacks `{}`",
                names::PRINCIPALS_FILE
            ),
            (Some(path), None) => format!("`{path}` on {host}, which is missing or blank,"),
            (Some(path), Some(_)) => format!("`{path}` on {host}"),
        };
        versions.entry(fingerprint).or_default().push(copy);
    }
    let mut versions = versions.into_values().map(|it| it.join(" and "));
    let text = format!(
        "the replicas have different principals files, so a token can fail on some of them: compare {} with {}",
        versions.next()?,
        versions.next()?
    );
    Some(Finding::problem(
        sanitize_text(&text),
        "give intake and the projector the same file on every host, because an intake that starts makes the log match its copy",
    ))
}
