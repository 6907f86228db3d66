//! Shares the control plane between workspaces and principals. A rejected request stores nothing, so the caller can
//! retry it.
//!
//! * [`file`]: the configured quotas
//! * [`key`]: whose quota a request counts against
//! * [`rate`]: request-rate quotas
//! * [`pacing`]: slows a flooding workspace while another one is active
//! * [`backlog`]: limits on the executions that are waiting to start
//! * [`ledger`]: attributes the backlog to workspaces and principals
//! * [`sharing`]: adds the counts of the other replicas

mod backlog;
mod file;
mod key;
mod ledger;
mod pacing;
mod rate;
pub(crate) mod sharing;

use std::{
    path::PathBuf,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use auth::principals::Principal;
use contracts::{plan::Start, problem::Problem, registry::OperationName, subject::AggregateId};
use edge::http::admission::Lane;
use host::process::Host;
use serde_json::{Map, Value};
use tokio::time::{Instant, sleep_until};

use self::{
    backlog::Backlog,
    file::{Applicable, QuotaFile},
    key::Key,
    ledger::Entry,
    pacing::Pacer,
    rate::Rates,
    sharing::{Pending, Usage},
};

/// The number of steps, or of bytes in a draft, that count as one submission toward the flood rate. An execution's cost
/// grows with both.
const STEPS_PER_SUBMISSION: usize = 5;
const BYTES_PER_SUBMISSION: usize = 16 * 1024;

/// How long a paced workspace's rejections are delayed. A client that retries at once would otherwise use the CPU time
/// that pacing has freed.
const REJECTION_DELAY: Duration = Duration::from_secs(1);

pub(crate) struct Quotas {
    file: QuotaFile,
    rates: Mutex<Rates>,
    pacer: Mutex<Pacer>,
    backlog: Backlog,
    pending: Pending,
}

/// An execution that is about to be created.
pub(crate) struct NewExecution<'a> {
    pub aggregate: &'a AggregateId,
    pub draft: Option<&'a Map<String, Value>>,
    pub start: Start,
}

/// Returns the lane of a command. Quotas apply only to commands that add work or data.
pub(crate) fn lane(operation: OperationName) -> Lane {
    let adds_work = matches!(
        operation,
        OperationName::IntentSubmit
            | OperationName::CallAuthorize
            | OperationName::PlanCompile
            | OperationName::PlanVerify
            | OperationName::ExecutionStart
            | OperationName::ExecutionRetry
            | OperationName::ExecutionRetryMany
            | OperationName::ExecutionSignal
            | OperationName::ExecutionComment
            | OperationName::SkillInstall
            | OperationName::ScheduleCreate
            | OperationName::NoticeSet
            | OperationName::NoticeTest
    );
    if adds_work {
        Lane::Ordinary
    } else {
        Lane::Control
    }
}

impl Quotas {
    /// Creates the default quotas.
    pub fn new(waiting_max: u64) -> Self {
        Self {
            file: QuotaFile::absent(),
            rates: Mutex::default(),
            pacer: Mutex::default(),
            backlog: Backlog::new(waiting_max),
            pending: Pending::default(),
        }
    }

    /// Reloads the file if it has changed.
    pub fn check_file(&self) {
        self.file.check();
    }

    /// Creates the quotas from the file at `path`, if there is one.
    pub fn load(waiting_max: u64, path: Option<PathBuf>) -> anyhow::Result<Self> {
        let mut quotas = Self::new(waiting_max);
        if let Some(path) = path {
            quotas.file = QuotaFile::load(path)?;
        }
        Ok(quotas)
    }

    /// Counts a command toward the rate quotas. Intents are counted by [`Self::admit_execution`] instead, so that
    /// every transport counts them alike and a resubmission is free.
    pub fn admit_command(
        &self,
        caller: &Principal,
        operation: OperationName,
    ) -> Result<(), Problem> {
        if matches!(
            operation,
            OperationName::IntentSubmit | OperationName::CallAuthorize
        ) || lane(operation) == Lane::Control
        {
            return Ok(());
        }
        let key = Key::of(caller);
        self.admit_request(&key, &self.file.applicable(&key))
    }

    fn admit_request(&self, key: &Key, quotas: &Applicable) -> Result<(), Problem> {
        lock(&self.rates).admit(key, quotas, Instant::now())?;
        let rates = [quotas.principal, quotas.workspace].map(|it| it.requests_per_second);
        if rates.iter().any(Option::is_some) {
            self.pending.add(key, Usage::Request);
        }
        Ok(())
    }

