//! One attempt of a step: the call to its skill and the outcome.
//!
//! * [`worker_request`]: sends and resends the request to the worker
//! * [`recheck`]: whether a call may still be sent after a delay
//! * [`presence`]: notices that the worker is gone
//! * [`chunks`]: one request and its reply, chunked if they are large
//! * [`question`]: continues a call whose tool requests input
//! * [`reply`]: interprets a worker's reply

mod chunks;
mod presence;
mod question;
mod recheck;
mod reply;
mod worker_request;

use std::sync::Arc;

use compiler::{
    rules::Rules,
    skills::{Builtin, EntryPoint},
};
use contracts::{
    events::executor::{EffectOutcome, StepStarted},
    ids::{EventId, WorkspaceId},
    plan::PlanStep,
    requester::Requester,
    step_error::StepError,
    time::Timestamp,
};
use domain::{
    catalogue::Catalogue,
    execution::attempt_outcome::{Failure, Outcome, WorkerSuccess},
};
use host::{failpoint, process::Host};
use journal::request::RequestError;
use serde_json::Value;
use telemetry::{
    metrics::executor::SkillCallOutcome,
    trace::{
        KeyValue, SpanContext, SpanKind,
        event_span::{self, Parent},
        span::{self, ParentSpan, Span},
    },
};
use tokio::{sync::mpsc, time::Instant};

pub use self::question::{PendingQuestion, follow_up};

/// The parameters of an attempt, all of which were decided and stored beforehand.
pub struct Call {
    pub host: Arc<Host>,
    pub workspace: WorkspaceId,
    pub started: Arc<StepStarted>,
    pub step: PlanStep,
    /// True if the call may be sent more than once without human confirmation.
    pub may_repeat: bool,
    /// True if the call occupies a concurrency slot. It is not resent, because the tool may still be working on it.
    pub is_limited: bool,
    pub inputs: Value,
    pub requester: Requester,
    /// The completion token. Its hash is stored in the start event.
    pub token: String,
    pub traceparent: Option<String>,
    pub tracestate: Option<String>,
    pub catalogue: Arc<Catalogue>,
    /// The ID of the stored start event.
    pub start_event: EventId,
    /// Passes the tool's questions to the driver, which stores them.
    pub questions: mpsc::UnboundedSender<PendingQuestion>,
}

/// The outcome of a call, and its span.
pub struct CallResult {
    pub outcome: Outcome,
    pub span: Parent,
}

impl Call {
    /// Runs the effect. Its start event must already be stored.
    pub async fn run(self) -> CallResult {
        let began_at = self.host.ambient.now();
        let began = Instant::now();
        let in_flight = self.host.metrics.executor.track_call();
        let outcome = self.outcome().await;
        drop(in_flight);
        failpoint::reach("after-dispatch");
        let call_outcome = match &outcome {
            Outcome::Completed(_) => SkillCallOutcome::Completed,
            Outcome::Accepted { .. } => SkillCallOutcome::Accepted,
            Outcome::Failed(failure) => match failure.outcome {
                EffectOutcome::NotDone => SkillCallOutcome::NotExecuted,
                EffectOutcome::Unknown => SkillCallOutcome::Unknown,
            },
        };
        self.host
            .metrics
            .executor
            .record_call(call_outcome, began.elapsed());
        let ended = self.host.ambient.now().max(began_at);
        self.record_span(&outcome, began_at, ended);
        let id = span::call_span_id(self.start_event);
        CallResult {
            outcome,
            span: Parent::Span { id, ended },
        }
    }

    /// Returns the call's span context, which becomes the parent of the worker's span. Returns `None` if the trace
    /// is not exported.
    fn context(&self) -> Option<SpanContext> {
        let context = span::context(self.traceparent.as_deref()?, self.tracestate.as_deref())?;
        let is_exported = self.host.tracer.is_some() && context.is_sampled();
        is_exported.then(|| span::context_in_trace(&context, span::call_span_id(self.start_event)))
    }

