//! Loads a backup into an empty broker, replays it, and resumes or cancels what was unfinished.

use std::{path::Path, sync::Arc};

use audit::verification::shown;
use client::failure::Failure;
use edge::config::archive;
use journal::{
    jetstream::{Keeper, Stage},
    permissions::OPERATOR,
};
use replay::{Options, Report, Selection, Source, report::LISTED_MAX};
use serde::Serialize;
use terminal::screen::Screen;

use super::{
    Backup, executions, file,
    schedules::{self, Since},
    unkept,
};
use crate::{broker::Known, log::refused, users::INSTALLER};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum UnderWay {
    /// Resume them from their state in the backup
    #[default]
    GoOn,
    /// Cancel them before any service starts, and discard intents that were queued for intake
    Cancel,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Restored {
    /// The number of cancelled executions.
    pub cancelled: u64,
    /// The number of intents that were queued for intake and were not restored.
    pub left_out: u64,
    #[serde(flatten)]
    pub replay: Report,
}

impl Backup {
    /// Loads all streams into an empty broker and replays the log.
    pub async fn put(
        &self,
        directory: &Path,
        unfinished: UnderWay,
        broker: &Known,
        replicas: Option<u8>,
        screen: Screen,
    ) -> Result<Restored, Failure> {
        let keeper = Keeper::open(&broker.needed(INSTALLER)?).await;
        let keeper = keeper.map_err(refused)?;
        keeper.version().map_err(unkept)?;
        if let Some(stream) = keeper.streams().await.map_err(unkept)?.first() {
            return Err(Failure::Unsuccessful(format!(
                "the broker already has the stream `{stream}`: restore into an empty broker"
            )));
        }
        let mut left_out = 0;
        for kept in &self.files {
            let mut snapshot = kept.snapshot.clone();
            if unfinished == UnderWay::Cancel && Stage::of(&snapshot.stream) == Stage::Inboxes {
                left_out += snapshot.messages();
                continue;
            }
            if let Some(replicas) = replicas {
                snapshot = snapshot.with_replicas(replicas);
            }
            let file = file(directory, &snapshot.stream);
            let input = tokio::fs::File::open(&file).await;
            let mut input = input.map_err(anyhow::Error::new)?;
            let put = keeper.put(&snapshot, &mut input).await;
            put.map_err(unkept)?;
            if snapshot.may_have_gaps() {
                let archiver = Keeper::open(&broker.needed(archive::USER)?).await;
                let archiver = archiver.map_err(refused)?;
                let purged = archiver.purge(&snapshot).await;
                archiver.close().await;
                purged.map_err(unkept)?;
            }
            keeper.put_consumers(&snapshot).await.map_err(unkept)?;
        }
        keeper.close().await;
        screen.note("log", "loaded, replaying all events");
        let journal = crate::log::connect(&broker.needed(OPERATOR)?).await?;
        let options = Options {
            unfinished_max: usize::MAX,
            ..Options::default()
        };
        let source = Source::Journal(Arc::clone(&journal));
        let replay = shown(source, &Selection::All, &options, screen).await;
        journal.close().await;
        let mut replay = replay?;
        let mut cancelled = 0;
        match unfinished {
            UnderWay::GoOn => {
                executions::wake(broker, &replay.unfinished).await?;
                schedules::go_on(broker, Since::Again(self.taken_at)).await?;
            }
            UnderWay::Cancel => {
                executions::cancel(broker, &replay.unfinished).await?;
                schedules::go_on(broker, Since::Never).await?;
                cancelled = replay.summary.unfinished;
            }
        }
        replay.unfinished.truncate(LISTED_MAX);
        Ok(Restored {
            cancelled,
            left_out,
            replay,
        })
    }
}
