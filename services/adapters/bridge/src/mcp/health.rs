//! Whether a server could be reached when that was last tried.

use std::time::Duration;

use contracts::{
    operations::health::{ToolState, ToolStatus},
    step_error::StepError,
};
use tokio::{sync::watch, time::timeout};
use worker::Failure;

use super::{
    endpoint::{Endpoint, Kind},
    open_error::OpenError,
};

/// How much of a failed server's output its status has. The cause is usually at the end.
const OUTPUT_CHARS_MAX: usize = 400;

/// How long a server may take to start before that is reported. Its start continues.
const SLOW_START: Duration = Duration::from_secs(15);

/// The sessions of a server share one. Its receivers also wake up when the server's tools have changed.
#[derive(Clone, Default)]
pub struct Health(watch::Sender<Option<Outage>>);

#[derive(Clone)]
pub struct Outage {
    pub status: ToolStatus,
    /// The one that has failed. With other variables, the server may work.
    pub endpoint: Endpoint,
    /// Whether an attempt is still running, so that another one would start the server twice.
    pub is_starting: bool,
}

/// A start that is reported as slow. If it is abandoned, the server is tried again like any that has failed.
struct SlowStart<'a>(&'a Health);

impl Drop for SlowStart<'_> {
    fn drop(&mut self) {
        self.0.0.send_if_modified(|outage| {
            outage
                .as_mut()
                .is_some_and(|it| std::mem::take(&mut it.is_starting))
        });
    }
}

impl Health {
    pub fn outage(&self) -> Option<Outage> {
        self.0.borrow().clone()
    }

    pub fn subscribe(&self) -> watch::Receiver<Option<Outage>> {
        self.0.subscribe()
    }

    pub fn notify(&self) {
        self.0.send_modify(|_outage| {});
    }

    /// Runs and records an attempt to connect.
    pub async fn observe<T>(
        &self,
        endpoint: &Endpoint,
        attempt: impl Future<Output = Result<T, OpenError>>,
    ) -> Result<T, OpenError> {
        let mut attempt = Box::pin(attempt);
        let mut slow = None;
        let opened = if let Ok(opened) = timeout(SLOW_START, &mut attempt).await {
            opened
        } else {
            let reason = format!(
                "it has not answered within {} seconds of its start. Unless it is still installing itself, run its command to see why",
                SLOW_START.as_secs()
            );
            self.0.send_replace(Some(Outage {
                status: ToolStatus::because(ToolState::Failed, reason),
                endpoint: endpoint.clone(),
                is_starting: true,
            }));
            slow = Some(SlowStart(self));
            attempt.await
        };
        match &opened {
            Ok(_) => self.recover(),
            Err(OpenError::RateLimited(_)) => {}
            Err(error) => self.fail(endpoint, status(endpoint, error)),
        }
        drop(slow);
        opened
    }

    /// Records a call that has failed on an open connection, if that concerns the whole server.
    pub fn record_call(&self, endpoint: &Endpoint, failure: &Failure) {
        let is_general = matches!(
            StepError::parse(&failure.code),
            Some(
                StepError::CredentialsUnavailable
                    | StepError::ToolUnauthorized
                    | StepError::ToolUnreachable
            )
        );
        if is_general {
            self.fail(
                endpoint,
                status(endpoint, &OpenError::Credentials(failure.clone())),
            );
        }
    }

    pub fn recover(&self) {
        self.0.send_if_modified(|it| it.take().is_some());
    }

    fn fail(&self, endpoint: &Endpoint, status: ToolStatus) {
        let endpoint = endpoint.clone();
        self.0.send_replace(Some(Outage {
            status,
            endpoint,
            is_starting: false,
        }));
    }
}

pub fn status(endpoint: &Endpoint, error: &OpenError) -> ToolStatus {
    let signs_in = matches!(&endpoint.kind, Kind::Http(it) if it.rejection().is_some());
    if let OpenError::Credentials(failure) = error
        && signs_in
        && !failure.retryable
        && failure.code == StepError::CredentialsUnavailable.as_str()
    {
        return ToolStatus::because(ToolState::NeedsSignIn, &failure.message);
    }
    let reason = if let OpenError::Exited { output, .. } = error {
        let skipped = output.chars().count().saturating_sub(OUTPUT_CHARS_MAX);
        let end: String = output.chars().skip(skipped).collect();
        let ellipsis = if skipped > 0 { " …" } else { "" };
        format!(
            "it exits when it is started. It is tried again until you have fixed this error:{ellipsis}{end}"
        )
    } else {
        error.to_string()
    };
    ToolStatus::because(ToolState::Failed, reason)
}
