//! The queues that deliver newly stored events to clients. Each queue is bounded by event count and size, and the
//! total size of all queues is also bounded.
//!
//! A client that falls behind is disconnected immediately, and its queue is dropped. The events it missed are in
//! the read model, so it can reconnect from its last position.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{
        Arc, Mutex, Weak,
        atomic::{AtomicUsize, Ordering},
    },
};

use contracts::{
    event::EventName,
    ids::WorkspaceId,
    position::{Position, Positions},
    record::RecordedEvent,
    subject::AggregateId,
};
use host::mutex::lock;
use journal::erased::Hidden;
use tokio::sync::Notify;

use crate::database::rows::StateAfterEvent;

/// The maximum number of events queued for one client, which is more than one batch can contain.
const QUEUED_EVENTS_MAX: usize = 1024;

/// The maximum stored size of the events queued for one client. Decoded events take a few times more memory. A
/// typical batch is one or two megabytes, and as much again can arrive while a client on a slow connection consumes
/// it.
const QUEUED_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The maximum total size of queued events. Each event counts once, regardless of how many queues contain it.
/// Without this limit, hundreds of clients watching different executions could hold gigabytes.
const TOTAL_QUEUED_BYTES_MAX: usize = 64 * 1024 * 1024;

/// A newly stored event.
pub struct NewEvent {
    pub position: Position,
    pub recorded: RecordedEvent,
    pub standing: Option<StateAfterEvent>,
    /// The read model's log positions before the batch that contains this event.
    pub before: Arc<Positions>,
    pub reservation: SizeReservation,
}

/// The size of an event, which counts toward the total while the event is in any queue.
pub struct SizeReservation {
    bytes: usize,
    total: Arc<AtomicUsize>,
}

impl Drop for SizeReservation {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// The queues of all clients, grouped by what they watch.
#[derive(Default)]
pub struct Watches {
    open: Mutex<OpenQueues>,
    /// The total size of all queued events.
    queued_bytes: Arc<AtomicUsize>,
}

#[derive(Default)]
struct OpenQueues {
    executions: BTreeMap<AggregateId, Vec<Weak<Queue>>>,
    workspaces: BTreeMap<WorkspaceId, Vec<Weak<Queue>>>,
}

/// The receiving end of a queue.
pub struct Watch(Arc<Queue>);

/// The client was too slow, and its queue was dropped.
#[derive(Debug, PartialEq, Eq)]
pub struct FellBehind;

#[derive(Default)]
struct Queue {
    /// The types that the client is sent, unless it is sent all. Other events only advance its position.
    wanted: Option<BTreeSet<EventName>>,
    unread: Mutex<Unread>,
    changed: Notify,
}

#[derive(Default)]
struct Unread {
    items: VecDeque<Arc<NewEvent>>,
    bytes: usize,
    fell_behind: bool,
}

impl Watches {
    pub fn watch_execution(&self, aggregate: &AggregateId) -> Watch {
        watch(&mut lock(&self.open).executions, aggregate, None)
    }

    pub fn watch_workspace(&self, workspace: &WorkspaceId, wanted: &BTreeSet<EventName>) -> Watch {
        watch(
            &mut lock(&self.open).workspaces,
            workspace,
            Some(wanted.clone()),
        )
    }

    /// Returns whether there are no queues. The queue of a client that just disconnected may still be counted.
    pub fn is_idle(&self) -> bool {
        let open = lock(&self.open);
        open.executions.is_empty() && open.workspaces.is_empty()
    }

    /// Returns whether any client is currently connected.
    pub fn is_watched(&self) -> bool {
        let open = lock(&self.open);
        let executions = open.executions.values().flatten();
        let mut all = executions.chain(open.workspaces.values().flatten());
        all.any(|queue| queue.strong_count() > 0)
    }

    /// Returns whether a client may be waiting for this event. Most MCP clients watch only for changes to their tools.
    pub fn wants(&self, aggregate: &AggregateId, name: EventName) -> bool {
        let open = lock(&self.open);
        let queues = [
            open.executions.get(aggregate),
            open.workspaces.get(aggregate.workspace()),
        ];
        let mut queues = queues
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(Weak::upgrade);
        queues.any(|it| it.wanted.as_ref().is_none_or(|all| all.contains(&name)))
    }

    /// Adds an event's size to the total until the returned value is dropped.
    pub fn reserve(&self, bytes: usize) -> SizeReservation {
        self.queued_bytes.fetch_add(bytes, Ordering::Relaxed);
        let all = Arc::clone(&self.queued_bytes);
        SizeReservation { bytes, total: all }
    }

