//! Reads the output of `evidence get` and reports how it differs from what was signed.

use std::path::Path;

use client::failure::Failure;
use contracts::{
    canonical::Digest,
    ids::{ExecutionId, WorkspaceId},
    operations::evidence::{GetOutput, Proved},
    position::{Position, StreamId},
    subject::{AggregateId, Subject},
};
use domain::evidence::{
    checkpoint::Checkpoint,
    completeness::{CompletenessClaim, EvidencePart},
    tree,
};
use journal::stored::Entry;
use replay::{
    export::{InvalidLine, Line},
    report::EventLocation,
};

/// An event in the evidence.
pub struct EvidenceEntry {
    pub entry: Entry,
    pub hash: Digest,
    /// The inclusion proof of the event.
    pub proof: Vec<Digest>,
}

/// Reads an evidence file, regardless of its encoding and line endings.
pub fn read(path: &Path) -> Result<GetOutput, Failure> {
    parse(&client::input::read_normalized(path)?, path)
}

/// Parses the content of the evidence file at `path`.
pub fn parse(text: &str, path: &Path) -> Result<GetOutput, Failure> {
    serde_json::from_str(text).map_err(|error| {
        let file = path.display();
        let is_truncated = error.is_eof();
        let cause = if is_truncated {
            "the file is truncated".to_owned()
        } else {
            format!("not valid `evidence get` output: {error}")
        };
        Failure::Usage(format!("`{file}`: {cause}"))
    })
}

/// Converts the events in the evidence to log entries.
pub fn events(entries: Vec<Proved>) -> Result<Vec<EvidenceEntry>, Failure> {
    let entries = entries.into_iter().enumerate().map(|(index, proved)| {
        parse_entry(proved).map_err(|error| Failure::Usage(format!("`/entries/{index}`: {error}")))
    });
    entries.collect()
}

fn parse_entry(proved: Proved) -> Result<EvidenceEntry, InvalidLine> {
    let line = Line {
        stream: proved.stream,
        sequence: proved.sequence,
        subject: proved.subject,
        headers: proved.headers,
        payload: proved.payload,
        stored_at: proved.stored_at,
        check: None,
    };
    let entry = line.entry()?;
    Ok(EvidenceEntry {
        hash: entry.raw.hash(),
        entry,
        proof: proved.proof,
    })
}

impl EvidenceEntry {
    pub fn is_included_in(&self, checkpoint: &Checkpoint) -> bool {
        let Position { stream, sequence } = self.entry.position;
        let tree = checkpoint.trees.get(&stream);
        let event_location = tree.zip(sequence.checked_sub(1));
        event_location.is_some_and(|(tree, index)| {
            tree::verify_inclusion(&tree.root, tree.size, index, &self.hash, &self.proof)
        })
    }

    fn location(&self) -> EventLocation {
        let Entry { position, raw, .. } = &self.entry;
        match raw.subject.parse::<Subject>() {
            Ok(subject) => EventLocation::of(*position, &subject),
            Err(_) => EventLocation::without_event(*position, &raw.subject),
        }
    }

    /// Returns the event's sort key. Catalog events come first because decisions depend on them.
    fn sort_key(&self) -> (Option<StreamId>, u64) {
        let Position { stream, sequence } = self.entry.position;
        ((stream != StreamId::Catalogue).then_some(stream), sequence)
    }
}