    fn record_span(&self, outcome: &Outcome, began: Timestamp, ended: Timestamp) {
        let Some(tracer) = &self.host.tracer else {
            return;
        };
        let Some(context) = self.context() else {
            return;
        };
        let pin = &self.started.pin;
        let error = match outcome {
            Outcome::Completed(_) | Outcome::Accepted { .. } => None,
            Outcome::Failed(failure) => Some(failure.code.clone()),
        };
        let mut attributes = vec![
            KeyValue::new(event_span::SKILL, event_span::format_pin(pin)),
            KeyValue::new(event_span::EXECUTION, self.started.execution_id.to_string()),
            KeyValue::new(event_span::WORKSPACE, self.workspace.to_string()),
            KeyValue::new(event_span::STEP, self.started.step_id.to_string()),
            KeyValue::new(event_span::ATTEMPT, i64::from(self.started.attempt)),
        ];
        if let Some(code) = &error {
            attributes.push(KeyValue::new(event_span::CODE, code.clone()));
        }
        let action = self
            .catalogue
            .action(&self.workspace, &self.step.uses, &self.step.action);
        let listing = action.and_then(|(_, it)| it.mcp.as_ref());
        attributes.extend(crate::call_attributes::standard(
            &self.step.action,
            listing,
            error.as_deref(),
        ));
        tracer.record(Span {
            context,
            parent: Some(ParentSpan::local(span::event_span_id(self.start_event))),
            name: format!("call {}/{}", pin.key, self.step.action).into(),
            kind: SpanKind::Client,
            started: began,
            ended,
            attributes,
            error,
        });
    }

    async fn outcome(&self) -> Outcome {
        if self.started.may_have_run {
            let message = domain::execution::steps::describe_restored(
                self.started.execution_id,
                &self.started.step_id,
            );
            return failed(StepError::Restored, &message);
        }
        let Some(skill) = self.catalogue.skill(&self.workspace, &self.step.uses) else {
            // Unreachable in practice: the step was started only because the catalog contained its skill.
            return failed(StepError::SkillMissing, "the skill is not in the catalog");
        };
        let result = match &skill.entry_point {
            EntryPoint::Builtin(Builtin::Echo) => {
                Ok(CallSuccess::Returned(self.inputs.clone().into()))
            }
            // These steps call no worker. They complete when their timer fires, or their signal or report arrives.
            EntryPoint::Builtin(Builtin::Wait | Builtin::Signal | Builtin::Date)
            | EntryPoint::Caller => std::future::pending().await,
            EntryPoint::Builtin(Builtin::Fail) => Err(Failure::deliberate(&self.inputs)),
            EntryPoint::Nats(name) => self.call(name).await,
        };
        match result {
            Ok(CallSuccess::Returned(returned)) => {
                Outcome::of_output(Rules::NEWEST, Some(skill), &self.step, returned)
            }
            Ok(CallSuccess::Deferred { within_ms }) => Outcome::Accepted { within_ms },
            Err(failure) => Outcome::Failed(failure),
        }
    }
}

fn broker_unavailable(error: &RequestError, outcome: EffectOutcome) -> Failure {
    Failure {
        outcome,
        // The call is retried as soon as it can be sent.
        unsent: outcome == EffectOutcome::NotDone,
        ..Failure::of(
            StepError::BrokerUnavailable,
            &journal::format_error_chain(error),
        )
    }
}

/// Returns the failure for a malformed reply that caused the broker connection to close. The call used a dedicated
/// connection, so no other call's reply can be the cause.
fn unreadable_reply() -> Failure {
    reply::invalid("the worker's reply has invalid headers")
}

/// Returns the outcome of an attempt whose call was lost. Its effect may or may not have happened.
pub fn lost_outcome(message: &str) -> Outcome {
    failed(StepError::CallLost, message)
}

/// Returns the outcome of an attempt that was not dispatched because it [is outdated](domain::execution::steps::is_outdated). The step then waits
/// for the hold, or is reevaluated.
pub fn outdated_outcome() -> Outcome {
    let message =
        "the call was not sent because of a hold, or a change to its skill, policy or approval";
    failed(StepError::FactsChanged, message)
}

/// Returns the outcome of an attempt that was not dispatched because its run was stopped while its `StepStarted`
/// event was being stored. If the attempt was taken over from another process, that process may already have sent
/// the call.
pub fn cancelled_outcome(takeover: bool) -> Outcome {
    let message = "the run was stopped before the step was dispatched";
    let outcome = if takeover {
        EffectOutcome::Unknown
    } else {
        EffectOutcome::NotDone
    };
    Outcome::Failed(Failure {
        outcome,
        ..Failure::of(StepError::CalledOff, message)
    })
}

/// Returns the outcome of an attempt that could not be dispatched.
pub fn undispatchable_outcome(message: &str) -> Outcome {
    failed(StepError::NotDispatched, message)
}

/// The successful result of a call.
enum CallSuccess {
    Returned(WorkerSuccess),
    /// The worker will report the result later.
    Deferred {
        within_ms: u64,
    },
}

/// The interpretation of a worker's reply.
enum ReplyStatus {
    Succeeded(CallSuccess),
    InProgress,
    /// A reply was lost, and the repeated request has not reached a worker.
    NotResent,
    /// The connection closed, and the reply is unknown.
    ConnectionClosed,
}

fn failed(error: StepError, message: &str) -> Outcome {
    Outcome::Failed(Failure::of(error, message))
}
