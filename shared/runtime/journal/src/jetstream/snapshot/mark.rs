//! The mark that a restore leaves in the metadata of the catalog's stream. That stream is restored first and deleted
//! last, so every partly restored log has the mark.

use contracts::position::StreamId;
use serde::{Deserialize, Serialize, de::IgnoredAny};
use serde_json::{Value, json};

use super::{Snapshot, SnapshotClient, SnapshotError, Stage};
use crate::jetstream::journal::JetStreamJournal;

const MARK: &str = "control-plane.restore";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RestoreMark {
    /// The restore is running or was interrupted. No service may use the log.
    Unfinished,
    /// The log is a copy of one that is still in use.
    Drill,
}

impl Snapshot {
    /// Marks the log as [`RestoreMark::Unfinished`], if this is the catalog's snapshot.
    pub fn mark_unfinished(&mut self) {
        if Stage::of(&self.stream) == Stage::Catalogue {
            set_mark(&mut self.config, Some(RestoreMark::Unfinished));
        }
    }
}

impl JetStreamJournal {
    pub async fn restore_mark(&self) -> Result<Option<RestoreMark>, SnapshotError> {
        SnapshotClient::on(self.link.clone()).restore_mark().await
    }
}

impl SnapshotClient {
    pub async fn set_restore_mark(&self, mark: Option<RestoreMark>) -> Result<(), SnapshotError> {
        let mut config = self.catalogue_config().await?;
        set_mark(&mut config, mark);
        let operation = format!("STREAM.UPDATE.{}", StreamId::Catalogue.name());
        let _: IgnoredAny = self.call_api(&operation, &config).await?;
        Ok(())
    }

    /// Deletes the streams of an unfinished restore. Any other log is left unchanged.
    pub async fn discard_unfinished_restore(&self) -> Result<(), SnapshotError> {
        let catalogue = StreamId::Catalogue.name();
        let mut streams = self.streams().await?;
        if !streams.contains(&catalogue)
            || self.restore_mark().await? != Some(RestoreMark::Unfinished)
        {
            return Ok(());
        }
        streams.sort_by_key(|it| *it == catalogue);
        for stream in streams {
            let operation = format!("STREAM.DELETE.{stream}");
            let _: IgnoredAny = self.call_api(&operation, &Value::Null).await?;
        }
        Ok(())
    }

    async fn restore_mark(&self) -> Result<Option<RestoreMark>, SnapshotError> {
        let config = self.catalogue_config().await?;
        let mark = config.get("metadata").and_then(|it| it.get(MARK));
        Ok(mark.map(|it| RestoreMark::deserialize(it).unwrap_or(RestoreMark::Unfinished)))
    }

    async fn catalogue_config(&self) -> Result<Value, SnapshotError> {
        #[derive(Deserialize)]
        struct Info {
            config: Value,
        }
        let operation = format!("STREAM.INFO.{}", StreamId::Catalogue.name());
        let info: Info = self.call_api(&operation, &Value::Null).await?;
        Ok(info.config)
    }
}

fn set_mark(config: &mut Value, mark: Option<RestoreMark>) {
    if let Some(Value::Object(metadata)) = config.get_mut("metadata") {
        match mark {
            Some(mark) => metadata.insert(MARK.to_owned(), json!(mark)),
            None => metadata.remove(MARK),
        };
    }
}
