//! Connection handling. Both the number of connections and their idle time are limited. A client that trickles its
//! handshake or request head, or that does not read its response, is disconnected.

use std::{
    future::Future as _,
    io,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use axum::Router;
use hyper::server::conn::http1;
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{TcpListener, TcpStream},
    sync::Semaphore,
    task::JoinSet,
    time::{Instant, Sleep, sleep, sleep_until, timeout},
};
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;

use super::tls::Tls;

/// The maximum size of a request head and of the response buffer. Ample for tokens and query strings.
const HEAD_BYTES_MAX: usize = 64 * 1024;

/// The delay before accepting again after running out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Connection limits and timeouts.
#[derive(Debug, Clone, Copy)]
pub struct ConnectionLimits {
    /// The maximum number of concurrent connections. Further connections wait to be accepted.
    pub connections_max: usize,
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
            handshake_timeout: Duration::from_secs(10),
            head_timeout: Duration::from_secs(20),
            write_timeout: Duration::from_secs(30),
            drain_timeout: Duration::from_secs(2),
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
    let permits = Arc::new(Semaphore::new(limits.connections_max));
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = accept(&listener, &permits) => accepted,
            // Reap connections as they finish.
            Some(_) = connections.join_next() => continue,
            () = shutdown.cancelled() => break,
        };
        let (stream, permit) = match accepted {
            Ok(accepted) => accepted,
            Err(error) if is_connection_error(&error) => continue,
            Err(error) => {
                tracing::error!(%error, "cannot accept connections");
                tokio::select! {
                    () = sleep(ACCEPT_RETRY_DELAY) => continue,
                    () = shutdown.cancelled() => break,
                }
            }
        };
        // Disable Nagle's algorithm: a response is a single write, so delaying it to coalesce packets gains
        // nothing.
        let _ = stream.set_nodelay(true);
        let (routes, shutdown, tls) = (routes.clone(), shutdown.clone(), tls.clone());
        connections.spawn(async move {
            let stream = WriteTimeoutStream::new(stream, limits.write_timeout);
            match tls {
                None => serve_connection(stream, routes, shutdown, limits).await,
                Some(tls) => {
                    if let Some(stream) = tls_handshake(stream, &tls, &shutdown, limits).await {
                        serve_connection(stream, routes, shutdown, limits).await;
                    }
                }
            }
            drop(permit);
        });
    }
    drop(listener);
    let ended = async { while connections.join_next().await.is_some() {} };
    if timeout(limits.drain_timeout, ended).await.is_err() {
        tracing::info!("aborting requests that did not finish within the grace period");
    }
}

type ConnectionPermit = tokio::sync::OwnedSemaphorePermit;

async fn accept(
    listener: &TcpListener,
    permits: &Arc<Semaphore>,
) -> io::Result<(TcpStream, ConnectionPermit)> {
    let permit = Arc::clone(permits).acquire_owned().await;
    let permit = permit.map_err(io::Error::other)?;
    let (stream, _) = listener.accept().await?;
    Ok((stream, permit))
}

fn is_connection_error(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionRefused
            | io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionReset
    )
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
    let stream = TokioIo::new(stream);
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(limits.head_timeout)
        .max_buf_size(HEAD_BYTES_MAX)
        .serve_connection(stream, TowerToHyperService::new(routes));
    let mut connection = pin!(connection);
    let ended = tokio::select! {
        ended = connection.as_mut() => ended,
        () = shutdown.cancelled() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = ended {
        tracing::debug!(
            reason = journal::format_error_chain(&error),
            "connection closed with an error"
        );
    }
}

/// A stream whose writes time out if they make no progress.
struct WriteTimeoutStream {
    stream: TcpStream,
    write_timeout: Duration,
    /// The deadline of the pending write.
    deadline: Option<Pin<Box<Sleep>>>,
}

impl WriteTimeoutStream {
    fn new(stream: TcpStream, unread_within: Duration) -> Self {
        Self {
            stream,
            write_timeout: unread_within,
            deadline: None,
        }
    }

    fn poll_with_timeout<T>(
        &mut self,
        cx: &mut Context<'_>,
        attempt: impl FnOnce(Pin<&mut TcpStream>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if let Poll::Ready(done) = attempt(Pin::new(&mut self.stream), cx) {
            self.deadline = None;
            return Poll::Ready(done);
        }
        let until = Instant::now() + self.write_timeout;
        let timer = self
            .deadline
            .get_or_insert_with(|| Box::pin(sleep_until(until)));
        ready!(timer.as_mut().poll(cx));
        let error = io::Error::new(io::ErrorKind::TimedOut, "the client stopped reading");
        Poll::Ready(Err(error))
    }
}

impl AsyncRead for WriteTimeoutStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for WriteTimeoutStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_with_timeout(cx, |stream, cx| stream.poll_write(cx, bytes))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.poll_with_timeout(cx, |stream, cx| stream.poll_write_vectored(cx, slices))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_with_timeout(cx, AsyncWrite::poll_flush)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_with_timeout(cx, AsyncWrite::poll_shutdown)
    }
}
