//! Address and TLS options of commands that listen on a port.

use std::{net::SocketAddr, path::PathBuf, sync::Arc};

use client::failure::Failure;
use edge::{
    config::names,
    http::tls::{self, Tls},
};
use journal::format_error_chain;

/// TLS options for client connections. Connections between local processes are not encrypted.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct TlsArgs {
    /// Certificate chain (PEM); if set, only HTTPS is served
    #[arg(
        long,
        value_name = "FILE",
        requires = "tls_key",
        env = names::TLS_CERT_FILE,
        hide_env_values = true
    )]
    pub tls_cert: Option<PathBuf>,
    /// Private key of the certificate
    #[arg(
        long,
        value_name = "FILE",
        requires = "tls_cert",
        env = names::TLS_KEY_FILE,
        hide_env_values = true
    )]
    pub tls_key: Option<PathBuf>,
    /// Allow unencrypted connections from other machines, for when another layer provides encryption
    #[arg(long, value_name = "allow", value_parser = ["allow"], env = names::PLAINTEXT, hide_env_values = true)]
    pub plaintext: Option<String>,
}

impl TlsArgs {
    pub fn load(&self, listen: Option<SocketAddr>) -> Result<Option<Arc<Tls>>, Failure> {
        if let Some(cert) = &self.tls_cert
            && let Some(key) = &self.tls_key
        {
            let files = tls::Files {
                cert: cert.clone(),
                key: key.clone(),
                client_ca: None,
            };
            let tls =
                Tls::load(files).map_err(|error| Failure::Usage(format_error_chain(&error)))?;
            return Ok(Some(Arc::new(tls)));
        }
        match listen {
            Some(listen) if !listen.ip().is_loopback() && self.plaintext.is_none() => {
                Err(Failure::Usage(format!(
                    "tokens sent to {listen} would be unencrypted: specify `--tls-cert` and `--tls-key`, or \
                     `--plaintext allow` if another layer provides encryption"
                )))
            }
            Some(_) | None => Ok(None),
        }
    }
}

/// Parses a socket address, or a port on the loopback interface.
pub fn parse_listen_address(text: &str) -> Result<SocketAddr, String> {
    if let Ok(port) = text.parse::<u16>() {
        return Ok(SocketAddr::from(([127, 0, 0, 1], port)));
    }
    text.parse()
        .map_err(|_| "use an address such as `127.0.0.1:8080`, or a port".to_owned())
}
