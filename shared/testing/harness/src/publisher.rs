//! A publisher of skills: its signing key, its manifests, and the entry with which a bundle trusts it.

use contracts::{
    bundle::{Bundle, TrustedKey, TrustedPublisher},
    manifest::SkillManifest,
};
use ed25519_dalek::SigningKey;
use serde_json::{Value, json};
use skills::{
    key::{keygen, public_key_text},
    signature::{Validity, sign},
};

/// A publisher that signs with [`key`].
pub struct Publisher {
    pub id: &'static str,
    pub provenance: &'static str,
}

impl Publisher {
    /// Returns an unsigned manifest for a skill whose worker serves the entry point `nats:<worker>`.
    pub fn manifest(
        &self,
        key: &str,
        version: &str,
        worker: &str,
        metadata: &Value,
    ) -> SkillManifest {
        let manifest = json!({
            "schemaVersion": "1.0.0",
            "skill": { "key": key, "version": version, "entryPoint": format!("nats:{worker}") },
            "publisher": { "id": self.id, "provenance": self.provenance },
            "artifact": { "digest": "sha256:ab" },
            "compatibility": {
                "contractsSpec": { "minVersion": "1.0.0", "maxVersion": "1.9.9" },
                "controlPlaneFeature": { "minVersion": "1.0.0" },
            },
            "metadata": metadata,
        });
        serde_json::from_value(manifest).unwrap()
    }

    /// Returns `bundle` with this publisher added to those that it trusts.
    pub fn trusted_by(&self, mut bundle: Bundle) -> Bundle {
        bundle.trust.publishers.push(TrustedPublisher {
            id: self.id.to_owned(),
            provenances: [self.provenance.to_owned()].into(),
            keys: vec![TrustedKey {
                public_key: public_key_text(&key().verifying_key()).unwrap(),
                ..TrustedKey::default()
            }],
            ..TrustedPublisher::default()
        });
        bundle
    }
}

/// Returns the signing key of every [`Publisher`].
pub fn key() -> SigningKey {
    keygen([7; 32])
}

/// Signs a manifest with [`key`]. The signature does not expire.
pub fn signed(manifest: &SkillManifest) -> SkillManifest {
    signed_with(manifest, &key())
}

pub fn signed_with(manifest: &SkillManifest, key: &SigningKey) -> SkillManifest {
    sign(manifest, key, Validity::default()).unwrap()
}
