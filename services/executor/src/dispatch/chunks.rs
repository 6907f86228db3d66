//! One request to a worker and its reply, chunked if they are too large for one message. `shared/docs/reference/worker-protocol.md`
//! defines the protocol.
//!
//! A large call is announced on a subject that only workers with this extension subscribe to. It can have no effect
//! until its last chunk is sent.

use std::time::Duration;

use axum::body::Bytes;
use contracts::{size::RESULT_BYTES_MAX, step_error::StepError};
use domain::execution::attempt_outcome::Failure;
use journal::{
    Journal,
    presence::{SubscriptionStatus, query_subscribers},
    request::{MESSAGE_BYTES_MAX, Reply, Request, RequestError},
};
use tokio::{sync::Semaphore, time::Instant};

use super::reply::invalid;

const LENGTH: &str = "Cp-Length";
const OFFSET: &str = "Cp-Offset";
const UPLOAD: &str = "Cp-Upload";
const DOWNLOAD: &str = "Cp-Download";

/// The largest call that is sent as one message. The remaining space is reserved for headers.
const INLINE_BYTES_MAX: usize = MESSAGE_BYTES_MAX - 16 * 1024;
const CHUNK_BYTES: usize = 512 * 1024;

/// The timeout for one chunk. Accepting or returning a chunk requires no processing by the worker.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(10);

/// Limits concurrent downloads of large replies, to bound this process's memory use.
static DOWNLOADS: Semaphore = Semaphore::const_new(16);

pub(super) enum ExchangeError {
    /// A broker request failed. The caller handles the error as it would for an unchunked call.
    Request(RequestError),
    /// The worker did not receive the whole call, so this request had no effect.
    NotDelivered(Failure),
    /// The worker replied, but the reply is unreadable.
    Reply(Failure),
}

/// Sends a call and returns the body of its reply.
pub(super) async fn exchange(journal: &dyn Journal, call: Request) -> Result<Bytes, ExchangeError> {
    let transfer = Transfer {
        journal,
        subject: call.subject.clone(),
    };
    // This header alone can exceed the reserved space.
    let bounds = call
        .headers
        .iter()
        .find(|it| it.0 == contracts::path_bounds::HEADER);
    let reply = if call.payload.len() + bounds.map_or(0, |it| it.1.len()) > INLINE_BYTES_MAX {
        transfer.upload(call).await?
    } else {
        journal
            .request(call)
            .await
            .map_err(ExchangeError::Request)?
    };
    read_body(journal, transfer.subject, reply)
        .await
        .map_err(ExchangeError::Reply)
}

/// Returns the body of a reply from the skill at `subject`, and downloads it if it is large.
pub(super) async fn read_body(
    journal: &dyn Journal,
    subject: String,
    reply: Reply,
) -> Result<Bytes, Failure> {
    match reply.header(DOWNLOAD) {
        Some(id) => Transfer { journal, subject }.download(id, &reply).await,
        None => Ok(reply.payload),
    }
}

struct Transfer<'a> {
    journal: &'a dyn Journal,
    /// The subject of the skill.
    subject: String,
}

