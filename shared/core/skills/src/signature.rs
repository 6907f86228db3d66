//! Signs manifests and verifies their signatures.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use contracts::{
    manifest::{ManifestSignature, SkillManifest},
    time::Timestamp,
    truncate,
};
use ed25519_dalek::{Signer, SigningKey};

use crate::{
    canonical::{NoCanonicalForm, canonical_bytes},
    key::{self, Algorithm, BadSignature, InvalidPublicKey, PublicKey},
    manifest_error::ManifestError,
};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SignError {
    #[error("the manifest has no canonical form")]
    NoCanonicalForm(#[from] NoCanonicalForm),
    #[error("cannot encode the public key")]
    Key(#[from] InvalidPublicKey),
}

/// The stated validity period of a signature. The signature covers neither timestamp, so a verifier may use them
/// only to reject it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Validity {
    pub issued_at: Option<Timestamp>,
    pub expires_at: Option<Timestamp>,
}

/// Signs the manifest with `key`, replacing any existing signature.
pub fn sign(
    manifest: &SkillManifest,
    key: &SigningKey,
    validity: Validity,
) -> Result<SkillManifest, SignError> {
    let signature = key.sign(&canonical_bytes(manifest)?);
    Ok(SkillManifest {
        signature: Some(ManifestSignature {
            algorithm: Algorithm::Ed25519.as_str().to_owned(),
            signature: STANDARD.encode(signature.to_bytes()),
            public_key: key::public_key_text(&key.verifying_key())?,
            key_id: None,
            issued_at: validity.issued_at,
            expires_at: validity.expires_at,
            metadata: None,
        }),
        ..manifest.clone()
    })
}

/// Parses the public key of a signature, without checking whether it is trusted.
pub(crate) fn key_of(signature: &ManifestSignature) -> Result<PublicKey, ManifestError> {
    let stated = Algorithm::named(&signature.algorithm)
        .ok_or_else(|| ManifestError::Algorithm(truncate::chars(&signature.algorithm, 40)))?;
    let key =
        key::public_key_from_text(&signature.public_key).map_err(ManifestError::SignatureKey)?;
    if key.algorithm() != stated {
        return Err(ManifestError::AlgorithmMismatch {
            stated,
            key: key.algorithm(),
        });
    }
    Ok(key)
}

/// Verifies that `key` produced this signature over `signed`.
pub(crate) fn check(
    signature: &ManifestSignature,
    key: &PublicKey,
    signed: &[u8],
) -> Result<(), ManifestError> {
    let bytes = STANDARD
        .decode(&signature.signature)
        .map_err(|_| ManifestError::SignatureEncoding)?;
    key.verify(signed, &bytes).map_err(|error| match error {
        BadSignature::Length { expected } => ManifestError::SignatureLength {
            expected,
            found: bytes.len(),
        },
        BadSignature::Mismatch => ManifestError::SignatureMismatch,
    })
}
