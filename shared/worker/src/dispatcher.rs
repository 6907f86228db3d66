//! Decides what happens to each call that a worker receives, and runs its handler.

use std::{collections::HashMap, sync::Arc};

use async_nats::{Message, Subject};
use bytes::Bytes;
use contracts::{cancellation, presence, step_error::StepError};
use tokio::{
    task::{Id, JoinError, JoinSet},
    time::Instant,
};

use crate::{
    answers::{Answers, Next},
    cancellations::{Cancellations, IS_CANCELLED},
    chunks::Channel,
    path_bounds::{self, PATH_BOUNDS},
    questions,
    requester::{self, REQUESTER},
    serve::Limits,
    waiting::{self, Arrival, Waiting},
    wire::{Accepts, Call, Failure, IDEMPOTENCY_KEY, READS_ONLY, Reply, Request, Response, header},
};

/// A large call with its reply subject, or `None` if it did not arrive completely.
type Upload = Option<(Message, Subject)>;

/// The running calls and the cached replies of earlier ones.
pub(crate) struct Dispatcher<H> {
    channel: Arc<Channel>,
    workspace: String,
    handler: Arc<H>,
    answers: Answers,
    pub waiting: Waiting,
    cancellations: Cancellations,
    pub uploads: JoinSet<Upload>,
    /// Each task returns the encoded reply if its call succeeded.
    pub at_work: JoinSet<Option<Bytes>>,
    keys: HashMap<Id, String>,
}

impl<H, A> Dispatcher<H>
where
    H: Fn(Request) -> A + Send + Sync + 'static,
    A: Future<Output = Response> + Send + 'static,
{
    pub fn new(channel: Arc<Channel>, workspace: &str, handler: H, limits: &Limits) -> Self {
        Self {
            channel,
            workspace: workspace.to_owned(),
            handler: Arc::new(handler),
            answers: Answers::new(limits),
            waiting: Waiting::default(),
            cancellations: Cancellations::default(),
            uploads: JoinSet::new(),
            at_work: JoinSet::new(),
            keys: HashMap::new(),
        }
    }

    pub fn take(&mut self, message: Message) {
        if let Some(reply_to) = self.channel.caller(&message, &self.channel.subject) {
            self.waiting.add(message, reply_to);
        }
    }

    /// Handles a cancellation or a probe.
    pub async fn control(&mut self, message: &Message) {
        let is_probe = message.subject.ends_with(presence::SUBJECT_TOKEN);
        let token = if is_probe {
            presence::SUBJECT_TOKEN
        } else {
            cancellation::SUBJECT_TOKEN
        };
        let Some(reply_to) = self
            .channel
            .caller(message, &format!("{}.{token}", self.channel.subject))
        else {
            return;
        };
        let is_confirmed = if is_probe {
            str::from_utf8(&message.payload).is_ok_and(|key| self.cancellations.is_running(key))
        } else {
            serde_json::from_slice(&message.payload)
                .map(|it| self.cancellations.add(it))
                .is_ok()
        };
        if is_confirmed {
            self.channel
                .send(reply_to, Bytes::new(), Accepts::of(message))
                .await;
        }
    }

    /// Starts receiving a large call, unless its key is already known, in which case the body is not needed.
    pub fn offered(&mut self, offer: Message) {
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

    pub fn uploaded(&mut self, upload: Result<Upload, JoinError>) {
        if let Ok(Some((message, reply_to))) = upload {
            self.waiting.add_uploaded(message, reply_to);
        }
    }

    pub async fn begin(&mut self, arrival: Arrival) {
        let Arrival {
            message,
            reply_to,
            start_by,
            was_late,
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
            Next::Act if self.cancellations.covers(&call) => {
                self.answers.forget(&call.idempotency_key);
                let failure = Failure::permanent(
                    StepError::CalledOff.as_str(),
                    "the call was cancelled before it started",
                );
                answer(&channel, reply_to, Reply::Error(failure).into(), accepts).await;
            }
            Next::Act if Instant::now() >= start_by => {
                self.answers.forget(&call.idempotency_key);
                answer(&channel, reply_to, waiting::not_started(was_late), accepts).await;
            }
            Next::Act => {
                let key = call.idempotency_key.clone();
                let reads_only = header(message, READS_ONLY).and_then(|it| it.parse().ok());
                let is_cancelled = self.cancellations.start(&call);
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
                let work = IS_CANCELLED.scope(is_cancelled, work);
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
    pub async fn begin_all(&mut self, calls_max: usize) {
        while !self.waiting.is_empty() {
            let has_room = self.at_work.len() < calls_max;
            tokio::select! {
                biased;
                Some(finished) = self.at_work.join_next_with_id() => self.end(finished),
                Some(arrival) = self.waiting.next(has_room) => self.begin(arrival).await,
            }
        }
    }

    pub fn end(&mut self, finished: Result<(Id, Option<Bytes>), JoinError>) {
        let (id, answer) = match finished {
            Ok((id, answer)) => (id, answer),
            Err(error) => {
                // The call gets no reply. Its caller times out, which correctly leaves the outcome unknown.
                tracing::error!(%error, "a call handler terminated unexpectedly");
                (error.id(), None)
            }
        };
        if let Some(key) = self.keys.remove(&id) {
            self.cancellations.finish(&key);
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
