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

use client::{api::Api, failure::Failure};
use contracts::{
    event::EventName,
    ids::ExecutionId,
    operations::intent::SubmitOutput,
    position::{Position, Positions, StreamId},
    registry::OperationName,
};
use journal::{
    Streams as _,
    jetstream::JetStreamJournal,
    stored::Entry,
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
const END_WITHIN: Duration = Duration::from_mins(2);

/// The maximum number of retries of a rate-limited submission.
const REFUSED_MAX: u32 = 100;

/// The delay before a rate-limited submission is retried.
const AGAIN_AFTER: Duration = Duration::from_millis(100);

/// How many log entries before an execution's completion are searched for its events, which are interleaved with
/// those of other executions.
const LOOKED_AT: u64 = 20_000;

/// How fast executions are submitted.
#[derive(Debug, Clone, Copy)]
pub enum Pace {
    AtOnce(usize),
    /// Submissions per second, regardless of how long earlier executions take.
    ASecond(u32),
}

pub struct Load {
    submitters: Vec<Api>,
    journal: JetStreamJournal,
    body: Arc<Value>,
    ends: Arc<Ends>,
    _hearing: JoinSet<()>,
}

impl Load {
    pub async fn new(
        submitters: Vec<Api>,
        journal: JetStreamJournal,
        body: Value,
    ) -> Result<Self, Failure> {
        let after = ends_of(&journal).await?;
        let ends = Arc::new(Ends::default());
        // Follow a single event type, as the baseline does. Several types would cost the broker more.
        let scope = Scope::Live(vec![EventName::ExecutionCompleted]);
        let tail = journal.tail(&after, scope).await;
        let tail = tail.map_err(|error| Failure::unreachable("cannot follow the log", error))?;
        let mut hearing = JoinSet::new();
        hearing.spawn(hear(tail, Arc::clone(&ends)));
        Ok(Self {
            submitters,
            journal,
            body: Arc::new(body),
            ends,
            _hearing: hearing,
        })
    }

    pub async fn run(&mut self, number: usize, pace: Pace) -> Result<Timings, Failure> {
        let begun = Instant::now();
        let mut timings = match pace {
            Pace::AtOnce(at_once) => self.at_once(number, at_once).await?,
            Pace::ASecond(rate) => self.a_second(number, rate).await?,
        };
        timings.all = begun.elapsed();
        Ok(timings)
    }

    async fn at_once(&self, number: usize, at_once: usize) -> Result<Timings, Failure> {
        let next = Arc::new(AtomicUsize::new(0));
        let mut users = JoinSet::new();
        for user in 0..at_once.min(number) {
            let (one, next) = (self.one(user), Arc::clone(&next));
            users.spawn(async move {
                let mut all = Vec::new();
                while next.fetch_add(1, Ordering::Relaxed) < number {
                    all.push(one.execute_patiently().await?);
                }
                Ok::<_, Failure>(all)
            });
        }
        let mut timings = Timings::default();
        while let Some(ended) = users.join_next().await {
            for (to_answer, to_end) in ended.map_err(anyhow::Error::new)?? {
                timings.add(to_answer, to_end);
            }
        }
        Ok(timings)
    }

    async fn a_second(&self, number: usize, rate: u32) -> Result<Timings, Failure> {
        let mut tick = interval(Duration::from_secs(1) / rate);
        let mut executions = JoinSet::new();
        for user in 0..number {
            tick.tick().await;
            let one = self.one(user);
            executions.spawn(async move { one.execute().await });
        }
        let mut timings = Timings::default();
        while let Some(ended) = executions.join_next().await {
            match ended.map_err(anyhow::Error::new)? {
                Ok((to_answer, to_end)) => timings.add(to_answer, to_end),
                Err(failure) if is_limit(&failure) => timings.refused += 1,
                Err(Failure::Unreachable { .. }) => timings.unanswered += 1,
                Err(failure) => return Err(failure),
            }
        }
        Ok(timings)
    }

    fn one(&self, user: usize) -> One {
        let api = self
            .submitters
            .iter()
            .cycle()
            .nth(user % self.submitters.len().max(1));
        One {
            api: api.cloned(),
            body: Arc::clone(&self.body),
            ends: Arc::clone(&self.ends),
        }
    }

    pub async fn stored(&self) -> Result<LogSize, Failure> {
        let mut stored = LogSize::default();
        for stream in self.journal.streams() {
            if stream != StreamId::Catalogue {
                let size = self.journal.size(stream).await.map_err(unread)?;
                stored.events += size.last_seq;
                stored.live += size.messages;
                stored.live_bytes += size.bytes;
            }
        }
        Ok(stored)
    }

    /// Waits for the read model to catch up with the log, so that its work is included in the measured resource
    /// usage.
    pub async fn caught_up(&self) -> Result<(), Failure> {
        let reached = ends_of(&self.journal).await?;
        let Some(api) = self.submitters.first() else {
            return Ok(());
        };
        let input = json!({
            "workspaceId": api.workspace,
            "limit": 1,
            "atLeast": reached.to_string(),
        });
        let begun = Instant::now();
        loop {
            let answer: Result<Value, Failure> =
                api.ask(OperationName::ExecutionList, &input).await;
            match answer {
                Ok(_) => return Ok(()),
                // The read model lags by more than a query is willing to wait.
                Err(Failure::Refused(refusal))
                    if refusal.status == 503 && begun.elapsed() < END_WITHIN => {}
                Err(failure) => return Err(failure),
            }
        }
    }

    /// Returns the stored events of the most recently completed execution.
    pub async fn pattern(&self) -> Result<Vec<PatternEvent>, Failure> {
        let entries = self.last_execution().await?;
        let events = entries.iter().filter_map(|entry| {
            let recorded = entry.recorded.as_ref().ok()?;
            Some(PatternEvent::of(recorded.subject.event, &entry.raw))
        });
        Ok(events.collect())
    }

    pub async fn events_of_one(&self) -> Result<u64, Failure> {
        Ok(self.last_execution().await?.len().max(1) as u64)
    }

    async fn last_execution(&self) -> Result<Vec<Entry>, Failure> {
        let last = self.ends.lock().last;
        let Some((stream, sequence)) = last else {
            return Err(Failure::Unsuccessful(
                "no execution has completed".to_owned(),
            ));
        };
        let after = sequence.saturating_sub(LOOKED_AT);
        let mut read = Vec::new();
        let mut reached = after;
        while reached < sequence {
            let most = usize::try_from(sequence - reached).unwrap_or(usize::MAX);
            let some = self.journal.read(stream, reached, most.min(1000)).await;
            let some = some.map_err(unread)?;
            let Some(last) = some.last() else { break };
            reached = last.position.sequence;
            read.extend(some);
        }
        let id = |entry: &Entry| {
            let recorded = entry.recorded.as_ref().ok()?;
            recorded.subject.aggregate.execution_id()
        };
        let of = read.last().and_then(id);
        read.retain(|entry| id(entry) == of);
        Ok(read)
    }
}

/// Returns the last position of each stream.
async fn ends_of(journal: &JetStreamJournal) -> Result<Positions, Failure> {
    let mut ends = Positions::beginning();
    for stream in journal.streams() {
        let sequence = journal.last_sequence(stream).await.map_err(unread)?;
        ends.advance(Position { stream, sequence });
    }
    Ok(ends)
}

fn unread(error: journal::Unavailable) -> Failure {
    Failure::unreachable("cannot read the log", error)
}

/// Completions that a submitter is waiting for, and completions that arrived before anyone waited. Only successful
/// completions are tracked, because no other outcome is expected.
#[derive(Default)]
struct Ends(Mutex<Waiting>);

#[derive(Default)]
struct Waiting {
    awaited: HashMap<ExecutionId, oneshot::Sender<Instant>>,
    early: HashMap<ExecutionId, Instant>,
    last: Option<(StreamId, u64)>,
}

impl Ends {
    fn lock(&self) -> MutexGuard<'_, Waiting> {
        // A panic cannot leave the contents inconsistent.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn of(&self, id: ExecutionId) -> Option<Instant> {
        let receiver = {
            let mut waiting = self.lock();
            if let Some(end) = waiting.early.remove(&id) {
                return Some(end);
            }
            let (sender, receiver) = oneshot::channel();
            waiting.awaited.insert(id, sender);
            receiver
        };
        timeout(END_WITHIN, receiver).await.ok()?.ok()
    }
}

