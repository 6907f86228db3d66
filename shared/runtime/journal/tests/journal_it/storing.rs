//! The archive in a storage: reading it, moving it there, and losing access to it.

use std::{fs, path::PathBuf};

use futures::future::join_all;
use journal::{
    generation::{Generation, Location, Settings, StorageError},
    history::{LoadError, ReadConsistency},
    jetstream::{ConnectOptions, StorageAdmin},
};
use serde_json::json;
use tempfile::TempDir;
use tokio::sync::Notify;

use crate::{
    archiver::{STREAM, api, archiver_of, assert_complete, url, written},
    archiving::{self, append_filler},
    backends::{WINDOW, World, now},
    samples::{append_each, execution, history, sized_history},
    stored::{corruption, load_pages, positions_of},
};

/// An encrypted storage in a temporary directory.
pub struct Place {
    directory: TempDir,
    pub settings: Settings,
}

impl Place {
    pub fn new() -> Self {
        let directory = TempDir::new().unwrap();
        let key = directory.path().join("key");
        fs::write(&key, uuid::Uuid::new_v4().to_string()).unwrap();
        let settings = Settings {
            key_file: Some(key),
            ..Location::Directory(directory.path().join("storage")).into()
        };
        Self {
            directory,
            settings,
        }
    }

    pub async fn attach(&self, world: &World) -> Generation {
        admin(world).await.attach(&self.settings).await.unwrap()
    }

    /// Returns a path in the first generation.
    pub fn file(&self, name: &str) -> PathBuf {
        self.directory
            .path()
            .join("storage/generations/1")
            .join(name)
    }

    fn rename(&self, from: &str, to: &str) {
        fs::rename(
            self.directory.path().join(from),
            self.directory.path().join(to),
        )
        .unwrap();
    }
}

pub async fn admin(world: &World) -> StorageAdmin {
    let options =
        ConnectOptions::new(url(world), "admin").streams(world.journal().await.stream_count());
    StorageAdmin::connect(&options, &options).await.unwrap()
}

async fn subjects(world: &World, stream: &str) -> Vec<String> {
    let info = api(
        world,
        &format!("STREAM.INFO.{stream}"),
        json!({ "subjects_filter": ">" }),
    )
    .await;
    let subjects = info["state"]["subjects"].as_object().into_iter();
    subjects.flat_map(|it| it.keys().cloned()).collect()
}

#[tokio::test]
async fn an_archive_in_a_storage_conforms_on_three_servers() {
    let world = World::three_servers(2).await;
    let place = Place::new();
    place.attach(&world).await;
    archiving::an_aggregate_loads_completely_wherever_the_tier_boundary_is(&world).await;
    archiving::an_unknown_aggregate_is_found_in_neither_tier(&world).await;
    archiving::paging_crosses_the_tier_boundary(&world).await;
    archiving::reading_covers_both_tiers_without_gaps(&world).await;
    archiving::a_tail_starts_in_the_archive_and_continues_live(&world).await;
    archiving::an_append_on_a_purged_version_is_stored_and_detected_as_a_fork(&world).await;
    archiving::fetching_finds_any_sequences_in_both_tiers(&world).await;
    let left = subjects(&world, "CONTROL_PLANE_ARCHIVE").await;
    assert!(!left.is_empty() && left.iter().all(|it| it.starts_with("cp.archive._index.")));
}

#[tokio::test]
async fn paging_finds_scattered_events_and_reports_a_gap() {
    let world = World::one_server(1).await;
    let place = Place::new();
    place.attach(&world).await;
    let journal = world.journal().await;
    let scattered = execution();
    let mut positions = Vec::new();
    for events in sized_history(&scattered, &[70_000; 15]).chunks(3) {
        positions.extend(append_each(&*journal, events).await);
        append_filler(&*journal, STREAM, 35).await;
    }
    let broken = execution();
    let mut events = history(&broken, 3);
    events.remove(1);
    append_each(&*journal, &events).await;
    append_filler(&*journal, STREAM, 17).await;
    world.archive(STREAM).await;
    assert_eq!(
        positions_of(&load_pages(&*journal, &scattered).await.0),
        positions
    );
    corruption(journal.page(&broken, None).await);
}

