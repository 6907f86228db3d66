//! The continuous backup, checked by restoring it into another server.

use std::{fs, process::Command, time::Duration};

use contracts::{
    event::EventName,
    position::{Position, Positions},
    time::Timestamp,
};
use futures::future::join_all;
use journal::{
    Journal,
    broker::Durability,
    generation::{Binding, Generation, StorageError},
    jetstream::{
        Cleaner, ConnectOptions, JetStreamJournal, Recovery, Shipper, SnapshotClient, Succession,
    },
    stored::Raw,
    tail::Scope,
};
use testkit::nats::{NatsServer, ServerOptions};

use crate::{
    archiver::{STREAM, archiver_of, assert_complete, url, written},
    archiving::{append_filler, execution_in},
    backends::{World, now},
    samples::{append_each, sealed, sized_history, skill},
    storing::{Place, admin},
};

pub async fn restore(generation: &Generation) -> (World, Generation) {
    let recovery = Recovery::open(generation.clone()).await.unwrap();
    let server = NatsServer::start(ServerOptions::default()).await;
    let client = SnapshotClient::open(&ConnectOptions::new(server.url(), "installer"))
        .await
        .unwrap();
    for snapshot in &recovery.snapshots {
        recovery
            .load(&client, &snapshot.clone().with_replicas(1))
            .await
            .unwrap();
    }
    let options = ConnectOptions::new(server.url(), "test").streams(recovery.stream_count);
    let journal = journal::jetstream::JetStreamJournal::connect(&options)
        .await
        .unwrap();
    let world = World::One {
        server,
        count: recovery.stream_count,
        durability: Durability::Process,
    };
    recovery.load_objects(&journal).await.unwrap();
    let binding = generation.binding();
    let succession = Succession {
        installation: binding.installation,
        keeps_earlier: Duration::from_hours(1),
    };
    let next = admin(&world)
        .await
        .adopt(&binding.settings, Some(&recovery.archive), Some(succession))
        .await
        .unwrap();
    (world, next)
}

async fn messages(world: &World) -> Vec<(Position, Option<Timestamp>, Raw)> {
    let journal = world.journal().await;
    let mut all = Vec::new();
    for stream in journal.streams() {
        let mut after = 0;
        while after < journal.last_sequence(stream).await.unwrap() {
            for entry in journal.read(stream, after, 100).await.unwrap() {
                after = entry.position.sequence;
                all.push((entry.position, entry.stored_at, entry.raw));
            }
        }
    }
    all
}

#[tokio::test]
async fn the_backup_of_concurrent_shippers_restores_every_message_of_a_cluster() {
    let world = World::three_servers(2).await;
    let place = Place::new();
    let generation = place.attach(&world).await;
    let journal = world.journal().await;
    let large = async || {
        append_each(
            &*journal,
            &sized_history(&execution_in(&*journal, STREAM), &[600_000]),
        )
        .await
    };
    large().await;
    let archived = written(&world, 2).await;
    let purged = world.archive(STREAM).await;
    large().await;
    let archivers = join_all((0..3).map(|_| archiver_of(&world))).await;
    let mut shippers: Vec<_> = archivers.iter().map(Shipper::new).collect();
    let mut cleaner = Cleaner::new(&archivers[0]);
    for _ in 0..8 {
        append_filler(&*journal, STREAM, 3).await;
        journal
            .append(&sealed(&skill(), None, EventName::SkillDisabled, "").0)
            .await
            .unwrap();
        let (shipped, tidied) = tokio::join!(
            join_all(shippers.iter_mut().map(Shipper::ship)),
            cleaner.tidy()
        );
        shipped.into_iter().chain([tidied]).for_each(Result::unwrap);
    }
    for _ in 0..6 {
        cleaner.tidy().await.unwrap();
    }
    assert_eq!(fs::read_dir(place.file("points")).unwrap().count(), 1);

    let (restored, _) = restore(&generation).await;
    assert!(messages(&restored).await == messages(&world).await);
    assert_eq!(restored.purged(STREAM).await, purged);
    assert_complete(&*restored.journal().await, &archived).await;
}

const COPY_DISK: &str = "cp -a jetstream before";
const REVERT_DISK: &str = "rm -r jetstream && mv before jetstream";

