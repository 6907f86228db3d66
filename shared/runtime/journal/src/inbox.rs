//! The durable inbox. Messages published for intake wait in the broker until intake consumes them. Rejected
//! messages are stored with the reason.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use contracts::{
    canonical::Digest,
    ids::{PrincipalId, WorkspaceId},
    problem::Problem,
    subject::{INBOX_ROOT, decode_token, encode_token},
    time::Timestamp,
    truncate,
};
use serde::{Deserialize, Serialize};

use crate::stored::Raw;

const REJECTED_ROOT: &str = "cp.refused";

/// The number of bytes stored from a rejected payload, enough to recognize it.
pub const STORED_BYTES_MAX: usize = 16 * 1024;

/// The number of rejections stored per sender.
const REJECTIONS_PER_SENDER_MAX: u64 = 256;

/// The number of headers stored per rejection, and the number of characters stored per value.
const STORED_HEADERS_MAX: usize = 64;
const STORED_HEADER_CHARS_MAX: usize = 256;

/// Returns the subject that a principal publishes intents to. The broker does not let the principal publish to any
/// other inbox subject, so the subject authenticates the sender.
pub fn inbox_subject(workspace: &WorkspaceId, principal: &PrincipalId) -> String {
    format!(
        "{INBOX_ROOT}.{workspace}.{}",
        encode_token(principal.as_str())
    )
}

/// Returns a filter for all messages published for a workspace.
pub(crate) fn inbox_filter(workspace: &WorkspaceId) -> String {
    format!("{INBOX_ROOT}.{workspace}.*")
}

/// Parses the sender of an inbox message from its subject.
pub fn sender(subject: &str) -> Option<(WorkspaceId, PrincipalId)> {
    let rest = subject.strip_prefix(INBOX_ROOT)?.strip_prefix('.')?;
    let (workspace, principal) = rest.split_once('.')?;
    let principal = decode_token(principal)?;
    Some((workspace.parse().ok()?, principal.parse().ok()?))
}

/// Returns whether the name is visible ASCII and the value has no control characters other than tabs.
pub fn is_valid_header(name: &str, value: &str) -> bool {
    !name.is_empty()
        && name.bytes().all(|byte| byte.is_ascii_graphic())
        && !value.contains(|letter: char| letter.is_control() && letter != '\t')
}

/// A rejected inbox message.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct InboxRejection {
    /// The sequence of the message in the inbox.
    pub sequence: u64,
    /// The subject that the message was published to.
    pub subject: String,
    pub refused_at: Timestamp,
    pub problem: Problem,
    /// Up to the first 64 headers, each value truncated to 256 characters.
    pub headers: Vec<(String, String)>,
    /// Up to the first 16 KiB of the payload, in base64.
    pub payload: String,
    /// The size of the full payload.
    pub payload_bytes: usize,
    pub payload_digest: Digest,
}

impl InboxRejection {
    pub fn new(sequence: u64, raw: &Raw, problem: Problem, refused_at: Timestamp) -> Self {
        let clipped = |text: &String| truncate::chars(text, STORED_HEADER_CHARS_MAX);
        // A redelivered intent must not bring erased content back.
        let (bytes_max, headers_max) = if problem.code == contracts::problem::Code::Erased {
            (0, 0)
        } else {
            (STORED_BYTES_MAX, STORED_HEADERS_MAX)
        };
        let prefix = raw.payload.get(..bytes_max).unwrap_or(&raw.payload);
        let headers = raw.headers.iter().take(headers_max);
        Self {
            sequence,
            subject: raw.subject.clone(),
            refused_at,
            problem,
            headers: headers
                .map(|(name, value)| (clipped(name), clipped(value)))
                .collect(),
            payload: STANDARD.encode(prefix),
            payload_bytes: raw.payload.len(),
            payload_digest: Digest::of(&raw.payload),
        }
    }

    /// Returns the stored part of the payload.
    pub fn decoded_payload(&self) -> Vec<u8> {
        STANDARD.decode(&self.payload).unwrap_or_default()
    }

    /// Returns the subject that stores the rejection. Rejecting a message again writes to the same subject. A new
    /// rejection can replace only an older one from the same sender, so senders cannot evict each other's
    /// rejections.
    pub(crate) fn subject(&self) -> String {
        let sender = self.subject.strip_prefix(INBOX_ROOT).unwrap_or_default();
        format!(
            "{REJECTED_ROOT}{sender}.{}",
            self.sequence % REJECTIONS_PER_SENDER_MAX
        )
    }
}

/// Returns a filter for all rejections in a workspace.
pub(crate) fn rejected_filter(workspace: &WorkspaceId) -> String {
    format!("{REJECTED_ROOT}.{workspace}.>")
}
