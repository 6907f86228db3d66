//! Reads skill manifests and artifacts from files.

use std::{fs, path::Path};

use client::{failure::Failure, input::InputText};
use contracts::{canonical::Digest, manifest::SkillManifest};

pub fn read_manifest(path: &Path) -> Result<SkillManifest, Failure> {
    InputText::read_file(path)?.document(&SkillManifest::schema())
}

/// Returns an artifact's digest in the format used by manifests.
pub fn digest_of(artifact: &Path) -> Result<String, Failure> {
    let bytes = fs::read(artifact).map_err(|error| {
        Failure::Usage(format!(
            "cannot read the artifact `{}`: {error}",
            artifact.display()
        ))
    })?;
    Ok(format!("sha256:{}", Digest::of(&bytes)))
}
