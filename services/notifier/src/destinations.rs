//! The definition of a destination, and the operator's file of them.
//!
//! The file is reloaded when it changes. Secrets are stored in separate files that are read for each message, so a
//! new secret takes effect immediately.

pub mod mail;
pub mod slack_app;

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use auth::watched::Watched;
use contracts::{canonical::parsing::file, ids::DestinationName, notice::DestinationKind};
use outbound::{
    Options, Tls,
    secret::{self, SecretFile, Setting},
};
use reqwest::{Client, Url};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

use self::{mail::Mail, slack_app::SlackApp};
use crate::signing_keys;

const DESCRIPTION: &str = "the notification destinations";

/// The notification destinations file.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("$id" = "urn:control-plane:configuration:notices"))]
pub struct Document {
    /// The destinations, keyed by the name that workspace notification rules refer to.
    destinations: BTreeMap<DestinationName, Written>,
}

/// A notification destination. File paths are relative to the directory of the destinations file.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(
    tag = "kind",
    rename_all = "snake_case",
    rename_all_fields = "camelCase",
    deny_unknown_fields
)]
enum Written {
    /// A webhook. Requests are signed according to the Standard Webhooks specification.
    Webhook {
        url: String,
        /// A file that contains the signing secret: `whsec_` followed by base64. To rotate the secret, put two
        /// secrets on separate lines; requests are then signed with both.
        secret_file: PathBuf,
        #[serde(default)]
        tls: Tls,
        /// Whether to allow private network addresses and unencrypted connections.
        #[serde(default)]
        private: bool,
    },
    /// An incoming webhook of Slack or a compatible service.
    Slack {
        /// A file that contains the webhook URL, which is a secret.
        url_file: PathBuf,
        #[serde(default)]
        tls: Tls,
        /// Whether to allow private network addresses and unencrypted connections.
        #[serde(default)]
        private: bool,
    },
    SlackApp(slack_app::Settings),
    Mail(mail::Settings),
}

/// A validated destination.
pub enum ValidatedDestination {
    Webhook(Webhook),
    Slack(Endpoint),
    SlackApp(SlackApp),
    Mail(Box<Mail>),
}

pub struct Webhook {
    pub endpoint: Endpoint,
    pub secret_file: PathBuf,
}

/// A URL and its client. Both are reloaded when the URL's file or a certificate changes.
pub struct Endpoint {
    url: Setting,
    options: Options,
    current: Watched<(Url, Client)>,
}

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct InvalidEndpoint(String);

pub type DestinationMap = BTreeMap<DestinationName, Arc<ValidatedDestination>>;

pub struct Destinations {
    file: Option<PathBuf>,
    all: Watched<DestinationMap>,
}

#[derive(Debug, thiserror::Error)]
pub enum InvalidFile {
    #[error("cannot read the destinations file `{path}`")]
    Unreadable { path: String, source: io::Error },
    #[error("invalid destinations file `{path}` at `{at}`")]
    Malformed {
        path: String,
        at: String,
        source: serde_json::Error,
    },
    #[error("destination `{name}` in `{path}`: {reason}")]
    InvalidDestination {
        path: String,
        name: DestinationName,
        reason: String,
    },
}

impl Destinations {
    /// Loads the destinations file. Without a file, there are no destinations.
    pub fn open(file: Option<&Path>) -> Result<Self, InvalidFile> {
        let all = match file {
            Some(path) => {
                let paths = vec![path.to_owned()];
                Watched::load(DESCRIPTION, paths, || read(path))?
            }
            None => Watched::fixed(DestinationMap::new()),
        };
        Ok(Self {
            file: file.map(Path::to_owned),
            all,
        })
    }

    /// Like [`Self::open`], but the file may be created later.
    pub fn open_optional(file: Option<&Path>) -> Result<Self, InvalidFile> {
        let Some(path) = file.filter(|it| it.try_exists().is_ok_and(|exists| !exists)) else {
            return Self::open(file);
        };
        let paths = vec![path.to_owned()];
        Ok(Self {
            file: Some(path.to_owned()),
            all: Watched::load(DESCRIPTION, paths, || Ok(DestinationMap::new()))?,
        })
    }

    pub fn has_slack_app(&self) -> bool {
        self.current().values().any(|it| it.is_slack_app())
    }

    pub fn current(&self) -> Arc<DestinationMap> {
        let file = self.file.as_deref();
        self.all
            .latest(|_| file.map_or_else(|| Ok(DestinationMap::new()), read))
    }
}

/// Checks only the parts of a definition that do not depend on this machine.
pub fn check_fields(definition: &Value) -> Result<(), String> {
    parse(definition).map(drop)
}

fn parse(definition: &Value) -> Result<Written, String> {
    Written::deserialize(definition).map_err(|error| error.to_string())
}

