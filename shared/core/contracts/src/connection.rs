//! A user's connection to their own account at a tool. The log records that it exists, and only the tool's bridge has
//! its credential.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    ids::{ConnectionId, ExecutionId, PrincipalId, SkillKey},
    time::Timestamp,
};

/// The token after a skill's subject on which its bridges receive a [`BridgeRequest`].
pub const SUBJECT_TOKEN: &str = "connections";

/// The console page on which users manage their connections. Authorization servers also redirect to it.
pub const PAGE: &str = "/accounts";

/// The maximum length of an account's name, in characters.
pub const ACCOUNT_CHARS_MAX: usize = 256;

/// The maximum number of hosts that may use one connection.
pub const HOSTS_MAX: usize = 32;

/// Returns the path of the console page on which a user connects the account that an execution waits for.
pub fn link_path(execution: ExecutionId) -> String {
    format!("{PAGE}?execution={execution}")
}

/// A user's connection to their own account at a tool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Connection {
    pub id: ConnectionId,
    /// The account's unique name at the tool, if the tool states it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// The principals that may use the account when they act for the user.
    pub hosts: Vec<AllowedHost>,
    pub connected_at: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AllowedHost {
    pub id: PrincipalId,
    /// The host's `nameSince`. A later principal with the same name is not allowed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name_since: Option<u64>,
}

/// What a step needs from its user before it can run with their account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConnectionNeed {
    pub user: PrincipalId,
    pub skill: SkillKey,
    /// Whether the user must connect an account, because they have none or its credential has expired.
    pub must_connect: bool,
    /// Whether the user has a connection that the tool did not accept.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_rejected: bool,
    /// The hosts that the user must allow.
    pub hosts: Vec<PrincipalId>,
}

impl ConnectionNeed {
    /// Describes what the user must do, such as "connect their `notes` account".
    pub fn describe(&self) -> String {
        let account = format!("their `{}` account", self.skill);
        match self.hosts.first() {
            Some(host) if !self.must_connect => format!("let `{host}` use {account}"),
            _ if self.was_rejected => {
                format!("reconnect {account}, whose credential is invalid or has expired")
            }
            Some(_) | None => format!("connect {account}"),
        }
    }
}

/// The account with which a step runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UsedConnection {
    pub connection_id: ConnectionId,
    pub user: PrincipalId,
    /// The account's unique name at the tool, if the tool states it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    pub connected_at: Timestamp,
}

impl Connection {
    pub fn used_by(&self, user: PrincipalId) -> UsedConnection {
        UsedConnection {
            connection_id: self.id,
            user,
            account: self.account.clone(),
            connected_at: self.connected_at,
        }
    }
}

impl UsedConnection {
    /// Describes the account, such as `ann's own account (ann@example.com)`.
    pub fn describe(&self) -> String {
        match &self.account {
            Some(name) => format!("{}'s own account ({name})", self.user),
            None => format!(
                "{}'s own account (connected {})",
                self.user, self.connected_at
            ),
        }
    }

    /// Returns whether both connections are known to lead to the same account.
    pub fn is_same_account(&self, other: &Self) -> bool {
        let has_same_name = self.account.is_some() && self.account == other.account;
        self.connection_id == other.connection_id || (self.user == other.user && has_same_name)
    }
}

/// A request from the control plane to a bridge. It does not implement `Debug`, to keep it out of logs.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BridgeRequest {
    pub skill: SkillKey,
    pub user: PrincipalId,
    pub command: BridgeCommand,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum BridgeCommand {
    /// Asks how the user connects. The reply is [`BridgeReply::SignIn`] or [`BridgeReply::KeyRequired`].
    Start { redirect_uri: String },
    /// Stores a credential under a new ID. The reply is [`BridgeReply::Connected`].
    Finish {
        connection_id: ConnectionId,
        proof: Proof,
    },
    /// Deletes a credential, and revokes it at its issuer. The reply is [`BridgeReply::Deleted`], even if the
    /// credential does not exist.
    Delete { connection_id: ConnectionId },
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Proof {
    /// The query string with which the authorization server redirected the user's browser.
    Callback(String),
    /// The user's API key.
    Key(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum BridgeReply {
    SignIn { url: String },
    KeyRequired,
    Connected { account: Option<String> },
    Deleted,
    Failed { message: String, is_transient: bool },
}
