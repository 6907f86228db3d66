//! The state that all commands of a process share.

use std::{sync::Arc, time::Duration};

use auth::principals::Declarations;
use edge::http::admission::Authenticator;
use host::process::Host;
use tokio::sync::{Mutex, Semaphore};

use crate::{queue::Queue, quota::Quotas, repetitions::Repetitions};

/// The maximum number of outcomes awaited concurrently, limited because each needs a consumer on the broker.
/// Additional requests wait for a free slot, up to the outcome timeout.
const WAITS_MAX: usize = 256;

/// Like [`WAITS_MAX`], for callers that wait for approvers. Their waits are long, and must not delay other requests.
const LONG_WAITS_MAX: usize = 512;

/// The maximum number of submissions that wait for their result. Further ones respond at once, and their clients use
/// the projector's feed, which needs no consumer on the broker and no request slot.
const RESULT_WAITS_MAX: usize = 32;

/// State shared by all commands.
pub(crate) struct Intake {
    pub host: Arc<Host>,
    pub authenticator: Arc<Authenticator>,
    pub outcome_timeout: Duration,
    pub waits: Semaphore,
    pub long_waits: Semaphore,
    pub result_waits: Semaphore,
    pub quotas: Quotas,
    pub queue: Queue,
    pub repetitions: Repetitions,
    pub evaluator: policy::verifier::PolicyEvaluator,
    /// The version of the principals file that this process last recorded.
    pub recorded_principals: Mutex<Option<Arc<Declarations>>>,
}

impl Intake {
    pub fn new(
        host: Arc<Host>,
        authenticator: Arc<Authenticator>,
        outcome_timeout: Duration,
        quotas: Quotas,
    ) -> Arc<Self> {
        Arc::new(Self {
            quotas,
            queue: Queue::default(),
            repetitions: Repetitions::default(),
            evaluator: policy::verifier::PolicyEvaluator::default(),
            recorded_principals: Mutex::default(),
            host,
            authenticator,
            outcome_timeout,
            waits: Semaphore::new(WAITS_MAX),
            long_waits: Semaphore::new(LONG_WAITS_MAX),
            result_waits: Semaphore::new(RESULT_WAITS_MAX),
        })
    }
}
