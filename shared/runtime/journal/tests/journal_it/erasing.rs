//! Erasure while the log is in use: hiding histories, and then deleting their bytes.

use std::{collections::BTreeSet, fs, path::Path, process::Command};

use contracts::{
    canonical::Digest,
    envelope::Envelope,
    erasure::{ErasedSummary, HistoryDigest, Tombstone},
    event::EventName,
    position::Positions,
    subject::AggregateId,
};
use futures::future::select_all;
use journal::{
    Journal,
    append::AppendError,
    erased::{PendingErasure, Stub},
    history::{LoadError, ReadConsistency},
    jetstream::{Archiver, Sweeper},
    tail::Scope,
};

use crate::{
    archiver::{STREAM, api, archiver_of, assert_complete, written},
    backends::{World, now},
    samples::{append_each, chain, execution, history, sealed, sized_history, skill},
    shipping::restore,
    storing::{Place, admin},
};

const SECRET: &str = "customer-4711@example.com";

/// Appends a history that has the secret in an event and in a large payload.
async fn personal(journal: &dyn Journal) -> AggregateId {
    let aggregate = execution();
    let texts = [1, 5_000].map(|count| {
        (
            EventName::Paused,
            format!("{SECRET} {aggregate}").repeat(count),
        )
    });
    append_each(journal, &chain(&aggregate, texts.into_iter())).await;
    aggregate
}

/// The journal does not interpret a record, so any event of the catalog can be one.
fn erasure_of(histories: &[AggregateId], records: &AggregateId) -> (PendingErasure, Envelope) {
    let (envelope, record) = sealed(records, None, EventName::SkillDisabled, "");
    let tombstone = Tombstone {
        record: record.hash,
        history: HistoryDigest::default(),
        summary: ErasedSummary {
            created_at: now(),
            updated_at: now(),
            requester: None,
            execution: None,
        },
    };
    let note = format!("test\n{}", tombstone.to_note_body().unwrap());
    let erasure = PendingErasure {
        record: record.hash,
        subject: envelope.subject.text(),
        at: now(),
        tombstones: histories
            .iter()
            .map(|it| (it.prefix().to_owned(), note.clone().into()))
            .collect(),
        rejected_messages: BTreeSet::new(),
    };
    (erasure, envelope)
}

async fn hide(archiver: &Archiver, journal: &dyn Journal, histories: &[AggregateId]) {
    let freeze = archiver.freeze(histories).await.unwrap();
    let (erasure, record) = erasure_of(histories, &skill());
    assert!(
        archiver
            .hide(&freeze, erasure, &record, journal)
            .await
            .unwrap()
    );
    archiver.thaw(freeze).await.unwrap();
}

/// Checks every way to read the histories, and returns the hashes of all events.
async fn assert_erased(journal: &dyn Journal, histories: &[AggregateId]) -> Vec<Digest> {
    for it in histories {
        assert!(matches!(
            journal.load(it, ReadConsistency::Nearest).await,
            Err(LoadError::Erased(_))
        ));
        assert!(matches!(
            journal.page(it, None).await,
            Err(LoadError::Erased(_))
        ));
        assert!(matches!(journal.head(it).await, Err(LoadError::Erased(_))));
        assert!(journal.exists(it).await.unwrap());
    }
    let last = journal.last_sequence(STREAM).await.unwrap();
    let fetched = journal.fetch(STREAM, (1..=last).collect()).await.unwrap();
    let mut tail = journal
        .tail(&Positions::start(), Scope::Stream(STREAM))
        .await
        .unwrap();
    let mut after = 0;
    let mut hashes = Vec::new();
    while after < last {
        for entry in journal.read(STREAM, after, 100).await.unwrap() {
            after = entry.position.sequence;
            assert!(entry.raw == fetched[&after] && entry.raw == tail.next().await.raw);
            if !entry.stub().is_some_and(Stub::is_padding) {
                let is_erased = histories
                    .iter()
                    .any(|it| entry.raw.subject.starts_with(it.prefix()));
                assert_eq!(
                    (entry.stub().is_some(), entry.recorded.is_err()),
                    (is_erased, is_erased)
                );
                hashes.push(entry.raw.hash());
            }
        }
    }
    hashes
}

