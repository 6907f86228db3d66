//! The sign-in of the person who imports a server. Its grant is the tool's shared credential.

use std::sync::Arc;

use outbound_auth::Secrets;

use super::{
    Authorizer, ServerKind,
    attempt::{Attempt, Callback},
    recipient,
};
use crate::{
    credentials_error::{Cause, CredentialsError},
    file::{BridgeFileError, Remote},
    remote::stored::{Credential, Slot, StoredCredential},
    store::Store,
};

pub struct SharedSignIn {
    slot: Slot,
    authorizer: Arc<Authorizer>,
}

/// A sign-in that waits for the browser. It exists only in this process.
pub struct PendingSignIn {
    pub link: String,
    attempt: Attempt,
}

impl PendingSignIn {
    /// Returns whether a redirect with this query string belongs to the sign-in.
    pub fn matches(&self, query: &str) -> bool {
        self.attempt.matches(&Callback::parse(query))
    }
}

/// Returns whether an MCP server responds with 401, and the settings have no other credential for it.
pub async fn is_required(remote: &Remote) -> bool {
    let Ok(authorizer) = Authorizer::new(remote) else {
        return false;
    };
    remote.may_sign_in() && matches!(authorizer.challenge().await, Ok(Some(_)))
}

impl SharedSignIn {
    /// `name` is the value of `storedCredential`.
    pub fn new(name: &str, remote: &Remote, store: &Store) -> Result<Self, BridgeFileError> {
        if remote.has_authorization() {
            let message =
                "both a sign-in and another `Authorization` credential are set: remove one";
            return Err(BridgeFileError::SignIn(message.to_owned()));
        }
        let recipient = recipient(remote);
        Ok(Self {
            slot: Slot {
                section: store.section(name, None),
                name: recipient.to_string(),
                recipient,
            },
            authorizer: Arc::new(Authorizer::new(remote)?),
        })
    }

    /// Returns whether a usable grant is stored, refreshing it if necessary.
    pub async fn is_valid(&self) -> Result<bool, CredentialsError> {
        match self.credential().secret(&Secrets::default()).await {
            Ok(_) => Ok(true),
            Err(error) if error.cause == Cause::Expired => Ok(false),
            Err(error) => Err(error),
        }
    }

    pub async fn account(&self) -> Option<String> {
        self.slot.read().await.ok()?.account()
    }

    pub async fn begin(
        &self,
        kind: ServerKind,
        redirect_uri: &str,
    ) -> Result<PendingSignIn, CredentialsError> {
        let provider = self.authorizer.discover(kind).await?;
        let client = match self.authorizer.configured_client() {
            Some(client) => client,
            None => self.authorizer.register(&provider, redirect_uri).await?,
        };
        let (link, attempt) = self.authorizer.begin(&provider, client, redirect_uri)?;
        Ok(PendingSignIn { link, attempt })
    }

    /// Stores the grant. Running bridges use it for their next request.
    pub async fn finish(
        &self,
        pending: PendingSignIn,
        query: &str,
    ) -> Result<(), CredentialsError> {
        if !pending.matches(query) {
            return Err(Cause::Permanent.error("the sign-in link has expired: sign in again"));
        }
        let grant = self
            .authorizer
            .finish(pending.attempt, &Callback::parse(query))
            .await?;
        let locked = self.slot.section.lock().await?;
        self.slot
            .write(&locked, Credential::Grant(Box::new(grant)))
            .await
    }

    pub(crate) fn credential(&self) -> StoredCredential {
        StoredCredential::new(self.slot.clone(), Arc::clone(&self.authorizer))
    }
}
