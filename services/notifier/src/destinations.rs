//! The operator's file of destinations: the only places that the notifier connects to.
//!
//! The file is read again after a change. Secrets are in files of their own, which are read for each
//! message, so a new secret counts at once.

use std::{
    collections::BTreeMap,
    fs, io,
    net::IpAddr,
    path::{Path, PathBuf},
    sync::Arc,
};

use contracts::{ids::DestinationName, notice::DestinationKind};
use edge::watched::Watched;
use lettre::message::Mailbox;
use reqwest::Url;
use schemars::JsonSchema;
use serde::Deserialize;

use outbound::address::{self, Private};

use crate::send::{SendError, webhook};

/// The file, as it is written.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("$id" = "urn:control-plane:configuration:notices"))]
pub struct Document {
    /// Each has the name that the rules of workspaces use.
    destinations: BTreeMap<DestinationName, Written>,
}

/// One destination. Files are found from the folder of this file.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(
    tag = "kind",
    rename_all = "snake_case",
    rename_all_fields = "camelCase",
    deny_unknown_fields
)]
enum Written {
    /// Signed requests, by the rules of Standard Webhooks.
    Webhook {
        url: String,
        /// A file with the secret, `whsec_` and base64. With two lines, both sign, so that a receiver can
        /// change from one to the other.
        secret_file: PathBuf,
        /// Whether it may be in a private network, and without encryption.
        #[serde(default)]
        private: bool,
    },
    /// An incoming webhook of Slack, or of what understands the same.
    Slack {
        /// A file with its address, which is a secret.
        url_file: PathBuf,
        /// Whether it may be in a private network, and without encryption.
        #[serde(default)]
        private: bool,
    },
    Mail {
        /// `smtps://<host>` is encrypted from the start, `smtp://<host>` before the mail; both may name a
        /// port.
        server: String,
        #[serde(default)]
        user: Option<String>,
        /// A file with the password of that user.
        #[serde(default)]
        password_file: Option<PathBuf>,
        from: String,
        #[schemars(length(min = 1, max = 50))]
        to: Vec<String>,
        /// Whether the server may be in a private network, and without encryption.
        #[serde(default)]
        private: bool,
    },
}

/// A destination that is ready to be used.
pub struct Known {
    pub target: Target,
    /// Absent if no HTTP is spoken there.
    client: Option<reqwest::Client>,
}

pub enum Target {
    Webhook(Webhook),
    Slack(Slack),
    Mail(Mail),
}

pub struct Webhook {
    pub url: Url,
    pub secret_file: PathBuf,
    pub private: bool,
}

pub struct Slack {
    pub url_file: PathBuf,
    pub private: bool,
}

pub struct Mail {
    pub host: String,
    pub port: u16,
    pub encryption: Encryption,
    pub credentials: Option<(String, PathBuf)>,
    pub from: Mailbox,
    pub to: Vec<Mailbox>,
    pub private: bool,
}

/// When a connection for mail is encrypted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encryption {
    FromTheStart,
    BeforeTheMail,
    /// Only in a private network.
    IfOffered,
}

type All = BTreeMap<DestinationName, Arc<Known>>;

pub struct Destinations {
    file: Option<PathBuf>,
    all: Watched<All>,
}

#[derive(Debug, thiserror::Error)]
pub enum InvalidFile {
    #[error("cannot read the destinations in `{path}`")]
    Unreadable { path: String, source: io::Error },
    #[error("`{path}` holds no destinations, at `{at}`")]
    Malformed {
        path: String,
        at: String,
        source: serde_json::Error,
    },
    #[error("destination `{name}` in `{path}`: {reason}")]
    Faulty {
        path: String,
        name: DestinationName,
        reason: String,
    },
}

impl Destinations {
    /// Reads the file. Without one, there is no destination.
    pub fn open(file: Option<&Path>) -> Result<Self, InvalidFile> {
        let all = match file {
            Some(path) => {
                let paths = vec![path.to_owned()];
                Watched::load("the destinations of notices are", paths, || read(path))?
            }
            None => Watched::fixed(All::new()),
        };
        Ok(Self {
            file: file.map(Path::to_owned),
            all,
        })
    }

    pub fn current(&self) -> Arc<All> {
        let file = self.file.as_deref();
        self.all
            .current(|_| file.map_or_else(|| Ok(All::new()), read))
    }
}

impl Known {
    pub fn kind(&self) -> DestinationKind {
        match self.target {
            Target::Webhook(_) => DestinationKind::Webhook,
            Target::Slack(_) => DestinationKind::Slack,
            Target::Mail(_) => DestinationKind::Mail,
        }
    }

    pub(crate) fn client(&self) -> Result<&reqwest::Client, SendError> {
        let client = self.client.as_ref();
        client.ok_or_else(|| SendError::Settings("it has no HTTP client".into()))
    }
}

/// Reads a secret from its file.
pub fn read_secret(file: &Path) -> Result<String, SendError> {
    let text = fs::read_to_string(file).map_err(|error| SendError::Settings(error.into()))?;
    Ok(text.trim_end().to_owned())
}

