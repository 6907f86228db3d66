//! Relates a private key to the publishers that a policy trusts.

use contracts::{
    bundle::{DEVELOPMENT, Trust, TrustedKey, TrustedPublisher},
    manifest::SkillManifest,
};
use ed25519_dalek::SigningKey;

use crate::key::{public_key_from_text, public_key_text};

/// Returns the publisher for which `key` is trusted.
pub fn of_key<'a>(trust: &'a Trust, key: &SigningKey) -> Option<&'a TrustedPublisher> {
    let own = public_key_from_text(&public_text(key)).ok()?;
    let is_own = |it: &TrustedKey| public_key_from_text(&it.public_key).is_ok_and(|it| it == own);
    trust
        .publishers
        .iter()
        .find(|it| it.keys.iter().any(is_own))
}

/// Trusts `key` for the publisher `id`. A workspace for development stays one.
pub fn add_key(trust: &mut Trust, id: &str, key: &SigningKey) {
    let key = TrustedKey {
        public_key: public_text(key),
        ..TrustedKey::default()
    };
    if let Some(known) = trust.publishers.iter_mut().find(|it| it.id == id) {
        return known.keys.push(key);
    }
    let is_development = trust.is_development() && !trust.publishers.is_empty();
    let provenance = if is_development { DEVELOPMENT } else { id };
    trust.publishers.push(TrustedPublisher {
        id: id.to_owned(),
        provenances: [provenance.to_owned()].into(),
        keys: vec![key],
        ..TrustedPublisher::default()
    });
}

/// Returns the manifest with the name and the provenance of `publisher`.
pub fn attribute(manifest: &SkillManifest, publisher: &TrustedPublisher) -> SkillManifest {
    let mut manifest = manifest.clone();
    manifest.publisher.id.clone_from(&publisher.id);
    if let Some(provenance) = publisher.provenances.first() {
        manifest.publisher.provenance.clone_from(provenance);
    }
    manifest
}

fn public_text(key: &SigningKey) -> String {
    public_key_text(&key.verifying_key())
        .unwrap_or_else(|_| unreachable!("an Ed25519 key has an encoding"))
}
