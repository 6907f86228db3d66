//! The HTTP query endpoints.
//!
//! | path | operation |
//! | --- | --- |
//! | `GET`, `POST /v1/<query>` | every query in the registry |
//! | `GET` on a resource | the queries in `registry::RESOURCES` |
//! | `GET` on a feed | the live feeds in `registry::FeedName` |
//!
//! Responses include an `ETag`, and a caller whose cached copy is current receives a 304. Responses depend on the
//! caller, so only the caller may cache them, and must revalidate before each use.

use std::sync::Arc;

use auth::principals::Principal;
use axum::{
    Router,
    body::Body,
    extract::{RawPathParams, State, rejection::RawPathParamsRejection},
    http::{Method, Uri},
    response::Response,
    routing::{any, get},
};
use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    canonical::parsing,
    ids::ExecutionId,
    position::Positions,
    problem::{Code, Problem},
    registry::{FeedName, Kind, Operation, OperationName, RESOURCES},
};
use edge::http::{
    HttpRejection, PREFIX,
    admission::Caller,
    api_documents, epoch, fallback, input,
    instrumentation::{ExecutionTrace, instrument_routes},
    operation,
};
use host::{
    incident::{self, Incident},
    invariant,
};
use journal::format_error_chain;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use telemetry::logging;
use tracing::Instrument as _;

pub use crate::query_context::Api;
use crate::{
    database::{messages::MessageError, read::ReadError},
    feed,
    limiter::Limits,
    ownership,
    query::{self, policy::simulation},
    query_response::{RequestHead, respond_with_etag},
};

/// The limits on concurrent queries. A history can be several hundred megabytes, and a list may scan every
/// execution. One principal can use at most half of the database readers, so that the rest remain available to
/// other callers.
pub const QUERY_LIMITS: Limits = Limits {
    total: 16,
    per_principal: 2,
    description: "queries",
};

/// Frequent queries that wait for the read model only if they need it.
const REFRESH_THEMSELVES: [OperationName; 3] = [
    OperationName::ActionList,
    OperationName::ExecutionGet,
    OperationName::EventList,
];

type Input = Map<String, Value>;

pub fn routes(api: Arc<Api>) -> Router {
    let queries = RESOURCES
        .iter()
        .filter(|resource| resource.operation.entry().kind == Kind::Query);
    let resources = queries.fold(Router::new(), |router, resource| {
        let serve = async |State(api): State<Arc<Api>>, ids: Ids, uri: Uri, caller: Caller| {
            handle_resource_query(&api, resource.operation, ids, &uri, &caller).await
        };
        router.route(resource.path, get(serve).fallback(method_not_allowed))
    });
    let with_feeds = FeedName::ALL.into_iter().fold(resources, |router, feed| {
        let serve = async move |State(api): State<Arc<Api>>, ids: Ids, uri: Uri, caller: Caller| {
            handle_feed(&api, feed, ids, &uri, &caller).await
        };
        router.route(feed.entry().path, get(serve).fallback(method_not_allowed))
    });
    let host = Arc::clone(&api.host);
    let routes = with_feeds
        .route("/v1/me", get(me).fallback(method_not_allowed))
        .route("/v1/{operation}", any(handle_named_query))
        .merge(api_documents::routes())
        .fallback(fallback)
        .with_state(api);
    instrument_routes(routes, &host)
}

type Ids = Result<RawPathParams, RawPathParamsRejection>;

pub(crate) async fn method_not_allowed() -> HttpRejection {
    HttpRejection::method_not_allowed("GET")
}

/// Returns the identity of the authenticated caller.
async fn me(State(api): State<Arc<Api>>, caller: Caller) -> Result<Response, HttpRejection> {
    let Principal { actor, workspace } = &api.authenticator.admit(&caller).await?.principal;
    let me = json!({
        "id": actor.id, "type": actor.kind, "workspace": workspace, "grants": actor.grants,
    });
    let request = RequestHead {
        method: &Method::GET,
        headers: &caller.headers,
    };
    Ok(respond_with_etag(request, &me)?)
}

/// Handles a query addressed by operation name. The input comes from the body or the query string.
async fn handle_named_query(
    State(api): State<Arc<Api>>,
    method: Method,
    uri: Uri,
    caller: Caller,
    body: Body,
) -> Result<Response, HttpRejection> {
    let mut admitted = api.authenticator.admit(&caller).await?;
    let name = operation(&method, uri.path())?;
    if name.entry().kind == Kind::Command && method != Method::POST {
        return Err(HttpRejection::method_not_allowed("POST"));
    }
    let input = match method {
        Method::GET => input::from_query(name.entry(), &uri)?,
        Method::POST
            if [
                OperationName::SkillVerify,
                OperationName::BatchPreview,
                OperationName::PolicySimulate,
            ]
            .contains(&name) =>
        {
            admitted
                .read_large_object(&caller.headers, body, parsing::Reader::DOCUMENT)
                .await?
        }
        Method::POST => admitted.read_object(&caller.headers, body).await?,
        _ => return Err(HttpRejection::method_not_allowed("GET, POST")),
    };
    let request = RequestHead {
        method: &method,
        headers: &caller.headers,
    };
    run_query_in_span(&api, &admitted.principal, name, input, request).await
}

