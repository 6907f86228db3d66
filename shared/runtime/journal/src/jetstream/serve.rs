//! Request-reply over NATS.

use async_nats::{Client, Request as BrokerRequest, Subject, Subscriber, client::RequestErrorKind};
use async_trait::async_trait;
use contracts::subject::SKILL_ROOT;
use futures::StreamExt as _;
use tokio::time::Duration;

use super::{
    call::{READ_TIMEOUT, with_retries},
    headers::{header_map, header_pairs},
    link::Link,
    skill_call,
};
use crate::{
    Unavailable,
    permissions::CROSS_ACCOUNT_PREFIX,
    request::{HEADERS_MAX, Incoming, Reply, Request, RequestError, Requests, Respond},
};

/// How long a request waits for a lost connection to be restored. Other processes take over this process's work a
/// few seconds later.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// How long to wait for the NATS client to report that it has shut down. The client fails its pending requests
/// slightly before it reports the shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// Sends a request without retrying, because a request that got no response may still have been executed.
pub(super) async fn request(link: &Link, request: Request) -> Result<Reply, RequestError> {
    let Request {
        subject,
        headers,
        payload,
        timeout,
        dedicated_connection: _,
    } = request;
    let unavailable =
        |error: String| Unavailable::new(format!("send a request to `{subject}`"), error);
    let headers =
        encode_headers(&headers).ok_or_else(|| unavailable("invalid message header".into()))?;
    // Do not send while disconnected. The NATS client would buffer the request and might send it long after
    // another process has taken over the work.
    if !link
        .is_connected_within(timeout.min(RECONNECT_TIMEOUT))
        .await
    {
        return Err(RequestError::NotConnected { subject });
    }
    let response = async {
        if subject.starts_with(SKILL_ROOT) {
            return skill_call::send(link, &subject, headers, payload).await;
        }
        let sent = BrokerRequest::new()
            .headers(headers)
            .payload(payload)
            .timeout(Some(timeout));
        link.client.send_request(subject.clone(), sent).await
    };
    let response = tokio::select! {
        biased;
        response = tokio::time::timeout(timeout, response) => response,
        () = link.closed() => return Err(RequestError::ConnectionClosed { subject }),
    };
    match response {
        Ok(Ok(message)) => Ok(Reply {
            headers: header_pairs(message.headers.as_ref()),
            payload: message.payload,
        }),
        Err(_) => Err(RequestError::Timeout { subject, timeout }),
        Ok(Err(error)) => match error.kind() {
            RequestErrorKind::TimedOut => Err(RequestError::Timeout { subject, timeout }),
            RequestErrorKind::NoResponders => Err(RequestError::NoResponders { subject }),
            RequestErrorKind::Other
                if tokio::time::timeout(SHUTDOWN_TIMEOUT, link.closed())
                    .await
                    .is_ok() =>
            {
                Err(RequestError::ConnectionClosed { subject })
            }
            RequestErrorKind::InvalidSubject
            | RequestErrorKind::MaxPayloadExceeded
            | RequestErrorKind::Other => Err(unavailable(error.to_string()).into()),
        },
    }
}

pub(super) async fn serve(
    link: &Link,
    subject: &str,
    queue: &str,
) -> Result<Box<dyn Requests>, Unavailable> {
    let subscriber = link
        .client
        .queue_subscribe(subject.to_owned(), queue.to_owned())
        .await
        .map_err(|error| Unavailable::new(format!("serve `{subject}`"), error))?;
    // Flush so that requests sent after this function returns reach the subscription.
    let flushed = with_retries(READ_TIMEOUT, || link.flush()).await;
    flushed.map_err(|error| Unavailable::new(format!("serve `{subject}`"), error))?;
    Ok(Box::new(RequestSubscription {
        link: link.clone(),
        subscriber,
    }))
}

/// The allowed reply subject prefixes: cross-account replies, or an inbox in this account.
const INBOXES: [&str; 2] = [CROSS_ACCOUNT_PREFIX, "_INBOX"];

struct RequestSubscription {
    link: Link,
    subscriber: Subscriber,
}

#[async_trait]
impl Requests for RequestSubscription {
    async fn drain(&mut self) {
        if let Err(error) = self.link.end_subscription(&mut self.subscriber).await {
            tracing::debug!(%error, "the connection was lost, along with any messages in transit");
        }
    }

    async fn next(&mut self) -> Option<Incoming> {
        let message = self.subscriber.next().await?;
        let too_many_headers = message
            .headers
            .as_ref()
            .is_some_and(|headers| headers.iter().nth(HEADERS_MAX).is_some());
        let headers = message.headers.as_ref().filter(|_| !too_many_headers);
        Some(Incoming {
            subject: message.subject.to_string(),
            headers: header_pairs(headers),
            too_many_headers,
            reply: message.reply.as_ref().map(ToString::to_string),
            payload: message.payload,
            responder: Box::new(Responder {
                client: self.link.client.clone(),
                reply: message.reply,
            }),
        })
    }
}

struct Responder {
    client: Client,
    reply: Option<Subject>,
}

#[async_trait]
impl Respond for Responder {
    async fn respond(self: Box<Self>, reply: Reply) -> Result<(), Unavailable> {
        let Some(to) = self.reply else {
            return Ok(());
        };
        let failed = |error: String| Unavailable::new("respond to a request", error);
        // INVARIANT: the requester must not be able to choose an arbitrary reply subject, because the responder
        // can publish to subjects that the requester cannot. A response sent under `controlPlane.` would be stored
        // as an event.
        if !INBOXES.iter().any(|inbox| to.starts_with(inbox)) {
            return Err(failed(format!("the reply subject `{to}` is not an inbox")));
        }
        let headers = encode_headers(&reply.headers)
            .ok_or_else(|| failed("invalid message header".into()))?;
        self.client
            .publish_with_headers(to, headers, reply.payload)
            .await
            .map_err(|error| failed(error.to_string()))
    }
}

fn encode_headers(headers: &[(String, String)]) -> Option<async_nats::HeaderMap> {
    header_map(
        headers
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str())),
    )
}
