//! In-memory consumers and log tailing.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use contracts::{
    position::{Position, Positions, StreamId},
    subject::Subject,
};
use tokio::time::Instant;

use super::{
    MemoryJournal, Shared, belongs_to,
    state::{Key, State},
};
use crate::{
    Streams as _, Unavailable,
    delivery::{Acknowledge, ConsumerSpec, Deliveries, Delivery, OutstandingCounter},
    layout::StreamCount,
    stored::{Entry, Raw},
    tail::{Scope, Tail, TailError},
};

impl MemoryJournal {
    pub(super) fn join_consumer(&self, spec: ConsumerSpec) -> Box<dyn Deliveries> {
        let consumer = spec.name();
        let id = self.shared.lock().join(spec);
        Box::new(ConsumerMember {
            shared: Arc::clone(&self.shared),
            count: self.count,
            consumer,
            id,
        })
    }

    pub(super) fn follow(
        &self,
        after: &Positions,
        scope: Scope,
    ) -> Result<Box<dyn Tail>, TailError> {
        let streams = match &scope {
            Scope::Everything | Scope::Live(_) => self.streams(),
            Scope::Stream(stream) => vec![*stream],
            Scope::Aggregate(aggregate) | Scope::Outcome(aggregate) => {
                vec![self.count.stream_of(aggregate)]
            }
        };
        for stream in &streams {
            let after = after.get(*stream);
            let end = self.shared.lock().end(*stream);
            if after > end {
                return Err(TailError::BeyondEnd {
                    stream: stream.name(),
                    after,
                    end,
                });
            }
        }
        let cursors = streams
            .into_iter()
            .map(|stream| (stream, after.get(stream)))
            .collect();
        Ok(Box::new(Follower {
            shared: Arc::clone(&self.shared),
            scope,
            cursors,
        }))
    }
}

struct ConsumerMember {
    shared: Arc<Shared>,
    count: StreamCount,
    consumer: String,
    id: u64,
}

#[async_trait]
impl Deliveries for ConsumerMember {
    async fn next(&mut self) -> Delivery {
        let consumer = &self.consumer;
        let member = self.id;
        let count = self.count;
        let (key, delivered, message) = self
            .shared
            .wait_until(|state| state.next_delivery(consumer, member, count))
            .await;
        // Notify `sync_time`, because the message now has a new redelivery deadline.
        self.shared.deadlines.notify_one();
        Delivery {
            message: Arc::new(message),
            delivery_count: delivered,
            pending: None,
            received: Instant::now(),
            epoch: self.shared.lock().epoch,
            handle: Arc::new(Handle {
                shared: Arc::clone(&self.shared),
                consumer: self.consumer.clone(),
                key,
            }),
        }
    }

    fn outstanding_counter(&self) -> OutstandingCounter {
        let shared = Arc::clone(&self.shared);
        let consumer = self.consumer.clone();
        let member = self.id;
        Box::new(move || shared.lock().held_by(&consumer, member))
    }

    async fn stop(self: Box<Self>) -> Result<(), Unavailable> {
        self.shared.lock().leave(&self.consumer, self.id);
        self.shared.changed();
        Ok(())
    }
}

struct Handle {
    shared: Arc<Shared>,
    consumer: String,
    key: Key,
}

#[async_trait]
impl Acknowledge for Handle {
    async fn ack(&self) -> Result<(), Unavailable> {
        self.shared.lock().ack(&self.consumer, self.key);
        Ok(())
    }

    async fn in_progress(&self) -> Result<(), Unavailable> {
        self.shared.lock().postpone(&self.consumer, self.key, None);
        // Notify `sync_time`, because the redelivery deadline has moved later.
        self.shared.deadlines.notify_one();
        Ok(())
    }

    /// Does nothing, because another process receives the message after `ack_wait` anyway.
    fn release(&self) {}

    async fn retry_later(&self, delay: Duration) -> Result<(), Unavailable> {
        self.shared
            .lock()
            .postpone(&self.consumer, self.key, Some(delay));
        self.shared.changed();
        self.shared.deadlines.notify_one();
        Ok(())
    }
}

struct Follower {
    shared: Arc<Shared>,
    scope: Scope,
    cursors: BTreeMap<StreamId, u64>,
}

impl Follower {
    fn next_entry(
        state: &State,
        scope: &Scope,
        cursors: &mut BTreeMap<StreamId, u64>,
    ) -> Option<Entry> {
        for (&stream, cursor) in cursors {
            for (sequence, stored) in state.after(stream, *cursor) {
                *cursor = sequence;
                if is_in_scope(scope, &stored.raw) {
                    return Some(stored.entry(Position { stream, sequence }));
                }
            }
        }
        None
    }
}

fn is_in_scope(scope: &Scope, raw: &Raw) -> bool {
    match scope {
        Scope::Everything | Scope::Stream(_) => true,
        Scope::Aggregate(aggregate) | Scope::Outcome(aggregate) => belongs_to(raw, aggregate),
        Scope::Live(names) => raw
            .subject
            .parse::<Subject>()
            .is_ok_and(|subject| names.contains(&subject.event)),
    }
}

#[async_trait]
impl Tail for Follower {
    async fn next(&mut self) -> Entry {
        let scope = &self.scope;
        let cursors = &mut self.cursors;
        self.shared
            .wait_until(|state| Self::next_entry(state, scope, cursors))
            .await
    }

    async fn next_batch(&mut self, max: usize) -> Vec<Entry> {
        let mut batch = vec![self.next().await];
        let state = self.shared.lock();
        while batch.len() < max {
            match Self::next_entry(&state, &self.scope, &mut self.cursors) {
                Some(entry) => batch.push(entry),
                None => break,
            }
        }
        batch
    }
}
