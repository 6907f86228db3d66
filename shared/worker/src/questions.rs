//! A handler's requests for input from the requester of its call.
//!
//! A question uses up the call's reply. The executor then requests the next reply on the question's own subject, where the
//! answer also arrives.

use std::{pin::pin, time::Duration};

use async_nats::Subject;
use bytes::Bytes;
use contracts::{
    canonical::decimal,
    question::{BYTES_MAX, FollowUp, QuestionKind},
};
use serde_json::{Value, json};
use tokio::{
    sync::{mpsc, oneshot},
    time::sleep,
};

use crate::chunks::{Channel, IDLE_MAX, Transfer, TransferError};

tokio::task_local! {
    static QUESTIONS: mpsc::Sender<Question>;
}

struct Question {
    kind: QuestionKind,
    request: Value,
    answer: oneshot::Sender<Option<Value>>,
}

/// Sends a question to the requester of the current handler's call. Returns `None` if it is not answered in time, or
/// cannot be. A new question withdraws an earlier one.
pub async fn ask(kind: QuestionKind, request: Value, within: Duration) -> Option<Value> {
    if request.to_string().len() > BYTES_MAX {
        tracing::warn!("cancelling a question that exceeds {BYTES_MAX} bytes");
        return None;
    }
    let questions = QUESTIONS.try_with(Clone::clone).ok()?;
    let (answer, answered) = oneshot::channel();
    questions
        .send(Question {
            kind,
            request,
            answer,
        })
        .await
        .ok()?;
    tokio::time::timeout(within, answered).await.ok()?.ok()?
}

/// Runs a handler that may call [`ask`], and sets `reply_to` to the subject for its final reply.
pub(crate) async fn relay<F: Future>(
    channel: &Channel,
    reply_to: &mut Subject,
    handler: F,
) -> F::Output {
    let (sender, questions) = mpsc::channel(1);
    // The sender is dropped when the handler returns, which ends the relay.
    let (output, relayed) = tokio::join!(
        QUESTIONS.scope(sender, handler),
        relay_all(channel, reply_to, questions)
    );
    if let Err(error) = relayed {
        tracing::warn!(%error, "failed to relay a question");
    }
    output
}

async fn relay_all(
    channel: &Channel,
    reply_to: &mut Subject,
    mut questions: mpsc::Receiver<Question>,
) -> Result<(), TransferError> {
    let mut next = questions.recv().await;
    while let Some(question) = next {
        let mut transfer = Transfer::open(channel).await?;
        let body = json!({ "question": { "id": transfer.id, "kind": question.kind, "request": question.request } });
        let body = decimal::untag_bytes(body.to_string().into_bytes());
        channel
            .client
            .publish(reply_to.clone(), body.into())
            .await?;
        let mut answer = Some(question.answer);
        let mut may_reply = false;
        let mut abandoned = pin!(sleep(IDLE_MAX));
        next = loop {
            let request = tokio::select! {
                request = transfer.request() => request,
                next = questions.recv(), if may_reply => break next,
                () = &mut abandoned, if !may_reply => None,
            };
            let (request, sender) = request.ok_or(TransferError::Abandoned)?;
            match serde_json::from_slice(&decimal::tag(&request.payload)) {
                Ok(FollowUp::Resume {}) => {
                    *reply_to = sender;
                    may_reply = true;
                }
                Ok(FollowUp::Answer(response)) => {
                    channel.client.publish(sender, Bytes::new()).await?;
                    if let Some(answer) = answer.take() {
                        // The handler may have stopped waiting.
                        let _ = answer.send(response);
                    }
                }
                Err(_) => tracing::warn!("ignoring an invalid request about a question"),
            }
        };
    }
    Ok(())
}
