//! Checks that the manifest is signed by a trusted signer.

use contracts::{
    bundle::{Trust, TrustedKey, TrustedPublisher},
    manifest::{ManifestSignature, SkillManifest},
    time::Timestamp,
    truncate,
};

use crate::{
    key::{self, PublicKey},
    manifest_error::ManifestError,
    signature,
};

/// The maximum clock skew between a publisher and the control plane.
const CLOCK_SKEW_MS_MAX: u64 = 5 * 60 * 1000;

/// Verifies the signature over `signed`, the canonical bytes. If the manifest has no canonical form, that is
/// reported elsewhere and the signature is not verified.
pub(super) fn signature(
    manifest: &SkillManifest,
    signed: Option<&[u8]>,
    errors: &mut Vec<ManifestError>,
) {
    let Some(manifest_signature) = &manifest.signature else {
        errors.push(ManifestError::Unsigned);
        return;
    };
    let checked = signature::key_of(manifest_signature).and_then(|key| {
        signed.map_or(Ok(()), |signed| {
            signature::check(manifest_signature, &key, signed)
        })
    });
    errors.extend(checked.err());
}

/// Checks the timestamps in a signature. The signature does not cover them, so they can only cause a rejection.
pub(super) fn signature_timestamps(
    manifest: &SkillManifest,
    trust: &Trust,
    now: Timestamp,
    errors: &mut Vec<ManifestError>,
) {
    let Some(manifest_signature) = &manifest.signature else {
        return;
    };
    if let Some(issued_at) = manifest_signature.issued_at
        && issued_at > now.plus_ms(CLOCK_SKEW_MS_MAX)
    {
        errors.push(ManifestError::SignedInFuture { issued_at, now });
    }
    let allowed = find_publisher(&manifest.publisher.id, trust)
        .is_some_and(|publisher| publisher.allow_expired_signatures);
    if let Some(expires_at) = manifest_signature.expires_at
        && expires_at <= now
        && !allowed
    {
        errors.push(ManifestError::SignatureExpired(expires_at));
    }
}

/// The publisher, provenance and signature of a skill, which a trust document must accept.
#[derive(Debug, Clone, Copy)]
pub struct Origin<'a> {
    pub publisher: &'a str,
    pub provenance: &'a str,
    pub signature: Option<&'a ManifestSignature>,
}

impl<'a> Origin<'a> {
    pub(super) fn of(manifest: &'a SkillManifest) -> Self {
        Self {
            publisher: &manifest.publisher.id,
            provenance: &manifest.publisher.provenance,
            signature: manifest.signature.as_ref(),
        }
    }

    /// Checks the publisher, the signing key and the provenance. Does not verify the signature itself.
    pub fn trust_errors(&self, trust: &Trust, now: Timestamp) -> Vec<ManifestError> {
        let Some(trusted) = find_publisher(self.publisher, trust) else {
            let id = truncate::chars(self.publisher, 200);
            return vec![ManifestError::UntrustedPublisher(id)];
        };
        let mut errors = Vec::new();
        // Skip the key check if the signature is missing or its key is invalid. That error is reported elsewhere.
        if let Some(signature) = self.signature
            && let Ok(signer) = signature::key_of(signature)
        {
            key(trusted, signature, &signer, now, &mut errors);
        }
        let mut prefixes = trusted.provenance_prefixes.iter();
        if !trusted.provenances.contains(self.provenance)
            && !prefixes.any(|prefix| self.provenance.starts_with(prefix.as_str()))
        {
            errors.push(ManifestError::Provenance {
                provenance: truncate::chars(self.provenance, 200),
                publisher: trusted.id.clone(),
            });
        }
        errors
    }
}

fn find_publisher<'a>(id: &str, trust: &'a Trust) -> Option<&'a TrustedPublisher> {
    trust.publishers.iter().find(|known| known.id == id)
}

/// Checks that the signer's key is trusted and currently valid. Validity is checked against the control plane's
/// clock, because the signature's own timestamp is not signed.
fn key(
    publisher: &TrustedPublisher,
    signature: &ManifestSignature,
    signer: &PublicKey,
    now: Timestamp,
    errors: &mut Vec<ManifestError>,
) {
    let publisher_id = || publisher.id.clone();
    let Some(key) = publisher.keys.iter().find(|key| is_same_key(key, signer)) else {
        errors.push(ManifestError::UntrustedKey(publisher_id()));
        return;
    };
    if let Some(not_before) = key.not_before
        && now < not_before
    {
        errors.push(ManifestError::KeyNotYetValid {
            publisher: publisher_id(),
            not_before,
        });
    }
    if let Some(not_after) = key.not_after
        && not_after < now
    {
        errors.push(ManifestError::KeyRetired {
            publisher: publisher_id(),
            not_after,
        });
    }
    if let Some(stated) = &signature.key_id
        && let Some(trusted) = &key.key_id
        && stated != trusted
    {
        errors.push(ManifestError::KeyIdMismatch {
            stated: truncate::chars(stated, 200),
            trusted: trusted.clone(),
        });
    }
}

/// Compares two keys by their bytes, regardless of their text encoding. An invalid key matches no signer.
fn is_same_key(trusted: &TrustedKey, signer: &PublicKey) -> bool {
    key::public_key_from_text(&trusted.public_key).is_ok_and(|key| key == *signer)
}
