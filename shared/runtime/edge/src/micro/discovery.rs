//! NATS microservice discovery and statistics: `$SRV.PING`, `$SRV.INFO` and `$SRV.STATS`. Each request can address
//! all services, one service by name, or one instance by ID.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use contracts::{registry::OperationName, time::Timestamp};
use host::process::Host;
use journal::format_error_chain;
use journal::{
    Journal, Unavailable,
    request::{Incoming, Reply},
};
use serde::Serialize;

/// The subjects of all discovery requests. Every instance receives every request.
const SUBJECTS: &str = "$SRV.>";

/// The description of an endpoint for discovery.
#[derive(Debug, Clone, Serialize)]
pub struct Endpoint {
    name: String,
    pub subject: String,
    queue_group: String,
    metadata: BTreeMap<&'static str, String>,
}

impl Endpoint {
    pub fn of(operation: OperationName, prefix: &str, queue: &str) -> Self {
        let entry = operation.entry();
        let name = operation.short_name();
        Self {
            // Microservice endpoint names cannot contain dots.
            name: name.replace('.', "-"),
            subject: format!("{prefix}.*.*.{name}"),
            queue_group: queue.to_owned(),
            metadata: BTreeMap::from([
                ("grant", entry.grant.to_string()),
                ("kind", entry.kind.as_str().to_owned()),
                ("operation", entry.key.to_owned()),
                ("version", entry.version.to_owned()),
            ]),
        }
    }
}

/// The description of this instance, included in every response.
#[derive(Debug, Clone, Serialize)]
struct Identity {
    name: String,
    id: String,
    version: &'static str,
    metadata: BTreeMap<&'static str, String>,
}

#[derive(Serialize)]
struct ServiceDescription<'a> {
    #[serde(rename = "type")]
    kind: &'static str,
    #[serde(flatten)]
    identity: &'a Identity,
    #[serde(flatten)]
    rest: DescriptionDetails<'a>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum DescriptionDetails<'a> {
    Ping {},
    Info {
        description: &'static str,
        endpoints: &'a [Endpoint],
    },
    Stats {
        started: Timestamp,
        endpoints: Vec<EndpointStats<'a>>,
    },
}

/// An endpoint's request counts and processing times, in nanoseconds.
#[derive(Serialize)]
struct EndpointStats<'a> {
    name: &'a str,
    subject: &'a str,
    queue_group: &'a str,
    num_requests: u64,
    num_errors: u64,
    last_error: &'a str,
    processing_time: u64,
    average_processing_time: u64,
}

#[derive(Debug, Clone, Default)]
struct EndpointCounters {
    requests: u64,
    errors: u64,
    last_error: String,
    processing_time: Duration,
}

/// The endpoints of an instance and their request counts.
pub struct Statistics {
    identity: Identity,
    endpoints: Vec<Endpoint>,
    started: Timestamp,
    counts: Mutex<Vec<EndpointCounters>>,
}

impl Statistics {
    pub fn new(host: &Host, endpoints: Vec<Endpoint>) -> Self {
        Self {
            identity: Identity {
                name: format!("control-plane-{}", host.service),
                id: host.incarnation.to_string(),
                version: env!("CARGO_PKG_VERSION"),
                metadata: BTreeMap::new(),
            },
            counts: Mutex::new(vec![EndpointCounters::default(); endpoints.len()]),
            endpoints,
            started: host.now(),
        }
    }

    pub fn endpoints(&self) -> &[Endpoint] {
        &self.endpoints
    }

    pub fn record(&self, endpoint: usize, elapsed: Duration, error: Option<String>) {
        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(count) = counts.get_mut(endpoint) else {
            return;
        };
        count.requests += 1;
        count.processing_time += elapsed;
        if let Some(error) = error {
            count.errors += 1;
            count.last_error = error;
        }
    }

    /// Builds the response to a discovery request on `subject`. Returns `None` if the request addresses another
    /// service or instance.
    fn build_response(&self, subject: &str) -> Option<Vec<u8>> {
        let mut tokens = subject.split('.').skip(1);
        let verb = tokens.next()?;
        let is_addressed = tokens.next().is_none_or(|name| name == self.identity.name)
            && tokens.next().is_none_or(|id| id == self.identity.id)
            && tokens.next().is_none();
        if !is_addressed {
            return None;
        }
        let counts;
        let (kind, rest) = match verb {
            "PING" => (
                "io.nats.micro.v1.ping_response",
                DescriptionDetails::Ping {},
            ),
            "INFO" => (
                "io.nats.micro.v1.info_response",
                DescriptionDetails::Info {
                    description: "Control plane operations",
                    endpoints: &self.endpoints,
                },
            ),
            "STATS" => {
                counts = self
                    .counts
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .clone();
                (
                    "io.nats.micro.v1.stats_response",
                    DescriptionDetails::Stats {
                        started: self.started,
                        endpoints: self
                            .endpoints
                            .iter()
                            .zip(&counts)
                            .map(endpoint_stats)
                            .collect(),
                    },
                )
            }
            _ => return None,
        };
        serde_json::to_vec(&ServiceDescription {
            kind,
            identity: &self.identity,
            rest,
        })
        .ok()
    }
}

fn endpoint_stats<'a>(
    (endpoint, count): (&'a Endpoint, &'a EndpointCounters),
) -> EndpointStats<'a> {
    let elapsed = u64::try_from(count.processing_time.as_nanos()).unwrap_or(u64::MAX);
    EndpointStats {
        name: &endpoint.name,
        subject: &endpoint.subject,
        queue_group: &endpoint.queue_group,
        num_requests: count.requests,
        num_errors: count.errors,
        last_error: &count.last_error,
        processing_time: elapsed,
        average_processing_time: elapsed.checked_div(count.requests).unwrap_or(0),
    }
}

/// Responds to discovery requests for this instance until the connection closes.
pub async fn serve_discovery(
    host: &Host,
    journal: &dyn Journal,
    statistics: &Arc<Statistics>,
) -> Result<impl Future<Output = ()> + use<>, Unavailable> {
    // Each instance uses its own queue group so that it receives every request.
    let queue = format!("{}-{}", host.service, host.incarnation);
    let mut requests = journal.serve(SUBJECTS, &queue).await?;
    let statistics = Arc::clone(statistics);
    Ok(async move {
        while let Some(request) = requests.next().await {
            handle_request(&statistics, request).await;
        }
    })
}

async fn handle_request(statistics: &Statistics, request: Incoming) {
    let Some(payload) = statistics.build_response(&request.subject) else {
        return;
    };
    let reply = Reply {
        headers: Vec::new(),
        payload: payload.into(),
    };
    if let Err(error) = request.respond(reply).await {
        tracing::debug!(
            reason = format_error_chain(&error),
            "cannot send the response"
        );
    }
}
