//! The services behind the gateway.

use std::{net::SocketAddr, time::Duration};

use client::{
    api::{self, TokenClient},
    failure::Failure,
};

/// How long to wait for a service's response headers. Even the slowest command responds after 10 s, by reporting
/// that it is still pending.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_mins(1);

/// The addresses of the services behind the gateway.
#[derive(Clone)]
pub struct Upstreams {
    pub intake: SocketAddr,
    pub projector: SocketAddr,
}

impl Upstreams {
    /// Returns a client that calls the services directly.
    pub fn token_client(&self) -> Result<TokenClient, Failure> {
        let [commands, queries] = [self.intake, self.projector].map(|it| format!("http://{it}"));
        Ok(TokenClient::new(api::client()?, commands, queries))
    }
}
