//! Authenticated encryption ("sealing") of values that browsers and clients store. Any process with the key can decrypt them,
//! so a session survives restarts and works on every projector and intake.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use contracts::canonical::Digest;
use ring::{
    aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey},
    hkdf::{HKDF_SHA256, Salt},
};
use serde::{Serialize, de::DeserializeOwned};

use crate::secret::Secret;

/// The minimum key length in the file: 16 random bytes in hexadecimal.
const CHARS_MIN: usize = 32;

/// The purpose of a sealed value. A value sealed for one purpose cannot be opened for another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Session,
    CookieBinding,
    SignIn,
    Delegation,
    AccessToken,
    RefreshToken,
    ToolCredential,
    ChannelToken,
    GatewayState,
    RelayedClick,
    Invitation,
    Fingerprint,
    BrokerPasswords,
    LocalClient,
}

impl Purpose {
    fn bytes(self) -> &'static [u8] {
        match self {
            Self::Session => b"control-plane session 1",
            Self::CookieBinding => b"control-plane cookie binding 1",
            Self::SignIn => b"control-plane sign-in 1",
            Self::Delegation => b"control-plane delegation 1",
            Self::AccessToken => b"control-plane access token 1",
            Self::RefreshToken => b"control-plane refresh token 1",
            Self::ToolCredential => b"control-plane tool credential 1",
            Self::ChannelToken => b"control-plane channel token 1",
            Self::GatewayState => b"control-plane gateway state 1",
            Self::RelayedClick => b"control-plane relayed click 1",
            Self::Invitation => b"control-plane invitation 1",
            Self::Fingerprint => b"control-plane fingerprint 1",
            Self::BrokerPasswords => b"control-plane broker passwords 1",
            Self::LocalClient => b"control-plane local client 1",
        }
    }
}

/// The session keys. The first key encrypts and all keys decrypt, which allows key rotation.
pub struct Seal {
    keys: Vec<LessSafeKey>,
    fingerprints: Vec<String>,
    publisher_seed: [u8; 32],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "a session key is missing or shorter than {CHARS_MIN} characters: put one key on each line, and generate \
     each key with `openssl rand -hex 32`"
)]
pub struct KeyTooShort;

impl Seal {
    /// Parses the keys, one per line.
    pub fn parse(text: &Secret) -> Result<Self, KeyTooShort> {
        let lines = text.reveal().lines().map(str::trim);
        let lines: Vec<_> = lines.filter(|line| !line.is_empty()).collect();
        let first = lines.first().ok_or(KeyTooShort)?;
        if lines.iter().any(|line| line.len() < CHARS_MIN) {
            return Err(KeyTooShort);
        }
        let keys: Option<_> = lines.iter().copied().map(key).collect();
        Ok(Self {
            keys: keys.ok_or(KeyTooShort)?,
            publisher_seed: publisher_seed(first).ok_or(KeyTooShort)?,
            fingerprints: lines.into_iter().map(fingerprint).collect(),
        })
    }

    /// Identifies the keys, without disclosing them.
    pub fn fingerprints(&self) -> &[String] {
        &self.fingerprints
    }

    /// Returns the secret from which the gateway derives its signing keys. It changes with the first key.
    pub const fn publisher_seed(&self) -> [u8; 32] {
        self.publisher_seed
    }

    /// Encrypts a value. `random` must never be reused.
    pub fn seal(
        &self,
        purpose: Purpose,
        value: &impl Serialize,
        random: [u8; 32],
    ) -> Option<String> {
        let mut bytes = serde_json::to_vec(value).ok()?;
        let nonce: [u8; NONCE_LEN] = *random.first_chunk()?;
        let aad = Aad::from(purpose.bytes());
        let key = self.keys.first()?;
        key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), aad, &mut bytes)
            .ok()?;
        let sealed = [nonce.as_slice(), &bytes].concat();
        Some(URL_SAFE_NO_PAD.encode(sealed))
    }

    /// Decrypts a value that was sealed for this purpose with any of the keys.
    pub fn open<T: DeserializeOwned>(&self, purpose: Purpose, text: &str) -> Option<T> {
        let sealed = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (nonce, bytes) = sealed.split_first_chunk::<NONCE_LEN>()?;
        self.keys.iter().find_map(|key| {
            let mut bytes = bytes.to_vec();
            let nonce = Nonce::assume_unique_for_key(*nonce);
            let opened = key.open_in_place(nonce, Aad::from(purpose.bytes()), &mut bytes);
            serde_json::from_slice(opened.ok()?).ok()
        })
    }
}

fn key(line: &str) -> Option<LessSafeKey> {
    let secret = Salt::new(HKDF_SHA256, b"control-plane").extract(line.as_bytes());
    let key = secret.expand(&[b"sessions"], &AES_256_GCM).ok()?;
    Some(LessSafeKey::new(UnboundKey::from(key)))
}

fn publisher_seed(line: &str) -> Option<[u8; 32]> {
    let secret = Salt::new(HKDF_SHA256, b"control-plane").extract(line.as_bytes());
    let mut seed = [0; 32];
    let expanded = secret.expand(&[b"publisher"], HKDF_SHA256).ok()?;
    expanded.fill(&mut seed).ok()?;
    Some(seed)
}

fn fingerprint(line: &str) -> String {
    let digest = Digest::of_parts([b"key fingerprint".as_slice(), line.as_bytes()]);
    digest.to_string().chars().take(8).collect()
}
