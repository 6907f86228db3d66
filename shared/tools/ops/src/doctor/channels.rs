//! Reports the channels of the applied project that cannot receive messages, and why.

use std::{collections::BTreeMap, time::Duration};

use client::{
    api::{self, Api},
    calls,
    context::Context,
};
use contracts::{
    canonical::Digest, ids::ChannelName, operations::health::ReplicaStatus, problem::Problem,
    wording::sanitize_text,
};
use futures::future::join_all;
use reqwest::{Client, StatusCode};
use serde::Deserialize as _;

use super::{finding::Finding, runners, services, setup::Setup};

const TIMEOUT: Duration = Duration::from_secs(5);

pub async fn check(setup: &Setup) -> Vec<Finding> {
    match setup.api("admin").zip(setup.context.as_ref()) {
        Some((api, context)) => findings(&api, context).await,
        None => Vec::new(),
    }
}

/// Returns nothing if the caller may not read the policy.
pub async fn findings(api: &Api, context: &Context) -> Vec<Finding> {
    let Ok(policy) = calls::policy(api, None, None).await else {
        return Vec::new();
    };
    let Ok(http) = api::client_for(context) else {
        return Vec::new();
    };
    let recorded = policy
        .bundle
        .project
        .as_ref()
        .and_then(|it| it.get("channels"));
    let names = recorded.and_then(|it| BTreeMap::<ChannelName, Digest>::deserialize(it).ok());
    let names = names.unwrap_or_default();
    if names.is_empty() {
        return Vec::new();
    }
    let replicas = services::replicas(api).await;
    let mut findings = Vec::new();
    for replica in &replicas {
        for (name, status) in replica.channels.iter().flatten() {
            findings.extend(runners::finding(&replica.host, name, status));
        }
    }
    findings.extend(names.keys().filter_map(|it| compare_secrets(&replicas, it)));
    if !findings.is_empty() {
        return findings;
    }
    // The ingress may not lead to those gateways.
    let probes = names.keys().map(|name| probe(&http, api, name));
    join_all(probes).await.into_iter().flatten().collect()
}

fn compare_secrets(replicas: &[ReplicaStatus], name: &ChannelName) -> Option<Finding> {
    let secrets = |it: &ReplicaStatus| it.channel_secrets.as_ref()?.get(name).cloned();
    let mut running = replicas.iter().filter(|it| secrets(it).is_some());
    let first = running.next()?;
    // The fingerprints of different session keys cannot be compared.
    let other = running.find(|it| {
        it.session_keys.first() == first.session_keys.first() && secrets(it) != secrets(first)
    })?;
    let text = format!(
        "the gateways on {} and {} have different secrets for `{name}`, so one may reject its messages",
        first.host, other.host
    );
    Some(Finding::problem(
        sanitize_text(&text),
        "give all gateways the same variables and files",
    ))
}

/// The finding is a warning, because `bridge project --channels` serves channels at an address of its own.
async fn probe(http: &Client, api: &Api, name: &ChannelName) -> Option<Finding> {
    let url = api.console_url(&format!("/channels/{name}/status"));
    let response = http.get(&url).timeout(TIMEOUT).send().await.ok()?;
    let status = response.status();
    if status.is_success() {
        return None;
    }
    let problem = response.json::<Problem>().await.ok();
    let text = format!("the channel `{name}` is not running at this address");
    let advice = if problem.is_some() && status == StatusCode::SERVICE_UNAVAILABLE {
        "if this lasts, see the gateway's log"
    } else {
        "run `controlplane service gateway --project FILE` on every replica, and route `/channels/` to them"
    };
    Some(Finding::warning(text, advice))
}
