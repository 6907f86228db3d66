//! Forwards a tool's log messages to a client that has chosen a level.

use contracts::progress::LogMessage;
use rmcp::model::{CustomNotification, ServerNotification};
use serde_json::json;

use crate::call::Request;

const LEVELS: [&str; 8] = [
    "debug",
    "info",
    "notice",
    "warning",
    "error",
    "critical",
    "alert",
    "emergency",
];

/// The `_meta` field that replaces `logging/setLevel` from protocol version 2026-07-28 on.
const REQUESTED_LEVEL: &str = "io.modelcontextprotocol/logLevel";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Level(usize);

impl Level {
    pub fn parse(name: &str) -> Option<Self> {
        LEVELS.iter().position(|it| *it == name).map(Self)
    }
}

impl Request {
    /// Returns the lowest level that the client receives.
    pub(crate) fn log_level(&self) -> Option<Level> {
        match self.context.meta.get(REQUESTED_LEVEL) {
            Some(level) => Level::parse(level.as_str()?),
            None => self
                .requests
                .sessions
                .find(self.session.as_ref()?)?
                .log_level(),
        }
    }

    pub(crate) async fn forward_log(&self, message: LogMessage) {
        let levels = Level::parse(&message.level).zip(self.log_level());
        if levels.is_some_and(|(own, lowest)| own >= lowest) {
            let notification =
                CustomNotification::new("notifications/message", Some(json!(message)));
            // Log messages are best effort: a failure must not prevent the response.
            let _ = self
                .context
                .peer
                .send_notification(ServerNotification::CustomNotification(notification))
                .await;
        }
    }
}
