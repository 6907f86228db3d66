//! Requests to the collector and its responses. The SDK's exporter reports only whether a batch was accepted, so
//! this module reads the responses to count accepted and rejected spans.

use std::sync::{
    Arc, Mutex, PoisonError,
    atomic::{AtomicUsize, Ordering},
};

use async_trait::async_trait;
use contracts::truncate;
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

use super::{dropped::DropReporter, export::StartError};
use crate::{metrics::spans::DropReason, trace::settings::Collector};

/// The maximum response size that is read. A response contains the number of rejected spans and the reason.
const RESPONSE_BYTES_MAX: usize = 64 * 1024;

/// The result of the latest request, shared between the HTTP client and the exporter.
#[derive(Debug, Clone, Default)]
pub struct LastReport(Arc<Mutex<Option<ExportReport>>>);

#[derive(Debug)]
enum ExportReport {
    /// The batch was accepted. `without` is the number of its spans that the collector rejected.
    Accepted {
        without: usize,
        reason: String,
    },
    Failed {
        why: DropReason,
        reason: String,
    },
}

impl LastReport {
    fn put(&self, report: ExportReport) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(report);
    }

    fn take(&self) -> Option<ExportReport> {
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
    last_report: LastReport,
}

impl Http {
    pub fn open(
        collector: &Collector,
        runtime: Handle,
        reported: LastReport,
    ) -> Result<Self, StartError> {
        let url = Url::parse(&collector.endpoint).map_err(|_| StartError::Address)?;
        let (certificate_file, key_file) = collector.client.clone().unzip();
        let options = Options::unguarded(Tls {
            ca_file: if url.scheme() == "https" {
                collector.ca_file.clone()
            } else {
                None
            },
            certificate_file,
            key_file,
        });
        let mut builder = options.builder(&url)?;
        if let Some(timeout) = collector.timeout {
            builder = builder.timeout(timeout);
        }
        Ok(Self {
            client: builder.build().map_err(SetupError::Client)?,
            runtime,
            last_report: reported,
        })
    }
}

#[async_trait]
impl HttpClient for Http {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let sending = self.runtime.spawn(send(self.client.clone(), request));
        let result = match sending.await {
            Ok(Ok(reply)) => Ok(reply),
            // Remove the URL from the error, because it may contain a password.
            Ok(Err(error)) => Err(error.without_url().into()),
            Err(ended) => Err(HttpError::from(ended)),
        };
        self.last_report.put(match &result {
            Ok(reply) => parse_report(reply),
            Err(error) => ExportReport::Failed {
                why: DropReason::Unreachable,
                reason: cause(error.as_ref()),
            },
        });
        result
    }
}

async fn send(client: Client, request: Request<Bytes>) -> reqwest::Result<Response<Bytes>> {
    let (parts, body) = request.into_parts();
    let builder = client.post(parts.uri.to_string()).headers(parts.headers);
    let mut reply = builder.body(body).send().await?;
    let mut content = Vec::new();
    while let Some(part) = reply.chunk().await? {
        if content.len() + part.len() > RESPONSE_BYTES_MAX {
            content.clear();
            break;
        }
        content.extend_from_slice(&part);
    }
    let mut response = Response::new(Bytes::from(content));
    *response.status_mut() = reply.status();
    *response.headers_mut() = std::mem::take(reply.headers_mut());
    Ok(response)
}

fn parse_report(reply: &Response<Bytes>) -> ExportReport {
    let status = reply.status();
    if status.is_success() {
        let content = ExportTraceServiceResponse::decode(reply.body().clone());
        let partial = content.ok().and_then(|content| content.partial_success);
        let partial = partial.unwrap_or_default();
        return ExportReport::Accepted {
            without: usize::try_from(partial.rejected_spans).unwrap_or(0),
            reason: format!(
                "the collector rejected some spans: {}",
                truncate_for_log(&partial.error_message)
            ),
        };
    }
    let transient_statuses = [
        StatusCode::TOO_MANY_REQUESTS,
        StatusCode::BAD_GATEWAY,
        StatusCode::SERVICE_UNAVAILABLE,
        StatusCode::GATEWAY_TIMEOUT,
    ];
    ExportReport::Failed {
        why: if transient_statuses.contains(&status) {
            DropReason::Unreachable
        } else {
            DropReason::Rejected
        },
        reason: format!("the collector returned {}", status.as_u16()),
    }
}

/// Truncates external text to fit in one log line.
fn truncate_for_log(text: &str) -> String {
    truncate::chars(text, 200)
}

/// An exporter that counts accepted and dropped spans.
#[derive(Debug)]
pub struct CountingExporter {
    pub exporter: opentelemetry_otlp::SpanExporter,
    pub last_report: LastReport,
    pub queued: Arc<AtomicUsize>,
    pub drops: Arc<DropReporter>,
}

impl SpanExporter for CountingExporter {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let spans = batch.len();
        self.queued.fetch_sub(spans, Ordering::Relaxed);
        let exported = self.exporter.export(batch).await;
        match (&exported, self.last_report.take()) {
            (Ok(()), Some(ExportReport::Accepted { without, reason })) => {
                let without = without.min(spans);
                self.drops.record_exported(spans - without);
                if without > 0 {
                    self.drops
                        .record_dropped(DropReason::Rejected, without, &reason);
                }
            }
            (Ok(()), _) => self.drops.record_exported(spans),
            (Err(_), Some(ExportReport::Failed { why: cause, reason })) => {
                self.drops.record_dropped(cause, spans, &reason);
            }
            // An error without a response means that the batch was never sent.
            (Err(error), _) => {
                self.drops
                    .record_dropped(DropReason::Rejected, spans, &error.to_string());
            }
        }
        exported
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.exporter.set_resource(resource);
    }
}
