//! Key formats: public keys as SPKI or raw bytes, and Ed25519 private keys as PKCS #8 in PEM.

mod encoding;
mod public;

pub use self::public::{
    Algorithm, BadSignature, InvalidPublicKey, PublicKey, public_key_from_text,
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use ed25519_dalek::{
    SigningKey, VerifyingKey,
    pkcs8::{
        DecodePrivateKey, EncodePrivateKey, EncodePublicKey, KeypairBytes,
        spki::der::{pem::LineEnding, zeroize::Zeroizing},
    },
};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid private key: expected an Ed25519 key as PKCS #8 in PEM (`-----BEGIN PRIVATE KEY-----`)"
)]
pub struct InvalidPrivateKey;

/// Creates a key from 32 cryptographically random bytes.
pub fn keygen(random: [u8; 32]) -> SigningKey {
    SigningKey::from_bytes(&random)
}

/// Encodes the key as PKCS #8 version 1, which every tool supports. The string is zeroized on drop.
pub fn private_key_pem(key: &SigningKey) -> Result<Zeroizing<String>, InvalidPrivateKey> {
    let pair = KeypairBytes {
        secret_key: key.to_bytes(),
        public_key: None,
    };
    pair.to_pkcs8_pem(LineEnding::LF)
        .map_err(|_| InvalidPrivateKey)
}

pub fn private_key_from_pem(pem: &str) -> Result<SigningKey, InvalidPrivateKey> {
    SigningKey::from_pkcs8_pem(pem).map_err(|_| InvalidPrivateKey)
}

/// Encodes the key as single-line base64 SPKI.
pub fn public_key_text(key: &VerifyingKey) -> Result<String, InvalidPublicKey> {
    let der = key
        .to_public_key_der()
        .map_err(|_| InvalidPublicKey::Malformed)?;
    Ok(STANDARD.encode(der.as_bytes()))
}
