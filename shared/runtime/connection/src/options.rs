//! A broker's address, and the user to connect as.

use std::path::PathBuf;

use crate::BrokerUrl;

/// The settings of one connection.
pub struct Options {
    pub url: BrokerUrl,
    pub user: Option<String>,
    /// A password, or the content of a `.creds` file.
    pub password: Option<String>,
    pub tls: BrokerTls,
    /// The name shown in the broker's monitoring.
    pub name: String,
    /// The prefix of reply subjects. The broker lets a user subscribe only to its own prefix.
    pub inbox_prefix: String,
}

/// TLS settings. All files are in PEM format. They are reloaded for each connection, so they can be rotated at any
/// time.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BrokerTls {
    /// The CA certificates used to verify the broker. Defaults to the system trust store.
    pub ca_file: Option<PathBuf>,
    /// A certificate and its key, for a broker that requires client certificates.
    pub client: Option<(PathBuf, PathBuf)>,
}

impl BrokerTls {
    /// Returns `true` if any address uses `tls://`, or if any TLS file is set.
    pub fn is_required(&self, url: &BrokerUrl) -> bool {
        url.addresses().any(|it| it.starts_with("tls://")) || *self != Self::default()
    }
}

/// Returns `true` if a password file contains a user JWT and its seed (a `.creds` file) instead of a password.
pub fn is_jwt_credentials(secret: &str) -> bool {
    secret.contains("BEGIN NATS USER JWT")
}
