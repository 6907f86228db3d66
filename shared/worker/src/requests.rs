//! Requests from the control plane that are not calls. Their bodies are neither cached nor logged.

use async_nats::Message;
use bytes::Bytes;
use futures::StreamExt as _;

use crate::{ServeError, Worker};

const INTAKE_INBOX: &str = "_INBOX_intake.";

/// A request can stay open while its call is queued, so this exceeds the queued calls of many executors.
const REQUESTS_MAX: usize = 16_384;

impl Worker {
    /// Responds to requests from intake and the executor on `cp.skill.<workspace>.<name>.<token>` until `shutdown`
    /// completes. One worker of the entry point receives each request.
    pub async fn serve_requests<H, A>(
        &self,
        workspace: &str,
        name: &str,
        token: &str,
        handler: H,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), ServeError>
    where
        H: Fn(Bytes) -> A,
        A: Future<Output = Bytes>,
    {
        let subject = format!("cp.skill.{workspace}.{name}.{token}");
        let requests = self.subscribe(subject.clone()).await?;
        requests
            .take_until(shutdown)
            .for_each_concurrent(REQUESTS_MAX, |request| {
                self.respond(&subject, request, &handler)
            })
            .await;
        Ok(())
    }

    async fn respond<A: Future<Output = Bytes>>(
        &self,
        subject: &str,
        request: Message,
        handler: &impl Fn(Bytes) -> A,
    ) {
        let reply_to = request
            .reply
            .filter(|it| it.starts_with(INTAKE_INBOX) || it.starts_with(&self.caller_inbox));
        if let Some(reply_to) = reply_to
            && request.subject.as_str() == subject
        {
            let reply = handler(request.payload).await;
            if let Err(error) = self.link.client.publish(reply_to, reply).await {
                tracing::error!(subject, %error, "failed to deliver a reply");
            }
        } else {
            tracing::warn!(
                subject,
                "rejected a request that is not from the control plane"
            );
        }
    }
}
