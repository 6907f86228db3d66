//! The main loop of a worker.

use std::{collections::HashMap, future::Future, pin::pin, sync::Arc};

use async_nats::{Message, Subject};
use bytes::Bytes;
use contracts::step_error::StepError;
use futures::{FutureExt as _, StreamExt as _};
use serde_json::Value;
use tokio::{
    task::{Id, JoinError, JoinSet},
    time::Instant,
};

use crate::{
    answers::{Answers, Next},
    chunks::Channel,
    link::{Link, Tls, Unanswered},
    path_bounds::{self, PATH_BOUNDS},
    questions,
    requester::{self, REQUESTER},
    waiting::{self, Arrival, Waiting},
    wire::{Accepts, Call, Failure, IDEMPOTENCY_KEY, READS_ONLY, Reply, Request, Response, header},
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
    /// skills and to reply.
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
        let link = Link::open(url, user, password, tls).await;
        let link = link.map_err(|source| ConnectError {
            url: url.to_owned(),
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
        let mut calls = self.subscribe(subject.clone()).await?;
        if let Err(error) = self.link.flush().await {
            // Keep serving, because the client resubscribes as soon as it reconnects.
            tracing::warn!(subject, %error, "the subscription is not confirmed yet, so calls may not arrive");
        }
        tracing::info!(subject, "serving");

        let mut dispatcher = Bench {
            channel,
            workspace: workspace.to_owned(),
            handler: Arc::new(handler),
            answers: Answers::new(&self.limits),
            waiting: Waiting::default(),
            uploads: JoinSet::new(),
            at_work: JoinSet::new(),
            keys: HashMap::new(),
        };
        let calls_max = self.limits.calls_max;
        let mut shutdown = pin!(shutdown);
        loop {
            let has_room = dispatcher.at_work.len() < calls_max;
            let may_upload = dispatcher.uploads.len() < UPLOADS_MAX;
            tokio::select! {
                biased;
                () = &mut shutdown => break,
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
        while let Some(finished) = dispatcher.at_work.join_next_with_id().await {
            dispatcher.end(finished);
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

/// A large call with its reply subject, or `None` if it did not arrive completely.
type Upload = Option<(Message, Subject)>;

/// The running calls and the cached replies of earlier ones.
struct Bench<H> {
    channel: Arc<Channel>,
    workspace: String,
    handler: Arc<H>,
    answers: Answers,
    waiting: Waiting,
    uploads: JoinSet<Upload>,
    /// Each task returns the encoded reply if its call succeeded.
    at_work: JoinSet<Option<Bytes>>,
    keys: HashMap<Id, String>,
}

impl<H, A> Bench<H>
where
    H: Fn(Request) -> A + Send + Sync + 'static,
    A: Future<Output = Response> + Send + 'static,
{
    fn take(&mut self, message: Message) {
        if let Some(reply_to) = self.channel.caller(&message, &self.channel.subject) {
            self.waiting.add(message, reply_to);
        }
    }

    /// Starts receiving a large call, unless its key is already known, in which case the body is not needed.
    fn offered(&mut self, offer: Message) {
        let Some(reply_to) = self.channel.caller(&offer, &self.channel.offers()) else {
            return;
        };
        let channel = Arc::clone(&self.channel);
        let accepts = Accepts::of(&offer);
        let known = header(&offer, IDEMPOTENCY_KEY).and_then(|key| self.answers.known(key));
        self.uploads.spawn(async move {
            match known {
                Some(Next::Repeat(bytes)) => channel.send(reply_to, bytes, accepts).await,
                Some(Next::SayInProgress) => {
                    answer(&channel, reply_to, Reply::InProgress(true).into(), accepts).await;
                }
                Some(Next::Act) | None => match channel.receive(offer, reply_to).await {
                    Ok(call) => return Some(call),
                    Err(error) => tracing::warn!(%error, "failed to receive a large call"),
                },
            }
            None
        });
    }

    fn uploaded(&mut self, upload: Result<Upload, JoinError>) {
        if let Ok(Some((message, reply_to))) = upload {
            self.waiting.add(message, reply_to);
        }
    }

    async fn begin(&mut self, arrival: Arrival) {
        let Arrival {
            message,
            reply_to,
            start_by,
        } = arrival;
        let message = &message;
        let accepts = Accepts::of(message);
        let channel = Arc::clone(&self.channel);
        let call = match Call::read(message, &self.workspace) {
            Ok(call) => call,
            Err(error) => {
                tracing::warn!(subject = %message.subject, %error, "refused");
                let failure = Failure::of(StepError::InvalidRequest, error.to_string());
                answer(&channel, reply_to, Reply::Error(failure).into(), accepts).await;
                return;
            }
        };
        match self.answers.begin(&call.idempotency_key) {
            Next::Act if call.is_overdue() => {
                // Send no reply, because any reply could be wrong: an earlier call with this key may have produced
                // the effect.
                let Call {
                    idempotency_key,
                    deadline,
                    ..
                } = &call;
                tracing::warn!(
                    key = idempotency_key,
                    deadline,
                    "skipping a call whose deadline has passed: the caller has stopped waiting, or this \
                     machine's clock is ahead"
                );
                self.answers.forget(idempotency_key);
            }
            Next::Act if Instant::now() >= start_by => {
                self.answers.forget(&call.idempotency_key);
                answer(&channel, reply_to, waiting::busy(), accepts).await;
            }
            Next::Act => {
                let key = call.idempotency_key.clone();
                let reads_only = header(message, READS_ONLY).and_then(|it| it.parse().ok());
                let request = Request { call, reads_only };
                let work = work(
                    channel,
                    Arc::clone(&self.handler),
                    request,
                    reply_to,
                    accepts,
                );
                let work = REQUESTER.scope(requester::read(message), work);
                let work = PATH_BOUNDS.scope(path_bounds::read(message), work);
                let work = waiting::with_start_by(start_by, work);
                self.keys.insert(self.at_work.spawn(work).id(), key);
            }
            Next::SayInProgress => {
                answer(&channel, reply_to, Reply::InProgress(true).into(), accepts).await;
            }
            Next::Repeat(bytes) => {
                // A chunked transfer must not block the loop.
                self.at_work.spawn(async move {
                    channel.send(reply_to, bytes, accepts).await;
                    None
                });
            }
        }
    }

    /// Starts or returns every waiting call.
    async fn begin_all(&mut self, calls_max: usize) {
        while !self.waiting.is_empty() {
            let has_room = self.at_work.len() < calls_max;
            tokio::select! {
                biased;
                Some(finished) = self.at_work.join_next_with_id() => self.end(finished),
                Some(arrival) = self.waiting.next(has_room) => self.begin(arrival).await,
            }
        }
    }

    fn end(&mut self, finished: Result<(Id, Option<Bytes>), JoinError>) {
        let (id, answer) = match finished {
            Ok((id, answer)) => (id, answer),
            Err(error) => {
                // The call gets no reply. Its caller times out, which correctly leaves the outcome unknown.
                tracing::error!(%error, "a call handler terminated unexpectedly");
                (error.id(), None)
            }
        };
        if let Some(key) = self.keys.remove(&id) {
            match answer {
                Some(answer) => self.answers.succeeded(key, answer),
                None => self.answers.forget(&key),
            }
        }
    }
}

/// Runs the handler and replies to the call. Returns the encoded reply for caching, unless it is a failure.
async fn work<H, A>(
    channel: Arc<Channel>,
    handler: Arc<H>,
    request: Request,
    mut reply_to: Subject,
    accepts: Accepts,
) -> Option<Bytes>
where
    H: Fn(Request) -> A,
    A: Future<Output = Response>,
{
    let call = &request.call;
    let key = call.idempotency_key.clone();
    let action = format!("{}/{}", call.skill, call.action);
    let attempt = call.attempt;
    let handling = Box::pin(handler(request));
    let response = if accepts.questions {
        questions::relay(&channel, &mut reply_to, handling).await
    } else {
        handling.await
    };
    let (code, is_failure) = match &response.reply {
        Reply::Output(_) => ("ok", false),
        Reply::Accepted(_) => ("accepted", false),
        Reply::InProgress(_) => ("in progress", true),
        Reply::Error(failure) => (failure.code.as_str(), true),
    };
    tracing::info!(action, key, attempt, code, "answered");
    let encoded = answer(&channel, reply_to, response, accepts).await;
    if is_failure { None } else { encoded }
}

async fn answer(
    channel: &Channel,
    reply_to: Subject,
    response: Response,
    accepts: Accepts,
) -> Option<Bytes> {
    let encoded = if accepts.native {
        response.encode()
    } else {
        response.reply.encode()
    };
    drop(response);
    match encoded {
        Ok(bytes) => {
            channel.send(reply_to, bytes.clone(), accepts).await;
            Some(bytes)
        }
        Err(error) => {
            tracing::error!(%error, "failed to serialize a reply as JSON");
            None
        }
    }
}
