//! Graceful service shutdown.
//!
//! After a stop signal, a service keeps serving briefly while reporting not ready, so that load balancers have time
//! to stop routing to it. After a fatal error, it serves only health and metrics requests until one more metrics
//! scrape, because the metrics show the cause and are lost when the process exits.

use std::{sync::Arc, time::Duration};

use axum::{
    extract::{Request, State},
    http::{HeaderValue, header::CONNECTION},
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use contracts::{
    event::Service,
    problem::{Code, Problem},
};
use host::{health::UnreadyReason, process::Host};
use tokio::{
    signal::unix::{Signal, SignalKind, signal},
    sync::watch,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use crate::http::{HttpRejection, rejection::RejectionContext};

/// If the metrics were scraped within this interval, another scrape is expected.
const SCRAPE_INTERVAL_MAX: Duration = Duration::from_mins(1);

const TOPIC: &str = "process";
const METRICS: &str = "/metrics";

/// The signals that stop a service. A signal that arrives before it is awaited is not lost.
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    pub fn listen() -> std::io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
        })
    }

    /// Waits for the next signal and returns its kind.
    pub async fn next(&mut self) -> SignalKind {
        tokio::select! {
            _ = self.terminate.recv() => SignalKind::terminate(),
            _ = self.interrupt.recv() => SignalKind::interrupt(),
        }
    }
}

/// The shutdown state of a service.
pub struct ShutdownState {
    host: Arc<Host>,
    /// Cancelled when the service starts draining. From then on, each connection is closed after its next response.
    draining: CancellationToken,
    /// When the metrics were last scraped.
    scraped_at: watch::Sender<Option<Instant>>,
}

/// Shuts down on SIGUSR1, with enough time for slow calls to finish.
pub(super) fn drain_on_signal(host: Arc<Host>) -> std::io::Result<()> {
    let mut requests = signal(SignalKind::user_defined1())?;
    if host.service == Service::Projector {
        // It starts an erasure run instead. The handler stays installed, so the signal never ends the process.
        return Ok(());
    }
    tokio::spawn(async move {
        requests.recv().await;
        let _ = host.drain_timeout.set(super::EXECUTOR_DRAIN_TIMEOUT);
        host.shutdown.cancel();
    });
    Ok(())
}

impl ShutdownState {
    pub fn new(host: Arc<Host>) -> Self {
        Self {
            host,
            draining: CancellationToken::new(),
            scraped_at: watch::Sender::new(None),
        }
    }

    /// Waits for a signal and starts the shutdown. After SIGTERM, waits for `grace` first. Ctrl-C or a second
    /// signal starts the shutdown immediately.
    pub async fn shut_down_on_signal(&self, mut signals: Signals, grace: Duration) {
        if signals.next().await == SignalKind::terminate() && !grace.is_zero() {
            let reason = UnreadyReason::new("the process is shutting down");
            self.host.health.unready(TOPIC, reason);
            self.draining.cancel();
            tracing::info!(
                grace_ms = grace.as_millis(),
                "received SIGTERM: serving requests until load balancers have drained"
            );
            tokio::select! {
                () = sleep(grace) => {}
                _ = signals.next() => {}
            }
        }
        self.host.shutdown.cancel();
    }

    /// After a fatal error, waits for a final scrape of the metrics, which show the cause. Returns immediately if
    /// the metrics are not being scraped.
    pub async fn wait_for_final_scrape(&self) {
        if self.host.failure.get().is_none() {
            return;
        }
        let reason = UnreadyReason::new("the process failed and must be restarted: see its log");
        self.host.health.unready(TOPIC, reason);
        let mut scrapes = self.scraped_at.subscribe();
        let is_scraped = scrapes
            .borrow_and_update()
            .is_some_and(|at| at.elapsed() < SCRAPE_INTERVAL_MAX);
        if is_scraped {
            let _ = timeout(SCRAPE_INTERVAL_MAX, scrapes.changed()).await;
        }
    }
}

/// Middleware that rejects requests after a fatal error and records metrics scrapes.
pub async fn shutdown_middleware(
    State(state): State<Arc<ShutdownState>>,
    request: Request,
    next: Next,
) -> Response {
    let path = request.uri().path();
    let is_scrape = path == METRICS;
    let is_probe = crate::probes::is_probe(path);
    let has_failed = state.host.failure.get().is_some();
    let mut response = if has_failed && !is_probe {
        let problem = Problem::new(
            Code::ServiceUnavailable,
            format!(
                "this process is shutting down: {}",
                Code::ServiceUnavailable.advice()
            ),
        );
        RejectionContext::of(&request)
            .annotate_response(HttpRejection::from(problem).into_response())
    } else {
        next.run(request).await
    };
    if state.draining.is_cancelled() || has_failed {
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(CONNECTION, close);
    }
    if is_scrape {
        state.scraped_at.send_replace(Some(Instant::now()));
    }
    response
}
