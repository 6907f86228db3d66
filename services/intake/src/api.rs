//! Converts HTTP requests to commands, and their results to responses. Commands are served at `POST
//! /v1/<operation>` and events at `POST /v1/events`.

use std::sync::Arc;

use axum::{
    Router,
    extract::{RawPathParams, Request, State, rejection::RawPathParamsRejection},
    http::Method,
    response::Response,
    routing::any,
};
use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    ids::{ExecutionId, RunId},
    problem::{Code, Problem},
    registry::{OperationName, RESOURCES, cloud_events},
};
use edge::http::{
    self, Refused,
    door::Caller,
    input,
    seen::{self, About},
};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use telemetry::logging;
use tokio::time::Instant;
use tracing::Instrument as _;

use crate::{
    Intake,
    answer::{created, done, path_of},
    call::Call,
    correct, event, execution, hold, incident, intent, many, message, notice, plan, policy, repeat,
    resolve, run, schedule, size, skill, step,
};

pub(crate) fn routes(intake: Arc<Intake>) -> Router {
    let commands = RESOURCES
        .iter()
        .filter(|resource| !is_query(resource.operation));
    let resources = commands.fold(Router::new(), |router, resource| {
        let serve = async |State(intake): State<Arc<Intake>>, ids: Ids, request| {
            let ids = ids.map_err(|error| {
                one_finding("", INVALID_VALUE, format!("invalid URL path: {error}"))
            })?;
            let named = ids.iter().map(|(name, id)| (name.to_owned(), id.into()));
            carry_out(&intake, resource.operation, named.collect(), request).await
        };
        router.route(resource.path, any(serve))
    });
    resources
        .route(cloud_events::PATH, any(event::take))
        .route("/v1/{operation}", any(answer))
        .merge(http::published::routes())
        .with_state(intake)
        .fallback(http::fallback)
}

type Ids = Result<RawPathParams, RawPathParamsRejection>;

async fn answer(State(intake): State<Arc<Intake>>, request: Request) -> Result<Response, Refused> {
    let operation = http::operation(request.method(), request.uri().path())?;
    carry_out(&intake, operation, Map::new(), request).await
}

/// Handles one request. `named` contains the input fields that were given as path parameters.
async fn carry_out(
    intake: &Intake,
    operation: OperationName,
    named: Map<String, Value>,
    request: Request,
) -> Result<Response, Refused> {
    let received = Instant::now();
    if is_query(operation) {
        // Queries are served by the projector, regardless of the request method.
        let key = operation.entry().key;
        let detail = format!("`{key}` is a query: send it to the projector");
        return Err(Problem::new(Code::NotFound, detail).into());
    }
    if request.method() != Method::POST {
        return Err(Refused::method_not_allowed("POST"));
    }
    let (parts, body) = request.into_parts();
    let mut admitted = intake.door.admit(&Caller::of(&parts)).await?;
    let mut input = if let Some(reader) = size::large_reader(operation) {
        let input = admitted.large_object(&parts.headers, body, reader).await?;
        size::check(operation, &input)?;
        input
    } else {
        admitted.object(&parts.headers, body).await?
    };
    for (member, value) in named {
        let other = input.insert(member.clone(), value.clone());
        if other.is_some_and(|other| other != value) {
            let message = "conflicts with the value in the URL path: omit this field".to_owned();
            return Err(one_finding(&format!("/{member}"), INVALID_VALUE, message).into());
        }
    }
    let call = Call {
        intake,
        operation,
        principal: &admitted.principal,
        headers: &parts.headers,
        traceparent: seen::passed_on(&parts.extensions, &parts.headers),
        tracestate: seen::tracestate(&parts.headers),
        is_seen: true,
        received,
    };
    let about = execution(&input);
    let asked = async {
        logging::belongs_to(call.traceparent());
        if let Some(execution) = about {
            logging::is_about(&execution.to_string());
        }
        let answered = command(&call, operation, input).await;
        if let Err(problem) = &answered {
            // The detail of an invalid-input error quotes the input, which must not be logged.
            let is_quoting = problem.code == Code::InvalidInput;
            tracing::debug!(
                principal = %admitted.principal.actor.id,
                code = %problem.code,
                detail = (!is_quoting).then_some(problem.detail.as_str()),
                "request rejected"
            );
        }
        answered
    };
    let answered = asked
        .instrument(logging::asked(operation.entry().key))
        .await;
    answered
        .map(|mut response| {
            if let Some(execution) = about {
                let began = None;
                response.extensions_mut().insert(About { execution, began });
            }
            response
        })
        .map_err(|problem| match about {
            Some(about) => problem.with_instance(path_of(about)).into(),
            None => problem.into(),
        })
}

