//! A provider's public keys (JWKS) and token verification.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use compiler::input;
use jsonwebtoken::{
    Algorithm, DecodingKey, DecodingKeyKind,
    crypto::verify,
    jwk::{
        AlgorithmParameters, CommonParameters, EllipticCurve, Jwk, KeyAlgorithm, KeyOperations,
        PublicKeyUse,
    },
};
use serde_json::{Map, Value};
use skills::key::public_key_from_text;

use super::{signature, token::Token, token_error::InvalidToken};

/// The maximum size of a key set. Enough for hundreds of keys, although providers publish two or three.
pub const BYTES_MAX: usize = 256 * 1024;

const KEYS_MAX: usize = 100;

/// The minimum size of an RSA modulus. A well-funded attacker could break a smaller one.
const RSA_BITS_MIN: usize = 2048;

/// The length of a 32-byte coordinate in base64url.
const COORDINATE_CHARS: usize = 43;

/// The keys that a provider publishes, excluding encryption keys.
#[derive(Default)]
pub struct Keys(Vec<Key>);

struct Key {
    id: Option<String>,
    /// The only algorithm that the key may be used with, if the provider specifies one.
    algorithm: Option<KeyAlgorithm>,
    /// The public key, or the reason why it cannot be used.
    public: Result<DecodingKey, &'static str>,
}

#[derive(Debug, thiserror::Error)]
pub enum JwksParseError {
    #[error("expected a JSON object with a `keys` array")]
    Malformed,
    #[error("the key set exceeds the limit of {BYTES_MAX} bytes")]
    TooLong,
    #[error("the key set exceeds the limit of {KEYS_MAX} keys")]
    TooMany,
}

impl Keys {
    /// Parses a key set. Unusable keys are kept so that they can be reported. Encryption keys are dropped.
    pub fn parse(bytes: &[u8]) -> Result<Self, JwksParseError> {
        signature::install();
        if bytes.len() > BYTES_MAX {
            return Err(JwksParseError::TooLong);
        }
        let fields = input::parse(bytes).map_err(|_| JwksParseError::Malformed)?;
        let keys = fields.get("keys").and_then(Value::as_array);
        let keys = keys.ok_or(JwksParseError::Malformed)?;
        if keys.len() > KEYS_MAX {
            return Err(JwksParseError::TooMany);
        }
        let objects = keys.iter().filter_map(Value::as_object);
        Ok(Self(objects.filter_map(Key::read).collect()))
    }

    pub fn count(&self) -> usize {
        self.0.iter().filter(|key| key.public.is_ok()).count()
    }

    /// Returns the ID of each unusable key and the reason.
    pub fn unusable_keys(&self) -> impl Iterator<Item = (Option<&str>, &'static str)> {
        let error_of = |key: &'_ Key| key.public.as_ref().err().copied();
        self.0
            .iter()
            .filter_map(move |key| Some((key.id.as_deref(), error_of(key)?)))
    }

    pub fn contains(&self, id: Option<&str>) -> bool {
        id.is_none_or(|id| self.0.iter().any(|key| key.id.as_deref() == Some(id)))
    }

    /// Verifies that the token is signed with one of these keys. If the token has no key ID, exactly one key must
    /// match its algorithm.
    pub fn verify(&self, token: &Token<'_>) -> Result<(), InvalidToken> {
        let id = token.header.key_id.as_deref();
        let matches_id = |key: &&Key| id.is_none() || key.id.as_deref() == id;
        let mut candidates = self.0.iter().filter(matches_id).peekable();
        if candidates.peek().is_none() {
            return Err(InvalidToken::UnknownKey);
        }
        let algorithm = Algorithm::from(token.header.algorithm);
        let compatible: Vec<_> = candidates
            .filter_map(|key| key.decoding_key_for(algorithm))
            .collect();
        // `Ok(false)` means the signature does not match. An error means it is malformed.
        let is_signed = |key: &&DecodingKey| {
            matches!(
                verify(token.signature, token.signing_input, key, algorithm),
                Ok(true)
            )
        };
        match (id, compatible.as_slice()) {
            (_, []) => Err(InvalidToken::IncompatibleKey),
            (None, [_, _, ..]) => Err(InvalidToken::UnknownKey),
            (_, keys) if keys.iter().any(is_signed) => Ok(()),
            (_, _) => Err(InvalidToken::Signature),
        }
    }
}

