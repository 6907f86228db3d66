//! The request to a worker. It is resent with the same idempotency key until the attempt times out.
//!
//! * If the worker replies that it is still working, the request is resent after one second.
//! * If this process or a worker for the skill lost its connection, the reply may have been lost. The request is
//!   then resent immediately, provided that the call is repeatable.
//!
//! Another worker can receive any of these requests and start the effect, so each one is [checked](super::recheck).
//!
//! A successful reply to any of the requests counts, because one key identifies one effect.

use std::{future::pending, pin::pin, time::Duration};

use contracts::{
    cancellation::SENT_AT_HEADER,
    canonical::decimal,
    events::executor::EffectOutcome,
    hold::START_WINDOW,
    manifest::{ActionDefinition, Effect},
    path_bounds::{self, PathBounds},
    requester::REQUESTER_HEADER,
    step_error::StepError,
};
use domain::execution::attempt_outcome::Failure;
use futures::{StreamExt as _, stream::FuturesUnordered};
use journal::request::{Request, RequestError, skill_subject};
use serde_json::json;
use telemetry::trace::span;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::{
    Call, CallSuccess, ReplyStatus, broker_unavailable,
    chunks::{ExchangeError, exchange},
    recheck::Resend,
    unreadable_reply,
};

/// The polling interval for a worker that is still working.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The options for sending a request.
#[derive(Debug, Clone, Copy)]
struct SendOptions {
    /// True if the request uses a dedicated connection.
    dedicated_connection: bool,
    prior_requests: PriorRequests,
    /// Set for every request but the first.
    resend: Option<Resend>,
}

/// Earlier requests in this attempt, any of which may have caused the worker to start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PriorRequests {
    NotSent,
    /// The attempt was taken over, and its previous owner may have sent a request.
    ByPreviousOwner,
    /// This process has sent a request.
    ByThisProcess,
    /// This process has sent a request, and the reply may have been lost.
    ReplyLost,
}

impl Call {
    /// Calls the worker until it returns a result or the attempt times out.
    ///
    /// A worker may still be handling another process's call. It is then polled with the same key, which counts as
    /// neither a failure nor a new attempt.
    pub(super) async fn call(&self, name: &str) -> Result<CallSuccess, Failure> {
        // Use monotonic time, so that the timeout is unaffected by clock changes.
        let remaining = self.started.timeout_at.since_ms(self.host.ambient.now());
        let remaining = Duration::from_millis(remaining.min(self.step.timeout_ms));
        let until = Instant::now() + remaining;
        let mut options = SendOptions {
            // A call that must not be sent twice always uses a dedicated connection, so that a malformed reply to
            // another call cannot close its connection.
            dedicated_connection: self.step.ask_before_repeat || self.is_limited,
            resend: None,
            prior_requests: if self.started.takeover {
                PriorRequests::ByPreviousOwner
            } else {
                PriorRequests::NotSent
            },
        };
        let mut requests = FuturesUnordered::new();
        requests.push(self.send_request(name, until, options, Duration::ZERO));
        let mut lost = pin!(self.wait_for_lost_reply(name, Instant::now()));
        let mut lost_worker = pin!(self.wait_for_lost_worker(name));
        loop {
            tokio::select! {
                biased;
                Some(result) = requests.next() => {
                    let after = match result.map_err(|failure| self.adjust_failure(failure, options.prior_requests))? {
                        ReplyStatus::Succeeded(done) => return Ok(done),
                        ReplyStatus::InProgress => {
                            options.resend = Some(Resend::Poll);
                            POLL_INTERVAL
                        }
                        ReplyStatus::NotResent => {
                            if options.resend != Some(Resend::Poll) {
                                options.resend = Some(Resend::Delayed);
                            }
                            POLL_INTERVAL
                        }
                        // A malformed reply to another call may have closed the shared connection, so resend on a
                        // dedicated one.
                        ReplyStatus::ConnectionClosed => {
                            options.dedicated_connection = true;
                            options.resend = options.resend.or(Some(Resend::Poll));
                            Duration::ZERO
                        }
                    };
                    if options.prior_requests != PriorRequests::ReplyLost {
                        options.prior_requests = PriorRequests::ByThisProcess;
                    }
                    requests.push(self.send_request(name, until, options, after));
                }
                failure = &mut lost_worker => return Err(failure),
                () = &mut lost => {
                    tracing::info!(
                        step = %self.started.step_id, attempt = self.started.attempt,
                        "resending the request if it is still allowed: the reply may have been lost when a connection closed"
                    );
                    options.prior_requests = PriorRequests::ReplyLost;
                    options.resend = Some(Resend::AtOnce);
                    requests.push(self.send_request(name, until, options, Duration::ZERO));
                    lost.set(self.wait_for_lost_reply(name, Instant::now()));
                }
            }
        }
    }

