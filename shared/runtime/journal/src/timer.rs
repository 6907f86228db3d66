//! Durable timers.

use contracts::{
    event::Service,
    ids::{EventId, WorkspaceId, uuid_v5},
    subject::{AggregateId, AggregateKind, ROOT, Shard, encode_token},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The subject prefix for scheduled timers, followed by the service, aggregate and key.
const ARMED: &str = "cp.timer.arm";

/// The key prefix of timers that remove a copy of data from another system. An erasure keeps them.
pub const CLEANUP_PREFIX: &str = "cleanup:";

/// A timer for one aggregate. It fires at least once, at or after its due time, and survives any restart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timer {
    /// The service that receives the timer.
    pub service: Service,
    pub aggregate: AggregateId,
    /// The purpose, such as `retry:charge`. Scheduling the same key again replaces the timer, unless
    /// `keep_existing` is set.
    pub key: String,
    /// The version of the event that the timer was scheduled for. The handler must load the aggregate up to at
    /// least this version.
    pub version: u64,
    /// The earliest timestamp for the decision that the timer triggers.
    pub due: Timestamp,
    /// The delay in milliseconds, on the broker's clock. A relative delay tolerates clock skew: the timer does not
    /// wait too long if a fast clock put the history ahead of real time, and a process with a slow clock does not
    /// make it fire early.
    pub after_ms: u64,
    /// The ID of the postponed message that this timer replaces, if any. The timer reuses that ID, so that its
    /// handler can take over attempts that the original message started.
    pub wake: Option<EventId>,
    /// Whether to keep a timer that is already scheduled under this key, so that scheduling again does not postpone
    /// it.
    pub keep_existing: bool,
}

/// Why a stored timer cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum InvalidTimer {
    #[error("malformed timer document")]
    Document(#[from] serde_json::Error),
    #[error("cannot parse the timer's `aggregate` field")]
    Aggregate(#[from] contracts::subject::InvalidSubject),
    #[error("the timer's `service` field is not a recognized service name")]
    Service,
}

#[derive(Serialize, Deserialize)]
struct Document {
    service: String,
    aggregate: String,
    key: String,
    version: u64,
    due: Timestamp,
    #[serde(default)]
    after_ms: u64,
    #[serde(default)]
    wake: Option<EventId>,
    #[serde(default)]
    stays: bool,
}

/// The maximum delay of a timer. The broker stores Unix time as 64-bit nanoseconds and treats times after 2262 as
/// past. For longer waits, the timer is rescheduled when it fires.
const DELAY_MS_MAX: u64 = 365 * DAY_MS;
const DAY_MS: u64 = 24 * 60 * 60 * 1000;

fn slot_prefix(service: Service, aggregate: &AggregateId) -> String {
    let prefix = aggregate.prefix();
    format!("{service}{}", prefix.strip_prefix(ROOT).unwrap_or(prefix))
}

impl Timer {
    /// Computes the delay from `now`. A due time that is too far ahead is clamped.
    #[must_use]
    pub fn with_delay_since(self, now: Timestamp) -> Self {
        let furthest = now.plus_ms(DELAY_MS_MAX);
        let due = if self.due > furthest {
            // Round down to a whole day so that the timer is not rescheduled on every call.
            let ms = furthest.as_millis();
            Timestamp::from_millis(ms - ms.rem_euclid(DAY_MS.cast_signed()))
        } else {
            self.due
        };
        Self {
            due,
            after_ms: due.since_ms(now),
            ..self
        }
    }

    /// Returns the ID that resulting events record as their cause: the ID of the postponed message, or else a
    /// `UUIDv5` of the aggregate, key, version and due time.
    pub fn id(&self) -> EventId {
        /// A random namespace for these ids.
        const NAMESPACE: Uuid = Uuid::from_u128(0x0f5e_9f0a_52c1_4d2b_a8a7_3b0f_6a55_9c1e);
        if let Some(wake) = self.wake {
            return wake;
        }
        let name = format!(
            "{}\n{}\n{}\n{}",
            self.aggregate.prefix(),
            self.key,
            self.version,
            self.due
        );
        EventId::of(uuid_v5(&NAMESPACE, name.as_bytes()))
    }

    /// Returns a subject filter for the timers scheduled under `key` for the executions of one shard, or of all
    /// shards.
    pub(crate) fn armed_filter(
        service: Service,
        workspace: &WorkspaceId,
        shard: Option<Shard>,
        key: &str,
    ) -> String {
        let shard = shard.map_or_else(|| "*".to_owned(), |shard| shard.to_string());
        let kind = AggregateKind::Execution.as_str();
        let key = encode_token(key);
        format!("{ARMED}.{service}.{workspace}.{kind}.{shard}.*.{key}")
    }

    /// Returns a subject filter for all timers scheduled for `service` and `aggregate`.
    pub(crate) fn aggregate_filter(service: Service, aggregate: &AggregateId) -> String {
        format!("{ARMED}.{}.*", slot_prefix(service, aggregate))
    }

    /// Returns whether the timer at `subject`, scheduled or due, has a key with [`CLEANUP_PREFIX`].
    pub(crate) fn outlives_erasure(subject: &str) -> bool {
        subject.contains(&format!(".{}", encode_token(CLEANUP_PREFIX)))
    }

    /// Returns the aggregate of the timer scheduled at `subject`.
    pub(crate) fn armed_for(subject: &str) -> Option<AggregateId> {
        let slot = subject.strip_prefix(ARMED)?.strip_prefix('.')?;
        let (_, aggregate) = slot.split_once('.')?;
        let (aggregate, _) = aggregate.rsplit_once('.')?;
        AggregateId::from_prefix(&format!("{ROOT}.{aggregate}")).ok()
    }

    pub(crate) fn armed_subject(&self) -> String {
        format!("{ARMED}.{}", self.slot())
    }

    /// Returns the subject of the fired message, which is unique per firing. A subject holds only one message, so a
    /// later firing would otherwise replace an unacknowledged one.
    pub(crate) fn due_subject(&self) -> String {
        let due = self.due.as_millis();
        format!("cp.timer.due.{}.{}-{due}", self.slot(), self.version)
    }

    /// Returns the subject suffix that identifies the timer: its service, aggregate and key. A new timer with the
    /// same suffix replaces the old one.
    pub(crate) fn slot(&self) -> String {
        format!(
            "{}.{}",
            slot_prefix(self.service, &self.aggregate),
            encode_token(&self.key)
        )
    }

    /// Serializes the timer for publishing.
    pub fn to_bytes(&self) -> Vec<u8> {
        serde_json::json!({
            "service": self.service.as_str(),
            "aggregate": self.aggregate.prefix(),
            "key": self.key,
            "version": self.version,
            "due": self.due,
            "after_ms": self.after_ms,
            "wake": self.wake,
            "stays": self.keep_existing,
        })
        .to_string()
        .into_bytes()
    }

    /// Parses the output of [`Self::to_bytes`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, InvalidTimer> {
        let document: Document = serde_json::from_slice(bytes)?;
        let service = Service::ALL
            .into_iter()
            .find(|service| service.as_str() == document.service)
            .ok_or(InvalidTimer::Service)?;
        Ok(Self {
            service,
            aggregate: AggregateId::from_prefix(&document.aggregate)?,
            key: document.key,
            version: document.version,
            due: document.due,
            after_ms: document.after_ms,
            wake: document.wake,
            keep_existing: document.stays,
        })
    }
}
