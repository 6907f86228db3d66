//! Erased schedules, padding, and erasures that are recorded during a read.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
};

use contracts::{
    canonical::Digest,
    erasure::{Basis, DELETION_MS, Tombstone},
    event::Service,
    events::{RULES_VERSION, workspace::ErasureRecorded},
    position::StreamId,
    record::{Cause, seal},
    subject::{AggregateId, AggregateKind, Shard},
};
use domain::{catalogue::Catalogue, evidence::checkpoint::CheckpointSigner, retention::Retention};
use journal::{
    Aggregates as _,
    erased::{Redaction, Stub},
    history::ReadConsistency,
    stored::Raw,
};
use replay::{
    Options, ReplayError, Report, Selection, Source,
    export::{Header, Item, Line, file::Message},
    remote::{NextItems, RemoteLog, Reopened},
    report::DifferenceKind,
};

use crate::{
    cases,
    copies::{Copy, subject},
    deciders::{World, aggregate_id, only, workspace},
    schedules,
    signed::{checkpoint, replay_against},
};

/// Returns the workspace's first erasure, recorded and completed by the projector.
async fn erasure_of(world: &World, history: &AggregateId) -> Redaction {
    let now = world.in_ms(0);
    let loaded = world
        .journal
        .load(history, ReadConsistency::Confirmed)
        .await
        .unwrap();
    let events: Vec<_> = loaded.into_iter().map(|it| it.1).collect();
    let erasable = domain::erasure::assess(&events, false, now).unwrap();
    let signer = CheckpointSigner::new("test".parse().unwrap(), skills::key::keygen([7; 32]));
    let is_schedule = history.kind() == AggregateKind::Schedule;
    let record = ErasureRecorded {
        basis: Basis::Request,
        fulfilled: BTreeSet::new(),
        erased_by: "ada".to_owned(),
        reason: "Request 12".to_owned(),
        executions: u64::from(!is_schedule),
        tasks: 0,
        schedules: is_schedule.then(schedules::id).into_iter().collect(),
        tombstones: 1,
        messages: BTreeSet::new(),
        oldest: None,
        signer: signer.verifier().to_string(),
        erased_at: now,
        delete_by: Some(now.plus_ms(DELETION_MS)),
        rules: RULES_VERSION,
    };
    let append = |state: &Retention, event| {
        let aggregate = AggregateId::erasures(workspace());
        seal(
            &aggregate,
            state.head.as_ref(),
            event,
            Service::Projector,
            &Cause::default(),
            now,
        )
        .unwrap()
    };
    let (envelope, record) = append(&Retention::default(), record.into());
    let state = Retention::default().evolve(&record);
    let (completion, _) = append(&state, state.complete([1].into(), now).remove(0));
    let tombstone = Tombstone {
        record: record.hash,
        history: erasable.history,
        summary: erasable.summary,
    };
    let note = signer.sign_note(&tombstone.to_note_body().unwrap());
    Redaction {
        tombstones: [(history.prefix().to_owned(), note.into())].into(),
        objects: BTreeSet::new(),
        rejected_messages: BTreeSet::new(),
        records: vec![Raw::from(&envelope), Raw::from(&completion)],
        at: now,
    }
}

/// Returns the snapshot `before` as it is read if the erasure in `after` takes effect at `version` of its history.
fn overtaken(before: &Copy, after: &Copy, version: u64) -> Copy {
    let mut copy = before.clone();
    for line in copy
        .lines
        .iter_mut()
        .filter(|it| subject(it).version >= version)
    {
        *line = after
            .lines
            .iter()
            .find(|it| it.subject == line.subject)
            .unwrap()
            .clone();
    }
    copy
}

/// The results of consecutive reads through the API.
struct Snapshots(VecDeque<Copy>);

impl RemoteLog for Snapshots {
    fn header(&self) -> &Header {
        &self.0[0].header
    }

    fn next_items(&mut self) -> NextItems<'_> {
        let entries = self.0[0].lines.drain(..).map(|it| it.entry().unwrap());
        let items: Vec<_> = entries
            .map(|entry| {
                Item::Message(Box::new(Message {
                    entry,
                    is_modified: false,
                }))
            })
            .collect();
        Box::pin(async { Ok((!items.is_empty()).then_some(items)) })
    }

    fn reopen(&mut self) -> Reopened<'_> {
        self.0.pop_front();
        Box::pin(async { Ok(()) })
    }
}

async fn replay_reads(reads: impl IntoIterator<Item = Copy>) -> Result<Report, ReplayError> {
    let log = Snapshots(reads.into_iter().collect());
    replay::run(Source::Remote(Box::new(log)), &Selection::All).await
}

