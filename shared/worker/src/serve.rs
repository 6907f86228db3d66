//! The main loop of a worker.

use std::{pin::pin, sync::Arc};

use contracts::{cancellation, presence};
use futures::{FutureExt as _, StreamExt as _};
use serde_json::Value;

use crate::{
    chunks::Channel,
    dispatcher::Dispatcher,
    link::{Link, Tls, Unanswered},
    wire::{Call, Failure, Reply, Request, Response},
};

/// Limits on a worker's memory use and concurrency.
#[derive(Debug, Clone)]
pub struct Limits {
    /// The maximum number of concurrent calls. An additional call waits for a second, and is then returned to
    /// the control plane, which sends it again.
    pub calls_max: usize,
    /// The maximum number of replies cached for repeated idempotency keys. Repeated calls arrive within minutes, so
    /// old replies can be evicted.
    pub answers_max: usize,
    /// The maximum total size of the cached replies. Replies over 1 MiB have a separate limit of twice this size.
    pub answers_bytes_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            calls_max: 64,
            answers_max: 10_000,
            answers_bytes_max: 32 * 1024 * 1024,
        }
    }
}

/// The queue group that lets several workers share the calls of a skill.
const QUEUE_GROUP: &str = "worker";

/// The maximum number of large calls received concurrently. Additional ones wait in the subscription.
const UPLOADS_MAX: usize = 8;

/// The inbox prefix of the executor's user, which receives the replies to its calls.
const CALLER_INBOX: &str = "_INBOX_executor.";

#[derive(Debug, thiserror::Error)]
#[error(
    "cannot connect to `{url}` as `{user}`: check that nats-server is running there and that the password \
     is correct"
)]
pub struct ConnectError {
    url: String,
    user: String,
    source: async_nats::ConnectError,
}

#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    #[error("cannot subscribe to `{subject}`")]
    Subscribe {
        subject: String,
        source: async_nats::SubscribeError,
    },
    #[error("the broker did not confirm the messages sent for `{subject}`")]
    Flush { subject: String, source: Unanswered },
    #[error("the connection was closed")]
    Closed,
}

/// A connection that serves skills.
#[derive(Debug, Clone)]
pub struct Worker {
    pub(crate) link: Link,
    pub(crate) limits: Limits,
    pub(crate) caller_inbox: String,
}

impl Worker {
    /// Connects to one or more comma-separated addresses. The worker's user is permitted only to subscribe to its
    /// skills and to reply. With an empty `password`, credentials in the URL are used.
    pub async fn connect(
        url: &str,
        user: &str,
        password: &str,
        limits: Limits,
    ) -> Result<Self, ConnectError> {
        Self::connect_with(url, user, password, limits, Tls::default()).await
    }

    /// Like [`Self::connect`], with TLS settings for a broker whose certificate the system does not trust.
    pub async fn connect_with(
        url: &str,
        user: &str,
        password: &str,
        limits: Limits,
        tls: Tls,
    ) -> Result<Self, ConnectError> {
        let url = connection::BrokerUrl::from(url);
        let user = if password.is_empty() {
            url.user().unwrap_or(user)
        } else {
            user
        };
        let link = Link::open(&url, user, password, tls).await;
        let link = link.map_err(|source| ConnectError {
            url: url.to_string(),
            user: user.to_owned(),
            source,
        })?;
        Ok(Self {
            link,
            limits,
            caller_inbox: CALLER_INBOX.to_owned(),
        })
    }

    /// Accepts calls whose reply subject starts with `prefix`, instead of those from the executor's inbox.
    #[must_use]
    pub fn called_from(mut self, prefix: impl Into<String>) -> Self {
        self.caller_inbox = prefix.into();
        self
    }

    /// Returns a worker on the same connection, with another [`Limits::calls_max`].
    #[must_use]
    pub fn with_calls_max(&self, calls_max: usize) -> Self {
        let mut worker = self.clone();
        worker.limits.calls_max = calls_max;
        worker
    }

    /// Returns a progress reporter for calls to the entry point `nats:<name>`.
    pub fn progress(&self, workspace: &str, name: &str) -> crate::Progress {
        crate::Progress::new(self.link.client.clone(), workspace, name)
    }

    /// Returns an empty set of markers for the entry point `nats:<name>`.
    pub fn markers(&self, workspace: &str, name: &str) -> crate::Markers {
        crate::Markers::new(self.link.client.clone(), workspace, name)
    }

    /// Serves the entry point `nats:<name>` of a workspace until `shutdown` completes, then finishes the calls
    /// already received and returns.
    pub async fn serve<H, A>(
        &self,
        workspace: &str,
        name: &str,
        handler: H,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), ServeError>
    where
        H: Fn(Call) -> A + Send + Sync + 'static,
        A: Future<Output = Result<Value, Failure>> + Send + 'static,
    {
        let replies = move |call| handler(call).map(Reply::from);
        self.serve_replies(workspace, name, replies, shutdown).await
    }

