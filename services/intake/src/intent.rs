//! `controlPlane.intent.submit`: creates an execution from an intent.

pub(crate) mod result;
mod thread;

use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    events::intake::CloudEventKey,
    ids::{EventId, ExecutionId},
    operations::{
        bounds::TEXT_BYTES_MAX,
        intent::{SubmitInput, SubmitOutput},
    },
    problem::{Code, Problem},
};
use domain::execution::{
    Execution,
    intake::{self, Submission, SubmissionEndpoint},
};
use edge::http;
use serde_json::Value;
use telemetry::{
    logging,
    trace::{self, span},
};

use crate::{
    call::Call, error_response::IntoProblem, history::History, quota::NewExecution, repeat,
};

/// The maximum length of an idempotency key: enough for two UUIDs and a name, but not for a request body.
const KEY_CHARS_MAX: usize = 255;

pub(crate) struct Submitted {
    pub output: SubmitOutput,
    pub history: History<Execution>,
    /// False if the same intent was already submitted with the same key.
    pub is_new: bool,
    /// The `traceparent` of the trace that this request started because the caller sent none. The request is the
    /// parent span of the first event.
    pub started_trace: Option<String>,
}

/// The idempotency key of a submission, and the scope in which it is unique.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ScopedIdempotencyKey<'a> {
    pub endpoint: SubmissionEndpoint,
    /// The sender that chose the key.
    pub sender: &'a str,
    pub value: &'a str,
}

impl ScopedIdempotencyKey<'_> {
    fn cloud_event(self) -> Option<CloudEventKey> {
        (self.endpoint == SubmissionEndpoint::CloudEvents).then(|| CloudEventKey {
            source: self.sender.to_owned(),
            id: self.value.to_owned(),
        })
    }
}

pub(crate) async fn submit(
    call: &Call<'_>,
    input: SubmitInput,
    idempotency_key: Option<ScopedIdempotencyKey<'_>>,
) -> Result<Submitted, Problem> {
    let workspace = &call.principal.workspace;
    if input.workspace_id != *workspace {
        return Err(Problem::new(
            Code::WorkspaceMismatch,
            format!("the credential belongs to workspace `{workspace}`: specify that workspace"),
        ));
    }
    if input.message.is_some()
        && let Some(id) = &input.actor_id
    {
        // A denial is final for a message, so the cached users must include one who was just added.
        let principals = call.intake.authenticator.principals();
        Box::pin(principals.find_local_confirmed(workspace, id, call.intake.host.now())).await?;
    }
    let actor = call.resolve_actor(input.actor_id.as_ref())?;
    if input.text.len() > TEXT_BYTES_MAX {
        let message = format!("must be at most {TEXT_BYTES_MAX} bytes");
        return Err(one_finding("/text", INVALID_VALUE, message));
    }
    crate::masked::check_request(input.draft.as_ref(), input.metadata.as_ref())?;
    let mut submission = Submission {
        actor,
        channel_key: input.channel_key,
        text: input.text,
        metadata: input.metadata,
        draft: input.draft.map(Value::Object),
        start: input.start.unwrap_or_default(),
        mode: input.mode.unwrap_or_default(),
        deadline_at: input.deadline_at,
        repeats: None,
        epoch: None,
        request_id: input.request_id,
        local_client: input
            .local_client_key
            .as_ref()
            .map(contracts::requester::local_client_id),
        local_environment: input.local_environment,
        cloud_event: idempotency_key.and_then(ScopedIdempotencyKey::cloud_event),
        confirmation: None,
        schedule: None,
    };
    let trace_id = input.trace_id.as_deref();
    match (idempotency_key, input.join) {
        (Some(idempotency_key), _) => {
            let ScopedIdempotencyKey {
                endpoint,
                sender,
                value,
            } = idempotency_key;
            // The tasks of one agent choose their keys independently.
            let in_task = call
                .actor()
                .task
                .map(|task| format!("{sender}\n{}", task.id));
            let id = intake::keyed_id(
                workspace,
                endpoint,
                in_task.as_deref().unwrap_or(sender),
                value,
            );
            let existing = call.intake.load_if_exists(&call.execution(id)).await?;
            if let Some(message) = &input.message {
                Box::pin(thread::join(
                    call,
                    &mut submission,
                    message,
                    existing.state(),
                ))
                .await?;
            }
            store(call, id, &submission, trace_id, Some(existing)).await
        }
        (None, _) if input.message.is_some() => Err(Problem::of(Code::InvalidIdempotencyKey)),
        (None, Some(join)) => repeat::submit(call, &submission, trace_id, join, None).await,
        (None, None) => {
            let id = call.intake.host.ambient.execution_id();
            store(call, id, &submission, trace_id, None).await
        }
    }
}

