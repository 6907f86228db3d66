//! Responses that show a small part of a long history read only a small part of it.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use async_trait::async_trait;
use bytes::Bytes;
use contracts::{
    canonical::Digest,
    envelope::Envelope,
    event::Service,
    ids::{ExecutionId, WorkspaceId},
    position::{Position, Positions, StreamId},
    record::{Head, RecordedEvent},
    subject::AggregateId,
};
use domain::record::progress::Progress;
use journal::{
    Aggregates, Connection, Messaging, Objects, Streams, Timers, Unavailable,
    append::AppendError,
    delivery::{ConsumerSpec, Deliveries},
    history::{LoadError, PAGE_EVENTS_MAX, Page, ReadConsistency},
    layout::StreamCount,
    memory::MemoryJournal,
    object::ObjectError,
    request::{Reply, Request, RequestError, Requests},
    stored::Entry,
    tail::{Scope, Tail, TailError},
    timer::Timer,
    turn::{Turn, Turns},
};
use policy::defaults::default_bundle;
use projector::folds::{Fold, Folds};
use serde_json::{Value, json};

use super::in_process::{READER, World, start};

/// A log that counts the events read from it.
struct Counted {
    journal: MemoryJournal,
    read: Arc<AtomicUsize>,
}

#[tokio::test]
async fn getting_a_record_does_not_read_its_history() {
    let world = World::new();
    world.story.activate(&default_bundle()).await;
    let mut long = world.story.long(300).await;
    let read = Arc::new(AtomicUsize::new(0));
    let counted = Counted {
        journal: world.journal.clone(),
        read: Arc::clone(&read),
    };
    let directory = world.directory.path();
    let started = start(Arc::new(counted), &world.database(), directory).await;
    let projector = started.unwrap();
    let caller = projector.caller(READER);
    let end = world.story.end().await;
    caller.ok(&format!("/v1/executions?atLeast={end}")).await;
    read.store(0, Ordering::Relaxed);

    let path = format!("/v1/executions/{}", long.id);
    let found = caller.ok(&path).await;
    assert_eq!(read.load(Ordering::Relaxed), 0, "the history was read");
    let aggregate = world.story.aggregate(long.id);
    let expected = async || {
        let history = world.story.history(&aggregate).await;
        let mut record = domain::record::from_events(&history).unwrap();
        Progress::of(&history).annotate(&mut record);
        json!(record)
    };
    assert_eq!(found["execution"], expected().await);

    // Each response reflects the latest event.
    for _ in 0..5 {
        long.goes_on().await;
        let next = caller.ok(&path).await;
        assert_eq!(next["execution"], expected().await);
        assert_ne!(next["position"], found["position"]);
    }
    let part = caller.ok(&format!("{path}/trace?after=250&limit=3")).await;
    assert_eq!(part["entries"][0]["version"], 251);
    assert_eq!(part["nextAfter"], 253);
    assert_eq!(
        read.swap(0, Ordering::Relaxed),
        3,
        "more than the page was read"
    );

    // When a reader resumes from the position in a response, only the end of the history is read.
    let list: Value = caller.ok(&format!("/v1/executions?atLeast={end}")).await;
    let at = list["position"].as_str().unwrap();
    let mut feed = caller.watch(&long.id.to_string(), Some(at)).await;
    long.goes_on().await;
    assert!(feed.next().await.is_some());
    let read = read.load(Ordering::Relaxed);
    assert!(read <= PAGE_EVENTS_MAX, "{read} events were read");
    projector.stop().await;
}

#[async_trait]
impl Connection for Counted {
    fn epoch(&self) -> u64 {
        self.journal.epoch()
    }

    async fn reconnected(&self, epoch: u64) {
        self.journal.reconnected(epoch).await;
    }

    fn is_connected(&self) -> bool {
        self.journal.is_connected()
    }

    async fn backlog(&self) -> Result<u64, Unavailable> {
        self.journal.backlog().await
    }

    async fn close(&self) {
        self.journal.close().await;
    }
}

#[async_trait]
impl Aggregates for Counted {
    async fn append(&self, envelope: &Envelope) -> Result<Position, AppendError> {
        self.journal.append(envelope).await
    }

    async fn load(
        &self,
        aggregate: &AggregateId,
        read: ReadConsistency,
    ) -> Result<Vec<(Position, RecordedEvent)>, LoadError> {
        let events = self.journal.load(aggregate, read).await?;
        self.read.fetch_add(events.len(), Ordering::Relaxed);
        Ok(events)
    }

