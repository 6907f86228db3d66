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
    canonical::reading,
    ids::ExecutionId,
    position::Positions,
    problem::{Code, Problem},
    registry::{FeedName, Kind, Operation, OperationName, RESOURCES},
};
use domain::evidence::checkpoint::Signatory;
use edge::http::{
    PREFIX, Refused,
    door::{Caller, Door},
    fallback, input, operation, published,
    seen::{About, seen},
};
use host::process::Host;
use journal::chain;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use telemetry::logging;
use tracing::Instrument as _;

use crate::{
    answer::{RequestHead, shown},
    database::read::{ReadError, Reader},
    feed::{self, Feeds},
    query::{self, policy::engines::Engines},
    reached::Reached,
    turns::{Limits, Turns},
    workers::Workers,
};

/// The state shared by all queries.
pub struct Api {
    pub host: Arc<Host>,
    pub door: Arc<Door>,
    pub reader: Reader,
    pub reached: Reached,
    pub feeds: Arc<Feeds>,
    pub engines: Engines,
    pub workers: Workers,
    /// The signer of the log's checkpoints, if one is configured.
    pub signatory: Option<Signatory>,
    pub turns: Turns,
}

/// The limits on concurrent queries. A history can be several hundred megabytes, and a list may scan every
/// execution. One principal can use at most half of the database readers, so that the rest remain available to
/// other callers.
pub const TURNS: Limits = Limits {
    of_all: 16,
    of_one: 2,
    what: "queries",
};

type Input = Map<String, Value>;

pub fn routes(api: Arc<Api>) -> Router {
    let queries = RESOURCES
        .iter()
        .filter(|resource| resource.operation.entry().kind == Kind::Query);
    let resources = queries.fold(Router::new(), |router, resource| {
        let serve = async |State(api): State<Arc<Api>>, ids: Ids, uri: Uri, caller: Caller| {
            at_resource(&api, resource.operation, ids, &uri, &caller).await
        };
        router.route(resource.path, get(serve).fallback(only_get))
    });
    let with_feeds = FeedName::ALL.into_iter().fold(resources, |router, feed| {
        let serve = async move |State(api): State<Arc<Api>>, ids: Ids, uri: Uri, caller: Caller| {
            live(&api, feed, ids, &uri, &caller).await
        };
        router.route(feed.entry().path, get(serve).fallback(only_get))
    });
    let host = Arc::clone(&api.host);
    let routes = with_feeds
        .route("/v1/me", get(me).fallback(only_get))
        .route("/v1/{operation}", any(named))
        .merge(published::routes())
        .fallback(fallback)
        .with_state(api);
    seen(routes, &host)
}

type Ids = Result<RawPathParams, RawPathParamsRejection>;

async fn only_get() -> Refused {
    Refused::method_not_allowed("GET")
}

/// Returns the identity of the authenticated caller.
async fn me(State(api): State<Arc<Api>>, caller: Caller) -> Result<Response, Refused> {
    let Principal { actor, workspace } = &api.door.admit(&caller).await?.principal;
    let me = json!({
        "id": actor.id, "type": actor.kind, "workspace": workspace, "grants": actor.grants,
    });
    let asked = RequestHead {
        method: &Method::GET,
        headers: &caller.headers,
    };
    Ok(shown(asked, &me)?)
}

/// Handles a query addressed by operation name. The input comes from the body or the query string.
async fn named(
    State(api): State<Arc<Api>>,
    method: Method,
    uri: Uri,
    caller: Caller,
    body: Body,
) -> Result<Response, Refused> {
    let mut admitted = api.door.admit(&caller).await?;
    let name = operation(&method, uri.path())?;
    if name.entry().kind == Kind::Command && method != Method::POST {
        return Err(Refused::method_not_allowed("POST"));
    }
    let input = match method {
        Method::GET => input::from_query(name.entry(), &uri)?,
        Method::POST if name == OperationName::SkillVerify => {
            admitted
                .large_object(&caller.headers, body, reading::Reader::DOCUMENT)
                .await?
        }
        Method::POST => admitted.object(&caller.headers, body).await?,
        _ => return Err(Refused::method_not_allowed("GET, POST")),
    };
    let asked = RequestHead {
        method: &method,
        headers: &caller.headers,
    };
    told(&api, &admitted.principal, name, input, asked).await
}

/// Handles a query at a resource path. Path parameters become input fields.
async fn at_resource(
    api: &Api,
    name: OperationName,
    ids: Ids,
    uri: &Uri,
    caller: &Caller,
) -> Result<Response, Refused> {
    let admitted = api.door.admit(caller).await?;
    let mut input = input::from_query(name.entry(), uri)?;
    for (member, id) in &ids.map_err(|error| unreadable_path(&error))? {
        input.insert(member.to_owned(), id.into());
    }
    let asked = RequestHead {
        method: &Method::GET,
        headers: &caller.headers,
    };
    told(api, &admitted.principal, name, input, asked).await
}

