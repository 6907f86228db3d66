//! Recognizes the tokens that a provider issued to MCP clients. The audience alone is not enough, because several
//! providers ignore resource indicators, so clients also request a scope.

use contracts::facts::ActorType;
use reqwest::Url;
use serde_json::Value;

use super::{Providers, claims, document::Provider};
use crate::{principals::clients::display_name, resource};

/// The claims in which providers identify the client.
const CLIENT_CLAIMS: [&str; 4] = ["client_id", "azp", "appid", "cid"];

/// Where the users of MCP clients sign in.
#[derive(Debug, Clone, Default)]
pub struct AuthorizationServers {
    pub issuers: Vec<String>,
    pub scopes: Vec<String>,
}

impl Providers {
    pub fn authorization_servers(&self) -> AuthorizationServers {
        AuthorizationServers::among(self.current().iter().map(|it| &it.provider))
    }
}

impl AuthorizationServers {
    /// Returns the providers that have users. Clients request one set of scopes and choose the first issuer, so the
    /// scopes are those of the first.
    pub fn among<'a>(all: impl Iterator<Item = &'a Provider> + Clone) -> Self {
        let providers = all.filter(|provider| {
            let mut kinds = provider
                .kind
                .constant
                .iter()
                .chain(provider.kind.values.values());
            kinds.any(|kind| *kind == ActorType::User)
        });
        let first = providers.clone().take(1);
        let scopes = first.flat_map(|it| [&it.mcp.scope].into_iter().chain(&it.mcp.extra_scopes));
        Self {
            scopes: scopes.cloned().collect(),
            issuers: providers.map(|it| it.issuer.clone()).collect(),
        }
    }
}

/// Returns the client's name if the token was issued to an MCP client.
pub(super) fn client(provider: &Provider, claims: &Value) -> Option<String> {
    if !has_audience(provider, claims) && !has_scope(provider, claims) {
        return None;
    }
    let name = CLIENT_CLAIMS.iter().find_map(|it| claims.get(it)?.as_str());
    Some(display_name(name.unwrap_or_default()))
}

/// Returns whether the token is intended for one of this control plane's MCP endpoints.
pub(super) fn has_audience(provider: &Provider, claims: &Value) -> bool {
    let mut endpoints = provider.audiences.iter().filter(|it| is_endpoint(it));
    endpoints.any(|endpoint| {
        claims::any_audience(claims, |it| resource::path_below(endpoint, it).is_some())
    })
}

fn is_endpoint(audience: &str) -> bool {
    Url::parse(audience).is_ok_and(|url| {
        let mut last_segments = url.path().trim_end_matches('/').rsplit('/').take(2);
        matches!(url.scheme(), "http" | "https") && last_segments.any(|it| it == "mcp")
    })
}

fn has_scope(provider: &Provider, claims: &Value) -> bool {
    let scope = provider.mcp.scope.as_str();
    // For the scope `api://example/mcp`, Entra ID writes `mcp`.
    let short = scope.rsplit_once('/').map_or(scope, |(_, name)| name);
    let granted = ["scope", "scp"].map(|name| claims::names(claims.get(name)));
    granted
        .iter()
        .flatten()
        .any(|it| [scope, short].contains(it))
}
