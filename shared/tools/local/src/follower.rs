//! Learns what is applied, by checking in with the projectors.

use std::time::Duration;

use client::{
    failure::Failure,
    retry::{Backoff, RetryLimits},
};
use contracts::{
    canonical::Digest,
    facts::facts_digest,
    ids::WorkspaceId,
    runner::{Applied, CHECK_IN_INTERVAL, CheckIn, GATEWAY, replica_subject, runner_subject},
};
use edge::replica::host_name;
use host::clock::{Ambient as _, System};
use serde::Serialize;
use tokio::time::{Instant, sleep, timeout};
use worker::{CheckInError, Worker};

use crate::worker_login::WorkerLogin;

/// The pause after a response without news, which an overloaded projector sends at once.
const PAUSE: Duration = Duration::from_secs(1);

/// How long a stopping process waits for the response to its last check-in.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);

pub const CHECK_IN_DENIED: &str = "the broker does not let this user ask what is applied: regenerate its configuration with `controlplane broker-config`, and reload it";

/// The kind of broker user that checks in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum User {
    Worker,
    Gateway,
}

pub struct Follower {
    worker: Worker,
    workspace: WorkspaceId,
    subject: String,
    pub id: Digest,
    /// The last response.
    pub applied: Option<Applied>,
    pub is_denied: bool,
    /// When the projectors first failed to respond, unless they have responded since.
    pub lost_at: Option<Instant>,
    backoff: Backoff,
}

/// Absent if the check-in is not permitted.
pub type Response = Option<Result<Applied, CheckInError>>;

/// Connects to the broker, however long that takes.
pub async fn connect(login: &WorkerLogin) -> Result<Worker, Failure> {
    let warn = |failure: &Failure, _| tracing::warn!("{}", failure.chain());
    RetryLimits::FOREVER.retry(|| login.connect(), warn).await
}

/// Identifies a process after a restart, because no two processes have the same state file.
pub fn lasting_id(state: Option<&std::path::Path>) -> Option<Digest> {
    let file = std::path::absolute(state?).ok()?;
    Some(facts_digest(&(host_name(), file.to_string_lossy())))
}

impl Follower {
    pub async fn new(worker: Worker, workspace: WorkspaceId, user: User) -> Self {
        let mut follower = Self {
            subject: match user {
                User::Worker => runner_subject(&workspace),
                User::Gateway => replica_subject(GATEWAY, &workspace),
            },
            worker,
            workspace,
            id: Digest::from_bytes(System.random_bytes()),
            applied: None,
            is_denied: false,
            lost_at: None,
            backoff: Backoff::default(),
        };
        follower.check_access().await;
        follower
    }

    pub fn sequence(&self) -> Option<u64> {
        self.applied.as_ref().map(|it| it.sequence)
    }

    /// Reports `status`, and waits until the catalog has changed or the interval has passed. Cancel-safe.
    pub async fn check_in(&self, status: Option<impl Serialize + Sync>) -> Response {
        if self.is_denied {
            sleep(CHECK_IN_INTERVAL).await;
            return None;
        }
        let check_in = CheckIn {
            id: self.id,
            status,
            known: self.sequence(),
        };
        let earliest = sleep(PAUSE);
        let response = self.worker.check_in(&self.subject, &check_in).await;
        if response
            .as_ref()
            .is_ok_and(|it| Some(it) == self.applied.as_ref())
        {
            earliest.await;
        }
        Some(response)
    }

    pub async fn receive(&mut self, response: Response) {
        match response {
            Some(Ok(applied)) => {
                if self.lost_at.take().is_some() {
                    tracing::info!("the control plane responds again");
                }
                self.backoff = Backoff::default();
                self.applied = Some(applied);
            }
            Some(Err(error)) => {
                if self.lost_at.is_none() {
                    tracing::warn!("cannot learn what is applied, so nothing new starts: {error}");
                    self.lost_at = Some(Instant::now());
                }
                self.backoff.wait().await;
                self.check_access().await;
            }
            None => self.check_access().await,
        }
    }

    /// Without a response, the projectors forget this process a little later.
    pub async fn leave(&self) {
        let check_in = CheckIn::<()> {
            id: self.id,
            status: None,
            known: None,
        };
        if !self.is_denied {
            let _ = timeout(
                LEAVE_TIMEOUT,
                self.worker.check_in(&self.subject, &check_in),
            )
            .await;
        }
    }

    async fn check_access(&mut self) {
        let access = self.worker.access(self.workspace.as_str()).await;
        let is_denied = !access.may_check_in(&self.subject);
        if is_denied && !self.is_denied {
            tracing::error!("{CHECK_IN_DENIED}");
        }
        self.is_denied = is_denied;
    }
}
