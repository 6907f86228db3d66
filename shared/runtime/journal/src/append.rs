//! Appends an event as the next version of its aggregate.

use contracts::{
    canonical::Digest,
    envelope::{Envelope, INLINE_PAYLOAD_BYTES_MAX},
};
use tokio::time::Instant;

use crate::{Aggregates, Unavailable, object::ObjectError, stored::Raw};

/// The maximum number of events from one decision that can be stored in one commit.
pub const BATCH_EVENTS_MAX: usize = 8;

#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    /// Another writer appended first. Load, fold and decide again.
    #[error("version conflict on `{subject}`: another event is already stored at this version")]
    Conflict { subject: String },
    #[error("`{subject}` has a payload of {bytes} bytes without `ce-dataref`; seal it again")]
    NotClaimChecked { subject: String, bytes: usize },
    #[error("the payload of `{subject}` does not match the digest in `ce-dataref`")]
    DigestMismatch { subject: String },
    #[error("cannot store the payload of `{subject}`")]
    Payload {
        subject: String,
        #[source]
        source: ObjectError,
    },
    /// The broker rejected the request permanently. Requires operator action.
    #[error("the broker rejected `{subject}`: {reason}")]
    Rejected { subject: String, reason: String },
    /// The outcome is unknown: the event may have been stored.
    #[error("cannot determine whether `{subject}` was stored")]
    Unavailable {
        subject: String,
        #[source]
        source: Unavailable,
    },
}

/// An error after only some of the events were stored.
#[derive(Debug, thiserror::Error)]
#[error("the append failed after storing {stored} of the events")]
pub struct AppendAllError {
    /// The number of events stored before the failure.
    pub stored: usize,
    pub source: AppendError,
}

/// Returns `true` if the deadline has passed. The first event of a batch is appended regardless of the deadline.
pub(crate) fn is_past_deadline(until: Option<Instant>) -> bool {
    until.is_some_and(|until| Instant::now() > until)
}

/// Implements [`Journal::append_all`] with a separate append for each event.
pub async fn append_individually<J: Aggregates + ?Sized>(
    journal: &J,
    envelopes: &[Envelope],
    until: Option<Instant>,
) -> Result<usize, AppendAllError> {
    let mut stored = 0;
    for envelope in envelopes {
        if stored > 0 && is_past_deadline(until) {
            break;
        }
        match journal.append(envelope).await {
            Ok(_) => stored += 1,
            Err(source) => return Err(AppendAllError { stored, source }),
        }
    }
    Ok(stored)
}

/// Returns `true` if the stored message is byte-for-byte identical to the one sent.
pub(crate) fn is_identical(stored: &Raw, sent: &Raw) -> bool {
    stored == sent
}

/// Returns the payload digest if the payload belongs in the object store. The writer decided this when sealing the
/// event, because the header is covered by the hash.
pub(crate) fn claim_check_digest(envelope: &Envelope) -> Result<Option<Digest>, AppendError> {
    let subject = || envelope.subject.text();
    let Some(reference) = envelope.headers.get("ce-dataref") else {
        let bytes = envelope.payload.len();
        return if bytes > INLINE_PAYLOAD_BYTES_MAX {
            Err(AppendError::NotClaimChecked {
                subject: subject(),
                bytes,
            })
        } else {
            Ok(None)
        };
    };
    let digest = Digest::of(&envelope.payload);
    if reference == format!("sha256:{digest}") {
        Ok(Some(digest))
    } else {
        Err(AppendError::DigestMismatch { subject: subject() })
    }
}
