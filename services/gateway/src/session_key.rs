//! The key that the gateway shares with intake and the projector.

use std::{fs, path::Path, sync::Arc};

use auth::{
    principals::{channels::ChannelPass, clients::Delegation},
    seal::{Purpose, Seal},
    secret::Secret,
};
use client::failure::Failure;
use contracts::facts::facts_digest;
use host::clock::{Ambient as _, System};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;
use shared_state::{Cipher, StoreError};

pub struct SessionKey(Arc<Seal>);

impl SessionKey {
    pub fn read(file: &Path) -> Result<Self, Failure> {
        let unusable = |cause: &dyn std::error::Error| {
            Failure::Usage(format!(
                "cannot use the session key `{}`: {cause}",
                file.display()
            ))
        };
        let text = fs::read_to_string(file).map_err(|it| unusable(&it))?;
        let seal = Seal::parse(&Secret::new(&text));
        seal.map(Arc::new).map(Self).map_err(|it| unusable(&it))
    }

    pub fn shared(&self) -> Arc<Seal> {
        Arc::clone(&self.0)
    }

    pub fn channel_token(&self, pass: &ChannelPass) -> String {
        let token = pass.token(&self.0, System.random_bytes());
        token.unwrap_or_else(|| unreachable!("a pass is serializable"))
    }

    /// Lets replicas compare a secret. Without the key, the result does not help to guess it.
    pub fn fingerprint(&self, secret: &impl Serialize) -> String {
        // The nonce derives from the value, so it repeats only for the same value.
        let nonce = *facts_digest(secret).bytes();
        let sealed = self.0.seal(Purpose::Fingerprint, secret, nonce);
        facts_digest(&sealed).to_string().chars().take(8).collect()
    }

    pub(crate) fn delegation_token(&self, delegation: &Delegation) -> String {
        let token = delegation.token(&self.0, System.random_bytes());
        token.unwrap_or_else(|| unreachable!("a delegation is serializable"))
    }

    pub(crate) fn encrypt(&self, purpose: Purpose, value: &impl Serialize) -> String {
        let sealed = self.0.seal(purpose, value, System.random_bytes());
        sealed.unwrap_or_else(|| unreachable!("the gateway's values are serializable"))
    }

    pub(crate) fn decrypt<T: DeserializeOwned>(&self, purpose: Purpose, text: &str) -> Option<T> {
        self.0.open(purpose, text)
    }
}

impl Cipher for SessionKey {
    fn seal(&self, value: &Value) -> Result<String, StoreError> {
        Ok(self.encrypt(Purpose::GatewayState, value))
    }

    fn open(&self, text: &str) -> Result<Option<Value>, StoreError> {
        Ok(self.decrypt(Purpose::GatewayState, text))
    }
}
