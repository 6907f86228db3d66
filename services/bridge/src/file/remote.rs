//! Server addresses and credentials in a bridge file.

use std::{collections::BTreeMap, path::Path};

use outbound::{Tls, oauth::OAuth, secret::Setting};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::is_false;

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
    #[serde(default, skip_serializing_if = "Tls::is_default")]
    pub tls: Tls,
    /// Whether the server and its token endpoint may have private addresses, such as `10.0.0.7`.
    #[serde(default, skip_serializing_if = "is_false")]
    pub private: bool,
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
        self.tls.resolve_paths(directory);
    }
}
