//! The `up` that uses a data directory, as other commands see it.

use std::{fs, path::Path};

use anyhow::Context as _;
use client::secrets::{read_json, write_private_json};
use serde::{Deserialize, Serialize};

use super::{Directory, LOCK};

const FILE: &str = "run/up.json";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Holder {
    pub pid: u32,
    pub is_in_background: bool,
    /// False while it starts or stops.
    pub is_ready: bool,
}

impl Holder {
    /// Returns `None` if the directory is free, or if another command or an earlier release is using it.
    pub fn of(data: &Path) -> Option<Self> {
        if !Directory::is_in_use(data) {
            return None;
        }
        let holder: Self = read_json(&data.join(FILE)).ok()??;
        let pid = fs::read_to_string(data.join(LOCK)).ok()?;
        // A killed process leaves its file behind.
        (pid.trim().parse() == Ok(holder.pid)).then_some(holder)
    }

    pub fn record(self, directory: &Directory) -> anyhow::Result<()> {
        let file = directory.root().join(FILE);
        write_private_json(&file, &self)
            .with_context(|| format!("cannot write `{}`", file.display()))
    }
}