/// Checks that these are exactly the signed events, in order. The signature covers the whole set. The error lists
/// one difference per line.
pub fn check_complete(
    checkpoint: &Checkpoint,
    workspace: &WorkspaceId,
    execution: ExecutionId,
    entries: &[EvidenceEntry],
) -> Result<(), Failure> {
    let hashes: Vec<_> = entries.iter().map(|item| item.hash).collect();
    let found_claim = CompletenessClaim::new(workspace.clone(), execution, &hashes);
    if checkpoint.claim.as_ref() != Some(&found_claim) {
        let mut lines = vec![
            "the events do not match the signed evidence for this execution: some were modified, removed, \
             inserted or reordered"
                .to_owned(),
        ];
        lines.extend(list_differences(checkpoint, &found_claim, entries));
        return Err(Failure::Unsuccessful(lines.join("\n")));
    }
    let is_moved = |pair: &&[EvidenceEntry]| matches!(pair, [one, other] if one.sort_key() >= other.sort_key());
    let mut moved = entries.windows(2).filter(is_moved).flatten();
    // The set of events is correct, so an event whose inclusion proof fails is the one whose position was
    // modified.
    if let Some(first) = moved.next() {
        let is_wrong = |it: &&EvidenceEntry| !it.is_included_in(checkpoint);
        let wrong = entries.iter().find(is_wrong).unwrap_or(first);
        let event_location = wrong.location();
        return Err(Failure::Unsuccessful(format!(
            "{event_location}: its `stream` or `sequence` was modified: the events are not in log order"
        )));
    }
    Ok(())
}

/// Lists the differences from what was signed, as far as they can be determined.
fn list_differences(
    checkpoint: &Checkpoint,
    found: &CompletenessClaim,
    entries: &[EvidenceEntry],
) -> Vec<String> {
    let Some(signed) = &checkpoint.claim else {
        return vec!["the checkpoint was not signed as part of any evidence".to_owned()];
    };
    let mut lines = Vec::new();
    let workspace = &signed.workspace;
    let execution = signed.execution;
    if (workspace, execution) != (&found.workspace, found.execution) {
        lines.push(format!(
            "`workspaceId` or `executionId` was modified: the evidence is signed for {execution} in \
             workspace `{workspace}`"
        ));
    }
    let changed = entries
        .iter()
        .filter(|item| !item.is_included_in(checkpoint));
    let changed: Vec<_> = changed.map(EvidenceEntry::location).collect();
    for location in &changed {
        lines.push(format!("{location}: the event was modified or inserted"));
    }
    let pairs = entries.windows(2);
    lines.extend(pairs.filter_map(|pair| match pair {
        [one, other] if one.sort_key() == other.sort_key() => {
            Some(format!("{}: the event appears twice", other.location()))
        }
        [one, other] if one.sort_key() > other.sort_key() && changed.is_empty() => Some(format!(
            "{}: the event appears after a later event",
            other.location()
        )),
        _ => None,
    }));
    if changed.is_empty() {
        lines.extend(list_gaps(entries));
    }
    if found.events != signed.events {
        let found = found.events;
        let signed = signed.events;
        lines.push(format!(
            "the evidence contains {found} events, but {signed} were signed"
        ));
    }
    lines
}

/// Lists the gaps in each aggregate's version sequence.
fn list_gaps(entries: &[EvidenceEntry]) -> Vec<String> {
    let mut reached: Vec<(AggregateId, u64)> = Vec::new();
    let mut lines = Vec::new();
    let subjects = entries.iter().map(|it| it.entry.raw.subject.parse());
    for Subject {
        aggregate, version, ..
    } in subjects.flatten()
    {
        let before = reached.iter_mut().find(|(known, _)| *known == aggregate);
        let expected = before.as_ref().map_or(1, |(_, version)| version + 1);
        if version > expected {
            let last = version - 1;
            lines.push(format!(
                "{aggregate}: versions {expected} to {last} are missing"
            ));
        }
        match before {
            Some((_, reached)) => *reached = version,
            None => reached.push((aggregate, version)),
        }
    }
    lines
}

/// Returns true if the entry belongs to the execution, its incidents, or the catalog that its decisions were based
/// on.
pub fn belongs_to(workspace: &WorkspaceId, execution: ExecutionId, entry: &Entry) -> bool {
    let subject = entry.raw.subject.parse::<Subject>().ok();
    subject
        .and_then(|it| EvidencePart::of(workspace, execution, &it.aggregate))
        .is_some()
}
