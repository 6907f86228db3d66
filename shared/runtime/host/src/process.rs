//! A running service process and the state shared by its tasks.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use contracts::{event::Service, ids::Incarnation, time::Timestamp};
use journal::Journal;
use telemetry::{logging::Process, metrics::Metrics, trace::export::Tracer};
use tokio_util::sync::CancellationToken;

use crate::{
    access::Recorder,
    catalogue::Follower,
    clock::Ambient,
    freshness::{AsOf, FOLD_AGE_MAX},
    health::Health,
};

/// The state shared by all tasks of a running service.
pub struct Host {
    pub service: Service,
    pub incarnation: Incarnation,
    pub ambient: Arc<dyn Ambient>,
    pub journal: Arc<dyn Journal>,
    pub catalogue: Follower,
    pub health: Health,
    pub access: Recorder,
    pub ack_wait: Duration,
    /// The maximum age of a loaded aggregate state that events may be appended to.
    pub fold_age_max: Duration,
    pub shutdown: CancellationToken,
    /// Replaces the usual time that calls in flight get to finish at shutdown.
    pub drain_timeout: OnceLock<Duration>,
    /// The fatal error that is stopping the process, if any.
    pub failure: OnceLock<String>,
    pub metrics: Arc<Metrics>,
    /// The span exporter, if tracing is enabled.
    pub tracer: Option<Tracer>,
}

impl Host {
    /// Creates the host for a starting process, without a tracer.
    pub fn new(
        service: Service,
        journal: Arc<dyn Journal>,
        ambient: Arc<dyn Ambient>,
        ack_wait: Duration,
        shutdown: CancellationToken,
    ) -> Self {
        let metrics = Metrics::new(service, ambient.now());
        Self {
            service,
            incarnation: ambient.incarnation(),
            ambient,
            catalogue: Follower::of_service(Arc::clone(&journal), service),
            journal,
            health: Health::default(),
            access: Recorder::default(),
            ack_wait,
            fold_age_max: FOLD_AGE_MAX,
            shutdown,
            drain_timeout: OnceLock::new(),
            failure: OnceLock::new(),
            metrics: Arc::new(metrics),
            tracer: None,
        }
    }

    pub fn now(&self) -> Timestamp {
        self.ambient.now()
    }

    /// Returns `true` if a state read at `as_of` is recent enough to append to. See [`AsOf::is_fresh`].
    pub fn is_fresh(&self, as_of: AsOf) -> bool {
        as_of.is_fresh(self.journal.as_ref(), self.fold_age_max)
    }

    /// Returns the identity of the process for logs and spans.
    pub fn process(&self) -> Process {
        Process {
            service: self.service,
            incarnation: self.incarnation,
        }
    }

    /// Stops the process after a fatal error. The supervisor is expected to restart it.
    pub fn fail(&self, reason: String) {
        tracing::error!(reason, "fatal error, shutting down");
        let _ = self.failure.set(reason);
        self.shutdown.cancel();
    }
}
