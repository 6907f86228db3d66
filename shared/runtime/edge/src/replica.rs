//! Reports a replica to the projectors, so that `doctor` can compare the session keys of all replicas.

use std::{fs, sync::Arc};

use auth::seal::Seal;
use contracts::{
    facts::facts_digest,
    ids::WorkspaceId,
    operations::health::ReplicaStatus,
    runner::{CHECK_IN_INTERVAL, CheckIn, replica_subject},
};
use host::process::Host;
use tokio::time::sleep;

pub fn host_name() -> String {
    let name = fs::read_to_string("/proc/sys/kernel/hostname");
    name.map_or_else(|_| "localhost".to_owned(), |it| it.trim().to_owned())
}

pub fn describe(service: &str, session_key: Option<&Seal>) -> ReplicaStatus {
    ReplicaStatus {
        service: service.to_owned(),
        host: host_name(),
        session_keys: session_key.map_or_else(Vec::new, |it| it.fingerprints().to_vec()),
        channels: None,
    }
}

/// Reports until the service stops.
pub async fn report(host: Arc<Host>, status: ReplicaStatus) {
    while !host.shutdown.is_cancelled() {
        send(&host, Some(&status)).await;
        let pause = sleep(CHECK_IN_INTERVAL);
        host.shutdown.run_until_cancelled(pause).await;
    }
    send(&host, None).await;
}

async fn send(host: &Host, status: Option<&ReplicaStatus>) {
    let check_in = CheckIn {
        id: facts_digest(&(host.service.as_str(), host.incarnation.to_string())),
        status,
        known: None,
    };
    let subject = replica_subject(host.service.as_str(), &WorkspaceId::global());
    let payload = serde_json::json!(check_in).to_string();
    if let Err(error) = host.journal.broadcast(subject, payload.into()).await {
        tracing::debug!(%error, "a report of this replica was lost");
    }
}
