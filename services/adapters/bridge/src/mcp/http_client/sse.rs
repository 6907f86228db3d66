//! The HTTP+SSE transport of protocol 2024-11-05. The server sends all messages on one event stream, whose first event
//! specifies where the client posts its own.

use std::sync::Arc;

use futures::StreamExt as _;
use rmcp::{
    RoleClient,
    model::{ClientJsonRpcMessage, ServerJsonRpcMessage},
    transport::{Transport, streamable_http_client::StreamableHttpClient as _},
};

use super::{Error, Headers, HttpClient, exact::Events, is_unauthorized};

pub struct SseTransport {
    http: HttpClient,
    events: Events,
}

impl SseTransport {
    pub async fn open(mut http: HttpClient) -> Result<Self, Error> {
        let (credentials, ..) = http.authorize(Headers::new()).await?;
        let get = || http.get_stream(Arc::from(""), None, None, None, Headers::new());
        let mut events = match get().await {
            Err(error) if is_unauthorized(&error) => {
                http.connection.invalidate(&credentials);
                get().await?
            }
            opened => opened?,
        };
        let location = loop {
            let event = events.next().await.ok_or(Error::UnexpectedEndOfStream)??;
            if event.event.as_deref() == Some("endpoint") {
                break event.data.unwrap_or_default();
            }
        };
        let base = http.connection.url();
        // Another origin must not receive the credentials.
        let url = base
            .join(location.trim())
            .ok()
            .filter(|it| it.origin() == base.origin());
        let Some(url) = url else {
            return Err(Error::UnexpectedServerResponse(
                "its message endpoint is not on the server's origin".into(),
            ));
        };
        http.messages_url = Some(url);
        Ok(Self { http, events })
    }
}

impl Transport<RoleClient> for SseTransport {
    type Error = Error;

    fn send(
        &mut self,
        message: ClientJsonRpcMessage,
    ) -> impl Future<Output = Result<(), Error>> + Send + 'static {
        let http = self.http.clone();
        async move { http.post(&message, None, &Headers::new()).await.map(drop) }
    }

    async fn receive(&mut self) -> Option<ServerJsonRpcMessage> {
        loop {
            let event = self.events.next().await?.ok()?;
            if let Some(data) = event.data
                && event.event.is_none_or(|it| it == "message")
            {
                if let Ok(message) = serde_json::from_str(&data) {
                    return Some(message);
                }
                tracing::warn!("ignoring an invalid message from the MCP server");
            }
        }
    }

    async fn close(&mut self) -> Result<(), Error> {
        self.events = futures::stream::empty().boxed();
        Ok(())
    }
}
