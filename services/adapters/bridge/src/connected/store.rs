//! Keeps the connections of a workspace in the broker, encrypted with the credentials key.
//!
//! | Key | Value |
//! | --- | --- |
//! | `tools/<name>` | A [`Stored`] connection |
//! | `parts/<name>/<digest>-<index>` | A piece of its tools or its document, which can exceed the size of an entry |
//! | `revision` | Changes after each change of a connection, which wakes the runners |
//! | `position` | The log position of a recent change |

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{Read as _, Write as _},
    sync::Arc,
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use contracts::{canonical::Digest, ids::SkillKey, position::Positions};
use flate2::{Compression, read::ZlibDecoder, write::ZlibEncoder};
use futures::stream::BoxStream;
use serde::{Deserialize, Serialize};
use serde_json::json;
use shared_state::{Lock, Scope, Store, StoreError};
use worker::Worker;

use super::{Connected, Target, with_server};
use crate::{
    file::{BridgeFile, Remote},
    store::KeyFile,
};

const TOOLS: &str = "tools/";
const REVISION: &str = "revision";
const POSITION: &str = "position";

/// Every projector has read that far by then. A position must not outlast its log, which a restore can replace.
const POSITION_LIFETIME: Duration = Duration::from_mins(10);

/// Two base64 encodings make a part 1.8 times as large.
const PART_BYTES: usize = contracts::shared_state::ENTRY_BYTES_MAX / 2;

#[derive(Clone)]
pub struct Connections {
    store: Store,
    key: Arc<KeyFile>,
}

/// A connection, without its large parts.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    pub target: Target,
    pub skills: Vec<SkillKey>,
    file: Content,
    document: Option<Content>,
}

/// Refers to compressed bytes.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Content {
    digest: Digest,
    parts: usize,
}

impl Connections {
    pub fn writable(worker: &Worker, workspace: &str, key: Arc<KeyFile>) -> Self {
        Self::new(worker, Scope::connections(workspace), key)
    }

    pub fn read_only(worker: &Worker, workspace: &str, key: Arc<KeyFile>) -> Self {
        Self::new(worker, Scope::connections(workspace).read_only(), key)
    }

    fn new(worker: &Worker, scope: Scope, key: Arc<KeyFile>) -> Self {
        Self {
            store: Store::in_broker(worker, scope, key.clone()),
            key,
        }
    }

    pub fn key(&self) -> &KeyFile {
        &self.key
    }

    /// Waits until no other replica adds or removes a connection.
    pub async fn lock(&self) -> Result<Lock, StoreError> {
        self.store.lock(REVISION).await
    }

