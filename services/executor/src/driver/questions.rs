//! Stores the questions of this process's calls, and forwards the answers to the questions of any process.
//!
//! INVARIANT: a tool receives only a stored answer. The answer's delivery is acknowledged after the worker has confirmed
//! it, or a timer has been set to send it again.

use std::{collections::BTreeMap, time::Duration};

use compiler::skills::EntryPoint;
use contracts::{
    ids::{QuestionId, StepId},
    question::FollowUp,
};
use domain::execution::questions;
use host::processing_error::ProcessingError;
use journal::request::skill_subject;
use telemetry::trace::event_span::Parent;
use tokio::sync::mpsc;

use super::Driver;
use crate::dispatch::{PendingQuestion, follow_up};

/// How long a worker may take to confirm an answer, which requires no processing.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);

/// The timer that resends an answer to a worker that may be reconnecting.
const RESEND_TIMER: &str = "resend-answer";
const RESEND_AFTER_MS: u64 = 3_000;

pub(super) struct Questions {
    /// Each call sends a limited number of questions.
    pub sender: mpsc::UnboundedSender<PendingQuestion>,
    receiver: mpsc::UnboundedReceiver<PendingQuestion>,
    to_store: Option<PendingQuestion>,
    /// The last question of each step whose answer the worker has confirmed.
    confirmed: BTreeMap<StepId, QuestionId>,
}

impl Questions {
    pub fn new() -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        Self {
            sender,
            receiver,
            to_store: None,
            confirmed: BTreeMap::new(),
        }
    }

    /// Waits until there is a question to store. Cancel-safe.
    pub async fn next(&mut self) {
        if self.to_store.is_none() {
            self.to_store = self.receiver.recv().await;
        }
    }

    fn peek(&mut self) -> Option<PendingQuestion> {
        if self.to_store.is_none() {
            self.to_store = self.receiver.try_recv().ok();
        }
        self.to_store.clone()
    }
}

impl Driver<'_> {
    /// Stores one question. Returns `false` if there is none.
    pub(super) async fn store_question(&mut self) -> Result<bool, ProcessingError> {
        let Some(pending) = self.questions.peek() else {
            return Ok(false);
        };
        let now = self.decision_timestamp();
        let state = self.execution.state.valid_state();
        let event = state.and_then(|it| {
            questions::ask(it, &pending.step, pending.attempt, &pending.question, now)
        });
        let Some(event) = event else {
            tracing::info!(step = %pending.step, "ignoring a repeated or outdated question");
            self.questions.to_store = None;
            return Ok(true);
        };
        let cause = self.held.cause();
        let parent = cause.map_or(Parent::Trace, |it| it.parent);
        let stored = self
            .append(event, cause.map(|it| it.wake), parent, now)
            .await?;
        if stored.is_some() {
            self.questions.to_store = None;
        }
        Ok(true)
    }

    /// Sends each worker its answer, or reports to it that there will be none.
    pub(super) async fn forward_answers(&mut self) -> Result<(), ProcessingError> {
        let Some(state) = self.execution.state.valid_state() else {
            return Ok(());
        };
        let closed: Vec<_> = questions::latest(state)
            .filter(|(_, it)| !it.is_open(state))
            .collect();
        for (step, question) in closed {
            let id = &question.asked.question_id;
            if self.questions.confirmed.get(&step.id) == Some(id) {
                continue;
            }
            let catalogue = self.facts().await?.catalogue;
            let skill = catalogue.skill(&state.workspace, &step.uses);
            let Some(EntryPoint::Nats(name)) = skill.map(|it| &it.entry_point) else {
                continue;
            };
            // An answer can start the tool's effect.
            let is_stopped = state.stop.is_some() || state.is_skill_stopped(&catalogue, &step.uses);
            let response = match &question.answered {
                Some(answer) if !is_stopped => answer.response.clone(),
                Some(_) | None => None,
            };
            let subject = skill_subject(&state.workspace, name);
            let request = follow_up(&subject, id, &FollowUp::Answer(response), CONFIRM_TIMEOUT);
            if let Err(error) = self.host.journal.request(request).await {
                tracing::debug!(step = %step.id, %error, "the worker did not confirm an answer");
                let timer = self.timer(
                    RESEND_TIMER.to_owned(),
                    self.last_event_time(),
                    RESEND_AFTER_MS,
                );
                self.host.journal.arm(&timer).await?;
            } else {
                self.questions.confirmed.insert(step.id.clone(), id.clone());
            }
        }
        Ok(())
    }
}