/// Raft logs are excluded, because a server takes minutes to compact them.
fn has_secret(directory: &Path) -> bool {
    let search = Command::new("grep")
        .args(["-rqsF", "--exclude-dir=_js_", SECRET])
        .arg(directory)
        .status();
    search.unwrap().success()
}

#[tokio::test]
async fn a_freeze_stops_writers_and_only_a_stored_record_hides_anything() {
    let world = World::one_server(1).await;
    let place = Place::new();
    place.attach(&world).await;
    admin(&world).await.ship().await.unwrap();
    let (journal, archiver) = (world.journal().await, archiver_of(&world).await);
    let histories = [execution(), execution()];
    let [erased, kept] = histories.each_ref().map(|it| history(it, 2));
    append_each(&*journal, &[erased[0].clone(), kept[0].clone()]).await;

    let freeze = archiver.freeze(&histories).await.unwrap();
    assert!(matches!(
        journal.append(&kept[1]).await,
        Err(AppendError::Unavailable { .. })
    ));
    written(&world, 1).await;
    let records = skill();
    for (targets, is_stored) in [(&histories[..1], true), (&histories[1..], false)] {
        let (erasure, record) = erasure_of(targets, &records);
        assert_eq!(
            archiver
                .hide(&freeze, erasure, &record, &*journal)
                .await
                .unwrap(),
            is_stored
        );
        assert_erased(&*journal, &histories[..1]).await;
    }
    archiver.thaw(freeze).await.unwrap();

    let journal = world.journal().await;
    assert!(matches!(
        journal.append(&erased[1]).await,
        Err(AppendError::Conflict { .. })
    ));
    journal.append(&kept[1]).await.unwrap();
    assert_eq!(journal.hidden().await.unwrap().histories(), 1);
}

#[tokio::test]
async fn a_restored_log_hides_the_same_data_and_rewrites_only_its_segments() {
    let original = World::one_server(1).await;
    let place = Place::new();
    let generation = place.attach(&original).await;
    let journal = original.journal().await;
    let old = personal(&*journal).await;
    let others = written(&original, 2).await;
    original.archive(STREAM).await;
    let histories = [old, personal(&*journal).await];
    hide(&archiver_of(&original).await, &*journal, &histories).await;
    let hashes = assert_erased(&*journal, &histories).await;
    admin(&original).await.ship().await.unwrap();

    let (world, generation) = restore(&generation).await;
    let journal = world.journal().await;
    assert_eq!(assert_erased(&*journal, &histories).await, hashes);
    let large = sealed(
        &skill(),
        None,
        EventName::SkillDisabled,
        &"x".repeat(300_000),
    )
    .0;
    journal.append(&large).await.unwrap();
    let folder = place.file("../2").canonicalize().unwrap();
    let unaffected = || fs::read(folder.join("log/CONTROL_PLANE_00/0000000001")).unwrap();
    let before = unaffected();
    let archiver = archiver_of(&world).await;
    let sweeper = Sweeper::new(&archiver);
    sweeper.finish(&sweeper.sweep().await).await.unwrap();

    assert!(sweeper.sweep().await.is_empty());
    assert!(
        unaffected() == before,
        "encrypting a segment again would change it"
    );
    assert!(!place.file("log").exists());
    assert_eq!(fs::read_dir(folder.join("objects")).unwrap().count(), 1);
    let objects = api(
        &world,
        "STREAM.INFO.CONTROL_PLANE_OBJECTS",
        serde_json::json!({}),
    )
    .await;
    assert_eq!(
        objects["state"]["messages"], 1,
        "the catalog does not depend on the storage"
    );
    let (again, _) = restore(&generation).await;
    for journal in [again.journal().await, journal] {
        assert_eq!(assert_erased(&*journal, &histories).await, hashes);
        assert_complete(&*journal, &others).await;
    }
    assert_eq!(again.journal().await.hidden().await.unwrap().histories(), 0);
}

