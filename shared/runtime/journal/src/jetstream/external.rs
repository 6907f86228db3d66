//! A connection for requests to other processes, separate from the log's connection.
//!
//! INVARIANT: a malformed response must not close the log's connection. A response can contain data that the NATS
//! client cannot parse, such as a header with a lone carriage return, which closes the connection that receives it.
//! The request connection is opened on first use and reopened after it closes. Requests that were pending on it can
//! be retried on a dedicated connection, where no other response can interfere.

use connection::Connection;
use tokio::{sync::Mutex, time::Instant};

use super::{link::Link, options::ConnectOptions, serve, worker_connections::WorkerConnections};
use crate::{
    Unavailable,
    request::{Reply, Request, RequestError},
};

pub(super) struct ExternalConnection {
    options: ConnectOptions,
    link: Mutex<Option<Link>>,
    workers: WorkerConnections,
}

impl ExternalConnection {
    pub fn new(options: &ConnectOptions) -> Self {
        Self {
            options: ConnectOptions {
                name: format!("{}-requests", options.name),
                ..options.clone()
            },
            link: Mutex::default(),
            workers: WorkerConnections::default(),
        }
    }

    pub async fn request(&self, request: Request) -> Result<Reply, RequestError> {
        if request.dedicated_connection {
            let link = self.open().await?;
            let response = serve::request(&link, request).await;
            link.disconnect().await;
            return response;
        }
        let link = self.link().await?;
        serve::request(&link, request).await
    }

    /// Waits until a response may have been lost because either side lost its connection.
    pub async fn response_lost(&self, subject: &str, since: Instant) {
        // If a response closed the connection, this opens a new one.
        while let Ok(link) = self.link().await {
            let mut reconnections = link.reconnections();
            if !link.is_connected() {
                // Ignore the pending reconnection. A request made while disconnected is sent only afterwards, so
                // its response is not lost.
                reconnections.next().await;
            }
            tokio::select! {
                biased;
                () = reconnections.next() => return,
                () = self.workers.wait_for_loss(&link, subject, since) => return,
                () = link.closed() => {}
            }
        }
        // No connection can be opened. Wait forever, because the caller's request fails with its own connection
        // error.
        std::future::pending::<()>().await;
    }

    pub async fn close(&self) {
        if let Some(link) = self.link.lock().await.take() {
            link.close().await;
        }
    }

    async fn link(&self) -> Result<Link, Unavailable> {
        let mut current = self.link.lock().await;
        if let Some(link) = current.as_ref().filter(|link| !link.is_closed()) {
            return Ok(link.clone());
        }
        if current.is_some() {
            tracing::error!("a response broke the request connection; reconnecting");
        }
        Ok(current.insert(self.open().await?).clone())
    }

    async fn open(&self) -> Result<Link, Unavailable> {
        let link = Connection::open(&self.options.connection())
            .await
            .map(Link::new);
        link.map_err(|error| Unavailable::new("open a connection for requests", error))
    }
}