    /// A notification can be lost, so also compare the [revision](Self::revision) at times.
    pub async fn changes(&self) -> Result<BoxStream<'static, ()>, StoreError> {
        self.store.changes(REVISION).await
    }

    /// Returns `None` if nothing was ever stored with this key.
    pub async fn revision(&self) -> Result<Option<u64>, StoreError> {
        self.store.get(REVISION).await
    }

    /// Returns a log position that includes every recent change of a connection.
    pub async fn position(&self) -> Result<Option<Positions>, StoreError> {
        self.store.get(POSITION).await
    }

    pub async fn names(&self) -> Result<BTreeSet<SkillKey>, StoreError> {
        let names = self.store.names(TOOLS).await?;
        Ok(names.iter().filter_map(|it| it.parse().ok()).collect())
    }

    /// Returns `None` if the connection is missing, or was encrypted with another key.
    pub async fn get(&self, name: &SkillKey) -> Result<Option<Stored>, StoreError> {
        self.store.get(&format!("{TOOLS}{name}")).await
    }

    /// Returns the file that serves a connection.
    pub async fn bridge(&self, name: &SkillKey, stored: &Stored) -> Result<BridgeFile, StoreError> {
        let bytes = self.read(name, stored.file).await?;
        let file = serde_json::from_slice(&bytes).map_err(|_| incomplete(name))?;
        Ok(with_server(file, &stored.target.remote()))
    }

    /// Like [`Self::get`], with all parts.
    pub async fn load(&self, name: &SkillKey) -> Result<Option<Connected>, StoreError> {
        let Some(stored) = self.get(name).await? else {
            return Ok(None);
        };
        let document = match stored.document {
            Some(content) => Some(self.read(name, content).await?),
            None => None,
        };
        Ok(Some(Connected {
            file: self.bridge(name, &stored).await?,
            target: stored.target,
            document,
        }))
    }

    /// The caller must hold the [lock](Self::lock).
    pub async fn put(
        &self,
        name: &SkillKey,
        connected: &Connected,
        position: Option<&Positions>,
    ) -> Result<(), StoreError> {
        self.replace(name, connected).await?;
        self.announce(position).await
    }

    /// Like [`Self::put`]. The revision changes only once all are stored.
    pub async fn put_all(&self, all: &BTreeMap<SkillKey, Connected>) -> Result<(), StoreError> {
        for (name, connected) in all {
            self.replace(name, connected).await?;
        }
        self.announce(None).await
    }

    pub async fn delete(
        &self,
        name: &SkillKey,
        position: Option<&Positions>,
    ) -> Result<(), StoreError> {
        self.store.delete(&format!("{TOOLS}{name}")).await?;
        self.announce(position).await?;
        self.delete_parts(name, &[]).await
    }

    /// If there are several keys, encrypts every connection with the first one, and returns their number.
    pub async fn rotate(&self) -> Result<Option<usize>, StoreError> {
        if !self.key.has_several()? {
            return Ok(None);
        }
        let _lock = self.lock().await?;
        let mut count = 0;
        for name in self.names().await? {
            if let Some(connected) = self.load(&name).await? {
                self.replace(&name, &connected).await?;
                count += 1;
            }
        }
        if self.revision().await?.is_some() {
            self.announce(None).await?;
        }
        Ok(Some(count))
    }

    async fn replace(&self, name: &SkillKey, connected: &Connected) -> Result<(), StoreError> {
        let file = with_server(connected.file.clone(), &Remote::default());
        let document = match &connected.document {
            Some(document) => Some(self.write(name, document).await?),
            None => None,
        };
        let stored = Stored {
            target: connected.target.clone(),
            skills: connected.skills(),
            file: self.write(name, json!(file).to_string().as_bytes()).await?,
            document,
        };
        let key = format!("{TOOLS}{name}");
        self.store.put(&key, &json!(stored)).await?;
        let kept: Vec<_> = document.into_iter().chain([stored.file]).collect();
        self.delete_parts(name, &kept).await
    }

    async fn announce(&self, position: Option<&Positions>) -> Result<(), StoreError> {
        if let Some(position) = position {
            let advance = |stored: &mut Option<Positions>| {
                stored
                    .get_or_insert_with(Positions::start)
                    .advance_to(position);
            };
            self.store
                .update(POSITION, Some(POSITION_LIFETIME), advance)
                .await?;
        }
        let increment = |stored: &mut Option<u64>| *stored.get_or_insert_default() += 1;
        self.store.update(REVISION, None, increment).await
    }

    async fn write(&self, name: &SkillKey, bytes: &[u8]) -> Result<Content, StoreError> {
        let mut encoder = ZlibEncoder::new(Vec::new(), Compression::fast());
        let compressed = encoder.write_all(bytes).and_then(|()| encoder.finish());
        let compressed = compressed.unwrap_or_else(|_| unreachable!("a vector accepts any bytes"));
        let content = Content {
            digest: Digest::of(bytes),
            parts: compressed.len().div_ceil(PART_BYTES),
        };
        for (part, bytes) in content.part_names().zip(compressed.chunks(PART_BYTES)) {
            let key = format!("{}{part}", parts_folder(name));
            self.store.put(&key, &json!(STANDARD.encode(bytes))).await?;
        }
        Ok(content)
    }

    async fn read(&self, name: &SkillKey, content: Content) -> Result<Vec<u8>, StoreError> {
        let mut compressed = Vec::new();
        for part in content.part_names() {
            let key = format!("{}{part}", parts_folder(name));
            let text: Option<String> = self.store.get(&key).await?;
            let bytes = text.and_then(|it| STANDARD.decode(it).ok());
            compressed.extend(bytes.ok_or_else(|| incomplete(name))?);
        }
        let mut bytes = Vec::new();
        let decoded = ZlibDecoder::new(compressed.as_slice()).read_to_end(&mut bytes);
        decoded.map_err(|_| incomplete(name))?;
        Ok(bytes)
    }

    async fn delete_parts(&self, name: &SkillKey, kept: &[Content]) -> Result<(), StoreError> {
        let kept: BTreeSet<_> = kept.iter().flat_map(|it| it.part_names()).collect();
        let folder = parts_folder(name);
        for part in self.store.names(&folder).await?.difference(&kept) {
            self.store.delete(&format!("{folder}{part}")).await?;
        }
        Ok(())
    }
}

impl Content {
    fn part_names(self) -> impl Iterator<Item = String> {
        (0..self.parts).map(move |index| format!("{}-{index}", self.digest))
    }
}

fn parts_folder(name: &SkillKey) -> String {
    format!("parts/{name}/")
}

fn incomplete(name: &SkillKey) -> StoreError {
    StoreError::Settings(format!(
        "the stored connection `{name}` is incomplete: remove it in the console, and connect it again"
    ))
}
