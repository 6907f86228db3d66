//! Follows the erasure records in the catalog, and applies them to the files of the data directory.

use std::{
    fs::File,
    io::{self, Write as _},
    mem,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::Context as _;
use client::{
    failure::Failure,
    secrets::{read_json, write_private_json},
};
use contracts::{
    canonical::Digest,
    event::Event,
    events::workspace::ErasureRecorded,
    position::{Position, StreamId},
    time::Timestamp,
};
use erasure::{
    list::{self, ErasureList},
    scan::Inventory,
};
use journal::{
    Journal,
    stored::Entry,
    tail::{Scope, Tail},
};
use ops::erasure::{read_list, write_list};
use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;
use terminal::screen::Screen;
use tokio::task::spawn_blocking;

use crate::up::directory::{Directory, clear_files};

const STREAM: StreamId = StreamId::Catalogue;

/// The file with the [`LastRecord`].
const POSITION: &str = "erasures.position";

pub(super) struct Files {
    root: PathBuf,
    logs: PathBuf,
    journal: Arc<dyn Journal>,
    tail: Box<dyn Tail>,
    /// The last sequence that the tail has returned.
    sequence: u64,
    /// The records that the list lacks.
    unlisted: Vec<Entry>,
    must_empty_logs: bool,
    /// Earlier deletions are not reported.
    started_at: Timestamp,
    /// The reports of deletions, by any projector, that have yet to be printed.
    pub deletions: Vec<String>,
}

/// The last record that the files reflect. After a restore, its sequence can belong to another event.
#[derive(Serialize, Deserialize)]
struct LastRecord {
    sequence: u64,
    hash: Digest,
}

impl Files {
    pub async fn open(
        directory: &Directory,
        journal: Arc<dyn Journal>,
        started_at: Timestamp,
    ) -> anyhow::Result<Self> {
        let root = directory.root().to_owned();
        let mut sequence = 0;
        if root.join(list::FILE).exists()
            && let Ok(Some(last)) = read_json::<LastRecord>(&root.join(POSITION))
        {
            let stored = journal.fetch(STREAM, [last.sequence].into()).await?;
            if stored.values().any(|it| it.hash() == last.hash) {
                sequence = last.sequence;
            }
        }
        let after = Position {
            stream: STREAM,
            sequence,
        }
        .into();
        let tail = journal.tail(&after, Scope::Stream(STREAM)).await?;
        Ok(Self {
            root,
            logs: directory.logs(),
            journal,
            tail,
            sequence,
            unlisted: Vec::new(),
            must_empty_logs: false,
            started_at,
            deletions: Vec::new(),
        })
    }

    /// Waits until the files lack an erasure, or a deletion has finished. Cancel-safe.
    pub async fn changed(&mut self) {
        while self.unlisted.is_empty() && self.deletions.is_empty() {
            self.read_next().await;
        }
    }

    /// Applies every erasure that has been recorded so far.
    pub async fn update(&mut self, screen: Screen) -> Result<(), Failure> {
        let end = self
            .journal
            .last_sequence(STREAM)
            .await
            .context("cannot read the catalog")?;
        while self.sequence < end {
            self.read_next().await;
        }
        if mem::take(&mut self.must_empty_logs)
            && let Err(error) = clear_files(&self.logs, "")
        {
            screen.note(
                "warning",
                &format!("the process logs may still contain erased data: {error:#}"),
            );
        }
        let Some(last) = self.unlisted.last() else {
            return Ok(());
        };
        let last = LastRecord {
            sequence: last.position.sequence,
            hash: last.raw.hash(),
        };
        extend_list(self.journal.as_ref(), &self.unlisted, self.root.clone()).await?;
        write_private_json(&self.root.join(POSITION), &last)
            .with_context(|| format!("cannot write `{POSITION}`"))?;
        self.unlisted.clear();
        Ok(())
    }

    async fn read_next(&mut self) {
        let entry = self.tail.next().await;
        self.sequence = entry.position.sequence;
        if let Some(record) = record_in(&entry) {
            // An offline erasure has no deadline, and empties the logs itself.
            self.must_empty_logs |= record.delete_by.is_some();
            self.unlisted.push(entry);
        } else if let Ok(recorded) = &entry.recorded
            && matches!(recorded.event, Event::ErasureCompleted(_))
            && recorded.time() >= self.started_at
        {
            let workspace = recorded.subject.aggregate.workspace();
            self.deletions
                .push(format!("deletion finished in `{workspace}`"));
        }
    }
}

fn record_in(entry: &Entry) -> Option<&ErasureRecorded> {
    let Event::ErasureRecorded(record) = &entry.recorded.as_ref().ok()?.event else {
        return None;
    };
    Some(record)
}

/// The journal lists a record's histories until their bytes are deleted. After that, only their tombstones identify
/// them, so an erasure that `up` has missed requires reading the whole log.
async fn extend_list(
    journal: &dyn Journal,
    records: &[Entry],
    root: PathBuf,
) -> Result<(), Failure> {
    let hidden = journal
        .hidden()
        .await
        .context("cannot read the erasures in progress")?;
    let file = root.join(list::FILE);
    let mut list = ErasureList::default();
    // The list may have been moved away.
    let mut has_gap = !file.exists() && root.join(POSITION).exists();
    for entry in records {
        list.observe(entry);
        let hash = entry.raw.hash();
        match hidden.erasures.iter().find(|it| it.record == hash) {
            Some(pending) => list.add_pending(pending),
            None => has_gap |= record_in(entry).is_some_and(|it| it.tombstones > 0),
        }
    }
    if has_gap {
        Inventory::take(journal, |it| list.observe(it)).await?;
    }
    let written = spawn_blocking(move || -> Result<(), Failure> {
        if file.exists() {
            if !has_gap {
                return Ok(append(&list, &root).context("cannot write the file")?);
            }
            list.include(&read_list(&file)?);
        }
        Ok(write_list(&list, &root)?)
    });
    written.await.map_err(anyhow::Error::new)?
}

/// Replaces the file, so that neither a crash nor a concurrent copy leaves a partial line.
fn append(added: &ErasureList, root: &Path) -> io::Result<()> {
    let file = root.join(list::FILE);
    let mut copy = NamedTempFile::new_in(root)?;
    io::copy(&mut File::open(&file)?, copy.as_file_mut())?;
    copy.write_all(added.to_string().as_bytes())?;
    copy.as_file().sync_all()?;
    copy.persist(file)?;
    File::open(root)?.sync_all()
}
