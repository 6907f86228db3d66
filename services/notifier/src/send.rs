//! Sends one message to one destination.
//!
//! * [`webhook`]: requests signed according to Standard Webhooks
//! * [`slack_webhook`]: incoming webhooks of Slack and compatible services
//! * [`slack_app`]: Slack's Web API; `slack_blocks`: the layout of its messages
//! * [`mail`]: email over SMTP; `html`: its HTML part

mod html;
pub mod mail;
pub mod slack_app;
mod slack_blocks;
pub mod slack_webhook;
pub mod webhook;

use std::{error::Error, time::Duration};

use contracts::time::Timestamp;
use outbound::address::PrivateAddressError;
use outbound_auth::oauth::TokenError;
use reqwest::{RequestBuilder, Response, StatusCode, header::HeaderMap};
use slack::api::PostedMessage;

use self::mail::PendingRecipients;
use crate::{
    destinations::{Endpoint, ValidatedDestination},
    notice::Notice,
    queued_message::QueuedMessage,
};

type Source = Box<dyn Error + Send + Sync>;

/// The maximum `Retry-After` that is honored. A bad header must not silence a destination for a day.
const RETRY_AFTER_MAX: Duration = Duration::from_hours(1);

/// The delivery timeout for one message. It is shorter than the time after which the broker redelivers the message
/// to another process.
pub const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// A delivery error. Its message contains no address or secret, because API callers can read it. The source error
/// is only logged.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    #[error("the destination did not respond within {} seconds", DELIVERY_TIMEOUT.as_secs())]
    TimedOut,
    #[error("the destination returned {status}")]
    Rejected {
        status: StatusCode,
        retry_after: Option<Duration>,
    },
    #[error("the destination returned {0}, and redirects are not followed: configure the new URL")]
    Redirected(StatusCode),
    #[error("Slack returned the error `{0}`")]
    Slack(String),
    /// Slack rejected one message, or the channel of an earlier message.
    #[error("Slack returned the error `{0}` for one message")]
    SlackMessage(String),
    #[error("the mail server rejected the message: see the notifier's log for the response")]
    Mail(#[source] Source),
    /// The mail server did not accept some recipients. The others have received the message.
    #[error(
        "the mail server did not accept {failed} of {total} recipients: see the notifier's log for the list"
    )]
    Recipients {
        failed: usize,
        total: usize,
        /// The recipients with a transient error.
        pending: Option<PendingRecipients>,
        source: Source,
    },
    #[error("the mail server rejected the credentials")]
    Credentials(#[source] Source),
    #[error("the mail server does not offer {0} authentication")]
    Mechanism(String),
    #[error("cannot obtain an OAuth token: see the notifier's log for the reason")]
    Token(#[source] TokenError),
    #[error("the destination is unreachable: {}", outbound::root_cause(.0.as_ref()))]
    Unreachable(#[source] Source),
    #[error(transparent)]
    Private(#[from] PrivateAddressError),
    #[error("the operator's settings for the destination are invalid")]
    Settings(#[source] Source),
}

impl SendError {
    fn unreachable(error: impl Error + Send + Sync + 'static) -> Self {
        if PrivateAddressError::is_cause_of(&error) {
            PrivateAddressError.into()
        } else {
            Self::Unreachable(error.into())
        }
    }

    /// Formats the error and its sources for logging. Omits the URL, which is a secret for Slack.
    pub fn for_log(&self) -> String {
        if let Self::Unreachable(source) = self {
            return format!(
                "the destination is unreachable: {}",
                outbound::cause(source.as_ref())
            );
        }
        outbound::cause(self)
    }

    /// Returns whether the destination works, and rejected only this message.
    pub fn is_specific_to_message(&self) -> bool {
        if let Self::Rejected { status, .. } = self {
            return matches!(status.as_u16(), 400 | 413 | 422);
        }
        matches!(self, Self::SlackMessage(_))
    }

    /// Returns the retry delay that the destination requested.
    pub fn retry_after(&self) -> Option<Duration> {
        let Self::Rejected { retry_after, .. } = self else {
            return None;
        };
        retry_after.map(|delay| delay.min(RETRY_AFTER_MAX))
    }
}

/// Sends a message and returns once the destination has accepted it. Only a Slack app reports where it was posted.
pub async fn send(
    destination: &ValidatedDestination,
    notice: &Notice,
    queued: Option<&QueuedMessage>,
    now: Timestamp,
) -> Result<Option<PostedMessage>, SendError> {
    let sending = async {
        match destination {
            ValidatedDestination::Webhook(target) => webhook::send(target, notice, now).await?,
            ValidatedDestination::Slack(endpoint) => slack_webhook::send(endpoint, notice).await?,
            ValidatedDestination::SlackApp(app) => {
                return slack_app::send(app, notice, queued.and_then(|it| it.posted.as_ref()))
                    .await;
            }
            ValidatedDestination::Mail(target) => {
                Box::pin(mail::send(target, notice, queued.and_then(|it| it.pending))).await?;
            }
        }
        Ok(None)
    };
    let sent = tokio::time::timeout(DELIVERY_TIMEOUT, sending).await;
    sent.unwrap_or(Err(SendError::TimedOut))
}

/// Posts JSON. The response body is not read.
async fn post(endpoint: &Endpoint, headers: HeaderMap, body: String) -> Result<(), SendError> {
    let (url, client) = &*endpoint.current();
    request(client.post(url.clone()).headers(headers).body(body))
        .await
        .map(drop)
}

async fn request(request: RequestBuilder) -> Result<Response, SendError> {
    let response = request.send().await;
    let response = response.map_err(|error| SendError::unreachable(error.without_url()))?;
    let status = response.status();
    if status.is_success() {
        Ok(response)
    } else if status.is_redirection() {
        Err(SendError::Redirected(status))
    } else {
        let retry_after = outbound::retry_after(response.headers());
        Err(SendError::Rejected {
            status,
            retry_after,
        })
    }
}
