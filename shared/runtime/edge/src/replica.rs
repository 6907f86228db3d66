//! Reports a replica to the projectors, so that `doctor` can compare all replicas.

use std::{collections::BTreeMap, fs, sync::Arc, time::Duration};

use auth::{seal::Seal, watched::invalid_files};
use contracts::{
    canonical::Digest,
    facts::facts_digest,
    ids::WorkspaceId,
    operations::health::ReplicaStatus,
    runner::{CHECK_IN_INTERVAL, CheckIn, replica_subject},
};
use host::process::Host;
use tokio::time::{Instant, sleep};

/// File notifications are unreliable for mounted secrets.
const FILE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub fn host_name() -> String {
    // The systemd units of the services hide `/proc/sys`.
    let name = fs::read_to_string("/proc/sys/kernel/hostname")
        .or_else(|_| fs::read_to_string("/etc/hostname"));
    name.map_or_else(|_| "localhost".to_owned(), |it| it.trim().to_owned())
}

pub fn describe(service: &str, session_key: Option<&Seal>) -> ReplicaStatus {
    ReplicaStatus {
        service: service.to_owned(),
        host: host_name(),
        session_keys: session_key.map_or_else(Vec::new, |it| it.fingerprints().to_vec()),
        channels: None,
        channel_secrets: None,
        channel_problems: None,
        missing_destinations: None,
        credential_keys: None,
        backup: None,
        principals_file: None,
        invalid_files: None,
        settings: None,
        api_failure: None,
    }
}

/// Identifies the value of a setting without disclosing it.
pub fn fingerprint(value: Option<impl AsRef<[u8]>>) -> String {
    let digest = value.map(|it| Digest::of(it.as_ref()).to_string());
    format!("{:.8}", digest.unwrap_or_default())
}

/// Returns the fingerprint of each of these variables, or of the file that it names.
pub fn settings(variables: &[&str]) -> BTreeMap<String, String> {
    let value = |name: &str| {
        let value = crate::config::var(name)?;
        if name.ends_with("_FILE") {
            return fs::read(value).ok();
        }
        Some(value.into_bytes())
    };
    let all = variables.iter();
    all.map(|it| ((*it).to_owned(), fingerprint(value(it))))
        .collect()
}

/// Adds the files that this process has failed to reload.
pub fn with_invalid_files(status: ReplicaStatus) -> ReplicaStatus {
    ReplicaStatus {
        invalid_files: Some(invalid_files()).filter(|it| !it.is_empty()),
        ..status
    }
}

/// Reports until the service stops. `status` must reload the files that have changed, which is then reported at once.
pub async fn report(host: Arc<Host>, status: impl Fn() -> ReplicaStatus) {
    let mut reported = None;
    let mut due = Instant::now();
    while !host.shutdown.is_cancelled() {
        let status = with_invalid_files(status());
        let files = Some(ReplicaStatus {
            backup: None,
            ..status.clone()
        });
        if files != reported || Instant::now() >= due {
            send(&host, &WorkspaceId::global(), Some(&status)).await;
            reported = files;
            due = Instant::now() + CHECK_IN_INTERVAL;
        }
        host.shutdown
            .run_until_cancelled(sleep(FILE_CHECK_INTERVAL))
            .await;
    }
    send(&host, &WorkspaceId::global(), None).await;
}

/// Waits until the next report is due, or the service stops.
pub async fn pause(host: &Host) {
    host.shutdown
        .run_until_cancelled(sleep(CHECK_IN_INTERVAL))
        .await;
}

/// Without a status, the projectors forget this replica.
pub async fn send(host: &Host, workspace: &WorkspaceId, status: Option<&ReplicaStatus>) {
    let check_in = CheckIn {
        id: facts_digest(&(host.service.as_str(), host.incarnation.to_string())),
        status,
        known: None,
    };
    let subject = replica_subject(host.service.as_str(), workspace);
    let payload = serde_json::json!(check_in).to_string();
    if let Err(error) = host.journal.broadcast(subject, payload.into()).await {
        tracing::debug!(%error, "a report of this replica was lost");
    }
}
