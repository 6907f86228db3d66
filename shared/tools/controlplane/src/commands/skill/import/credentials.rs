//! The options of `skill import` that specify how to connect and authenticate to a server.

use std::{
    collections::BTreeMap,
    path::{self, Path, PathBuf},
};

use bridge::{
    file::{Personal, Tls, Tools},
    proposal::{Access, OAuthClient},
};

#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Args {
    /// Sign in with a browser
    #[arg(long, conflicts_with_all = ["token_file", "refresh_token_file"])]
    pub sign_in: bool,
    /// Use each user's account: `oauth` (default), `header:NAME`, `query:NAME`, `env:NAME` or `off`
    #[arg(long, value_name = "KIND", num_args = 0..=1, require_equals = true, default_missing_value = "oauth", value_parser = parse_personal)]
    personal: Option<Personal>,
    /// A file with the server's token or API key, sent as the document specifies [default: as a
    /// bearer token]
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Send a file's contents as a header; may be repeated
    #[arg(long, value_name = "NAME=FILE", value_parser = parse_assignment)]
    secret_header: Vec<(String, String)>,
    /// Send a file's contents as a query parameter; may be repeated
    #[arg(long, value_name = "NAME=FILE", value_parser = parse_assignment)]
    secret_query: Vec<(String, String)>,
    /// Obtain access tokens with this OAuth client
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// A file with the OAuth client's secret
    #[arg(long, value_name = "FILE", requires = "client_id")]
    client_secret_file: Option<PathBuf>,
    /// A file with an OAuth refresh token [default: use the client credentials grant]
    #[arg(long, value_name = "FILE", requires = "client_id")]
    refresh_token_file: Option<PathBuf>,
    /// The OAuth token endpoint [default: from the document]
    #[arg(long, value_name = "URL", requires = "client_id")]
    token_url: Option<String>,
    /// An OAuth scope to request; may be repeated [default: the required scopes]
    #[arg(long, value_name = "SCOPE", requires = "client_id")]
    scope: Vec<String>,
    /// The server's CA certificate (PEM)
    #[arg(long, value_name = "FILE")]
    server_ca_file: Option<PathBuf>,
    /// A client certificate (PEM)
    #[arg(long, value_name = "FILE", requires = "client_key_file")]
    client_cert_file: Option<PathBuf>,
    /// That certificate's private key (PEM)
    #[arg(long, value_name = "FILE", requires = "client_cert_file")]
    client_key_file: Option<PathBuf>,
    /// Allow a private address, such as 127.0.0.1
    #[arg(long)]
    private: bool,
}

impl Args {
    /// Returns the access settings, including the secrets for named security schemes. A personal tool stays personal
    /// unless the options change that.
    pub fn access(&self, credentials: &[(String, String)], previous: Option<&Tools>) -> Access {
        let file = |file: &Option<PathBuf>| file.as_deref().map(absolute);
        let personal = self.personal.as_ref().or(previous.map(Tools::personal));
        let was_signed_in = previous
            .and_then(Tools::remote)
            .is_some_and(|it| it.stored_credential.is_some());
        let has_other_grant = self.token_file.is_some()
            || self.token_url.is_some()
            || self.refresh_token_file.is_some();
        Access {
            token_file: file(&self.token_file),
            credentials: files(credentials),
            headers: files(&self.secret_header),
            query: files(&self.secret_query),
            oauth: self.client_id.clone().map(|id| OAuthClient {
                id,
                secret_file: file(&self.client_secret_file),
                refresh_token_file: file(&self.refresh_token_file),
                token_url: self.token_url.clone(),
                scopes: self.scope.clone(),
            }),
            signs_in: self.sign_in || (was_signed_in && !has_other_grant),
            personal: personal.cloned().unwrap_or_default(),
            tls: Tls {
                ca_file: file(&self.server_ca_file),
                certificate_file: file(&self.client_cert_file),
                key_file: file(&self.client_key_file),
            },
            allow_private: self.private,
        }
    }
}

fn parse_personal(text: &str) -> Result<Personal, String> {
    let (kind, name) = text.split_once(':').unwrap_or((text, ""));
    let name = name.to_owned();
    match (kind, name.is_empty()) {
        ("oauth", true) => Ok(Personal::SignIn(true)),
        ("off", true) => Ok(Personal::SignIn(false)),
        ("header", false) => Ok(Personal::Header {
            header: name,
            prefix: None,
        }),
        ("query", false) => Ok(Personal::Query { query: name }),
        ("env", false) => Ok(Personal::Variable { env: name }),
        _ => Err("expected `oauth`, `header:NAME`, `query:NAME`, `env:NAME` or `off`".to_owned()),
    }
}

/// Parses `NAME=VALUE`.
pub fn parse_assignment(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        Some(_) | None => Err("expected the format `NAME=VALUE`".to_owned()),
    }
}

fn files(assignments: &[(String, String)]) -> BTreeMap<String, PathBuf> {
    let entry = |(name, file): &(String, String)| (name.clone(), absolute(Path::new(file)));
    assignments.iter().map(entry).collect()
}

/// Makes a path absolute, because the bridge may run in another directory. Does not resolve symbolic links, because
/// Kubernetes rotates a secret by changing one.
fn absolute(file: &Path) -> PathBuf {
    path::absolute(file).unwrap_or_else(|_| file.to_owned())
}
