//! Continues a call whose worker has replied with a question.
//!
//! This process only waits for the worker's next reply. The answer is forwarded by whichever executor receives its
//! event, so executors never have to find each other.

use std::time::Duration;

use axum::body::Bytes;
use contracts::{
    canonical::decimal,
    ids::{QuestionId, StepId},
    question::{FollowUp, QUESTIONS_MAX, WorkerQuestion},
    step_error::StepError,
};
use domain::execution::attempt_outcome::Failure;
use journal::request::{Request, RequestError, skill_subject};
use serde_json::json;
use tokio::time::Instant;

use super::{
    Call, ReplyStatus,
    chunks::read_body,
    reply::{Parsed, invalid, parse_reply},
};

/// A question that is not stored yet.
#[derive(Debug, Clone)]
pub struct PendingQuestion {
    pub step: StepId,
    pub attempt: u32,
    pub question: WorkerQuestion,
}

impl Call {
    /// Interprets a reply. After a question, waits for the first reply that is not one.
    pub(super) async fn final_reply(
        &self,
        name: &str,
        mut body: Bytes,
        until: Instant,
    ) -> Result<ReplyStatus, Failure> {
        let journal = self.host.journal.as_ref();
        let mut count = 0;
        loop {
            let question = match parse_reply(&body)? {
                Parsed::Status(status) => return Ok(status),
                Parsed::Question(question) => question,
            };
            count += 1;
            if count > QUESTIONS_MAX {
                return Err(invalid(&format!(
                    "the tool sent more than {QUESTIONS_MAX} questions in one call"
                )));
            }
            let subject = skill_subject(&self.workspace, name);
            let timeout = until.saturating_duration_since(Instant::now());
            let resume = follow_up(&subject, &question.id, &FollowUp::Resume {}, timeout);
            // Sending fails only if the driver has stopped, which also aborts this call.
            let _ = self.questions.send(PendingQuestion {
                step: self.started.step_id.clone(),
                attempt: self.started.attempt,
                question,
            });
            let reply = journal.request(resume).await.map_err(|it| no_reply(&it))?;
            body = read_body(journal, subject, reply).await?;
        }
    }
}

/// Builds a request to the worker that sent a question. `subject` is that of the skill.
pub fn follow_up(subject: &str, id: &QuestionId, body: &FollowUp, timeout: Duration) -> Request {
    Request {
        subject: format!("{subject}.{id}"),
        headers: Vec::new(),
        payload: decimal::untag_bytes(json!(body).to_string().into_bytes()).into(),
        timeout,
        // The wait for the next reply is not repeated, so another call's malformed reply must not interrupt it.
        dedicated_connection: matches!(body, FollowUp::Resume {}),
    }
}

fn no_reply(error: &RequestError) -> Failure {
    if matches!(error, RequestError::Timeout { .. }) {
        return Failure::timed_out();
    }
    let cause = journal::format_error_chain(error);
    Failure::of(
        StepError::CallLost,
        &format!("the call was interrupted after the tool's question: {cause}"),
    )
}
