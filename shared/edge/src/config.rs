//! The configuration of a service. It is read from the environment once, at the start.
//!
//! * [`archive`]: the part of the log that stays live, and the archiver's credential
//! * [`origins`]: the origins whose pages may call the API
//! * [`settings`]: a short description of each setting

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use contracts::event::Service;
use journal::{
    broker::Durability,
    delivery::ACK_WAIT,
    jetstream::{BrokerTls, ConnectOptions, is_jwt_credentials},
    layout::StreamCount,
};
use telemetry::{logging::LogFormat, trace::settings::Traces};

use self::archive::Archive;
use crate::http::tls;

pub mod archive;
pub mod origins;
pub mod settings;

/// The default limit of executions that wait to be started. It is the number that one process of
/// each service handles in about twenty seconds. Beyond it callers would wait longer than anybody
/// is willing to; a refused caller can retry in a moment.
pub const WAITING_MAX: u64 = 10_000;

/// The time in which load balancers notice that a service is not ready.
const STOP_AFTER: Duration = Duration::from_secs(5);

/// The settings of a service.
#[derive(Debug, Clone)]
pub struct Config {
    pub nats_url: String,
    pub nats_user: Option<String>,
    pub nats_password: Option<Secret>,
    pub nats_tls: BrokerTls,
    /// The number of streams that executions are spread over. It must match the installed log.
    pub streams: StreamCount,
    /// The durability that the broker is configured with. Services cannot check it.
    pub durability: Durability,
    pub ack_wait: Duration,
    /// The address of the health endpoints, and of the API of intake and projector. Port 0 selects
    /// a free port.
    pub listen: SocketAddr,
    /// The certificate and key for callers' connections.
    pub tls: Option<tls::Files>,
    /// True if credentials from other machines are accepted over unencrypted connections.
    pub plaintext: bool,
    /// The time during which callers are still answered after SIGTERM.
    pub stop_after: Duration,
    /// A file that receives the service's address as soon as it answers there.
    pub address_file: Option<PathBuf>,
    /// A filter in the syntax of `tracing`.
    pub log: String,
    pub log_format: LogFormat,
    pub traces: Traces,
    /// True if operations are served over NATS. The broker's users must be configured as
    /// `controlplane broker-config` writes them: a caller's identity is derived from the subjects
    /// that the broker lets it publish on.
    pub nats_api: bool,
    /// The files of principals and of identity providers, and the address of the read model.
    pub principals_file: Option<PathBuf>,
    pub identity_providers_file: Option<PathBuf>,
    /// The keys that seal the sessions of browsers, one a line.
    pub session_key: Option<Secret>,
    pub database_url: Option<String>,
    /// The number of executions that may wait to be started before intake refuses new ones.
    pub waiting_max: u64,
    /// The part of the log that stays live, and the projector's credential for archiving the rest.
    pub archive: Archive,
    pub checkpoints: Checkpoints,
    /// The file of the notifier's destinations, and the address at which people reach the console.
    pub notices_file: Option<PathBuf>,
    pub console_url: Option<String>,
}

/// The signer of checkpoints of the log.
#[derive(Debug, Clone)]
pub struct Checkpoints {
    /// The signing key. Without it checkpoints are not signed.
    pub key_file: Option<PathBuf>,
    pub name: String,
}

impl Default for Checkpoints {
    fn default() -> Self {
        Self {
            key_file: None,
            name: "control-plane".to_owned(),
        }
    }
}

/// A text that is never printed.
#[derive(Clone)]
pub struct Secret(String);

impl Secret {
    pub fn of(text: &str) -> Self {
        Self(text.to_owned())
    }

    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("(secret)")
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("`{name}` is `{value}`: {expected}")]
    Invalid {
        name: &'static str,
        value: String,
        expected: &'static str,
    },
    #[error("`{given}` is set and `{missing}` is not: set both, or neither")]
    Incomplete {
        given: &'static str,
        missing: &'static str,
    },
    #[error("cannot read the file that `{name}` names")]
    Unreadable {
        name: &'static str,
        #[source]
        source: std::io::Error,
    },
}

