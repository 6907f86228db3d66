//! Reports the channels of the applied project that cannot receive messages or reply, and why.

use std::{collections::BTreeMap, time::Duration};

use client::{
    api::{self, Api},
    calls,
    context::Context,
};
use contracts::{
    canonical::Digest,
    ids::ChannelName,
    operations::health::{ReplicaStatus, TokenState},
    problem::Problem,
    wording::sanitize_text,
};
use futures::future::join_all;
use reqwest::{Client, StatusCode};
use serde::Deserialize as _;

use super::{
    finding::{Finding, State},
    runners, services,
    setup::Setup,
};

const TIMEOUT: Duration = Duration::from_secs(5);

/// The gateway waits up to 10 seconds for the provider.
const TOKEN_TEST_TIMEOUT: Duration = Duration::from_secs(15);

pub async fn check(setup: &Setup) -> Vec<Finding> {
    match setup.api("admin").zip(setup.context.as_ref()) {
        Some((api, context)) => inspect(&api, context, true).await,
        None => Vec::new(),
    }
}

/// Returns only problems and warnings, and contacts no provider.
pub async fn findings(api: &Api, context: &Context) -> Vec<Finding> {
    inspect(api, context, false).await
}

/// Returns nothing if the caller may not read the policy.
async fn inspect(api: &Api, context: &Context, tests_tokens: bool) -> Vec<Finding> {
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
    if findings.is_empty() {
        // The ingress may not lead to those gateways.
        let probes = names.keys().map(|name| probe(&http, api, name));
        findings.extend(join_all(probes).await.into_iter().flatten());
    }
    findings.extend(replicas.iter().flat_map(reported_problems));
    if tests_tokens {
        let tests = names.keys().map(|name| test_token(&http, api, name));
        findings.extend(join_all(tests).await.into_iter().flatten());
    }
    findings
}

fn reported_problems(replica: &ReplicaStatus) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, problems) in replica.channel_problems.iter().flatten() {
        for problem in problems {
            let text = format!("channel `{name}` on {}: {}", replica.host, problem.text);
            findings.push(Finding {
                state: if problem.is_outage {
                    State::Wrong
                } else {
                    State::Warning
                },
                text: sanitize_text(&text),
                advice: None,
            });
        }
    }
    findings
}

/// Returns `None` if the channel is not running, which the other checks report.
async fn test_token(http: &Client, api: &Api, name: &ChannelName) -> Option<Finding> {
    let url = api.console_url(&format!("/channels/{name}/token-test"));
    let response = http.post(&url).timeout(TOKEN_TEST_TIMEOUT).send().await;
    Some(match response.ok()?.json().await.ok()? {
        TokenState::Accepted => Finding::ok(format!(
            "channel `{name}` is running, and its provider accepts its token"
        )),
        TokenState::Untested => Finding::ok(format!("channel `{name}` is running")),
        TokenState::Rejected => Finding::problem(
            format!("the provider rejects the token of channel `{name}`, so it cannot reply"),
            "replace its `token`; the gateway's log has the provider's error",
        ),
        TokenState::Unreachable => Finding::problem(
            format!("channel `{name}` cannot reach its provider"),
            "check its `apiUrl` and the gateway's network; the gateway's log has the error",
        ),
    })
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
