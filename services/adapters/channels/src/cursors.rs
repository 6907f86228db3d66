//! Where each channel's position in the log is kept.

use std::{fs, io::ErrorKind, path::PathBuf};

use anyhow::Context as _;
use client::secrets::write_private_json;
use contracts::{ids::PrincipalId, position::Positions};
use serde::{Deserialize, Serialize};
use serde_json::json;
use shared_state::{Lock, Store};

use crate::channel::Channel;

#[derive(Clone)]
pub enum Cursors {
    /// For the only process that runs the channels.
    Directory(PathBuf),
    /// For replicas. All of them accept messages, and one at a time reports the progress.
    Shared(Store),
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
            Self::Directory(directory) => {
                let file = directory.join(file_name(&channel.api.principal));
                let saved = fs::read(file).and_then(|it| Ok(serde_json::from_slice(&it)?));
                Ok(match saved {
                    Ok(cursor) => Saved::Found(cursor),
                    Err(error) if error.kind() == ErrorKind::NotFound => Saved::Missing,
                    Err(error) => Saved::Damaged(error.to_string()),
                })
            }
            Self::Shared(store) => {
                let saved = store.get(&key(channel)).await?;
                Ok(saved.map_or(Saved::Missing, Saved::Found))
            }
        }
    }

    /// Like [`Self::save`], unless another replica has been faster.
    pub(crate) async fn create(&self, channel: &Channel, cursor: &Cursor) -> anyhow::Result<()> {
        let Self::Shared(store) = self else {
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
                let file = directory.join(file_name(&channel.api.principal));
                write_private_json(&file, cursor)
                    .with_context(|| format!("cannot write `{}`", file.display()))
            }
            Self::Shared(store) => Ok(store.put(&key(channel), &json!(cursor)).await?),
        }
    }

    /// Waits until no other replica reports for this channel. Returns `None` if there are no replicas.
    pub(crate) async fn lock(&self, channel: &Channel) -> anyhow::Result<Option<Lock>> {
        match self {
            Self::Directory(_) => Ok(None),
            Self::Shared(store) => Ok(Some(store.lock(&key(channel)).await?)),
        }
    }
}

fn file_name(principal: &PrincipalId) -> String {
    format!("{principal}.position")
}

fn key(channel: &Channel) -> String {
    format!("channels/{}/{}", channel.api.workspace, channel.name)
}
