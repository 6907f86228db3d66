//! Public keys and signature verification.
//!
//! RSA signatures use RSASSA-PSS with SHA-256 for both the message and MGF1. The salt length is detected from the
//! signature, like `saltLength: auto` in other libraries. Signers use the digest length (32 bytes), the maximum
//! length (the Node.js default), or no salt. All three give the same guarantee to a verifier that trusts the key.

use std::fmt;

use ed25519_dalek::{
    VerifyingKey,
    pkcs8::spki::{
        AlgorithmIdentifierRef, ObjectIdentifier, SubjectPublicKeyInfoRef,
        der::{
            Decode as _,
            asn1::{AnyRef, UintRef},
        },
    },
};
use rsa::{BoxedUint, pss, sha2::Sha256, signature::Verifier as _, traits::PublicKeyParts as _};

use super::encoding::decode_key_text;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Algorithm {
    Ed25519,
    RsaPssSha256,
}

impl Algorithm {
    pub const ALL: [Self; 2] = [Self::Ed25519, Self::RsaPssSha256];

    /// Returns the name used in manifests.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Ed25519 => "ed25519",
            Self::RsaPssSha256 => "rsa-pss-sha256",
        }
    }

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|algorithm| algorithm.as_str() == name)
    }
}

impl fmt::Display for Algorithm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidPublicKey {
    #[error(
        "invalid public key: expected an Ed25519 or RSA key as SPKI in PEM or base64, or the 32 raw bytes \
         of an Ed25519 key in base64"
    )]
    Malformed,
    #[error(
        "this is a private key, and anyone who can read it can sign with it: generate a new key and keep it secret"
    )]
    Private,
    #[error(
        "the PEM document has the label `{0}`: export the key as SPKI, which starts with `-----BEGIN PUBLIC KEY-----`"
    )]
    Label(String),
    #[error("unsupported key algorithm {0}: use Ed25519 or RSA")]
    Algorithm(ObjectIdentifier),
    #[error("invalid or unsupported parameters for key algorithm {0}")]
    Parameters(ObjectIdentifier),
    /// The key is weak: one signature would be valid for any message.
    #[error("the public key is a small-order point and is insecure: generate a new key")]
    Weak,
    #[error("the RSA modulus must have {RSA_BITS_MIN} to {RSA_BITS_MAX} bits, but has {0}")]
    RsaSize(usize),
    #[error("the RSA public exponent must be odd and between 65537 and 4294967295")]
    RsaExponent,
    #[error("invalid RSA key: the modulus is even")]
    RsaModulus,
}

/// The reason why a signature is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BadSignature {
    /// The signature has the wrong length for this key.
    Length {
        expected: usize,
    },
    Mismatch,
}

/// The minimum modulus size. Smaller moduli can be factored.
const RSA_BITS_MIN: usize = 2048;

/// The maximum modulus size. Verification time grows quadratically with the size, and anyone can submit a key.
const RSA_BITS_MAX: usize = 8192;

/// The minimum exponent. Smaller exponents make otherwise harmless padding flaws exploitable.
const RSA_EXPONENT_MIN: u32 = 65_537;

const ED25519: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.101.112");
const RSA_ENCRYPTION: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.1");
const RSASSA_PSS: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.10");

/// A valid public key, which is not necessarily trusted. Keys are equal if their bytes are equal, regardless of
/// their text encoding.
#[derive(Clone)]
pub struct PublicKey {
    material: Material,
    /// The 32 bytes of an Ed25519 key, or the DER-encoded `RSAPublicKey` of an RSA key.
    bytes: Vec<u8>,
}

#[derive(Clone)]
enum Material {
    Ed25519(VerifyingKey),
    Rsa(Box<rsa::PublicKey>),
}

impl PartialEq for PublicKey {
    fn eq(&self, other: &Self) -> bool {
        self.bytes() == other.bytes()
    }
}

impl Eq for PublicKey {}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("PublicKey")
            .field(&self.algorithm())
            .finish_non_exhaustive()
    }
}

impl PublicKey {
    pub const fn algorithm(&self) -> Algorithm {
        match self.material {
            Material::Ed25519(_) => Algorithm::Ed25519,
            Material::Rsa(_) => Algorithm::RsaPssSha256,
        }
    }

