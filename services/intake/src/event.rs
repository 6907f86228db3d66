//! `POST /v1/events`: accepts intents as `CloudEvents`, individually in structured or binary mode, or as a batch.
//! The intent is stored before the response is sent. Resending an event returns the same execution.

use std::sync::{Arc, OnceLock};

use auth::principals::Principal;
use axum::{
    Json,
    extract::{Request, State},
    http::{HeaderMap, Method},
    response::{IntoResponse as _, Response},
};
use cloudevents::{AttributesReader as _, Data, Event};
use compiler::{input::invalid, schema::findings::finding};
use contracts::{
    operations::intent::SubmitOutput,
    plan::Finding,
    problem::{Code, Problem},
    registry::cloud_events::{BATCH, BATCH_MAX, OPERATION, STRUCTURED},
};
use domain::execution::intake::SubmissionEndpoint;
use edge::http::{HttpRejection, admission::Caller, body::JSON, input, instrumentation};
use futures::{StreamExt as _, stream};
use serde::Serialize;
use serde_json::Value;
use telemetry::{
    logging,
    trace::{is_well_formed, tracestate},
};
use tokio::time::Instant;
use tracing::Instrument as _;

use crate::{
    call::Call,
    cloud_event::{self, TRACEPARENT, TRACESTATE},
    command_response::created,
    intent::{self, ScopedIdempotencyKey, Submitted},
    state::Intake,
};

/// The number of events in a batch that are stored concurrently.
const BATCH_CONCURRENCY: usize = 16;

/// The trace context of the request that delivers an event.
pub(crate) struct RequestTrace {
    pub traceparent: Option<String>,
    pub tracestate: Option<String>,
    /// Whether the request has its own span and delivers only this event.
    pub has_own_span: bool,
}

pub(crate) async fn handle_events(
    State(intake): State<Arc<Intake>>,
    request: Request,
) -> Result<Response, HttpRejection> {
    if request.method() != Method::POST {
        return Err(HttpRejection::method_not_allowed("POST"));
    }
    let (parts, body) = request.into_parts();
    let headers = &parts.headers;
    let mut admitted = intake.authenticator.admit(&Caller::of(&parts)).await?;
    let kinds = [STRUCTURED, BATCH, JSON];
    let (kind, payload) = admitted.read_json(headers, body, &kinds).await?;
    let intake = &intake;
    let principal = &admitted.principal;
    let trace = RequestTrace {
        traceparent: instrumentation::propagated_traceparent(&parts.extensions, headers),
        tracestate: instrumentation::tracestate(headers),
        has_own_span: kind != BATCH,
    };
    if kind == BATCH {
        return Ok(submit_batch(intake, principal, &trace, payload).await?);
    }
    let event = if kind == STRUCTURED {
        parse_event(payload)
    } else {
        let pairs = headers
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_bytes()));
        cloud_event::parse_binary(pairs, payload).map_err(invalid)
    };
    let submitted = submit(intake, principal, &trace, event?).await?;
    Ok(created(&intake.host, &submitted))
}

/// Parses a single event, which must be an object.
pub(crate) fn parse_event(payload: Value) -> Result<Event, Problem> {
    let Value::Object(event) = payload else {
        return Err(Problem::of(Code::InvalidJson));
    };
    cloud_event::parse_structured(event).map_err(invalid)
}

/// Submits the event's intent, like a call to `intent.submit`.
pub(crate) async fn submit(
    intake: &Intake,
    principal: &Principal,
    trace: &RequestTrace,
    mut event: Event,
) -> Result<Submitted, Problem> {
    let Some(Data::Json(Value::Object(data))) = event.take_data().2 else {
        return Err(Problem::of(Code::InvalidJson));
    };
    principal.authorize(OPERATION.entry(), &data)?;
    crate::principal::file::record(intake, false).await?;
    // The event's own trace context takes precedence.
    let own = |name| event.extension(name).map(ToString::to_string);
    let (traceparent, tracestate) = match own(TRACEPARENT) {
        Some(parent) if is_well_formed(&parent) => {
            (Some(parent), tracestate(own(TRACESTATE).as_deref()))
        }
        Some(_) => (None, None),
        None => (trace.traceparent.clone(), trace.tracestate.clone()),
    };
    let call = Call {
        intake,
        operation: OPERATION,
        principal,
        headers: &HeaderMap::new(),
        traceparent,
        tracestate,
        has_own_span: trace.has_own_span,
        received: Instant::now(),
    };
    let idempotency_key = ScopedIdempotencyKey {
        endpoint: SubmissionEndpoint::CloudEvents,
        sender: event.source(),
        value: event.id(),
    };
    let input = input::parse(OPERATION.entry(), data)
        .map_err(|problem| prefix_finding_paths("/data", problem))?;
    let submitting = async {
        logging::record_trace(call.traceparent());
        let command = intent::submit(&call, input, Some(idempotency_key));
        call.contain(None, command).await
    };
    let submitted = submitting.instrument(logging::operation_span(OPERATION.entry().key));
    let submitted = submitted.await;
    submitted.map_err(|problem| prefix_finding_paths("/data", problem))
}