    /// Marks the outcome as unknown if an earlier reply was lost. That request may have succeeded, and the tool may
    /// have rejected the repeated request for exactly that reason.
    fn adjust_failure(&self, failure: Failure, prior_requests: PriorRequests) -> Failure {
        if prior_requests != PriorRequests::ReplyLost || self.is_read_only() {
            return failure;
        }
        // The tool's error says nothing about the earlier request.
        let is_reported =
            StepError::parse(&failure.code).is_some_and(StepError::is_reported_by_tool);
        Failure {
            code: if is_reported {
                StepError::CallLost.as_str().to_owned()
            } else {
                failure.code
            },
            outcome: EffectOutcome::Unknown,
            unsent: false,
            ..failure
        }
    }

    /// Waits until the reply may have been lost. Waits forever if the call must not be repeated. `since` must precede the
    /// request, which can reach a worker before this is first polled.
    async fn wait_for_lost_reply(&self, name: &str, since: Instant) {
        if !self.may_repeat || self.is_limited {
            return pending().await;
        }
        let subject = skill_subject(&self.workspace, name);
        self.host.journal.response_lost(&subject, since).await;
    }

    /// Sends one request, after a delay of `after`.
    async fn send_request(
        &self,
        name: &str,
        until: Instant,
        options: SendOptions,
        after: Duration,
    ) -> Result<ReplyStatus, Failure> {
        if !after.is_zero() {
            // Even a zero-length sleep can take up to a millisecond.
            sleep_until((Instant::now() + after).min(until)).await;
        }
        let is_allowed = match options.resend {
            Some(resend) => timeout_at(until, self.may_resend(resend))
                .await
                .unwrap_or(false),
            None => true,
        };
        if until <= Instant::now() {
            return Err(Failure::timed_out());
        }
        if !is_allowed {
            tracing::debug!(step = %self.started.step_id, "the call may not be resent");
            return Ok(ReplyStatus::NotResent);
        }
        let sent_at = Instant::now();
        let result = self.send_once(name, until, options).await;
        // The call was not late, so the worker's clock is ahead. It accepts one that follows its reply at once.
        let is_late = result
            .as_ref()
            .is_err_and(|it| it.code == StepError::CallLate.as_str());
        if is_late && sent_at.elapsed() < START_WINDOW && self.may_resend(Resend::AtOnce).await {
            return self.send_once(name, until, options).await;
        }
        result
    }

    async fn send_once(
        &self,
        name: &str,
        until: Instant,
        options: SendOptions,
    ) -> Result<ReplyStatus, Failure> {
        let before = options.prior_requests;
        let timeout = until.saturating_duration_since(Instant::now());
        let request = self.request(name, timeout, options.dedicated_connection);
        let was_sent = before != PriorRequests::NotSent;
        match exchange(self.host.journal.as_ref(), request).await {
            Ok(reply) => self
                .final_reply(name, reply, until)
                .await
                .map_err(|failure| {
                    if failure.unsent {
                        unsent_failure(failure, before)
                    } else {
                        failure
                    }
                }),
            Err(ExchangeError::Request(error)) => interpret_no_reply(error, options),
            Err(ExchangeError::Reply(failure)) => Err(failure),
            Err(ExchangeError::NotDelivered(failure)) => Err(Failure {
                outcome: if was_sent {
                    EffectOutcome::Unknown
                } else {
                    EffectOutcome::NotDone
                },
                ..failure
            }),
        }
    }

    /// Returns whether the action is declared read-only in both the step's pinned version and the current version.
    fn is_read_only(&self) -> bool {
        let workspace = &self.workspace;
        let pin = &self.step.uses;
        let name = &self.step.action;
        let is_read = |action: &ActionDefinition| action.effect == Effect::Read;
        let pinned = self.catalogue.action(workspace, pin, name);
        let current = self.catalogue.successor(workspace, pin, name);
        pinned.is_some_and(|(_, action)| is_read(action)) && current.is_none_or(is_read)
    }

