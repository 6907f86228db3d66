//! Reading from a replica that lags behind its leader.

use std::time::Duration;

use journal::{Journal, history::ReadConsistency};

use crate::{
    backends::{World, connect, soon},
    samples::{execution, history},
};

/// Appends an event and immediately reads it back. Returns true if the replica did not have it yet.
async fn read_back(journal: &dyn Journal) -> bool {
    let aggregate = execution();
    let envelope = history(&aggregate, 1).remove(0);
    let at = journal.append(&envelope).await.unwrap();
    let read = journal.read(at.stream, at.sequence - 1, 10);
    let (read, near) = tokio::join!(read, journal.load(&aggregate, ReadConsistency::Nearest));
    let read = read.unwrap();
    assert_eq!(read.len(), 1);
    assert_eq!(read[0].position, at);
    assert_eq!(read[0].raw.envelope().unwrap(), envelope);
    assert!(read[0].stored_at.is_some());
    let beyond = journal.read(at.stream, at.sequence, 10).await.unwrap();
    assert!(beyond.is_empty());
    near.unwrap().is_empty()
}

#[tokio::test]
async fn a_stored_event_is_readable_before_replication_in_memory() {
    let World::Memory(memory) = World::memory(1) else {
        panic!("this test requires the in-memory log");
    };
    memory.lag(5);
    assert!(read_back(&memory).await);
}

#[tokio::test]
async fn a_stored_event_is_readable_before_replication_on_three_servers() {
    let world = World::three_servers_that_lag(1, Duration::from_millis(50)).await;
    let World::Three { cluster, count, .. } = &world else {
        panic!("this test requires three servers");
    };
    let mut journals = Vec::new();
    for server in &cluster.servers {
        journals.push(connect(&server.url(), *count).await);
    }
    // The leader never lags, and followers start serving reads only after a while.
    let mut lagged = 0;
    soon(async {
        while lagged < 5 {
            for journal in &journals {
                lagged += u32::from(read_back(journal.as_ref()).await);
            }
        }
    })
    .await;
}
