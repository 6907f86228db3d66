//! A local collector with scripted responses.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex},
};

use axum::{
    Router,
    body::Bytes,
    extract::State,
    http::{HeaderMap, StatusCode, header::RETRY_AFTER},
    response::IntoResponse,
    routing::post,
};
use opentelemetry_proto::tonic::{
    collector::trace::v1::{
        ExportTracePartialSuccess, ExportTraceServiceRequest, ExportTraceServiceResponse,
    },
    trace::v1::{ResourceSpans, Span},
};
use prost::Message as _;
use telemetry::trace::settings;
use tokio::net::TcpListener;

/// The response to one request.
pub enum Answer {
    Status(u16),
    /// A status and a `Retry-After` delay in seconds.
    After(u16, u32),
    /// A partial success that rejects this many spans.
    Without(i64),
}

pub struct Collector {
    url: String,
    script: Arc<Mutex<Script>>,
}

#[derive(Default)]
struct Script {
    answers: VecDeque<Answer>,
    requests: Vec<(HeaderMap, ExportTraceServiceRequest)>,
}

impl Collector {
    /// Starts a collector that returns these responses first and then accepts everything.
    pub async fn start(answers: impl IntoIterator<Item = Answer>) -> Self {
        let script = Arc::new(Mutex::new(Script {
            answers: answers.into_iter().collect(),
            requests: Vec::new(),
        }));
        let routes = Router::new()
            .route("/v1/traces", post(take))
            .with_state(Arc::clone(&script));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/v1/traces", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, routes).await });
        Self { url, script }
    }

    pub fn settings(&self) -> settings::Collector {
        settings::Collector::at(self.url.clone())
    }

    /// Returns all requests so far, each with its headers and the spans of one process.
    pub fn requests(&self) -> Vec<(HeaderMap, ResourceSpans)> {
        let script = self.script.lock().unwrap();
        let requests = script.requests.iter().cloned();
        requests
            .map(|(headers, mut request)| {
                assert_eq!(request.resource_spans.len(), 1);
                (headers, request.resource_spans.remove(0))
            })
            .collect()
    }

    /// Returns all spans that were sent, whether or not they were accepted.
    pub fn spans(&self) -> Vec<Span> {
        let requests = self.requests().into_iter();
        let scopes = requests.flat_map(|(_, of_process)| of_process.scope_spans);
        scopes.flat_map(|scope| scope.spans).collect()
    }
}

async fn take(
    State(script): State<Arc<Mutex<Script>>>,
    headers: HeaderMap,
    body: Bytes,
) -> impl IntoResponse {
    let request = ExportTraceServiceRequest::decode(body).unwrap();
    let mut script = script.lock().unwrap();
    script.requests.push((headers, request));
    let mut response = ExportTraceServiceResponse::default();
    let mut headers = HeaderMap::new();
    let status = match script.answers.pop_front() {
        None => 200,
        Some(Answer::Status(status)) => status,
        Some(Answer::After(status, seconds)) => {
            headers.insert(RETRY_AFTER, seconds.into());
            status
        }
        Some(Answer::Without(rejected_spans)) => {
            response.partial_success = Some(ExportTracePartialSuccess {
                rejected_spans,
                error_message: "too old".to_owned(),
            });
            200
        }
    };
    let status = StatusCode::from_u16(status).unwrap();
    (status, headers, response.encode_to_vec())
}
