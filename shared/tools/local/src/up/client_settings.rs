//! The settings of `up` that its clients depend on. Unlike the others, they are also in a full backup.

use std::{collections::BTreeSet, path::Path};

use anyhow::Context as _;
use client::secrets::{read_json, write_private_json};
use contracts::{ids::PrincipalId, registry::Role};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    directory::{ADDRESSES, Directory, Settings},
    joined::Joined,
};

/// The file of a full backup that has them.
const FILE: &str = "clients.json";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientSettings {
    addresses: Value,
    pub joined: Option<Joined>,
    services: BTreeSet<(PrincipalId, Role)>,
}

impl ClientSettings {
    /// Copies the settings of the data directory `data` to a full backup.
    pub fn back_up(data: &Path, backup: &Path) -> anyhow::Result<()> {
        let settings = Settings::read(data)?;
        let saved = Self {
            addresses: read_json(&data.join(ADDRESSES))?.unwrap_or_default(),
            joined: settings.joined,
            services: settings.services,
        };
        let file = backup.join(FILE);
        write_private_json(&file, &saved)
            .with_context(|| format!("cannot write `{}`", file.display()))
    }

    pub fn read(backup: &Path) -> anyhow::Result<Option<Self>> {
        read_json(&backup.join(FILE))
    }

    /// Applies all but `joined`, which the restore chooses.
    pub fn restore(self, directory: &Directory) -> anyhow::Result<()> {
        write_private_json(&directory.addresses(), &self.addresses)
            .context("cannot write the addresses")?;
        Settings::edit(directory, |it| it.services = self.services)
    }
}
