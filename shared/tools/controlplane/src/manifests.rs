//! Builds manifests, and finds the keys that sign them.

use std::path::{Path, PathBuf};

use client::failure::Failure;
use contracts::{
    canonical::Digest,
    manifest::{CALLER_ENTRY_POINT, SkillManifest, SkillMetadata},
};
use ops::manifest::development_manifest;
use terminal::session::GlobalArgs;

/// Returns the unsigned manifest of a skill that runs in its caller.
pub fn caller_manifest(
    key: &str,
    version: &str,
    publisher: &str,
    metadata: &SkillMetadata,
) -> Result<SkillManifest, Failure> {
    let digest = Digest::of_json(metadata).map_err(anyhow::Error::new)?;
    development_manifest(
        (key, version),
        publisher,
        (CALLER_ENTRY_POINT, digest),
        metadata,
    )
}

pub fn publisher_key(global: &GlobalArgs, publisher: &str) -> Result<PathBuf, Failure> {
    let keys = global.context()?.keys.ok_or_else(|| {
        Failure::Usage(
            "the context has no key directory: sign the manifest with `skill sign --key FILE`"
                .to_owned(),
        )
    })?;
    // The publisher name comes from an untrusted file, so use only its last path component.
    let key = Path::new(publisher)
        .file_name()
        .map(|name| keys.join(format!("{}.pem", name.display())));
    match key.filter(|key| key.is_file()) {
        Some(key) => Ok(key),
        None => Err(Failure::Usage(format!(
            "no key for publisher `{publisher}` in `{}`: copy `{publisher}.pem` there, or sign the manifest with \
             `skill sign --key FILE`",
            keys.display()
        ))),
    }
}
