//! Checks whether a log is an extension of its earlier state.

use std::{collections::BTreeMap, fmt};

use contracts::{canonical::Digest, position::StreamId};

use super::{
    checkpoint::{Checkpoint, Tree},
    tree,
};

/// Consistency proofs, keyed by stream name.
pub type Proofs = BTreeMap<String, Vec<Digest>>;

/// The reason why a later checkpoint is not consistent with an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Inconsistency {
    /// Both checkpoints are validly signed but contradict each other, which proves that the log was altered.
    Contradicts(Contradiction),
    /// The stream may be a valid extension, but there is no valid proof of it.
    Unproved(StreamId),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Contradiction {
    Shrunk {
        stream: StreamId,
        before: u64,
        now: u64,
    },
    Rewritten {
        stream: StreamId,
        size: u64,
    },
    /// The set of streams differs, although it is fixed when a log is created.
    StreamsChanged,
}

/// Returns every inconsistency between `before` and `now`.
pub fn find_inconsistencies(
    before: &Checkpoint,
    now: &Checkpoint,
    proofs: &Proofs,
) -> Vec<Inconsistency> {
    if !before.trees.keys().eq(now.trees.keys()) {
        return vec![Inconsistency::Contradicts(Contradiction::StreamsChanged)];
    }
    let streams = before.trees.iter().zip(now.trees.values());
    streams
        .filter_map(|((stream, before), now)| check_stream(*stream, before, now, proofs))
        .collect()
}

fn check_stream(
    stream: StreamId,
    before: &Tree,
    now: &Tree,
    proofs: &Proofs,
) -> Option<Inconsistency> {
    let contradiction = if now.size < before.size {
        Contradiction::Shrunk {
            stream,
            before: before.size,
            now: now.size,
        }
    } else if now.size == before.size && now.root != before.root {
        let size = now.size;
        Contradiction::Rewritten { stream, size }
    } else {
        let proof = proofs.get(&stream.name()).map_or(&[][..], Vec::as_slice);
        let before = (before.size, &before.root);
        let now = (now.size, &now.root);
        return (!tree::verify_consistency(before, now, proof))
            .then_some(Inconsistency::Unproved(stream));
    };
    Some(Inconsistency::Contradicts(contradiction))
}

impl fmt::Display for Inconsistency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Contradicts(contradiction) => contradiction.fmt(f),
            Self::Unproved(stream) => {
                let stream = stream.name();
                write!(
                    f,
                    "there is no valid proof that `{stream}` extends its earlier state"
                )
            }
        }
    }
}

impl fmt::Display for Contradiction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Shrunk {
                stream,
                before,
                now,
            } => {
                let stream = stream.name();
                write!(f, "`{stream}` shrank from {before} to {now} events")
            }
            Self::Rewritten { stream, size } => {
                let stream = stream.name();
                write!(
                    f,
                    "`{stream}` still has {size} events, but their content has changed"
                )
            }
            Self::StreamsChanged => f.write_str("the log has a different set of streams"),
        }
    }
}
