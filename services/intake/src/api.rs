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
    self, HttpRejection,
    admission::Caller,
    api_documents, input,
    instrumentation::{self, ExecutionTrace},
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Map, Value};
use telemetry::logging;
use tokio::time::Instant;
use tracing::Instrument as _;

use crate::{
    call::Call,
    caller_step,
    command_response::{created, execution_path, respond_ok},
    connection, correct, erasure, event, execution, hold, incident, intent, many, message, notice,
    plan, policy, principal, quota, repeat, resolve, restriction, retention, run, schedule, size,
    skill,
    state::Intake,
    step, task, workspace,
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
            let path_params = ids.iter().map(|(name, id)| (name.to_owned(), id.into()));
            handle_request(&intake, resource.operation, path_params.collect(), request).await
        };
        router.route(resource.path, any(serve))
    });
    resources
        .route(cloud_events::PATH, any(event::handle_events))
        .route("/v1/{operation}", any(handle_operation))
        .merge(api_documents::routes())
        .with_state(intake)
        .fallback(http::fallback)
}

type Ids = Result<RawPathParams, RawPathParamsRejection>;

async fn handle_operation(
    State(intake): State<Arc<Intake>>,
    request: Request,
) -> Result<Response, HttpRejection> {
    let operation = http::operation(request.method(), request.uri().path())?;
    handle_request(&intake, operation, Map::new(), request).await
}

/// Handles one request. The map argument contains the input fields that were given as path parameters.
async fn handle_request(
    intake: &Intake,
    operation: OperationName,
    path_params: Map<String, Value>,
    request: Request,
) -> Result<Response, HttpRejection> {
    let received = Instant::now();
    if is_query(operation) {
        // Queries are served by the projector, regardless of the request method.
        let key = operation.entry().key;
        let detail = format!("`{key}` is a query: send it to the projector");
        return Err(Problem::new(Code::NotFound, detail).into());
    }
    if request.method() != Method::POST {
        return Err(HttpRejection::method_not_allowed("POST"));
    }
    let (parts, body) = request.into_parts();
    let mut caller = Caller::of(&parts).in_lane(quota::lane(operation));
    if operation == OperationName::CallReport {
        caller = caller.with_ended_task(auth::principals::EndedTask::Accept);
    }
    let mut admitted = intake.authenticator.admit(&caller).await?;
    let mut input = if let Some(reader) = size::large_reader(operation) {
        let input = admitted
            .read_large_object(&parts.headers, body, reader)
            .await?;
        size::check(operation, &input)?;
        input
    } else {
        admitted.read_object(&parts.headers, body).await?
    };
    for (field, value) in path_params {
        let other = input.insert(field.clone(), value.clone());
        if other.is_some_and(|other| other != value) {
            let message = "conflicts with the value in the URL path: omit this field".to_owned();
            return Err(one_finding(&format!("/{field}"), INVALID_VALUE, message).into());
        }
    }
    let call = Call {
        intake,
        operation,
        principal: &admitted.principal,
        headers: &parts.headers,
        traceparent: instrumentation::propagated_traceparent(&parts.extensions, &parts.headers),
        tracestate: instrumentation::tracestate(&parts.headers),
        has_own_span: true,
        received,
    };
    let execution_id = execution(&input);
    let handling = async {
        logging::record_trace(call.traceparent());
        if let Some(execution) = execution_id {
            logging::record_execution(&execution.to_string());
        }
        let command = dispatch_command(&call, operation, input);
        let result = call.contain(execution_id, command).await;
        if let Err(problem) = &result {
            // The detail of an invalid-input error quotes the input, which must not be logged.
            let is_quoting = problem.code == Code::InvalidInput;
            tracing::debug!(
                principal = %admitted.principal.actor.id,
                code = %problem.code,
                detail = (!is_quoting).then_some(problem.detail.as_str()),
                "request rejected"
            );
        }
        Ok(restriction::await_backup(&call, result?).await)
    };
    let result = handling
        .instrument(logging::operation_span(operation.entry().key))
        .await;
    result
        .map(|mut response| {
            if let Some(execution) = execution_id {
                let trace = ExecutionTrace {
                    execution,
                    root_span: None,
                };
                response.extensions_mut().insert(trace);
            }
            response
        })
        .map_err(|problem| http::epoch::problem(&intake.host, problem))
        .map_err(|problem| match execution_id {
            Some(execution_id) => problem.with_instance(execution_path(execution_id)).into(),
            None => problem.into(),
        })
}