    /// Admits an execution that does not exist yet. Waits if the workspace is being paced.
    pub async fn admit_execution(
        &self,
        host: &Host,
        caller: &Principal,
        execution: NewExecution<'_>,
    ) -> Result<(), Problem> {
        let key = Key::of(caller);
        let quotas = self.file.applicable(&key);
        self.admit_request(&key, &quotas)?;
        let weight = execution.draft.map_or(1, weight);
        self.pace(host, &key, &quotas, weight).await?;
        let is_shared = lock(&self.pacer).is_shared(&key.workspace, Instant::now());
        self.backlog.refresh(host.journal.as_ref()).await;
        let entry = self.backlog.admit(key, &quotas, is_shared, &execution)?;
        let usage = Usage::Execution {
            aggregate: entry.aggregate.prefix().to_owned(),
            start: entry.start,
            is_reserved: entry.is_reserved,
        };
        self.pending.add(&entry.key, usage);
        Ok(())
    }

    /// Counts what another replica has admitted.
    async fn count_elsewhere(&self, host: &Host, report: Vec<(Key, Usage)>) {
        // Otherwise, the ledger of a replica without requests would only grow.
        if report
            .iter()
            .any(|it| matches!(it.1, Usage::Execution { .. }))
        {
            self.backlog.refresh(host.journal.as_ref()).await;
        }
        let now = Instant::now();
        for (key, usage) in report {
            let quotas = self.file.applicable(&key);
            match usage {
                Usage::Request => lock(&self.rates).charge(&key, &quotas, now),
                Usage::Submission {
                    weight,
                    is_admitted,
                } => {
                    let cost = pacing::cost(quotas.flood_rate, weight);
                    lock(&self.pacer).observe(&key.workspace, cost, is_admitted, now);
                }
                Usage::Execution {
                    aggregate,
                    start,
                    is_reserved,
                } => {
                    let Ok(aggregate) = AggregateId::from_prefix(&aggregate) else {
                        continue;
                    };
                    let is_shared = lock(&self.pacer).is_shared(&key.workspace, now);
                    let entry = Entry {
                        key,
                        aggregate,
                        start,
                        is_reserved,
                    };
                    self.backlog.add(entry, &quotas, is_shared);
                }
            }
        }
    }

    /// Admits another run of an existing execution. Retries have their own consumer, so they are paced but are not
    /// part of the backlog.
    pub async fn admit_retry(&self, host: &Host, caller: &Principal) -> Result<(), Problem> {
        let key = Key::of(caller);
        self.pace(host, &key, &self.file.applicable(&key), 1).await
    }

    async fn pace(
        &self,
        host: &Host,
        key: &Key,
        quotas: &Applicable,
        weight: usize,
    ) -> Result<(), Problem> {
        let now = Instant::now();
        let turn = lock(&self.pacer).schedule(key, quotas.flood_rate, weight, now);
        let is_admitted = turn.is_ok();
        self.pending.add(
            key,
            Usage::Submission {
                weight,
                is_admitted,
            },
        );
        let until = *turn.as_ref().unwrap_or(&(now + REJECTION_DELAY));
        if until > now {
            tokio::select! {
                biased;
                // Shutdown does not wait long for requests in flight.
                () = host.shutdown.cancelled() => {}
                () = sleep_until(until) => {}
            }
        }
        turn.map(drop)
    }
}

/// Returns the number of submissions that a draft counts as.
fn weight(draft: &Map<String, Value>) -> usize {
    let steps = draft.get("steps").and_then(Value::as_array);
    let by_steps = steps.map_or(0, Vec::len).div_ceil(STEPS_PER_SUBMISSION);
    let bytes: usize = draft.values().map(approximate_bytes).sum();
    by_steps.max(bytes.div_ceil(BYTES_PER_SUBMISSION))
}

/// Estimates the size of a value without serializing it.
fn approximate_bytes(value: &Value) -> usize {
    let content = match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(approximate_bytes).sum(),
        Value::Object(fields) => {
            let sizes = fields
                .iter()
                .map(|(name, value)| name.len() + approximate_bytes(value));
            sizes.sum()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
    };
    content + 4
}

fn lock<T>(counters: &Mutex<T>) -> MutexGuard<'_, T> {
    // A panic cannot leave the counters partially updated.
    counters.lock().unwrap_or_else(PoisonError::into_inner)
}
