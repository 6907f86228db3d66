//! `backup`: writes all of a control plane's broker data to files while it is running. [`restore`] creates a
//! control plane from those files, or from a storage.
//!
//! A backup contains the log, the catalog of skills and policies, the archive, large payloads, timers, queued
//! intents and the access log. It does not contain tokens, keys, the list of principals, or service settings, and has
//! broker passwords only in encrypted form.

pub(crate) mod append;
mod archive;
mod connections;
mod epoch;
pub mod erasures;
pub mod executions;
pub mod passwords;
pub mod restore;
pub mod retention;
mod rollback;
mod schedules;
pub mod source;
pub mod takeover;
mod tasks;
pub mod tokens;

use std::{
    collections::BTreeMap,
    fs::{self, DirBuilder, File},
    io::{self, Read as _},
    os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
    sync::Arc,
};

use client::{failure::Failure, secrets::write_private};
use contracts::{
    canonical::Digest, ids::WorkspaceId, operations::access::AccessKind, time::Timestamp,
};
use futures::future::try_join_all;
use host::{
    clock::{Ambient as _, System},
    failpoint,
};
use journal::{
    archive::LIVE_AGE_MIN,
    erased::Redaction,
    generation::Binding,
    jetstream::{ConnectOptions, Consumer, Snapshot, SnapshotClient, SnapshotError, Stage},
    layout::{ACCESS, StreamCount},
};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

use self::archive::ArchiveCopy;
use crate::{
    log::{command_record, connection_error, warn_if_unrecorded},
    storage,
};

/// The file that describes the backup. It is written last, so a backup without it is incomplete.
const MANIFEST_FILE: &str = "backup.json";

/// The backup format version. Increment it for any change that older releases would misread.
const FORMAT: u32 = 2;

/// The format of a backup whose snapshots contain every event.
const FORMAT_WITHOUT_ARCHIVE: u32 = 1;

/// How often a backup is started before it fails. One erasure can invalidate two attempts.
const ATTEMPTS_MAX: u32 = 5;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Backup {
    format: u32,
    /// The backup contains everything stored before this time.
    pub taken_at: Timestamp,
    /// The version of the CLI that created the backup.
    version: String,
    broker_version: String,
    /// The context's workspace. Absent if the broker was specified without a context.
    pub workspace: Option<WorkspaceId>,
    /// The number of streams that executions are partitioned across.
    streams: u8,
    /// Whether `erase` wrote the backup, while all services were stopped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_erased: bool,
    /// The storage of the original. The backup does not depend on it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    storage: Option<Binding>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    archive: Option<ArchiveCopy>,
    pub files: Vec<SnapshotFile>,
}

/// The snapshot file of one stream.
#[derive(Debug, Serialize, Deserialize)]
pub struct SnapshotFile {
    pub bytes: u64,
    sha256: Digest,
    #[serde(flatten)]
    snapshot: Snapshot,
}

fn prepare(directory: &Path) -> Result<(), Failure> {
    let result = DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory);
    let entries = result.and_then(|()| fs::read_dir(directory));
    let mut entries = entries.map_err(|error| write_error(directory, &error))?;
    if entries.next().is_some() {
        return Err(Failure::Usage(format!(
            "`{}` is not empty: specify a new directory for each backup",
            directory.display()
        )));
    }
    Ok(())
}

/// Removes the files of a failed backup so that the directory can be reused.
pub(crate) fn clear(directory: &Path) {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    for entry in entries {
        let _ = fs::remove_file(entry.path()).or_else(|_| fs::remove_dir_all(entry.path()));
    }
}

fn write_error(path: &Path, error: &io::Error) -> Failure {
    Failure::Unsuccessful(format!(
        "cannot write `{}`: {error}\nspecify a writable directory with enough free space",
        path.display()
    ))
}

/// Checks that the broker has a log that can be backed up, and returns its version.
async fn begin(client: &SnapshotClient) -> Result<String, Failure> {
    let version = client.version().map_err(snapshot_error)?;
    client
        .require_readable_store()
        .await
        .map_err(connection_error)?;
    let names = client.streams().await.map_err(snapshot_error)?;
    if names.is_empty() {
        return Err(Failure::Unsuccessful(
            "the broker has no event log: run `controlplane install` to create one".to_owned(),
        ));
    }
    // Record the backup first, so that it contains its own record, and an interrupted backup has one too.
    if names.iter().any(|name| name == ACCESS) {
        let (id, record) = command_record(AccessKind::Backup, "backup", None);
        warn_if_unrecorded(client.record_access(&id, &record).await);
    }
    Ok(version)
}