    /// Returns the bytes that uniquely identify the key, regardless of its text encoding.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub fn verify(&self, message: &[u8], signature: &[u8]) -> Result<(), BadSignature> {
        let expected = match &self.material {
            Material::Ed25519(_) => ed25519_dalek::SIGNATURE_LENGTH,
            Material::Rsa(key) => key.size(),
        };
        if signature.len() != expected {
            return Err(BadSignature::Length { expected });
        }
        let is_valid = match &self.material {
            // Use strict verification, which rejects malleable signatures that the basic Ed25519 equation accepts.
            Material::Ed25519(key) => ed25519_dalek::Signature::from_slice(signature)
                .is_ok_and(|signature| key.verify_strict(message, &signature).is_ok()),
            Material::Rsa(key) => {
                let key = pss::VerifyingKey::<Sha256>::new_with_auto_salt_len((**key).clone());
                pss::Signature::try_from(signature)
                    .is_ok_and(|signature| key.verify(message, &signature).is_ok())
            }
        };
        if is_valid {
            Ok(())
        } else {
            Err(BadSignature::Mismatch)
        }
    }
}

/// Parses a key in any format that a manifest or trust document may contain.
pub fn public_key_from_text(text: &str) -> Result<PublicKey, InvalidPublicKey> {
    let bytes = decode_key_text(text)?;
    if bytes.len() == ed25519_dalek::PUBLIC_KEY_LENGTH {
        return ed25519(&bytes);
    }
    let spki =
        SubjectPublicKeyInfoRef::from_der(&bytes).map_err(|_| InvalidPublicKey::Malformed)?;
    let key = spki
        .subject_public_key
        .as_bytes()
        .ok_or(InvalidPublicKey::Malformed)?;
    let AlgorithmIdentifierRef { oid, parameters } = spki.algorithm;
    // RFC 8410 §3, RFC 3279 §2.3.1, RFC 4055 §3.1. RSASSA-PSS parameters would restrict the key to a specific hash
    // and salt. They are not supported, so a key that has them is rejected.
    match (oid, parameters) {
        (ED25519, None) => ed25519(key),
        (RSA_ENCRYPTION, Some(AnyRef::NULL)) | (RSASSA_PSS, None) => rsa(key),
        (ED25519 | RSA_ENCRYPTION | RSASSA_PSS, _) => Err(InvalidPublicKey::Parameters(oid)),
        (_, _) => Err(InvalidPublicKey::Algorithm(oid)),
    }
}

fn ed25519(bytes: &[u8]) -> Result<PublicKey, InvalidPublicKey> {
    let key = VerifyingKey::try_from(bytes).map_err(|_| InvalidPublicKey::Malformed)?;
    if key.is_weak() {
        return Err(InvalidPublicKey::Weak);
    }
    Ok(PublicKey {
        material: Material::Ed25519(key),
        bytes: bytes.to_vec(),
    })
}

/// Parses an `RSAPublicKey` as defined in RFC 8017, appendix A.1.1.
fn rsa(bytes: &[u8]) -> Result<PublicKey, InvalidPublicKey> {
    let (modulus, exponent) = AnyRef::from_der(bytes)
        .and_then(|key| {
            key.sequence(|fields| Ok((UintRef::decode(fields)?, UintRef::decode(fields)?)))
        })
        .map_err(|_| InvalidPublicKey::Malformed)?;
    let bits = bits(modulus.as_bytes());
    if !(RSA_BITS_MIN..=RSA_BITS_MAX).contains(&bits) {
        return Err(InvalidPublicKey::RsaSize(bits));
    }
    let exponent = exponent
        .as_bytes()
        .iter()
        .try_fold(0_u32, |value, byte| {
            Some(value.checked_mul(256)? + u32::from(*byte))
        })
        .filter(|exponent| *exponent >= RSA_EXPONENT_MIN && exponent % 2 == 1)
        .ok_or(InvalidPublicKey::RsaExponent)?;
    let modulus = BoxedUint::from_be_slice_vartime(modulus.as_bytes());
    let key = rsa::PublicKey::new(modulus, BoxedUint::from(exponent))
        .map_err(|_| InvalidPublicKey::RsaModulus)?;
    Ok(PublicKey {
        material: Material::Rsa(Box::new(key)),
        bytes: bytes.to_vec(),
    })
}

fn bits(number: &[u8]) -> usize {
    let zeros = number.first().map_or(0, |first| first.leading_zeros());
    (number.len() * 8).saturating_sub(zeros as usize)
}
