//! Publishes the views of each dashboard: a principal that has a broker user and the grant `view.subscribe`.
//!
//! A view is the response to a query that is sent in the dashboard's name, so the same permissions, masking and access
//! log apply. Each message replaces the previous one, and is repeated while nothing changes. A subscriber therefore needs
//! no request, and recovers from a lost message, an erasure or a restore without noticing it.
//!
//! * `dashboard`: the views of one principal; `leader`: which replica publishes them

mod dashboard;
mod leader;

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    sync::Arc,
    time::Duration,
};

use axum::Router;
use contracts::{
    ids::{ExecutionId, PrincipalId, WorkspaceId},
    position::{Position, Positions, StreamId},
    registry::Grant,
};
use domain::{catalogue::Catalogue, principal::directory::Entry};
use journal::format_error_chain;
use tokio::time::{Instant, sleep, sleep_until};

use self::{dashboard::Dashboard, leader::Election};
use crate::{database::read::ReadError, outcomes::has_broker_user, query_context::Api};

/// The interval at which unchanged views are repeated.
const REPEAT_INTERVAL: Duration = Duration::from_secs(2);

/// The pause after each round. It is at least as long as the round, so that views use at most half of one reader.
const PAUSE_MIN: Duration = Duration::from_millis(100);

/// The number of events per stream that one round covers.
const ROUND_EVENTS_MAX: u64 = 2_048;

/// The number of events per stream that a replica repeats when it starts to publish. A crash may have lost their changes.
const REPEATED_EVENTS: u64 = 512;

/// The number of events per stream by which single executions may lag. Beyond it, as in a rebuild, older changes are omitted.
const LAG_EVENTS_MAX: u64 = 100_000;

type Dashboards = BTreeMap<(WorkspaceId, PrincipalId), Dashboard>;

/// The executions that have changed in each workspace.
type Changes = BTreeMap<WorkspaceId, BTreeSet<ExecutionId>>;

/// Runs until shutdown. `routes` serves the queries.
pub async fn run(api: &Arc<Api>, routes: Router) {
    let serving = Box::pin(serve(api, &routes));
    api.host.shutdown.run_until_cancelled(serving).await;
}

async fn serve(api: &Arc<Api>, routes: &Router) -> Infallible {
    loop {
        let start = api.read_position.current();
        let catalogue = api.host.catalogue.unconfirmed();
        if subscribers(&catalogue).is_empty() {
            api.read_position.past_catalogue(catalogue.sequence()).await;
        } else if let Err(error) = publish(api, routes, start.back(REPEATED_EVENTS)).await {
            let reason = format_error_chain(&error);
            tracing::warn!(reason, "cannot publish views, will retry");
            sleep(REPEAT_INTERVAL).await;
        }
    }
}

/// Returns once there are no dashboards left.
async fn publish(
    api: &Arc<Api>,
    routes: &Router,
    mut published: Positions,
) -> Result<(), journal::Unavailable> {
    let mut election = Election::join(&api.host).await?;
    let mut dashboards = Dashboards::new();
    let mut sequence = None;
    loop {
        let started = Instant::now();
        let seen = api.read_position.current();
        let catalogue = api.host.catalogue.unconfirmed();
        // A replica that is behind the log would publish old views as current ones.
        let is_ready = api.host.health.current_reasons().is_empty();
        let is_leader = election.decide(is_ready, &mut published);
        let is_new_catalogue = sequence.replace(catalogue.sequence()) != Some(catalogue.sequence());
        if is_new_catalogue {
            update(api, routes, &catalogue, &mut dashboards, is_leader).await;
            if dashboards.is_empty() {
                return Ok(());
            }
        }
        if is_new_catalogue || !is_leader {
            dashboards.values_mut().for_each(Dashboard::invalidate);
        }
        if is_leader {
            published.advance_to(&seen.back(LAG_EVENTS_MAX));
            if let Err(error) = round(api, &mut dashboards, &seen, &mut published).await {
                let reason = format_error_chain(&error);
                tracing::warn!(reason, "cannot find the changes of views, will retry");
                sleep(REPEAT_INTERVAL).await;
            }
            election.announce(&published).await;
        }
        sleep(started.elapsed().max(PAUSE_MIN)).await;
        let awaited = if is_leader { &published } else { &seen };
        tokio::select! {
            () = api.read_position.past(awaited) => {}
            () = sleep_until(started + leader::ANNOUNCEMENT_INTERVAL) => {}
        }
    }
}

async fn round(
    api: &Api,
    dashboards: &mut Dashboards,
    seen: &Positions,
    published: &mut Positions,
) -> Result<(), ReadError> {
    let mut changes = Changes::new();
    let mut reached = published.clone();
    for Position { stream, sequence } in seen.iter() {
        let after = published.get(stream);
        let sequence = sequence.min(after + ROUND_EVENTS_MAX);
        if after < sequence && stream != StreamId::Catalogue {
            let lookup = api.reader.changed_executions(stream, after + 1..=sequence);
            for (workspace, id) in lookup.await? {
                changes.entry(workspace).or_default().insert(id);
            }
        }
        reached.advance(Position { stream, sequence });
    }
    for ((workspace, _), dashboard) in dashboards {
        dashboard.publish(changes.get(workspace)).await;
    }
    *published = reached;
    Ok(())
}

/// Adds new dashboards, and removes those that were revoked or have lost the grant.
async fn update(
    api: &Arc<Api>,
    routes: &Router,
    catalogue: &Catalogue,
    dashboards: &mut Dashboards,
    is_leader: bool,
) {
    let subscribers = subscribers(catalogue);
    let removed: Vec<_> = dashboards
        .extract_if(.., |it, _| !subscribers.contains(it))
        .collect();
    if is_leader {
        for (_, dashboard) in removed {
            dashboard.end().await;
        }
    }
    for (workspace, id) in subscribers {
        let key = (workspace.clone(), id.clone());
        let new = || Dashboard::new(Arc::clone(api), routes.clone(), workspace, id);
        dashboards.entry(key).or_insert_with(new);
    }
}

fn subscribers(catalogue: &Catalogue) -> BTreeSet<(WorkspaceId, PrincipalId)> {
    let has_grant = |entry: &Entry| {
        let grants = entry
            .history
            .active()
            .map(|it| &it.permissions.effective_grants);
        grants.is_some_and(|it| it.contains(Grant::ViewSubscribe.as_str()))
    };
    let directory = catalogue.principals();
    let mut subscribers = BTreeSet::new();
    for workspace in directory.workspaces() {
        for (id, entry) in directory.in_workspace(workspace) {
            if has_broker_user(entry) && has_grant(entry) {
                subscribers.insert((workspace.clone(), id.clone()));
            }
        }
    }
    subscribers
}