    async fn page(&self, aggregate: &AggregateId, after: Option<&Head>) -> Result<Page, LoadError> {
        let page = self.journal.page(aggregate, after).await?;
        self.read.fetch_add(page.events.len(), Ordering::Relaxed);
        Ok(page)
    }

    async fn head(&self, aggregate: &AggregateId) -> Result<Option<(Position, Head)>, LoadError> {
        self.journal.head(aggregate).await
    }

    async fn exists(&self, aggregate: &AggregateId) -> Result<bool, Unavailable> {
        self.journal.exists(aggregate).await
    }
}

#[async_trait]
impl Streams for Counted {
    async fn tail(&self, after: &Positions, scope: Scope) -> Result<Box<dyn Tail>, TailError> {
        self.journal.tail(after, scope).await
    }

    fn stream_count(&self) -> StreamCount {
        self.journal.stream_count()
    }

    async fn last_sequence(&self, stream: StreamId) -> Result<u64, Unavailable> {
        self.journal.last_sequence(stream).await
    }

    async fn read(
        &self,
        stream: StreamId,
        after: u64,
        max_events: usize,
    ) -> Result<Vec<Entry>, Unavailable> {
        let events = self.journal.read(stream, after, max_events).await?;
        self.read.fetch_add(events.len(), Ordering::Relaxed);
        Ok(events)
    }

    async fn consume(&self, spec: ConsumerSpec) -> Result<Box<dyn Deliveries>, Unavailable> {
        self.journal.consume(spec).await
    }
}

#[async_trait]
impl Timers for Counted {
    async fn arm(&self, timer: &Timer) -> Result<(), Unavailable> {
        self.journal.arm(timer).await
    }

    async fn first_armed(
        &self,
        service: Service,
        workspace: &WorkspaceId,
        key: &str,
        count: usize,
    ) -> Result<Vec<AggregateId>, Unavailable> {
        self.journal
            .first_armed(service, workspace, key, count)
            .await
    }

    async fn armed_keys(
        &self,
        service: Service,
        aggregate: &AggregateId,
    ) -> Result<Vec<String>, Unavailable> {
        self.journal.armed_keys(service, aggregate).await
    }

    async fn armed(
        &self,
        service: Service,
        workspace: &WorkspaceId,
        key: &str,
    ) -> Result<Vec<AggregateId>, Unavailable> {
        self.journal.armed(service, workspace, key).await
    }
}

#[async_trait]
impl Objects for Counted {
    async fn put_object(&self, bytes: Bytes) -> Result<Digest, ObjectError> {
        self.journal.put_object(bytes).await
    }

    async fn get_object(&self, digest: &Digest) -> Result<Bytes, ObjectError> {
        self.journal.get_object(digest).await
    }
}

#[async_trait]
impl Messaging for Counted {
    async fn request(&self, request: Request) -> Result<Reply, RequestError> {
        self.journal.request(request).await
    }

    async fn serve(&self, subject: &str, queue: &str) -> Result<Box<dyn Requests>, Unavailable> {
        self.journal.serve(subject, queue).await
    }

    async fn announce_turn(&self, turn: &Turn) -> Result<(), Unavailable> {
        self.journal.announce_turn(turn).await
    }

    async fn turns(&self) -> Result<Box<dyn Turns>, Unavailable> {
        self.journal.turns().await
    }
}

/// The fold of a very large execution must stay cached, or each new event would require reading its whole history.
#[test]
fn most_recently_used_fold_stays_cached_regardless_of_size() {
    let aggregate = |number: u8| {
        let id = uuid::Uuid::from_u128(u128::from(number));
        AggregateId::execution("acme".parse().unwrap(), ExecutionId::of(id))
    };
    let fold = |held: usize| Fold {
        retained_bytes: held,
        ..Fold::empty()
    };
    let mut folds = Folds::default();
    folds.insert(aggregate(1), fold(1000));
    folds.insert(aggregate(2), fold(1 << 30));
    assert!(!folds.has(&aggregate(1)) && folds.has(&aggregate(2)));
    folds.insert(aggregate(3), fold(1000));
    assert!(!folds.has(&aggregate(2)) && folds.has(&aggregate(3)));
    folds.insert(aggregate(4), fold(1000));
    assert!(folds.has(&aggregate(3)) && folds.has(&aggregate(4)));
}
