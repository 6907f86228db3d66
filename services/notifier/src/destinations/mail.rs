//! A mail destination: its server, credentials and recipients.

use std::path::{Path, PathBuf};

use lettre::message::Mailbox;
use outbound::{
    Options, Tls,
    address::{PrivateAddressError, is_private_literal},
    secret,
};
use outbound_auth::{
    Secrets,
    oauth::{OAuth, TokenProvider},
};
use reqwest::{Client, Url};
use schemars::JsonSchema;
use serde::Deserialize;

/// Email delivery over SMTP.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(inline)]
pub struct Settings {
    /// `smtps://<host>` for implicit TLS, or `smtp://<host>` for STARTTLS. Both accept a port.
    server: String,
    #[serde(default)]
    user: Option<String>,
    /// A file that contains the user's password.
    #[serde(default)]
    password_file: Option<PathBuf>,
    /// A file that contains an OAuth access token for XOAUTH2. Another program must refresh the token.
    #[serde(default)]
    token_file: Option<PathBuf>,
    /// An OAuth client that obtains access tokens for XOAUTH2.
    #[serde(default)]
    oauth: Option<Box<OAuth>>,
    /// The certificate authorities to trust instead of the system's (PEM).
    #[serde(default)]
    ca_file: Option<PathBuf>,
    /// The host name to send in `EHLO`. The default is the domain of `from`.
    #[serde(default)]
    helo_name: Option<String>,
    from: String,
    #[schemars(length(min = 1, max = 50))]
    to: Vec<String>,
    /// Whether to allow private network addresses and unencrypted connections.
    #[serde(default)]
    private: bool,
}

pub struct Mail {
    pub host: String,
    pub port: u16,
    pub encryption: Encryption,
    pub tls: Tls,
    pub helo_name: String,
    /// The user name, and the source of its secret.
    pub credentials: Option<(String, Authentication)>,
    pub from: Mailbox,
    pub to: Vec<Mailbox>,
    pub private: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encryption {
    Implicit,
    StartTls,
    /// STARTTLS if the server offers it. Allowed only on a private network.
    IfOffered,
}

pub enum Authentication {
    Password(PathBuf),
    TokenFile(PathBuf),
    OAuth(TokenProvider, Client),
}

impl Mail {
    /// Validates the settings, and checks that their files are readable. Paths are relative to `folder`.
    pub(super) fn new(settings: Settings, folder: &Path) -> Result<Self, String> {
        let private = settings.private;
        let (host, port, encryption) = server(&settings.server, private)?;
        let readable = |file: PathBuf| {
            let file = folder.join(file);
            secret::read(&file)
                .map(|_| file)
                .map_err(|error| error.to_string())
        };
        let credentials = match (
            settings.user,
            settings.password_file,
            settings.token_file,
            settings.oauth,
        ) {
            (None, None, None, None) => None,
            (Some(user), Some(file), None, None) => {
                Some((user, Authentication::Password(readable(file)?)))
            }
            (Some(user), None, Some(file), None) => {
                Some((user, Authentication::TokenFile(readable(file)?)))
            }
            (Some(user), None, None, Some(client)) => {
                Some((user, oauth(*client, folder, private)?))
            }
            _ => {
                return Err("set `user` together with exactly one of `passwordFile`, `tokenFile` and `oauth`".to_owned());
            }
        };
        let tls = Tls {
            ca_file: settings.ca_file.map(|file| folder.join(file)),
            ..Tls::default()
        };
        tls.authorities_pem().map_err(|error| error.to_string())?;
        let mailbox = |text: &String| {
            let parsed = text.parse::<Mailbox>();
            parsed.map_err(|error| format!("invalid mail address `{text}`: {error}"))
        };
        if settings.to.is_empty() {
            return Err("`to` is empty: add a recipient".to_owned());
        }
        let from = mailbox(&settings.from)?;
        let helo_name = settings
            .helo_name
            .unwrap_or_else(|| from.email.domain().to_owned());
        if helo_name.is_empty() || helo_name.contains(|c: char| c.is_whitespace() || c.is_control())
        {
            return Err(format!("invalid `heloName` {helo_name:?}: use a host name"));
        }
        Ok(Self {
            host,
            port,
            encryption,
            tls,
            helo_name,
            credentials,
            from,
            to: settings.to.iter().map(mailbox).collect::<Result<_, _>>()?,
            private,
        })
    }
}

fn oauth(mut settings: OAuth, folder: &Path, private: bool) -> Result<Authentication, String> {
    settings.resolve_paths(folder);
    let in_token_url = |reason: String| format!("`oauth.tokenUrl`: {reason}");
    let url = super::parse_webhook_url(&settings.token_url, private).map_err(in_token_url)?;
    let options = Options {
        allow_private: private,
        ..Options::default()
    };
    let client = options
        .client(&url)
        .map_err(|error| in_token_url(error.to_string()))?;
    let tokens = TokenProvider::new(settings, url, Secrets::default());
    Ok(Authentication::OAuth(
        tokens.map_err(|error| error.to_string())?,
        client,
    ))
}

fn server(text: &str, private: bool) -> Result<(String, u16, Encryption), String> {
    let invalid =
        || format!("invalid mail server `{text}`: use `smtps://<host>` or `smtp://<host>`");
    let url = Url::parse(text).map_err(|_| invalid())?;
    let (port, encryption) = match url.scheme() {
        "smtps" => (465, Encryption::Implicit),
        "smtp" if private => (587, Encryption::IfOffered),
        "smtp" => (587, Encryption::StartTls),
        _ => return Err(invalid()),
    };
    let host = url
        .host_str()
        .filter(|host| !host.is_empty())
        .ok_or_else(invalid)?;
    if !private && is_private_literal(host) {
        return Err(PrivateAddressError.to_string());
    }
    Ok((host.to_owned(), url.port().unwrap_or(port), encryption))
}