pub(crate) async fn dispatch_command(
    call: &Call<'_>,
    operation: OperationName,
    mut input: Map<String, Value>,
) -> Result<Response, Problem> {
    call.principal.authorize(operation.entry(), &input)?;
    call.intake
        .quotas
        .admit_command(call.principal, operation)?;
    principal::file::record(call.intake, false).await?;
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
            let input = input::parse(operation.entry(), input)?;
            let key = intent::read_idempotency_key(call)?;
            Ok(created(
                &call.intake.host,
                &intent::result::submit_and_wait(call, input, key).await?,
            ))
        }
        OperationName::PlanCompile => execute(call, input, plan::compile).await,
        OperationName::PlanVerify => execute(call, input, plan::verify).await,
        OperationName::ExecutionStart => execute(call, input, execution::start).await,
        OperationName::ExecutionApprove => execute(call, input, execution::approve).await,
        OperationName::ExecutionReject => execute(call, input, execution::reject).await,
        OperationName::ExecutionCancel => execute(call, input, execution::cancel).await,
        OperationName::ExecutionPause => execute(call, input, run::pause).await,
        OperationName::ExecutionResume => execute(call, input, run::resume).await,
        OperationName::ExecutionRetry => execute(call, input, run::retry).await,
        OperationName::ExecutionCorrect => execute(call, input, correct::correct).await,
        OperationName::QuestionAnswer => execute(call, input, message::answer).await,
        OperationName::ExecutionSignal => execute(call, input, message::signal).await,
        OperationName::ExecutionComment => execute(call, input, message::comment).await,
        OperationName::ExecutionCallerReport => execute(call, input, repeat::report).await,
        OperationName::ExecutionResolve => execute(call, input, resolve::resolve).await,
        OperationName::ExecutionAbort => execute(call, input, run::abort).await,
        OperationName::ExecutionShutdown => execute(call, input, run::shutdown).await,
        OperationName::ExecutionCancelMany => execute(call, input, many::cancel).await,
        OperationName::ExecutionPauseMany => execute(call, input, many::pause).await,
        OperationName::ExecutionResumeMany => execute(call, input, many::resume).await,
        OperationName::ExecutionRetryMany => execute(call, input, many::retry).await,
        OperationName::StepReport => execute(call, input, step::report).await,
        OperationName::CallAuthorize => {
            Box::pin(execute(call, input, caller_step::authorize)).await
        }
        OperationName::CallReport => execute(call, input, caller_step::report::report).await,
        OperationName::SkillInstall => execute(call, input, skill::install).await,
        OperationName::SkillDisable => execute(call, input, skill::disable).await,
        OperationName::PolicyActivate => execute(call, input, policy::activate).await,
        OperationName::IncidentResolve => execute(call, input, incident::resolve).await,
        OperationName::HoldPlace => execute(call, input, hold::place).await,
        OperationName::HoldLift => execute(call, input, hold::lift).await,
        OperationName::PrincipalAdd => execute(call, input, principal::add).await,
        OperationName::PrincipalChange => execute(call, input, principal::change).await,
        OperationName::PrincipalRotate => execute(call, input, principal::rotate).await,
        OperationName::PrincipalRevoke => execute(call, input, principal::revoke).await,
        OperationName::PrincipalReinstate => execute(call, input, principal::reinstate).await,
        OperationName::ConnectionStart => execute(call, input, connection::start).await,
        OperationName::ConnectionAdd => execute(call, input, connection::add).await,
        OperationName::ConnectionRevoke => execute(call, input, connection::revoke).await,
        OperationName::ConnectionDecline => execute(call, input, connection::decline).await,
        OperationName::WorkspaceCreate => execute(call, input, workspace::create).await,
        OperationName::TaskOpen => execute(call, input, task::open).await,
        OperationName::TaskContinue => execute(call, input, task::add_request).await,
        OperationName::TaskSubtaskOpen => execute(call, input, task::open_subtask).await,
        OperationName::TaskDeclare => execute(call, input, task::declare).await,
        OperationName::TaskApprovalRevoke => execute(call, input, task::revoke).await,
        OperationName::TaskConfirm => execute(call, input, task::confirm).await,
        OperationName::TaskClose => execute(call, input, task::close).await,
        OperationName::ScheduleCreate => execute(call, input, schedule::create).await,
        OperationName::ScheduleDisable => execute(call, input, schedule::disable).await,
        OperationName::BackupRequire => execute(call, input, crate::backup::require).await,
        OperationName::RetentionSet => execute(call, input, retention::set).await,
        OperationName::ErasureRequest => execute(call, input, erasure::request).await,
        OperationName::ErasureCancel => execute(call, input, erasure::cancel).await,
        OperationName::RetentionHold => execute(call, input, retention::hold).await,
        OperationName::RetentionRelease => execute(call, input, retention::release).await,
        OperationName::NoticeSet => execute(call, input, notice::set).await,
        OperationName::NoticeTest => execute(call, input, notice::test).await,
        _ => Err(Problem::of(Code::NotFound)),
    }
}

fn is_query(operation: OperationName) -> bool {
    operation.entry().kind == contracts::registry::Kind::Query
}

/// Parses the input of a command, runs its handler, and responds with the output.
async fn execute<'a, I: DeserializeOwned, O: Serialize, F: Future<Output = Result<O, Problem>>>(
    call: &'a Call<'a>,
    input: Map<String, Value>,
    handler: impl FnOnce(&'a Call<'a>, I) -> F,
) -> Result<Response, Problem> {
    let input = input::parse(call.operation.entry(), input)?;
    respond_ok(&call.intake.host, handler(call, input).await)
}

/// Returns the execution that a command targets, if the input specifies one.
fn execution(input: &Map<String, Value>) -> Option<ExecutionId> {
    if let Some(id) = input.get("executionId") {
        return id.as_str()?.parse().ok();
    }
    let run: RunId = input.get("runId")?.as_str()?.parse().ok()?;
    Some(run.execution)
}
