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

/// A subject that no user can publish to. The broker processes messages in order, so once it has denied this
/// subject, it has reported all earlier denials.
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
        let (tell, refusals) = mpsc::unbounded_channel();
        let (counts, unasked) = watch::channel(0);
        let options = ConnectOptions::new()
            .user_and_password(user.to_owned(), password.to_owned())
            .custom_inbox_prefix(inbox)
            .event_callback(move |event| {
                let text = event.to_string();
                if text.contains(USER_INFO_SUBJECT) {
                    counts.send_modify(|count| *count += 1);
                }
                let _ = tell.send(text);
                std::future::ready(())
            });
        match options.connect(url).await {
            Ok(client) => Self {
                client,
                user_info_denials: unasked,
                denials: refusals,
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
        let mut unasked = self.user_info_denials.clone();
        unasked.mark_unchanged();
        let question = Request::new().timeout(None);
        let answered = async {
            tokio::select! {
                _ = self.client.send_request(USER_INFO_SUBJECT, question) => {}
                _ = unasked.changed() => {}
            }
        };
        let taken = timeout(DENIAL_TIMEOUT, answered).await;
        assert!(
            taken.is_ok(),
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
            Ok(message) => Some(ReceivedMessage {
                subject: message.subject.to_string(),
                headers: message.headers.as_ref().map(pairs).unwrap_or_default(),
                payload: message.payload.to_vec(),
            }),
            Err(error) if error.kind() == RequestErrorKind::NoResponders => None,
            Err(error) => panic!("no response on `{subject}`: {error}"),
        }
    }

    /// Collects the messages on this subject from now on.
    pub async fn listen(&self, subject: &str) -> mpsc::UnboundedReceiver<ReceivedMessage> {
        let mut subscriber = self.subscribe(subject).await;
        self.flush().await;
        let (tell, heard) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            while let Some(message) = subscriber.next().await {
                let headers = message.headers.as_ref().map(pairs).unwrap_or_default();
                let said = tell.send(ReceivedMessage {
                    subject: message.subject.to_string(),
                    headers,
                    payload: message.payload.to_vec(),
                });
                if said.is_err() {
                    return;
                }
            }
        });
        heard
    }

    /// Responds to each message on this subject with the result of `answer`.
    pub async fn respond(
        &self,
        subject: &str,
        answer: impl Fn(&[(String, String)], &[u8]) -> Vec<u8> + Send + 'static,
    ) -> JoinHandle<()> {
        let mut subscriber = self.subscribe(subject).await;
        self.flush().await;
        let client = self.client.clone();
        tokio::spawn(async move {
            while let Some(message) = subscriber.next().await {
                let headers = message.headers.as_ref().map(pairs).unwrap_or_default();
                let Some(reply) = message.reply else { continue };
                let said = answer(&headers, &message.payload);
                // The caller may have disconnected.
                let _ = client.publish(reply, said.into()).await;
            }
        })
    }

    async fn subscribe(&self, subject: &str) -> Subscriber {
        match self.client.subscribe(subject.to_owned()).await {
            Ok(subscriber) => subscriber,
            Err(error) => panic!("cannot subscribe to `{subject}`: {error}"),
        }
    }

    async fn is_denied(&mut self, what: &str) -> bool {
        self.publish(FORBIDDEN_SUBJECT, b"x").await;
        let mut refused = false;
        loop {
            let Ok(Some(text)) = timeout(DENIAL_TIMEOUT, self.denials.recv()).await else {
                panic!("expected the broker to deny `{FORBIDDEN_SUBJECT}`");
            };
            refused |= text.contains(what);
            if text.contains(FORBIDDEN_SUBJECT) {
                return refused;
            }
        }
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