    /// Removes erased events from the queues. The client of an erased execution is disconnected, because the event that ends
    /// its feed will never arrive.
    pub(super) fn forget(&self, hidden: &Hidden) {
        let is_erased = |history: &AggregateId| hidden.tombstone(history.prefix()).is_some();
        let open = lock(&self.open);
        let erased = open.executions.iter().filter(|it| is_erased(it.0));
        for queue in erased.flat_map(|it| it.1).filter_map(Weak::upgrade) {
            queue.disconnect();
        }
        for queue in open.workspaces.values().flatten().filter_map(Weak::upgrade) {
            let mut unread = lock(&queue.unread);
            unread
                .items
                .retain(|it| !is_erased(&it.recorded.subject.aggregate));
            unread.bytes = unread.items.iter().map(|it| it.reservation.bytes).sum();
        }
    }

    pub fn send(&self, item: &Arc<NewEvent>) {
        let mut open = lock(&self.open);
        let aggregate = &item.recorded.subject.aggregate;
        fan_out(&mut open.executions, aggregate, item);
        fan_out(&mut open.workspaces, aggregate.workspace(), item);
        if Arc::strong_count(item) == 1 {
            // No queue holds the event, so it is about to be dropped regardless of its size.
            return;
        }
        while self.queued_bytes.load(Ordering::Relaxed) > TOTAL_QUEUED_BYTES_MAX {
            // Stop if all queues are empty. The remaining bytes belong to events that clients have already
            // dequeued.
            if !open.disconnect_slowest() {
                break;
            }
        }
    }
}

impl OpenQueues {
    /// Disconnects the client with the most unread bytes. Returns false if all queues are empty.
    fn disconnect_slowest(&self) -> bool {
        let executions = self.executions.values().flatten();
        let all = executions.chain(self.workspaces.values().flatten());
        let waiting = all.filter_map(Weak::upgrade);
        let waiting = waiting.filter(|queue| lock(&queue.unread).bytes > 0);
        let slowest = waiting.max_by_key(|queue| lock(&queue.unread).bytes);
        slowest.is_some_and(|queue| {
            queue.disconnect();
            true
        })
    }
}

fn fan_out<K: Ord>(open: &mut BTreeMap<K, Vec<Weak<Queue>>>, key: &K, item: &Arc<NewEvent>) {
    let Some(queues) = open.get_mut(key) else {
        return;
    };
    queues.retain(|queue| {
        let queue = queue.upgrade();
        queue.is_some_and(|queue| {
            queue.push(item);
            true
        })
    });
    if queues.is_empty() {
        open.remove(key);
    }
}

fn watch<K: Ord + Clone>(
    open: &mut BTreeMap<K, Vec<Weak<Queue>>>,
    key: &K,
    wanted: Option<BTreeSet<EventName>>,
) -> Watch {
    // Remove the queues of clients that have disconnected since the last event.
    open.retain(|_, queues| {
        queues.retain(|queue| queue.strong_count() > 0);
        !queues.is_empty()
    });
    let queue = Arc::new(Queue {
        wanted,
        ..Queue::default()
    });
    let queues = open.entry(key.clone()).or_default();
    queues.push(Arc::downgrade(&queue));
    Watch(queue)
}

impl Queue {
    fn push(&self, item: &Arc<NewEvent>) {
        let bytes = item.reservation.bytes;
        let mut unread = lock(&self.unread);
        if unread.fell_behind {
            return;
        }
        let is_full = unread.items.len() >= QUEUED_EVENTS_MAX
            || (!unread.items.is_empty() && unread.bytes + bytes > QUEUED_BYTES_MAX);
        if is_full {
            drop(unread);
            return self.disconnect();
        }
        unread.items.push_back(Arc::clone(item));
        unread.bytes += bytes;
        drop(unread);
        self.changed.notify_one();
    }

    fn disconnect(&self) {
        *lock(&self.unread) = Unread {
            fell_behind: true,
            ..Unread::default()
        };
        self.changed.notify_one();
    }
}

impl Watch {
    /// Returns the next event. Cancel-safe.
    pub async fn next(&mut self) -> Result<Arc<NewEvent>, FellBehind> {
        loop {
            let next_item = {
                let mut unread = lock(&self.0.unread);
                if unread.fell_behind {
                    return Err(FellBehind);
                }
                let next_item = unread.items.pop_front();
                if let Some(item) = &next_item {
                    unread.bytes = unread.bytes.saturating_sub(item.reservation.bytes);
                }
                next_item
            };
            if let Some(item) = next_item {
                return Ok(item);
            }
            self.0.changed.notified().await;
        }
    }
}