/// Writes each stream to its own file.
async fn snapshot_streams(
    client: &SnapshotClient,
    directory: &Path,
) -> Result<Vec<SnapshotFile>, Failure> {
    let names = client.streams().await.map_err(snapshot_error)?;
    let mut consumers = BTreeMap::new();
    let mut stages: BTreeMap<Stage, Vec<String>> = BTreeMap::new();
    for name in names {
        let stage = Stage::of(&name);
        let found = client.consumers(&name).await.map_err(snapshot_error)?;
        consumers.insert(name.clone(), found);
        stages.entry(stage).or_default().push(name);
    }
    let mut files = Vec::new();
    let mut log_started = Instant::now();
    for (stage, names) in stages {
        match stage {
            Stage::Log => log_started = Instant::now(),
            // The log and the archive are consistent only if they are backed up within `LIVE_AGE_MIN` of each
            // other. Events younger than that are never archived, so the archive cannot gain events that the log
            // snapshot lacks.
            Stage::Archive if log_started.elapsed() >= LIVE_AGE_MIN => {
                return Err(Failure::Unsuccessful(format!(
                    "backing up the live log took over {} minutes, so it may be inconsistent with the \
                     archive: use a faster disk or one closer to the broker",
                    LIVE_AGE_MIN.as_secs() / 60
                )));
            }
            Stage::Inboxes
            | Stage::RejectionsAndTimers
            | Stage::Archive
            | Stage::Catalogue
            | Stage::Objects
            | Stage::Independent => {}
        }
        let taken = names.into_iter().map(|name| {
            let consumers = consumers.remove(&name).unwrap_or_default();
            snapshot_stream(client, directory, name, consumers)
        });
        files.extend(try_join_all(taken).await?);
    }
    failpoint::reach("backup-snapshots-taken");
    Ok(files)
}

async fn snapshot_stream(
    client: &SnapshotClient,
    directory: &Path,
    stream: String,
    consumers: Vec<Consumer>,
) -> Result<SnapshotFile, Failure> {
    let path = snapshot_path(directory, &stream);
    let failed = |error: io::Error| write_error(&path, &error);
    let output = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&path);
    let mut output = tokio::fs::File::from_std(output.map_err(failed)?);
    let taken = client.export(&stream, consumers, &mut output).await;
    let snapshot = taken.map_err(|error| match error {
        SnapshotError::File(error) => failed(error),
        other @ (SnapshotError::TooOld { .. }
        | SnapshotError::InsufficientStorage { .. }
        | SnapshotError::Changed { .. }
        | SnapshotError::Broker { .. }) => snapshot_error(other),
    })?;
    output.sync_all().await.map_err(failed)?;
    let (sha256, bytes) = digest(&path).await?;
    Ok(SnapshotFile {
        bytes,
        sha256,
        snapshot,
    })
}

pub(crate) fn snapshot_error(error: SnapshotError) -> Failure {
    Failure::Other(anyhow::Error::new(error))
}

/// Returns the path of a stream's snapshot file.
fn snapshot_path(directory: &Path, stream: &str) -> PathBuf {
    directory.join(format!("{stream}.snapshot"))
}

/// Returns the digest and size of a file.
async fn digest(path: &Path) -> Result<(Digest, u64), Failure> {
    let reading = path.to_owned();
    let read = tokio::task::spawn_blocking(move || -> io::Result<(Digest, u64)> {
        let mut file = File::open(reading)?;
        let mut digest = Sha256::new();
        let mut bytes = 0;
        let mut buffer = vec![0; 1 << 20];
        loop {
            let length = file.read(&mut buffer)?;
            if length == 0 {
                return Ok((Digest::from_bytes(digest.finalize().into()), bytes));
            }
            let Some(chunk) = buffer.get(..length) else {
                unreachable!("a read returns at most the size of its buffer")
            };
            digest.update(chunk);
            bytes += length as u64;
        }
    });
    let read = read.await.map_err(anyhow::Error::new)?;
    read.map_err(|error| {
        Failure::Unsuccessful(format!(
            "cannot read `{}`: {error}: use another copy of the backup",
            path.display()
        ))
    })
}

impl Backup {
    /// Writes a backup into a new or empty directory. A failed backup leaves the directory empty.
    pub async fn create(
        options: &ConnectOptions,
        directory: &Path,
        workspace: Option<WorkspaceId>,
        redaction: Option<Arc<Redaction>>,
    ) -> Result<Self, Failure> {
        prepare(directory)?;
        let client = SnapshotClient::open(options)
            .await
            .map_err(connection_error)?
            .with_redaction(redaction.clone());
        let redaction = redaction.as_deref();
        let writing = Self::between_erasures(&client, options, directory, workspace, redaction);
        let written = Box::pin(writing).await;
        client.close().await;
        written.inspect_err(|_| clear(directory))
    }

