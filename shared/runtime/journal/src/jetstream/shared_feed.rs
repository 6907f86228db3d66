//! One consumer for all short waits on a stream, so that a wait needs no request of its own.
//!
//! A feed reads its whole stream, keeps the latest messages, and passes each one to the readers of its aggregate. It is only
//! a shortcut: whenever it cannot guarantee the next message, its reader continues with a consumer of its own.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use contracts::{position::StreamId, subject::AggregateId};
use tokio::{sync::mpsc, time::Instant};

use super::{
    call::CallError,
    journal::JetStreamJournal,
    push_consumer::{PushConsumer, PushItem},
};
use crate::stored::StoredMessage;

/// The messages that are kept for a reader that arrives after its aggregate has changed again.
const KEPT_FOR: Duration = Duration::from_secs(2);
const KEPT_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The messages that a reader may leave unread.
const UNREAD_MAX: usize = 32;

/// How long a feed continues without a reader.
const IDLE_MAX: Duration = Duration::from_secs(30);

/// The feed of each stream, which is `None` while it starts.
#[derive(Default)]
pub(super) struct SharedFeeds(Mutex<BTreeMap<StreamId, Option<Arc<Mutex<Feed>>>>>);

struct Feed {
    /// The connection epoch of the consumer.
    epoch: u64,
    /// The sequence before the first kept message.
    base: u64,
    /// Consecutive messages, each with the time of its arrival.
    kept: VecDeque<(Instant, StoredMessage)>,
    kept_bytes: usize,
    /// By the prefix of their aggregate.
    readers: BTreeMap<String, Vec<Reader>>,
    last_used: Instant,
    last_swept: Instant,
}

struct Reader {
    after: u64,
    sender: mpsc::Sender<StoredMessage>,
}

impl JetStreamJournal {
    /// Returns an aggregate's messages after a sequence, without gaps, until the feed can no longer provide them. Returns
    /// `None` if the feed does not reach back that far. If there is no feed, one is started for later readers.
    pub(super) fn join_feed(
        &self,
        stream: StreamId,
        aggregate: &AggregateId,
        after: u64,
    ) -> Option<mpsc::Receiver<StoredMessage>> {
        let mut feeds = lock(&self.feeds.0);
        let feed = feeds.entry(stream).or_insert_with(|| {
            tokio::spawn(self.clone_for_task().run_feed(stream));
            None
        });
        let mut feed = lock(feed.as_ref()?);
        if feed.epoch != self.link.epoch() {
            return None;
        }
        feed.join(aggregate, after)
    }

    async fn run_feed(self, stream: StreamId) {
        if let Err(error) = self.fill_feed(stream).await {
            tracing::debug!(stream = stream.name(), %error, "the shared feed has ended");
        }
        lock(&self.feeds.0).remove(&stream);
    }

    async fn fill_feed(&self, stream: StreamId) -> Result<(), CallError> {
        let range = self.live_range(stream).await;
        let end = range
            .map_err(|it| CallError::Client(it.to_string()))?
            .last_seq;
        let mut consumer = PushConsumer::start(&self.link, stream, end, &[]).await?;
        let feed = Arc::new(Mutex::new(Feed::after(end, consumer.epoch)));
        lock(&self.feeds.0).insert(stream, Some(Arc::clone(&feed)));
        loop {
            match consumer.next().await? {
                PushItem::Message(pushed) => lock(&feed).push(pushed.into())?,
                PushItem::Control(control) => {
                    consumer.respond(control).await?;
                }
            }
            if !lock(&feed).expire() {
                return Ok(());
            }
        }
    }
}

impl Feed {
    fn after(base: u64, epoch: u64) -> Self {
        Self {
            epoch,
            base,
            kept: VecDeque::new(),
            kept_bytes: 0,
            readers: BTreeMap::new(),
            last_used: Instant::now(),
            last_swept: Instant::now(),
        }
    }

    fn join(
        &mut self,
        aggregate: &AggregateId,
        after: u64,
    ) -> Option<mpsc::Receiver<StoredMessage>> {
        let known = usize::try_from(after.checked_sub(self.base)?).ok()?;
        let (sender, receiver) = mpsc::channel(UNREAD_MAX);
        for (_, message) in self.kept.iter().skip(known) {
            if prefix_of(message) == aggregate.prefix() {
                sender.try_send(message.clone()).ok()?;
            }
        }
        let readers = self
            .readers
            .entry(aggregate.prefix().to_owned())
            .or_default();
        readers.push(Reader { after, sender });
        self.last_used = Instant::now();
        Some(receiver)
    }

    fn push(&mut self, message: StoredMessage) -> Result<(), CallError> {
        if message.sequence != self.base + self.kept.len() as u64 + 1 {
            return Err(CallError::ConsumerTerminated(
                "messages were purged".to_owned(),
            ));
        }
        if let Some(readers) = self.readers.get_mut(prefix_of(&message)) {
            readers.retain(|it| {
                message.sequence <= it.after || it.sender.try_send(message.clone()).is_ok()
            });
        }
        self.kept_bytes += message.raw.bytes();
        self.kept.push_back((Instant::now(), message));
        Ok(())
    }

    /// Drops old messages, and readers that have left. Returns whether the feed is still needed.
    fn expire(&mut self) -> bool {
        while let Some((arrived, message)) = self.kept.front()
            && (self.kept_bytes > KEPT_BYTES_MAX || arrived.elapsed() > KEPT_FOR)
        {
            self.base = message.sequence;
            self.kept_bytes -= message.raw.bytes();
            self.kept.pop_front();
        }
        if self.last_swept.elapsed() > KEPT_FOR {
            self.readers.retain(|_, readers| {
                readers.retain(|it| !it.sender.is_closed());
                !readers.is_empty()
            });
            self.last_swept = Instant::now();
        }
        !self.readers.is_empty() || self.last_used.elapsed() < IDLE_MAX
    }
}

/// Returns the part of a message's subject that names its aggregate: the first five tokens.
fn prefix_of(message: &StoredMessage) -> &str {
    let subject = message.raw.subject.as_str();
    let end = subject.match_indices('.').nth(4);
    end.and_then(|it| subject.get(..it.0)).unwrap_or(subject)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
