//! Reports the services of which no replica is connected to the broker, an unreachable gateway, and replicas with different
//! session keys. It needs only the API.

use std::{collections::BTreeMap, time::Duration};

use client::api::Api;
use contracts::{
    event::Service,
    operations::health::{GetOutput, ReplicaStatus, RunnerStatus, ServiceHealth, ServiceState},
    registry::OperationName,
    runner::GATEWAY,
    shared_state::CREDENTIALS_KEY_VARIABLE,
    wording::sanitize_text,
};
use serde::de::IgnoredAny;
use serde_json::json;
use tokio::time::timeout;

use super::{finding::Finding, replica_files};

/// Longer than the API waits for the log.
const TIMEOUT: Duration = Duration::from_secs(20);

/// An ingress passes consecutive requests to different replicas.
const ATTEMPTS_MAX: usize = 4;

/// Fails if the API cannot read the log, in which case every other query would also fail, and slowly. Returns nothing if the
/// caller may not ask.
pub async fn findings(api: &Api) -> Result<Vec<Finding>, Finding> {
    let input = json!({});
    let ask = || {
        timeout(
            TIMEOUT,
            api.call::<GetOutput>(OperationName::HealthGet, &input),
        )
    };
    let mut health = ask().await;
    // If only one replica rejects the token, another one can say why.
    for _ in 1..ATTEMPTS_MAX {
        if matches!(&health, Ok(Err(failure)) if failure.status() == Some(401)) {
            health = ask().await;
        }
    }
    let cause = match health {
        Ok(Ok(health)) => {
            let replicas = health.replicas.as_deref().unwrap_or_default();
            // Its services have stopped on purpose, and must not be started.
            if let Some(finding) = replacement(replicas) {
                return Ok(vec![finding]);
            }
            let keys = compare_keys(replicas);
            let runners = health.runners.unwrap_or_default();
            let credential_keys = compare_credential_keys(replicas, &runners);
            let gateway = probe_gateway(api, !runners.is_empty()).await;
            return Ok(health
                .services
                .iter()
                .filter_map(evaluate)
                .chain(keys)
                .chain(replica_files::findings(replicas))
                .chain(credential_keys)
                .chain(gateway)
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

/// Reports that a projector has found the fence of a restore.
pub fn replacement(replicas: &[ReplicaStatus]) -> Option<Finding> {
    let mut reports = replicas.iter().filter_map(|it| it.backup.as_ref());
    let time = reports.find_map(|it| it.replaced_at.as_ref())?;
    Some(Finding::problem(
        sanitize_text(&format!(
            "a restore replaced this installation at {time}, so it accepts no work"
        )),
        "use the restored one; if that never ran, the executor's log names the file that undoes this",
    ))
}

/// Every gateway and runner must be able to decrypt the connections that any gateway stores.
pub fn compare_credential_keys(
    replicas: &[ReplicaStatus],
    runners: &[RunnerStatus],
) -> Option<Finding> {
    let gateways: Vec<_> = replicas
        .iter()
        .filter_map(|it| Some((GATEWAY, &it.host, it.credential_keys.as_ref()?)))
        .collect();
    let advice = format!("give all gateways and runners the same `{CREDENTIALS_KEY_VARIABLE}`");
    if !gateways.is_empty() && !runners.is_empty() && gateways.iter().all(|it| it.2.is_empty()) {
        let text =
            "no gateway has a credentials key, so the console cannot connect or remove tools";
        return Some(Finding::warning(text, advice));
    }
    let runners = runners.iter();
    let runners = runners.filter_map(|it| Some(("runner", &it.host, it.credential_keys.as_ref()?)));
    let readers: Vec<_> = gateways.iter().copied().chain(runners).collect();
    gateways.iter().find_map(|(_, writer, keys)| {
        let key = keys.first()?;
        let (service, reader, _) = readers.iter().find(|it| !it.2.contains(key))?;
        let text = format!(
            "the {service} on {reader} lacks the credentials key of the gateway on {writer}, so tools from the console can fail"
        );
        Some(Finding::problem(sanitize_text(&text), &advice))
    })
}

/// The broker cannot tell whether there should be a gateway, but an ingress that has routes for one can.
async fn probe_gateway(api: &Api, has_runners: bool) -> Option<Finding> {
    let probe = api.get::<IgnoredAny>("/.well-known/oauth-protected-resource");
    let failure = timeout(TIMEOUT, probe).await.ok()?.err()?;
    if !matches!(failure.status(), Some(502..=504)) {
        return None;
    }
    let text = "the ingress cannot reach a gateway, so MCP clients and channels get no response";
    let advice = "start `controlplane service gateway`, or remove its routes from the ingress";
    // An installation without a project may have copied the example ingress, and need no gateway.
    Some(if has_runners {
        Finding::problem(text, advice)
    } else {
        Finding::warning(text, advice)
    })
}

/// Returns none if the caller may not ask.
pub async fn replicas(api: &Api) -> Vec<ReplicaStatus> {
    let health = api
        .call::<GetOutput>(OperationName::HealthGet, &json!({}))
        .await;
    health.ok().and_then(|it| it.replicas).unwrap_or_default()
}

/// Lists the hosts of the processes that check in. Only the operator knows how many there should be. `is_local` is
/// true under `up`, which has no other hosts to wait for.
pub async fn hosts(api: &Api, is_local: bool) -> Option<Finding> {
    let health = match api
        .call::<GetOutput>(OperationName::HealthGet, &json!({}))
        .await
    {
        Err(failure) if failure.status() == Some(403) => {
            let text = "the services were not checked, because that needs the grant `health.read`";
            return Some(Finding::unknown(text));
        }
        health => health.ok()?,
    };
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
    let text = sanitize_text(&format!("these have checked in: {}", parts.join(", ")));
    (!parts.is_empty()).then(|| match health.is_incomplete {
        Some(true) if !is_local => Finding::unknown(format!(
            "{text}; the projector has just started, so others may be missing"
        )),
        Some(_) | None => Finding::ok(text),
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
