//! Requests to the collector and its responses. The SDK's exporter reports only whether a batch was accepted, so
//! this module reads the responses to count accepted and rejected spans.

use std::sync::{
    Arc, Mutex, PoisonError,
    atomic::{AtomicUsize, Ordering},
};

use async_trait::async_trait;
use opentelemetry_http::{Bytes, HttpClient, HttpError, Request, Response};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use opentelemetry_sdk::{
    Resource,
    error::OTelSdkResult,
    trace::{SpanData, SpanExporter},
};
use outbound::{Options, SetupError, Tls, cause};
use prost::Message as _;
use reqwest::{Client, StatusCode, Url};
use tokio::runtime::Handle;

use super::{export::StartError, lost::Losses};
use crate::{metrics::spans::Lost, trace::settings::Collector};

/// The maximum response size that is read. A response contains the number of rejected spans and the reason.
const ANSWER_BYTES_MAX: usize = 64 * 1024;

/// The result of the latest request, shared between the HTTP client and the exporter.
#[derive(Debug, Clone, Default)]
pub struct Reported(Arc<Mutex<Option<Report>>>);

#[derive(Debug)]
enum Report {
    /// The batch was accepted, except for `without` spans.
    Taken {
        without: usize,
        reason: String,
    },
    Not {
        why: Lost,
        reason: String,
    },
}

impl Reported {
    fn put(&self, report: Report) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(report);
    }

    fn take(&self) -> Option<Report> {
        let mut report = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        report.take()
    }
}

/// The HTTP client for the collector.
#[derive(Debug)]
pub struct Http {
    client: Client,
    /// The runtime for the requests. The SDK calls from its own thread, which has no runtime.
    runtime: Handle,
    reported: Reported,
}

impl Http {
    pub fn open(to: &Collector, runtime: Handle, reported: Reported) -> Result<Self, StartError> {
        let url = Url::parse(&to.endpoint).map_err(|_| StartError::Address)?;
        let (certificate_file, key_file) = to.client.clone().unzip();
        let options = Options::unguarded(Tls {
            ca_file: to.ca_file.clone().filter(|_| url.scheme() == "https"),
            certificate_file,
            key_file,
        });
        let mut builder = options.builder(&url)?;
        if let Some(timeout) = to.timeout {
            builder = builder.timeout(timeout);
        }
        Ok(Self {
            client: builder.build().map_err(SetupError::Client)?,
            runtime,
            reported,
        })
    }
}

#[async_trait]
impl HttpClient for Http {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let sending = self.runtime.spawn(send(self.client.clone(), request));
        let answered = match sending.await {
            Ok(Ok(answer)) => Ok(answer),
            // The collector's address may contain a password.
            Ok(Err(error)) => Err(error.without_url().into()),
            Err(ended) => Err(HttpError::from(ended)),
        };
        self.reported.put(match &answered {
            Ok(answer) => report(answer),
            Err(error) => Report::Not {
                why: Lost::Unreachable,
                reason: cause(error.as_ref()),
            },
        });
        answered
    }
}

async fn send(client: Client, request: Request<Bytes>) -> reqwest::Result<Response<Bytes>> {
    let (parts, body) = request.into_parts();
    let asked = client.post(parts.uri.to_string()).headers(parts.headers);
    let mut answer = asked.body(body).send().await?;
    let mut said = Vec::new();
    while let Some(part) = answer.chunk().await? {
        if said.len() + part.len() > ANSWER_BYTES_MAX {
            said.clear();
            break;
        }
        said.extend_from_slice(&part);
    }
    let mut response = Response::new(Bytes::from(said));
    *response.status_mut() = answer.status();
    *response.headers_mut() = std::mem::take(answer.headers_mut());
    Ok(response)
}

fn report(answer: &Response<Bytes>) -> Report {
    let status = answer.status();
    if status.is_success() {
        let said = ExportTraceServiceResponse::decode(answer.body().clone());
        let partial = said.ok().and_then(|said| said.partial_success);
        let partial = partial.unwrap_or_default();
        return Report::Taken {
            without: usize::try_from(partial.rejected_spans).unwrap_or(0),
            reason: format!(
                "the collector rejected some spans: {}",
                clipped(&partial.error_message)
            ),
        };
    }
    let passing = [
        StatusCode::TOO_MANY_REQUESTS,
        StatusCode::BAD_GATEWAY,
        StatusCode::SERVICE_UNAVAILABLE,
        StatusCode::GATEWAY_TIMEOUT,
    ];
    Report::Not {
        why: if passing.contains(&status) {
            Lost::Unreachable
        } else {
            Lost::Refused
        },
        reason: format!("the collector returned {}", status.as_u16()),
    }
}

/// Truncates external text to fit in one log line.
fn clipped(text: &str) -> String {
    text.chars().take(200).collect()
}

/// An exporter that counts accepted and dropped spans.
#[derive(Debug)]
pub struct Counted {
    pub exporter: opentelemetry_otlp::SpanExporter,
    pub reported: Reported,
    pub waiting: Arc<AtomicUsize>,
    pub losses: Arc<Losses>,
}

impl SpanExporter for Counted {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let spans = batch.len();
        self.waiting.fetch_sub(spans, Ordering::Relaxed);
        let exported = self.exporter.export(batch).await;
        match (&exported, self.reported.take()) {
            (Ok(()), Some(Report::Taken { without, reason })) => {
                let without = without.min(spans);
                self.losses.taken(spans - without);
                if without > 0 {
                    self.losses.lost(Lost::Refused, without, &reason);
                }
            }
            (Ok(()), _) => self.losses.taken(spans),
            (Err(_), Some(Report::Not { why, reason })) => self.losses.lost(why, spans, &reason),
            // An error without a response means that the batch was never sent.
            (Err(error), _) => self.losses.lost(Lost::Refused, spans, &error.to_string()),
        }
        exported
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.exporter.set_resource(resource);
    }
}
