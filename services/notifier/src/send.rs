//! One message to one destination.
//!
//! * [`webhook`]: signed requests, by the rules of Standard Webhooks
//! * [`slack`]: incoming webhooks of Slack, and of what understands the same
//! * [`mail`]: mail by SMTP

pub mod mail;
pub mod slack;
pub mod webhook;

use std::{error::Error, io, time::Duration};

use contracts::time::Timestamp;
use journal::chain;
use reqwest::{StatusCode, Url, header::HeaderMap};

use outbound::address::{self, Private};

use crate::{
    destinations::{Known, Target},
    notice::Notice,
};

/// The time that a destination has for one message. It is shorter than the time after which the broker
/// gives the message to another process.
pub const WITHIN: Duration = Duration::from_secs(10);

/// The reason why a message was not taken. Its text names no address and no secret, because callers of
/// the API may read it; the source is for the log.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    #[error("it did not answer within {} seconds", WITHIN.as_secs())]
    TimedOut,
    #[error("it answers {0}")]
    Refused(StatusCode),
    #[error("it answers {0}, and redirects are not followed: set its new address")]
    Redirected(StatusCode),
    #[error("it refuses the mail")]
    Mail(#[source] Box<dyn Error + Send + Sync>),
    #[error("it cannot be reached")]
    Unreachable(#[source] Box<dyn Error + Send + Sync>),
    #[error(transparent)]
    Private(#[from] Private),
    #[error("the operator's settings for it are faulty")]
    Settings(#[source] Box<dyn Error + Send + Sync>),
}

impl From<reqwest::Error> for SendError {
    fn from(error: reqwest::Error) -> Self {
        // The address of an incoming webhook is a secret.
        Self::Unreachable(error.without_url().into())
    }
}

impl SendError {
    /// The reason with its sources, for the log.
    pub fn for_log(&self) -> String {
        chain(self)
    }
}

/// Sends a message, and returns once the destination has taken it.
pub async fn send(known: &Known, notice: &Notice, now: Timestamp) -> Result<(), SendError> {
    let sending = async {
        match &known.target {
            Target::Webhook(target) => webhook::send(known, target, notice, now).await,
            Target::Slack(target) => slack::send(known, target, notice).await,
            Target::Mail(target) => mail::send(target, notice).await,
        }
    };
    let sent = tokio::time::timeout(WITHIN, sending).await;
    sent.unwrap_or(Err(SendError::TimedOut))
}

/// Posts JSON. Nothing of the answer is read but its status.
async fn post(
    known: &Known,
    url: Url,
    headers: HeaderMap,
    body: String,
    private: bool,
) -> Result<(), SendError> {
    let host = url.host_str().unwrap_or_default();
    let port = url.port_or_known_default().unwrap_or(443);
    reachable(host, port, private).await?;
    let request = known.client()?.post(url).headers(headers).body(body);
    let status = request.send().await?.status();
    if status.is_success() {
        Ok(())
    } else if status.is_redirection() {
        Err(SendError::Redirected(status))
    } else {
        Err(SendError::Refused(status))
    }
}

/// Returns the address of a host, if it may be connected to.
async fn reachable(
    host: &str,
    port: u16,
    private: bool,
) -> Result<std::net::SocketAddr, SendError> {
    let found = address::lookup(host, port, private).await;
    let found = found.map_err(|error| {
        if error.kind() == io::ErrorKind::PermissionDenied {
            return SendError::Private(Private);
        }
        SendError::Unreachable(error.into())
    })?;
    let first = found.into_iter().next();
    first.ok_or_else(|| SendError::Unreachable("its name stands for no address".into()))
}