/// An accepted event in a batch.
#[derive(Serialize)]
struct AcceptedEvent {
    source: String,
    id: String,
    #[serde(flatten)]
    submitted: SubmitOutput,
}

async fn submit_batch(
    intake: &Intake,
    principal: &Principal,
    trace: &RequestTrace,
    payload: Value,
) -> Result<Response, Problem> {
    let Value::Array(events) = payload else {
        return Err(Problem::new(
            Code::InvalidJson,
            "a batch must be an array of events",
        ));
    };
    if events.len() > BATCH_MAX {
        let detail = format!(
            "a batch can contain at most {BATCH_MAX} events: split it into smaller batches"
        );
        return Err(Problem::new(Code::BodyTooLarge, detail));
    }
    // The caller must resend the batch after the first exceeded quota, so the remaining events are not attempted.
    let exceeded: OnceLock<Problem> = OnceLock::new();
    let submissions = events.into_iter().map(async |payload| {
        if let Some(problem) = exceeded.get() {
            return Err(problem.clone());
        }
        let event = parse_event(payload)?;
        let source = event.source().clone();
        let id = event.id().to_owned();
        let submitted = submit(intake, principal, trace, event).await;
        if let Err(problem) = &submitted
            && problem.code == Code::RateLimited
        {
            exceeded.get_or_init(|| problem.clone());
        }
        let mut submitted = submitted.inspect_err(edge::access::note_denial)?.output;
        submitted.position = submitted
            .position
            .map(|it| it.in_epoch(intake.host.catalogue.log_epoch()));
        Ok(AcceptedEvent {
            source,
            id,
            submitted,
        })
    });
    let outcomes: Vec<Result<AcceptedEvent, Problem>> = stream::iter(submissions)
        .buffered(BATCH_CONCURRENCY)
        .collect()
        .await;
    let mut items = Vec::new();
    let mut findings = Vec::new();
    for (index, outcome) in outcomes.into_iter().enumerate() {
        match outcome {
            Ok(accepted) => items.push(accepted),
            // The error is transient, so the caller can retry the whole batch.
            Err(problem) if is_transient(&problem) => return Err(problem),
            Err(problem) => findings.extend(
                prefix_finding_paths(&format!("/{index}"), ensure_finding(problem)).findings,
            ),
        }
    }
    if findings.is_empty() {
        Ok(Json(serde_json::json!({ "items": items })).into_response())
    } else {
        Err(Problem::of(Code::BatchIncomplete).with_findings(findings))
    }
}

/// Returns whether the error is transient, so that a retry may succeed.
pub(crate) fn is_transient(problem: &Problem) -> bool {
    matches!(problem.status, 429 | 500..)
}

/// Ensures that the problem has at least one finding.
fn ensure_finding(problem: Problem) -> Problem {
    if problem.findings.is_empty() {
        let one = finding(String::new(), problem.code.as_str(), problem.detail.clone());
        return problem.with_findings(vec![one]);
    }
    problem
}

/// Prefixes the paths of the problem's findings with `path`.
fn prefix_finding_paths(path: &str, problem: Problem) -> Problem {
    let findings = problem.findings.iter().map(|found| Finding {
        path: format!("{path}{}", found.path),
        ..found.clone()
    });
    let findings: Vec<Finding> = findings.collect();
    if findings.is_empty() {
        return problem;
    }
    // The detail includes the paths of the findings, so it must be regenerated.
    let detail = if problem.code == Code::InvalidInput {
        invalid(findings.clone()).detail
    } else {
        problem.detail.clone()
    };
    Problem { detail, ..problem }.with_findings(findings)
}
