//! Relates a private key to the publishers that a policy trusts.

use std::iter::once;

use contracts::{
    bundle::{DEVELOPMENT, Trust, TrustedKey, TrustedPublisher},
    canonical::Digest,
    manifest::SkillManifest,
    operations::skill::{SkillStatus, SkillSummary},
};
use ed25519_dalek::SigningKey;

use crate::key::{keygen, public_key_from_text, public_key_text};

/// The publisher of the tools that a gateway signs with its own key.
pub const CONSOLE: &str = "console";

/// Returns the publisher for which `key` is trusted.
pub fn of_key<'a>(trust: &'a Trust, key: &SigningKey) -> Option<&'a TrustedPublisher> {
    let own = public_key_from_text(&public_text(key)).ok()?;
    let is_own = |it: &TrustedKey| public_key_from_text(&it.public_key).is_ok_and(|it| it == own);
    trust
        .publishers
        .iter()
        .find(|it| it.keys.iter().any(is_own))
}

/// Returns the key with which the holder of `key` signs for the publisher `id`, because a key can have only one publisher.
pub fn derive_key(key: &SigningKey, id: &str) -> SigningKey {
    let parts = [b"publisher key".as_slice(), key.as_bytes(), id.as_bytes()];
    keygen(*Digest::of_parts(parts).bytes())
}

/// Returns `key` or a key that derives from it, whichever is trusted for the tools of `owner`, and its publisher.
pub fn trusted_key<'a>(
    trust: &'a Trust,
    key: &SigningKey,
    owner: Option<&str>,
) -> Option<(SigningKey, &'a TrustedPublisher)> {
    let mut keys = once(key.clone()).chain(owner.map(|id| derive_key(key, id)));
    keys.find_map(|key| {
        let publisher = of_key(trust, &key).filter(|it| owner.is_none_or(|id| it.id == id))?;
        Some((key, publisher))
    })
}

/// Returns the publisher that has installed `key`, which is the only one that can install it again.
pub fn owner<'a>(skills: &'a [SkillSummary], key: &str) -> Option<&'a str> {
    let was_installed = |it: &&SkillSummary| {
        it.skill_key.as_str() == key
            && matches!(it.status, SkillStatus::Installed | SkillStatus::Disabled)
    };
    skills.iter().find(was_installed)?.publisher.as_deref()
}

/// Returns whether an administrator's key may join a trusted publisher, in order to continue its tools. The keys of these
/// publishers were generated for one installation, and do not move with its tools.
pub fn is_adoptable(trust: &Trust, id: &str) -> bool {
    [DEVELOPMENT, CONSOLE].contains(&id) && trust.publishers.iter().any(|it| it.id == id)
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
