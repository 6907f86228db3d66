//! Random secrets, and files that only their owner can read.

use std::{fs, io::Write as _, os::unix::fs::OpenOptionsExt as _, path::Path};

use anyhow::Context as _;
use contracts::canonical::Digest;
use serde::de::DeserializeOwned;

/// Atomically writes a file that only its owner can read.
pub fn write_private(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    let temporary = path.with_extension("part");
    // Remove any temporary file left by a killed process, because it may have different permissions.
    match fs::remove_file(&temporary) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
        Ok(()) | Err(_) => {}
    }
    let mut file = fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&temporary)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(temporary, path)
}

/// Like [`write_private`], for a value that is stored as indented JSON.
pub fn write_private_json(path: &Path, value: &impl serde::Serialize) -> std::io::Result<()> {
    write_private(path, &serde_json::to_vec_pretty(value)?)
}

/// Returns 32 random bytes in hexadecimal.
#[expect(
    clippy::expect_used,
    reason = "a secret cannot be created without a random source"
)]
pub fn random_secret() -> String {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).expect("the system random source is available");
    Digest::from_bytes(bytes).to_string()
}

/// Reads a JSON file. Returns `None` if it is missing or unreadable.
pub fn read_json<T: DeserializeOwned>(file: &Path) -> anyhow::Result<Option<T>> {
    let parsed = fs::read(file).ok().map(|it| serde_json::from_slice(&it));
    parsed
        .transpose()
        .with_context(|| format!("cannot parse `{}`", file.display()))
}

/// Creates a project's directory for secrets, which git ignores because of a file inside it. A clone has neither.
pub fn create_private_directory(root: &Path) -> std::io::Result<()> {
    use std::os::unix::fs::DirBuilderExt as _;
    let directory = root.join(crate::context::PRIVATE_DIRECTORY);
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&directory)?;
    let ignore = directory.join(".gitignore");
    // A write that was interrupted leaves it empty.
    if ignore.metadata().is_ok_and(|it| it.len() > 0) {
        return Ok(());
    }
    fs::write(ignore, "*\n")
}