#[tokio::test]
async fn a_running_reader_follows_an_interrupted_and_concurrent_migration() {
    let world = World::three_servers(1).await;
    let reader = world.journal().await;
    let large = execution();
    let positions = append_each(&*reader, &sized_history(&large, &[700_000])).await;
    let mut all = written(&world, 4).await;
    all.push((large, positions));
    world.archive(STREAM).await;
    let place = Place::new();
    place.attach(&world).await;

    let archivers = join_all((0..3).map(|_| archiver_of(&world))).await;
    let stored = Notify::new();
    tokio::select! {
        () = stored.notified() => {}
        done = archivers[0].migrate(|| stored.notify_one()) => panic!("{done:?}"),
    }
    archivers[0].discard_migrated().await.unwrap();
    assert_complete(&*reader, &all).await;

    let migrations = join_all(archivers.iter().map(|it| it.migrate(|| {})));
    let (results, ()) = tokio::join!(migrations, assert_complete(&*reader, &all));
    results.into_iter().for_each(Result::unwrap);
    archivers[1].discard_migrated().await.unwrap();
    assert_complete(&*reader, &all).await;
    let left = subjects(&world, "CONTROL_PLANE_ARCHIVE").await;
    assert!(
        left.iter().all(|it| it.starts_with("cp.archive._index.")),
        "{left:?}"
    );
    assert!(subjects(&world, "CONTROL_PLANE_OBJECTS").await.is_empty());
}

#[tokio::test]
async fn without_the_storage_duplicates_are_detected_and_nothing_is_purged() {
    let world = World::one_server(1).await;
    let place = Place::new();
    place.attach(&world).await;
    let old = written(&world, 1).await;
    world.archive(STREAM).await;
    written(&world, 2).await;
    let archiver = archiver_of(&world).await;
    let verified = archiver.store(STREAM, 1).await.unwrap();

    place.rename("storage", "unmounted");
    let journal = world.journal().await;
    assert!(journal.exists(&old[0].0).await.unwrap());
    assert!(!journal.exists(&execution()).await.unwrap());
    assert!(
        journal
            .load(&execution(), ReadConsistency::Confirmed)
            .await
            .unwrap()
            .is_empty()
    );
    let loaded = journal.load(&old[0].0, ReadConsistency::Confirmed).await;
    assert!(matches!(loaded, Err(LoadError::Unavailable(error)) if !error.is_permanent()));
    assert_complete(&*journal, &written(&world, 3).await).await;
    assert!(archiver.store(STREAM, 2).await.is_err());
    assert!(archiver.purge(verified).await.is_err());
    assert_eq!(world.purged(STREAM).await, WINDOW.get());

    place.rename("unmounted", "storage");
    assert_eq!(world.archive(STREAM).await, 3 * WINDOW.get());
    assert_complete(&*journal, &old).await;
}

#[tokio::test]
async fn a_damaged_segment_is_repaired_before_the_purge_and_reported_after_it() {
    let world = World::one_server(1).await;
    let place = Place::new();
    place.attach(&world).await;
    let all = written(&world, 2).await;
    admin(&world).await.ship().await.unwrap();
    let first = place.file("log/CONTROL_PLANE_00/0000000000");
    fs::write(&first, "garbage").unwrap();
    world.archive(STREAM).await;
    assert_complete(&*world.journal().await, &all).await;

    let mut flipped = fs::read(&first).unwrap();
    *flipped.last_mut().unwrap() ^= 1;
    let misplaced = fs::read(place.file("log/CONTROL_PLANE_00/0000000001")).unwrap();
    for bytes in [flipped, misplaced] {
        fs::write(&first, bytes).unwrap();
        let error = world
            .journal()
            .await
            .load(&all[0].0, ReadConsistency::Confirmed)
            .await
            .unwrap_err();
        let text = journal::format_error_chain(&error);
        assert!(
            text.contains("0000000000` in the storage") && text.ends_with("is corrupt"),
            "{text}"
        );
    }
}

#[tokio::test]
async fn a_new_key_or_location_gets_a_copy_and_another_log_is_rejected() {
    let world = World::one_server(1).await;
    let (place, other) = (Place::new(), Place::new());
    place.attach(&world).await;
    let all = written(&world, 2).await;
    world.archive(STREAM).await;
    let admin_of_log = admin(&world).await;
    let rekeyed = Settings {
        key_file: other.settings.key_file.clone(),
        ..place.settings.clone()
    };
    let installation = admin_of_log.binding().await.unwrap().unwrap().installation;
    let abandoned = Generation::create(&place.settings, installation, now())
        .await
        .unwrap();
    let second = admin_of_log.attach(&rekeyed).await.unwrap();
    assert!(Generation::open(abandoned.binding().clone()).await.is_err());
    admin_of_log.ship().await.unwrap();
    assert!(second.activate(now()).await.unwrap());
    assert!(!place.file("log").exists());
    assert_complete(&*world.journal().await, &all).await;

    let stranger = World::one_server(1).await;
    let attached = admin(&stranger).await.attach(&rekeyed).await;
    assert!(matches!(attached, Err(StorageError::Foreign(_))));

    other.attach(&world).await;
    drop(place);
    assert_complete(&*world.journal().await, &all).await;
}
