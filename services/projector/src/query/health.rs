//! `controlPlane.health.get`

use std::collections::BTreeMap;

use auth::principals::Principal;
use contracts::{
    event::Service,
    operations::health::{GetInput, GetOutput, ServiceHealth, ServiceState},
    position::Positions,
    problem::Problem,
};
use host::health::Why;
use journal::{Unavailable, chain, fault::Fault, presence::Presence};
use tokio::time::Instant;

use crate::api::{Api, unreadable};

pub async fn get(api: &Api, principal: &Principal, input: GetInput) -> Result<GetOutput, Problem> {
    api.reached.at_least(input.at_least.as_ref()).await?;
    let _turn = api.turns.take(principal).await?;
    let (_, read) = api.reader.end().await.map_err(|error| unreadable(&error))?;
    let journal = &api.host.journal;
    let (told, behind, fault) =
        futures::join!(journal.presence(), behind(api, &read), journal.fault());
    let behind = behind.inspect_err(|error| {
        tracing::debug!(
            reason = chain(error),
            "cannot determine the read model's lag"
        );
    });
    let is_told = tells_people(api, principal).await;
    let services = Service::ALL.into_iter().filter_map(|service| {
        let told = told.get(&service).copied().unwrap_or_default();
        // The notifier is optional.
        if service == Service::Notifier && !is_told && told.connections == Some(0) {
            return None;
        }
        let health = of(service, told);
        if service != api.host.service {
            return Some(health);
        }
        Some(ServiceHealth {
            state: ServiceState::Running,
            behind: behind.as_ref().ok().copied(),
            reasons: Some(reasons(api, fault)),
            ..health
        })
    });
    Ok(GetOutput {
        services: services.collect(),
        position: Some(read),
    })
}

/// Returns whether the caller's workspace has notification rules.
async fn tells_people(api: &Api, principal: &Principal) -> bool {
    let catalogue = api.host.catalogue.confirmed_since(Instant::now()).await;
    catalogue.is_ok_and(|catalogue| {
        let notices = catalogue.notices(&principal.workspace);
        let set = notices.and_then(|notices| notices.set.as_ref());
        set.is_some_and(|set| !set.notices.is_empty())
    })
}

/// Returns the reasons this process is not ready, as reported by its `/readyz`.
fn reasons(api: &Api, fault: Option<Fault>) -> BTreeMap<String, String> {
    let fault = fault.map(|fault| ("log", Why::from(fault)));
    let reasons = api.host.health.standing().into_iter().chain(fault);
    reasons
        .map(|(topic, why)| (topic.to_owned(), why.to_string()))
        .collect()
}

/// Returns the number of events that the read model has not read yet.
async fn behind(api: &Api, read: &Positions) -> Result<u64, Unavailable> {
    let mut behind = 0;
    for stream in api.host.journal.streams() {
        let last = api.host.journal.last_sequence(stream).await?;
        behind += last.saturating_sub(read.get(stream));
    }
    Ok(behind)
}

fn of(service: Service, told: Presence) -> ServiceHealth {
    ServiceHealth {
        service: service.to_string(),
        state: match told.connections {
            Some(0) => ServiceState::Away,
            Some(_) => ServiceState::Running,
            None => ServiceState::Unknown,
        },
        connections: told.connections,
        waiting: told.waiting,
        under_way: told.under_way,
        behind: None,
        reasons: None,
    }
}
