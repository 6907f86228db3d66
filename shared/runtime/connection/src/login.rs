//! Establishes the first connection of a client.

use async_nats::{Client, ConnectError, ConnectErrorKind, ConnectOptions, ServerAddr};

use crate::{BrokerUrl, is_jwt_credentials, url::Credentials};

/// A broker that reloads its users rejects every client that has connected but not yet sent its credentials, and `up`
/// reloads twice for each change.
const RETRIES: usize = 2;

/// Returns client options with the credentials to use. A `password`, which may be the content of a `.creds` file, takes
/// precedence over those in the URL. An empty `user` sends no password.
pub fn authenticated(
    url: &BrokerUrl,
    user: &str,
    password: &str,
) -> Result<ConnectOptions, ConnectError> {
    if is_jwt_credentials(password) {
        // The parser needs the trailing newline, which callers trim.
        return Ok(ConnectOptions::with_credentials(&format!("{password}\n"))?);
    }
    let (user, password) = match (password, url.credentials()) {
        ("", Some(Credentials::Token(token))) => {
            return Ok(ConnectOptions::with_token(token.clone()));
        }
        ("", Some(Credentials::Password { user, password })) => (user.as_str(), password.as_str()),
        _ if user.is_empty() => return Ok(ConnectOptions::new()),
        _ => (user, password),
    };
    Ok(ConnectOptions::with_user_and_password(
        user.to_owned(),
        password.to_owned(),
    ))
}

/// Connects, and retries if the broker rejects the login.
pub async fn log_in(options: ConnectOptions, url: &BrokerUrl) -> Result<Client, ConnectError> {
    let addresses = url.addresses().map(str::parse);
    let addresses: Vec<ServerAddr> = addresses.collect::<Result<_, _>>()?;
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
