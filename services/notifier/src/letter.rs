//! The key of the timer that stands for one message to one destination.

use contracts::{ids::DestinationName, notice::Happening};

use crate::send::mail::Pending;

/// One message, and how often it was tried before.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Letter {
    pub happening: Happening,
    pub destination: DestinationName,
    /// The version of the event that it tells of.
    pub version: u64,
    pub tries: u32,
    /// The remaining recipients of a mail that the others have received.
    pub pending: Option<Pending>,
}

impl Letter {
    pub fn key(&self) -> String {
        let Self {
            happening,
            destination,
            version,
            tries,
            pending,
        } = self;
        let pending = pending.map(|it| format!(":{it}")).unwrap_or_default();
        format!(
            "{}:{destination}:{version}:{tries}{pending}",
            happening.as_str()
        )
    }

    /// Reads what [`Self::key`] wrote. `None` for the timers of other things.
    pub fn parse(key: &str) -> Option<Self> {
        let mut parts = key.split(':');
        let letter = Self {
            happening: Happening::parse(parts.next()?)?,
            destination: parts.next()?.parse().ok()?,
            version: parts.next()?.parse().ok()?,
            tries: parts.next()?.parse().ok()?,
            pending: parts.next().map(str::parse).transpose().ok()?,
        };
        parts.next().is_none().then_some(letter)
    }
}
