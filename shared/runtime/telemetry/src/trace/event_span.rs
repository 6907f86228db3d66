//! Builds the span of an event, using only data that the event itself contains.

use std::borrow::Cow;

use contracts::{
    event::Event,
    events::executor::EffectOutcome,
    ids::{Pin, StepId},
    record::{Cause, Head, RecordedEvent},
    subject::AggregateKind,
    time::Timestamp,
};
use opentelemetry::{
    KeyValue,
    trace::{SpanId, SpanKind},
};

use super::span::{self, ParentSpan, Span};

/// The parent of an event's span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Parent {
    /// The event in the same aggregate that caused this one.
    Cause,
    /// The span in the cause's `traceparent`. This is the span of the aggregate's first event or, for that event
    /// itself, the span of the request.
    Trace,
    /// No parent: this is the root span of its trace.
    Root,
    /// A span in this process, with its end time.
    Span { id: SpanId, ended: Timestamp },
}

type Attributes = Vec<KeyValue>;

/// Returns the span of an event that was stored after `before`, or `None` if the event has no trace or its trace is
/// not sampled.
pub fn span(
    recorded: &RecordedEvent,
    before: Option<&Head>,
    cause: &Cause,
    parent: Parent,
) -> Option<Span> {
    let attributes = &recorded.attributes;
    let own = span::context(
        attributes.traceparent.as_deref()?,
        attributes.tracestate.as_deref(),
    )?;
    if !own.is_sampled() {
        return None;
    }
    let own = span::context_in_trace(&own, own.span_id());
    let trace_parent = || {
        Some(ParentSpan::remote(
            span::context(cause.traceparent.as_deref()?, None)?.span_id(),
        ))
    };
    let event_parent = |id| ParentSpan::remote(span::event_span_id(id));
    let ended = recorded.time();
    let start = before.map_or(ended, |head| head.time);
    let (parent, start) = match parent {
        Parent::Cause => (cause.id.map(event_parent).or_else(trace_parent), start),
        Parent::Trace => (trace_parent(), start),
        Parent::Root => (None, start),
        Parent::Span { id, ended } => (Some(ParentSpan::local(id)), start.max(ended)),
    };
    let (mut attributes, error) = event_attributes(&recorded.event);
    let aggregate = &recorded.subject.aggregate;
    let id = match aggregate.kind() {
        AggregateKind::Execution | AggregateKind::Incident => EXECUTION,
        AggregateKind::Skill => SKILL,
        AggregateKind::Budget
        | AggregateKind::Task
        | AggregateKind::Policy
        | AggregateKind::Hold
        | AggregateKind::Schedule
        | AggregateKind::Principal => AGGREGATE,
    };
    attributes.push(string_attribute(id, aggregate.id()));
    attributes.push(string_attribute(WORKSPACE, aggregate.workspace().as_str()));
    attributes.push(string_attribute(
        "control_plane.event.id",
        &recorded.id().to_string(),
    ));
    let version = i64::try_from(recorded.version()).unwrap_or(i64::MAX);
    attributes.push(KeyValue::new("control_plane.event.version", version));
    Some(Span {
        context: own,
        parent,
        name: Cow::Borrowed(recorded.event.name().as_str()),
        kind: SpanKind::Internal,
        started: start.min(ended),
        ended,
        attributes,
        error,
    })
}

pub const EXECUTION: &str = "control_plane.execution.id";
pub const WORKSPACE: &str = "control_plane.workspace";
pub const STEP: &str = "control_plane.step.id";
pub const ATTEMPT: &str = "control_plane.step.attempt";
pub const SKILL: &str = "control_plane.skill";
const AGGREGATE: &str = "control_plane.aggregate.id";
const PLAN: &str = "control_plane.plan.hash";
const VERDICT: &str = "control_plane.verdict";
const TIER: &str = "control_plane.risk_tier";
pub const CODE: &str = "error.type";

/// Formats a pinned skill as `key@version` for traces.
pub fn format_pin(pin: &Pin) -> String {
    format!("{}@{}", pin.key, pin.version)
}

