//! Signs in to a control plane with a token, for `login` and `hook enroll`.

use std::{
    fs,
    io::{IsTerminal as _, Read as _, stdin},
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::{
    api::{Api, CurrentPrincipal},
    context::{Context, Identity, absolute},
    failure::Failure,
};
use contracts::ids::WorkspaceId;

/// The name of the only identity in a context created by `login`.
const IDENTITY_NAME: &str = "me";

/// The token and the certificates for the control plane at `--url`.
#[derive(Debug, clap::Args)]
#[expect(
    clippy::struct_field_names,
    reason = "the fields are named after their flags"
)]
pub struct Access {
    /// File that contains the token or invitation; if omitted, it is read from standard input
    #[arg(long, value_name = "FILE", requires = "url")]
    token_file: Option<PathBuf>,
    /// CA certificates (PEM) used to verify the server; defaults to the system's trusted CAs
    #[arg(long, value_name = "FILE", requires = "url")]
    ca_file: Option<PathBuf>,
    /// Client certificate (PEM), for an ingress that requires one
    #[arg(long, value_name = "FILE", requires = "url")]
    cert_file: Option<PathBuf>,
    /// Private key of the client certificate, if it is in a separate file
    #[arg(long, value_name = "FILE", requires = "cert_file")]
    key_file: Option<PathBuf>,
}

impl Access {
    /// Returns a context with the token as its only identity, and the token's principal.
    pub async fn log_in(&self, url: &str) -> Result<(Context, CurrentPrincipal), Failure> {
        if !url.starts_with("http://") && !url.starts_with("https://") {
            let problem =
                "the URL must start with `https://`, or `http://` for a local control plane";
            return Err(Failure::Usage(format!("`{url}`: {problem}")));
        }
        let token = read_token(self.token_file.as_deref())?;
        let mut context = Context {
            url: url.trim_end_matches('/').to_owned(),
            queries_url: None,
            nats_url: client::context::BrokerUrl::default(),
            ca_file: absolute(self.ca_file.as_deref())?,
            cert_file: absolute(self.cert_file.as_deref())?,
            key_file: absolute(self.key_file.as_deref())?,
            nats_tls: client::context::NatsTls::default(),
            // A placeholder until the response below provides the workspace.
            workspace: WorkspaceId::global(),
            streams: 1,
            identities: [].into(),
            reader: None,
            worker: None,
            checkpoint_key: None,
            keys: None,
        };
        let token = Api::token_client(&context, &token)?
            .accept_invitation()
            .await?;
        let me = Api::token_client(&context, &token)?
            .current_principal()
            .await?;
        context.workspace = me.workspace.clone();
        let identity = Identity {
            id: me.id.clone(),
            token,
            broker: None,
        };
        context
            .identities
            .insert(IDENTITY_NAME.to_owned(), identity);
        Ok((context, me))
    }
}

/// Reads the token from a file or standard input. The token is not accepted as an argument, because every user on
/// the machine can see command lines.
fn read_token(file: Option<&Path>) -> Result<String, Failure> {
    let text = if let Some(file) = file {
        fs::read_to_string(file)
            .map_err(|error| Failure::Usage(format!("cannot read `{}`: {error}", file.display())))?
    } else if stdin().is_terminal() {
        eprint!("paste the token or invitation, then press Enter: ");
        let mut line = String::new();
        stdin()
            .read_line(&mut line)
            .context("cannot read the token from the terminal")?;
        line
    } else {
        let mut text = String::new();
        stdin()
            .take(64 * 1024)
            .read_to_string(&mut text)
            .context("cannot read the token from standard input")?;
        text
    };
    let token = text.trim().to_owned();
    if token.is_empty() {
        return Err(Failure::Usage("the token is empty".to_owned()));
    }
    Ok(token)
}
