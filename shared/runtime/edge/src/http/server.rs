//! Connection handling. Both the number of connections and their idle time are limited. A client that trickles its
//! handshake or request head, or that does not read its response, is disconnected.
//!
//! * `acceptor`: counts connections and open files
//! * `excess`: responds to connections beyond a limit
//! * `head_limit`, `write_timeout`: limits on a single connection

mod acceptor;
mod excess;
mod head_limit;
mod write_timeout;

use std::{future::pending, pin::pin, sync::Arc, time::Duration};

use axum::Router;
use hyper::server::conn::http1;
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::timeout,
};
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;

use self::{
    acceptor::{Accepted, Acceptor},
    head_limit::{HEAD_BYTES_MAX, HeadLimitStream},
    write_timeout::WriteTimeoutStream,
};
use super::tls::Tls;

/// Connection limits and timeouts.
#[derive(Debug, Clone, Copy)]
pub struct ConnectionLimits {
    /// The maximum number of concurrent connections. It is lowered if the open file limit requires that. Further
    /// connections can request only health probes.
    pub connections_max: usize,
    /// The number of file descriptors that a connection needs.
    pub files_per_connection: usize,
    /// The TLS handshake timeout, measured from when the connection is accepted.
    pub handshake_timeout: Duration,
    /// The timeout for receiving a request head, measured from the first byte of the connection or the end of the
    /// previous request. Also the idle timeout.
    pub head_timeout: Duration,
    /// How long the client may leave response data unread.
    pub write_timeout: Duration,
    /// The grace period for in-flight requests at shutdown.
    pub drain_timeout: Duration,
}

impl Default for ConnectionLimits {
    /// Returns the default limits. The connection limit covers both feeds and requests, and stays below the usual
    /// limit of 1,024 open files per process. A request head of a few kilobytes arrives in one packet, so the
    /// timeouts accommodate even very poor networks. The drain timeout does not exceed the time that other
    /// processes wait for this one to stop.
    fn default() -> Self {
        Self {
            connections_max: 960,
            files_per_connection: 1,
            handshake_timeout: Duration::from_secs(10),
            head_timeout: Duration::from_secs(20),
            write_timeout: Duration::from_secs(30),
            drain_timeout: Duration::from_secs(2),
        }
    }
}

impl ConnectionLimits {
    /// Returns the limits of an address that serves MCP, where each waiting call keeps a connection open.
    pub fn for_agents() -> Self {
        Self {
            connections_max: 4000,
            ..Self::default()
        }
    }
}

/// Serves until `shutdown` is cancelled, then gives in-flight requests time to finish.
pub async fn serve(
    listener: TcpListener,
    tls: Option<Arc<Tls>>,
    routes: Router,
    shutdown: CancellationToken,
    limits: ConnectionLimits,
) {
    let mut acceptor = Acceptor::new(listener, limits);
    let mut connections = JoinSet::new();
    while let Some(accepted) = shutdown.run_until_cancelled(acceptor.next()).await {
        // Reap the connections that have finished.
        while connections.try_join_next().is_some() {}
        let Accepted {
            stream,
            slot,
            excess,
        } = accepted;
        let routes = match &excess {
            None => routes.clone(),
            Some(excess) => excess.restrict(routes.clone()),
        };
        let tls = tls.clone();
        let shutdown = shutdown.clone();
        connections.spawn(async move {
            let expired = async {
                match excess {
                    None => pending().await,
                    Some(excess) => excess.expired().await,
                }
            };
            tokio::select! {
                biased;
                () = serve_stream(stream, tls, routes, shutdown, limits) => {}
                () = expired => {}
            }
            drop(slot);
        });
    }
    drop(acceptor);
    let ended = async { while connections.join_next().await.is_some() {} };
    if timeout(limits.drain_timeout, ended).await.is_err() {
        tracing::info!("aborting requests that did not finish within the grace period");
    }
}

async fn serve_stream(
    stream: TcpStream,
    tls: Option<Arc<Tls>>,
    routes: Router,
    shutdown: CancellationToken,
    limits: ConnectionLimits,
) {
    // Disable Nagle's algorithm: a response is a single write, so delaying it to coalesce packets gains nothing.
    let _ = stream.set_nodelay(true);
    let stream = WriteTimeoutStream::new(stream, limits.write_timeout);
    match tls {
        None => serve_connection(stream, routes, shutdown, limits).await,
        Some(tls) => {
            if let Some(stream) = tls_handshake(stream, &tls, &shutdown, limits).await {
                serve_connection(stream, routes, shutdown, limits).await;
            }
        }
    }
}

/// Performs the TLS handshake. Returns `None` if it fails or times out.
async fn tls_handshake(
    stream: WriteTimeoutStream,
    tls: &Tls,
    shutdown: &CancellationToken,
    limits: ConnectionLimits,
) -> Option<TlsStream<WriteTimeoutStream>> {
    let handshake = timeout(limits.handshake_timeout, tls.accept(stream));
    let result = tokio::select! {
        result = handshake => result,
        // Abandon the handshake at shutdown. No request has arrived yet, so none is lost.
        () = shutdown.cancelled() => return None,
    };
    match result {
        Ok(Ok(stream)) => Some(stream),
        Ok(Err(error)) => {
            tracing::debug!(%error, "TLS handshake failed");
            None
        }
        Err(_) => {
            tracing::debug!("TLS handshake timed out");
            None
        }
    }
}

async fn serve_connection<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    routes: Router,
    shutdown: CancellationToken,
    limits: ConnectionLimits,
) {
    let mut stream = HeadLimitStream::new(stream);
    let ended = {
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(limits.head_timeout)
            .max_buf_size(HEAD_BYTES_MAX)
            .serve_connection(TokioIo::new(&mut stream), TowerToHyperService::new(routes));
        let mut connection = pin!(connection);
        tokio::select! {
            ended = connection.as_mut() => ended,
            () = shutdown.cancelled() => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        }
    };
    // An error here means that the client is gone.
    let _ = stream.finish().await;
    if let Err(error) = ended {
        tracing::debug!(
            reason = journal::format_error_chain(&error),
            "connection closed with an error"
        );
    }
}
