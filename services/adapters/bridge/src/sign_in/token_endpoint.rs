//! Where and how a client requests tokens.

use serde::{Deserialize, Serialize};

use super::discovery::{Client, Provider};

/// It is stored with the grant, so that a server cannot redirect a refresh token by changing its metadata.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TokenEndpoint {
    pub url: String,
    pub revocation_url: Option<String>,
    pub resource: Option<String>,
    pub client: Client,
    /// Whether the client's secret is sent in the body, and not with HTTP Basic.
    pub has_secret_in_body: bool,
}

impl TokenEndpoint {
    pub fn new(provider: &Provider, client: Client) -> Self {
        let methods = provider.field("token_endpoint_auth_methods_supported");
        Self {
            url: provider.metadata.token_endpoint.clone(),
            revocation_url: provider
                .field("revocation_endpoint")
                .as_str()
                .map(str::to_owned),
            resource: provider.resource.clone(),
            client,
            has_secret_in_body: methods
                .as_array()
                .is_some_and(|all| all.iter().all(|it| it != "client_secret_basic")),
        }
    }
}