#[tokio::test]
async fn a_damaged_segment_delays_only_its_own_erasures() {
    let world = World::one_server(1).await;
    let place = Place::new();
    place.attach(&world).await;
    let journal = world.journal().await;
    let delayed = personal(&*journal).await;
    written(&world, 2).await;
    world.archive(STREAM).await;
    let histories = [personal(&*journal).await, delayed];
    let archiver = archiver_of(&world).await;
    for history in histories.chunks(1) {
        hide(&archiver, &*journal, history).await;
    }
    let segment = place.file("log/CONTROL_PLANE_00/0000000000");
    let intact = fs::read(&segment).unwrap();
    fs::write(&segment, "damaged").unwrap();

    let sweeper = Sweeper::new(&archiver);
    for (history, is_damaged) in histories.iter().zip([true, false]) {
        let swept = sweeper.sweep().await;
        assert_eq!(swept.len(), 1);
        assert!(swept[0].tombstones.contains_key(history.prefix()));
        sweeper.finish(&swept).await.unwrap();
        let obstacle = world.journal().await.hidden().await.unwrap().obstacle;
        assert_eq!(
            obstacle.is_some_and(|it| it.contains("damaged")),
            is_damaged
        );
        if is_damaged {
            fs::write(&segment, &intact).unwrap();
        }
    }
    assert_erased(&*world.journal().await, &histories).await;
}

#[tokio::test]
async fn a_sweep_of_a_migrated_cluster_waits_for_a_server_that_is_down() {
    let mut world = World::three_servers(1).await;
    let journal = world.journal().await;
    let migrated = personal(&*journal).await;
    let mut others = written(&world, 1).await;
    world.archive(STREAM).await;
    let place = Place::new();
    place.attach(&world).await;
    admin(&world).await.ship().await.unwrap();
    let histories = [migrated, personal(&*journal).await];
    let large = execution();
    others.push((
        large.clone(),
        append_each(&*journal, &sized_history(&large, &[300_000])).await,
    ));
    let archivers = [archiver_of(&world).await, archiver_of(&world).await];
    hide(&archivers[0], &*journal, &histories).await;

    let World::Three { cluster, .. } = &mut world else {
        unreachable!()
    };
    assert!(cluster.servers.iter().all(|it| has_secret(&it.directory())));
    let down = &mut cluster.servers[2];
    down.kill9().await;
    let sweepers = archivers.each_ref().map(Sweeper::new);
    let mut race = select_all(sweepers.iter().map(|it| Box::pin(it.sweep())));
    let expected = format!("the server `{}` is down", down.name());
    let reported = async {
        let mut checks = tokio::time::interval(std::time::Duration::from_millis(500));
        while !journal
            .hidden()
            .await
            .ok()
            .and_then(|it| it.obstacle)
            .is_some_and(|it| it.contains(&expected))
        {
            checks.tick().await;
        }
    };
    tokio::select! {
        _ = &mut race => panic!("the sweep ignored the server"),
        () = reported => {}
    }
    // A server that skipped the padding would keep its block, so none has been purged.
    assert_eq!(
        archivers[0].progress(STREAM).await.unwrap().first,
        World::window() + 1
    );
    let ((swept, winner, _), ()) = tokio::join!(race, down.restart());
    sweepers[winner].finish(&swept).await.unwrap();

    for server in &cluster.servers {
        assert!(!has_secret(&server.directory()), "{}", server.name());
    }
    let journal = world.journal().await;
    assert_eq!(journal.hidden().await.unwrap().histories(), 0);
    assert_erased(&*journal, &histories).await;
    assert_complete(&*journal, &others).await;
}
