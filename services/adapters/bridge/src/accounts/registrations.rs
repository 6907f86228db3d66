//! The OAuth clients that were registered for a skill. All of its users and bridges share them.

use contracts::canonical::Digest;
use serde::{Deserialize, Serialize};

use super::Accounts;
use crate::{
    credentials_error::CredentialsError,
    sign_in::{
        Authorizer,
        discovery::{Client, Provider},
        now_ms,
    },
};

const FILE: &str = "clients";

/// A skill needs one client for each address of the console. Grants keep a copy of theirs, so they outlive this list.
const REGISTRATIONS_MAX: usize = 8;

/// The minimum age of a client that is replaced because of an unfinished sign-in. It limits how often users can cause a
/// registration.
const REPLACEMENT_AGE_MS_MIN: u64 = 5 * 60 * 1000;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Registration {
    key: Digest,
    client: Client,
    registered_at_ms: u64,
}

impl Accounts {
    /// Returns the client for a sign-in, registering one if necessary. `unfinished` is the client of the user's last
    /// unfinished sign-in. It is replaced, because an issuer that has forgotten a client reports that only to the browser.
    pub(super) async fn client(
        &self,
        authorizer: &Authorizer,
        provider: &Provider,
        redirect_uri: &str,
        unfinished: Option<&str>,
    ) -> Result<Client, CredentialsError> {
        if let Some(client) = authorizer.configured_client() {
            return Ok(client);
        }
        let key = provider.registration_key(redirect_uri);
        let locked = self.store.section(self.skill.as_str(), None).lock().await?;
        let mut known: Vec<Registration> = locked.section.read(FILE).await?.unwrap_or_default();
        known.retain(|it| {
            unfinished != Some(it.client.id.as_str())
                || now_ms() < it.registered_at_ms + REPLACEMENT_AGE_MS_MIN
        });
        if let Some(registration) = known.iter().find(|it| it.key == key) {
            return Ok(registration.client.clone());
        }
        let client = authorizer.register(provider, redirect_uri).await?;
        if known.len() >= REGISTRATIONS_MAX {
            known.remove(0);
        }
        known.push(Registration {
            key,
            client: client.clone(),
            registered_at_ms: now_ms(),
        });
        locked.write(FILE, &known).await?;
        Ok(client)
    }

    pub(super) async fn forget_client(&self, id: &str) -> Result<(), CredentialsError> {
        let locked = self.store.section(self.skill.as_str(), None).lock().await?;
        let mut known: Vec<Registration> = locked.section.read(FILE).await?.unwrap_or_default();
        known.retain(|it| it.client.id != id);
        Ok(locked.write(FILE, &known).await?)
    }
}
