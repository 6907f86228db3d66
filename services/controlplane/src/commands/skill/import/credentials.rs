//! The options of `skill import` that specify how to connect and authenticate to a server.

use std::{
    collections::BTreeMap,
    path::{self, Path, PathBuf},
};

use bridge::{
    file::Tls,
    proposal::{Access, OAuthClient},
};

#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Args {
    /// A file with the server's token or API key, sent as the document specifies [default: as a
    /// bearer token]
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Send the contents of a file as a header; may be repeated
    #[arg(long, value_name = "NAME=FILE", value_parser = parse_assignment)]
    secret_header: Vec<(String, String)>,
    /// Send the contents of a file as a query parameter; may be repeated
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
    /// An OAuth scope to request; may be repeated [default: the scopes that the operations require]
    #[arg(long, value_name = "SCOPE", requires = "client_id")]
    scope: Vec<String>,
    /// A PEM file with the CA that issued the server's certificate
    #[arg(long, value_name = "FILE")]
    server_ca_file: Option<PathBuf>,
    /// A PEM file with a client certificate for the server
    #[arg(long, value_name = "FILE", requires = "client_key_file")]
    client_cert_file: Option<PathBuf>,
    /// A PEM file with the private key of that certificate
    #[arg(long, value_name = "FILE", requires = "client_cert_file")]
    client_key_file: Option<PathBuf>,
    /// Allow a private address, such as 127.0.0.1
    #[arg(long)]
    private: bool,
}

impl Args {
    /// Returns the access settings, including the secrets for named security schemes.
    pub fn access(&self, credentials: &[(String, String)]) -> Access {
        let file = |file: &Option<PathBuf>| file.as_deref().map(absolute);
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
            tls: Tls {
                ca_file: file(&self.server_ca_file),
                certificate_file: file(&self.client_cert_file),
                key_file: file(&self.client_key_file),
            },
            allow_private: self.private,
        }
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
