//! Replay sources, and files that are not valid exports.

use std::{sync::Arc, time::Duration};

use contracts::{event::EventName, position::StreamId};
use journal::{Streams as _, stored::Raw};
use replay::{ReplayError, Selection, Source, export::file::FileError, report::DifferenceKind};

use crate::{
    cases,
    copies::{replay_file, subject, written},
    deciders::{World, aggregate_id, only, workspace},
};

async fn file_error(text: &str) -> FileError {
    match replay_file(text).await {
        Err(ReplayError::File(error)) => error,
        other => panic!("{text}: {other:?}"),
    }
}

#[tokio::test]
async fn an_export_yields_the_same_report_as_its_log() {
    let mut world = World::new(4).await;
    cases::all(&mut world).await;

    let of_log = replay::run(world.source(), &Selection::All).await.unwrap();
    let of_file = world.export().await.replay().await;

    assert_eq!(of_log.summary, of_file.summary);
    assert_eq!(of_log, of_file);
}

#[tokio::test]
async fn an_export_starts_with_the_catalog_and_contains_each_message_once() {
    let mut world = World::new(4).await;
    cases::all(&mut world).await;
    let copy = world.export().await;

    let catalogue = StreamId::Catalogue.name();
    let firsts = copy
        .lines
        .iter()
        .take_while(|line| line.stream == catalogue)
        .count() as u64;
    let mut stored = 0;
    for stream in world.journal.streams() {
        let end = world.journal.last_sequence(stream).await.unwrap();
        assert_eq!(copy.header.positions.get(stream), end);
        stored += end;
    }

    let end = world.journal.last_sequence(StreamId::Catalogue).await;
    assert_eq!(firsts, end.unwrap());
    assert_eq!(copy.lines.len() as u64, stored);
}

#[tokio::test]
async fn a_file_that_is_not_an_export_is_rejected() {
    for text in [
        "",
        "\n",
        "{}\n",
        "{\"format\":\"cp.export.v9\",\"streams\":1,\"positions\":\"v1\"}\n",
    ] {
        let error = file_error(text).await;
        assert!(matches!(error, FileError::NotAnExport { .. }), "{text}");
    }
}

#[tokio::test]
async fn a_truncated_file_is_rejected() {
    let mut world = World::new(1).await;
    cases::echo(&mut world, 1).await;
    let mut copy = world.export().await;
    let text = copy.text();

    copy.lines.pop();
    let shorter = file_error(&copy.text()).await;
    let broken = file_error(&text[..text.len() - 10]).await;

    assert!(
        matches!(shorter, FileError::Truncated { .. }),
        "{shorter:?}"
    );
    assert!(matches!(broken, FileError::Line { .. }), "{broken:?}");
}

#[tokio::test]
async fn lines_out_of_order_are_rejected() {
    let mut world = World::new(1).await;
    cases::echo(&mut world, 1).await;
    let copy = world.export().await;

    let mut swapped = copy.clone();
    swapped.lines.swap(0, 1);
    let mut last = copy;
    let first = last.lines.remove(0);
    last.lines.push(first);

    for copy in [swapped, last] {
        let error = file_error(&copy.text()).await;
        assert!(matches!(error, FileError::Line { .. }), "{error:?}");
    }
}

#[tokio::test]
async fn an_unknown_execution_or_one_in_another_workspace_is_not_found() {
    let mut world = World::new(1).await;
    let id = cases::echo(&mut world, 1).await;
    let unknown = "0198f3a0-7c1e-7d2a-9b3c-4d5e6f708192".parse().unwrap();
    for (workspace, execution) in [("demo", unknown), ("other", id)] {
        let selection = Selection::One {
            workspace: workspace.parse().unwrap(),
            execution,
        };
        let result = replay::run(world.source(), &selection).await;
        assert!(
            matches!(result, Err(ReplayError::NotFound { .. })),
            "{result:?}"
        );
    }
}

/// An unreadable message is also reported when replay reads the live log.
#[tokio::test]
async fn a_message_that_is_not_an_event_is_reported() {
    let mut world = World::new(1).await;
    let id = cases::echo(&mut world, 1).await;
    let aggregate = aggregate_id(id);
    let mut copy = world.export().await;
    let line = copy.line(&aggregate, EventName::ExecutionCompleted).clone();
    let version = subject(&line).version + 1;
    world.journal.store_raw(
        StreamId::Log(0),
        Raw {
            subject: format!("{}.{version}.execution.failed", aggregate.prefix()),
            headers: line.headers,
            payload: b"no event".as_slice().into(),
        },
    );

    let report = replay::run(world.source(), &only(id)).await.unwrap();

    assert_eq!(report.exit_code(), 1);
    let first = &report.differences[0];
    assert_eq!(first.what, DifferenceKind::Unreadable, "{report}");
    assert_eq!(first.place.version, version);
}

#[tokio::test]
async fn incidents_are_replayed_with_their_execution() {
    let mut world = World::new(4).await;
    let id = cases::echo(&mut world, 1).await;
    let incident = host::incident::Incident {
        workspace: workspace(),
        subject_id: id.to_string(),
        code: "POISON_MESSAGE",
        cause: "a timer that is none".to_owned(),
        about: aggregate_id(id).to_string(),
        event: None,
    };
    let service = contracts::event::Service::Executor;
    let host = harness::log::host(
        service,
        Arc::new(world.journal.clone()),
        Duration::from_secs(15),
    );
    host::incident::raise(&host, &incident).await.unwrap();

    let of_log = replay::run(world.source(), &only(id)).await.unwrap();
    let file = written(world.export().await.text());
    let of_file = replay::run(Source::File(file.path().into()), &only(id)).await;

    assert_eq!(of_log.exit_code(), 0, "{of_log}");
    assert_eq!(of_log.summary.other_aggregates, 3);
    assert_eq!(of_log, of_file.unwrap());
}
