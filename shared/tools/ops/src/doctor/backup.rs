//! Checks that the log has a storage, and that the continuous backup in it is current.

use std::{
    iter::once,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

use client::{api::Api, context::Context, failure::Failure};
use contracts::{
    operations::health::{BackupState, ReplicaStatus},
    wording::{count, sanitize_text},
};
use journal::{
    Connection as _, format_error_chain,
    generation::{Binding, Location, StorageError},
    jetstream::{BackupStatus, JetStreamJournal},
    permissions::OPERATOR,
};
use tokio::time::{Instant, sleep, timeout};

use super::{broker::Broker, finding::Finding, services, setup::Setup};

/// Thirty missed shipments.
const LAG_MS_MAX: u64 = 60_000;

/// How long a projector that has just started may take to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(15);
const RECHECK_INTERVAL: Duration = Duration::from_millis(250);
const STORAGE_TIMEOUT: Duration = Duration::from_secs(30);

/// How long the broker and the storage can delay a [`summary`].
const SUMMARY_TIMEOUT: Duration = Duration::from_secs(3);

const CHECK_PROJECTOR: &str =
    "check the projector's log; it needs the archiver's password and write access to the storage";

/// The store of the Debian package's broker.
const PACKAGED_STORE: &str = "/var/lib/nats";

#[derive(Debug, Clone)]
pub enum Backup {
    /// This machine lacks the storage's directory, key or credentials.
    Elsewhere(String),
    Unusable(String),
    Damaged(String),
    Fenced(String),
    /// The backup has events that the broker lacks.
    Ahead(String),
    Incomplete,
    Shipped(BackupStatus),
}

pub async fn check(setup: &Setup, broker: &Broker) -> Result<Vec<Finding>, Failure> {
    if let Broker::Unusable { cause, .. } = broker
        && setup.broker.options(OPERATOR)?.is_some()
    {
        // A projector may not have noticed this yet.
        return Ok(vec![Finding::unknown(format!(
            "the backup was not checked, because the log is unusable: {cause}"
        ))]);
    }
    let Some(info) = broker.info() else {
        let mut reported = Vec::new();
        if let Some(api) = setup.api("admin") {
            reported.extend(self::reported(&api).await);
            let has_storage = reported
                .iter()
                .any(|it| it.state != super::finding::State::Warning);
            reported.extend(super::backup_wait::check(&api, has_storage).await);
        }
        let text = "the backup's files were not checked, because that needs access to the broker";
        return Ok(once(Finding::unknown(text)).chain(reported).collect());
    };
    let options = setup
        .broker
        .required_options(OPERATOR)?
        .streams(info.streams);
    let unchecked = |cause: String| {
        vec![Finding::unknown(format!(
            "the backup was not checked: {cause}"
        ))]
    };
    let journal = match JetStreamJournal::connect(&options).await {
        Ok(journal) => journal,
        Err(error) => return Ok(unchecked(format_error_chain(&error))),
    };
    let findings = match journal.binding().await {
        Err(error) => unchecked(format_error_chain(&error)),
        Ok(None) => vec![no_storage()],
        Ok(Some(binding)) => {
            let backup = timeout(
                STORAGE_TIMEOUT,
                Box::pin(inspect(setup, &journal, &binding)),
            )
            .await;
            let backup =
                backup.unwrap_or_else(|_| Backup::Unusable("it did not respond".to_owned()));
            let location = &binding.settings.location;
            let mut findings = vec![evaluate(location, &backup)];
            findings.extend(check_disk(setup, location));
            if !binding.is_in_data_directory()
                && let Some(api) = setup.api("admin")
            {
                findings.extend(super::backup_wait::check(&api, true).await);
            }
            findings
        }
    };
    journal.close().await;
    Ok(findings)
}

/// Returns what the projectors report, which needs only the API.
pub async fn reported(api: &Api) -> Option<Finding> {
    evaluate_reports(&services::replicas(api).await)
}

/// One projector is enough to keep the backup current.
pub fn evaluate_reports(replicas: &[ReplicaStatus]) -> Option<Finding> {
    if services::replacement(replicas).is_some() {
        return Some(Finding::problem_without_advice(
            "a restore has replaced this installation, so no restore will use its newer events",
        ));
    }
    let reports = replicas.iter();
    let reports: Vec<_> = reports
        .filter_map(|it| Some((&it.host, it.backup.as_ref()?)))
        .collect();
    let has = |state| reports.iter().any(|it| it.1.state == state);
    let failing = reports
        .iter()
        .filter(|it| it.1.state == BackupState::Failing);
    Some(match failing.max_by_key(|it| it.1.lag_seconds) {
        Some((host, _)) if has(BackupState::Current) => Finding::warning(
            sanitize_text(&format!(
                "current, but the projector on {host} cannot write the backup"
            )),
            CHECK_PROJECTOR,
        ),
        Some((_, report)) => Finding::problem(
            format!(
                "the backup has failed for {} s, so a restore would lose new work",
                report.lag_seconds
            ),
            CHECK_PROJECTOR,
        ),
        None if has(BackupState::Current) => Finding::ok("current, according to the projector"),
        None if has(BackupState::Starting) => Finding::warning(
            "the projector has not written the backup since it started",
            CHECK_PROJECTOR,
        ),
        None if has(BackupState::Off) => Finding::warning(
            "no projector makes a continuous backup",
            "pass `--storage` to `cluster init`, `install` or `up`, and give the projector the archiver's password",
        ),
        None => return None,
    })
}

/// Reports the lag in a few words, without verifying any file or waiting for the backup to catch up. Returns `None` if
/// the context has no access to the log.
pub async fn summary(context: &Context) -> Option<Finding> {
    context.reader.as_ref()?;
    let reader = crate::log::reader_options(context).ok()?;
    let reading = async {
        let journal = JetStreamJournal::connect(&reader).await?;
        let finding = summarize(&journal).await;
        journal.close().await;
        anyhow::Ok(finding?)
    };
    let cause = match timeout(SUMMARY_TIMEOUT, Box::pin(reading)).await {
        Ok(Ok(finding)) => return Some(finding),
        Ok(Err(error)) => format!("{error:#}"),
        Err(_) => "no response".to_owned(),
    };
    Some(Finding::warning(
        format!("cannot be checked ({cause})"),
        "see `controlplane backup --status`",
    ))
}

async fn summarize(journal: &JetStreamJournal) -> Result<Finding, StorageError> {
    let Some(binding) = journal.binding().await? else {
        return Ok(no_storage());
    };
    let location = &binding.settings.location;
    let backup = match journal.backup_lag().await {
        Ok(Some(status)) if status.lag_ms <= LAG_MS_MAX => {
            let lag = match status.lag_ms / 1000 {
                0 => "current".to_owned(),
                seconds => format!("{seconds} s behind"),
            };
            return Ok(Finding::ok(if binding.is_in_data_directory() {
                format!("{lag}, but only in the data directory: see `up --storage`")
            } else {
                format!("{lag}, in {location}")
            }));
        }
        Err(StorageError::Fenced(reason)) => Backup::Fenced(reason),
        status => status?.map_or(Backup::Incomplete, Backup::Shipped),
    };
    Ok(evaluate(location, &backup))
}

fn no_storage() -> Finding {
    Finding::warning(
        "the log has no storage, so it has no continuous backup",
        "pass `--storage` to `cluster init`, `install` or `up`; it requires nats-server 2.15 or newer",
    )
}

async fn inspect(setup: &Setup, journal: &JetStreamJournal, binding: &Binding) -> Backup {
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    let mut has_failed = false;
    let error = loop {
        match journal.backup_status().await {
            Ok(Some(status)) if status.lag_ms <= LAG_MS_MAX => return Backup::Shipped(status),
            Ok(status) if Instant::now() >= deadline => {
                return status.map_or(Backup::Incomplete, Backup::Shipped);
            }
            Ok(_) => sleep(RECHECK_INTERVAL).await,
            // The projector may have deleted a superseded file in between.
            Err(StorageError::Missing { .. }) if !has_failed => has_failed = true,
            Err(error) => break error,
        }
    };
    // A fence needs no key, and outlasts the files of the installation that it replaced.
    if let Ok(Some(fence)) = binding.fence().await {
        return Backup::Fenced(fence.to_string());
    }
    let lacks_secret = matches!(error, StorageError::Storage(storage::Error::Settings(_)));
    let lacks_directory =
        matches!(&binding.settings.location, Location::Directory(path) if !path.exists());
    let is_host = setup.directory.is_some() || Path::new(PACKAGED_STORE).exists();
    if !is_host && (lacks_secret || lacks_directory) {
        Backup::Elsewhere(format_error_chain(&error))
    } else if matches!(error, StorageError::Diverged(_)) {
        Backup::Ahead(error.to_string())
    } else if matches!(error, StorageError::Corrupt { .. }) {
        Backup::Damaged(error.to_string())
    } else {
        Backup::Unusable(format_error_chain(&error))
    }
}

pub fn evaluate(location: &Location, backup: &Backup) -> Finding {
    match backup {
        Backup::Elsewhere(cause) => Finding::unknown(format!(
            "the storage `{location}` cannot be checked from this machine: {cause}"
        )),
        Backup::Unusable(cause) => Finding::problem(
            format!("the storage `{location}` is unusable: {cause}"),
            "check its server or disk, its credentials and its key",
        ),
        Backup::Damaged(cause) => Finding::problem(
            format!("the newest backup cannot be restored: {cause}"),
            "a projector rewrites recent files within 10 minutes, and when it starts",
        ),
        Backup::Fenced(reason) | Backup::Ahead(reason) => Finding::problem_without_advice(reason),
        Backup::Incomplete => Finding::warning(
            format!("the first backup in `{location}` is not complete"),
            CHECK_PROJECTOR,
        ),
        Backup::Shipped(status) if status.lag_ms > LAG_MS_MAX => Finding::problem(
            format!(
                "the backup in `{location}` is {} s behind, and lacks up to {}",
                status.lag_ms / 1000,
                count(status.pending, "event")
            ),
            CHECK_PROJECTOR,
        ),
        Backup::Shipped(status) => Finding::ok(format!(
            "the backup in `{location}` is {} s behind the log",
            status.lag_ms / 1000
        )),
    }
}

fn check_disk(setup: &Setup, location: &Location) -> Option<Finding> {
    let Location::Directory(storage) = location else {
        return None;
    };
    let store = match &setup.directory {
        Some(data) => data.join("broker/nats-server.conf"),
        None => PathBuf::from(PACKAGED_STORE),
    };
    if storage.metadata().ok()?.dev() != store.metadata().ok()?.dev() {
        return None;
    }
    let text = "the backup is on the same disk as the broker";
    let advice = "to survive the loss of that disk, move it with `--storage`";
    // This is the default of `up`.
    Some(if setup.directory.is_some() {
        Finding::ok(format!("{text}: {advice}"))
    } else {
        Finding::warning(text, advice)
    })
}
