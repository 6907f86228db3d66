//! Checks that the log matches a signed checkpoint, and that the evidence exported from it was complete.

use std::collections::BTreeMap;

use contracts::{
    canonical::Digest,
    position::{Position, StreamId},
    record::Recorded,
    subject::Subject,
    time::Timestamp,
};
use domain::evidence::{
    checkpoint::{Checkpoint, Tree},
    shown::{DecidedOn, Part, Shown},
    tree::Growing,
};
use journal::stored::Entry;

/// The signed state of the log, and the part of it that has been read so far.
pub struct Signed {
    trees: BTreeMap<StreamId, (Tree, Growing)>,
    /// Present if the checkpoint was created for an execution's evidence.
    evidence: Option<Evidence>,
}

/// The events that complete evidence must contain.
struct Evidence {
    shown: Shown,
    decided_on: DecidedOn,
    catalogue: Vec<(u64, Option<Timestamp>, Digest)>,
    execution: Vec<Digest>,
}

impl Signed {
    pub fn new(checkpoint: &Checkpoint) -> Self {
        let trees = checkpoint.trees.iter();
        Self {
            trees: trees
                .map(|(stream, tree)| (*stream, (*tree, Growing::default())))
                .collect(),
            evidence: checkpoint.shown.clone().map(|shown| Evidence {
                shown,
                decided_on: DecidedOn::nothing(),
                catalogue: Vec::new(),
                execution: Vec::new(),
            }),
        }
    }

    /// Processes the next event of a stream. Events after the checkpoint are ignored.
    pub fn take(&mut self, entry: &Entry) {
        let Some((tree, growing)) = self.trees.get_mut(&entry.position.stream) else {
            return;
        };
        if entry.position.sequence > tree.size {
            return;
        }
        let recorded = entry.recorded.as_ref().ok();
        let hash = recorded.map_or_else(|| entry.raw.hash(), |recorded| recorded.hash);
        growing.add(&hash);
        if let Some(evidence) = &mut self.evidence {
            evidence.take(entry, recorded, hash);
        }
    }

    /// Returns the differences from the checkpoint, with their positions.
    pub fn finish(self) -> impl Iterator<Item = (Position, String)> {
        let otherwise = self.evidence.and_then(Evidence::finish);
        let streams = self.trees.into_iter().filter_map(|(stream, (tree, growing))| {
            let (found, signed, name) = (growing.size(), tree.size, stream.name());
            let why = if found < signed {
                format!(
                    "`{name}` contains only {found} of the {signed} events in the checkpoint; if this is an \
                     export, it may predate the checkpoint"
                )
            } else if growing.root() == tree.root {
                return None;
            } else {
                format!("the first {signed} events of `{name}` do not match the checkpoint")
            };
            let sequence = found.min(signed);
            Some((Position { stream, sequence }, why))
        });
        streams.chain(otherwise)
    }
}

impl Evidence {
    fn take(&mut self, entry: &Entry, recorded: Option<&Recorded>, hash: Digest) {
        let subject = match recorded {
            Some(recorded) => Some(recorded.subject.aggregate.clone()),
            None => entry
                .raw
                .subject
                .parse()
                .ok()
                .map(|it: Subject| it.aggregate),
        };
        let (workspace, execution) = (&self.shown.workspace, self.shown.execution);
        match subject.and_then(|it| Part::of(workspace, execution, &it)) {
            Some(Part::Catalogue) => {
                let time = recorded.map(Recorded::time);
                self.catalogue.push((entry.position.sequence, time, hash));
            }
            Some(Part::Execution) => {
                if let Some(recorded) = recorded {
                    self.decided_on.add(recorded);
                }
                self.execution.push(hash);
            }
            None => {}
        }
    }

    fn finish(self) -> Option<(Position, String)> {
        let Shown {
            workspace,
            execution,
            events,
            ..
        } = self.shown.clone();
        let catalogue = self.catalogue.into_iter();
        let decided_on =
            catalogue.filter(|(sequence, time, _)| self.decided_on.takes(*sequence, *time));
        let mut all: Vec<Digest> = decided_on.map(|(_, _, hash)| hash).collect();
        all.extend(self.execution);
        let found = all.len();
        (Shown::new(workspace, execution, &all) != self.shown).then(|| {
            let place = Position {
                stream: StreamId::Catalogue,
                sequence: 0,
            };
            let why = format!(
                "the evidence for {execution} does not match the log: it lists {events} events as complete, \
                 and the log contains {found}"
            );
            (place, why)
        })
    }
}
