//! Waits for events that another service will append, using a short-lived reader for one aggregate.

use std::time::Duration;

use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    operations::call::WAIT_MS_MAX,
    problem::{Code, Problem},
    subject::AggregateId,
};
use host::aggregate::{Aggregate, check_rules_version};
use journal::format_error_chain;
use journal::tail::{Scope, Tail};
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::Instant,
};

use crate::{call::Call, history::History};

/// The result of a request according to a history, or `None` if there is no result yet.
pub(crate) type Outcome<T> = Option<Result<T, Problem>>;

/// The reader of one aggregate. Consecutive waits of a request share it, because a long wait can need its own consumer.
#[derive(Default)]
pub(crate) struct Reader<'a> {
    tail: Option<Box<dyn Tail>>,
    /// The reader's slot, and the limit that it counts toward.
    slot: Option<(SemaphorePermit<'a>, &'a Semaphore)>,
}

impl<'a> Reader<'a> {
    /// Takes a slot of `limit`, unless the reader has one. It never waits for a slot while it holds another.
    async fn count_toward(&mut self, limit: &'a Semaphore) -> Option<()> {
        if !self
            .slot
            .as_ref()
            .is_some_and(|(_, held)| std::ptr::eq(*held, limit))
        {
            *self = Self::default();
            self.slot = Some((limit.acquire().await.ok()?, limit));
        }
        Some(())
    }
}

/// Validates the input `waitMs`.
pub(crate) fn parse_wait(wait_ms: Option<u64>) -> Result<Duration, Problem> {
    match wait_ms.unwrap_or(0) {
        ms @ ..=WAIT_MS_MAX => Ok(Duration::from_millis(ms)),
        _ => Err(one_finding(
            "/waitMs",
            INVALID_VALUE,
            format!("must be at most {WAIT_MS_MAX}"),
        )),
    }
}

impl Call<'_> {
    /// Watches the aggregate until `outcome` returns a result or the timeout expires. The history is checked after
    /// each event, so that short-lived states are not missed.
    pub async fn outcome<A, T>(
        &self,
        history: &mut History<A>,
        aggregate: &AggregateId,
        outcome: impl Fn(&History<A>) -> Outcome<T>,
    ) -> Result<T, Problem>
    where
        A: Aggregate,
    {
        let recorded = history.position();
        let until = self.received + self.intake.outcome_timeout;
        let result = self
            .watch(
                &mut Reader::default(),
                history,
                aggregate,
                (&self.intake.waits, until),
                outcome,
            )
            .await;
        result.unwrap_or_else(|| Err(Problem::of(Code::OutcomePending).with_position(recorded)))
    }

    /// Like [`Self::outcome`], with a limit on concurrent waits and a deadline. Returns `None` if there is no result.
    pub async fn watch<'a, A: Aggregate, T>(
        &self,
        reader: &mut Reader<'a>,
        history: &mut History<A>,
        aggregate: &AggregateId,
        (waits, until): (&'a Semaphore, Instant),
        outcome: impl Fn(&History<A>) -> Option<T>,
    ) -> Option<T> {
        if let Some(result) = outcome(history) {
            return Some(result);
        }
        let following = async {
            reader.count_toward(waits).await?;
            if reader.tail.is_none() {
                let scope = Scope::Outcome(aggregate.clone());
                let tail = self.intake.journal().tail(&history.position(), scope).await;
                reader.tail = tail.inspect_err(|error| {
                    tracing::warn!(reason = format_error_chain(error), %aggregate, "cannot wait for an outcome");
                }).ok();
            }
            follow(reader.tail.as_mut()?.as_mut(), history, outcome).await
        };
        tokio::select! {
            biased;
            // The request is already stored, so shutdown does not wait for its outcome.
            () = self.intake.host.shutdown.cancelled() => None,
            result = tokio::time::timeout_at(until, following) => result.ok().flatten(),
        }
    }
}

/// Returns `None` if the aggregate cannot be watched. The request remains stored.
async fn follow<A: Aggregate, T>(
    tail: &mut dyn Tail,
    history: &mut History<A>,
    outcome: impl Fn(&History<A>) -> Option<T>,
) -> Option<T> {
    loop {
        let entry = tail.next().await;
        match entry.recorded {
            // This binary cannot interpret decisions made under a newer rules version.
            Ok(recorded) if check_rules_version(&recorded).is_err() => return None,
            // The request has read or appended this event since its last wait.
            Ok(recorded) if recorded.version() <= history.state().version() => continue,
            Ok(recorded) => history.push(entry.position, recorded),
            Err(error) => {
                let subject = entry.raw.subject;
                tracing::warn!(
                    reason = format_error_chain(&error),
                    subject,
                    "cannot read an event while waiting for an outcome"
                );
                return None;
            }
        }
        if let Some(result) = outcome(history) {
            return Some(result);
        }
    }
}
