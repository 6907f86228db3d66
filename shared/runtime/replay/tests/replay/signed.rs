//! Tampering that replay detects only with a signed checkpoint, and replay of a single execution from its evidence,
//! without the rest of the log.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{canonical::Digest, position::StreamId};
use domain::evidence::{
    checkpoint::{Checkpoint, Tree},
    completeness::{CompletenessClaim, EvidencePart},
    tree::IncrementalTree,
};
use journal::layout::StreamCount;
use replay::{Options, Proofs, Report, Source, export::Line, report::DifferenceKind};

use crate::{
    cases,
    copies::{Copy, subject},
    deciders::{World, aggregate_id, only, workspace},
    documents::bundle,
};

/// Returns a checkpoint that covers the whole log.
pub fn checkpoint(copy: &Copy) -> Checkpoint {
    let streams = StreamCount::try_new(copy.header.streams).unwrap().streams();
    let trees = streams
        .into_iter()
        .map(|stream| (stream, IncrementalTree::default()));
    let mut trees: BTreeMap<StreamId, IncrementalTree> = trees.collect();
    for line in &copy.lines {
        let entry = line.clone().entry().unwrap();
        let hash = entry.recorded.unwrap().hash;
        assert_eq!(
            entry.raw.hash(),
            hash,
            "the raw and the decoded event must have the same hash"
        );
        trees.entry(entry.position.stream).or_default().add(&hash);
    }
    let trees = trees.into_iter().map(|(stream, growing)| {
        let (size, root) = (growing.size(), growing.root());
        (stream, Tree { size, root })
    });
    Checkpoint {
        at: "2030-06-02T12:00:00Z".parse().unwrap(),
        trees: trees.collect(),
        claim: None,
    }
}

pub async fn replay_against(copy: &Copy, checkpoint: &Checkpoint) -> Report {
    let options = Options {
        checkpoint: Some(checkpoint.clone()),
        ..Options::default()
    };
    copy.replay_with(&options).await
}

/// Checks that replay finds a single difference with the checkpoint and none without it, and
/// returns the message.
async fn only_the_checkpoint_shows(copy: &Copy, signed: &Checkpoint) -> String {
    copy.replay_with_exit_code(0).await;
    let report = replay_against(copy, signed).await;
    assert_eq!(report.exit_code(), 1, "{report}");
    assert_eq!(report.matched_checkpoint, None);
    let kinds: Vec<_> = report.differences.iter().map(|it| it.what).collect();
    assert_eq!(kinds, [DifferenceKind::Checkpoint], "{report}");
    report.differences[0].message.clone()
}

#[tokio::test]
async fn a_log_matches_its_checkpoint_even_after_it_has_grown() {
    let mut world = World::new(4).await;
    cases::echo(&mut world, 1).await;
    let signed = checkpoint(&world.export().await);
    cases::refund(&mut world, "a").await;
    let copy = world.export().await;
    for signed in [signed, checkpoint(&copy)] {
        let report = replay_against(&copy, &signed).await;
        assert_eq!(report.exit_code(), 0, "{report}");
        assert!(
            report
                .to_string()
                .contains("the log matches the checkpoint of 2030-06-02")
        );
    }
}

#[tokio::test]
async fn a_checkpoint_detects_a_truncated_log_and_a_completely_forged_log() {
    let mut world = World::new(1).await;
    cases::echo(&mut world, 1).await;
    let before = world.export().await;
    cases::echo(&mut world, 2).await;
    let signed = checkpoint(&world.export().await);
    let why = only_the_checkpoint_shows(&before, &signed).await;
    assert!(why.contains("contains only"), "{why}");

    let mut other = World::new(1).await;
    cases::echo(&mut other, 3).await;
    cases::echo(&mut other, 2).await;
    let forged = other.export().await;
    let why = only_the_checkpoint_shows(&forged, &signed).await;
    assert!(why.contains("do not match the checkpoint"), "{why}");
}

/// The signer claims that the evidence is complete. The log can disprove that claim.
#[tokio::test]
async fn the_log_reveals_events_omitted_from_evidence() {
    let (copy, id) = cases::exported_refund().await;
    let shown = copy.lines.iter().filter(|line| {
        let aggregate = subject(line).aggregate;
        EvidencePart::of(&workspace(), id, &aggregate).is_some()
    });
    let hashes: Vec<_> = shown
        .map(|line| line.clone().entry().unwrap().raw.hash())
        .collect();
    let replay_claiming = async |hashes: &[Digest]| {
        let signed = Checkpoint {
            claim: Some(CompletenessClaim::new(workspace(), id, hashes)),
            ..checkpoint(&copy)
        };
        replay_against(&copy, &signed).await
    };
    let all = replay_claiming(&hashes).await;
    assert_eq!(all.exit_code(), 0, "{all}");
    // Omit the last catalog event, and then the execution's final event.
    let catalogue = copy.header.positions.get(StreamId::Catalogue);
    for index in [usize::try_from(catalogue).unwrap() - 1, hashes.len() - 1] {
        let mut some = hashes.clone();
        some.remove(index);
        let report = replay_claiming(&some).await;
        assert_eq!(report.differences.len(), 1, "{report}");
        let why = &report.differences[0].message;
        assert!(
            why.contains("events as complete, and the log contains"),
            "{why}"
        );
    }
}

/// Evidence omits the catalog events of other workspaces, although the decisions refer to later catalog positions.
#[tokio::test]
async fn an_execution_is_replayed_from_its_evidence_alone() {
    let mut world = World::new(4).await;
    world.activate_in("other".parse().unwrap(), bundle()).await;
    let refund = cases::refund(&mut world, "a").await;
    world.activate_in("other".parse().unwrap(), bundle()).await;
    let echo = cases::echo(&mut world, 1).await;
    let copy = world.export().await;
    for execution in [refund, echo] {
        let aggregate = aggregate_id(execution);
        let is_shown = |line: &&Line| {
            let shown = subject(line).aggregate;
            let is_catalogue = line.stream == StreamId::Catalogue.name();
            shown == aggregate || is_catalogue && *shown.workspace() == workspace()
        };
        let shown = || {
            let shown = copy.lines.iter().filter(is_shown);
            shown.map(|line| line.clone().entry().unwrap())
        };
        let last = shown().next_back().unwrap();
        for unproved in [BTreeSet::new(), BTreeSet::from([last.position])] {
            let proofs = Proofs {
                entries: shown().collect(),
                end: copy.header.positions.clone(),
                unproved: unproved.clone(),
            };
            let report = replay::run(Source::Proofs(proofs), &only(execution)).await;
            let report = report.unwrap();
            assert_eq!(report.differences.len(), unproved.len(), "{report}");
            assert_eq!(report.summary.not_rederived, 0, "{report}");
            assert!(report.summary.decisions > 5, "{report}");
        }
    }
}
