//! Signing keys in files, for skill publishers and checkpoints.

use std::{fs, path::Path};

use anyhow::Context as _;
use client::{failure::Failure, secrets::write_private};
use contracts::{
    bundle::{Trust, TrustedKey, TrustedPublisher},
    manifest::SkillManifest,
};
use domain::evidence::checkpoint::{CheckpointSigner, Verifier};
use edge::config::Checkpoints;
use host::clock::{Ambient as _, System};
use skills::{
    key,
    signature::{self, Validity},
};

/// Returns the public checkpoint key for the private key in `file`. Generates the private key if the file does not
/// exist.
pub fn checkpoint_verifier(file: &Path) -> Result<Verifier, Failure> {
    if !file.exists() {
        generate_key(file)?;
    }
    let name = Checkpoints::default().name.parse();
    let name = name.map_err(anyhow::Error::new)?;
    Ok(CheckpointSigner::new(name, read_key(file)?).verifier())
}

pub use contracts::bundle::DEVELOPMENT;

/// Builds a trust document from a key directory. Each key is trusted as a development key of the publisher that its
/// file is named after.
pub fn load_trust(keys: &Path) -> Result<Trust, Failure> {
    let mut publishers = Vec::new();
    let entries = fs::read_dir(keys)
        .map_err(|error| Failure::Usage(format!("cannot read `{}`: {error}", keys.display())))?;
    for entry in entries.flatten() {
        let path = entry.path();
        if path.extension().is_some_and(|extension| extension == "pem") {
            let publisher = path
                .file_stem()
                .unwrap_or_default()
                .to_string_lossy()
                .into_owned();
            publishers.push(trusted_publisher(&publisher, &path)?);
        }
    }
    publishers.sort_by(|left, right| left.id.cmp(&right.id));
    Ok(Trust { publishers })
}

/// Returns a trusted publisher with this key as its only key.
pub fn trusted_publisher(publisher: &str, key: &Path) -> Result<TrustedPublisher, Failure> {
    let key = read_key(key)?;
    let public_key = key::public_key_text(&key.verifying_key()).map_err(anyhow::Error::new)?;
    Ok(TrustedPublisher {
        id: publisher.to_owned(),
        provenances: [DEVELOPMENT.to_owned()].into(),
        keys: vec![TrustedKey {
            public_key,
            ..TrustedKey::default()
        }],
        ..TrustedPublisher::default()
    })
}

/// Generates a private key in a file that only its owner can read. Returns the public key.
pub fn generate_key(path: &Path) -> Result<String, Failure> {
    let key = key::keygen(System.random_bytes());
    let pem = key::private_key_pem(&key).map_err(anyhow::Error::new)?;
    write_private(path, pem.as_bytes())
        .with_context(|| format!("cannot write the key `{}`", path.display()))?;
    Ok(key::public_key_text(&key.verifying_key()).map_err(anyhow::Error::new)?)
}

pub fn sign_manifest(
    manifest: &SkillManifest,
    key: &Path,
    validity: Validity,
) -> Result<SkillManifest, Failure> {
    let key = read_key(key)?;
    Ok(signature::sign(manifest, &key, validity).map_err(anyhow::Error::new)?)
}

pub fn read_key(path: &Path) -> Result<ed25519_dalek::SigningKey, Failure> {
    let pem = fs::read_to_string(path).map_err(|error| {
        Failure::Usage(format!("cannot read the key `{}`: {error}", path.display()))
    })?;
    key::private_key_from_pem(&pem)
        .map_err(|error| Failure::Usage(format!("`{}`: {error}", path.display())))
}
