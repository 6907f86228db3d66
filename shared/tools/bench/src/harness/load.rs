//! Submits executions and tracks each to completion. A dedicated reader follows only the completion events in the
//! log.

use std::{
    collections::HashMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use anyhow::Context as _;
use client::{api::Api, failure::Failure};
use contracts::{
    event::EventName,
    ids::ExecutionId,
    operations::intent::SubmitOutput,
    position::{Position, Positions, StreamId},
    registry::OperationName,
    subject::AggregateId,
};
use journal::{
    Aggregates as _, Streams as _,
    history::ReadConsistency,
    jetstream::JetStreamJournal,
    tail::{Scope, Tail},
};
use serde_json::{Value, json};
use tokio::{
    sync::oneshot,
    task::JoinSet,
    time::{Instant, interval, timeout},
};

use crate::{
    pattern::PatternEvent,
    timings::{LogSize, Timings},
};

/// The time after which an execution is considered hung.
const COMPLETION_TIMEOUT: Duration = Duration::from_mins(2);

/// The maximum number of retries of a rate-limited submission.
const RETRIES_MAX: u32 = 100;

/// The delay before a rate-limited submission is retried.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// How fast executions are submitted.
#[derive(Debug, Clone, Copy)]
pub enum Pace {
    Concurrent(usize),
    /// Submissions per second, regardless of how long earlier executions take.
    PerSecond(u32),
}

pub struct Load {
    submitters: Vec<Api>,
    journal: JetStreamJournal,
    body: Arc<Value>,
    completions: Arc<Completions>,
    _reader: JoinSet<()>,
}

impl Load {
    pub async fn new(
        submitters: Vec<Api>,
        journal: JetStreamJournal,
        body: Value,
    ) -> Result<Self, Failure> {
        let after = last_positions(&journal).await?;
        let completions = Arc::new(Completions::default());
        // Follow a single event type, as the baseline does. Several types would cost the broker more.
        let scope = Scope::Live(vec![EventName::ExecutionCompleted]);
        let tail = journal.tail(&after, scope).await;
        let tail = tail.map_err(|error| Failure::unreachable("cannot follow the log", error))?;
        let mut reader = JoinSet::new();
        reader.spawn(read_completions(tail, Arc::clone(&completions)));
        Ok(Self {
            submitters,
            journal,
            body: Arc::new(body),
            completions,
            _reader: reader,
        })
    }

    pub async fn run(&self, number: usize, pace: Pace) -> Result<Timings, Failure> {
        let started = Instant::now();
        let mut timings = match pace {
            Pace::Concurrent(concurrency) => self.run_concurrently(number, concurrency).await?,
            Pace::PerSecond(rate) => self.run_at_rate(number, rate).await?,
        };
        timings.elapsed = started.elapsed();
        Ok(timings)
    }

    async fn run_concurrently(
        &self,
        number: usize,
        concurrency: usize,
    ) -> Result<Timings, Failure> {
        let next = Arc::new(AtomicUsize::new(0));
        let mut users = JoinSet::new();
        for user in 0..concurrency.min(number) {
            let one = self.submitter(user);
            let next = Arc::clone(&next);
            users.spawn(async move {
                let mut all = Vec::new();
                while next.fetch_add(1, Ordering::Relaxed) < number {
                    all.push(one.execute_with_retry().await?);
                }
                Ok::<_, Failure>(all)
            });
        }
        let mut timings = Timings::default();
        while let Some(joined) = users.join_next().await {
            for (response_time, completion_time) in joined.map_err(anyhow::Error::new)?? {
                timings.add(response_time, completion_time);
            }
        }
        Ok(timings)
    }

    async fn run_at_rate(&self, number: usize, rate: u32) -> Result<Timings, Failure> {
        let mut tick = interval(Duration::from_secs(1) / rate);
        let mut executions = JoinSet::new();
        for user in 0..number {
            tick.tick().await;
            let one = self.submitter(user);
            executions.spawn(async move { one.execute().await });
        }
        let mut timings = Timings::default();
        while let Some(joined) = executions.join_next().await {
            match joined.map_err(anyhow::Error::new)? {
                Ok((response_time, completion_time)) => timings.add(response_time, completion_time),
                Err(failure) if failure.status() == Some(429) => timings.rate_limited += 1,
                Err(Failure::Unreachable { .. }) => timings.timed_out += 1,
                Err(failure) => return Err(failure),
            }
        }
        Ok(timings)
    }

    /// Waits for the completion of an execution that another client submitted.
    pub async fn wait_for(&self, id: ExecutionId) -> Result<Instant, Failure> {
        self.completions.wait_for(id).await
    }

    fn submitter(&self, user: usize) -> Submitter {
        let api = self.submitters.get(user % self.submitters.len().max(1));
        Submitter {
            api: api.cloned(),
            body: Arc::clone(&self.body),
            completions: Arc::clone(&self.completions),
        }
    }

    pub async fn log_size(&self) -> Result<LogSize, Failure> {
        let mut stored = LogSize::default();
        for stream in self.journal.streams() {
            if stream != StreamId::Catalogue {
                let size = self.journal.size(stream).await.map_err(read_error)?;
                stored.events += size.last_seq;
                stored.live += size.messages;
                stored.live_bytes += size.bytes;
            }
        }
        Ok(stored)
    }

    /// Waits for the read model to catch up with the log, so that its work is included in the measured resource
    /// usage.
    pub async fn wait_for_read_model(&self) -> Result<(), Failure> {
        let reached = last_positions(&self.journal).await?;
        let Some(api) = self.submitters.first() else {
            return Ok(());
        };
        let input = json!({
            "workspaceId": api.workspace,
            "limit": 1,
            "atLeast": reached.to_string(),
        });
        let started = Instant::now();
        loop {
            let response: Result<Value, Failure> =
                api.call(OperationName::ExecutionList, &input).await;
            match response {
                Ok(_) => return Ok(()),
                // The query timed out while it waited for the read model to catch up, so retry it.
                Err(failure)
                    if failure.status() == Some(503) && started.elapsed() < COMPLETION_TIMEOUT => {}
                Err(failure) => return Err(failure),
            }
        }
    }

    /// Returns the stored events of the most recently completed execution.
    pub async fn pattern(&self) -> Result<Vec<PatternEvent>, Failure> {
        let last = self.completions.lock().last.clone();
        let aggregate = last.context("no execution has completed")?;
        let history = self.journal.load(&aggregate, ReadConsistency::Confirmed);
        let history = history.await.context("cannot load the last execution")?;
        let stream = self.journal.stream_count().stream_of(&aggregate);
        let sequences = history.iter().map(|(at, _)| at.sequence).collect();
        let stored = self
            .journal
            .fetch(stream, sequences)
            .await
            .map_err(read_error)?;
        let events = history.iter().map(|(at, recorded)| {
            let raw = stored
                .get(&at.sequence)
                .context("an event of the last execution is missing")?;
            Ok(PatternEvent::new(recorded.subject.event, raw))
        });
        events.collect()
    }

    pub async fn events_per_execution(&self) -> Result<u64, Failure> {
        Ok(self.pattern().await?.len().max(1) as u64)
    }
}

/// Returns the last position of each stream.
async fn last_positions(journal: &JetStreamJournal) -> Result<Positions, Failure> {
    let mut ends = Positions::start();
    for stream in journal.streams() {
        let sequence = journal.last_sequence(stream).await.map_err(read_error)?;
        ends.advance(Position { stream, sequence });
    }
    Ok(ends)
}

fn read_error(error: journal::Unavailable) -> Failure {
    Failure::unreachable("cannot read the log", error)
}

/// Completions that a submitter is waiting for, and completions that arrived before anyone waited. Only successful
/// completions are tracked, because no other outcome is expected.
#[derive(Default)]
struct Completions(Mutex<CompletionState>);

#[derive(Default)]
struct CompletionState {
    awaited: HashMap<ExecutionId, oneshot::Sender<Instant>>,
    early: HashMap<ExecutionId, Instant>,
    last: Option<AggregateId>,
}

impl Completions {
    fn lock(&self) -> MutexGuard<'_, CompletionState> {
        // A panic cannot leave the contents inconsistent.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn wait_for(&self, id: ExecutionId) -> Result<Instant, Failure> {
        let receiver = {
            let mut waiting = self.lock();
            if let Some(end) = waiting.early.remove(&id) {
                return Ok(end);
            }
            let (sender, receiver) = oneshot::channel();
            waiting.awaited.insert(id, sender);
            receiver
        };
        let completed = timeout(COMPLETION_TIMEOUT, receiver).await;
        let completed = completed.ok().and_then(Result::ok);
        completed.ok_or_else(|| Failure::Unsuccessful(format!("execution {id} did not complete")))
    }
}