#[expect(
    clippy::too_many_lines,
    reason = "a dispatch table with one row per operation"
)]
async fn command(
    call: &Call<'_>,
    operation: OperationName,
    mut input: Map<String, Value>,
) -> Result<Response, Problem> {
    call.principal.authorise(operation.entry(), &input)?;
    if let Some(field) = operation.entry().actor_field {
        // The reference contract requires this field. Default it to the caller, who rarely acts for someone else.
        let caller = call.actor().id.as_str();
        input
            .entry(field)
            .or_insert_with(|| Value::String(caller.to_owned()));
    }
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the projector serves the queries"
    )]
    match operation {
        OperationName::IntentSubmit => {
            let submitted =
                intent::submit(call, parse(operation, input)?, intent::once(call)?).await?;
            Ok(created(&submitted))
        }
        OperationName::PlanCompile => done(plan::compile(call, parse(operation, input)?).await),
        OperationName::PlanVerify => done(plan::verify(call, parse(operation, input)?).await),
        OperationName::ExecutionStart => {
            done(execution::start(call, parse(operation, input)?).await)
        }
        OperationName::ExecutionApprove => {
            done(execution::approve(call, parse(operation, input)?).await)
        }
        OperationName::ExecutionReject => {
            done(execution::reject(call, parse(operation, input)?).await)
        }
        OperationName::ExecutionCancel => {
            done(execution::cancel(call, parse(operation, input)?).await)
        }
        OperationName::ExecutionPause => done(run::pause(call, parse(operation, input)?).await),
        OperationName::ExecutionResume => done(run::resume(call, parse(operation, input)?).await),
        OperationName::ExecutionRetry => done(run::retry(call, parse(operation, input)?).await),
        OperationName::ExecutionCorrect => {
            done(correct::correct(call, parse(operation, input)?).await)
        }
        OperationName::ExecutionSignal => {
            done(message::signal(call, parse(operation, input)?).await)
        }
        OperationName::ExecutionComment => {
            done(message::comment(call, parse(operation, input)?).await)
        }
        OperationName::ExecutionCallerReport => {
            done(repeat::report(call, parse(operation, input)?).await)
        }
        OperationName::ExecutionResolve => {
            done(resolve::resolve(call, parse(operation, input)?).await)
        }
        OperationName::ExecutionAbort => done(run::abort(call, parse(operation, input)?).await),
        OperationName::ExecutionShutdown => {
            done(run::shutdown(call, parse(operation, input)?).await)
        }
        OperationName::ExecutionCancelMany => {
            done(many::cancel(call, parse(operation, input)?).await)
        }
        OperationName::ExecutionPauseMany => {
            done(many::pause(call, parse(operation, input)?).await)
        }
        OperationName::ExecutionResumeMany => {
            done(many::resume(call, parse(operation, input)?).await)
        }
        OperationName::ExecutionRetryMany => {
            done(many::retry(call, parse(operation, input)?).await)
        }
        OperationName::StepReport => done(step::report(call, parse(operation, input)?).await),
        OperationName::SkillInstall => done(skill::install(call, parse(operation, input)?).await),
        OperationName::SkillDisable => done(skill::disable(call, parse(operation, input)?).await),
        OperationName::PolicyActivate => {
            done(policy::activate(call, parse(operation, input)?).await)
        }
        OperationName::IncidentResolve => {
            done(incident::resolve(call, parse(operation, input)?).await)
        }
        OperationName::HoldPlace => done(hold::place(call, parse(operation, input)?).await),
        OperationName::HoldLift => done(hold::lift(call, parse(operation, input)?).await),
        OperationName::ScheduleCreate => {
            done(schedule::create(call, parse(operation, input)?).await)
        }
        OperationName::ScheduleDisable => {
            done(schedule::disable(call, parse(operation, input)?).await)
        }
        OperationName::NoticeSet => done(notice::set(call, parse(operation, input)?).await),
        OperationName::NoticeTest => done(notice::test(call, parse(operation, input)?).await),
        _ => Err(Problem::of(Code::NotFound)),
    }
}

fn is_query(operation: OperationName) -> bool {
    operation.entry().kind == contracts::registry::Kind::Query
}

fn parse<T: DeserializeOwned>(
    operation: OperationName,
    input: Map<String, Value>,
) -> Result<T, Problem> {
    input::parse(operation.entry(), input)
}

/// Returns the execution that a command targets, if the input specifies one.
fn execution(input: &Map<String, Value>) -> Option<ExecutionId> {
    if let Some(id) = input.get("executionId") {
        return id.as_str()?.parse().ok();
    }
    let run: RunId = input.get("runId")?.as_str()?.parse().ok()?;
    Some(run.execution)
}
