//! The destinations that last matched the applied version, in the notifier's state file.

use std::{collections::BTreeMap, path::PathBuf};

use client::secrets::{read_json, write_private_json};
use contracts::ids::DestinationName;
use project::notifications::{Version, Versions};
use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Default)]
pub struct Remembered {
    file: Option<PathBuf>,
    content: Content,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct Content {
    destinations: BTreeMap<DestinationName, Value>,
    /// Absent in the file that `up` wrote before 0.4.0, which has the destinations that were applied last.
    versions: Option<Versions>,
}

impl Remembered {
    pub fn read(file: Option<PathBuf>) -> Self {
        let content = file.as_deref().and_then(|file| {
            read_json(file).unwrap_or_else(|error| {
                tracing::warn!("{error:#}");
                None
            })
        });
        Self {
            file,
            content: content.unwrap_or_default(),
        }
    }

    /// Forgets every destination that is not applied in its remembered version.
    pub fn keep(&mut self, applied: &Versions) {
        self.change(|content| {
            let known = content.versions.get_or_insert_with(|| applied.clone());
            known.retain(|name, version| applied.get(name) == Some(version));
            content
                .destinations
                .retain(|name, _| known.contains_key(name));
        });
    }

    pub fn get(&self, name: &DestinationName) -> Option<&Value> {
        self.content.destinations.get(name)
    }

    pub fn add(&mut self, name: &DestinationName, version: Version, definition: &Value) {
        self.change(|content| {
            let versions = content.versions.get_or_insert_default();
            versions.insert(name.clone(), version);
            content
                .destinations
                .insert(name.clone(), definition.clone());
        });
    }

    fn change(&mut self, edit: impl FnOnce(&mut Content)) {
        let before = self.content.clone();
        edit(&mut self.content);
        if self.content != before
            && let Some(file) = &self.file
            && let Err(error) = write_private_json(file, &self.content)
        {
            tracing::warn!("cannot write `{}`: {error}", file.display());
        }
    }
}
