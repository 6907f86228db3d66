//! Selects the account with which a call runs: the tool's shared one, or its user's own. Neither ever replaces the other.
//!
//! * `requests`: connects and disconnects a user's account
//! * `registrations`: the OAuth clients that were registered for that

mod registrations;
mod requests;

use std::{collections::BTreeSet, sync::Arc};

use contracts::{
    canonical::Digest,
    facts::facts_digest,
    ids::{ConnectionId, PrincipalId, SkillKey},
    requester::Requester,
};
use worker::Failure;

use crate::{
    credentials_error::{Cause, CredentialsError},
    file::{BridgeFileError, McpServer, Personal, Process, Remote, Setting, Tools},
    remote::{
        Connection, Secrets,
        stored::{Credential, Slot, StoredCredential},
    },
    sign_in::{self, Authorizer, ServerKind},
    store::Store,
};

/// The accounts of one version of a skill.
#[derive(Clone)]
pub struct Accounts {
    skill: SkillKey,
    store: Store,
    personal: Personal,
    recipient: Digest,
    server: Arc<Server>,
}

/// How a call reaches its tool. A personal account has its own secrets to mask, which are freed with it.
#[derive(Clone)]
#[expect(clippy::large_enum_variant, reason = "a call has one value")]
pub enum Account {
    Shared,
    Remote(Connection),
    /// The process has the user's key in its environment.
    Process(Process, Secrets),
}

/// The server of a personal tool, without any credential.
enum Server {
    Shared,
    Remote {
        connection: Connection,
        authorizer: Arc<Authorizer>,
        kind: ServerKind,
    },
    Process(Process),
}

impl Accounts {
    /// Validates the settings, without using the store or the network.
    pub fn new(skill: &SkillKey, tools: &Tools, store: &Store) -> Result<Self, BridgeFileError> {
        Ok(Self {
            skill: skill.clone(),
            store: store.clone(),
            personal: tools.personal().clone(),
            recipient: recipient(tools),
            server: Arc::new(Server::new(tools)?),
        })
    }

    pub fn is_personal(&self) -> bool {
        !self.personal.is_off()
    }

    /// Returns the account for a call. It reads the store, and sends nothing to the tool.
    pub async fn resolve(&self, requester: Option<&Requester>) -> Result<Account, Failure> {
        let skill = &self.skill;
        let mismatch = |problem: &str| {
            let message = format!(
                "{problem}: import `{skill}` again, so that its manifest and its bridge file agree"
            );
            Err(Cause::Permanent.error(message).failure())
        };
        let user = requester.and_then(|it| it.user.as_ref());
        let slot = match (
            self.is_personal(),
            user,
            requester.and_then(|it| it.connection_id),
        ) {
            (true, Some(user), Some(id)) => self.slot(user, id),
            (false, _, None) => return Ok(Account::Shared),
            (true, ..) => {
                return mismatch("the tool uses personal accounts, but the call has none");
            }
            (false, _, Some(_)) => {
                return mismatch(
                    "the call must use a personal account, but the tool has a shared one",
                );
            }
        };
        Box::pin(self.account(slot))
            .await
            .map_err(|it| it.failure())
    }

    async fn account(&self, slot: Slot) -> Result<Account, CredentialsError> {
        match (&*self.server, slot.read().await?, self.personal.key_name()) {
            (
                Server::Remote {
                    connection,
                    authorizer,
                    ..
                },
                ..,
            ) => {
                let credential = StoredCredential::new(slot, Arc::clone(authorizer));
                Ok(Account::Remote(connection.for_user(credential)))
            }
            (Server::Process(process), Credential::Key(key), Some(variable)) => {
                let secrets = Secrets::default();
                secrets.register(&key);
                let mut process = process.clone();
                process
                    .environment
                    .insert(variable.to_owned(), Setting::Text(key));
                Ok(Account::Process(process, secrets))
            }
            (Server::Process(_) | Server::Shared, ..) => {
                Err(Cause::Expired.error("the stored credential is for another kind of tool"))
            }
        }
    }

    fn slot(&self, user: &PrincipalId, id: ConnectionId) -> Slot {
        Slot {
            section: self.store.section(self.skill.as_str(), Some(user)),
            name: id.to_string(),
            recipient: self.recipient,
        }
    }
}

impl Server {
    fn new(tools: &Tools) -> Result<Self, BridgeFileError> {
        if !tools.is_personal() {
            return Ok(Self::Shared);
        }
        let mut tools = tools.clone();
        tools.remove_shared_credential();
        match tools {
            Tools::Http(api) => Self::remote(&api.server, ServerKind::HttpApi),
            Tools::Mcp(tools) => match tools.server {
                McpServer::Http(remote) => Self::remote(&remote, ServerKind::Mcp),
                McpServer::Process(process) => {
                    process.personal.validate(true, None)?;
                    Ok(Self::Process(process))
                }
            },
        }
    }

    fn remote(remote: &Remote, kind: ServerKind) -> Result<Self, BridgeFileError> {
        let url = crate::server::parse_url(&remote.url)?;
        if !url.username().is_empty() || url.password().is_some() {
            let message = "the URL of a personal tool contains a shared credential: remove its user name and password";
            return Err(BridgeFileError::SignIn(message.to_owned()));
        }
        Ok(Self::Remote {
            connection: Connection::new(remote)?,
            authorizer: Arc::new(Authorizer::new(remote)?),
            kind,
        })
    }
}

/// Identifies everything that receives a user's credential. If it changes, users must connect again.
pub(crate) fn recipient(tools: &Tools) -> Digest {
    let personal = tools.personal();
    let server = match tools {
        Tools::Http(api) => {
            let others: BTreeSet<_> = api
                .actions
                .values()
                .filter_map(|it| it.server.as_ref())
                .collect();
            facts_digest(&(sign_in::recipient(&api.server), others))
        }
        Tools::Mcp(tools) => match &tools.server {
            McpServer::Http(remote) => sign_in::recipient(remote),
            McpServer::Process(process) => {
                // A variable can specify the host to which the process sends the key.
                let mut environment = process.environment.clone();
                environment.retain(|name, value| personal.keeps(name, value));
                facts_digest(&(&process.command, environment))
            }
        },
    };
    facts_digest(&(server, personal))
}
