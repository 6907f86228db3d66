//! Establishes the first connection of a client.

use async_nats::{Client, ConnectError, ConnectErrorKind, ConnectOptions, ToServerAddrs};

/// A broker that reloads its users rejects every client that has connected but not yet sent its credentials, and `up`
/// reloads twice for each change.
const RETRIES: usize = 2;

/// Connects, and retries if the broker rejects the login.
pub async fn log_in(
    options: ConnectOptions,
    addresses: impl ToServerAddrs + Clone,
) -> Result<Client, ConnectError> {
    let mut retries = 0;
    loop {
        match options.clone().connect(addresses.clone()).await {
            Err(error)
                if error.kind() == ConnectErrorKind::AuthorizationViolation
                    && retries < RETRIES =>
            {
                retries += 1;
            }
            result => return result,
        }
    }
}