async fn restart_after(world: &mut World, change: &str) {
    let World::One { server, .. } = world else {
        unreachable!()
    };
    server.kill9().await;
    let changed = Command::new("sh")
        .args(["-c", change])
        .current_dir(server.directory().join("data"))
        .status();
    assert!(changed.unwrap().success());
    server.restart().await;
}

/// Appends events with these payload sizes, and receives them as a projector does.
async fn append_and_receive(journal: &dyn Journal, sizes: &[usize]) {
    let sequence = journal.last_sequence(STREAM).await.unwrap();
    let end = Positions::from(Position {
        stream: STREAM,
        sequence,
    });
    let mut tail = journal.tail(&end, Scope::Everything).await.unwrap();
    for position in append_each(
        journal,
        &sized_history(&execution_in(journal, STREAM), sizes),
    )
    .await
    {
        assert_eq!(tail.next().await.position, position);
    }
}

#[tokio::test]
async fn the_backup_is_complete_when_its_cache_has_gaps_or_is_full() {
    let world = World::one_server(1).await;
    let place = Place::new();
    let generation = place.attach(&world).await;
    let journal = world.journal().await;
    let cache = journal.read_cache();
    append_and_receive(&*journal, &[10; 2]).await;
    assert_eq!(cache.bytes(), 0, "nothing is cached without a backup");

    let archiver = archiver_of(&world).await;
    archiver.migrate(|| {}).await.unwrap();
    let mut shipper = Shipper::new(&archiver).with_cache(journal.read_cache());
    shipper.ship().await.unwrap();
    append_and_receive(&*journal, &[10, 600_000, 10]).await;
    append_filler(&*journal, STREAM, 3).await;
    shipper.ship().await.unwrap();
    append_and_receive(&*journal, &[200_000; 184]).await;
    assert!(
        (31 << 20..=32 << 20).contains(&cache.bytes()),
        "{}",
        cache.bytes()
    );
    shipper.ship().await.unwrap();
    assert_eq!(cache.bytes(), 0, "complete windows are released");
    assert!(messages(&restore(&generation).await.0).await == messages(&world).await);
}

#[tokio::test]
async fn cached_events_that_were_purged_are_not_shipped() {
    let world = World::one_server(1).await;
    let place = Place::new();
    place.attach(&world).await;
    let journal = world.journal().await;
    let archiver = archiver_of(&world).await;
    archiver.migrate(|| {}).await.unwrap();
    let mut shipper = Shipper::new(&archiver).with_cache(journal.read_cache());
    shipper.ship().await.unwrap();
    append_and_receive(&*journal, &[10; 3]).await;
    assert!(journal.read_cache().bytes() > 0);

    let broker = async_nats::jetstream::new(world.raw_client().await.unwrap());
    let stream = broker.get_stream(STREAM.name()).await.unwrap();
    stream.purge().sequence(2).await.unwrap();
    let error = format!("{:?}", shipper.ship().await.err());
    assert!(error.contains("Missing"), "{error}");
}

#[tokio::test]
async fn cached_events_that_the_broker_has_lost_are_not_shipped() {
    for receives_more in [false, true] {
        let mut world = World::one_server(1).await;
        let place = Place::new();
        let generation = place.attach(&world).await;
        let journal = world.journal().await;
        let ship = async |world: &World| {
            let archiver = archiver_of(world).await;
            archiver.migrate(|| {}).await.unwrap();
            Shipper::new(&archiver)
                .with_cache(journal.read_cache())
                .ship()
                .await
                .unwrap();
        };
        ship(&world).await;
        append_filler(&*journal, STREAM, 2).await;
        let epoch = journal.epoch();
        restart_after(&mut world, COPY_DISK).await;
        journal.reconnected(epoch).await;
        append_filler(&*journal, STREAM, 3).await;
        let mut tail = journal
            .tail(&Positions::start(), Scope::Everything)
            .await
            .unwrap();
        while tail.next().await.position.sequence < 5 {}
        drop(tail);

        let epoch = journal.epoch();
        restart_after(&mut world, REVERT_DISK).await;
        journal.reconnected(epoch).await;
        append_filler(&*journal, STREAM, 4).await;
        if receives_more {
            append_and_receive(&*journal, &[10]).await;
        }
        assert!(journal.read_cache().bytes() > 0);
        ship(&world).await;
        assert_eq!(
            messages(&restore(&generation).await.0).await,
            messages(&world).await
        );
    }
}

