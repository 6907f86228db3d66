//! Checks that the destinations of the notification rules receive their messages.

use client::api::Api;
use contracts::{
    event::Service,
    notice::{Destination, DestinationState},
    operations::{
        health::{self, ServiceState},
        notice::{ListInput, ListOutput},
    },
    registry::OperationName,
    wording::sanitize_text,
};

use super::{finding::Finding, services, setup::Setup};

/// The fix for a rule that refers to an unknown destination.
pub const CONFIGURE: &str = "correct the name or the notifier's files, and run `notice test`";

/// Returns a finding for each destination. Returns none if there are no rules, or if they cannot be listed, because
/// the address checks report that failure.
pub async fn check(setup: &Setup) -> Vec<Finding> {
    match setup.api("admin") {
        Some(api) => findings(&api).await,
        None => Vec::new(),
    }
}

pub async fn findings(api: &Api) -> Vec<Finding> {
    if is_notifier_missing(api).await {
        return vec![Finding::problem(
            "there are notification rules, but no notifier is running",
            "run `controlplane service notifier` with the project or a destinations file, or `up --notices FILE`",
        )];
    }
    let listed = api.call(OperationName::NoticeList, &ListInput {}).await;
    let destinations = listed
        .map(|it: ListOutput| it.destinations)
        .unwrap_or_default();
    let replicas = services::replicas(api).await;
    let mut findings = Vec::new();
    for destination in &destinations {
        let name = &destination.name;
        let lacking = replicas
            .iter()
            .filter_map(|it| Some((&it.host, it.missing_destinations.as_ref()?.get(name)?)));
        let describe = |(host, reason)| {
            let text = format!("the notifier on {host} cannot send to `{name}`: {reason}");
            Finding::problem(sanitize_text(&text), CONFIGURE)
        };
        let lacking: Vec<_> = lacking.map(describe).collect();
        if lacking.is_empty() {
            findings.push(evaluate(destination));
        }
        findings.extend(lacking);
    }
    findings
}

/// Returns true if the workspace has notification rules and the broker reports that no notifier is connected. The
/// stored status of the destinations is then outdated.
pub async fn is_notifier_missing(api: &Api) -> bool {
    let input = health::GetInput { at_least: None };
    let health = api.call(OperationName::HealthGet, &input).await;
    health.is_ok_and(|it: health::GetOutput| {
        let mut services = it.services.iter();
        services
            .any(|it| it.service == Service::Notifier.as_str() && it.state == ServiceState::Away)
    })
}

fn evaluate(
    Destination {
        name, state, error, ..
    }: &Destination,
) -> Finding {
    let error = sanitize_text(error.as_deref().unwrap_or_default());
    match state {
        DestinationState::Ready => {
            Finding::ok(format!("destination `{name}` has no known problems"))
        }
        DestinationState::Failing => Finding::problem(
            format!("deliveries to `{name}` fail: {error}"),
            format!("remove the cause, and run `notice test {name}`"),
        ),
        DestinationState::Unknown => Finding::problem(
            format!("a rule sends to `{name}`, which is not configured ({error})"),
            CONFIGURE,
        ),
    }
}
