//! The events that the baseline sends, and the roles of its processes.

use contracts::event::EventName;
use journal::stored::Raw;
use serde::{Deserialize, Serialize};

/// The role of a baseline process. It generates the same traffic as the service of the same name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProcessRole {
    Intake,
    Planner,
    Verifier,
    Executor,
    Projector,
    /// Responds to the baseline executor's calls.
    Worker,
}

impl ProcessRole {
    pub const ALL: [Self; 6] = [
        Self::Intake,
        Self::Planner,
        Self::Verifier,
        Self::Executor,
        Self::Projector,
        Self::Worker,
    ];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Intake => "intake",
            Self::Planner => "planner",
            Self::Verifier => "verifier",
            Self::Executor => "executor",
            Self::Projector => "projector",
            Self::Worker => "worker",
        }
    }
}

/// The stored events of one execution. Every generated execution has events of the same sizes.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Pattern {
    pub streams: u8,
    /// True if each step calls a worker between its start and its completion.
    pub calls: bool,
    /// True if appends are batched into group commits, as in a log that fsyncs every append.
    pub grouped: bool,
    /// True if consumer state is kept in memory on a single server.
    pub state_in_memory: bool,
    pub events: Vec<PatternEvent>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PatternEvent {
    #[serde(with = "as_text")]
    pub name: EventName,
    pub headers: Vec<(String, String)>,
    pub payload: Vec<u8>,
}

impl PatternEvent {
    pub fn new(name: EventName, raw: &Raw) -> Self {
        Self {
            name,
            headers: raw.headers.clone(),
            payload: raw.payload.to_vec(),
        }
    }
}

mod as_text {
    use contracts::event::EventName;
    use serde::{Deserialize as _, Deserializer, Serializer, de::Error as _};

    #[expect(
        clippy::trivially_copy_pass_by_ref,
        reason = "serde requires this signature"
    )]
    pub fn serialize<S: Serializer>(name: &EventName, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(name)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<EventName, D::Error> {
        let text = String::deserialize(from)?;
        EventName::parse(&text).ok_or_else(|| D::Error::custom("unknown event name"))
    }
}

/// Where the broker stores the acknowledgments of the baseline's durable consumers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ConsumerState {
    /// On disk, with as many replicas as the stream
    File,
    /// In memory on a single server
    Memory,
}
