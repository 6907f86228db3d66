//! The request to a worker. It is repeated under the same idempotency key until the attempt's time is over.
//!
//! * If the worker answers that it is still working, it is asked again after a second.
//! * If this process lost its connection, or a connection was lost that serves the skill, the
//!   answer may be lost too. The call is then repeated at once, if it may be repeated and this
//!   process still owns the attempt.
//!
//! Any success counts, whichever request it belongs to, because one key stands for one effect.

use std::{future::pending, pin::pin, time::Duration};

use contracts::{
    canonical::decimal,
    events::executor::EffectOutcome,
    manifest::{ActionDefinition, Effect},
    subject::AggregateId,
};
use domain::execution::{Execution, Step, ending::Failure};
use futures::{StreamExt as _, stream::FuturesUnordered};
use host::aggregate;
use journal::request::{Request, RequestError, skill_subject};
use serde_json::json;
use telemetry::trace::span;
use tokio::time::{Instant, sleep, sleep_until};

use super::{
    Answered, Call, Done,
    chunks::{ExchangeError, exchange},
    reply::read,
    unreachable, unreadable,
};

/// The delay before a worker that is still working is asked again.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// The conditions of a request.
#[derive(Debug, Clone, Copy)]
struct How {
    /// True if the request uses a connection of its own.
    apart: bool,
    before: Before,
}

/// Earlier requests of this attempt. The worker may already have begun because of one of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Before {
    Never,
    /// The attempt was taken over, and its former owner may have sent a request.
    ByOthers,
    /// This process has sent a request.
    Here,
    /// This process has sent a request, and the answer may have been lost.
    Unanswered,
}

impl Call {
    /// Asks the worker until there is an answer or the attempt's time is over.
    ///
    /// A worker may still be working on the call of another process. It is then asked again under
    /// the same key, which counts neither as a failure nor as a new attempt.
    pub(super) async fn call(&self, name: &str) -> Result<Done, Failure> {
        // The limit holds even if the clock is changed in the meantime.
        let left = self.started.timeout_at.since_ms(self.ambient.now());
        let left = Duration::from_millis(left.min(self.step.timeout_ms));
        let until = Instant::now() + left;
        let mut how = How {
            // A call that must not be sent twice has a connection of its own from the start, so
            // that no other answer can break it.
            apart: self.step.ask_before_repeat,
            before: if self.started.takeover {
                Before::ByOthers
            } else {
                Before::Never
            },
        };
        let mut asked = FuturesUnordered::new();
        asked.push(self.ask(name, until, how, Duration::ZERO));
        let mut lost = pin!(self.answer_lost(name));
        loop {
            tokio::select! {
                biased;
                Some(answered) = asked.next() => {
                    let after = match answered.map_err(|failure| self.failed(failure, how.before))? {
                        Answered::Done(done) => return Ok(done),
                        Answered::InProgress => ASK_AGAIN_AFTER,
                        // The answer to another call may have ended the connection.
                        Answered::Ended => {
                            how.apart = true;
                            Duration::ZERO
                        }
                    };
                    if how.before != Before::Unanswered {
                        how.before = Before::Here;
                    }
                    asked.push(self.ask(name, until, how, after));
                }
                () = &mut lost => {
                    tracing::info!(
                        step = %self.started.step_id, attempt = self.started.attempt,
                        "asks again: the answer may have been lost with a connection"
                    );
                    how.before = Before::Unanswered;
                    asked.push(self.ask(name, until, how, Duration::ZERO));
                    lost.set(self.answer_lost(name));
                }
            }
        }
    }

    /// After a lost answer, an error proves nothing: the request whose answer was lost may have succeeded, and
    /// a tool may reject the repetition for that very reason.
    fn failed(&self, failure: Failure, before: Before) -> Failure {
        if before != Before::Unanswered || self.reads_only() {
            return failure;
        }
        Failure {
            outcome: EffectOutcome::Unknown,
            unsent: false,
            ..failure
        }
    }

    /// Waits until the answer may have been lost and the call may be sent again. Waits for ever if
    /// it must not be repeated.
    async fn answer_lost(&self, name: &str) {
        if !self.may_repeat {
            return pending().await;
        }
        let subject = skill_subject(&self.workspace, name);
        self.journal.answer_lost(&subject).await;
        if !self.is_under_way().await {
            pending::<()>().await;
        }
    }

