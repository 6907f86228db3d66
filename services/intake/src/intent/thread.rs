//! `intent.submit` with `message`, which runs the intent in the task of its thread.

use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    canonical::Digest,
    events::{RULES_VERSION, task::TaskOpened},
    facts::{Actor, ActorType},
    ids::TaskId,
    operations::{
        bounds::TEXT_BYTES_MAX,
        intent::{MESSAGE_FIELD, MessageInput, SourceMessage},
    },
    problem::{Code, Problem},
    registry::{Grant, OperationName, Role},
    subject::AggregateId,
    task::{LIFETIME_MS_MAX, TaskScope},
    time::Timestamp,
};
use domain::{
    execution::{Execution, intake::Submission},
    task::{Task, requests, thread},
};
use serde_json::{Map, json};

use crate::{
    call::Call, error_response::IntoProblem, history::History, principal::is_from_provider,
};

const THREAD_CHARS_MAX: usize = 256;
const SENDER_CHARS_MAX: usize = 128;
const URL_CHARS_MAX: usize = 2048;

/// Adds the message and its task to a submission. A resubmission keeps its task, even if that has ended.
pub(super) async fn join(
    call: &Call<'_>,
    submission: &mut Submission,
    message: &MessageInput,
    existing: &Execution,
) -> Result<(), Problem> {
    call.principal
        .authorize(OperationName::TaskOpen.entry(), &Map::new())?;
    validate(message)?;
    let source = SourceMessage {
        thread: message.thread.clone(),
        sender: message.sender.clone(),
        url: message.url.clone(),
    };
    submission
        .metadata
        .get_or_insert_default()
        .insert(MESSAGE_FIELD.to_owned(), json!(source));
    let actor = &mut submission.actor;
    if let Some(state) = existing.valid_state() {
        actor.task = state.requester().task;
        return Ok(());
    }
    if is_from_provider(call, &actor.id) && call.is_linked(actor.id.as_str()) == Some(true) {
        // Only a provider's token has the user's roles. The link gives the role that a local sender gets.
        let grants = Role::Agent.grants().iter();
        let shared = grants.filter(|it| it.is_held_by(call.actor()));
        actor.grants = shared.map(ToString::to_string).collect();
    }
    if !Grant::IntentSubmit.is_held_by(actor) {
        let detail = format!(
            "`{}` needs a valid token and the role `agent` or `submitter`",
            actor.id
        );
        return Err(Problem::new(Code::Forbidden, detail));
    }
    let [previous, current] = thread::task_ids(
        &call.principal.workspace,
        actor,
        &source,
        call.intake.host.now(),
    );
    for (ids, may_open) in [(previous, false), (current, true)] {
        for id in ids {
            let task = AggregateId::task(call.principal.workspace.clone(), id);
            if !may_open && !call.intake.exists(&task).await? {
                break;
            }
            match add_message(call, (&task, id), actor, message).await {
                Ok(()) => {
                    actor.task = Some(TaskScope { id, subtask: None });
                    return Ok(());
                }
                Err(problem) if matches!(problem.code, Code::TaskEnded | Code::Erased) => {}
                Err(problem) => return Err(problem),
            }
        }
    }
    Err(Problem::new(
        Code::TaskEnded,
        "too many tasks of this thread have ended: start another thread",
    ))
}

async fn add_message(
    call: &Call<'_>,
    (task, id): (&AggregateId, TaskId),
    actor: &Actor,
    message: &MessageInput,
) -> Result<(), Problem> {
    // The task has no token.
    let token_hash = Digest::of(&call.intake.host.ambient.random_bytes());
    let decide = |history: &History<Task>, now: Timestamp| {
        if !history.events.is_empty() {
            return requests::add_request(
                history.state(),
                id,
                (&message.request, &[]),
                call.actor(),
                now,
            )
            .map_err(IntoProblem::problem);
        }
        let opened = TaskOpened {
            task_id: id,
            by: call.actor().clone(),
            agent_id: actor.id.clone(),
            agent_name_since: actor.name_since,
            request: message.request.clone(),
            end_user: end_user(actor, message),
            confirm: None,
            steps: None,
            token_hash,
            opened_at: now,
            expires_at: now.plus_ms(LIFETIME_MS_MAX),
            rules: RULES_VERSION,
        };
        Ok(vec![opened.into()])
    };
    let history = call.intake.load_if_exists(task).await?;
    call.commit_from_guess(history, task, (call.traceparent(), None), decide)
        .await
        .map(drop)
}

/// A guest's name has a space, so that it cannot be mistaken for a user's.
fn end_user(actor: &Actor, message: &MessageInput) -> Option<String> {
    match actor.kind {
        ActorType::User => Some(actor.id.to_string()),
        ActorType::Agent => Some(format!("guest {}", message.sender)),
        ActorType::Service => None,
    }
}

fn validate(message: &MessageInput) -> Result<(), Problem> {
    let invalid =
        |field: &str, text: String| one_finding(&format!("/message/{field}"), INVALID_VALUE, text);
    let url = message.url.as_deref();
    for (field, text, max) in [
        ("thread", message.thread.as_str(), THREAD_CHARS_MAX),
        ("sender", message.sender.as_str(), SENDER_CHARS_MAX),
        ("url", url.unwrap_or_default(), URL_CHARS_MAX),
    ] {
        if text.chars().count() > max {
            return Err(invalid(
                field,
                format!("must have at most {max} characters"),
            ));
        }
    }
    if url.is_some_and(|it| !it.starts_with("https://")) {
        return Err(invalid("url", "must start with `https://`".to_owned()));
    }
    if message.request.len() > TEXT_BYTES_MAX {
        return Err(invalid(
            "request",
            format!("must be at most {TEXT_BYTES_MAX} bytes"),
        ));
    }
    Ok(())
}
