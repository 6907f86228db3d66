//! An HTTP server that records its requests.

use std::sync::{Arc, Mutex};

use axum::{
    Json, Router,
    http::{HeaderMap, StatusCode, Uri},
};
use serde_json::Value;
use tokio::net::TcpListener;

#[derive(Clone)]
pub struct Request {
    pub uri: String,
    pub headers: HeaderMap,
    pub body: String,
}

pub struct Server {
    pub url: String,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl Server {
    /// `respond` receives each request and its number, starting at 1.
    pub async fn start(
        respond: impl Fn(&Request, usize) -> (u16, Value) + Clone + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let requests = Arc::<Mutex<Vec<Request>>>::default();
        let recorded = Arc::clone(&requests);
        let handle = move |uri: Uri, headers, body| {
            let uri = uri.to_string();
            let request = Request { uri, headers, body };
            let mut recorded = recorded.lock().unwrap();
            let (status, body) = respond(&request, recorded.len() + 1);
            recorded.push(request);
            std::future::ready((StatusCode::from_u16(status).unwrap(), Json(body)))
        };
        tokio::spawn(axum::serve(listener, Router::new().fallback(handle)).into_future());
        Self { url, requests }
    }

    pub fn requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap().clone()
    }
}
