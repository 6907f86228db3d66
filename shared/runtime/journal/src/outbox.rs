//! The outbox: outcomes wait in the broker until their publisher acknowledges them.
//!
//! Each workspace has a stream, and each principal with a broker user has a durable consumer in it. Intake adds
//! refusals. The projectors add all other outcomes, which they derive from the log.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use contracts::{
    caller::{OUTCOME_API_PREFIX, OUTCOME_ROOT, caller_name, outcome_consumer, outcome_stream},
    canonical::Digest,
    ids::{PrincipalId, WorkspaceId},
    position::{Position, Positions, StreamId},
    subject::AggregateId,
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use crate::stored::Raw;

/// The number of unacknowledged outcomes of one kind that the broker stores for a publisher. Further ones wait in the
/// log, or in the inbox. It exceeds the publisher's share of the inbox, so that all of those messages can be refused.
pub const OUTCOMES_PER_KIND_MAX: u32 = 4_096;

/// The header that records what an erasure must delete the outcome with.
pub(crate) const ORIGIN_HEADER: &str = "Cp-Origin";

const REJECTION_PREFIX: &str = "rejection:";

/// A principal that receives outcomes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Publisher {
    pub workspace: WorkspaceId,
    pub id: PrincipalId,
}

impl Publisher {
    pub(crate) fn stream(&self) -> String {
        outcome_stream(&self.workspace)
    }

    pub fn consumer(&self) -> String {
        outcome_consumer(&self.id)
    }

    /// Returns the subject of a kind of outcome, or with `*` a filter for all of them.
    pub(crate) fn subject(&self, kind: &str) -> String {
        format!("{}.{kind}", self.progress_subject())
    }

    /// No consumer receives this subject, so its message stays in the stream.
    pub(crate) fn progress_subject(&self) -> String {
        format!("{OUTCOME_ROOT}.{}", caller_name(&self.workspace, &self.id))
    }
}

/// What an outcome was derived from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    Execution(AggregateId),
    /// The sequence of a rejected inbox message in its stream.
    Rejection(u64),
}

impl Origin {
    pub(crate) fn encode(&self) -> String {
        match self {
            Self::Execution(aggregate) => aggregate.prefix().to_owned(),
            Self::Rejection(sequence) => format!("{REJECTION_PREFIX}{sequence}"),
        }
    }

    pub(crate) fn is_erased(
        &self,
        tombstones: &BTreeMap<String, Bytes>,
        rejected_messages: &BTreeSet<u64>,
    ) -> bool {
        match self {
            Self::Execution(aggregate) => tombstones.contains_key(aggregate.prefix()),
            Self::Rejection(sequence) => rejected_messages.contains(sequence),
        }
    }

    /// Returns `None` for a publisher's progress.
    pub(crate) fn of(message: &Raw) -> Option<Self> {
        let (_, value) = message.headers.iter().find(|it| it.0 == ORIGIN_HEADER)?;
        match value.strip_prefix(REJECTION_PREFIX) {
            Some(sequence) => sequence.parse().ok().map(Self::Rejection),
            None => AggregateId::from_prefix(value).ok().map(Self::Execution),
        }
    }
}

/// How far the log's outcomes have been added for a publisher.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Progress {
    pub marks: BTreeMap<StreamId, Mark>,
    /// The sequence of the message that this was read from, or 0 if there is none.
    pub revision: u64,
}

/// The last event of a stream whose outcome was added.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    pub sequence: u64,
    /// A power failure can remove the event, and a different one then gets its sequence.
    pub hash: Digest,
    pub time: Timestamp,
}

impl Progress {
    pub fn positions(&self) -> Positions {
        let mut positions = Positions::start();
        for (&stream, mark) in &self.marks {
            let sequence = mark.sequence;
            positions.advance(Position { stream, sequence });
        }
        positions
    }
}

/// A service that a publisher's account imports to use its consumer.
pub(crate) struct ConsumerImport {
    pub subject: String,
    /// The subject in the importing account.
    pub local_subject: String,
    /// Whether one request has many responses.
    pub is_streamed: bool,
}

/// Returns the services of one consumer, or with `*` those of all consumers. None of them can change a consumer.
pub(crate) fn consumer_imports(workspace: &WorkspaceId, consumer: &str) -> [ConsumerImport; 4] {
    let stream = outcome_stream(workspace);
    let api = |operation: &str, is_streamed| ConsumerImport {
        subject: format!("$JS.API.CONSUMER.{operation}.{stream}.{consumer}"),
        local_subject: format!("{OUTCOME_API_PREFIX}.CONSUMER.{operation}.{stream}.{consumer}"),
        is_streamed,
    };
    let acknowledgment = |subject: String| ConsumerImport {
        local_subject: subject.clone(),
        subject,
        is_streamed: false,
    };
    [
        api("MSG.NEXT", true),
        api("INFO", false),
        acknowledgment(format!("$JS.ACK.{stream}.{consumer}.>")),
        // The broker may also use this longer subject, which has the domain and account before the stream.
        acknowledgment(format!("$JS.ACK.*.*.{stream}.{consumer}.>")),
    ]
}

/// Returns a filter for the requests with which a workspace's publishers fetch their outcomes.
pub(crate) fn fetch_filter(workspace: &WorkspaceId) -> String {
    format!("$JS.API.CONSUMER.MSG.NEXT.{}.*", outcome_stream(workspace))
}
