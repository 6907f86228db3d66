//! The durable inbox. Messages that others publish for intake wait on the broker until intake takes them, and
//! refused messages are kept with the reason.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use contracts::{
    canonical::Digest,
    ids::{PrincipalId, WorkspaceId},
    problem::Problem,
    subject::{INBOX_ROOT, decode_token, encode_token},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use crate::stored::Raw;

const REFUSED_ROOT: &str = "cp.refused";

/// The number of bytes kept of a refused payload: enough to recognise it.
pub const KEPT_BYTES_MAX: usize = 16 * 1024;

/// The number of refusals kept per sender.
const KEPT_OF_ONE_MAX: u64 = 256;

/// The number of headers kept per refusal, and the number of characters kept of each value.
const KEPT_HEADERS_MAX: usize = 64;
const KEPT_HEADER_CHARS_MAX: usize = 256;

/// The subject that a principal publishes intents to. The broker allows it no other inbox subject, so the
/// subject proves the sender.
pub fn inbox_subject(workspace: &WorkspaceId, principal: &PrincipalId) -> String {
    format!(
        "{INBOX_ROOT}.{workspace}.{}",
        encode_token(principal.as_str())
    )
}

/// A filter for all messages published for a workspace.
pub(crate) fn inbox_filter(workspace: &WorkspaceId) -> String {
    format!("{INBOX_ROOT}.{workspace}.*")
}

/// The sender of an inbox message, from its subject.
pub fn sender(subject: &str) -> Option<(WorkspaceId, PrincipalId)> {
    let rest = subject.strip_prefix(INBOX_ROOT)?.strip_prefix('.')?;
    let (workspace, principal) = rest.split_once('.')?;
    let principal = decode_token(principal)?;
    Some((workspace.parse().ok()?, principal.parse().ok()?))
}

/// Returns whether the name is visible ASCII, and the value has no control characters besides tabs.
pub fn is_valid_header(name: &str, value: &str) -> bool {
    !name.is_empty()
        && name.bytes().all(|byte| byte.is_ascii_graphic())
        && !value.contains(|letter: char| letter.is_control() && letter != '\t')
}

/// A message of the inbox that was refused.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Refusal {
    /// The sequence of the message in the inbox.
    pub sequence: u64,
    /// The subject that the message was published to.
    pub subject: String,
    pub refused_at: Timestamp,
    pub problem: Problem,
    /// The first 64 headers at most, with the first 256 characters of each value.
    pub headers: Vec<(String, String)>,
    /// Base64 of at most the first 16 KiB.
    pub payload: String,
    /// The size of the whole payload.
    pub payload_bytes: usize,
    pub payload_digest: Digest,
}

impl Refusal {
    pub fn of(sequence: u64, raw: &Raw, problem: Problem, refused_at: Timestamp) -> Self {
        let clipped = |text: &String| text.chars().take(KEPT_HEADER_CHARS_MAX).collect();
        let kept = raw.payload.get(..KEPT_BYTES_MAX).unwrap_or(&raw.payload);
        let headers = raw.headers.iter().take(KEPT_HEADERS_MAX);
        Self {
            sequence,
            subject: raw.subject.clone(),
            refused_at,
            problem,
            headers: headers
                .map(|(name, value)| (clipped(name), clipped(value)))
                .collect(),
            payload: STANDARD.encode(kept),
            payload_bytes: raw.payload.len(),
            payload_digest: Digest::of(&raw.payload),
        }
    }

    /// The subject that stores the refusal. Refusing a message again writes to the same subject, and a new
    /// refusal replaces an old one of the same sender only, so no sender can push out the refusals of
    /// another.
    pub(crate) fn subject(&self) -> String {
        let sender = self.subject.strip_prefix(INBOX_ROOT).unwrap_or_default();
        format!("{REFUSED_ROOT}{sender}.{}", self.sequence % KEPT_OF_ONE_MAX)
    }
}

/// A filter for all refusals of a workspace.
pub(crate) fn refused_filter(workspace: &WorkspaceId) -> String {
    format!("{REFUSED_ROOT}.{workspace}.>")
}