/// Runs a query in a logging context that identifies the operation and its execution.
async fn told(
    api: &Api,
    principal: &Principal,
    name: OperationName,
    input: Input,
    asked: RequestHead<'_>,
) -> Result<Response, Refused> {
    let about = input.get("executionId").and_then(Value::as_str);
    let about: Option<ExecutionId> = about.and_then(|id| id.parse().ok());
    let answering = async {
        if let Some(execution) = about {
            logging::is_about(&execution.to_string());
        }
        answer(api, principal, name, input, asked).await
    };
    let answered = answering.instrument(logging::asked(name.entry().key));
    let mut response = answered.await.map_err(|refused| named_in(refused, about))?;
    if let Some(execution) = about {
        let began = None;
        response.extensions_mut().insert(About { execution, began });
    }
    Ok(response)
}

/// Adds the execution to an error response, if the request specified one.
fn named_in(refused: Refused, about: Option<ExecutionId>) -> Refused {
    match about {
        Some(about) => refused.map(|problem| problem.with_instance(path_of(about))),
        None => refused,
    }
}

fn path_of(execution: ExecutionId) -> String {
    format!("/v1/executions/{execution}")
}

fn unreadable_path(error: &RawPathParamsRejection) -> Problem {
    one_finding("/executionId", INVALID_VALUE, error.to_string())
}

async fn live(
    api: &Api,
    name: FeedName,
    ids: Ids,
    uri: &Uri,
    caller: &Caller,
) -> Result<Response, Refused> {
    let admitted = api.door.admit(caller).await?;
    let (principal, headers) = (&admitted.principal, &caller.headers);
    let feed = name.entry();
    // Check the grant first, so that an unauthorized caller learns nothing about the input.
    principal.require(feed.grant)?;
    let mut asked = feed::parameters::FeedParameters::of(feed, uri)?;
    let after = asked.after(headers);
    match name {
        FeedName::Execution => {
            let progress = asked.flag("progress");
            asked.end()?;
            let ids = ids.map_err(|error| unreadable_path(&error))?;
            let id = execution_id(&ids)?;
            let watched =
                feed::execution::watch(api, principal, id, after, progress, headers).await;
            watched.map_err(|refused| named_in(refused, Some(id)))
        }
        FeedName::Workspace => {
            let (filter, back) = (asked.filter(principal), asked.back());
            asked.end()?;
            let after = match back {
                Some(events) => Some(api.before(after, events).await?),
                None => after,
            };
            feed::workspace::watch(api, principal, feed, filter, after, headers).await
        }
        FeedName::Approvals => {
            asked.end()?;
            let filter = feed::parameters::of_approvals(principal);
            feed::workspace::watch(api, principal, feed, filter, after, headers).await
        }
    }
}

impl Api {
    /// Returns the position `events` events before `position`, or before the end of the read model.
    async fn before(&self, position: Option<Positions>, events: u32) -> Result<Positions, Problem> {
        let position = match position {
            Some(position) => position,
            None => {
                self.reader
                    .end()
                    .await
                    .map_err(|error| unreadable(&error))?
                    .1
            }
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

async fn answer(
    api: &Api,
    principal: &Principal,
    name: OperationName,
    input: Input,
    asked: RequestHead<'_>,
) -> Result<Response, Refused> {
    let entry = name.entry();
    macro_rules! answered {
        ($query:path) => {{
            let input = permitted(principal, entry, input)?;
            shown(asked, &$query(api, principal, input).await?)?
        }};
    }
    #[expect(clippy::wildcard_enum_match_arm, reason = "intake serves the commands")]
    Ok(match name {
        OperationName::ExecutionGet => answered!(query::execution::get),
        OperationName::ExecutionList => answered!(query::execution::list),
        OperationName::TraceGet => answered!(query::trace::get),
        OperationName::PolicyExplain => answered!(query::policy::explain),
        OperationName::PolicyGet => answered!(query::policy::bundles::get),
        OperationName::PolicyList => answered!(query::policy::bundles::list),
        OperationName::PolicySimulate => answered!(query::policy::simulated::simulate),
        OperationName::NoticeList => answered!(query::notice::list),
        OperationName::HoldList => answered!(query::hold::list),
        OperationName::ScheduleList => answered!(query::schedule::list),
        OperationName::EvidenceCheckpoint => answered!(query::evidence::checkpoint),
        OperationName::EvidenceGet => answered!(query::evidence::get),
        OperationName::SkillList => answered!(query::skill::list),
        OperationName::SkillVerify => answered!(query::skill::verify),
        OperationName::ActionList => answered!(query::action::list),
        OperationName::IncidentList => answered!(query::incident::list),
        OperationName::HealthGet => answered!(query::health::get),
        OperationName::ApprovalList => answered!(query::approval::list),
        _ => return Err(is_command(entry).into()),
    })
}

fn is_command(operation: &Operation) -> Problem {
    let key = operation.key;
    let detail = format!("`{key}` is a command: send it to intake at `{PREFIX}`");
    Problem::new(Code::NotFound, detail)
}

/// Checks the grant and then parses the input, so that an unauthorized caller learns nothing about the input.
fn permitted<T: DeserializeOwned>(
    principal: &Principal,
    operation: &Operation,
    input: Input,
) -> Result<T, Problem> {
    principal.authorise(operation, &input)?;
    input::parse(operation, input)
}

/// Converts a read model error into an error response.
pub fn unreadable(error: &ReadError) -> Problem {
    if error.is_busy() {
        return Problem::new(
            Code::RateLimited,
            "the read model is overloaded: try again later",
        );
    }
    tracing::error!(reason = chain(error), "query failed");
    Problem::of(Code::Internal)
}
