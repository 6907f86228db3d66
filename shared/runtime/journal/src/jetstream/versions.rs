//! Version-dependent broker guarantees: whether optimistic concurrency checks are enforced in atomic batches, and
//! whether every acknowledged message survives a power loss.

use async_nats::ServerInfo;
use connection::version::{Version, parse_version};

/// The first version that retains every acknowledged message when configured to fsync each one. Older versions
/// rewrite a block without an fsync when they delete messages from it.
const OLDEST_DURABLE: Version = (2, 15, 0);

/// The first versions, in two release lines, that evaluate a batched message's concurrency check against the stored
/// messages. Older versions compare it with the check of another message in the batch.
const OLDEST_WITH_BATCH_CHECKS: [Version; 2] = [(2, 12, 14), (2, 14, 4)];

/// The API level that [`OLDEST_DURABLE`] reports. No older version has it.
const API_LEVEL: &str = "5";

/// Which atomic batches can safely be sent to a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BatchSupport {
    /// No batches, because a version could be written twice.
    None,
    Any,
    /// Batches that require this API level, which older servers reject.
    FromLevel(&'static str),
}

impl BatchSupport {
    /// Determines which batches are safe. A single server's version cannot change during a connection. In a
    /// cluster, any server may become the stream leader at any time, so each batch specifies the API level that it
    /// requires. Servers from 2.14 enforce that level, and older ones cannot open a stream that accepts pipelines.
    pub fn detect(server: &ServerInfo, takes_pipelines: bool) -> Self {
        let is_alone = server.cluster.is_none() && server.jetstream;
        match (is_alone, takes_pipelines) {
            (true, _) if checks_batches(&server.version) => Self::Any,
            (true, _) | (false, false) => Self::None,
            (false, true) => Self::FromLevel(API_LEVEL),
        }
    }
}

/// Returns `true` if acknowledged messages survive a power loss on this version, provided that each append is
/// fsynced.
pub(super) fn is_durable_version(version: &str) -> bool {
    parse_version(version).is_some_and(|version| version >= OLDEST_DURABLE)
}

fn checks_batches(version: &str) -> bool {
    let [older, newer] = OLDEST_WITH_BATCH_CHECKS;
    parse_version(version).is_some_and(|version| {
        version >= newer || version >= older && (version.0, version.1) == (older.0, older.1)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on(version: &str, is_cluster: bool, takes_pipelines: bool) -> BatchSupport {
        let server = ServerInfo {
            version: version.to_owned(),
            cluster: is_cluster.then(|| "test".to_owned()),
            jetstream: true,
            ..ServerInfo::default()
        };
        BatchSupport::detect(&server, takes_pipelines)
    }

    #[test]
    fn a_server_alone_is_sent_batches_where_it_checks_them() {
        for version in ["2.12.0", "2.12.13", "2.14.0", "2.14.3", "unknown"] {
            assert_eq!(on(version, false, true), BatchSupport::None, "{version}");
        }
        for version in ["2.12.14", "2.14.4", "2.15.0-RC.1", "2.15.1", "3.0.0"] {
            assert_eq!(on(version, false, true), BatchSupport::Any, "{version}");
        }
    }

    #[test]
    fn of_a_cluster_each_server_says_for_itself() {
        for version in ["2.14.0", "2.15.1"] {
            let batches = on(version, true, true);
            assert_eq!(batches, BatchSupport::FromLevel(API_LEVEL), "{version}");
            // Without the pipeline setting, the stream leader could be an older server that ignores the required
            // API level.
            assert_eq!(on(version, true, false), BatchSupport::None, "{version}");
        }
    }

    #[test]
    fn only_the_newest_keep_all_that_they_acknowledged() {
        assert!(
            ["2.15.0", "2.15.1", "2.16.0"]
                .into_iter()
                .all(is_durable_version)
        );
        assert!(
            !["2.12.15", "2.14.6", ""]
                .into_iter()
                .any(is_durable_version)
        );
    }
}
