//! `controlPlane.intent.submit`: an intent becomes an execution.

use contracts::{
    ids::{EventId, ExecutionId},
    operations::{
        bounds::TEXT_BYTES_MAX,
        intent::{SubmitInput, SubmitOutput},
    },
    problem::{Code, Problem},
    subject::AggregateId,
};
use domain::execution::{
    Execution,
    intake::{self, Door, Submission},
};
use edge::http::{
    self,
    input::{INVALID_VALUE, one_finding},
};
use serde_json::Value;
use telemetry::{
    logging,
    trace::{self, span},
};

use crate::{call::Call, history::History, refusal::Rejected, repeat};

/// The longest idempotency key. Two UUIDs and a name fit, but a body does not.
const KEY_CHARS_MAX: usize = 255;

pub(crate) struct Submitted {
    pub output: SubmitOutput,
    /// False if the same intent was submitted before, under the same key.
    pub is_new: bool,
    /// The trace that this request has begun because its caller sent none. The request is the
    /// parent span of the first event.
    pub began: Option<String>,
}

/// The idempotency key of a submission, and the scope in which it is unique.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Once<'a> {
    pub door: Door,
    /// The sender that chose the key.
    pub sender: &'a str,
    pub key: &'a str,
}

pub(crate) async fn submit(
    call: &Call<'_>,
    input: SubmitInput,
    once: Option<Once<'_>>,
) -> Result<Submitted, Problem> {
    let workspace = &call.principal.workspace;
    if input.workspace_id != *workspace {
        return Err(Problem::new(
            Code::WorkspaceMismatch,
            format!("the credential is for workspace `{workspace}`: name that one"),
        ));
    }
    let actor = call.acting(input.actor_id.as_ref())?;
    if input.text.len() > TEXT_BYTES_MAX {
        let message = format!("at most {TEXT_BYTES_MAX} bytes");
        return Err(one_finding("/text", INVALID_VALUE, message));
    }
    let submission = Submission {
        actor,
        channel_key: input.channel_key,
        text: input.text,
        metadata: input.metadata,
        draft: input.draft.map(Value::Object),
        start: input.start.unwrap_or_default(),
        mode: input.mode.unwrap_or_default(),
        deadline_at: input.deadline_at,
        schedule: None,
    };
    let trace_id = input.trace_id.as_deref();
    match (once, input.join) {
        (Some(once), _) => {
            let id = intake::keyed_id(workspace, once.door, once.sender, once.key);
            store(call, id, &submission, trace_id, true).await
        }
        (None, Some(join)) => repeat::submit(call, &submission, trace_id, join).await,
        (None, None) => {
            let id = call.intake.host.ambient.execution_id();
            store(call, id, &submission, trace_id, false).await
        }
    }
}

/// Stores the intent as execution `id`. If the id `is_derived` from the request, the execution may exist
/// already.
pub(crate) async fn store(
    call: &Call<'_>,
    id: ExecutionId,
    submission: &Submission,
    trace_id: Option<&str>,
    is_derived: bool,
) -> Result<Submitted, Problem> {
    let workspace = &call.principal.workspace;
    logging::is_about(&id.to_string());
    let traceparent = traceparent(call, trace_id, id);
    if call.traceparent().is_none() {
        logging::belongs_to(Some(&traceparent));
    }
    call.intake
        .backlog
        .admit(call.intake.host.journal.as_ref())
        .await?;
    let aggregate = AggregateId::execution(workspace.clone(), id);
    // The event is almost always the first one, so nothing is read. If it is not, the append fails.
    // Only a submission with a key can meet an existing execution. The log's guard may miss such an
    // execution, so its existence is checked first.
    let guess: History<Execution> = if is_derived {
        call.intake.load_if_there(&aggregate).await?
    } else {
        History::empty(&call.intake.host)
    };
    // Two processes may create the same event under one key in the same millisecond. Each would
    // take the stored event for its own, and both would say that they began the execution. The id
    // of the process keeps the two events apart.
    let process = is_derived.then(|| EventId::of(call.intake.host.incarnation.uuid()));
    let by = (Some(traceparent.as_str()), process);
    let done = call
        .carry_out_on(guess, &aggregate, by, |history, now| {
            let events =
                intake::submit(history.state(), id, submission, now).map_err(Rejected::problem)?;
            match submission.deadline_at {
                // An intent that was accepted in time stays accepted when it is sent again later.
                Some(deadline) if !events.is_empty() && deadline <= now => Err(one_finding(
                    "/deadlineAt",
                    INVALID_VALUE,
                    "this instant has passed".to_owned(),
                )),
                Some(_) | None => Ok(events),
            }
        })
        .await?;
    Ok(Submitted {
        output: output(&done.history, id)?,
        is_new: done.appended,
        began: (done.appended && call.traceparent().is_none()).then_some(traceparent),
    })
}

/// The response to the submission that began this history.
pub(crate) fn output(
    history: &History<Execution>,
    id: ExecutionId,
) -> Result<SubmitOutput, Problem> {
    let known = intake::existing(history.state(), id).map_err(Rejected::problem)?;
    Ok(SubmitOutput {
        execution_id: id,
        intent_id: known.intent.intent_id,
        status: known.status(),
        received_at: known.intent.received_at,
        joined: None,
        position: Some(history.position()),
    })
}

/// The idempotency key that the caller sent in a header.
pub(crate) fn once<'a>(call: &Call<'a>) -> Result<Option<Once<'a>>, Problem> {
    const HEADER: &str = "idempotency-key";
    if !call.headers.contains_key(HEADER) {
        return Ok(None);
    }
    http::single(call.headers, HEADER)
        .and_then(|value| value.to_str().ok())
        .filter(|key| (1..=KEY_CHARS_MAX).contains(&key.len()))
        .filter(|key| key.bytes().all(|byte| matches!(byte, b' '..=b'~')))
        .map(|key| {
            Some(Once {
                door: Door::Http,
                sender: call.principal.actor.id.as_str(),
                key,
            })
        })
        .ok_or_else(|| Problem::of(Code::InvalidIdempotencyKey))
}

/// Returns the caller's `traceparent`, or else one with the trace id of the body, or else one that
/// is derived from the execution's id. Malformed ids are ignored and are not a fault.
pub(crate) fn traceparent(call: &Call<'_>, trace_id: Option<&str>, id: ExecutionId) -> String {
    let derived = trace::traceparent(call.traceparent(), id);
    if call.traceparent().is_some() {
        return derived;
    }
    let span = derived.split('-').nth(2).unwrap_or_default();
    let named = trace_id.map(|trace_id| format!("00-{trace_id}-{span}-01"));
    let named = named.filter(|named| trace::is_well_formed(named));
    let begun = named.unwrap_or(derived);
    let tracer = call.intake.host.tracer.as_ref();
    match tracer.zip(span::context(&begun, None)) {
        Some((tracer, context)) => span::traceparent(&tracer.sampled(&context, false)),
        None => begun,
    }
}
