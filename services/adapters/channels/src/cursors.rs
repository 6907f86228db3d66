//! Where each channel's position in the log is kept.

use std::{
    fs,
    io::ErrorKind,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::secrets::write_private_json;
use contracts::position::Positions;
use serde::{Deserialize, Serialize};
use serde_json::json;
use shared_state::{Lock, Store};

use crate::channel::Channel;

#[derive(Clone)]
pub enum Cursors {
    /// For the only process that runs the channels.
    Directory(PathBuf),
    /// For replicas. All of them accept messages, and one at a time reports the progress.
    Shared {
        store: Store,
        /// Identifies this replica after a restart, so that it need not wait for its earlier lock to expire.
        holder: Option<String>,
        /// A former [`Self::Directory`], whose positions move to the store.
        earlier: PathBuf,
    },
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Cursor {
    pub position: Positions,
    /// The unconfirmed attempts to report the next event.
    pub attempts: u32,
}

pub(crate) enum Saved {
    Found(Cursor),
    Missing,
    Damaged(String),
}

impl Cursors {
    pub(crate) async fn load(&self, channel: &Channel) -> anyhow::Result<Saved> {
        match self {
            Self::Directory(directory) => Ok(read(&file(directory, channel))),
            Self::Shared { store, earlier, .. } => {
                let file = file(earlier, channel);
                if let Saved::Found(cursor) = read(&file) {
                    self.create(channel, &cursor).await?;
                    // If the directory is read-only, the store's position takes precedence.
                    let _ = fs::remove_file(file);
                }
                let saved = store.get(&key(channel)).await?;
                Ok(saved.map_or(Saved::Missing, Saved::Found))
            }
        }
    }

    /// Like [`Self::save`], unless another replica has been faster.
    pub(crate) async fn create(&self, channel: &Channel, cursor: &Cursor) -> anyhow::Result<()> {
        let Self::Shared { store, .. } = self else {
            return self.save(channel, cursor).await;
        };
        let create = |saved: &mut Option<Cursor>| {
            saved.get_or_insert_with(|| cursor.clone());
        };
        Ok(store.update(&key(channel), None, create).await?)
    }

    pub(crate) async fn save(&self, channel: &Channel, cursor: &Cursor) -> anyhow::Result<()> {
        match self {
            Self::Directory(directory) => {
                let file = file(directory, channel);
                write_private_json(&file, cursor)
                    .with_context(|| format!("cannot write `{}`", file.display()))
            }
            Self::Shared { store, .. } => Ok(store.put(&key(channel), &json!(cursor)).await?),
        }
    }

    /// Waits until no other replica reports for this channel. Returns `None` if there are no replicas.
    pub(crate) async fn lock(&self, channel: &Channel) -> anyhow::Result<Option<Lock>> {
        match self {
            Self::Directory(_) => Ok(None),
            Self::Shared { store, holder, .. } => {
                Ok(Some(store.lock_as(&key(channel), holder.clone()).await?))
            }
        }
    }
}

fn file(directory: &Path, channel: &Channel) -> PathBuf {
    directory.join(format!("{}.position", channel.api.principal))
}

fn read(file: &Path) -> Saved {
    match fs::read(file).and_then(|it| Ok(serde_json::from_slice(&it)?)) {
        Ok(cursor) => Saved::Found(cursor),
        Err(error) if error.kind() == ErrorKind::NotFound => Saved::Missing,
        Err(error) => Saved::Damaged(error.to_string()),
    }
}

fn key(channel: &Channel) -> String {
    format!("channels/{}/{}", channel.api.workspace, channel.name)
}
