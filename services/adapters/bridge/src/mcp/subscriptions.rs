//! Subscriptions to resources. Each one reports updates to the execution that created it, until its lease ends.

use std::{sync::Arc, time::Duration};

use contracts::progress::SUBSCRIPTION_LEASE;
use rmcp::{
    ErrorData, ServiceError,
    model::{ServerResult, SubscriptionFilter},
};
use serde_json::json;
use tokio::time::timeout;

use super::{
    exchange::{Exchange, ServerResponse},
    request::request,
    subscribers::SUBSCRIPTIONS_MAX,
};

const UNSUBSCRIBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Reports the updates of one subscription, and then ends it.
type Reporting = futures::future::BoxFuture<'static, ()>;

impl Exchange<'_> {
    pub async fn subscribe(&self, uri: &str) -> ServerResponse {
        let capacity = Arc::clone(&self.connection.subscriptions().capacity);
        let permit = capacity.try_acquire_owned().map_err(|_| {
            rejection(format!(
                "the session already has {SUBSCRIPTIONS_MAX} subscriptions: wait until one expires"
            ))
        })?;
        let reporting = if self.connection.has_handshake() {
            self.subscribe_in_session(uri.to_owned()).await?
        } else {
            self.listen(uri.to_owned()).await?
        };
        tokio::spawn(async move {
            reporting.await;
            drop(permit);
        });
        Ok(ServerResult::empty(()))
    }

    async fn subscribe_in_session(&self, uri: String) -> Result<Reporting, ServiceError> {
        let resources = &self.connection.subscriptions().resources;
        let mut updates = resources.lock().entry(uri.clone()).or_default().subscribe();
        let params = json!({ "uri": uri });
        self.send(request("resources/subscribe", &params)).await?;
        let resources = Arc::downgrade(resources);
        let peer = self.connection.peer().clone();
        let progress = self.progress.clone();
        let call = self.call.clone();
        Ok(Box::pin(async move {
            let reporting = async {
                while updates.changed().await.is_ok() {
                    progress.resource_updated(&call, &uri).await;
                }
            };
            let _ = timeout(SUBSCRIPTION_LEASE, reporting).await;
            drop(updates);
            let was_last = resources
                .upgrade()
                .is_some_and(|it| !it.lock().contains_key(&uri));
            if was_last {
                // After a failure, the server's updates are only ignored.
                let _ = timeout(
                    UNSUBSCRIBE_TIMEOUT,
                    peer.send_request(request("resources/unsubscribe", &params)),
                )
                .await;
            }
        }))
    }

    async fn listen(&self, uri: String) -> Result<Reporting, ServiceError> {
        let mut filter = SubscriptionFilter::new();
        filter.resource_subscriptions = Some(vec![uri.clone()]);
        let mut updates = self.connection.peer().listen(filter).await?;
        if updates
            .acknowledged()
            .resource_subscriptions
            .as_ref()
            .is_none_or(Vec::is_empty)
        {
            return Err(rejection(format!(
                "the server does not report updates of `{uri}`"
            )));
        }
        let progress = self.progress.clone();
        let call = self.call.clone();
        Ok(Box::pin(async move {
            let reporting = async {
                while let Ok(Some(_)) = updates.next().await {
                    progress.resource_updated(&call, &uri).await;
                }
            };
            let _ = timeout(SUBSCRIPTION_LEASE, reporting).await;
            let _ = timeout(UNSUBSCRIBE_TIMEOUT, updates.cancel()).await;
        }))
    }
}

fn rejection(message: String) -> ServiceError {
    ServiceError::McpError(ErrorData::invalid_request(message, None))
}
