//! A reverse proxy that injects a scripted fault into each request.

use std::{
    collections::VecDeque,
    io,
    sync::{Arc, Mutex},
};

use axum::{
    Router,
    body::{Body, Bytes},
    extract::State,
    http::{HeaderMap, StatusCode, Uri},
    response::{IntoResponse as _, Response},
};
use tokio::{net::TcpListener, sync::Notify, time::timeout};

use crate::{support::transports::PATIENCE, world::World};

#[derive(Clone, Copy)]
pub enum Fault {
    None,
    /// Holds the request until [`Proxy::resume`].
    Stall,
    RateLimit,
    /// Closes the connection in the middle of the response.
    Drop,
}

pub struct Proxy {
    pub url: String,
    upstream: String,
    http: reqwest::Client,
    faults: Mutex<VecDeque<Fault>>,
    stalled: Notify,
    resumed: Notify,
}

impl Proxy {
    pub async fn start(world: &World, faults: impl Into<VecDeque<Fault>>) -> Arc<Self> {
        // Fails harmlessly if another test has already installed the provider.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy = Arc::new(Self {
            url: format!("http://{}", listener.local_addr().unwrap()),
            upstream: world.context_field("/url"),
            http: client::api::client().unwrap(),
            faults: Mutex::new(faults.into()),
            stalled: Notify::new(),
            resumed: Notify::new(),
        });
        let routes = Router::new().fallback(relay).with_state(Arc::clone(&proxy));
        tokio::spawn(async move { axum::serve(listener, routes).await });
        proxy
    }

    pub async fn stalled(&self) {
        timeout(PATIENCE, self.stalled.notified()).await.unwrap();
    }

    pub fn resume(&self) {
        self.resumed.notify_one();
    }
}

async fn relay(
    State(proxy): State<Arc<Proxy>>,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let fault = proxy.faults.lock().unwrap().pop_front();
    match fault.unwrap_or(Fault::None) {
        Fault::None => {}
        Fault::Stall => {
            proxy.stalled.notify_one();
            proxy.resumed.notified().await;
        }
        Fault::RateLimit => {
            return (StatusCode::TOO_MANY_REQUESTS, [("retry-after", "1")]).into_response();
        }
        Fault::Drop => {
            // The first chunk exceeds the server's write buffer, so it is sent before the error.
            let chunks = [Ok(vec![b' '; 1 << 20]), Err(io::Error::other("dropped"))];
            return Body::from_stream(futures::stream::iter(chunks)).into_response();
        }
    }
    let mut request = proxy.http.post(format!("{}{uri}", proxy.upstream));
    for name in ["authorization", "content-type"] {
        request = request.header(name, &headers[name]);
    }
    match request.body(body).send().await {
        Ok(response) => (response.status(), response.bytes().await.unwrap()).into_response(),
        Err(_) => StatusCode::BAD_GATEWAY.into_response(),
    }
}
