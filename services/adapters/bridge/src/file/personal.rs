//! The settings for signing in to a server, and for calling it with each user's own account.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{BridgeFileError, McpServer, Remote, Setting, Tools};

/// Whether each call uses its user's own account. With `true`, users sign in with OAuth.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(
    untagged,
    deny_unknown_fields,
    expecting = "`personal` must be `true`, or have one of the fields `header`, `query`, `env` and `exchange`"
)]
pub enum Personal {
    SignIn(bool),
    /// Each user's API key is sent in a header.
    Header {
        header: String,
        /// The default is `Bearer ` for `Authorization`, and empty for other headers.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        prefix: Option<String>,
    },
    /// Each user's API key is sent in a query parameter.
    Query {
        query: String,
    },
    /// Each user gets their own process, with their API key in a variable.
    Variable {
        env: String,
    },
    /// Users sign in at the issuer in `signIn`, which exchanges their token for the server's (RFC 8693).
    Exchange {
        exchange: Exchange,
    },
}

/// The token to request in a token exchange.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Exchange {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub audience: Option<String>,
    /// Without `audience`, the default is the server's URL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resource: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub scopes: Vec<String>,
}

/// How to sign in with a browser. Omitted settings are discovered from the server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct SignIn {
    /// By default, a client is registered automatically.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_secret: Option<Setting>,
    /// All scopes to request. Many issuers grant a refresh token only for `offline_access`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scopes: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    /// Set this and `tokenUrl` if the issuer publishes no metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub authorization_url: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_url: Option<String>,
    /// Additional parameters of the sign-in link. An empty value omits `resource` or `prompt`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub parameters: BTreeMap<String, String>,
    /// The port in the CLI's redirect URI, `http://127.0.0.1:PORT/callback`. The default is any free port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
}

/// The parameters of a sign-in link that the protocol determines.
const RESERVED_PARAMETERS: [&str; 7] = [
    "client_id",
    "code_challenge",
    "code_challenge_method",
    "redirect_uri",
    "response_type",
    "scope",
    "state",
];

impl Default for Personal {
    fn default() -> Self {
        Self::SignIn(false)
    }
}

impl Personal {
    pub fn is_off(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the header, parameter or variable that receives a user's API key.
    pub fn key_name(&self) -> Option<&str> {
        match self {
            Self::Header { header: name, .. }
            | Self::Query { query: name }
            | Self::Variable { env: name } => Some(name),
            Self::SignIn(_) | Self::Exchange { .. } => None,
        }
    }

    pub fn exchange(&self) -> Option<&Exchange> {
        if let Self::Exchange { exchange } = self {
            Some(exchange)
        } else {
            None
        }
    }

    /// Returns whether a user's credential takes the place of the header, parameter or variable with this name.
    pub fn replaces(&self, name: &str) -> bool {
        let mut names = ["Authorization", "Cookie"]
            .into_iter()
            .chain(self.key_name());
        !self.is_off() && names.any(|it| it.eq_ignore_ascii_case(name))
    }

    /// Returns whether users' calls include a setting. Any secret could select the shared account, so they include none.
    pub(crate) fn keeps(&self, name: &str, value: &Setting) -> bool {
        matches!(value, Setting::Text(_)) && !self.replaces(name)
    }

    pub fn validate(
        &self,
        is_process: bool,
        sign_in: Option<&SignIn>,
    ) -> Result<(), BridgeFileError> {
        let invalid = |message: &str| Err(BridgeFileError::SignIn(message.to_owned()));
        let is_variable = matches!(self, Self::Variable { .. });
        if is_process && !is_variable && !self.is_off() {
            return invalid(
                "a command receives each user's key in a variable: set `personal` to `{ env: NAME }`",
            );
        }
        if is_variable && !is_process {
            return invalid("`personal.env` applies only to a command: use `header` or `query`");
        }
        let is_valid = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
        if let Some(name) = self.key_name()
            && (name.is_empty() || !name.chars().all(is_valid))
        {
            return invalid(&format!(
                "invalid name `{name}` in `personal`: use letters, digits, `_`, `-` and `.`"
            ));
        }
        let has_client = sign_in.is_some_and(|it| it.client_id.is_some() && it.has_issuer());
        if self.exchange().is_some() && !has_client {
            return invalid(
                "token exchange needs a registered client: set `signIn.issuer` and `signIn.clientId`",
            );
        }
        Ok(())
    }
}

impl SignIn {
    /// Returns whether these settings, and not the server, select the authorization server.
    pub fn has_issuer(&self) -> bool {
        self.issuer.is_some() || self.token_url.is_some()
    }

    pub fn validate(&self) -> Result<(), BridgeFileError> {
        let invalid = |message: &str| Err(BridgeFileError::SignIn(message.to_owned()));
        if self.client_secret.is_some() && self.client_id.is_none() {
            return invalid(
                "`signIn.clientSecret` is set without a client: set `signIn.clientId` too",
            );
        }
        if self.client_secret.is_some() && !self.has_issuer() {
            return invalid(
                "the server could choose who receives `signIn.clientSecret`: set `signIn.issuer` too",
            );
        }
        if self.authorization_url.is_some() != self.token_url.is_some() {
            return invalid("set both `signIn.authorizationUrl` and `signIn.tokenUrl`, or neither");
        }
        match RESERVED_PARAMETERS
            .into_iter()
            .find(|it| self.parameters.contains_key(*it))
        {
            Some(name) => invalid(&format!(
                "`{name}` is set automatically: remove it from `signIn.parameters`"
            )),
            None => Ok(()),
        }
    }
}

impl Tools {
    pub fn personal(&self) -> &Personal {
        match self {
            Self::Http(api) => &api.server.personal,
            Self::Mcp(tools) => match &tools.server {
                McpServer::Http(remote) => &remote.personal,
                McpServer::Process(process) => &process.personal,
            },
        }
    }

    pub fn is_personal(&self) -> bool {
        !self.personal().is_off()
    }

    /// Returns the server, unless it is a process.
    pub fn remote(&self) -> Option<&Remote> {
        match self {
            Self::Http(api) => Some(&api.server),
            Self::Mcp(tools) => match &tools.server {
                McpServer::Http(remote) => Some(remote),
                McpServer::Process(_) => None,
            },
        }
    }

    /// Like [`Self::remote`].
    pub const fn remote_mut(&mut self) -> Option<&mut Remote> {
        match self {
            Self::Http(api) => Some(&mut api.server),
            Self::Mcp(tools) => match &mut tools.server {
                McpServer::Http(remote) => Some(remote),
                McpServer::Process(_) => None,
            },
        }
    }

    /// Removes the secrets with which a personal tool was imported, so that no call can use them.
    pub fn remove_shared_credential(&mut self) {
        let personal = self.personal().clone();
        if personal.is_off() {
            return;
        }
        let is_kept = |name: &String, value: &mut Setting| personal.keeps(name, value);
        let remote = match self {
            Self::Http(api) => &mut api.server,
            Self::Mcp(tools) => match &mut tools.server {
                McpServer::Http(remote) => remote,
                McpServer::Process(process) => return process.environment.retain(is_kept),
            },
        };
        remote.headers.retain(is_kept);
        remote.query.retain(is_kept);
        remote.auth = None;
        remote.stored_credential = None;
    }
}
