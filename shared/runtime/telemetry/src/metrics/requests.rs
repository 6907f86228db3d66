//! Metrics of requests over HTTP and NATS.

use std::time::Duration;

use contracts::registry::{FeedName, OperationName};
use prometheus_client::metrics::{family::Family, gauge::Gauge, histogram::Histogram};
use reqwest::StatusCode;

use super::registry::{Counts, Durations, MetricRegistry, labels};

labels!(OfRequest {
    operation: &'static str,
    interface: &'static str,
    status: &'static str
});
labels!(OfInterface { interface: &'static str });

labels!(OfTurnedAway {
    interface: &'static str,
    reason: &'static str
});

/// Buckets that range from an in-memory response to a command that waits for another service.
const REQUEST_SECONDS: [f64; 13] = [
    0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0,
];

/// The target of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestTarget {
    Operation(OperationName),
    Feed(FeedName),
    /// Anything else: published documents, health, and unknown paths.
    Other,
}

/// The protocol of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Interface {
    Http,
    Nats,
}

/// The reason why a request was not admitted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RejectionReason {
    /// The credential is missing or invalid.
    Unauthenticated,
    /// The request exceeds a limit.
    Limited,
    /// The path or method is not supported.
    Unsupported,
    /// Authentication is temporarily unavailable.
    Failed,
    /// Other reasons.
    Other,
}

#[derive(Debug)]
pub struct Requests {
    durations: Durations<OfRequest>,
    in_flight: Family<OfInterface, Gauge>,
    rejected: Counts<OfTurnedAway>,
}

impl Default for Requests {
    /// Initializes the series for every reason to zero.
    fn default() -> Self {
        let rejections = Counts::<OfTurnedAway>::default();
        for interface in [Interface::Http, Interface::Nats] {
            for cause in RejectionReason::ALL {
                drop(rejections.get_or_create(&OfTurnedAway {
                    interface: interface.as_str(),
                    reason: cause.as_str(),
                }));
            }
        }
        Self {
            rejected: rejections,
            durations: Durations::new_with_constructor(
                (|| Histogram::new(REQUEST_SECONDS)) as fn() -> Histogram,
            ),
            in_flight: Family::default(),
        }
    }
}

impl Requests {
    pub(super) fn register(&self, registry: &mut MetricRegistry) {
        registry.duration_family(
            "request",
            "Duration of requests by operation, interface (`http`, `nats`) and HTTP status. For a feed, the \
             time to open it",
            &self.durations,
        );
        registry.family(
            "requests_in_flight",
            "Requests currently being processed",
            &self.in_flight,
        );
        registry.family(
            "requests_turned_away",
            "Requests that were not admitted, by interface and reason: `unauthenticated`, `limited` \
             (concurrency limit exceeded), `not_served` (unknown path or method), `failed` (the caller could \
             not be identified), `other`. They appear in no other metric and in no trace",
            &self.rejected,
        );
    }

    pub fn record_rejection(&self, interface: Interface, cause: RejectionReason) {
        let label = OfTurnedAway {
            interface: interface.as_str(),
            reason: cause.as_str(),
        };
        self.rejected.get_or_create(&label).inc();
    }

    /// Counts a request as in flight until the returned guard is dropped.
    pub fn track_request(&self, interface: Interface) -> InFlight {
        let interface = interface.as_str();
        let gauge = self
            .in_flight
            .get_or_create_owned(&OfInterface { interface });
        InFlight::of(&gauge)
    }

    pub fn record_response(
        &self,
        target: RequestTarget,
        interface: Interface,
        status: StatusCode,
        elapsed: Duration,
    ) {
        let label = OfRequest {
            operation: target.as_str(),
            interface: interface.as_str(),
            status: status_label(status),
        };
        self.durations
            .get_or_create(&label)
            .observe(elapsed.as_secs_f64());
    }
}

impl RejectionReason {
    const ALL: [Self; 5] = [
        Self::Unauthenticated,
        Self::Limited,
        Self::Unsupported,
        Self::Failed,
        Self::Other,
    ];

    /// Returns the reason for an error status, or `None` for any other status.
    pub fn of(status: StatusCode) -> Option<Self> {
        if !status.is_client_error() && !status.is_server_error() {
            return None;
        }
        match status.as_u16() {
            401 => Some(Self::Unauthenticated),
            429 => Some(Self::Limited),
            404 | 405 => Some(Self::Unsupported),
            500.. => Some(Self::Failed),
            _ => Some(Self::Other),
        }
    }

    const fn as_str(self) -> &'static str {
        match self {
            Self::Unauthenticated => "unauthenticated",
            Self::Limited => "limited",
            Self::Unsupported => "not_served",
            Self::Failed => "failed",
            Self::Other => "other",
        }
    }
}

/// A guard that increments a gauge until it is dropped.
#[derive(Debug)]
pub struct InFlight(Gauge);

impl InFlight {
    pub fn of(gauge: &Gauge) -> Self {
        gauge.inc();
        Self(gauge.clone())
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.dec();
    }
}

impl RequestTarget {
    /// Returns the label value, which comes from a closed set.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Operation(name) => name.entry().key,
            Self::Feed(name) => name.entry().key,
            Self::Other => "other",
        }
    }
}

impl Interface {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Nats => "nats",
        }
    }
}

/// Maps a status to a closed set of label values: the status itself if it is known, and otherwise its class.
fn status_label(status: StatusCode) -> &'static str {
    match status.as_u16() {
        200 => "200",
        201 => "201",
        204 => "204",
        304 => "304",
        400 => "400",
        401 => "401",
        403 => "403",
        404 => "404",
        405 => "405",
        409 => "409",
        413 => "413",
        415 => "415",
        422 => "422",
        429 => "429",
        500 => "500",
        503 => "503",
        504 => "504",
        other if other < 300 => "2xx",
        other if other < 400 => "3xx",
        other if other < 500 => "4xx",
        _ => "5xx",
    }
}
