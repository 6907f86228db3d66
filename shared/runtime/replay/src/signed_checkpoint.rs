//! Checks that the log matches a signed checkpoint, and that the evidence exported from it was complete.

use std::collections::BTreeMap;

use contracts::{
    canonical::Digest,
    ids::PrincipalId,
    position::{Position, StreamId},
    record::RecordedEvent,
    subject::Subject,
    time::Timestamp,
};
use domain::evidence::{
    checkpoint::{Checkpoint, Tree},
    completeness::{CatalogueBound, CompletenessClaim, EvidencePart},
    tree::IncrementalTree,
};
use journal::stored::Entry;

/// Rebuilds each stream's Merkle tree as the log is read, and compares it with the tree in a signed checkpoint.
pub struct CheckpointVerifier {
    trees: BTreeMap<StreamId, (Tree, IncrementalTree)>,
    /// Present if the checkpoint was created for an execution's evidence.
    evidence: Option<EvidenceVerifier>,
}

/// Collects the events that an execution's evidence must contain, to check the checkpoint's claim that the evidence
/// is complete.
struct EvidenceVerifier {
    shown: CompletenessClaim,
    decided_on: CatalogueBound,
    catalogue: Vec<(u64, Option<Timestamp>, Option<PrincipalId>, Digest)>,
    execution: Vec<Digest>,
    is_erased: bool,
}

impl CheckpointVerifier {
    pub fn new(checkpoint: &Checkpoint) -> Self {
        let trees = checkpoint.trees.iter();
        Self {
            trees: trees
                .map(|(stream, tree)| (*stream, (*tree, IncrementalTree::default())))
                .collect(),
            evidence: checkpoint.claim.clone().map(|claim| EvidenceVerifier {
                shown: claim,
                decided_on: CatalogueBound::empty(),
                catalogue: Vec::new(),
                execution: Vec::new(),
                is_erased: false,
            }),
        }
    }

    /// Processes the next event of a stream. Events after the checkpoint are ignored.
    pub fn observe(&mut self, entry: &Entry) {
        let Some((tree, rebuilt)) = self.trees.get_mut(&entry.position.stream) else {
            return;
        };
        if entry.position.sequence > tree.size {
            return;
        }
        let recorded = entry.recorded.as_ref().ok();
        let hash = recorded.map_or_else(|| entry.raw.hash(), |recorded| recorded.hash);
        rebuilt.add(&hash);
        if let Some(evidence) = &mut self.evidence {
            evidence.observe(entry, recorded, hash);
        }
    }

    /// Like [`Self::observe`], for an event of which only the leaf hash is known.
    pub fn observe_leaf(&mut self, position: Position, leaf: Digest) {
        if let Some((tree, rebuilt)) = self.trees.get_mut(&position.stream)
            && position.sequence <= tree.size
        {
            rebuilt.add_leaf(leaf);
        }
    }

    /// Returns the differences from the checkpoint, with their positions.
    pub fn finish(self) -> impl Iterator<Item = (Position, String)> {
        let evidence_difference = self.evidence.and_then(EvidenceVerifier::finish);
        let streams = self.trees.into_iter().filter_map(|(stream, (tree, rebuilt))| {
            let found = rebuilt.size();
            let signed = tree.size;
            let name = stream.name();
            let message = if found < signed {
                format!(
                    "`{name}` contains only {found} of the {signed} events in the checkpoint; if this is an \
                     export, it may predate the checkpoint"
                )
            } else if rebuilt.root() == tree.root {
                return None;
            } else {
                format!("the first {signed} events of `{name}` do not match the checkpoint")
            };
            let sequence = found.min(signed);
            Some((Position { stream, sequence }, message))
        });
        streams.chain(evidence_difference)
    }
}

impl EvidenceVerifier {
    fn observe(&mut self, entry: &Entry, recorded: Option<&RecordedEvent>, hash: Digest) {
        let subject = match recorded {
            Some(recorded) => Some(recorded.subject.aggregate.clone()),
            None => entry
                .raw
                .subject
                .parse()
                .ok()
                .map(|it: Subject| it.aggregate),
        };
        let workspace = &self.shown.workspace;
        let execution = self.shown.execution;
        let sequence = entry.position.sequence;
        let time = recorded.map(RecordedEvent::time);
        match subject.and_then(|it| EvidencePart::of(workspace, execution, &it)) {
            Some(EvidencePart::Catalogue) => self.catalogue.push((sequence, time, None, hash)),
            Some(EvidencePart::Principal(id)) => {
                self.catalogue.push((sequence, time, Some(id), hash));
            }
            Some(EvidencePart::Execution) => {
                if let Some(recorded) = recorded {
                    self.decided_on.add(recorded);
                }
                self.execution.push(hash);
                self.is_erased |= entry.stub().is_some();
            }
            None => {}
        }
    }

    fn finish(self) -> Option<(Position, String)> {
        // Only its content shows which catalog events an execution used.
        if self.is_erased {
            return None;
        }
        let CompletenessClaim {
            workspace,
            execution,
            events,
            ..
        } = self.shown.clone();
        let catalogue = self.catalogue.into_iter();
        let bound = &self.decided_on;
        let decided_on = catalogue.filter(|(sequence, time, principal, _)| {
            let is_involved = principal
                .as_ref()
                .is_none_or(|id| bound.principals.contains(id));
            is_involved && bound.includes(*sequence, *time)
        });
        let mut all: Vec<Digest> = decided_on.map(|(.., hash)| hash).collect();
        all.extend(self.execution);
        let found = all.len();
        (CompletenessClaim::new(workspace, execution, &all) != self.shown).then(|| {
            let position = Position {
                stream: StreamId::Catalogue,
                sequence: 0,
            };
            let message = format!(
                "the evidence for {execution} does not match the log: it lists {events} events as complete, \
                 and the log contains {found}"
            );
            (position, message)
        })
    }
}
