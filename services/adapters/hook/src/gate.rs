//! Handles one hook event: records a prompt, authorizes a call, or reports its result.

use std::{path::PathBuf, time::Duration};

use client::{context::DESKTOP_AGENT, failure::Failure};
use contracts::step_error::StepError;
use terminal::session::GlobalArgs;
use tokio::time::{Instant, timeout_at};

use super::{
    Options, Program,
    answer::Answer,
    authorization::Authorization,
    delivery::Delivery,
    event::{Event, Kind, Outcome},
    outbox::Message,
    plane::{self, Plane},
    receipt::Receipt,
    session::SessionFiles,
    transcript,
};

pub struct Gate<'a> {
    pub global: &'a GlobalArgs,
    pub event: &'a Event,
    pub plane: Plane<'a>,
    pub files: SessionFiles,
    pub project: PathBuf,
    /// When a call stops waiting for approval.
    pub wait_until: Instant,
    deadline: Instant,
}

impl<'a> Gate<'a> {
    pub fn new(
        options: &'a Options,
        global: &'a GlobalArgs,
        event: &'a Event,
    ) -> Result<Self, Failure> {
        let start = Instant::now();
        let agent = match &options.agent {
            Some(agent) => agent.clone(),
            None => DESKTOP_AGENT.parse().map_err(anyhow::Error::new)?,
        };
        let plane = Plane::new(global, agent, event.program)?;
        let root = global.context_store()?.hook_sessions();
        let files = SessionFiles::open(&root, &plane.id, &event.session_id)?;
        Ok(Self {
            global,
            event,
            plane,
            project: files.project(&event.root)?,
            files,
            wait_until: start + Duration::from_secs(options.wait),
            deadline: start + options.deadline(),
        })
    }

    /// Responds before the deadline. `configured` is the agent whose settings ran the hook.
    pub async fn answer(&self, configured: Program) -> Result<Answer, Failure> {
        let result = timeout_at(self.deadline, self.handle_once(configured)).await;
        let result = result.unwrap_or_else(|_| Err(plane::no_response()));
        if result.as_ref().is_err_and(plane::is_locked_out) {
            self.plane.suspend_offline_calls()?;
        }
        if result.is_ok() && self.plane.has_responded() && !self.plane.was_just_unreachable() {
            let _ = timeout_at(self.deadline, self.delivery().send_others()).await;
        }
        result
    }

    pub fn delivery(&self) -> Delivery<'_> {
        Delivery {
            plane: &self.plane,
            files: &self.files,
        }
    }

    async fn handle_once(&self, configured: Program) -> Result<Answer, Failure> {
        if !self.event.program.runs_two_hooks() {
            return self.handle().await;
        }
        let kind = &self.event.kind;
        let receipt = Receipt::acquire(&self.files.receipts_directory(), configured, kind).await?;
        if let Some(answer) = receipt.take()? {
            return Ok(answer);
        }
        let result = self.handle().await;
        receipt.leave(match &result {
            Ok(answer) => answer.clone(),
            Err(failure) if matches!(kind, Kind::Call(_)) => Answer::blocked_by(failure),
            Err(_) => Answer::Continue,
        })?;
        result
    }

    async fn handle(&self) -> Result<Answer, Failure> {
        match &self.event.kind {
            Kind::Call(call) => return Authorization::new(self, call).await?.decide().await,
            Kind::Prompt { text, is_from_user } => {
                self.settle_prompts()?;
                if *is_from_user {
                    self.files.outbox().store(&Message::request(text))?;
                }
            }
            Kind::Result { call_id, outcome } => self.store_result(call_id, outcome)?,
            Kind::TurnEnd => self.settle_prompts()?,
        }
        self.send_stored().await?;
        Ok(Answer::Continue)
    }

    /// An outage is no failure if the session is meant to continue offline.
    async fn send_stored(&self) -> Result<(), Failure> {
        let works_offline = self.plane.settings().offline_inspection;
        if works_offline && self.plane.was_just_unreachable() {
            return Ok(());
        }
        match self.delivery().send_own(Instant::now()).await {
            Err(failure) if works_offline && plane::is_unreachable(&failure) => Ok(()),
            result => result.map(drop),
        }
    }

    fn store_result(&self, call_id: &str, outcome: &Outcome) -> anyhow::Result<()> {
        self.files.forget_prompt(call_id)?;
        match self.files.take_call(call_id)? {
            Some(call) => self.files.outbox().store(&Message::result(call, outcome)),
            None => Ok(()),
        }
    }

    /// Reports the prompts that the user has certainly declined. No event reports that, and none reports that the
    /// user accepted a call and then interrupted it. An interrupted turn has no end event, so the others stay unknown.
    fn settle_prompts(&self) -> anyhow::Result<()> {
        if self.event.is_subagent {
            return Ok(());
        }
        for prompt in self.files.open_prompts() {
            let transcript = self.event.transcript.as_deref();
            let was_permitted =
                transcript.and_then(|it| transcript::was_permitted(it, &prompt.call_id));
            let has_turn_ended =
                matches!(self.event.kind, Kind::TurnEnd) && self.event.turn == prompt.turn;
            if was_permitted.map_or(has_turn_ended, |it| !it) {
                let message = "the user declined the call in the agent's prompt".to_owned();
                self.store_result(
                    &prompt.call_id,
                    &Outcome::NotRun(StepError::NotConfirmed, message),
                )?;
            } else {
                self.files.forget_prompt(&prompt.call_id)?;
            }
        }
        Ok(())
    }
}
