//! Every operation over every transport: the same request gets the same response or the same rejection.

mod rejections;
mod valid_requests;

use std::collections::BTreeSet;

use contracts::{
    problem::Code,
    registry::{Kind, OperationName, RESOURCES},
};
use serde_json::{Value, json};

use self::{rejections::refused, valid_requests::valid};
use crate::{
    conformance::check_answer,
    support::{
        stage::{Blocked, Stage, bundle, echo, intent, manifest},
        transports::{Reply, TRACE_ID, Transport, WORKSPACE, shape},
    },
};

/// An ID that no object has.
const NOBODY: &str = "0198f3b1-0000-7000-8000-000000000000";

/// A request, both as API input and as CLI arguments.
struct Request {
    who: &'static str,
    input: Value,
    key: Option<&'static str>,
    /// The arguments of the dedicated CLI command. Empty if the operation has none.
    words: Vec<String>,
}

impl Request {
    fn of(who: &'static str, input: Value) -> Self {
        Self {
            who,
            input,
            key: None,
            words: Vec::new(),
        }
    }

    /// Appends arguments to the CLI command.
    fn typed(mut self, words: &[&str]) -> Self {
        self.words.extend(words.iter().copied().map(str::to_owned));
        self
    }

    fn under(self, key: &'static str) -> Self {
        Self {
            key: Some(key),
            ..self
        }
    }

    async fn through(
        &self,
        stage: &Stage,
        transport: Transport,
        operation: OperationName,
    ) -> Reply {
        let plane = &stage.plane;
        if transport == Transport::Command && !self.words.is_empty() {
            let words: Vec<&str> = self.words.iter().map(String::as_str).collect();
            return plane.typed(WORKSPACE, self.who, operation, &words).await;
        }
        let (who, input, key) = (self.who, &self.input, self.key);
        plane
            .through(transport, WORKSPACE, who, operation, input, key)
            .await
    }
}

/// An execution and files shared by the requests of all transports.
struct Shown {
    /// An execution that is pending approval, so that it does not change.
    blocked: Blocked,
    task: String,
    files: tempfile::TempDir,
    /// A position that includes everything done so far.
    position: String,
}

impl Shown {
    async fn set(stage: &Stage) -> Self {
        let blocked = stage.blocked(None).await;
        let get = OperationName::ExecutionGet;
        let input = json!({ "executionId": blocked.execution });
        let reply = stage.plane.ask("admin", get, &input).await;
        let files = tempfile::tempdir().unwrap();
        let write = |name: &str, value: &Value| {
            std::fs::write(files.path().join(name), value.to_string()).unwrap();
        };
        write("manifest.json", &json!(manifest("1.0.0")));
        write("bundle.json", &json!(bundle()));
        write("rules.json", &rules());
        Self {
            blocked,
            task: stage.task().await["taskId"].as_str().unwrap().to_owned(),
            position: reply.text("position"),
            files,
        }
    }

    fn file(&self, name: &str) -> String {
        self.files.path().join(name).to_str().unwrap().to_owned()
    }
}

fn rules() -> Value {
    json!({ "rules": [{ "on": ["execution.failed"], "to": ["nobody"] }] })
}

/// Returns an intent with an idempotency key specific to the transport. [`one_key_is_one_execution`] also sends it
/// over the other transports.
fn submission(transport: Transport) -> Request {
    let key = match transport {
        Transport::Http => "http",
        Transport::Nats => "nats",
        Transport::Command => "command",
    };
    Request::of("submitter", intent(&echo()))
        .under(key)
        .typed(&["intent", "submit", "look after it"])
        .typed(&["--draft", &echo().to_string(), "--key", key])
}

/// Returns a response without the fields that depend on the time of the request.
fn lasting(body: &Value) -> Value {
    let mut lasting = body.clone();
    for member in ["position", "checkpoint", "token"] {
        lasting.as_object_mut().unwrap().remove(member);
    }
    // A proof leads to the checkpoint, which changes whenever the log grows.
    let entries = lasting.get_mut("entries").and_then(Value::as_array_mut);
    for proof in entries
        .into_iter()
        .flatten()
        .filter_map(|it| it.get_mut("proof"))
    {
        proof.take();
    }
    // Each transport creates its own principal and workspace.
    for pointer in [
        "/principal/id",
        "/principal/revocations",
        "/principal/version",
        "/workspace/name",
    ] {
        if let Some(name) = lasting.pointer_mut(pointer) {
            name.take();
        }
    }
    // The services keep working between the requests, so their figures change.
    let services = lasting.get_mut("services").and_then(Value::as_array_mut);
    for service in services.into_iter().flatten() {
        for figure in ["connections", "waiting", "underWay", "behind"] {
            service.as_object_mut().unwrap().remove(figure);
        }
    }
    lasting
}

