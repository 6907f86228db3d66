//! Delivers the messages of an [`Outbox`](super::outbox::Outbox) in order.

use std::time::Duration;

use client::failure::Failure;
use contracts::{
    operations::call::{AuthorizeInput, CallDecision},
    problem::Code,
};
use tokio::time::Instant;

use super::{
    files,
    outbox::{Message, RecordedCall},
    plane::{self, Plane},
    session::{SessionFiles, SessionTask},
};

/// How long a hook delivers the messages of its own session, after the time for which it may wait anyway. The next
/// event continues with the rest.
const OWN_TIME_MAX: Duration = Duration::from_secs(10);

/// How long a hook delays its agent for the messages of other sessions.
const OTHERS_TIME_MAX: Duration = Duration::from_secs(3);

/// The request of the task that records offline calls after their own task has ended.
const LATE_REQUEST: &str = "Record the calls that ran offline in a session whose task has ended";

pub struct Delivery<'a> {
    pub plane: &'a Plane<'a>,
    pub files: &'a SessionFiles,
}

/// What remains in an outbox after a delivery.
#[derive(PartialEq, Eq)]
pub enum Remainder {
    /// Nothing, or only offline calls that have to wait.
    Nothing,
    /// The messages for which there was no time.
    Backlog,
}

/// The state of one pass through an outbox.
#[derive(Default)]
struct Pass {
    late_task: Option<SessionTask>,
    /// Whether an offline call has to wait, for example for a hold. The later ones then wait too.
    is_delayed: bool,
}

impl Delivery<'_> {
    /// Returns the session's task, and opens it if there is none. A session has one task, because the model remembers
    /// what it read for earlier prompts.
    pub async fn task(&self, request: &str) -> Result<SessionTask, Failure> {
        if let Some(task) = self.files.task()? {
            return Ok(task);
        }
        Ok(self.files.save_task(self.plane.open_task(request).await?)?)
    }

    /// Delivers this session's messages.
    pub async fn send_own(&self, wait_until: Instant) -> Result<Remainder, Failure> {
        let outbox = self.files.outbox();
        if outbox.is_empty() {
            return Ok(Remainder::Nothing);
        }
        let until = wait_until.max(Instant::now()) + OWN_TIME_MAX;
        let _lock = if let Some(lock) = files::try_lock(&outbox.lock_file())? {
            lock
        } else {
            let lock = files::lock(&outbox.lock_file()).await?;
            if self.plane.was_just_unreachable() {
                return Err(plane::no_response());
            }
            lock
        };
        self.send_until(until).await
    }

    /// Delivers what other sessions have left behind. After a failure, their messages remain for a later event.
    pub async fn send_others(&self) {
        let until = Instant::now() + OTHERS_TIME_MAX;
        for session in self.files.with_messages(&self.plane.id) {
            let Ok(Some(_lock)) = files::try_lock(&session.outbox().lock_file()) else {
                continue;
            };
            let other = Delivery {
                plane: self.plane,
                files: &session,
            };
            let _ = other.send_until(until).await;
        }
    }

    /// Drops the messages that the control plane will never accept, such as a prompt for a task that is full or has
    /// ended.
    async fn send_until(&self, until: Instant) -> Result<Remainder, Failure> {
        let mut pass = Pass::default();
        for (file, message) in self.files.outbox().messages() {
            let is_offline = message.is_offline();
            if is_offline && pass.is_delayed {
                continue;
            }
            if Instant::now() >= until {
                return Ok(Remainder::Backlog);
            }
            // The first prompt opens the task, so its failure must be reported.
            let opens_task = self.files.task()?.is_none();
            let is_call = matches!(message, Message::OfflineCall { .. });
            match self.send(message, &mut pass).await {
                Err(failure)
                    if opens_task
                        || plane::is_transient(&failure)
                        || (is_call && plane::is_locked_out(&failure)) =>
                {
                    return Err(failure);
                }
                Err(failure) => {
                    if has_task_ended(&failure) {
                        self.files.mark_ended()?;
                    }
                    self.plane.note("not recorded", &failure.to_string());
                }
                Ok(()) if is_offline && pass.is_delayed => continue,
                Ok(()) => {}
            }
            files::remove(&file)?;
        }
        Ok(Remainder::Nothing)
    }

    async fn send(&self, message: Message, pass: &mut Pass) -> Result<(), Failure> {
        match (message, self.files.task()?) {
            (Message::Request(request), None) => self.task(&request).await.map(drop),
            (Message::Request(request), Some(task)) => {
                self.plane.continue_task(task, request).await
            }
            (Message::Report(report), Some(task)) => self.plane.report(&task, &report).await,
            (Message::Report(_), None) => Ok(()),
            (
                Message::OfflineCall {
                    action,
                    inputs,
                    token,
                },
                _,
            ) => {
                self.record(&plane::authorize_input(&action, &inputs, token)?, pass)
                    .await
            }
            (Message::OfflineResult { token, result }, _) => {
                let file = self.files.outbox().recorded_file(&token);
                // A call that policy did not allow has been recorded without a step that could have a result.
                if let Some(call) = files::read::<RecordedCall>(&file)? {
                    let report = result.into_report(call.execution_id, token);
                    self.plane.report(&call.task, &report).await?;
                    files::remove(&file)?;
                }
                Ok(())
            }
        }
    }

    /// Records a call that has run offline.
    async fn record(&self, input: &AuthorizeInput, pass: &mut Pass) -> Result<(), Failure> {
        let file = self.files.outbox().recorded_file(&input.token);
        if file.exists() {
            return Ok(());
        }
        let mut task = match &pass.late_task {
            Some(task) => task.clone(),
            None => self.task("").await?,
        };
        let output = match self.plane.authorize(&task, input).await {
            Err(failure) if has_task_ended(&failure) => {
                self.files.mark_ended()?;
                task = self.plane.open_task(LATE_REQUEST).await?;
                pass.late_task = Some(task.clone());
                self.plane.authorize(&task, input).await?
            }
            result => result?,
        };
        if output.decision == CallDecision::Allowed {
            let execution_id = output.execution_id;
            return Ok(files::write(&file, &RecordedCall { execution_id, task })?);
        }
        if output.decision == CallDecision::Pending {
            if plane::approval_reason(&output).is_none() {
                pass.is_delayed = true;
                return Ok(());
            }
            let reason = "the call has already run offline, so an approval would change nothing";
            self.plane.withdraw(&task, &output, reason).await?;
        }
        let link = self.plane.link(&output)?;
        let text = format!(
            "policy does not allow a call that ran offline, so it has no recorded result: {link}"
        );
        self.plane.note("warning", &text);
        Ok(())
    }
}

/// Returns whether a request failed because its task was closed, has expired, or has lost its credential.
pub fn has_task_ended(failure: &Failure) -> bool {
    failure.status() == Some(401) || failure.has_code(Code::TaskEnded)
}
