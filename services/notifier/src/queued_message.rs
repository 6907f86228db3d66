//! The timer key that represents one message to one destination.

use contracts::{ids::DestinationName, notice::Trigger};
use journal::timer::CLEANUP_PREFIX;
use slack::api::PostedMessage;

use crate::send::mail::PendingRecipients;

/// A queued message and its number of previous delivery attempts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueuedMessage {
    pub trigger: Trigger,
    pub destination: DestinationName,
    /// The version of the event that the message reports.
    pub version: u64,
    pub attempts: u32,
    /// The recipients still to be retried after an email was delivered to the others.
    pub pending: Option<PendingRecipients>,
    /// The Slack message to update.
    pub posted: Option<PostedMessage>,
}

impl QueuedMessage {
    pub fn key(&self) -> String {
        let Self {
            trigger,
            destination,
            version,
            attempts: tries,
            pending,
            posted,
        } = self;
        let prefix = if posted.is_some() { CLEANUP_PREFIX } else { "" };
        let posted = posted
            .as_ref()
            .map(|it| format!("@{}@{}", it.channel, it.ts))
            .unwrap_or_default();
        let pending = pending.map(|it| format!(":{it}")).unwrap_or_default();
        format!(
            "{prefix}{}:{destination}:{version}:{tries}{pending}{posted}",
            trigger.as_str()
        )
    }

    /// Parses a key produced by [`Self::key`]. Returns `None` for other kinds of timers.
    pub fn parse(key: &str) -> Option<Self> {
        let key = key.strip_prefix(CLEANUP_PREFIX).unwrap_or(key);
        let (key, posted) = key.split_once('@').unwrap_or((key, ""));
        let mut parts = key.split(':');
        let message = Self {
            trigger: Trigger::parse(parts.next()?)?,
            destination: parts.next()?.parse().ok()?,
            version: parts.next()?.parse().ok()?,
            attempts: parts.next()?.parse().ok()?,
            pending: parts.next().map(str::parse).transpose().ok()?,
            posted: posted.split_once('@').map(|(channel, ts)| PostedMessage {
                channel: channel.to_owned(),
                ts: ts.to_owned(),
            }),
        };
        parts.next().is_none().then_some(message)
    }
}
