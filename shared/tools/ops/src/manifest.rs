//! Reads skill manifests and artifacts from files, and builds unsigned manifests.

use std::{fs, path::Path};

use client::{failure::Failure, input::InputText};
use contracts::{bundle::DEVELOPMENT, canonical::Digest, manifest::SkillManifest};
use serde_json::json;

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

/// Returns an unsigned manifest that a development key may sign. `digest` identifies the code at the entry point.
pub fn development_manifest(
    (key, version): (&str, &str),
    publisher: &str,
    (entry_point, digest): (&str, Digest),
    metadata: &impl serde::Serialize,
) -> Result<SkillManifest, Failure> {
    let manifest = json!({
        "schemaVersion": "1.0.0",
        "skill": { "key": key, "version": version, "entryPoint": entry_point },
        "publisher": { "id": publisher, "provenance": DEVELOPMENT },
        "artifact": { "digest": format!("sha256:{digest}") },
        "compatibility": {},
        "metadata": metadata,
    });
    Ok(serde_json::from_value(manifest).map_err(anyhow::Error::new)?)
}