/// Handles a query at a resource path. Path parameters become input fields.
async fn handle_resource_query(
    api: &Api,
    name: OperationName,
    ids: Ids,
    uri: &Uri,
    caller: &Caller,
) -> Result<Response, HttpRejection> {
    let admitted = api.authenticator.admit(caller).await?;
    let mut input = input::from_query(name.entry(), uri)?;
    for (field, id) in &ids.map_err(|error| invalid_path_error(&error))? {
        input.insert(field.to_owned(), id.into());
    }
    let request = RequestHead {
        method: &Method::GET,
        headers: &caller.headers,
    };
    run_query_in_span(api, &admitted.principal, name, input, request).await
}

/// Runs a query in a logging context that identifies the operation and its execution.
async fn run_query_in_span(
    api: &Api,
    principal: &Principal,
    name: OperationName,
    input: Input,
    request: RequestHead<'_>,
) -> Result<Response, HttpRejection> {
    let execution_id = input.get("executionId").and_then(Value::as_str);
    let execution_id: Option<ExecutionId> = execution_id.and_then(|id| id.parse().ok());
    let query_future = async {
        if let Some(execution) = execution_id {
            logging::record_execution(&execution.to_string());
        }
        let query = dispatch_query(api, principal, name, input, request);
        let violation = match invariant::contain_async(query).await {
            Ok(result) => return result,
            Err(violation) => violation,
        };
        let workspace = &principal.workspace;
        let incident = Incident::of_violation_in_request(
            workspace,
            name.entry().key,
            execution_id,
            &violation,
        );
        incident::raise_or_log(&api.host, &incident).await;
        Err(Problem::of(Code::Internal).into())
    };
    let result = query_future.instrument(logging::operation_span(name.entry().key));
    let mut response = result
        .await
        .map_err(|rejection| rejection.map(|it| epoch::problem(&api.host, it)))
        .map_err(|rejection| attach_execution(rejection, execution_id))?;
    if let Some(execution) = execution_id {
        let trace = ExecutionTrace {
            execution,
            root_span: None,
        };
        response.extensions_mut().insert(trace);
    }
    Ok(response)
}

/// Adds the execution to an error response, if the request specified one.
fn attach_execution(rejection: HttpRejection, execution_id: Option<ExecutionId>) -> HttpRejection {
    match execution_id {
        Some(id) => rejection.map(|problem| problem.with_instance(format!("/v1/executions/{id}"))),
        None => rejection,
    }
}

fn invalid_path_error(error: &RawPathParamsRejection) -> Problem {
    one_finding("/executionId", INVALID_VALUE, error.to_string())
}

async fn handle_feed(
    api: &Api,
    name: FeedName,
    ids: Ids,
    uri: &Uri,
    caller: &Caller,
) -> Result<Response, HttpRejection> {
    let admitted = api.authenticator.admit(caller).await?;
    let principal = &admitted.principal;
    let headers = &caller.headers;
    let feed = name.entry();
    // Check the grant first, so that an unauthorized caller learns nothing about the input.
    let owner = ownership::authorize_feed(principal, feed.grant)?;
    api.read_position.refresh().await;
    let mut request = feed::parameters::FeedParameters::of(feed, uri)?;
    let after = request.resume_position(headers);
    let after = after
        .map(|it| api.translate_position("/after", it))
        .transpose()?;
    match name {
        FeedName::Execution => {
            let progress = feed::execution::Reports::requested(&mut request);
            request.finish()?;
            let ids = ids.map_err(|error| invalid_path_error(&error))?;
            let id = execution_id(&ids)?;
            let response = async {
                ownership::require(api, principal, owner, id).await?;
                let execution = (id, owner.is_some());
                feed::execution::watch(api, principal, execution, after, progress, headers).await
            };
            let response = response.await;
            response.map_err(|rejection| attach_execution(rejection, Some(id)))
        }
        FeedName::Workspace => {
            let filter = request.filter(principal, owner);
            let rewind_count = request.rewind_count();
            request.finish()?;
            let after = match rewind_count {
                Some(events) => Some(api.rewind_position(after, events).await?),
                None => after,
            };
            feed::workspace::watch(api, principal, filter, after, headers).await
        }
        FeedName::Approvals => {
            request.finish()?;
            let filter = feed::parameters::approval_filter(principal, owner);
            feed::workspace::watch(api, principal, filter, after, headers).await
        }
    }
}

impl Api {
    /// Translates a caller's position into the current epoch.
    fn translate_position(&self, path: &str, position: Positions) -> Result<Positions, Problem> {
        let catalogue = self.host.catalogue.unconfirmed();
        catalogue
            .restores()
            .translate(position)
            .map_err(|error| one_finding(path, INVALID_VALUE, error.to_string()))
    }