    /// An erasure changes the archive in place, so a backup that overlaps its start or its completion could have its
    /// record without its tombstones, or the reverse. Such a backup is taken again.
    async fn between_erasures(
        client: &SnapshotClient,
        options: &ConnectOptions,
        directory: &Path,
        workspace: Option<WorkspaceId>,
        redaction: Option<&Redaction>,
    ) -> Result<Self, Failure> {
        let broker_version = begin(client).await?;
        for attempt in 1..=ATTEMPTS_MAX {
            if attempt > 1 {
                eprintln!("an erasure changed the log during the backup: starting again");
                clear(directory);
            }
            let before = client.erasure_events().await.map_err(snapshot_error)?;
            let mut backup = Self {
                format: FORMAT_WITHOUT_ARCHIVE,
                storage: None,
                archive: None,
                is_erased: redaction.is_some(),
                taken_at: System.now(),
                version: env!("CARGO_PKG_VERSION").to_owned(),
                broker_version: broker_version.clone(),
                workspace: workspace.clone(),
                streams: 0,
                files: Vec::new(),
            };
            let copied = Box::pin(backup.copy(client, options, directory, redaction)).await;
            let after = client.erasure_events().await.map_err(snapshot_error);
            // The erasure may also have caused a failure, by deleting a file.
            if after.as_ref().is_ok_and(|it| *it != before) {
                continue;
            }
            copied.and(after)?;
            backup.write(directory)?;
            return Ok(backup);
        }
        Err(Failure::Unsuccessful(format!(
            "erasures changed the log during each of {ATTEMPTS_MAX} attempts: try again later, or limit them to \
             certain times with `--erase-at`"
        )))
    }

    /// Takes the snapshots, and makes them independent of the log's storage.
    async fn copy(
        &mut self,
        client: &SnapshotClient,
        options: &ConnectOptions,
        directory: &Path,
        redaction: Option<&Redaction>,
    ) -> Result<(), Failure> {
        self.files = snapshot_streams(client, directory).await?;
        let stages = self.files.iter().map(|it| Stage::of(&it.snapshot.stream));
        self.streams =
            u8::try_from(stages.filter(|it| *it == Stage::Log).count()).unwrap_or(u8::MAX);
        for file in &mut self.files {
            if let Some(binding) = file.snapshot.take_binding().map_err(storage::failure)? {
                self.storage = Some(binding);
            }
        }
        if self.storage.is_some() {
            let options = options.clone().streams(self.stream_count()?);
            self.archive = ArchiveCopy::create(&options, directory, redaction).await?;
        }
        if self.archive.is_some() {
            self.format = FORMAT;
        }
        Ok(())
    }

    /// Returns the size of the snapshots and the archive.
    pub fn bytes(&self) -> u64 {
        let snapshots: u64 = self.files.iter().map(|file| file.bytes).sum();
        snapshots + self.archive.as_ref().map_or(0, |it| it.bytes)
    }

    fn write(&self, directory: &Path) -> Result<(), Failure> {
        let path = directory.join(MANIFEST_FILE);
        let bytes = serde_json::to_vec_pretty(self).map_err(anyhow::Error::new)?;
        write_private(&path, &bytes).map_err(|error| write_error(&path, &error))?;
        // Sync the directory to make the file names durable.
        let synced = File::open(directory).and_then(|directory| directory.sync_all());
        synced.map_err(|error| write_error(directory, &error))
    }

    /// Reads the backup description and verifies the size and digest of every file.
    pub async fn read(directory: &Path) -> Result<Self, Failure> {
        #[derive(Deserialize)]
        struct Made {
            format: u32,
        }
        let path = directory.join(MANIFEST_FILE);
        let bytes = fs::read(&path).map_err(|error| {
            Failure::Usage(format!(
                "cannot read `{}` ({error}): the directory is not a backup, or the backup is incomplete; \
                 use another backup",
                path.display()
            ))
        })?;
        let corrupt_error = |error: serde_json::Error| {
            Failure::Unsuccessful(format!(
                "`{}` is corrupt ({error}): use another copy of the backup",
                path.display()
            ))
        };
        let result: Made = serde_json::from_slice(&bytes).map_err(corrupt_error)?;
        if result.format > FORMAT {
            return Err(Failure::Unsuccessful(
                "the backup was created by a newer version of `controlplane`: restore it with that version"
                    .to_owned(),
            ));
        }
        let backup: Self = serde_json::from_slice(&bytes).map_err(corrupt_error)?;
        for snapshot_file in &backup.files {
            let stream = &snapshot_file.snapshot.stream;
            let file = snapshot_path(directory, stream);
            let is_intact = snapshot_file.snapshot.has_valid_name()
                && digest(&file).await? == (snapshot_file.sha256, snapshot_file.bytes);
            if !is_intact {
                return Err(Failure::Unsuccessful(format!(
                    "`{}` is corrupt: use another copy of the backup",
                    file.display()
                )));
            }
        }
        Ok(backup)
    }

    pub fn stream_count(&self) -> Result<StreamCount, Failure> {
        StreamCount::try_new(self.streams).map_err(|error| Failure::Usage(error.to_string()))
    }
}