    /// Like [`Self::serve`], for a handler that may also accept a call whose result is reported later.
    pub async fn serve_replies<H, A>(
        &self,
        workspace: &str,
        name: &str,
        handler: H,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), ServeError>
    where
        H: Fn(Call) -> A + Send + Sync + 'static,
        A: Future<Output = Reply> + Send + 'static,
    {
        let responses = move |request: Request| handler(request.call).map(Response::from);
        self.serve_responses(workspace, name, responses, shutdown)
            .await
    }

    /// Like [`Self::serve_replies`], for a handler that also uses the optional fields of [`Request`] and
    /// [`Response`].
    pub async fn serve_responses<H, A>(
        &self,
        workspace: &str,
        name: &str,
        handler: H,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), ServeError>
    where
        H: Fn(Request) -> A + Send + Sync + 'static,
        A: Future<Output = Response> + Send + 'static,
    {
        let subject = format!("cp.skill.{workspace}.{name}");
        let channel = Arc::new(Channel {
            client: self.link.client.clone(),
            subject: subject.clone(),
            caller_inbox: self.caller_inbox.clone(),
        });
        // Subscribe to the subject for large calls first. Otherwise, the worker would briefly appear not to
        // support them.
        let mut offers = self.subscribe(channel.offers()).await?;
        let mut controls = futures::stream::select(
            self.subscribe_alone(&subject, cancellation::SUBJECT_TOKEN)
                .await?,
            self.subscribe_alone(&subject, presence::SUBJECT_TOKEN)
                .await?,
        );
        let mut calls = self.subscribe(subject.clone()).await?;
        if let Err(error) = self.link.flush().await {
            // Keep serving, because the client resubscribes as soon as it reconnects.
            tracing::warn!(subject, %error, "the subscription is not confirmed yet, so calls may not arrive");
        }
        tracing::info!(subject, "serving");

        let mut dispatcher = Dispatcher::new(channel, workspace, handler, &self.limits);
        let calls_max = self.limits.calls_max;
        let mut shutdown = pin!(shutdown);
        loop {
            let has_room = dispatcher.at_work.len() < calls_max;
            let may_upload = dispatcher.uploads.len() < UPLOADS_MAX;
            tokio::select! {
                biased;
                () = &mut shutdown => break,
                Some(message) = controls.next() => dispatcher.control(&message).await,
                Some(finished) = dispatcher.at_work.join_next_with_id() => dispatcher.end(finished),
                Some(arrival) = dispatcher.waiting.next(has_room) => dispatcher.begin(arrival).await,
                Some(upload) = dispatcher.uploads.join_next() => dispatcher.uploaded(upload),
                Some(offer) = offers.next(), if may_upload => dispatcher.offered(offer),
                message = calls.next() => match message {
                    Some(message) => dispatcher.take(message),
                    None => return Err(ServeError::Closed),
                },
            }
        }

        // Stop the broker from sending more calls. Calls that it has already sent are still handled.
        let finished = async {
            self.link.end(&mut calls).await?;
            self.link.end(&mut offers).await
        };
        if let Err(error) = finished.await {
            tracing::warn!(subject, %error, "in-flight calls may not receive a reply");
            // Otherwise the loop below would read the subscription forever.
            let _ = offers.unsubscribe().await;
        }
        while let Some(message) = calls.next().await {
            dispatcher.take(message);
        }
        dispatcher.begin_all(calls_max).await;
        loop {
            while let Some(upload) = dispatcher.uploads.join_next().await {
                dispatcher.uploaded(upload);
                dispatcher.begin_all(calls_max).await;
            }
            match offers.next().await {
                Some(offer) => dispatcher.offered(offer),
                None => break,
            }
        }
        while !dispatcher.at_work.is_empty() {
            tokio::select! {
                Some(finished) = dispatcher.at_work.join_next_with_id() => dispatcher.end(finished),
                Some(message) = controls.next() => dispatcher.control(&message).await,
            }
        }
        // After this flush, the connection can be dropped without losing a reply.
        let flushed = self.link.flush().await;
        flushed.map_err(|source| ServeError::Flush {
            subject: subject.clone(),
            source,
        })?;
        tracing::info!(subject, "stopped");
        Ok(())
    }

    /// Only one worker has the call, so this joins no queue group.
    async fn subscribe_alone(
        &self,
        calls: &str,
        token: &str,
    ) -> Result<async_nats::Subscriber, ServeError> {
        let subject = format!("{calls}.{token}");
        let subscribed = self.link.client.subscribe(subject.clone()).await;
        subscribed.map_err(|source| ServeError::Subscribe { subject, source })
    }

    pub(crate) async fn subscribe(
        &self,
        subject: String,
    ) -> Result<async_nats::Subscriber, ServeError> {
        let client = &self.link.client;
        let subscribed = client.queue_subscribe(subject.clone(), QUEUE_GROUP.to_owned());
        subscribed
            .await
            .map_err(|source| ServeError::Subscribe { subject, source })
    }
}