/// Returns an event's additional span attributes, and its error if it records a failure. User-written text and step
/// inputs and outputs are never sent to a collector.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other events have no additional attributes"
)]
fn event_attributes(event: &Event) -> (Attributes, Option<String>) {
    let step = |step: &StepId| string_attribute(STEP, step.as_str());
    let attempt = |attempt: u32| KeyValue::new(ATTEMPT, i64::from(attempt));
    match event {
        Event::PlanCompiled(event) => {
            let hash = event.deterministic_hash.to_string();
            let steps = KeyValue::new("control_plane.plan.steps", i64::from(event.step_count));
            (vec![KeyValue::new(PLAN, hash), steps], None)
        }
        Event::PlanVerified(event) => (
            vec![
                string_attribute(VERDICT, event.verdict.as_str()),
                string_attribute(TIER, event.risk_tier.as_str()),
            ],
            None,
        ),
        Event::PlanRejected(event) => {
            let findings = event.findings.first();
            let code = findings.map_or("plan.rejected", |finding| finding.code.as_str());
            (vec![string_attribute(CODE, code)], Some(code.to_owned()))
        }
        Event::StepProposed(event) => (vec![step(&event.step_id)], None),
        Event::StepJudged(event) => (
            vec![
                step(&event.step_id),
                string_attribute(VERDICT, event.verdict.verdict.as_str()),
                string_attribute(TIER, event.verdict.tier.as_str()),
            ],
            None,
        ),
        Event::StepBlocked(event) => (vec![step(&event.step_id)], None),
        Event::ExecutionApproved(event) => (vec![step(&event.step_id)], None),
        Event::ExecutionRejected(event) => (vec![step(&event.step_id)], None),
        Event::StepAnswered(event) => (vec![step(&event.step_id)], None),
        Event::StepCorrected(event) => (vec![step(&event.step_id)], None),
        Event::StepReopened(event) => (vec![step(&event.step_id)], None),
        Event::ExecutionSignalled(event) => (
            vec![string_attribute(
                "control_plane.signal",
                event.name.as_str(),
            )],
            None,
        ),
        Event::StepResolved(event) => (
            vec![
                step(&event.step_id),
                string_attribute("control_plane.step.resolution", event.resolution.as_str()),
            ],
            None,
        ),
        Event::StepStarted(event) => (
            vec![
                step(&event.step_id),
                attempt(event.attempt),
                KeyValue::new(SKILL, format_pin(&event.pin)),
                KeyValue::new("control_plane.step.takeover", event.takeover),
            ],
            None,
        ),
        Event::StepCompleted(event) => (vec![step(&event.step_id), attempt(event.attempt)], None),
        Event::StepAccepted(event) => (vec![step(&event.step_id), attempt(event.attempt)], None),
        Event::StepReported(event) => (vec![step(&event.step_id), attempt(event.attempt)], None),
        Event::StepFailed(event) => {
            let outcome = match event.outcome {
                EffectOutcome::NotDone => "not_done",
                EffectOutcome::Unknown => "unknown",
            };
            (
                vec![
                    step(&event.step_id),
                    attempt(event.attempt),
                    string_attribute(CODE, event.error_code.as_str()),
                    KeyValue::new("control_plane.step.outcome", outcome),
                ],
                Some(event.error_code.clone()),
            )
        }
        Event::ExecutionStopping(event) => {
            let code = event.code.as_str();
            (vec![string_attribute(CODE, code)], Some(code.to_owned()))
        }
        Event::ExecutionFailed(event) => {
            let code = event.error_code.as_str();
            (vec![string_attribute(CODE, code)], Some(code.to_owned()))
        }
        Event::SkillRejected(_) | Event::PolicyRefused(_) => {
            let code = event.name().as_str();
            (vec![string_attribute(CODE, code)], Some(code.to_owned()))
        }
        _ => (Vec::new(), None),
    }
}

fn string_attribute(key: &'static str, value: &str) -> KeyValue {
    KeyValue::new(key, value.to_owned())
}