/// Stores the intent as execution `id`. If the ID is derived from the request, the execution may already exist, and
/// the log's concurrency check may miss it. The caller then looks it up first, and passes its history as `existing`.
pub(crate) async fn store(
    call: &Call<'_>,
    id: ExecutionId,
    submission: &Submission,
    trace_id: Option<&str>,
    existing: Option<History<Execution>>,
) -> Result<Submitted, Problem> {
    logging::record_execution(&id.to_string());
    let traceparent = traceparent(call, trace_id, id);
    if call.traceparent().is_none() {
        logging::record_trace(Some(&traceparent));
    }
    let aggregate = call.execution(id);
    let is_derived = existing.is_some();
    let guess = existing.unwrap_or_else(|| History::empty(&call.intake.host));
    // A resubmission adds no work, so its sender learns the result even while over a quota.
    if guess.events.is_empty() {
        let execution = NewExecution {
            aggregate: &aggregate,
            draft: submission.draft.as_ref().and_then(Value::as_object),
            start: submission.start,
        };
        call.admit_execution(execution).await?;
    }
    // Two processes may create identical events for one key in the same millisecond. Each would mistake the stored
    // event for its own, and both would report that they created the execution. The process ID makes the two
    // events differ.
    let process = is_derived.then(|| EventId::of(call.intake.host.incarnation.uuid()));
    let by = (Some(traceparent.as_str()), process);
    let committed = call
        .commit_from_guess(guess, &aggregate, by, |history, now| {
            let events = intake::submit(history.state(), id, submission, now)
                .map_err(IntoProblem::problem)?;
            match submission.deadline_at {
                // An intent accepted before its deadline stays accepted if it is resent after the deadline.
                Some(deadline) if !events.is_empty() && deadline <= now => Err(one_finding(
                    "/deadlineAt",
                    INVALID_VALUE,
                    "must be in the future".to_owned(),
                )),
                Some(_) | None => Ok(events),
            }
        })
        .await?;
    Ok(Submitted {
        output: output(&committed.history, id)?,
        is_new: committed.appended,
        started_trace: (committed.appended && call.traceparent().is_none()).then_some(traceparent),
        history: committed.history,
    })
}

/// Returns the response to the submission that created this execution.
pub(crate) fn output(
    history: &History<Execution>,
    id: ExecutionId,
) -> Result<SubmitOutput, Problem> {
    let state = intake::require_existing(history.state(), id).map_err(IntoProblem::problem)?;
    Ok(SubmitOutput {
        execution_id: id,
        intent_id: state.intent.intent_id,
        status: state.status(),
        received_at: state.intent.received_at,
        joined: None,
        result: None,
        position: Some(history.position()),
    })
}

/// Returns the idempotency key from the request headers.
pub(crate) fn read_idempotency_key<'a>(
    call: &Call<'a>,
) -> Result<Option<ScopedIdempotencyKey<'a>>, Problem> {
    const HEADER: &str = "idempotency-key";
    if !call.headers.contains_key(HEADER) {
        return Ok(None);
    }
    http::single_header(call.headers, HEADER)
        .and_then(|value| value.to_str().ok())
        .filter(|key| (1..=KEY_CHARS_MAX).contains(&key.len()))
        .filter(|key| key.bytes().all(|byte| matches!(byte, b' '..=b'~')))
        .map(|key| {
            Some(ScopedIdempotencyKey {
                endpoint: SubmissionEndpoint::Http,
                sender: call.principal.actor.id.as_str(),
                value: key,
            })
        })
        .ok_or_else(|| Problem::of(Code::InvalidIdempotencyKey))
}

/// Returns the caller's `traceparent`. Falls back to the trace ID in the body, and then to one derived from the
/// execution ID. Malformed IDs are ignored without an error.
pub(crate) fn traceparent(call: &Call<'_>, trace_id: Option<&str>, id: ExecutionId) -> String {
    let derived = trace::traceparent(call.traceparent(), id);
    if call.traceparent().is_some() {
        return derived;
    }
    let span = derived.split('-').nth(2).unwrap_or_default();
    let from_trace_id = trace_id.map(|trace_id| format!("00-{trace_id}-{span}-01"));
    let from_trace_id = from_trace_id.filter(|from_trace_id| trace::is_well_formed(from_trace_id));
    let traceparent_value = from_trace_id.unwrap_or(derived);
    let tracer = call.intake.host.tracer.as_ref();
    match tracer.zip(span::context(&traceparent_value, None)) {
        Some((tracer, context)) => span::traceparent(&tracer.sampled(&context, false)),
        None => traceparent_value,
    }
}