/// The names of the settings.
pub mod names {
    pub const NATS_URL: &str = "CONTROL_PLANE_NATS_URL";
    pub const NATS_USER: &str = "CONTROL_PLANE_NATS_USER";
    /// A file that holds the password. The environment holds no secrets.
    pub const NATS_PASSWORD_FILE: &str = "CONTROL_PLANE_NATS_PASSWORD_FILE";
    /// Authorities (PEM) that vouch for the broker, instead of the machine's own.
    pub const NATS_CA_FILE: &str = "CONTROL_PLANE_NATS_CA_FILE";
    /// A client certificate for the broker (PEM), and its key.
    pub const NATS_CERT_FILE: &str = "CONTROL_PLANE_NATS_CERT_FILE";
    pub const NATS_KEY_FILE: &str = "CONTROL_PLANE_NATS_KEY_FILE";
    pub const NATS_API: &str = "CONTROL_PLANE_NATS_API";
    pub const STREAMS: &str = "CONTROL_PLANE_STREAMS";
    /// `disk` if every server has `sync_interval: always`: appends of concurrent executions are
    /// then committed together. `process`, the default, if each append is fast by itself.
    pub const DURABILITY: &str = "CONTROL_PLANE_DURABILITY";
    pub const ACK_WAIT_MS: &str = "CONTROL_PLANE_ACK_WAIT_MS";
    pub const LISTEN: &str = "CONTROL_PLANE_LISTEN";
    /// A certificate with its chain (PEM), and its key. With them, only HTTPS is served.
    pub const TLS_CERT_FILE: &str = "CONTROL_PLANE_TLS_CERT_FILE";
    pub const TLS_KEY_FILE: &str = "CONTROL_PLANE_TLS_KEY_FILE";
    /// Authorities (PEM). Every caller must show a certificate issued by one of them.
    pub const TLS_CLIENT_CA_FILE: &str = "CONTROL_PLANE_TLS_CLIENT_CA_FILE";
    /// `allow` if something else encrypts the connections, such as a proxy on the same network.
    pub const PLAINTEXT: &str = "CONTROL_PLANE_PLAINTEXT";
    /// The time during which intake and projector still answer after SIGTERM, marked as not ready,
    /// while load balancers turn away from them. The default is `5s`, and zero on a loopback address.
    pub const STOP_AFTER: &str = "CONTROL_PLANE_STOP_AFTER";
    pub const ADDRESS_FILE: &str = "CONTROL_PLANE_ADDRESS_FILE";
    pub const LOG: &str = "CONTROL_PLANE_LOG";
    pub const LOG_FORMAT: &str = "CONTROL_PLANE_LOG_FORMAT";
    pub const PRINCIPALS_FILE: &str = "CONTROL_PLANE_PRINCIPALS_FILE";
    /// A file in the format of `schemas/configuration/identity-providers.json`.
    pub const IDENTITY_PROVIDERS_FILE: &str = "CONTROL_PLANE_IDENTITY_PROVIDERS_FILE";
    /// A file with the key that seals the sessions of browsers, the same for every intake and projector. The
    /// first line seals; further lines hold older keys, whose sessions are still good.
    pub const SESSION_KEY_FILE: &str = "CONTROL_PLANE_SESSION_KEY_FILE";
    /// The origins whose pages may call the API, separated by commas. By default there are none.
    pub const ALLOWED_ORIGINS: &str = "CONTROL_PLANE_ALLOWED_ORIGINS";
    pub const DATABASE_URL: &str = "CONTROL_PLANE_DATABASE_URL";
    /// The number of executions that may wait to be started, by default 10,000. Beyond it, callers
    /// are asked to submit again later.
    pub const WAITING_MAX: &str = "CONTROL_PLANE_WAITING_MAX";
    /// A file that holds the password of the broker user `archiver`. Only the projector uses it.
    pub const ARCHIVER_PASSWORD_FILE: &str = "CONTROL_PLANE_ARCHIVER_PASSWORD_FILE";
    /// The number of the newest events of each stream that stay live (default 100,000), and the minimum time
    /// that any event stays live, such as `90m`, `1h` (the default) or `2d`. The least allowed is `10m`.
    pub const LIVE_EVENTS: &str = "CONTROL_PLANE_LIVE_EVENTS";
    pub const LIVE_AGE: &str = "CONTROL_PLANE_LIVE_AGE";
    /// The Ed25519 key (PKCS #8 in PEM) with which the projector signs checkpoints of the log, and
    /// the name that it signs under, by default `control-plane`.
    pub const CHECKPOINT_KEY_FILE: &str = "CONTROL_PLANE_CHECKPOINT_KEY_FILE";
    pub const CHECKPOINT_NAME: &str = "CONTROL_PLANE_CHECKPOINT_NAME";
    /// A file in the format of `schemas/configuration/notices.json`: the destinations that the
    /// notifier may send to.
    pub const NOTICES_FILE: &str = "CONTROL_PLANE_NOTICES_FILE";
    /// The address at which people reach the console, for the links in notices.
    pub const CONSOLE_URL: &str = "CONTROL_PLANE_CONSOLE_URL";
}