impl Key {
    fn read(fields: &Map<String, Value>) -> Option<Self> {
        let id = fields.get("kid").and_then(Value::as_str);
        let is_secret = ["d", "k"].iter().any(|name| fields.contains_key(*name));
        let Ok(key) = serde_json::from_value::<Jwk>(Value::Object(fields.clone())) else {
            return Some(Self {
                id: id.map(str::to_owned),
                algorithm: None,
                public: Err("not a valid JWK"),
            });
        };
        is_verification_key(&key.common).then(|| Self {
            public: if is_secret {
                Err("the key contains secret material: publish only the public key")
            } else {
                parse_public_key(&key)
            },
            id: key.common.key_id,
            algorithm: key.common.key_algorithm,
        })
    }

    fn decoding_key_for(&self, algorithm: Algorithm) -> Option<&DecodingKey> {
        let is_allowed = self
            .algorithm
            .is_none_or(|own| own == KeyAlgorithm::from(algorithm));
        if !is_allowed {
            return None;
        }
        let public = self.public.as_ref().ok();
        public.filter(|key| key.family() == algorithm.family())
    }
}

fn is_verification_key(key: &CommonParameters) -> bool {
    let usage = key.public_key_use.as_ref();
    let operations = key.key_operations.as_ref();
    usage.is_none_or(|usage| *usage == PublicKeyUse::Signature)
        && operations.is_none_or(|operations| operations.contains(&KeyOperations::Verify))
}

/// Converts the key and checks that it is strong enough to trust. The library itself accepts any key.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "all other key types are unsupported"
)]
fn parse_public_key(key: &Jwk) -> Result<DecodingKey, &'static str> {
    const KIND: &str = "the key type must be RSA, P-256 or Ed25519";
    let read =
        || DecodingKey::from_jwk(key).map_err(|_| "the key parameters are not valid base64url");
    let is_coordinate = |text: &str| {
        if text.len() == COORDINATE_CHARS {
            Ok(())
        } else {
            Err("each coordinate must be 32 bytes")
        }
    };
    match &key.algorithm {
        AlgorithmParameters::RSA(_) => match read()?.kind() {
            DecodingKeyKind::RsaModulusExponent { n, e } => {
                let n = strip_leading_zeros(n);
                let e = strip_leading_zeros(e);
                if bit_length(n) < RSA_BITS_MIN {
                    return Err("an RSA key must have at least 2048 bits");
                }
                Ok(DecodingKey::from_rsa_raw_components(n, e))
            }
            DecodingKeyKind::SecretOrDer(_) => Err(KIND),
        },
        AlgorithmParameters::EllipticCurve(point) if point.curve == EllipticCurve::P256 => {
            is_coordinate(&point.x)?;
            is_coordinate(&point.y)?;
            read()
        }
        AlgorithmParameters::OctetKeyPair(point) if point.curve == EllipticCurve::Ed25519 => {
            is_coordinate(&point.x)?;
            let key = read()?;
            let point = key.try_get_as_bytes().map_err(|_| KIND)?;
            public_key_from_text(&STANDARD.encode(point)).map_err(
                |_| "the key is not a valid curve point, or is an insecure small-order point",
            )?;
            Ok(key)
        }
        _ => Err(KIND),
    }
}

fn strip_leading_zeros(number: &[u8]) -> &[u8] {
    let zeros = number.iter().take_while(|byte| **byte == 0).count();
    number.get(zeros..).unwrap_or_default()
}

fn bit_length(number: &[u8]) -> usize {
    let first = number.first().map_or(0, |first| first.leading_zeros());
    (number.len() * 8).saturating_sub(first as usize)
}

pub(super) fn log_loaded_keys(keys: &Keys, from: &str) {
    for (kid, reason) in keys.unusable_keys() {
        tracing::warn!(from, ?kid, "unusable provider key: {reason}");
    }
    tracing::info!(from, keys = keys.count(), "provider keys loaded");
}