    /// Returns `true` if this attempt is still the current one, according to the leader. No further
    /// request is sent for an attempt that another process has taken over, nor for a run that was stopped.
    async fn is_under_way(&self) -> bool {
        let id = self.started.execution_id;
        let aggregate = AggregateId::execution(self.workspace.clone(), id);
        loop {
            let journal = self.journal.as_ref();
            let Ok(execution) = aggregate::confirmed::<Execution>(journal, &aggregate).await else {
                sleep(ASK_AGAIN_AFTER).await;
                continue;
            };
            let known = execution.known().filter(|known| known.stop.is_none());
            let run = known.and_then(|known| known.run());
            let step = run.and_then(|run| run.steps.get(&self.started.step_id));
            let attempt = step.and_then(Step::attempt);
            return attempt.is_some_and(|attempt| attempt.number == self.started.attempt);
        }
    }

    /// Sends one request, after a delay of `after`.
    async fn ask(
        &self,
        name: &str,
        until: Instant,
        how: How,
        after: Duration,
    ) -> Result<Answered, Failure> {
        if !after.is_zero() {
            // Even a sleep of zero length can take up to a millisecond.
            sleep_until((Instant::now() + after).min(until)).await;
        }
        let How { apart, before } = how;
        let timeout = until.saturating_duration_since(Instant::now());
        if timeout.is_zero() {
            return Err(Failure::timed_out());
        }
        let request = self.request(name, timeout, apart);
        let asked = before != Before::Never;
        match exchange(self.journal.as_ref(), request).await {
            Ok(reply) => read(&reply).map_err(|failure| {
                if failure.unsent {
                    unsent(failure, before)
                } else {
                    failure
                }
            }),
            Err(ExchangeError::Request(error)) => unanswered(error, how),
            Err(ExchangeError::Reply(failure)) => Err(failure),
            Err(ExchangeError::NotDelivered(failure)) => Err(Failure {
                outcome: if asked {
                    EffectOutcome::Unknown
                } else {
                    EffectOutcome::NotDone
                },
                ..failure
            }),
        }
    }

    /// Returns whether the action is declared as a read, in the step's version and in the current one.
    fn reads_only(&self) -> bool {
        let (workspace, pin, name) = (&self.workspace, &self.step.uses, &self.step.action);
        let is_read = |action: &ActionDefinition| action.effect == Effect::Read;
        let pinned = self.catalogue.action(workspace, pin, name);
        let current = self.catalogue.successor(workspace, pin, name);
        pinned.is_some_and(|(_, action)| is_read(action)) && current.is_none_or(is_read)
    }

    fn request(&self, name: &str, timeout: Duration, apart: bool) -> Request {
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
            ("Cp-Accepts".to_owned(), "native, chunks".to_owned()),
            ("Cp-Token".to_owned(), self.token.clone()),
            ("Cp-Reads-Only".to_owned(), self.reads_only().to_string()),
        ];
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
            apart,
        }
    }
}

/// The failure of a request that reached no worker or no tool. An earlier request may have reached one.
fn unsent(failure: Failure, before: Before) -> Failure {
    Failure {
        outcome: if before == Before::Never {
            EffectOutcome::NotDone
        } else {
            EffectOutcome::Unknown
        },
        unsent: matches!(before, Before::Never | Before::ByOthers),
        ..failure
    }
}

/// The meaning of a request that got no reply.
fn unanswered(error: RequestError, How { apart, before }: How) -> Result<Answered, Failure> {
    let asked = before != Before::Never;
    match error {
        // After a lost connection the workers are reconnecting too, and one of them may still
        // be working on the call.
        RequestError::NoResponders { .. }
        | RequestError::NotConnected { .. }
        | RequestError::Unavailable(_)
            if before == Before::Unanswered =>
        {
            Ok(Answered::InProgress)
        }
        RequestError::NoResponders { subject } => {
            let message = format!("no worker serves `{subject}`");
            let failure = Failure {
                retryable: true,
                ..Failure::permanent("NO_WORKER", &message, EffectOutcome::NotDone)
            };
            Err(unsent(failure, before))
        }
        // The case is the same as for a worker that is still working.
        RequestError::NotConnected { .. } if asked => Ok(Answered::InProgress),
        error @ RequestError::NotConnected { .. } => {
            Err(unreachable(&error, EffectOutcome::NotDone))
        }
        RequestError::Timeout { .. } => Err(Failure::timed_out()),
        RequestError::Ended { .. } if apart => Err(unreadable()),
        RequestError::Ended { .. } => Ok(Answered::Ended),
        error @ RequestError::Unavailable(_) => Err(unreachable(&error, EffectOutcome::Unknown)),
    }
}
