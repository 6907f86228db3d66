//! Server addresses and credentials in a bridge file.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use outbound::{Tls, proxy::Proxies, secret::Setting};
use outbound_auth::oauth::OAuth;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{HeldSecret, Personal, Root, SignIn, is_false};

/// An HTTP server and the credentials for it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Remote {
    pub url: String,
    /// Headers to add to every request.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, Setting>,
    /// Query parameters to add to every request, such as an API key.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub query: BTreeMap<String, Setting>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth: Option<Auth>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sign_in: Option<SignIn>,
    /// The name under which the import saved its sign-in in the credential store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored_credential: Option<String>,
    /// Calls use each user's own account. The other credentials then only list the tools.
    #[serde(default, skip_serializing_if = "Personal::is_off")]
    pub personal: Personal,
    #[serde(default, skip_serializing_if = "Tls::is_default")]
    pub tls: Tls,
    /// Whether the server and its token endpoint may have private addresses, such as `10.0.0.7`.
    #[serde(default, skip_serializing_if = "is_false")]
    pub private: bool,
    /// The secrets inside `url`, which are masked in results. No file can specify them.
    #[serde(skip)]
    #[schemars(skip)]
    pub embedded_secrets: Vec<HeldSecret>,
    /// No file can specify these two.
    #[serde(skip)]
    #[schemars(skip)]
    pub roots: Vec<Root>,
    #[serde(skip)]
    #[schemars(skip)]
    pub route: Route,
}

/// How an MCP client would reach a server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Route {
    pub follows_redirects: bool,
    /// These replace this process's proxies.
    pub proxies: Option<Proxies>,
    pub extra_ca_file: Option<PathBuf>,
}

/// The source of the `Authorization` header.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Auth {
    Basic(Basic),
    OAuth(OAuth),
}

/// HTTP Basic authentication.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Basic {
    /// The user name. If `password` is omitted, the value is either `user:password` or an API key, which is sent
    /// with an empty password.
    pub username: Setting,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<Setting>,
}

impl Remote {
    /// Returns whether `auth` or `headers` provides the `Authorization` header.
    pub fn has_authorization(&self) -> bool {
        self.auth.is_some()
            || self
                .headers
                .keys()
                .any(|it| it.eq_ignore_ascii_case("authorization"))
    }

    /// Returns whether a 401 calls for a sign-in, and not for the correction of a configured secret.
    pub fn may_sign_in(&self) -> bool {
        let mut settings = self.headers.values().chain(self.query.values());
        let has_secret = settings.any(|it| !matches!(it, Setting::Text(_)));
        !self.has_authorization() && (self.sign_in.is_some() || !has_secret)
    }

    /// Resolves the relative paths of secrets and certificates against `directory`.
    pub fn resolve_paths(&mut self, directory: &Path) {
        for setting in self.headers.values_mut().chain(self.query.values_mut()) {
            setting.resolve_path(directory);
        }
        match &mut self.auth {
            Some(Auth::Basic(Basic { username, password })) => {
                for setting in password.iter_mut().chain([username]) {
                    setting.resolve_path(directory);
                }
            }
            Some(Auth::OAuth(oauth)) => oauth.resolve_paths(directory),
            None => {}
        }
        if let Some(secret) = self
            .sign_in
            .as_mut()
            .and_then(|it| it.client_secret.as_mut())
        {
            secret.resolve_path(directory);
        }
        self.tls.resolve_paths(directory);
    }
}
