//! Connects and disconnects a user's account. All state is in the store, so any bridge can handle any request.

use contracts::{
    canonical::Digest,
    connection::{BridgeCommand, BridgeReply, BridgeRequest, Proof},
    ids::{ConnectionId, PrincipalId},
};
use serde::{Deserialize, Serialize};

use super::{Accounts, Server};
use crate::{
    credentials_error::{Cause, CredentialsError},
    remote::stored::{Credential, Record},
    sign_in::{
        Authorizer, ServerKind,
        attempt::{Attempt, Callback},
        grant::Grant,
    },
    store::{Locked, Section},
};

/// The file with a user's unfinished sign-ins.
const PENDING: &str = "pending";

/// The number of unfinished sign-ins for one user and skill. A further one replaces the oldest.
const PENDING_MAX: usize = 4;

/// Common servers reject longer headers.
const KEY_BYTES_MAX: usize = 8192;

#[derive(Serialize, Deserialize)]
struct Pending {
    recipient: Digest,
    attempt: Attempt,
}

impl Accounts {
    pub async fn answer(&self, request: BridgeRequest) -> BridgeReply {
        let reply = Box::pin(self.handle(request)).await;
        reply.unwrap_or_else(|error| BridgeReply::Failed {
            message: error.to_string(),
            is_transient: error.is_transient(),
        })
    }

    async fn handle(&self, request: BridgeRequest) -> Result<BridgeReply, CredentialsError> {
        let BridgeRequest {
            skill,
            user,
            command,
        } = request;
        if skill != self.skill {
            return Err(Cause::Permanent.error(format!("this bridge does not serve `{skill}`")));
        }
        match command {
            BridgeCommand::Delete { connection_id } => self.delete(&user, connection_id).await,
            BridgeCommand::Start { .. } | BridgeCommand::Finish { .. } if !self.is_personal() => {
                Err(Cause::Permanent.error(format!(
                    "`{skill}` has a shared account: set `personal` in its settings"
                )))
            }
            BridgeCommand::Start { redirect_uri } => self.start(&user, &redirect_uri).await,
            BridgeCommand::Finish {
                connection_id,
                proof,
            } => self.finish(&user, connection_id, proof).await,
        }
    }

    /// Returns `None` unless users sign in with OAuth.
    fn authorizer(&self) -> Option<(&Authorizer, ServerKind)> {
        match &*self.server {
            Server::Remote {
                authorizer, kind, ..
            } if self.personal.key_name().is_none() => Some((authorizer.as_ref(), *kind)),
            Server::Remote { .. } | Server::Process(_) | Server::Shared => None,
        }
    }

    async fn start(
        &self,
        user: &PrincipalId,
        redirect_uri: &str,
    ) -> Result<BridgeReply, CredentialsError> {
        let Some((authorizer, kind)) = self.authorizer() else {
            return Ok(BridgeReply::KeyRequired);
        };
        crate::server::parse_url(redirect_uri).map_err(|it| Cause::Permanent.error(it))?;
        let provider = authorizer.discover(kind).await?;
        let section = self.store.section(self.skill.as_str(), Some(user));
        let unfinished = read_pending(&section)
            .await?
            .pop()
            .map(|it| it.attempt.endpoint.client.id);
        let client = self
            .client(authorizer, &provider, redirect_uri, unfinished.as_deref())
            .await?;
        let (url, attempt) = authorizer.begin(&provider, client, redirect_uri)?;
        let locked = section.lock().await?;
        let mut pending = read_pending(&section).await?;
        if pending.len() >= PENDING_MAX {
            pending.remove(0);
        }
        pending.push(Pending {
            recipient: self.recipient,
            attempt,
        });
        locked.write(PENDING, &pending).await?;
        Ok(BridgeReply::SignIn { url })
    }

