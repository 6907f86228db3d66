//! The access log under floods and outages, with the services' writer and a real broker.

use std::{sync::Arc, time::Duration};

use contracts::{
    event::Service,
    operations::access::{Access, AccessKind, AccessRecord},
};
use host::{
    access::{self, Limits},
    process::Host,
};
use journal::{
    access::{Selection, Start},
    jetstream::{self, ConnectOptions, InstallOptions, JetStreamJournal},
    layout::{ACCESS, StreamCount},
};
use testkit::nats::{NatsServer, ServerOptions};
use tokio::time::{interval, timeout};

use crate::support::transports::PATIENCE;

async fn install(server: &NatsServer) -> Vec<String> {
    let options = ConnectOptions::new(server.url(), "installer");
    let installed = jetstream::install(&options, InstallOptions::new(StreamCount::ONE));
    installed.await.unwrap().created
}

async fn broker() -> NatsServer {
    let server = NatsServer::start(ServerOptions::default()).await;
    install(&server).await;
    server
}

async fn replica(server: &NatsServer) -> Host {
    let options = ConnectOptions::new(server.url(), "intake");
    let journal = Arc::new(JetStreamJournal::connect(&options).await.unwrap());
    harness::log::host(Service::Intake, journal, PATIENCE)
}

/// Records `count` denials, of which `distinct` differ from each other.
fn deny(host: &Host, workspace: &str, principal: &str, count: usize, distinct: usize) {
    for number in 0..count {
        let access = Access {
            workspace_id: Some(workspace.parse().unwrap()),
            principal_id: Some(principal.parse().unwrap()),
            operation: Some((number % distinct).to_string()),
            ..Access::of(AccessKind::Denied)
        };
        host.access.record(access, host.now());
    }
}

async fn stored(host: &Host, workspace: &str) -> Vec<AccessRecord> {
    let selections = [Selection::workspace(Some(workspace.parse().unwrap()))];
    let (log, mut records, mut after) = (host.journal.access_log().unwrap(), Vec::new(), 0);
    // An error means that the broker or the stream is not there yet.
    while let Ok(page) = log.list(&selections, Start::After(after), 1000).await
        && let Some((last, _)) = page.last()
    {
        after = *last;
        records.extend(page.into_iter().map(|(_, record)| record));
    }
    records
}

/// Returns the number of a principal's records of one kind, and the sum of their counts.
fn totals(records: &[AccessRecord], kind: AccessKind, principal: Option<&str>) -> (usize, u64) {
    let principal = principal.map(|id| id.parse().unwrap());
    let selected = records.iter();
    let selected =
        selected.filter(|it| it.access.kind == kind && it.access.principal_id == principal);
    (selected.clone().count(), selected.map(|it| it.count).sum())
}

/// Waits until the counts of a workspace's records add up to `total`.
async fn until_counted(host: &Host, workspace: &str, total: u64) -> Vec<AccessRecord> {
    let sum = |records: &[AccessRecord]| records.iter().map(|it| it.count).sum::<u64>();
    until(host, workspace, |records| sum(records) == total).await
}

async fn until(
    host: &Host,
    workspace: &str,
    is_done: impl Fn(&[AccessRecord]) -> bool,
) -> Vec<AccessRecord> {
    let found = async {
        let mut ticks = interval(Duration::from_millis(50));
        loop {
            ticks.tick().await;
            let records = stored(host, workspace).await;
            if is_done(&records) {
                return records;
            }
        }
    };
    timeout(PATIENCE, found).await.unwrap()
}

/// Runs the host's writer until `work` completes.
async fn writing(host: &Host, limits: Limits, work: impl Future<Output = ()>) {
    let window = Duration::from_millis(20);
    Box::pin(access::write(host, Limits { window, ..limits }, work)).await;
}

#[tokio::test]
async fn a_flood_is_counted_exactly_and_hides_nobody_else() {
    let server = broker().await;
    let (first, second) = (replica(&server).await, replica(&server).await);
    for host in [&first, &second] {
        deny(host, "acme", "repeater", 5_000, 1);
        deny(host, "acme", "scanner", 5_000, 5_000);
        deny(host, "acme", "quiet", 1, 1);
    }
    for number in 0..3_500 {
        deny(&first, "crowd", &format!("user-{number}"), 2, 2);
    }
    deny(&first, "late", "lee", 50, 50);
    let check = async {
        let acme = until_counted(&first, "acme", 20_002).await;
        let denied = |who| totals(&acme, AccessKind::Denied, Some(who));
        assert!(denied("repeater").0 <= 4);
        assert_eq!(denied("repeater").1, 10_000);
        assert_eq!((denied("scanner"), denied("quiet")), ((200, 200), (2, 2)));
        let dropped = totals(&acme, AccessKind::Dropped, Some("scanner"));
        assert_eq!(dropped, (2, 9_800));
        assert_eq!(until_counted(&first, "late", 50).await.len(), 50);
        assert!(until_counted(&first, "crowd", 7_000).await.len() <= 3_001);
    };
    let limits = Limits::default();
    writing(&first, limits, writing(&second, limits, check)).await;
}

#[tokio::test]
async fn retention_deletes_only_the_records_of_the_flood_and_reports_how_many() {
    let server = broker().await;
    let host = replica(&server).await;
    let limits = Limits {
        per_source: 10,
        per_workspace: 30,
        ..Limits::default()
    };
    deny(&host, "acme", "quiet", 3, 3);
    deny(&host, "acme", "scanner", 60, 60);
    for number in 0..40 {
        deny(&host, "crowd", &format!("user-{number}"), 1, 1);
    }
    let trimmed = async {
        let is_dropped = |record: &AccessRecord| record.access.kind == AccessKind::Dropped;
        for workspace in ["acme", "crowd"] {
            until(&host, workspace, |records| records.iter().any(is_dropped)).await;
        }
    };
    writing(&host, limits, trimmed).await;
    let acme = stored(&host, "acme").await;
    assert_eq!(totals(&acme, AccessKind::Denied, Some("quiet")), (3, 3));
    assert_eq!(totals(&acme, AccessKind::Denied, Some("scanner")), (10, 10));
    assert_eq!(totals(&acme, AccessKind::Dropped, Some("scanner")), (1, 50));
    let crowd = stored(&host, "crowd").await;
    assert_eq!(totals(&crowd, AccessKind::Dropped, None), (1, 10));
    assert_eq!(crowd.len(), 31);
}

#[tokio::test]
async fn records_wait_for_the_stream_and_for_the_broker() {
    let mut server = broker().await;
    let delete = format!("$JS.API.STREAM.DELETE.{ACCESS}");
    let client = server.client().await;
    client.request(delete, "".into()).await.unwrap();
    let host = replica(&server).await;
    let work = async {
        deny(&host, "acme", "vic", 10, 2);
        assert!(stored(&host, "acme").await.is_empty());
        assert_eq!(install(&server).await, [ACCESS]);
        until_counted(&host, "acme", 10).await;

        server.kill9().await;
        deny(&host, "acme", "vic", 1_000, 500);
        server.restart().await;
        until_counted(&host, "acme", 1_010).await;
    };
    writing(&host, Limits::default(), work).await;
}