impl Config {
    pub fn from_env() -> Result<Self, ConfigError> {
        let listen = parsed(
            names::LISTEN,
            "use an address such as `127.0.0.1:8080`",
            |text| text.parse().ok(),
        )?
        .unwrap_or_else(|| SocketAddr::from(([127, 0, 0, 1], 0)));
        let usual_stop = if listen.ip().is_loopback() {
            Duration::ZERO
        } else {
            STOP_AFTER
        };
        Ok(Self {
            nats_url: var(names::NATS_URL).unwrap_or_else(|| "nats://127.0.0.1:4222".to_owned()),
            nats_user: var(names::NATS_USER),
            nats_password: secret_file(names::NATS_PASSWORD_FILE)?,
            nats_tls: BrokerTls {
                ca_file: var(names::NATS_CA_FILE).map(PathBuf::from),
                client: pair(names::NATS_CERT_FILE, names::NATS_KEY_FILE)?,
            },
            streams: parsed(names::STREAMS, "use 1, 2, 4, 8, 16, 32 or 64", |text| {
                StreamCount::try_new(text.parse().ok()?).ok()
            })?
            .unwrap_or(StreamCount::ONE),
            durability: parsed(
                names::DURABILITY,
                "use `process` or `disk`",
                |text| match text {
                    "process" => Some(Durability::Process),
                    "disk" => Some(Durability::Disk),
                    _ => None,
                },
            )?
            .unwrap_or(Durability::Process),
            ack_wait: parsed(
                names::ACK_WAIT_MS,
                "use milliseconds from 1000 on",
                |text| {
                    let ms = text.parse().ok().filter(|ms| *ms >= 1000)?;
                    Some(Duration::from_millis(ms))
                },
            )?
            .unwrap_or(ACK_WAIT),
            listen,
            stop_after: parsed(
                names::STOP_AFTER,
                "use a time such as `5s`, up to `5m`",
                |text| archive::time(text).filter(|time| *time <= Duration::from_mins(5)),
            )?
            .unwrap_or(usual_stop),
            tls: tls_files()?,
            plaintext: parsed(names::PLAINTEXT, "use `allow`, or leave it out", |text| {
                (text == "allow").then_some(true)
            })?
            .unwrap_or(false),
            address_file: var(names::ADDRESS_FILE).map(PathBuf::from),
            log: var(names::LOG).unwrap_or_else(|| "info".to_owned()),
            log_format: parsed(
                names::LOG_FORMAT,
                "use `text` or `json`",
                |text| match text {
                    "text" => Some(LogFormat::Text),
                    "json" => Some(LogFormat::Json),
                    _ => None,
                },
            )?
            .unwrap_or(LogFormat::Text),
            traces: traces(),
            nats_api: parsed(names::NATS_API, "use `on` or `off`", |text| match text {
                "on" => Some(true),
                "off" => Some(false),
                _ => None,
            })?
            .unwrap_or(false),
            principals_file: var(names::PRINCIPALS_FILE).map(PathBuf::from),
            identity_providers_file: var(names::IDENTITY_PROVIDERS_FILE).map(PathBuf::from),
            session_key: secret_file(names::SESSION_KEY_FILE)?,
            database_url: var(names::DATABASE_URL),
            waiting_max: parsed(
                names::WAITING_MAX,
                "use a number of executions from 1 on",
                |text| text.parse().ok().filter(|max| *max > 0),
            )?
            .unwrap_or(WAITING_MAX),
            archive: Archive::from_env()?,
            checkpoints: Checkpoints {
                key_file: var(names::CHECKPOINT_KEY_FILE).map(PathBuf::from),
                name: var(names::CHECKPOINT_NAME).unwrap_or(Checkpoints::default().name),
            },
            notices_file: var(names::NOTICES_FILE).map(PathBuf::from),
            console_url: var(names::CONSOLE_URL),
        })
    }
}

