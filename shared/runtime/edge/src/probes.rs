//! Endpoints for operators: `/healthz` reports liveness, `/readyz` reports readiness, and `/metrics` returns
//! metrics. They require no authentication and expose no workspace data.

mod cache;

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    Json, Router,
    extract::State,
    http::{
        HeaderValue, StatusCode,
        header::{CACHE_CONTROL, CONTENT_TYPE},
    },
    response::{IntoResponse as _, Response},
    routing::get,
};
use host::{
    health::{Health, UnreadyReason},
    observe,
};
use journal::{Journal, health::HealthError};
use serde_json::{Value, json};
use telemetry::metrics::Metrics;

use self::cache::CachedQuery;

const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Returns `true` if `path` is one of these endpoints. They are served even when other requests are rejected.
pub fn is_probe(path: &str) -> bool {
    matches!(path, "/healthz" | "/readyz" | "/metrics")
}

/// The readiness of a process, based on its own health and the state of the log in the broker.
#[derive(Clone)]
pub struct Readiness {
    health: Health,
    pub journal: Arc<dyn Journal>,
    log: Arc<CachedQuery<Option<HealthError>>>,
}

impl Readiness {
    pub fn new(health: Health, journal: Arc<dyn Journal>) -> Self {
        Self {
            health,
            journal,
            log: Arc::default(),
        }
    }

    /// Returns the reasons why the process is not ready, keyed by component, such as `log`. An empty map means that
    /// the process is ready.
    pub async fn reasons(&self) -> BTreeMap<&'static str, UnreadyReason> {
        let log_error = if self.journal.is_connected() {
            self.log.get_or_fetch(self.journal.health_error()).await
        } else {
            Some(HealthError::Unreachable)
        };
        let mut reasons = self.health.current_reasons();
        if let Some(log_error) = log_error {
            reasons.insert("log", log_error.into());
        }
        reasons
    }
}

/// Returns the routes `/healthz` and `/readyz`.
pub fn routes(readiness: Readiness) -> Router {
    Router::new()
        .route(
            "/healthz",
            get(|| async { Json(json!({ "status": "alive" })) }),
        )
        .route("/readyz", get(ready))
        .with_state(readiness)
}

async fn ready(State(readiness): State<Readiness>) -> (StatusCode, Json<Value>) {
    let reasons = readiness.reasons().await;
    if reasons.is_empty() {
        (StatusCode::OK, Json(json!({ "status": "ready" })))
    } else {
        let reasons: BTreeMap<_, _> = reasons
            .into_iter()
            .map(|(topic, reason)| (topic, reason.to_string()))
            .collect();
        let body = json!({ "status": "not_ready", "reasons": reasons });
        (StatusCode::SERVICE_UNAVAILABLE, Json(body))
    }
}

/// Returns the `/metrics` route. Like the health endpoints it requires no authentication, because it exposes only
/// built-in names and the names of broker servers.
pub fn metrics(metrics: Arc<Metrics>, readiness: Readiness) -> Router {
    Router::new()
        .route("/metrics", get(render_metrics))
        .with_state((metrics, readiness))
}

async fn render_metrics(State((metrics, readiness)): State<(Arc<Metrics>, Readiness)>) -> Response {
    // Trigger a refresh of the broker's storage metrics without waiting for it. The new values appear in the next
    // scrape.
    metrics.archiving.store_refresh.notify_one();
    let headers = [
        (CONTENT_TYPE, HeaderValue::from_static(OPEN_METRICS)),
        (CACHE_CONTROL, HeaderValue::from_static("no-store")),
    ];
    let is_ready = readiness.reasons().await.is_empty();
    let text = metrics.render(is_ready, observe::connection(readiness.journal.as_ref()));
    (headers, text).into_response()
}