async fn read_completions(mut tail: Box<dyn Tail>, completions: Arc<Completions>) {
    loop {
        let entry = tail.next().await;
        let now = Instant::now();
        let Ok(recorded) = &entry.recorded else {
            continue;
        };
        let Some(id) = recorded.subject.aggregate.execution_id() else {
            continue;
        };
        let mut waiting = completions.lock();
        waiting.last = Some(recorded.subject.aggregate.clone());
        match waiting.awaited.remove(&id) {
            // The submitter may have stopped waiting.
            Some(waiting) => drop(waiting.send(now)),
            None => drop(waiting.early.insert(id, now)),
        }
    }
}

/// A client that submits executions as one principal and waits for their completion.
struct Submitter {
    api: Option<Api>,
    body: Arc<Value>,
    completions: Arc<Completions>,
}

impl Submitter {
    /// Like [`Self::execute`], but retries while the submission is rate-limited.
    async fn execute_with_retry(&self) -> Result<(Duration, Duration), Failure> {
        let mut retries = 0;
        loop {
            match self.execute().await {
                Err(failure) if failure.status() == Some(429) && retries < RETRIES_MAX => {
                    retries += 1;
                }
                done => return done,
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Runs an execution. Returns the time until the response and the time until completion.
    async fn execute(&self) -> Result<(Duration, Duration), Failure> {
        let no_submitter = || Failure::Unsuccessful("no submitter is configured".to_owned());
        let api = self.api.as_ref().ok_or_else(no_submitter)?;
        let started = Instant::now();
        let output: SubmitOutput = api
            .call(OperationName::IntentSubmit, self.body.as_ref())
            .await?;
        let response_time = started.elapsed();
        let at = self.completions.wait_for(output.execution_id).await?;
        Ok((response_time, at.duration_since(started)))
    }
}