#[tokio::test]
async fn the_backup_follows_a_broker_that_has_lost_its_newest_events_once_that_is_accepted() {
    let mut world = World::one_server(1).await;
    let place = Place::new();
    let generation = place.attach(&world).await;
    append_filler(&*world.journal().await, STREAM, 10).await;
    restart_after(&mut world, COPY_DISK).await;
    append_filler(&*world.journal().await, STREAM, 10).await;
    admin(&world).await.ship().await.unwrap();

    restart_after(&mut world, REVERT_DISK).await;
    append_filler(&*world.journal().await, STREAM, 13).await;
    let archiver = archiver_of(&world).await;
    archiver.migrate(|| {}).await.unwrap();
    let mut shipper = Shipper::new(&archiver);
    let result = shipper.ship().await;
    let Err(StorageError::Lost(loss)) = result else {
        panic!("the loss was not reported: {result:?}");
    };
    assert_eq!(loss.workspaces.values().map(|it| it.count).sum::<u64>(), 10);
    let admin = admin(&world).await;
    let unchanged = admin.require_whole_log().await;
    assert!(
        matches!(&unchanged, Err(StorageError::Lost(it)) if *it == loss),
        "{unchanged:?}"
    );

    shipper.accept(loss);
    shipper.ship().await.unwrap();
    admin.require_whole_log().await.unwrap();
    let expected = messages(&world).await;
    assert_eq!(expected.len(), 23);
    assert_eq!(messages(&restore(&generation).await.0).await, expected);
}

#[tokio::test]
async fn a_fenced_installation_cannot_ship_purge_or_displace_its_successor() {
    let world = World::one_server(1).await;
    let place = Place::new();
    let generation = place.attach(&world).await;
    let journal = JetStreamJournal::connect(&ConnectOptions::new(url(&world), "test"))
        .await
        .unwrap();
    assert!(journal.backup_status().await.unwrap().is_none());
    written(&world, 1).await;
    let original = admin(&world).await;
    original.ship().await.unwrap();
    generation.activate(now()).await.unwrap();
    append_filler(&journal, STREAM, 2).await;
    assert_eq!(journal.backup_status().await.unwrap().unwrap().pending, 2);

    generation.binding().fence_all(now()).await.unwrap();
    let (restored, next) = restore(&generation).await;
    admin(&restored).await.ship().await.unwrap();
    assert!(!next.activate(now()).await.unwrap());
    assert_eq!(Binding::active(&place.settings).await.unwrap().len(), 2);
    assert!(matches!(
        original.ship().await,
        Err(StorageError::Fenced(_))
    ));
    assert!(archiver_of(&world).await.store(STREAM, 0).await.is_err());

    assert!(next.activate(now().plus_ms(7_200_000)).await.unwrap());
    assert_eq!(
        Binding::active(&place.settings).await.unwrap(),
        [next.binding().clone()]
    );
    assert!(matches!(
        original.attach(&place.settings).await,
        Err(StorageError::Fenced(_))
    ));
    assert!(world.journal().await.fence().await.unwrap().is_some());
    assert!(restored.journal().await.fence().await.unwrap().is_none());
}

#[tokio::test]
async fn a_damaged_backup_is_reported_and_written_again() {
    let world = World::one_server(1).await;
    let place = Place::new();
    let generation = place.attach(&world).await;
    let journal = JetStreamJournal::connect(&ConnectOptions::new(url(&world), "test"))
        .await
        .unwrap();
    written(&world, 1).await;
    world.archive(STREAM).await;
    let admin = admin(&world).await;
    admin.ship().await.unwrap();
    for folder in ["recent", "points"] {
        for file in fs::read_dir(place.file(folder)).unwrap() {
            fs::write(file.unwrap().path(), "damaged").unwrap();
        }
        assert!(journal.backup_status().await.unwrap_err().is_damage());
        admin.ship().await.unwrap();
        assert_eq!(journal.backup_status().await.unwrap().unwrap().pending, 0);
    }
    assert_eq!(
        messages(&restore(&generation).await.0).await,
        messages(&world).await
    );

    let recovery = Recovery::open(generation).await.unwrap();
    recovery.archive.verify().await.unwrap();
    fs::remove_file(place.file("log/CONTROL_PLANE_00/0000000000")).unwrap();
    assert!(recovery.archive.verify().await.unwrap_err().is_damage());
}
