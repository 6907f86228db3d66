//! The limits on a request head. `hyper` enforces them, but its error response has no body and cannot be
//! customized. [`HeadLimitStream`] replaces that response with one that names the limits.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, ReadBuf},
    time::timeout,
};

/// The maximum size of a request head and of the response buffer. Ample for tokens and query strings.
pub(super) const HEAD_BYTES_MAX: usize = 64 * 1024;

/// The maximum number of headers. This is the default of `hyper`, which parses more slowly if a limit is set.
const HEADERS_MAX: usize = 100;

/// The status lines that `hyper` sends for an oversized head.
const STATUS_LINES: [&str; 2] = [
    "HTTP/1.1 431 Request Header Fields Too Large\r\n",
    "HTTP/1.1 414 URI Too Long\r\n",
];

/// How long to read the rest of the request, so that the client sees the response instead of a reset.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct HeadLimitStream<S> {
    stream: S,
    /// The status line of the response that was withheld.
    withheld: Option<&'static str>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> HeadLimitStream<S> {
    pub fn new(stream: S) -> Self {
        Self {
            stream,
            withheld: None,
        }
    }

    /// Sends the replacement if a response was withheld. Call this when `hyper` has finished with the stream.
    pub async fn finish(mut self) -> io::Result<()> {
        let Some(status_line) = self.withheld else {
            return Ok(());
        };
        let body = format!(
            "the URL and headers of the request exceed the limit of {HEAD_BYTES_MAX} bytes or {HEADERS_MAX} \
             headers: send large values in the body\n"
        );
        let response = format!(
            "{status_line}connection: close\r\ncontent-type: text/plain\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        self.stream.write_all(response.as_bytes()).await?;
        self.stream.shutdown().await?;
        let mut sink = tokio::io::sink();
        let discard = tokio::io::copy(&mut self.stream, &mut sink);
        timeout(DISCARD_TIMEOUT, discard).await?.map(drop)
    }

    /// Returns `true` if `bytes` are the empty error response of `hyper`, which must then not be sent.
    fn withhold(&mut self, bytes: &[u8]) -> bool {
        let is_empty_response = |line: &&str| {
            bytes.starts_with(line.as_bytes())
                && bytes.ends_with(b"\r\n\r\n")
                && String::from_utf8_lossy(bytes).contains("\r\ncontent-length: 0\r\n")
        };
        let status_line = STATUS_LINES.into_iter().find(is_empty_response);
        self.withheld = self.withheld.or(status_line);
        status_line.is_some()
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for HeadLimitStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for HeadLimitStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.withhold(bytes) {
            return Poll::Ready(Ok(bytes.len()));
        }
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if let [bytes] = slices
            && self.withhold(bytes)
        {
            return Poll::Ready(Ok(bytes.len()));
        }
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.withheld.is_some() {
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
