//! Lets the replicas of intake count each other's requests.
//!
//! Each replica broadcasts what it has admitted, and no request waits for that. A lost or late report therefore makes a
//! quota more generous for a moment, and never rejects or delays work.

use std::{sync::Mutex, time::Duration};

use contracts::plan::Start;
use host::process::Host;
use journal::{format_error_chain, permissions::USAGE_ROOT, request::Requests};
use serde::{Deserialize, Serialize};
use tokio::{
    sync::{Notify, watch},
    time::{sleep, timeout},
};

use super::{Quotas, key::Key, lock};

/// The minimum time between two reports.
const REPORT_INTERVAL: Duration = Duration::from_millis(10);

/// Keeps a report far below the broker's message size.
const PENDING_MAX: usize = 1024;

/// The time between reports that the broker does not deliver, each of which it answers with an error.
const UNDELIVERED_INTERVAL: Duration = Duration::from_mins(1);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(super) enum Usage {
    /// Counts toward `requestsPerSecond`.
    Request,
    /// Counts toward `floodRate`.
    Submission { weight: usize, is_admitted: bool },
    /// Counts toward `backlog`. `aggregate` is the prefix of the execution's subjects.
    Execution {
        aggregate: String,
        start: Start,
        is_reserved: bool,
    },
}

/// What this replica has not reported yet.
#[derive(Default)]
pub(super) struct Pending {
    usage: Mutex<Vec<(Key, Usage)>>,
    added: Notify,
}

impl Pending {
    pub fn add(&self, key: &Key, usage: Usage) {
        let mut pending = lock(&self.usage);
        if pending.len() < PENDING_MAX {
            pending.push((key.clone(), usage));
            self.added.notify_one();
        }
    }
}

/// Sends and receives reports until the service stops.
pub(crate) async fn run(host: &Host, quotas: &Quotas) {
    let own = format!("{USAGE_ROOT}.{}", host.incarnation);
    let queue = format!("usage-{}", host.incarnation);
    let reports = match host.journal.serve(&format!("{USAGE_ROOT}.*"), &queue).await {
        Ok(reports) => reports,
        Err(error) => {
            let reason = format_error_chain(&error);
            return tracing::warn!(reason, "cannot share quotas with other replicas");
        }
    };
    let is_delivered = watch::Sender::new(false);
    tokio::select! {
        () = host.shutdown.cancelled() => {}
        () = receive(host, quotas, reports, &own, &is_delivered) => {}
        () = send(host, &quotas.pending, &own, is_delivered.subscribe()) => {}
    }
}

async fn send(
    host: &Host,
    pending: &Pending,
    subject: &str,
    mut is_delivered: watch::Receiver<bool>,
) {
    // The first report is empty, and shows whether the broker grants the permission.
    loop {
        let usage = std::mem::take(&mut *lock(&pending.usage));
        let payload = serde_json::to_vec(&usage).unwrap_or_default();
        if let Err(error) = host
            .journal
            .broadcast(subject.to_owned(), payload.into())
            .await
        {
            tracing::debug!(%error, "a report of quota usage was lost");
        }
        let delivery = timeout(UNDELIVERED_INTERVAL, is_delivered.wait_for(|it| *it));
        if delivery.await.is_err() {
            tracing::warn!(
                "quotas apply to each replica separately: allow `{USAGE_ROOT}.*` with a new `broker-config`, and restart intake"
            );
        }
        sleep(REPORT_INTERVAL).await;
        pending.added.notified().await;
    }
}

async fn receive(
    host: &Host,
    quotas: &Quotas,
    mut reports: Box<dyn Requests>,
    own: &str,
    is_delivered: &watch::Sender<bool>,
) {
    while let Some(report) = reports.next().await {
        if report.subject == own {
            is_delivered.send_replace(true);
            continue;
        }
        match serde_json::from_slice(&report.payload) {
            Ok(usage) => quotas.count_elsewhere(host, usage).await,
            Err(error) => tracing::debug!(%error, "ignored a report of quota usage"),
        }
    }
}
