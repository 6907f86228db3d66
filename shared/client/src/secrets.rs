//! Random secrets, and files that only their owner can read.

use std::{fs, io::Write as _, os::unix::fs::OpenOptionsExt as _, path::Path};

use contracts::canonical::Digest;
use host::clock::{Ambient as _, System};

/// Atomically writes a file that only its owner can read.
pub fn write_private(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    let part = path.with_extension("part");
    // A killed process may have left this file behind, possibly with different permissions.
    match fs::remove_file(&part) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
        Ok(()) | Err(_) => {}
    }
    let mut file = fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&part)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(part, path)
}

/// Returns 32 random bytes in hexadecimal.
pub fn random_secret() -> String {
    Digest::from_bytes(System.random_bytes()).to_string()
}
