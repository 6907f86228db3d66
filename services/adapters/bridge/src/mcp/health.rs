//! Whether a server could be reached when that was last tried.

use std::time::Duration;

use contracts::{
    operations::health::{ToolState, ToolStatus},
    step_error::StepError,
};
use tokio::{sync::watch, time::timeout};
use worker::Reply;

use super::{
    connection::McpConnection,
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
    pub phase: Phase,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// An attempt is still running, so another one would start the server twice.
    Starting,
    /// It is tried until it starts.
    Down,
    /// It may start, but has stopped during a call, or lacked a client's variable. Only an answered call shows that it works.
    CallFailed,
}

/// A start that is reported as slow. If it is abandoned, the server is tried again like any that has failed.
struct SlowStart<'a>(&'a Health);

impl Drop for SlowStart<'_> {
    fn drop(&mut self) {
        self.0.0.send_if_modified(|outage| {
            let starting = outage.as_mut().filter(|it| it.phase == Phase::Starting);
            starting.map(|it| it.phase = Phase::Down).is_some()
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
            self.fail(
                endpoint,
                ToolStatus::because(ToolState::Failed, reason),
                Phase::Starting,
            );
            slow = Some(SlowStart(self));
            attempt.await
        };
        match &opened {
            Ok(_) => self.recover(|it| it != Phase::CallFailed),
            Err(OpenError::RateLimited(_)) => {}
            Err(error) => self.fail(endpoint, status(endpoint, error), Phase::Down),
        }
        drop(slow);
        opened
    }

    /// Records what a call on an open connection shows about the whole server.
    pub async fn record_call(
        &self,
        endpoint: &Endpoint,
        connection: &McpConnection,
        reply: &Reply,
    ) {
        let Reply::Error(failure) = reply else {
            return self.recover(|it| it == Phase::CallFailed);
        };
        let code = StepError::parse(&failure.code);
        if matches!(
            code,
            Some(
                StepError::CredentialsUnavailable
                    | StepError::ToolUnauthorized
                    | StepError::ToolUnreachable
            )
        ) {
            let status = status(endpoint, &OpenError::Credentials(failure.clone()));
            self.fail(endpoint, status, Phase::Down);
        } else if code == Some(StepError::ToolBrokeOff)
            && let Some(output) = connection.last_output().await
        {
            let mut reason =
                "it stopped during its last call, and is started again for the next one".to_owned();
            if !output.is_empty() {
                reason = format!("{reason}. Its last output was:{}", end_of(&output));
            }
            self.fail(
                endpoint,
                ToolStatus::because(ToolState::Failed, reason),
                Phase::CallFailed,
            );
        } else if matches!(code, Some(StepError::ToolFailed | StepError::ToolRefused)) {
            self.recover(|it| it == Phase::CallFailed);
        }
    }

    /// Records that the server cannot be started or reached with a client's values.
    pub fn record_unsent(&self, endpoint: &Endpoint, cause: &str) {
        let status = ToolStatus::because(
            ToolState::Failed,
            format!("its last call was not sent: {cause}"),
        );
        self.fail(endpoint, status, Phase::CallFailed);
    }

    fn recover(&self, is_over: impl Fn(Phase) -> bool) {
        self.0
            .send_if_modified(|outage| outage.take_if(|it| is_over(it.phase)).is_some());
    }

    fn fail(&self, endpoint: &Endpoint, status: ToolStatus, phase: Phase) {
        self.0.send_replace(Some(Outage {
            status,
            endpoint: endpoint.clone(),
            phase,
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
        format!(
            "it exits when it is started. It is tried again until you have fixed this error:{}",
            end_of(output)
        )
    } else if let (OpenError::Credentials(failure), Kind::Http(connection)) =
        (error, &endpoint.kind)
        && failure.code == StepError::ToolUnauthorized.as_str()
        && let Some(sources) = connection.secret_sources()
    {
        format!("it rejects its credentials: correct {sources}")
    } else {
        error.to_string()
    };
    ToolStatus::because(ToolState::Failed, reason)
}

fn end_of(output: &str) -> String {
    let skipped = output.chars().count().saturating_sub(OUTPUT_CHARS_MAX);
    let end: String = output.chars().skip(skipped).collect();
    if skipped > 0 {
        format!(" …{end}")
    } else {
        end
    }
}
