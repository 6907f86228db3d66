//! A copy of the broker's record of its generation, which reveals a fence while the broker is stopped.

use std::{path::Path, time::Duration};

use anyhow::Context as _;
use client::secrets::{read_json, write_private_json};
use journal::generation::{Binding, Fence};
use tokio::time::timeout;

use crate::up::storage::of_directory;

const FILE: &str = "generation.json";
const STORAGE_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the fence of the data directory `root`, if it has one and its storage responds. This only improves a message:
/// `up` and the services check the fence themselves.
pub async fn fence(root: &Path) -> Option<Fence> {
    let mut binding: Binding = read_json(&root.join(FILE)).ok()??;
    // The default storage moves with its directory.
    binding.settings = of_directory(&root.join(".").canonicalize().ok()?).ok()??;
    let read = timeout(STORAGE_TIMEOUT, Box::pin(binding.fence())).await;
    read.ok()?.ok()?
}

pub(super) fn save(root: &Path, binding: &Binding) -> anyhow::Result<()> {
    let file = root.join(FILE);
    write_private_json(&file, binding).with_context(|| format!("cannot write `{}`", file.display()))
}
