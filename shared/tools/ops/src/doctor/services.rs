//! Reports the services of which no replica is connected to the broker, and replicas with different session keys. It needs only the API.

use std::{collections::BTreeMap, time::Duration};

use client::api::Api;
use contracts::{
    event::Service,
    operations::health::{GetOutput, ReplicaStatus, ServiceHealth, ServiceState},
    registry::OperationName,
    wording::sanitize_text,
};
use serde_json::json;
use tokio::time::timeout;

use super::finding::Finding;

/// Longer than the API waits for the log.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Fails if the API cannot read the log, in which case every other query would also fail, and slowly. Returns nothing if the
/// caller may not ask.
pub async fn findings(api: &Api) -> Result<Vec<Finding>, Finding> {
    let input = json!({});
    let health = timeout(
        TIMEOUT,
        api.call::<GetOutput>(OperationName::HealthGet, &input),
    );
    let cause = match health.await {
        Ok(Ok(health)) => {
            let keys = compare_keys(health.replicas.as_deref().unwrap_or_default());
            return Ok(health
                .services
                .iter()
                .filter_map(evaluate)
                .chain(keys)
                .collect());
        }
        Ok(Err(failure)) if failure.status().is_none_or(|it| it < 500) => return Ok(Vec::new()),
        Ok(Err(failure)) => sanitize_text(&failure.chain()),
        Err(_) => format!("no response within {} s", TIMEOUT.as_secs()),
    };
    Err(Finding::problem(
        format!(
            "the API cannot report its state, so the checks that need it were skipped: {cause}"
        ),
        "check that the broker and the projector are running",
    ))
}

/// Returns none if the caller may not ask.
pub async fn replicas(api: &Api) -> Vec<ReplicaStatus> {
    let health = api
        .call::<GetOutput>(OperationName::HealthGet, &json!({}))
        .await;
    health.ok().and_then(|it| it.replicas).unwrap_or_default()
}

/// Lists the hosts of the processes that check in. Only the operator knows how many there should be.
pub async fn hosts(api: &Api) -> Option<Finding> {
    let health = api
        .call::<GetOutput>(OperationName::HealthGet, &json!({}))
        .await
        .ok()?;
    let mut hosts: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for replica in health.replicas? {
        hosts.entry(replica.service).or_default().push(replica.host);
    }
    for runner in health.runners.unwrap_or_default() {
        hosts
            .entry("runner".to_owned())
            .or_default()
            .push(runner.host);
    }
    let parts: Vec<_> = hosts
        .iter()
        .map(|(service, it)| format!("{service} on {}", it.join(" and ")))
        .collect();
    (!parts.is_empty()).then(|| {
        Finding::ok(sanitize_text(&format!(
            "these have checked in: {}",
            parts.join(", ")
        )))
    })
}

fn evaluate(health: &ServiceHealth) -> Option<Finding> {
    let name = sanitize_text(&health.service);
    if let Some(reasons) = health.reasons.as_ref().filter(|it| !it.is_empty()) {
        let reasons: Vec<_> = reasons.values().map(|it| sanitize_text(it)).collect();
        let text = format!("the {name} is not ready: {}", reasons.join("; "));
        return Some(Finding::problem(
            text,
            "check the broker, and the service's log",
        ));
    }
    // The notifier is optional, and has its own check.
    (health.state == ServiceState::Away && name != Service::Notifier.as_str()).then(|| {
        Finding::problem(
            format!("no {name} is connected to the broker, so its work waits"),
            format!("start `controlplane service {name}`, or see its log"),
        )
    })
}

/// Each replica must be able to decrypt what any other one encrypts. Names the replica that disagrees with the most.
fn compare_keys(replicas: &[ReplicaStatus]) -> Option<Finding> {
    let needs_key = |it: &&ReplicaStatus| it.service != Service::Notifier.as_str();
    let replicas: Vec<_> = replicas.iter().filter(needs_key).collect();
    let disagreements = |one: &ReplicaStatus| {
        let others = replicas.iter();
        others
            .filter(|it| !one.has_key_of(it) || !it.has_key_of(one))
            .count()
    };
    let odd = replicas.iter().max_by_key(|it| disagreements(it))?;
    let text = format!(
        "the {} on {} has another session key than the other replicas, so sign-ins and channels fail there",
        odd.service, odd.host
    );
    (disagreements(odd) > 0).then(|| {
        Finding::problem(
            sanitize_text(&text),
            "give the gateway, intake and the projector the same `CONTROL_PLANE_SESSION_KEY_FILE`, and restart them",
        )
    })
}
