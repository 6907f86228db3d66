//! Resource subscriptions. Subscribing is a read action that leases updates for a limited time. Each renewal is a new call,
//! so policy, holds and revocations also apply to a subscription that is already open.

use std::{collections::BTreeMap, future::pending, sync::Arc, time::Duration};

use client::{
    failure::Failure,
    feed::{Feed, Item},
};
use contracts::{
    event::EventName,
    events::intake::CallerState,
    ids::ExecutionId,
    manifest::McpListing,
    operations::intent::{CALL_STEP, Join, MCP_CHANNEL, SubmitOutput, call_text},
    progress::SUBSCRIPTION_LEASE,
    registry::OperationName,
};
use rmcp::ErrorData;
use serde_json::{Map, json};
use tokio::{
    sync::{mpsc, watch},
    task::{AbortHandle, JoinSet},
    time::{Instant, sleep, sleep_until},
};

use crate::{
    call::Request, connection::Connection, notices::Notice, requests, resources, result::Response,
};

/// The number of subscriptions of a client. Each holds one of its principal's feeds.
const SUBSCRIPTIONS_MAX: usize = 16;

/// The age at which a lease is renewed.
const RENEW_AFTER: Duration = SUBSCRIPTION_LEASE.saturating_sub(Duration::from_mins(1));

/// The delay after the control plane could not be reached.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// A client's subscriptions, by URI.
pub type Leases = BTreeMap<String, Lease>;

#[derive(Clone)]
pub struct Lease {
    uses: String,
    /// The execution whose feed carries the updates.
    execution: ExecutionId,
    renew_at: Instant,
}

/// Subscribes with the server that has the resource, and adds the lease.
pub async fn subscribe(
    request: &Request,
    uri: &str,
    leases: &watch::Sender<Leases>,
) -> Result<(), ErrorData> {
    let lease = first_lease(request, uri).await?;
    let is_added = leases.send_if_modified(|leases| {
        let has_room = leases.len() < SUBSCRIPTIONS_MAX || leases.contains_key(uri);
        leases.extend(has_room.then(|| (uri.to_owned(), lease)));
        has_room
    });
    if !is_added {
        let message = format!(
            "cannot subscribe to `{uri}`: a client can have {SUBSCRIPTIONS_MAX} subscriptions, so end another one first"
        );
        return Err(ErrorData::invalid_params(message, None));
    }
    Ok(())
}

async fn first_lease(request: &Request, uri: &str) -> Result<Lease, ErrorData> {
    let is_subscribe = |it: &McpListing| matches!(it, McpListing::Subscribe {});
    let mut failure = ErrorData::resource_not_found(
        format!("no attached server reports updates of `{uri}`"),
        None,
    );
    for action in resources::actions_for(request, uri, is_subscribe).await? {
        let arguments = Map::from_iter([("uri".to_owned(), json!(uri))]);
        let (output, _) = resources::run(request, &action, arguments).await?;
        match Response::by_id(&output, &request.console_url).output() {
            Ok(_) => {
                return Ok(Lease {
                    uses: action.uses,
                    execution: output.execution.execution_id,
                    renew_at: request.received + RENEW_AFTER,
                });
            }
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

/// Reports the updates of a changing set of subscriptions, until it is dropped.
pub async fn follow(
    connection: &Arc<Connection>,
    mut leases: watch::Receiver<Leases>,
    notices: &mpsc::Sender<Notice>,
) {
    let mut tasks = JoinSet::new();
    let mut running: BTreeMap<ExecutionId, AbortHandle> = BTreeMap::new();
    loop {
        let wanted = leases.borrow_and_update().clone();
        let mut ended = std::mem::take(&mut running);
        for (uri, lease) in wanted {
            let id = lease.execution;
            let subscription = Subscription {
                connection: Arc::clone(connection),
                uri,
                notices: notices.clone(),
            };
            let task = ended
                .remove(&id)
                .unwrap_or_else(|| tasks.spawn(subscription.keep(lease)));
            running.insert(id, task);
        }
        ended.values().for_each(AbortHandle::abort);
        while tasks.try_join_next().is_some() {}
        if leases.changed().await.is_err() {
            // The set can no longer change, but its subscriptions continue.
            return pending().await;
        }
    }
}

struct Subscription {
    connection: Arc<Connection>,
    uri: String,
    notices: mpsc::Sender<Notice>,
}

impl Subscription {
    /// Follows each lease until its successor is active.
    async fn keep(self, mut lease: Lease) {
        loop {
            let forward = async {
                while self.forward(lease.execution).await.is_err() {
                    sleep(RETRY_AFTER).await;
                }
                pending().await
            };
            lease = tokio::select! {
                next = self.successor(&lease) => next,
                never = forward => never,
            };
        }
    }

    async fn forward(&self, execution: ExecutionId) -> Result<(), Failure> {
        let api = self.connection.api()?;
        let mut feed = Feed::with_updates(&api, execution);
        while let Some(item) = feed.next_item().await? {
            if let Item::Progress(report) = item
                && let Some(uri) = report.updated_resource
            {
                self.announce(uri).await;
            }
        }
        Ok(())
    }

    /// The protocol cannot report an interrupted subscription. An update makes the client read the resource again instead.
    async fn successor(&self, lease: &Lease) -> Lease {
        sleep_until(lease.renew_at).await;
        let expires_at = lease.renew_at + SUBSCRIPTION_LEASE.saturating_sub(RENEW_AFTER);
        loop {
            match self.renew(&lease.uses).await {
                Ok(Some(execution)) => {
                    if Instant::now() > expires_at {
                        self.announce(self.uri.clone()).await;
                    }
                    return Lease {
                        uses: lease.uses.clone(),
                        execution,
                        renew_at: Instant::now() + RENEW_AFTER,
                    };
                }
                Err(failure) if failure.is_outcome_unknown() => sleep(RETRY_AFTER).await,
                Ok(None) | Err(_) => {
                    self.announce(self.uri.clone()).await;
                    sleep(RENEW_AFTER).await;
                }
            }
        }
    }

    /// Calls the action again. Returns its execution if it completed.
    async fn renew(&self, uses: &str) -> Result<Option<ExecutionId>, Failure> {
        let api = self.connection.api()?;
        let intent = json!({
            "workspaceId": api.workspace, "text": call_text(uses), "channelKey": MCP_CHANNEL, "join": Join::IfApprovalRequired,
            "draft": { "steps": [{ "id": CALL_STEP, "uses": uses, "with": { "uri": self.uri } }] },
        });
        let submitted: SubmitOutput = api.call(OperationName::IntentSubmit, &intent).await?;
        let id = submitted.execution_id;
        let mut feed = Feed::for_execution(&api, id);
        let mut is_completed = false;
        while let Some(event) = feed.next().await? {
            is_completed |= event.event_name() == Some(EventName::ExecutionCompleted);
        }
        // Otherwise, the next renewal could join this one.
        requests::report(&api, id, CallerState::Collected, None).await;
        Ok(is_completed.then_some(id))
    }

    async fn announce(&self, uri: String) {
        // Sending fails only after the client has gone, which also ends this task.
        let _ = self.notices.send(Notice::ResourceUpdated(uri)).await;
    }
}
