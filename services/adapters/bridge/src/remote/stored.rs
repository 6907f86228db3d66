//! A credential in the store, and its renewal.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use contracts::canonical::Digest;
use outbound_auth::Secrets;
use serde::{Deserialize, Serialize};

use crate::{
    credentials_error::{Cause, CredentialsError},
    sign_in::{
        Authorizer,
        grant::{Grant, Token},
    },
    store::{Locked, Section},
};

/// A rotated refresh token has no other copy. Each attempt to store it waits some seconds for an unavailable broker.
const SAVE_ATTEMPTS: usize = 30;

/// A credential as it is stored.
#[derive(Serialize, Deserialize)]
pub struct Record {
    /// Identifies the server that may receive the credential, and how it receives it.
    pub recipient: Digest,
    pub credential: Credential,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Credential {
    Key(String),
    Grant(Box<Grant>),
}

/// The location of a credential, and the recipient that it must have.
#[derive(Clone)]
pub struct Slot {
    pub section: Section,
    pub name: String,
    pub recipient: Digest,
}

/// Provides the current secret of a stored credential.
#[derive(Clone)]
pub struct StoredCredential {
    slot: Slot,
    authorizer: Arc<Authorizer>,
    /// The token that the server last rejected.
    rejected: Arc<Mutex<Option<String>>>,
}

impl Credential {
    pub fn grant(&self) -> Option<&Grant> {
        match self {
            Self::Key(_) => None,
            Self::Grant(grant) => Some(grant),
        }
    }

    pub fn account(&self) -> Option<String> {
        Some(self.grant()?.identity.as_ref()?.name.clone())
    }
}

impl Slot {
    pub async fn read(&self) -> Result<Credential, CredentialsError> {
        match self.section.read::<Record>(&self.name).await? {
            Some(record) if record.recipient == self.recipient => Ok(record.credential),
            Some(_) => Err(Cause::Expired.error("the tool's server or sign-in settings have changed since the account was connected")),
            None if self.section.may_need_other_key(&self.name).await? => Err(Cause::Transient.error(
                "this runner cannot decrypt the account's credential: give it the credentials key of the other runners or, if that key is lost, connect the account again",
            )),
            None => Err(Cause::Expired.error("the credential store has no readable credential for this account")),
        }
    }

    pub async fn write(
        &self,
        locked: &Locked,
        credential: Credential,
    ) -> Result<(), CredentialsError> {
        let record = Record {
            recipient: self.recipient,
            credential,
        };
        Ok(locked.write(&self.name, &record).await?)
    }
}

impl StoredCredential {
    pub fn new(slot: Slot, authorizer: Arc<Authorizer>) -> Self {
        Self {
            slot,
            authorizer,
            rejected: Arc::default(),
        }
    }

    /// Returns the API key or a valid access token, and registers it for masking. Cancel-safe.
    pub async fn secret(&self, secrets: &Secrets) -> Result<String, CredentialsError> {
        let secret = match self.slot.read().await? {
            Credential::Key(key) => key,
            Credential::Grant(grant) => {
                let token = self.token_for_server(&grant);
                if let Some(token) = token {
                    secrets.register(&token.value);
                }
                match token.filter(|it| self.is_fresh(it)) {
                    Some(token) => token.value.clone(),
                    None => Box::pin(self.renew()).await?,
                }
            }
        };
        secrets.register(&secret);
        Ok(secret)
    }

    pub fn invalidate(&self, token: &str) {
        *self.rejected() = Some(token.to_owned());
    }

    async fn renew(&self) -> Result<String, CredentialsError> {
        let locked = self.slot.section.lock().await?;
        // The task finishes even if the caller is cancelled, because the response may contain the only copy of a
        // rotated refresh token.
        let this = self.clone();
        let renewal = tokio::spawn(async move { this.renew_locked(&locked).await });
        renewal.await.map_err(|it| Cause::Transient.error(it))?
    }

    async fn renew_locked(&self, locked: &Locked) -> Result<String, CredentialsError> {
        // The previous holder of the lock may have renewed or deleted the credential.
        let mut grant = match self.slot.read().await? {
            Credential::Key(key) => return Ok(key),
            Credential::Grant(grant) => *grant,
        };
        if let Some(token) = self.token_for_server(&grant).filter(|it| self.is_fresh(it)) {
            return Ok(token.value.clone());
        }
        let error = match self.obtain(&mut grant, locked).await {
            Ok(token) => return Ok(token),
            Err(error) => error,
        };
        let token = if self.authorizer.exchange.is_some() {
            grant.exchanged.as_mut()
        } else {
            Some(&mut grant.access)
        };
        let Some(token) = token.filter(|it| !it.is_expired() && !self.is_rejected(it)) else {
            return Err(error);
        };
        tracing::warn!(
            "token renewal failed, so the stored token is used until it expires: {error}"
        );
        token.postpone_renewal();
        let value = token.value.clone();
        self.save(&grant, locked).await?;
        Ok(value)
    }

    async fn obtain(&self, grant: &mut Grant, locked: &Locked) -> Result<String, CredentialsError> {
        let Some(exchange) = &self.authorizer.exchange else {
            self.refresh(grant, locked).await?;
            return Ok(grant.access.value.clone());
        };
        let mut must_refresh = grant.access.is_due();
        let token = loop {
            if must_refresh {
                self.refresh(grant, locked).await?;
            }
            match self.authorizer.exchange_token(grant, exchange).await {
                // Issuers report a revoked token and a forbidden exchange alike. A refresh distinguishes them.
                Err(error) if !error.is_transient() && !must_refresh => must_refresh = true,
                result => break result?,
            }
        };
        let value = token.value.clone();
        grant.exchanged = Some(token);
        self.save(grant, locked).await?;
        Ok(value)
    }

    async fn refresh(&self, grant: &mut Grant, locked: &Locked) -> Result<(), CredentialsError> {
        // If the store is full or read-only, fail before the refresh token is spent.
        self.save(grant, locked).await?;
        let result = self.authorizer.refresh(grant).await;
        for _ in 1..SAVE_ATTEMPTS {
            if self.save(grant, locked).await.is_ok() {
                return result;
            }
        }
        self.save(grant, locked).await.and(result)
    }

    async fn save(&self, grant: &Grant, locked: &Locked) -> Result<(), CredentialsError> {
        self.slot
            .write(locked, Credential::Grant(Box::new(grant.clone())))
            .await
    }

    /// With token exchange, the server never receives the token of the sign-in.
    fn token_for_server<'a>(&self, grant: &'a Grant) -> Option<&'a Token> {
        if self.authorizer.exchange.is_some() {
            grant.exchanged.as_ref()
        } else {
            Some(&grant.access)
        }
    }

    fn is_fresh(&self, token: &Token) -> bool {
        !token.is_due() && !self.is_rejected(token)
    }

    fn is_rejected(&self, token: &Token) -> bool {
        self.rejected().as_ref() == Some(&token.value)
    }

    fn rejected(&self) -> MutexGuard<'_, Option<String>> {
        self.rejected.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