async fn hear(mut tail: Box<dyn Tail>, ends: Arc<Ends>) {
    loop {
        let entry = tail.next().await;
        let now = Instant::now();
        let Ok(recorded) = &entry.recorded else {
            continue;
        };
        let Some(id) = recorded.subject.aggregate.execution_id() else {
            continue;
        };
        let mut waiting = ends.lock();
        waiting.last = Some((entry.position.stream, entry.position.sequence));
        match waiting.awaited.remove(&id) {
            // The submitter may have stopped waiting.
            Some(waiting) => drop(waiting.send(now)),
            None => drop(waiting.early.insert(id, now)),
        }
    }
}

/// A submitter.
struct One {
    api: Option<Api>,
    body: Arc<Value>,
    ends: Arc<Ends>,
}

impl One {
    /// Like [`Self::execute`], but retries while the submission is rate-limited.
    async fn execute_patiently(&self) -> Result<(Duration, Duration), Failure> {
        let mut refused = 0;
        loop {
            match self.execute().await {
                Err(failure) if is_limit(&failure) && refused < REFUSED_MAX => refused += 1,
                done => return done,
            }
            tokio::time::sleep(AGAIN_AFTER).await;
        }
    }

    /// Runs an execution. Returns the time until the response and the time until completion.
    async fn execute(&self) -> Result<(Duration, Duration), Failure> {
        let nobody = || Failure::Unsuccessful("no submitter is configured".to_owned());
        let api = self.api.as_ref().ok_or_else(nobody)?;
        let begun = Instant::now();
        let output: SubmitOutput = api
            .ask(OperationName::IntentSubmit, self.body.as_ref())
            .await?;
        let to_answer = begun.elapsed();
        let id = output.execution_id;
        let hangs = || Failure::Unsuccessful(format!("execution {id} did not complete"));
        let at = self.ends.of(id).await.ok_or_else(hangs)?;
        Ok((to_answer, at.duration_since(begun)))
    }
}

fn is_limit(failure: &Failure) -> bool {
    matches!(failure, Failure::Refused(refusal) if refusal.status == 429)
}