impl ValidatedDestination {
    /// Relative paths start at `directory`.
    pub fn new(definition: &Value, directory: &Path) -> Result<Self, String> {
        validate_destination(parse(definition)?, directory)
    }

    pub fn is_slack_app(&self) -> bool {
        matches!(self, Self::SlackApp(_))
    }

    pub fn kind(&self) -> DestinationKind {
        match self {
            Self::Webhook(_) => DestinationKind::Webhook,
            Self::Slack(_) | Self::SlackApp(_) => DestinationKind::Slack,
            Self::Mail(_) => DestinationKind::Mail,
        }
    }
}

impl Endpoint {
    fn new(
        mut url: Setting,
        mut tls: Tls,
        private: bool,
        directory: &Path,
    ) -> Result<Self, String> {
        url.resolve_path(directory);
        tls.resolve_paths(directory);
        let mut paths = tls.paths();
        if let Setting::File(secret) = &url {
            paths.push(secret.file.clone());
        }
        let options = Options {
            allow_private: private,
            tls,
            ..Options::default()
        };
        let current = Watched::load("the destination's connection settings", paths, || {
            Self::load(&url, &options)
        })?;
        Ok(Self {
            url,
            options,
            current,
        })
    }

    pub fn current(&self) -> Arc<(Url, Client)> {
        self.current
            .current(|_| Self::load(&self.url, &self.options).map_err(InvalidEndpoint))
    }

    fn load(url: &Setting, options: &Options) -> Result<(Url, Client), String> {
        let text = url.read_value().map_err(|error| error.to_string())?;
        let url = parse_webhook_url(text.trim(), options.allow_private)?;
        let client = options.client(&url).map_err(|error| error.to_string())?;
        Ok((url, client))
    }
}

fn read(path: &Path) -> Result<DestinationMap, InvalidFile> {
    let display_path = || path.display().to_string();
    let file = file::read(path).map_err(|source| InvalidFile::Unreadable {
        path: display_path(),
        source,
    })?;
    let mut json = serde_json::Deserializer::from_str(&file.json);
    let document: Document =
        serde_path_to_error::deserialize(&mut json).map_err(|error| InvalidFile::Malformed {
            path: display_path(),
            at: error.path().to_string(),
            source: error.into_inner(),
        })?;
    json.end().map_err(|source| InvalidFile::Malformed {
        path: display_path(),
        at: ".".to_owned(),
        source,
    })?;
    let directory = path.parent().unwrap_or(Path::new("."));
    let destinations = document.destinations.into_iter();
    destinations
        .map(
            |(name, settings)| match validate_destination(settings, directory) {
                Ok(destination) => Ok((name, Arc::new(destination))),
                Err(reason) => Err(InvalidFile::InvalidDestination {
                    path: display_path(),
                    name,
                    reason,
                }),
            },
        )
        .collect()
}

/// Validates a destination and checks that its secrets are readable.
fn validate_destination(
    written: Written,
    directory: &Path,
) -> Result<ValidatedDestination, String> {
    match written {
        Written::Webhook {
            url,
            secret_file,
            tls,
            private,
        } => {
            let endpoint = Endpoint::new(Setting::Text(url), tls, private, directory)?;
            let secret_file = directory.join(secret_file);
            let text = secret::read(&secret_file).map_err(|error| error.to_string())?;
            signing_keys::keys(&text).map_err(|error| error.to_string())?;
            Ok(ValidatedDestination::Webhook(Webhook {
                endpoint,
                secret_file,
            }))
        }
        Written::Slack {
            url_file,
            tls,
            private,
        } => {
            let url = Setting::File(SecretFile {
                file: url_file,
                prefix: String::new(),
            });
            Endpoint::new(url, tls, private, directory).map(ValidatedDestination::Slack)
        }
        Written::SlackApp(settings) => {
            SlackApp::new(settings, directory).map(ValidatedDestination::SlackApp)
        }
        Written::Mail(settings) => Ok(ValidatedDestination::Mail(Box::new(Mail::new(
            settings, directory,
        )?))),
    }
}

/// Parses a webhook URL. Errors omit the URL, because it may be a secret.
fn parse_webhook_url(text: &str, private: bool) -> Result<Url, String> {
    let url = Url::parse(text).map_err(|error| format!("invalid URL: {error}"))?;
    let is_plain =
        url.username().is_empty() && url.password().is_none() && url.fragment().is_none();
    if !is_plain {
        return Err("the URL must not contain a user name, password or fragment".to_owned());
    }
    match url.scheme() {
        "https" => {}
        "http" if private => {}
        _ => {
            return Err("use an `https:` URL; `http:` requires `\"private\": true`".to_owned());
        }
    }
    Ok(url)
}
