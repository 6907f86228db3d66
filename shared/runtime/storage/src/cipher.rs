//! Protects stored bytes with a checksum, or with authenticated encryption if there is a key.
//!
//! Both cover a label, so that bytes are valid only in the place for which they were written. Each message has its own
//! AES-256-GCM key, derived from a random salt, so the number of messages is not limited by nonces.

use ring::{
    aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce},
    digest, hkdf,
    rand::{SecureRandom as _, SystemRandom},
};

use crate::{error::Error, secrets, settings::Settings};

/// The size of the salt or checksum that precedes each message.
const PREFIX_BYTES: usize = 32;

#[derive(Default)]
pub struct Cipher {
    secret: Option<Vec<u8>>,
}

impl Cipher {
    pub fn open(settings: &Settings) -> Result<Self, Error> {
        let secret = settings.key_file.as_deref().map(secrets::key).transpose()?;
        Ok(Self { secret })
    }

    pub fn encrypts(&self) -> bool {
        self.secret.is_some()
    }

    pub fn protect(&self, label: &str, content: &[u8]) -> Result<Vec<u8>, Error> {
        let Some(secret) = &self.secret else {
            return Ok([checksum(label, content).as_ref(), content].concat());
        };
        let mut salt = [0; PREFIX_BYTES];
        SystemRandom::new()
            .fill(&mut salt)
            .map_err(|_| Error::Encryption)?;
        let key = message_key(secret, &salt).ok_or(Error::Encryption)?;
        let mut encrypted = content.to_vec();
        key.seal_in_place_append_tag(nonce(), Aad::from(label), &mut encrypted)
            .map_err(|_| Error::Encryption)?;
        Ok([salt.as_slice(), &encrypted].concat())
    }

    /// Returns `None` if the bytes were changed, or were written with another label or key.
    pub fn verify(&self, label: &str, protected: &[u8]) -> Option<Vec<u8>> {
        let (prefix, rest) = protected.split_at_checked(PREFIX_BYTES)?;
        let mut content = rest.to_vec();
        let Some(secret) = &self.secret else {
            return (checksum(label, rest).as_ref() == prefix).then_some(content);
        };
        let key = message_key(secret, prefix)?;
        let length = key
            .open_in_place(nonce(), Aad::from(label), &mut content)
            .ok()?
            .len();
        content.truncate(length);
        Some(content)
    }
}

fn checksum(label: &str, content: &[u8]) -> digest::Digest {
    let mut hasher = digest::Context::new(&digest::SHA256);
    hasher.update(label.as_bytes());
    hasher.update(&[0]);
    hasher.update(content);
    hasher.finish()
}

fn message_key(secret: &[u8], salt: &[u8]) -> Option<LessSafeKey> {
    let extracted = hkdf::Salt::new(hkdf::HKDF_SHA256, salt).extract(secret);
    let key = extracted
        .expand(&[b"control plane storage v1"], &AES_256_GCM)
        .ok()?;
    Some(LessSafeKey::new(key.into()))
}

fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_valid_only_unchanged_and_with_its_label_and_key() {
        let other = Cipher {
            secret: Some(vec![2; 32]),
        };
        for secret in [None, Some(vec![1; 32])] {
            let cipher = Cipher { secret };
            let stored = cipher.protect("a", b"content").unwrap();
            assert_eq!(cipher.verify("a", &stored).unwrap(), b"content");
            assert_ne!(
                stored.windows(7).any(|it| it == b"content"),
                cipher.encrypts()
            );
            assert_eq!(cipher.verify("b", &stored), None);
            assert_eq!(other.verify("a", &stored), None);
            for index in 0..stored.len() {
                let mut changed = stored.clone();
                changed[index] ^= 1;
                assert_eq!(cipher.verify("a", &changed), None);
                assert_eq!(cipher.verify("a", &stored[..index]), None);
            }
        }
    }
}
