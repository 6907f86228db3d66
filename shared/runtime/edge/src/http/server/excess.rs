//! A connection beyond a limit. It gets one response: health probes are served as usual, and any other request is
//! rejected with an error that names the limit.

use std::{
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use axum::{
    Router,
    extract::Request,
    http::{HeaderValue, Method, header::CONNECTION},
    response::{IntoResponse as _, Response},
};
use contracts::problem::{Code, Problem};
use futures::{TryStreamExt as _, future};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tower::{ServiceExt as _, service_fn};

use crate::{
    http::{HttpRejection, rejection::RejectionContext},
    probes,
};

/// How long the connection stays open even if newer connections are waiting for its slot.
const LIFETIME_MIN: Duration = Duration::from_millis(100);

/// How long the client has to send its request, and how long a probe may then take.
const TIMEOUT: Duration = Duration::from_secs(5);

/// How long to read the body of a rejected request. If the connection were closed while the client is still
/// sending, the client would see a reset instead of the response.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub(super) struct Excess {
    /// The limit that was reached, such as `limit of 960 concurrent connections`.
    limit: Arc<str>,
    is_crowded: watch::Receiver<bool>,
    is_probe: Arc<AtomicBool>,
}

impl Excess {
    pub fn new(limit: Arc<str>, is_crowded: watch::Receiver<bool>) -> Self {
        Self {
            limit,
            is_crowded,
            is_probe: Arc::default(),
        }
    }

    /// Returns the routes for this connection, given those for regular connections.
    pub fn restrict(&self, routes: Router) -> Router {
        let excess = self.clone();
        Router::new().fallback_service(service_fn(move |request| {
            let excess = excess.clone();
            let routes = routes.clone();
            async move { Ok::<_, Infallible>(excess.respond(routes, request).await) }
        }))
    }

    /// Waits until the connection must be closed.
    pub async fn expired(mut self) {
        sleep(LIFETIME_MIN).await;
        let _ = timeout(TIMEOUT, self.is_crowded.wait_for(|is_crowded| *is_crowded)).await;
        if self.is_probe.load(Ordering::Relaxed) {
            sleep(TIMEOUT).await;
        }
    }

    async fn respond(self, routes: Router, request: Request) -> Response {
        let is_probe = request.method() == Method::GET && probes::is_probe(request.uri().path());
        let mut response = if is_probe {
            self.is_probe.store(true, Ordering::Relaxed);
            routes.oneshot(request).await.into_response()
        } else {
            let context = RejectionContext::of(&request);
            let chunks = request.into_body().into_data_stream();
            let _ = timeout(DISCARD_TIMEOUT, chunks.try_for_each(|_| future::ok(()))).await;
            let detail = format!(
                "the request was not processed because the server has reached its {}: close unused connections, \
                 and retry after the delay in the `Retry-After` header",
                self.limit
            );
            let rejection = HttpRejection::from(Problem::new(Code::ServiceUnavailable, detail));
            context.annotate_response(rejection.into_response())
        };
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(CONNECTION, close);
        response
    }
}
