//! Receives replies that the NATS client's `request` method cannot, because they span several messages or use other
//! subjects. All such replies share one subscription. A subscription per response would cost the broker as much as
//! a message, and would make it recompute its routing for every client.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use async_nats::{Client, Message};
use futures::StreamExt as _;
use tokio::{
    sync::{OnceCell, mpsc},
    task::AbortHandle,
};

use super::call::CallError;

/// The pattern that follows the reply subject in the final response to a pipeline. Its tokens are: the number of
/// events between progress reports, the action on a missing event, the event number, the last-event marker, and the
/// marker that makes the broker parse these tokens. Responses to other events do not match and are not received.
pub(super) const FINAL_REPLY_SUFFIX: &str = ".*.*.*.2.$FI";

/// A shared reply subscription, opened on the first request.
#[derive(Clone)]
pub(super) struct Replies {
    /// The wildcard pattern that the subscription appends to each reserved reply subject.
    suffix: &'static str,
    inbox: Arc<OnceCell<Inbox>>,
}

struct Inbox {
    /// The common prefix of all reply subjects. Its last token is unique across clients.
    prefix: String,
    receivers: Receivers,
    reader: AbortHandle,
}

/// The waiting receivers, keyed by the number at the end of their reply subject.
#[derive(Clone, Default)]
struct Receivers(Arc<Mutex<ReplyRegistry>>);

#[derive(Default)]
struct ReplyRegistry {
    last: u64,
    /// The channels are unbounded because a response never contains more than was requested.
    senders: HashMap<u64, mpsc::UnboundedSender<Message>>,
}

impl Replies {
    pub fn new(tail: &'static str) -> Self {
        Self {
            suffix: tail,
            inbox: Arc::default(),
        }
    }

    /// Reserves a reply subject for one response.
    pub async fn reserve(&self, client: &Client) -> Result<PendingReply, CallError> {
        let opening = async || Inbox::open(client, self.suffix).await;
        let inbox = self.inbox.get_or_try_init(opening);
        let Inbox {
            prefix, receivers, ..
        } = inbox.await?;
        let (sender, messages) = mpsc::unbounded_channel();
        let token = {
            let mut registry = receivers.lock();
            registry.last += 1;
            let token = registry.last;
            registry.senders.insert(token, sender);
            token
        };
        Ok(PendingReply {
            subject: format!("{prefix}{token}"),
            messages,
            token,
            receivers: receivers.clone(),
        })
    }
}

impl Inbox {
    async fn open(client: &Client, tail: &str) -> Result<Self, CallError> {
        let inbox = client.new_inbox();
        let subscriber = client.subscribe(format!("{inbox}.*{tail}")).await;
        let mut subscriber = subscriber.map_err(|error| CallError::Client(error.to_string()))?;
        let random = inbox.rsplit_once('.').map_or(&*inbox, |(_, random)| random);
        let prefix = format!("{inbox}.{random}-");
        let receivers = Receivers::default();
        let registry = receivers.clone();
        let token_offset = prefix.len();
        let reading = tokio::spawn(async move {
            while let Some(message) = subscriber.next().await {
                registry.deliver(message, token_offset);
            }
            // The client has shut down, so no more responses will arrive.
            registry.lock().senders.clear();
        });
        Ok(Self {
            prefix,
            receivers,
            reader: reading.abort_handle(),
        })
    }
}

impl Drop for Inbox {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

impl Receivers {
    fn deliver(&self, message: Message, token_offset: usize) {
        let rest = message.subject.get(token_offset..).unwrap_or_default();
        let token = rest.split('.').next().and_then(|it| it.parse::<u64>().ok());
        let registry = self.lock();
        if let Some(sender) = token.and_then(|token| registry.senders.get(&token)) {
            // The receiver may have been dropped after finishing or giving up.
            let _ = sender.send(message);
        }
    }

    fn lock(&self) -> MutexGuard<'_, ReplyRegistry> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A response that is received one message at a time.
pub(super) struct PendingReply {
    pub subject: String,
    messages: mpsc::UnboundedReceiver<Message>,
    token: u64,
    receivers: Receivers,
}

impl PendingReply {
    /// Returns the next message of the response, or `None` if the client has shut down.
    pub async fn next(&mut self) -> Option<Message> {
        self.messages.recv().await
    }
}

impl Drop for PendingReply {
    fn drop(&mut self) {
        self.receivers.lock().senders.remove(&self.token);
    }
}