    /// Returns the position that is `events` events earlier than `position`. Without `position`, counts back from
    /// the end of the read model.
    async fn rewind_position(
        &self,
        position: Option<Positions>,
        events: u32,
    ) -> Result<Positions, Problem> {
        let position = match position {
            Some(position) => position,
            None => self.reader.end().await?.1,
        };
        Ok(position.back(events.into()))
    }
}

fn execution_id(ids: &RawPathParams) -> Result<ExecutionId, Problem> {
    let id = ids.iter().next().map_or("", |(_, id)| id);
    id.parse().map_err(|error: contracts::ids::InvalidId| {
        one_finding("/executionId", INVALID_VALUE, error.to_string())
    })
}

async fn dispatch_query(
    api: &Api,
    principal: &Principal,
    name: OperationName,
    input: Input,
    request: RequestHead<'_>,
) -> Result<Response, HttpRejection> {
    let entry = name.entry();
    macro_rules! respond {
        ($query:path) => {{
            let input = authorize_and_parse(api, principal, entry, input)?;
            if !REFRESH_THEMSELVES.contains(&name) {
                api.read_position.refresh().await;
            }
            let output = $query(api, principal, input).await?;
            respond_with_etag(request, &epoch::output(&api.host, &output))?
        }};
    }
    #[expect(clippy::wildcard_enum_match_arm, reason = "intake serves the commands")]
    Ok(match name {
        OperationName::ExecutionGet => respond!(query::execution::get),
        OperationName::ExecutionList => respond!(query::execution::list),
        OperationName::TaskGet => respond!(query::task::get),
        OperationName::TaskList => respond!(query::task_list::list),
        OperationName::TraceGet => respond!(query::trace::get),
        OperationName::PolicyExplain => respond!(query::policy::explain),
        OperationName::PolicyGet => respond!(query::policy::bundles::get),
        OperationName::PolicyList => respond!(query::policy::bundles::list),
        OperationName::PolicySimulate => respond!(simulation::simulate),
        OperationName::PolicyPrepare => respond!(query::policy::prepare::prepare),
        OperationName::PolicyCheck => respond!(query::policy::check::check),
        OperationName::OverviewGet => respond!(query::overview::get),
        OperationName::TaskApprovalList => respond!(query::task_list::standing_approvals),
        OperationName::NoticeList => respond!(query::notice::list),
        OperationName::ErasurePreview => respond!(query::erasure::preview),
        OperationName::ErasureList => respond!(query::erasure::list),
        OperationName::RetentionGet => respond!(query::retention::get),
        OperationName::HoldList => respond!(query::hold::list),
        OperationName::PrincipalGet => respond!(query::principal::get),
        OperationName::PrincipalList => respond!(query::principal::list),
        OperationName::ConnectionList => respond!(query::connection::list),
        OperationName::WorkspaceList => respond!(query::workspace::list),
        OperationName::ScheduleList => respond!(query::schedule::list),
        OperationName::AccessList => respond!(query::access::list),
        OperationName::EventList => respond!(query::event::list),
        OperationName::EvidenceCheckpoint => respond!(query::evidence::checkpoint),
        OperationName::EvidenceGet => respond!(query::evidence::get),
        OperationName::SkillList => respond!(query::skill::list),
        OperationName::SkillVerify => respond!(query::skill::verify),
        OperationName::ActionList => respond!(query::action::list),
        OperationName::BatchPreview => respond!(query::batch::preview),
        OperationName::IncidentList => respond!(query::incident::list),
        OperationName::HealthGet => respond!(query::health::get),
        OperationName::ApprovalList => respond!(query::approval::list),
        _ => return Err(not_a_query_error(entry).into()),
    })
}

fn not_a_query_error(operation: &Operation) -> Problem {
    let key = operation.key;
    let detail = format!("`{key}` is a command: send it to intake at `{PREFIX}`");
    Problem::new(Code::NotFound, detail)
}

/// Checks the grant and then parses the input, so that an unauthorized caller learns nothing about the input.
fn authorize_and_parse<T: DeserializeOwned>(
    api: &Api,
    principal: &Principal,
    operation: &Operation,
    mut input: Input,
) -> Result<T, Problem> {
    principal.authorize(operation, &input)?;
    if let Some(Value::String(token)) = input.get_mut("atLeast")
        && let Ok(position) = token.parse()
    {
        *token = api.translate_position("/atLeast", position)?.to_string();
    }
    input::parse(operation, input)
}

/// Converts a read model error into an error response.
impl From<ReadError> for Problem {
    fn from(error: ReadError) -> Self {
        if error.is_busy() {
            let detail = "the read model is overloaded: try again later";
            return Self::new(Code::RateLimited, detail);
        }
        if let ReadError::Log(MessageError::Unavailable(cause)) = error {
            return crate::log::load_error(cause.into());
        }
        if let ReadError::Log(MessageError::Erased) = error {
            return Self::of(Code::Erased);
        }
        tracing::error!(reason = format_error_chain(&error), "query failed");
        if let ReadError::Log(changed) = error {
            return Self::new(Code::Internal, changed.to_string());
        }
        Self::of(Code::Internal)
    }
}
