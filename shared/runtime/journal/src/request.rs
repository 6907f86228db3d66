//! Request-reply outside the log, used for skill calls and API endpoints.

use std::{fmt, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
pub use connection::request::{MESSAGE_BYTES_MAX, Reply, RequestError};
use contracts::{
    ids::WorkspaceId,
    subject::{SKILL_ROOT, encode_token},
};

use crate::Unavailable;

/// The subject on which a keeper announces how far the log is backed up.
pub(crate) const BACKED_UP_SUBJECT: &str = "cp.backed-up";

/// The subject on which a service of an earlier release requests an immediate backup.
pub(crate) const BACKUP_SUBJECT: &str = "cp.backup";

/// A request to a process that serves a subject. It may be executed even if no reply arrives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    pub subject: String,
    pub headers: Vec<(String, String)>,
    pub payload: Bytes,
    pub timeout: Duration,
    /// Whether to use a dedicated connection that no other response can break.
    pub dedicated_connection: bool,
}

/// Returns the subject for a workspace's skill. The name is encoded so that it cannot match another workspace's
/// subjects.
pub fn skill_subject(workspace: &WorkspaceId, name: &str) -> String {
    format!("{SKILL_ROOT}.{workspace}.{}", encode_token(name))
}

/// The incoming requests on a served subject.
#[async_trait]
pub trait Requests: Send {
    /// Waits for the next request. Returns `None` once the connection is closed. Cancel-safe.
    async fn next(&mut self) -> Option<Incoming>;

    /// Stops accepting requests. [`Self::next`] returns those that have already arrived, and then `None`.
    async fn drain(&mut self);
}

/// The maximum number of headers in a request. A request with more is rejected, because dropping some could change
/// its meaning.
pub const HEADERS_MAX: usize = 64;

/// An incoming request that awaits a response.
pub struct Incoming {
    pub subject: String,
    pub headers: Vec<(String, String)>,
    /// Whether the request had more than [`HEADERS_MAX`] headers. If so, `headers` is empty.
    pub too_many_headers: bool,
    pub payload: Bytes,
    /// The reply subject on the broker.
    pub reply: Option<String>,
    pub(crate) responder: Box<dyn Respond>,
}

#[async_trait]
pub(crate) trait Respond: Send + Sync {
    async fn respond(self: Box<Self>, reply: Reply) -> Result<(), Unavailable>;
}

impl Incoming {
    pub async fn respond(self, reply: Reply) -> Result<(), Unavailable> {
        self.responder.respond(reply).await
    }
}

impl fmt::Debug for Incoming {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Incoming")
            .field("subject", &self.subject)
            .finish_non_exhaustive()
    }
}