    fn request(&self, name: &str, timeout: Duration, dedicated_connection: bool) -> Request {
        let body = json!({
            "workspace": self.workspace,
            "executionId": self.started.execution_id,
            "runId": self.started.run_id,
            "stepId": self.started.step_id,
            "skill": self.step.uses.key,
            "version": self.step.uses.version,
            "action": self.step.action,
            "attempt": self.started.attempt,
            "idempotencyKey": self.started.idempotency_key,
            "deadline": self.started.timeout_at,
            "inputs": self.inputs,
        });
        let mut headers = vec![
            (
                "Idempotency-Key".to_owned(),
                self.started.idempotency_key.to_string(),
            ),
            ("Cp-Attempt".to_owned(), self.started.attempt.to_string()),
            (
                "Cp-Execution".to_owned(),
                self.started.execution_id.to_string(),
            ),
            ("Cp-Step".to_owned(), self.started.step_id.to_string()),
            (
                "Cp-Accepts".to_owned(),
                "native, chunks, questions".to_owned(),
            ),
            ("Cp-Token".to_owned(), self.token.clone()),
            (
                SENT_AT_HEADER.to_owned(),
                self.host.ambient.now().as_millis().to_string(),
            ),
            (
                REQUESTER_HEADER.to_owned(),
                json!(self.requester).to_string(),
            ),
            ("Cp-Reads-Only".to_owned(), self.is_read_only().to_string()),
        ];
        let policy = self.catalogue.active_policy(&self.workspace);
        let bounds = policy
            .and_then(|it| PathBounds::of(&it.bundle, &self.step.uses.key, &self.step.action));
        headers.extend(bounds.map(|it| (path_bounds::HEADER.to_owned(), it.to_header())));
        let own = self.context().as_ref().map(span::traceparent);
        let traceparent = own.or_else(|| self.traceparent.clone());
        headers.extend(traceparent.map(|value| ("traceparent".to_owned(), value)));
        let tracestate = self.tracestate.clone();
        headers.extend(tracestate.map(|value| ("tracestate".to_owned(), value)));
        Request {
            subject: skill_subject(&self.workspace, name),
            headers,
            payload: decimal::untag_bytes(body.to_string().into_bytes()).into(),
            timeout,
            dedicated_connection,
        }
    }
}

/// Returns the failure for a request that did not reach a worker or tool. An earlier request may have reached one.
fn unsent_failure(failure: Failure, prior_requests: PriorRequests) -> Failure {
    Failure {
        outcome: if prior_requests == PriorRequests::NotSent {
            EffectOutcome::NotDone
        } else {
            EffectOutcome::Unknown
        },
        unsent: matches!(
            prior_requests,
            PriorRequests::NotSent | PriorRequests::ByPreviousOwner
        ),
        ..failure
    }
}

/// Interprets a request that received no reply.
fn interpret_no_reply(error: RequestError, options: SendOptions) -> Result<ReplyStatus, Failure> {
    let before = options.prior_requests;
    let was_sent = before != PriorRequests::NotSent;
    match error {
        // After a connection loss, the workers are also reconnecting and one of them may still be handling the
        // call, so keep polling.
        RequestError::NoResponders { .. }
        | RequestError::NotConnected { .. }
        | RequestError::Unavailable(_)
            if before == PriorRequests::ReplyLost =>
        {
            Ok(ReplyStatus::NotResent)
        }
        RequestError::NoResponders { subject } => {
            let message = format!("no worker is connected for `{subject}`");
            let failure = Failure::of(StepError::NoWorker, &message);
            Err(unsent_failure(failure, before))
        }
        // Treat this like a worker that is still working.
        RequestError::NotConnected { .. } if was_sent => Ok(ReplyStatus::InProgress),
        error @ RequestError::NotConnected { .. } => {
            Err(broker_unavailable(&error, EffectOutcome::NotDone))
        }
        RequestError::Timeout { .. } => Err(Failure::timed_out()),
        RequestError::ConnectionClosed { .. } if options.dedicated_connection => {
            Err(unreadable_reply())
        }
        RequestError::ConnectionClosed { .. } => Ok(ReplyStatus::ConnectionClosed),
        error @ RequestError::Unavailable(_) => {
            Err(broker_unavailable(&error, EffectOutcome::Unknown))
        }
    }
}
