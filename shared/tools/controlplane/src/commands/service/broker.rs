//! The broker options of the gateway and the runner, with the variables that the other services read.

use std::path::PathBuf;

use client::context::{BrokerUrl, NatsTls};
use contracts::ids::WorkspaceId;
use edge::config::names;
use local::worker_login::WorkerLogin;

#[derive(Debug, clap::Args)]
pub struct BrokerArgs {
    /// File that contains the user's password or NATS JWT credentials (`.creds`)
    #[arg(long = "nats-password-file", value_name = "FILE", env = names::NATS_PASSWORD_FILE, hide_env_values = true)]
    password_file: Option<PathBuf>,
    /// CA certificates used to verify the broker; defaults to the system's trusted CAs
    #[arg(long, value_name = "FILE", env = names::NATS_CA_FILE, hide_env_values = true)]
    nats_ca: Option<PathBuf>,
    /// Client certificate, if the broker requires one
    #[arg(long, value_name = "FILE", requires = "nats_key", env = names::NATS_CERT_FILE, hide_env_values = true)]
    nats_cert: Option<PathBuf>,
    /// Private key of the client certificate
    #[arg(long, value_name = "FILE", requires = "nats_cert", env = names::NATS_KEY_FILE, hide_env_values = true)]
    nats_key: Option<PathBuf>,
}

impl BrokerArgs {
    pub fn login(&self, url: BrokerUrl, user: String, workspace: WorkspaceId) -> WorkerLogin {
        WorkerLogin {
            url,
            user,
            password_file: self.password_file.clone(),
            tls: NatsTls {
                ca_file: self.nats_ca.clone(),
                cert_file: self.nats_cert.clone(),
                key_file: self.nats_key.clone(),
            },
            workspace,
        }
    }
}