fn read(path: &Path) -> Result<All, InvalidFile> {
    let shown = || path.display().to_string();
    let text = fs::read_to_string(path).map_err(|source| InvalidFile::Unreadable {
        path: shown(),
        source,
    })?;
    let mut json = serde_json::Deserializer::from_str(&text);
    let document: Document =
        serde_path_to_error::deserialize(&mut json).map_err(|error| InvalidFile::Malformed {
            path: shown(),
            at: error.path().to_string(),
            source: error.into_inner(),
        })?;
    let folder = path.parent().unwrap_or(Path::new("."));
    let destinations = document.destinations.into_iter();
    destinations
        .map(|(name, written)| match known(written, folder) {
            Ok(known) => Ok((name, Arc::new(known))),
            Err(reason) => Err(InvalidFile::Faulty {
                path: shown(),
                name,
                reason,
            }),
        })
        .collect()
}

/// Checks a destination, and that its secrets can be read.
fn known(written: Written, folder: &Path) -> Result<Known, String> {
    let secret = |file: &Path| {
        let file = folder.join(file);
        let read = fs::read_to_string(&file);
        let text = read.map_err(|error| format!("cannot read `{}`: {error}", file.display()))?;
        Ok::<_, String>((file, text))
    };
    match written {
        Written::Webhook {
            url,
            secret_file,
            private,
        } => {
            let url = checked(&url, private)?;
            let (secret_file, text) = secret(&secret_file)?;
            webhook::keys(&text).map_err(|error| error.to_string())?;
            Ok(Known {
                client: Some(client(&url, private)?),
                target: Target::Webhook(Webhook {
                    url,
                    secret_file,
                    private,
                }),
            })
        }
        Written::Slack { url_file, private } => {
            let (url_file, text) = secret(&url_file)?;
            let url = checked(text.trim(), private)?;
            Ok(Known {
                client: Some(client(&url, private)?),
                target: Target::Slack(Slack { url_file, private }),
            })
        }
        Written::Mail {
            server,
            user,
            password_file,
            from,
            to,
            private,
        } => {
            let mailbox = |text: &str| {
                let parsed = text.parse::<Mailbox>();
                parsed.map_err(|error| format!("`{text}` is no address for mail: {error}"))
            };
            let (host, port, encryption) = mail_server(&server, private)?;
            let credentials = match (user, password_file) {
                (Some(user), Some(file)) => Some((user, secret(&file)?.0)),
                (None, None) => None,
                (_, _) => return Err("give `user` and `passwordFile`, or neither".to_owned()),
            };
            if to.is_empty() {
                return Err("`to` names nobody".to_owned());
            }
            Ok(Known {
                client: None,
                target: Target::Mail(Mail {
                    host,
                    port,
                    encryption,
                    credentials,
                    from: mailbox(&from)?,
                    to: to
                        .iter()
                        .map(|text| mailbox(text))
                        .collect::<Result<_, _>>()?,
                    private,
                }),
            })
        }
    }
}

/// Parses the address of a webhook. The reason of a refusal does not repeat it, because it may be a secret.
fn checked(text: &str, private: bool) -> Result<Url, String> {
    let url = Url::parse(text).map_err(|error| format!("its address cannot be read: {error}"))?;
    let is_plain =
        url.username().is_empty() && url.password().is_none() && url.fragment().is_none();
    if !is_plain {
        return Err("its address has a user, a password or a fragment".to_owned());
    }
    match url.scheme() {
        "https" => {}
        "http" if private => {}
        _ => {
            return Err("use an `https:` address; `http:` needs `\"private\": true`".to_owned());
        }
    }
    check_literal(url.host_str().unwrap_or_default(), private)?;
    Ok(url)
}

fn mail_server(text: &str, private: bool) -> Result<(String, u16, Encryption), String> {
    let expected =
        || format!("`{text}` is no server for mail: use `smtps://<host>` or `smtp://<host>`");
    let url = Url::parse(text).map_err(|_| expected())?;
    let (port, encryption) = match url.scheme() {
        "smtps" => (465, Encryption::FromTheStart),
        "smtp" if private => (587, Encryption::IfOffered),
        "smtp" => (587, Encryption::BeforeTheMail),
        _ => return Err(expected()),
    };
    let host = url.host_str().filter(|host| !host.is_empty());
    let host = host.ok_or_else(expected)?;
    check_literal(host, private)?;
    Ok((host.to_owned(), url.port().unwrap_or(port), encryption))
}

/// Refuses an address of a private network at the start, where the host is an address. Names are looked up
/// for each message.
fn check_literal(host: &str, private: bool) -> Result<(), String> {
    let address = host.trim_start_matches('[').trim_end_matches(']');
    match address.parse::<IpAddr>() {
        Ok(address) if !private && !address::is_public(address) => Err(Private.to_string()),
        Ok(_) | Err(_) => Ok(()),
    }
}

fn client(url: &Url, private: bool) -> Result<reqwest::Client, String> {
    let options = outbound::Options {
        private,
        ..outbound::Options::default()
    };
    options.client(url).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_schema_of_the_file_is_as_committed() {
        let schema = schemars::schema_for!(Document).to_value();
        expect_test::expect_file!["../../../schemas/configuration/notices.json"]
            .assert_eq(&format!("{schema:#}\n"));
    }
}