impl Transfer<'_> {
    async fn upload(&self, call: Request) -> Result<Reply, ExchangeError> {
        let until = Instant::now() + call.timeout;
        let mut reply = self.offer(&call).await?;
        let length = call.payload.len();
        for offset in (0..length).step_by(CHUNK_BYTES) {
            // A worker that has already seen the idempotency key replies without requesting the body, so stop
            // uploading.
            let Some(id) = reply.header(UPLOAD) else {
                break;
            };
            let end = length.min(offset + CHUNK_BYTES);
            let remaining = until.saturating_duration_since(Instant::now());
            let mut chunk = self
                .chunk(id, offset)
                .map_err(ExchangeError::NotDelivered)?;
            chunk.payload = call.payload.slice(offset..end);
            if remaining.is_zero() {
                return Err(ExchangeError::NotDelivered(Failure::timed_out()));
            }
            let is_last = end == length;
            if is_last {
                chunk.timeout = remaining;
                chunk.dedicated_connection = call.dedicated_connection;
            }
            reply = match self.journal.request(chunk).await {
                Ok(reply) => reply,
                Err(error @ RequestError::NoResponders { .. }) => return Err(interrupted(&error)),
                Err(error) if is_last => return Err(ExchangeError::Request(error)),
                Err(error) => return Err(interrupted(&error)),
            };
        }
        Ok(reply)
    }

    /// Announces a large call.
    async fn offer(&self, call: &Request) -> Result<Reply, ExchangeError> {
        let length = call.payload.len();
        let mut offer = Request {
            subject: format!("{}.chunks", self.subject),
            payload: Bytes::new(),
            ..call.clone()
        };
        offer.headers.push((LENGTH.to_owned(), length.to_string()));
        let mut sent = self.journal.request(offer.clone()).await;
        if matches!(sent, Err(RequestError::NoResponders { .. }))
            && query_subscribers(self.journal, &self.subject).await == Some(SubscriptionStatus::Yes)
        {
            // The worker may have started up between the two requests.
            sent = self.journal.request(offer).await;
            if matches!(sent, Err(RequestError::NoResponders { .. })) {
                let message = format!(
                    "the call is {length} bytes, but the worker for `{}` accepts at most \
                     {INLINE_BYTES_MAX}: upgrade its worker kit and regenerate the broker's configuration \
                     with `controlplane broker-config`",
                    self.subject
                );
                let failure = Failure::of(StepError::InputTooLarge, &message);
                return Err(ExchangeError::NotDelivered(failure));
            }
        }
        sent.map_err(|error| match error {
            RequestError::NoResponders { .. } | RequestError::NotConnected { .. } => {
                ExchangeError::Request(error)
            }
            RequestError::ConnectionClosed { .. }
            | RequestError::Timeout { .. }
            | RequestError::Unavailable(_) => interrupted(&error),
        })
    }

    async fn download(&self, id: &str, announcement: &Reply) -> Result<Bytes, Failure> {
        let length = announcement.header(LENGTH).and_then(|it| it.parse().ok());
        let length: usize = length
            .ok_or_else(|| invalid("a chunked reply requires a numeric `Cp-Length` header"))?;
        if length > RESULT_BYTES_MAX {
            // The reply is too large to download. Request its end offset, so that the worker frees it.
            let _ = self.journal.request(self.chunk(id, length)?).await;
            return Err(Failure::result_too_large(length));
        }
        let _permit = DOWNLOADS.acquire().await;
        let mut body = Vec::with_capacity(length);
        while body.len() < length {
            let request = self.chunk(id, body.len())?;
            let chunk = match self.journal.request(request.clone()).await {
                // A malformed reply to another call may have closed the shared connection, so retry on a dedicated
                // one.
                Err(RequestError::ConnectionClosed { .. }) => {
                    let request = Request {
                        dedicated_connection: true,
                        ..request
                    };
                    self.journal.request(request).await
                }
                chunk => chunk,
            };
            let chunk = chunk
                .map_err(|error| transfer_failure("reply", &error))?
                .payload;
            if chunk.is_empty() || chunk.len() > length - body.len() {
                return Err(invalid(
                    "the total size of the reply's chunks does not match `Cp-Length`",
                ));
            }
            body.extend_from_slice(&chunk);
        }
        Ok(body.into())
    }

    /// Builds the request for one chunk. The worker chooses `id`, which is validated so that it cannot address
    /// another subject.
    fn chunk(&self, id: &str, offset: usize) -> Result<Request, Failure> {
        if !(1..=64).contains(&id.len()) || !id.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return Err(invalid("a transfer ID must be 1 to 64 letters and digits"));
        }
        Ok(Request {
            subject: format!("{}.{id}", self.subject),
            headers: vec![(OFFSET.to_owned(), offset.to_string())],
            payload: Bytes::new(),
            timeout: CHUNK_TIMEOUT,
            dedicated_connection: false,
        })
    }
}

fn interrupted(error: &RequestError) -> ExchangeError {
    ExchangeError::NotDelivered(transfer_failure("call", error))
}

fn transfer_failure(kind: &str, error: &RequestError) -> Failure {
    let message = format!(
        "the transfer of a large {kind} was interrupted: {}",
        journal::format_error_chain(error)
    );
    Failure::of(StepError::CallLost, &message)
}