    async fn finish(
        &self,
        user: &PrincipalId,
        id: ConnectionId,
        proof: Proof,
    ) -> Result<BridgeReply, CredentialsError> {
        let slot = self.slot(user, id);
        let locked = slot.section.lock().await?;
        // Approvals refer to the ID, so a repeated request never replaces its credential.
        if let Some(record) = slot.section.read::<Record>(&slot.name).await? {
            let account = record.credential.account();
            return Ok(BridgeReply::Connected { account });
        }
        let credential = match (proof, self.authorizer()) {
            (Proof::Key(key), None) => parse_key(&key)?,
            (Proof::Callback(query), Some((authorizer, _))) => Credential::Grant(Box::new(
                self.complete_sign_in(authorizer, &locked, &query).await?,
            )),
            (Proof::Key(_), Some(_)) => {
                return Err(Cause::Permanent.error("this tool accepts no API key: sign in instead"));
            }
            (Proof::Callback(_), None) => {
                return Err(
                    Cause::Permanent.error("this tool has no sign-in: enter an API key instead")
                );
            }
        };
        let account = credential.account();
        slot.write(&locked, credential).await?;
        Ok(BridgeReply::Connected { account })
    }

    async fn complete_sign_in(
        &self,
        authorizer: &Authorizer,
        locked: &Locked,
        query: &str,
    ) -> Result<Grant, CredentialsError> {
        let callback = Callback::parse(query);
        let mut pending = read_pending(&locked.section).await?;
        let is_match =
            |it: &Pending| it.recipient == self.recipient && it.attempt.matches(&callback);
        let Some(index) = pending.iter().position(is_match) else {
            return Err(Cause::Permanent.error("this sign-in has expired, was already used, or was started by another user: connect again"));
        };
        let attempt = pending.remove(index).attempt;
        if pending.is_empty() {
            locked.delete(PENDING).await?;
        } else {
            locked.write(PENDING, &pending).await?;
        }
        let client_id = attempt.endpoint.client.id.clone();
        let result = authorizer.finish(attempt, &callback).await;
        if result
            .as_ref()
            .is_err_and(|it| it.cause == Cause::ClientRejected)
        {
            self.forget_client(&client_id).await?;
        }
        // The attempt is spent, so repeating this request cannot succeed.
        result.map_err(|it| Cause::Permanent.error(it))
    }

    async fn delete(
        &self,
        user: &PrincipalId,
        id: ConnectionId,
    ) -> Result<BridgeReply, CredentialsError> {
        let slot = self.slot(user, id);
        // The lock waits for a refresh that would write the file again, and delays a new connection until the
        // revocation has finished.
        let locked = slot.section.lock().await?;
        let record = slot.section.read::<Record>(&slot.name).await?;
        locked.delete(&slot.name).await?;
        if let Some(grant) = record.as_ref().and_then(|it| it.credential.grant())
            && let Err(error) = self.revoke(user, grant).await
        {
            tracing::warn!(skill = %self.skill, %error, "a credential was deleted, but not revoked at its issuer");
        }
        Ok(BridgeReply::Deleted)
    }

    /// Revokes a grant, unless a shared credential or another connection of the user may depend on it.
    async fn revoke(&self, user: &PrincipalId, grant: &Grant) -> Result<(), CredentialsError> {
        let Some((authorizer, _)) = self.authorizer() else {
            return Err(Cause::Permanent.error("the tool no longer has a sign-in"));
        };
        let mut others: Vec<Record> = self.store.read_all(Some(user)).await?;
        others.extend(self.store.read_all::<Record>(None).await?);
        let is_in_use = others
            .iter()
            .filter_map(|it| it.credential.grant())
            .any(|it| it.may_be_same_as(grant));
        if is_in_use {
            return Ok(());
        }
        authorizer.revoke(grant).await
    }
}

async fn read_pending(section: &Section) -> Result<Vec<Pending>, CredentialsError> {
    Ok(section.read(PENDING).await?.unwrap_or_default())
}

fn parse_key(key: &str) -> Result<Credential, CredentialsError> {
    let key = key.trim();
    if !(1..=KEY_BYTES_MAX).contains(&key.len()) || key.contains(char::is_control) {
        return Err(Cause::Permanent.error(format!(
            "invalid API key: enter one line of 1 to {KEY_BYTES_MAX} characters"
        )));
    }
    Ok(Credential::Key(key.to_owned()))
}