#[tokio::test]
async fn every_operation_returns_the_same_response_over_every_transport() {
    let stage = Stage::set().await;
    let shown = Shown::set(&stage).await;
    for operation in OperationName::ALL {
        let mut first: Option<Reply> = None;
        for transport in Transport::ALL {
            let request = valid(&stage, &shown, operation, transport).await;
            let reply = request.through(&stage, transport, operation).await;
            let members = reply.ok().as_object().unwrap();
            assert!(!members.is_empty(), "{operation:?} through {transport:?}");
            let Some(first) = &first else {
                first = Some(reply);
                continue;
            };
            let (one, other) = (shape(&lasting(&first.body)), shape(&lasting(&reply.body)));
            assert_eq!(one, other, "{operation:?} through {transport:?}");
            if transport == Transport::Nats {
                assert_eq!(first.status, reply.status, "{operation:?}");
            }
            // `skill.verify` checks the signature again for each request, and service health changes constantly.
            let changes = matches!(
                operation,
                OperationName::SkillVerify | OperationName::HealthGet
            );
            if operation.entry().kind == Kind::Query && !changes {
                assert_eq!(lasting(&first.body), lasting(&reply.body), "{operation:?}");
            }
        }
    }
    for operation in OperationName::ALL {
        let (request, code) = refused(&shown, operation);
        refused_alike(&stage, operation, &request, code).await;
        // A finding reports the path of the invalid input.
        let nonsense = Request::of(request.who, json!({ "nonsense": 7 }));
        if code != Code::Forbidden {
            let reply = refused_alike(&stage, operation, &nonsense, Code::InvalidInput).await;
            let findings = reply.body["findings"].as_array().unwrap();
            let at = |path: &str| findings.iter().any(|finding| finding["path"] == path);
            assert!(at("/nonsense"), "{operation:?}: {reply:#?}");
        }
    }
    one_key_is_one_execution(&stage).await;
    let events = stage.plane.check_events().await;
    assert!(events.len() > 25, "{events:#?}");
}

/// Checks that a key returns the same execution over every transport, whichever transport sent it first.
async fn one_key_is_one_execution(stage: &Stage) {
    for first in Transport::ALL {
        let mut ids = BTreeSet::new();
        for transport in Transport::ALL {
            let mut request = submission(first);
            // Without `words`, the CLI sends exactly `input`.
            request.words.clear();
            let reply = request
                .through(stage, transport, OperationName::IntentSubmit)
                .await;
            assert_eq!(
                reply.status, 200,
                "{first:?}, again through {transport:?}: {reply:#?}"
            );
            ids.insert(reply.text("executionId"));
        }
        assert_eq!(ids.len(), 1, "{first:?}: {ids:?}");
    }
}

/// Sends a request over all transports and checks that they reject it with the same problem.
async fn refused_alike(
    stage: &Stage,
    operation: OperationName,
    request: &Request,
    code: Code,
) -> Reply {
    let http = request.through(stage, Transport::Http, operation).await;
    assert_eq!(http.code(), code.as_str(), "{operation:?}: {http:#?}");
    assert_eq!(http.status, code.http(), "{http:#?}");
    let nats = request.through(stage, Transport::Nats, operation).await;
    assert_eq!(lasting(&http.body), lasting(&nats.body), "{operation:?}");
    assert_eq!(http.status, nats.status);
    assert_eq!(http.body["traceId"], TRACE_ID, "{operation:?}: {http:#?}");
    let typed = request.through(stage, Transport::Command, operation).await;
    for member in ["title", "status", "detail", "code", "findings"] {
        assert_eq!(
            http.body.get(member),
            typed.body.get(member),
            "{operation:?}: `{member}` of {http:#?} and {typed:#?}"
        );
    }
    http
}

/// A GET of a resource path returns the same response as the underlying query.
#[tokio::test]
async fn every_resource_returns_the_same_response_as_its_query() {
    let stage = Stage::set().await;
    let shown = Shown::set(&stage).await;
    let queries = RESOURCES
        .iter()
        .filter(|resource| resource.operation.entry().kind == Kind::Query);
    let mut count = 0;
    for resource in queries {
        let execution = shown.blocked.execution.as_str();
        let hash = bundle().hash().unwrap().to_string();
        let (mut path, mut input) = (resource.path.to_owned(), json!({}));
        input["atLeast"] = json!(shown.position);
        for member in resource.path_parameters() {
            let id = if *member == "hash" { &hash } else { execution };
            path = path.replace(&format!("{{{member}}}"), id);
            input[member] = json!(id);
        }
        let operation = resource.operation;
        let named = stage.plane.ask("admin", operation, &input).await;
        let path = format!("{path}?atLeast={}", shown.position);
        let at_path = stage.plane.get(WORKSPACE, "admin", &path).await;
        assert_eq!(lasting(named.ok()), lasting(at_path.ok()), "{path}");
        check_answer(operation, &at_path.body);
        count += 1;
    }
    assert!(count > 5, "{count}");
}

/// `/v1/me` is not an operation: it needs no grant, and over NATS the subject already identifies the caller.
#[tokio::test]
async fn the_callers_identity_is_available_only_over_http() {
    let stage = Stage::set().await;
    for (who, grant) in [
        ("approver", "execution.approve"),
        ("reporter", "step.report"),
    ] {
        let me = stage.plane.get(WORKSPACE, who, "/v1/me").await;
        assert_eq!(me.ok()["id"], who);
        assert_eq!(me.body["workspace"], WORKSPACE);
        let grants = me.body["grants"].as_array().unwrap();
        assert!(grants.contains(&json!(grant)), "{me:#?}");
    }
    assert!(contracts::registry::routing::operation("me").is_none());
    assert!(contracts::registry::routing::operation("inbox.refused").is_none());
}
