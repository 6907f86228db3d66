//! Waits for events that another service will append, using a short-lived reader for one aggregate.

use contracts::{
    problem::{Code, Problem},
    subject::AggregateId,
};
use host::aggregate::{Aggregate, check_rules_version};
use journal::format_error_chain;
use journal::tail::Scope;

use crate::{call::Call, history::History};

/// The result of a request according to a history, or `None` if there is no result yet.
pub(crate) type Outcome<T> = Option<Result<T, Problem>>;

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
        if let Some(result) = outcome(history) {
            return result;
        }
        let recorded = history.position();
        let pending = || Problem::of(Code::OutcomePending).with_position(recorded.clone());
        let until = self.received + self.intake.outcome_timeout;
        let following = follow(self, history, aggregate, outcome);
        let stopped = self.intake.host.shutdown.cancelled();
        let result = tokio::select! {
            biased;
            // The request is already stored, so shutdown does not wait for its outcome.
            () = stopped => None,
            result = tokio::time::timeout_at(until, following) => result.ok().flatten(),
        };
        result.unwrap_or_else(|| Err(pending()))
    }
}

/// Returns `None` if the aggregate cannot be watched. The request remains stored.
async fn follow<A: Aggregate, T>(
    call: &Call<'_>,
    history: &mut History<A>,
    aggregate: &AggregateId,
    outcome: impl Fn(&History<A>) -> Outcome<T>,
) -> Outcome<T> {
    let _permit = call.intake.waits.acquire().await.ok()?;
    let scope = Scope::Aggregate(aggregate.clone());
    let mut tail = match call.intake.journal().tail(&history.position(), scope).await {
        Ok(tail) => tail,
        Err(error) => {
            tracing::warn!(reason = format_error_chain(&error), %aggregate, "cannot wait for an outcome");
            return None;
        }
    };
    loop {
        let entry = tail.next().await;
        match entry.recorded {
            // This binary cannot interpret decisions made under a newer rules version.
            Ok(recorded) if check_rules_version(&recorded).is_err() => return None,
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
