//! In-memory request-reply.

use async_trait::async_trait;
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};

use super::{MemoryJournal, state::Server};
use crate::{
    Unavailable,
    permissions::CROSS_ACCOUNT_PREFIX,
    request::{HEADERS_MAX, Incoming, Reply, Request, RequestError, Requests, Respond},
};

/// The number of requests that can be queued for one server. Further requests are dropped, as on a slow connection.
const QUEUE: usize = 1024;

impl MemoryJournal {
    pub(super) fn serve_subject(&self, subject: &str, _queue: &str) -> Box<dyn Requests> {
        let (requests, incoming) = mpsc::channel(QUEUE);
        self.shared.lock().servers.push(Server {
            subject: subject.to_owned(),
            requests,
        });
        Box::new(RequestQueue(incoming))
    }

    pub(super) async fn send_request(&self, request: Request) -> Result<Reply, RequestError> {
        let Request {
            subject,
            headers,
            payload,
            timeout: time_limit,
            // Ignored, because an in-memory response cannot break a connection.
            dedicated_connection: _,
        } = request;
        let (responder, response) = oneshot::channel();
        let incoming = Incoming {
            subject: subject.clone(),
            too_many_headers: headers.len() > HEADERS_MAX,
            headers,
            payload,
            // There are no accounts in memory, so treat every request as cross-account.
            reply: Some(format!("{CROSS_ACCOUNT_PREFIX}memory")),
            responder: Box::new(Responder(responder)),
        };
        let sent = {
            let mut state = self.shared.lock();
            state.servers.retain(|server| !server.requests.is_closed());
            let found = state
                .servers
                .iter()
                .position(|server| matches(&server.subject, &subject));
            let Some(found) = found else {
                return Err(RequestError::NoResponders { subject });
            };
            // Rotate the servers for round-robin delivery.
            let server = state.servers.remove(found);
            let sent = server.requests.try_send(incoming).is_ok();
            state.servers.push(server);
            sent
        };
        match timeout(time_limit, response).await {
            Ok(Ok(reply)) if sent => Ok(reply),
            Ok(_) | Err(_) => Err(RequestError::Timeout {
                subject,
                timeout: time_limit,
            }),
        }
    }
}

fn matches(pattern: &str, subject: &str) -> bool {
    let mut tokens = subject.split('.');
    for pattern_token in pattern.split('.') {
        match (pattern_token, tokens.next()) {
            (">", Some(_)) => return true,
            ("*", Some(_)) => {}
            (pattern_token, Some(token)) if pattern_token == token => {}
            (_, Some(_) | None) => return false,
        }
    }
    tokens.next().is_none()
}

struct RequestQueue(mpsc::Receiver<Incoming>);

#[async_trait]
impl Requests for RequestQueue {
    async fn next(&mut self) -> Option<Incoming> {
        self.0.recv().await
    }

    async fn drain(&mut self) {
        self.0.close();
    }
}

struct Responder(oneshot::Sender<Reply>);

#[async_trait]
impl Respond for Responder {
    async fn respond(self: Box<Self>, reply: Reply) -> Result<(), Unavailable> {
        // The requester may have given up.
        let _ = self.0.send(reply);
        Ok(())
    }
}
