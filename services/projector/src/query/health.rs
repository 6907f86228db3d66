//! `controlPlane.health.get`

use std::collections::BTreeMap;

use auth::principals::Principal;
use contracts::{
    event::Service,
    operations::health::{GetInput, GetOutput, ServiceHealth, ServiceState},
    position::Positions,
    problem::Problem,
};
use host::health::UnreadyReason;
use journal::{Unavailable, format_error_chain, health::HealthError, presence::Presence};
use tokio::time::Instant;

use crate::query_context::Api;

pub async fn get(api: &Api, principal: &Principal, input: GetInput) -> Result<GetOutput, Problem> {
    api.read_position.wait_for(input.at_least.as_ref()).await?;
    let _permit = api.limiter.acquire(principal).await?;
    let (_, read) = api.reader.end().await?;
    let journal = &api.host.journal;
    let (planner, presence, behind, log_error) = futures::join!(
        crate::external_planners::is_connected(api, &principal.workspace),
        journal.service_status(),
        read_model_lag(api, &read),
        journal.health_error()
    );
    let behind = behind.inspect_err(|error| {
        tracing::debug!(
            reason = format_error_chain(error),
            "cannot determine the read model's lag"
        );
    });
    let has_rules = has_notification_rules(api, principal).await;
    let services = Service::ALL.into_iter().filter_map(|service| {
        let presence = presence.get(&service).copied().unwrap_or_default();
        // The notifier is optional, so omit it if it is not connected and the workspace has no notification rules.
        if service == Service::Notifier && !has_rules && presence.connections == Some(0) {
            return None;
        }
        let health = service_health(service, presence);
        if service != api.host.service {
            return Some(health);
        }
        Some(ServiceHealth {
            state: ServiceState::Running,
            behind: behind.as_ref().ok().copied(),
            reasons: Some(unready_reasons(api, log_error)),
            ..health
        })
    });
    Ok(GetOutput {
        services: services.collect(),
        external_planner_connected: planner,
        runners: api.check_ins.runners(&principal.workspace),
        replicas: Some(api.check_ins.replicas(&principal.workspace)),
        is_incomplete: api.check_ins.is_incomplete().then_some(true),
        position: Some(read),
    })
}

/// Returns whether the caller's workspace has notification rules.
async fn has_notification_rules(api: &Api, principal: &Principal) -> bool {
    let catalogue = api.host.catalogue.catalogue_since(Instant::now()).await;
    catalogue.is_ok_and(|catalogue| {
        let notices = catalogue.notices(&principal.workspace);
        let set = notices.and_then(|notices| notices.set.as_ref());
        set.is_some_and(|set| !set.notices.is_empty())
    })
}

/// Returns the reasons this process is not ready, as reported by its `/readyz`.
fn unready_reasons(api: &Api, log_error: Option<HealthError>) -> BTreeMap<String, String> {
    let log_error = log_error.map(|log_error| ("log", UnreadyReason::from(log_error)));
    let reasons = api
        .host
        .health
        .current_reasons()
        .into_iter()
        .chain(log_error);
    reasons
        .map(|(topic, reason)| (topic.to_owned(), reason.to_string()))
        .collect()
}

/// Returns the number of events that the read model has not read yet.
async fn read_model_lag(api: &Api, read: &Positions) -> Result<u64, Unavailable> {
    let mut behind = 0;
    for stream in api.host.journal.streams() {
        let last = api.host.journal.last_sequence(stream).await?;
        behind += last.saturating_sub(read.get(stream));
    }
    Ok(behind)
}

fn service_health(service: Service, presence: Presence) -> ServiceHealth {
    ServiceHealth {
        service: service.to_string(),
        state: match presence.connections {
            Some(0) => ServiceState::Away,
            Some(_) => ServiceState::Running,
            None => ServiceState::Unknown,
        },
        connections: presence.connections,
        waiting: presence.pending,
        under_way: presence.in_flight,
        behind: None,
        reasons: None,
    }
}
