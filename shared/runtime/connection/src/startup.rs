//! Checks that a broker is supported, and defines the errors that prevent a process from using it.

use std::error::Error;

use async_nats::ConnectErrorKind;

use crate::{Connection, Options, request::MESSAGE_BYTES_MAX, version::is_new_enough};

/// The oldest broker version with scheduled messages, atomic batches and consistent direct gets.
const OLDEST_BROKER: (u32, u32) = (2, 12);

/// Why a process cannot connect at startup.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    #[error("cannot connect to the broker at `{url}`")]
    Connect {
        url: String,
        #[source]
        source: Box<dyn Error + Send + Sync>,
    },
    #[error(
        "the broker reports nats-server {announced}, but the log requires 2.12 or newer: install 2.15.1, \
         for example with `deploy/get-nats-server`"
    )]
    TooOld { announced: String },
    #[error(
        "the broker limits messages to {found} bytes: set `max_payload` to at least {MESSAGE_BYTES_MAX}"
    )]
    MessageLimit { found: usize },
    #[error(
        "the stream `{stream}` is missing: run `controlplane install`, or `controlplane restore` if the broker has lost it"
    )]
    Missing { stream: String },
    #[error(
        "the broker has data that it cannot open ({reason}): if its store is encrypted, restart it with the right key; \
         otherwise see its log"
    )]
    UnreadableStore { reason: String },
    #[error(
        "this log has {log} streams, but {given} were specified: the stream count is fixed when the log is created"
    )]
    StreamCount { log: String, given: u8 },
    #[error(
        "stream settings differ from those the log requires: {}",
        .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
    )]
    Settings(Vec<SettingMismatch>),
    #[error(
        "this broker has a single account for all users, but each caller needs its own: regenerate the \
         configuration with `controlplane broker-config`, whose output explains how to migrate existing \
         streams"
    )]
    SingleAccount,
    #[error(
        "{waiting} messages are pending in the legacy inbox shared by all workspaces: let the previous \
         version of intake process them, then install again"
    )]
    SharedInbox { waiting: u64 },
    #[error(
        "this broker cannot open the stream `{stream}`, which was created or modified by a newer broker: \
         run nats-server 2.14 or newer on every server"
    )]
    NewerBroker {
        stream: String,
        #[source]
        source: Box<dyn Error + Send + Sync>,
    },
    #[error(
        "the broker cannot reserve enough storage for the stream `{stream}`: raise `max_file_store` in its \
         `jetstream` block, or the account's storage limit"
    )]
    InsufficientStorage {
        stream: String,
        #[source]
        source: Box<dyn Error + Send + Sync>,
    },
    #[error("cannot check or configure the stream `{stream}`")]
    Stream {
        stream: String,
        #[source]
        source: Box<dyn Error + Send + Sync>,
    },
}

impl ConnectError {
    /// Returns `true` if the broker is reachable but rejected the authentication attempt.
    pub fn is_rejected(&self) -> bool {
        let Self::Connect { source, .. } = self else {
            return false;
        };
        let error = source.downcast_ref::<async_nats::ConnectError>();
        error.is_some_and(|error| match error.kind() {
            ConnectErrorKind::AuthorizationViolation | ConnectErrorKind::Authentication => true,
            ConnectErrorKind::ServerParse
            | ConnectErrorKind::Dns
            | ConnectErrorKind::TimedOut
            | ConnectErrorKind::Tls
            | ConnectErrorKind::Io
            | ConnectErrorKind::MaxReconnects => false,
        })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingMismatch {
    pub stream: String,
    pub setting: String,
    pub expected: String,
    pub found: String,
}

impl std::fmt::Display for SettingMismatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self {
            stream,
            setting,
            expected: expected_value,
            found,
        } = self;
        write!(
            f,
            "`{stream}` has {setting} = {found}, expected {expected_value}"
        )
    }
}

/// Connects and checks the broker's version and message size limit.
pub async fn connect(options: &Options) -> Result<Connection, ConnectError> {
    let connection = Connection::open(options)
        .await
        .map_err(|source| ConnectError::Connect {
            url: options.url.to_string(),
            source: source.into(),
        })?;
    let server = connection.client.server_info();
    if !is_new_enough(&server.version, OLDEST_BROKER) {
        return Err(ConnectError::TooOld {
            announced: server.version,
        });
    }
    if server.max_payload < MESSAGE_BYTES_MAX {
        return Err(ConnectError::MessageLimit {
            found: server.max_payload,
        });
    }
    Ok(connection)
}
