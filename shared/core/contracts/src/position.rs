//! Positions in the log, and the opaque position token returned to callers.
//!
//! A position is a stream and a sequence number in it. A token contains at most one position per stream. A client
//! passes the token from one response to the next request, so that it never reads an older state than it has
//! already seen.
//!
//! A restored log assigns the sequence numbers of lost events again, so its tokens also name their epoch.

use std::{collections::BTreeMap, fmt, str::FromStr};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::time::Timestamp;

/// The stream index under which a token contains its epoch. No log has that stream, and released clients preserve it.
const EPOCH_INDEX: u8 = u8::MAX;

/// A stream of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum StreamId {
    /// A stream of executions and incidents, by shard: `CONTROL_PLANE_00` and so on.
    Log(u8),
    Catalogue,
}

impl StreamId {
    /// Returns the stream's name on the broker.
    pub fn name(self) -> String {
        match self {
            Self::Log(index) => format!("CONTROL_PLANE_{index:02}"),
            Self::Catalogue => "CONTROL_PLANE_CATALOGUE".to_owned(),
        }
    }

    /// Returns the stream with this name. It may not exist in a particular log.
    pub fn parse_name(name: &str) -> Option<Self> {
        let streams = (0..crate::subject::SHARDS).map(Self::Log);
        let mut streams = streams.chain([Self::Catalogue]);
        streams.find(|stream| stream.name() == name)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    pub stream: StreamId,
    pub sequence: u64,
}

/// The positions that a reader has seen or must see, with at most one sequence number per stream.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Positions {
    sequences: BTreeMap<StreamId, u64>,
    epoch: Option<Timestamp>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid position token: copy it unchanged from an earlier response")]
pub struct InvalidToken;

impl Positions {
    /// Returns the position before the first event.
    pub fn start() -> Self {
        Self::default()
    }

    /// Returns the time of the last restore before the token was issued. Only tokens in the API have one.
    pub fn epoch(&self) -> Option<Timestamp> {
        self.epoch
    }

    #[must_use]
    pub fn in_epoch(self, epoch: Option<Timestamp>) -> Self {
        Self { epoch, ..self }
    }

    /// Moves back to `end` in every stream that is past it.
    pub fn limit_to(&mut self, end: &Self) {
        for (stream, sequence) in &mut self.sequences {
            *sequence = (*sequence).min(end.get(*stream));
        }
    }

    pub fn get(&self, stream: StreamId) -> u64 {
        self.sequences.get(&stream).copied().unwrap_or(0)
    }

    /// Advances to `position`. Never moves backward.
    pub fn advance(&mut self, position: Position) {
        let reached = self.sequences.entry(position.stream).or_default();
        *reached = (*reached).max(position.sequence);
    }

    /// Advances to every position in `other`. Never moves backward.
    pub fn advance_to(&mut self, other: &Self) {
        for position in other.iter() {
            self.advance(position);
        }
    }

    /// Returns the positions moved back by `events` in each stream.
    #[must_use]
    pub fn back(&self, events: u64) -> Self {
        let earlier = |position: Position| {
            let sequence = position.sequence.saturating_sub(events);
            (position.stream, sequence)
        };
        Self {
            sequences: self.iter().map(earlier).collect(),
            epoch: self.epoch,
        }
    }

    /// Returns whether these positions have reached `other` in every stream.
    pub fn covers(&self, other: &Self) -> bool {
        other
            .iter()
            .all(|wanted| self.get(wanted.stream) >= wanted.sequence)
    }

    pub fn iter(&self) -> impl Iterator<Item = Position> {
        self.sequences
            .iter()
            .map(|(&stream, &sequence)| Position { stream, sequence })
    }
}

impl From<Position> for Positions {
    fn from(position: Position) -> Self {
        let mut positions = Self::start();
        positions.advance(position);
        positions
    }
}

/// Formats as `v1` followed, for each stream, by its two-digit index (or `c`) and the sequence number in
/// hexadecimal: `v1.00-1f4.c-9`.
impl fmt::Display for Positions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("v1")?;
        for (stream, sequence) in &self.sequences {
            if let StreamId::Log(index) = stream {
                write!(f, ".{index:02}-{sequence:x}")?;
            }
        }
        if let Some(epoch) = self.epoch {
            write!(f, ".{EPOCH_INDEX}-{:x}", epoch.as_millis())?;
        }
        if let Some(sequence) = self.sequences.get(&StreamId::Catalogue) {
            write!(f, ".c-{sequence:x}")?;
        }
        Ok(())
    }
}

impl FromStr for Positions {
    type Err = InvalidToken;

    fn from_str(text: &str) -> Result<Self, InvalidToken> {
        let mut parts = text.split('.');
        if parts.next() != Some("v1") {
            return Err(InvalidToken);
        }
        let mut positions = Self::start();
        for part in parts {
            let (stream, sequence) = part.split_once('-').ok_or(InvalidToken)?;
            let stream = match stream {
                "c" => StreamId::Catalogue,
                index => StreamId::Log(index.parse().map_err(|_| InvalidToken)?),
            };
            let sequence = u64::from_str_radix(sequence, 16).map_err(|_| InvalidToken)?;
            if stream == StreamId::Log(EPOCH_INDEX) {
                let ms = i64::try_from(sequence).map_err(|_| InvalidToken)?;
                positions.epoch = Some(Timestamp::from_millis(ms));
            } else {
                positions.advance(Position { stream, sequence });
            }
        }
        if positions.to_string() == text {
            Ok(positions)
        } else {
            Err(InvalidToken)
        }
    }
}

impl Serialize for Positions {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Positions {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?
            .parse()
            .map_err(de::Error::custom)
    }
}

impl JsonSchema for Positions {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Position".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "description": "An opaque log position. Pass it back unchanged; do not parse or compare it." })
    }
}
