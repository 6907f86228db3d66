//! The streams of the log and the events that each contains.

use contracts::{
    event::EventName,
    ids::WorkspaceId,
    position::StreamId,
    subject::{AggregateId, AggregateKind, ROOT, SHARDS, Shard},
};

pub const TIMERS: &str = "CONTROL_PLANE_TIMERS";
/// The stream that stores the archived events of executions.
pub const ARCHIVE: &str = "CONTROL_PLANE_ARCHIVE";
pub(crate) const OBJECTS: &str = "CONTROL_PLANE_OBJECTS";
/// The common prefix of all inbox stream names. In older logs it is the name of the single shared inbox.
pub const INBOX: &str = "CONTROL_PLANE_INBOX";
pub const REJECTED: &str = "CONTROL_PLANE_REFUSED";
/// The stream of the access log. Its name lacks the common prefix, because `backup` in earlier releases would
/// mistake an unknown stream with that prefix for a partition of the event log.
pub const ACCESS: &str = "CP_ACCESS_LOG";
/// The stream of budget totals that earlier releases stored.
pub(crate) const LEGACY_BUDGETS: &str = "CONTROL_PLANE_SPENT";

/// Returns the name of a workspace's inbox stream. Each workspace has its own, because the broker leaks information
/// about a stream to its publishers through the sequences in acknowledgments and through errors for failed
/// expectations.
pub fn inbox(workspace: &WorkspaceId) -> String {
    format!("{INBOX}_{workspace}")
}

/// The number of streams that executions are partitioned across: a power of two from 1 to 64, fixed when the log is
/// created. With more streams, fsyncs run in parallel and stream leaders are distributed across the servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct StreamCount(u8);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid stream count {0}: use 1, 2, 4, 8, 16, 32 or 64")]
pub struct InvalidStreamCount(u8);

impl StreamCount {
    pub const ONE: Self = Self(1);

    pub const fn try_new(count: u8) -> Result<Self, InvalidStreamCount> {
        if count.is_power_of_two() && count <= SHARDS {
            Ok(Self(count))
        } else {
            Err(InvalidStreamCount(count))
        }
    }

    pub const fn get(self) -> u8 {
        self.0
    }

    /// Returns the execution streams, followed by the catalog.
    pub fn streams(self) -> Vec<StreamId> {
        (0..self.0)
            .map(StreamId::Log)
            .chain([StreamId::Catalogue])
            .collect()
    }

    pub fn stream_of(self, aggregate: &AggregateId) -> StreamId {
        if aggregate.kind().in_catalogue() {
            StreamId::Catalogue
        } else {
            StreamId::Log(self.index_of(aggregate.shard()))
        }
    }

    /// Returns the streams that may contain an event type.
    pub fn streams_of(self, event: EventName) -> Vec<StreamId> {
        if event.aggregate().in_catalogue() {
            vec![StreamId::Catalogue]
        } else {
            (0..self.0).map(StreamId::Log).collect()
        }
    }

    /// Returns the stream that contains a subject, including for unknown event types. Returns `None` if the subject
    /// is not part of the log.
    pub fn stream_of_subject(self, subject: &str) -> Option<StreamId> {
        let mut tokens = subject.split('.').skip(2);
        let kind = tokens.next()?;
        let shard = tokens.next()?;
        let kind = AggregateKind::ALL
            .into_iter()
            .find(|known| known.as_str() == kind)?;
        if kind.in_catalogue() {
            return Some(StreamId::Catalogue);
        }
        let shard = Shard::all().find(|known| known.to_string() == shard)?;
        Some(StreamId::Log(self.index_of(shard)))
    }

    /// Returns a shard whose events are in the given execution stream.
    pub(crate) fn shard_in(self, stream: StreamId) -> Option<Shard> {
        let holds = |shard: &Shard| StreamId::Log(self.index_of(*shard)) == stream;
        Shard::all().find(holds)
    }

    /// Returns the subject of an execution stream's padding. No consumer receives its event type.
    pub(crate) fn padding_subject(self, stream: StreamId) -> String {
        assert_ne!(stream, StreamId::Catalogue, "the catalog is never padded");
        let mut number = 0_u32;
        loop {
            let id = format!("padding-{number}");
            // The shard depends only on the ID.
            let shard = AggregateId::incident(WorkspaceId::global(), &id).shard();
            if StreamId::Log(self.index_of(shard)) == stream {
                let event = EventName::TaskDeclared;
                return format!(
                    "{ROOT}.{}.{}.{shard}.{id}.2.{event}",
                    WorkspaceId::global(),
                    event.aggregate().as_str()
                );
            }
            number += 1;
        }
    }

    fn index_of(self, shard: Shard) -> u8 {
        shard.index() / (SHARDS / self.0)
    }

    /// Returns the subjects that a log stream accepts.
    pub(crate) fn subjects(self, stream: StreamId) -> Vec<String> {
        let kinds = |catalogue| {
            AggregateKind::ALL
                .into_iter()
                .filter(move |kind| kind.in_catalogue() == catalogue)
        };
        match stream {
            StreamId::Catalogue => kinds(true)
                .map(|kind| format!("{ROOT}.*.{}.>", kind.as_str()))
                .collect(),
            StreamId::Log(_) if self == Self::ONE => kinds(false)
                .map(|kind| format!("{ROOT}.*.{}.>", kind.as_str()))
                .collect(),
            StreamId::Log(index) => kinds(false)
                .flat_map(|kind| {
                    Shard::all()
                        .filter(move |shard| self.index_of(*shard) == index)
                        .map(move |shard| format!("{ROOT}.*.{}.{shard}.>", kind.as_str()))
                })
                .collect(),
        }
    }
}

/// Returns a filter for one event type across all aggregates.
pub fn event_filter(event: EventName) -> String {
    format!("{ROOT}.*.{}.*.*.*.{event}", event.aggregate().as_str())
}