impl Config {
    /// The options for a service's connection to the broker.
    pub fn connect_options(&self, service: Service) -> ConnectOptions {
        let options = ConnectOptions::new(&self.nats_url, service.as_str())
            .streams(self.streams)
            .durability(self.durability)
            .tls(self.nats_tls.clone());
        match (&self.nats_user, &self.nats_password) {
            (Some(user), Some(password)) => options.credentials(user, password.reveal()),
            (None, Some(secret)) if is_jwt_credentials(secret.reveal()) => {
                options.credentials(service.as_str(), secret.reveal())
            }
            (Some(_) | None, _) => options,
        }
    }

    /// The options for the connection that serves operations over NATS, if they are served.
    pub fn api_options(&self, service: Service) -> Option<ConnectOptions> {
        self.nats_api.then(|| self.connect_options(service))
    }
}

/// The destination of spans, from the standard OpenTelemetry variables.
pub fn traces() -> Traces {
    Traces::read(&var)
}

#[expect(
    clippy::disallowed_methods,
    reason = "the environment is read here and nowhere else"
)]
fn var(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

fn parsed<T>(
    name: &'static str,
    expected: &'static str,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Result<Option<T>, ConfigError> {
    match var(name) {
        None => Ok(None),
        Some(value) => match parse(&value) {
            Some(parsed) => Ok(Some(parsed)),
            None => Err(ConfigError::Invalid {
                name,
                value,
                expected,
            }),
        },
    }
}

fn tls_files() -> Result<Option<tls::Files>, ConfigError> {
    let client_ca = var(names::TLS_CLIENT_CA_FILE).map(PathBuf::from);
    match pair(names::TLS_CERT_FILE, names::TLS_KEY_FILE)? {
        Some((cert, key)) => Ok(Some(tls::Files {
            cert,
            key,
            client_ca,
        })),
        None if client_ca.is_some() => Err(ConfigError::Incomplete {
            given: names::TLS_CLIENT_CA_FILE,
            missing: names::TLS_CERT_FILE,
        }),
        None => Ok(None),
    }
}

/// Reads two paths that are only useful together.
fn pair(
    first: &'static str,
    second: &'static str,
) -> Result<Option<(PathBuf, PathBuf)>, ConfigError> {
    let incomplete = |given, missing| Err(ConfigError::Incomplete { given, missing });
    match (var(first), var(second)) {
        (None, None) => Ok(None),
        (Some(one), Some(other)) => Ok(Some((one.into(), other.into()))),
        (Some(_), None) => incomplete(first, second),
        (None, Some(_)) => incomplete(second, first),
    }
}

fn secret_file(name: &'static str) -> Result<Option<Secret>, ConfigError> {
    let Some(path) = var(name) else {
        return Ok(None);
    };
    match std::fs::read_to_string(path) {
        Ok(text) => Ok(Some(Secret(text.trim_end().to_owned()))),
        Err(source) => Err(ConfigError::Unreadable { name, source }),
    }
}