/// Checks a read that lacks the record, and one that also lacks the tombstone.
async fn assert_distinguished_from_tampering(before: &Copy, after: &Copy) {
    for version in [1, 2] {
        let torn = overtaken(before, after, version);
        let report = replay_reads([torn.clone(), after.clone()]).await.unwrap();
        assert_eq!(report.exit_code(), 0, "{report}");
        assert_eq!(report.erasures.len(), 1);

        let report = replay_reads([torn.clone(), torn]).await.unwrap();
        assert_eq!(report.differences[0].what, DifferenceKind::Erasure);
    }
}

#[tokio::test]
async fn the_runs_of_an_erased_schedule_still_replay() {
    let mut world = World::new(1).await;
    schedules::all(&mut world).await;
    let later = cases::echo(&mut world, 1).await;
    let before = world.export().await;
    let schedule = AggregateId::schedule(workspace(), &schedules::id());
    let redaction = erasure_of(&world, &schedule).await;

    // This reader has seen the creation, and gets a stub in place of the disabling.
    let mut catalogue = Catalogue::empty();
    let end = before.header.positions.get(StreamId::Catalogue);
    host::catalogue::fold_to(&world.journal, &mut catalogue, end - 1)
        .await
        .unwrap();
    assert_eq!(catalogue.all_schedules().count(), 1);
    world.journal.erase(&redaction);
    host::catalogue::fold_to(&world.journal, &mut catalogue, end)
        .await
        .unwrap();
    assert_eq!(catalogue.all_schedules().count(), 0);
    assert!(!catalogue.apply_stub(end + 1, &AggregateId::policy(workspace())));

    let after = world.export().await;
    let report = replay_against(&after, &checkpoint(&before)).await;
    assert_eq!(report.exit_code(), 0, "{report}");
    assert!(report.to_string().contains("1 schedule erased"), "{report}");
    let source = Source::Journal(Arc::new(world.journal.clone()));
    assert_eq!(
        replay::run(source, &only(later)).await.unwrap().exit_code(),
        0
    );
    assert_distinguished_from_tampering(&before, &after).await;
}

#[tokio::test]
async fn a_replay_starts_again_if_an_erasure_interrupts_it() {
    let mut world = World::new(1).await;
    let execution = aggregate_id(cases::echo(&mut world, 1).await);
    let before = world.export().await;
    let mut redaction = Some(erasure_of(&world, &execution).await);
    let journal = world.journal.clone();
    let source = Source::Journal(Arc::new(journal.clone()));
    let mut erase_once = |_| {
        if let Some(redaction) = redaction.take() {
            journal.erase(&redaction);
        }
    };
    let report = replay::run_with_options(
        source,
        &Selection::All,
        &Options::default(),
        &mut erase_once,
    )
    .await
    .unwrap();
    assert_eq!(report.exit_code(), 0, "{report}");
    assert_eq!(report.erasures.len(), 1);

    let after = world.export().await;
    assert_distinguished_from_tampering(&before, &after).await;
    let always_interrupted = (1..=5).map(|version| overtaken(&before, &after, version));
    assert!(matches!(
        replay_reads(always_interrupted).await,
        Err(ReplayError::Interrupted(_))
    ));
}

/// Returns a line in the form of padding, at the position of `line`.
fn padding(line: &Line, hash: Digest) -> Line {
    let shard = Shard::of("padding-0");
    Line {
        subject: format!("controlPlane.global.task.{shard}.padding-0.2.task.declared"),
        headers: vec![("cp-erased".to_owned(), hash.to_string())],
        payload: String::new(),
        check: None,
        ..line.clone()
    }
}

#[tokio::test]
async fn padding_is_ignored_but_cannot_conceal_an_event() {
    let mut world = World::new(1).await;
    cases::echo(&mut world, 1).await;
    let copy = world.export().await;
    let last = copy.lines.last().unwrap();
    let mut padded = copy.clone();
    for _ in 0..2 {
        padded.push(padding(last, Stub::padding_hash()));
    }
    assert_eq!(padded.replay().await, copy.replay().await);

    for hash in [
        Stub::padding_hash(),
        last.clone().entry().unwrap().raw.hash(),
    ] {
        let mut forged = copy.clone();
        *forged.lines.last_mut().unwrap() = padding(last, hash);
        let report = replay_against(&forged, &checkpoint(&copy)).await;
        assert_eq!(report.exit_code(), 1, "{report}");
    }
}
