//! A client connected as one of the broker's users. It tests the user's permissions and records what the user can
//! receive.

use std::time::Duration;

use async_nats::{Client, ConnectOptions, HeaderMap, Request, RequestErrorKind, Subscriber};
use futures::StreamExt as _;
use tokio::{
    sync::{mpsc, watch},
    task::JoinHandle,
    time::timeout,
};

/// The maximum time to wait for the broker to report a permission violation.
const DENIAL_TIMEOUT: Duration = Duration::from_secs(30);

/// The maximum time to wait for a response.
const RESPONSE_TIMEOUT: Duration = Duration::from_mins(1);

/// A subject that no user can publish to, used as a marker. The broker processes messages in order, so once it has
/// denied this subject, it has reported all earlier denials.
const FORBIDDEN_SUBJECT: &str = "nobody.may.publish.this";

/// A request for the connection's own user information. Any response, even a denial, shows that the broker has
/// received everything sent before it.
const USER_INFO_SUBJECT: &str = "$SYS.REQ.USER.INFO";

/// A broker connection for one user.
pub struct UserClient {
    pub client: Client,
    /// The number of times the broker has denied [`USER_INFO_SUBJECT`].
    user_info_denials: watch::Receiver<u64>,
    denials: mpsc::UnboundedReceiver<String>,
}

/// A received message.
#[derive(Debug, Clone)]
pub struct ReceivedMessage {
    pub subject: String,
    pub headers: Vec<(String, String)>,
    pub payload: Vec<u8>,
}

impl UserClient {
    /// Connects as a user. `inbox` is the prefix of the subjects on which the user can receive responses.
    pub async fn connect(url: &str, user: &str, password: &str, inbox: &str) -> Self {
        let (sender, denial_receiver) = mpsc::unbounded_channel();
        let (counts, info_denials) = watch::channel(0);
        let options = ConnectOptions::new()
            .user_and_password(user.to_owned(), password.to_owned())
            .custom_inbox_prefix(inbox)
            .event_callback(move |event| {
                let text = event.to_string();
                if text.contains(USER_INFO_SUBJECT) {
                    counts.send_modify(|count| *count += 1);
                }
                let _ = sender.send(text);
                std::future::ready(())
            });
        match options.connect(url).await {
            Ok(client) => Self {
                client,
                user_info_denials: info_denials,
                denials: denial_receiver,
            },
            Err(error) => panic!("`{user}` cannot connect: {error}"),
        }
    }

    /// Returns true if the broker accepts a message on this subject.
    pub async fn may_publish(&mut self, subject: &str) -> bool {
        self.publish(subject, b"x").await;
        !self.is_denied(&format!("Publish to \"{subject}\"")).await
    }

    /// Returns true if the broker accepts a subscription to this subject.
    pub async fn may_subscribe(&mut self, subject: &str) -> bool {
        let _subscriber = self.subscribe(subject).await;
        !self
            .is_denied(&format!("Subscription to \"{subject}\""))
            .await
    }

    pub async fn publish(&self, subject: &str, payload: &[u8]) {
        let sent = self
            .client
            .publish(subject.to_owned(), payload.to_vec().into());
        if let Err(error) = sent.await {
            panic!("cannot publish to `{subject}`: {error}");
        }
    }

    /// Returns once the broker has received everything that was published.
    pub async fn flush(&self) {
        let mut info_denials = self.user_info_denials.clone();
        info_denials.mark_unchanged();
        let request = Request::new().timeout(None);
        let response = async {
            tokio::select! {
                _ = self.client.send_request(USER_INFO_SUBJECT, request) => {}
                _ = info_denials.changed() => {}
            }
        };
        let result = timeout(DENIAL_TIMEOUT, response).await;
        assert!(
            result.is_ok(),
            "the broker did not confirm the published messages"
        );
    }

    /// Sends a request and returns the response with all its headers, or `None` if the subject has no responders.
    pub async fn request(
        &self,
        subject: &str,
        headers: &[(&str, &str)],
        payload: Vec<u8>,
    ) -> Option<ReceivedMessage> {
        let mut sent = HeaderMap::new();
        for (name, value) in headers {
            sent.append(*name, *value);
        }
        let request = Request::new()
            .headers(sent)
            .payload(payload.into())
            .timeout(Some(RESPONSE_TIMEOUT));
        match self.client.send_request(subject.to_owned(), request).await {
            Ok(message) => Some(received(&message)),
            Err(error) if error.kind() == RequestErrorKind::NoResponders => None,
            Err(error) => panic!("no response on `{subject}`: {error}"),
        }
    }

    /// Collects the messages on this subject from now on.
    pub async fn listen(&self, subject: &str) -> mpsc::UnboundedReceiver<ReceivedMessage> {
        let mut subscriber = self.subscribe(subject).await;
        self.flush().await;
        let (sender, receiver) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            while let Some(message) = subscriber.next().await {
                if sender.send(received(&message)).is_err() {
                    return;
                }
            }
        });
        receiver
    }

    /// Responds to each message on this subject with the bytes that the given function returns for its headers and
    /// payload.
    pub async fn respond(
        &self,
        subject: &str,
        handler: impl Fn(&[(String, String)], &[u8]) -> Vec<u8> + Send + 'static,
    ) -> JoinHandle<()> {
        let mut subscriber = self.subscribe(subject).await;
        self.flush().await;
        let client = self.client.clone();
        tokio::spawn(async move {
            while let Some(message) = subscriber.next().await {
                let headers = message.headers.as_ref().map(pairs).unwrap_or_default();
                let Some(reply) = message.reply else { continue };
                let outcome = handler(&headers, &message.payload);
                // Ignore errors, because the caller may have disconnected.
                let _ = client.publish(reply, outcome.into()).await;
            }
        })
    }

    async fn subscribe(&self, subject: &str) -> Subscriber {
        match self.client.subscribe(subject.to_owned()).await {
            Ok(subscriber) => subscriber,
            Err(error) => panic!("cannot subscribe to `{subject}`: {error}"),
        }
    }

    async fn is_denied(&mut self, expected: &str) -> bool {
        self.publish(FORBIDDEN_SUBJECT, b"x").await;
        let mut was_denied = false;
        loop {
            let Ok(Some(text)) = timeout(DENIAL_TIMEOUT, self.denials.recv()).await else {
                panic!("expected the broker to deny `{FORBIDDEN_SUBJECT}`");
            };
            was_denied |= text.contains(expected);
            if text.contains(FORBIDDEN_SUBJECT) {
                return was_denied;
            }
        }
    }
}

fn received(message: &async_nats::Message) -> ReceivedMessage {
    ReceivedMessage {
        subject: message.subject.to_string(),
        headers: message.headers.as_ref().map(pairs).unwrap_or_default(),
        payload: message.payload.to_vec(),
    }
}

fn pairs(headers: &HeaderMap) -> Vec<(String, String)> {
    let all = headers.iter();
    all.flat_map(|(name, values)| {
        let values = values.iter();
        values.map(|value| (name.to_string(), value.to_string()))
    })
    .collect()
}
