//! Validation of the connection URL. Errors never quote the URL, because any part of a malformed one can be part
//! of the password.

use sqlx::{ConnectOptions as _, postgres::PgConnectOptions};

/// The accepted query parameters. The driver would log any other parameter together with its value.
const PARAMETERS: [&str; 11] = [
    "sslmode",
    "sslrootcert",
    "sslcert",
    "sslkey",
    "host",
    "port",
    "dbname",
    "user",
    "password",
    "application_name",
    "options",
];

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidUrl {
    #[error(
        "invalid URL: use the form `postgres://USER:PASSWORD@HOST:5432/DATABASE?sslmode=verify-full`, and \
         percent-encode `/`, `?`, `#` and `@` in the password"
    )]
    Malformed,
    #[error("the URL has an unsupported parameter: use only {}", PARAMETERS.join(", "))]
    Parameter,
}

pub fn parse(url: &str) -> Result<PgConnectOptions, InvalidUrl> {
    let Some(("postgres" | "postgresql", rest)) = url.split_once("://") else {
        return Err(InvalidUrl::Malformed);
    };
    // An unescaped delimiter in the password would turn the rest of the password into a host or database name,
    // which error messages contain.
    let after_host = rest.split_once(['/', '?']).map_or("", |(_, after)| after);
    if rest.contains('#') || after_host.contains('@') {
        return Err(InvalidUrl::Malformed);
    }
    let query = rest.split_once('?').map_or("", |(_, query)| query);
    let is_known = |pair: &str| {
        let name = pair.split_once('=').map_or(pair, |(name, _)| name);
        PARAMETERS.contains(&name)
    };
    if !query.split_terminator('&').all(is_known) {
        return Err(InvalidUrl::Parameter);
    }
    let mut options: PgConnectOptions = url.parse().map_err(|_| InvalidUrl::Malformed)?;
    if options.get_application_name().is_none() {
        options = options.application_name("control-plane-projector");
    }
    Ok(options.disable_statement_logging())
}

/// Identifies the database for logs, without credentials.
pub fn describe(options: &PgConnectOptions) -> String {
    let host = match options.get_socket() {
        Some(directory) => directory.display().to_string(),
        None => options.get_host().to_owned(),
    };
    let database = options.get_database().unwrap_or(options.get_username());
    format!("{host}:{}/{database}", options.get_port())
}
