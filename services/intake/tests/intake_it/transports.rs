//! Tests that a request gets the same response over HTTP and over NATS, since both use one handler.

use std::{sync::LazyLock, time::Duration};

use apidocs::{asyncapi, capabilities, openapi};
use contracts::{
    plan::Status,
    problem::Code,
    registry::{self, Kind, OperationName},
};
use journal::request::{Request, RequestError};
use serde_json::{Value, json};
use testkit::{
    http::{self, Response},
    principals::token,
};

use super::{
    cases::{bundle, deletion, echo, installation, intent, manifest, merged, refund},
    in_process::{WORKSPACE, World},
    requests::check_registered,
};

static DOCUMENT: LazyLock<Value> = LazyLock::new(asyncapi::document);

async fn send(
    world: &World,
    subject: String,
    headers: &[(&str, &str)],
    payload: Vec<u8>,
) -> Result<Response, RequestError> {
    let request = Request {
        subject,
        headers: headers
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect(),
        payload: payload.into(),
        timeout: Duration::from_secs(20),
        dedicated_connection: false,
    };
    let reply = world.journal.request(request).await?;
    Ok(Response {
        status: reply.header("Cp-Status").unwrap().parse().unwrap(),
        headers: reply
            .headers
            .iter()
            .map(|(name, value)| (name.to_ascii_lowercase(), value.clone()))
            .collect(),
        body: serde_json::from_slice(&reply.payload).unwrap(),
    })
}

async fn over_nats(
    world: &World,
    who: &str,
    operation: &str,
    input: &Value,
    headers: &[(&str, &str)],
) -> Response {
    let subject = format!("cp.api.{WORKSPACE}.{who}.{operation}");
    let payload = serde_json::to_vec(input).unwrap();
    let response = send(world, subject, headers, payload).await.unwrap();
    check_registered(operation, &response);
    check_described(operation, &response);
    response
}

/// Asserts that the published AsyncAPI document has a message with this response's status and headers.
fn check_described(operation: &str, response: &Response) {
    let message = match response.status {
        200 | 201 => format!("answer.{operation}"),
        _ => "refusal".to_owned(),
    };
    let headers = &DOCUMENT["components"]["messages"][&message]["headers"];
    let described = headers["properties"].as_object().expect(&message);
    let statuses = described["Cp-Status"]["enum"].as_array().unwrap();
    assert!(
        statuses.contains(&json!(response.status.to_string())),
        "{response:#?}"
    );
    for name in headers["required"].as_array().unwrap() {
        let name = name.as_str().unwrap().to_ascii_lowercase();
        assert!(response.header(&name).is_some(), "{name}: {response:#?}");
    }
    for (name, _) in &response.headers {
        let is_described = described.keys().any(|it| it.eq_ignore_ascii_case(name));
        assert!(is_described, "{name}: {response:#?}");
    }
}

/// Returns the parts of a response that do not depend on timing.
fn stable_parts(response: &Response) -> (u16, Value) {
    let mut body = response.body.clone();
    if let Some(fields) = body.as_object_mut() {
        fields.remove("position");
        // Each verdict has its own timestamp.
        fields.remove("verifiedAt");
        // The execution may have progressed between the two responses.
        fields.retain(|name, value| name != "status" || value.is_u64());
    }
    (response.status, body)
}

/// Sends the request over HTTP and then over NATS, asserts that the responses match, and returns one.
async fn both(world: &World, who: &str, operation: &str, input: &Value) -> Response {
    let http = world.call(who, operation, input).await;
    let nats = over_nats(world, who, operation, input, &[]).await;
    assert_eq!(
        stable_parts(&http),
        stable_parts(&nats),
        "{operation} by {who}"
    );
    let rejected = !matches!(http.status, 200 | 201);
    let error_code = nats.header("nats-service-error-code").map(str::to_owned);
    assert_eq!(error_code, rejected.then(|| http.status.to_string()));
    assert_eq!(nats.header("content-type"), http.header("content-type"));
    nats
}

#[tokio::test]
async fn commands_return_the_same_response_over_http_and_nats() {
    let world = World::ready().await;
    let by_hand = json!({
        "workspaceId": WORKSPACE, "text": "later", "draft": echo(), "start": "manual",
    });
    let execution = world.submit(&by_hand).await.text("executionId");
    let state = world.until_status(&execution, Status::Verified).await;
    let plan = state.valid_state().unwrap().compiled().unwrap().plan_id;
    let (voted, block) = world.blocked(deletion(), "delete").await;
    let vote = json!({
        "executionId": voted, "stepId": "delete", "approvedBy": "ada",
        "planHash": block["planHash"], "blockId": block["blockId"],
    });
    let (rejected, _) = world.blocked(refund(), "refund").await;
    let installed = installation(&manifest("1.0.0"));
    let compile = json!({ "executionId": execution, "intentId": state.valid_state().unwrap().intent.intent_id });
    let start = json!({ "executionId": execution, "planId": plan });
    let verify = json!({ "executionId": execution, "planId": plan });
    let cancel = json!({ "executionId": voted, "cancelledBy": "sam" });
    let reject =
        json!({ "executionId": rejected, "stepId": "refund", "rejectedBy": "ada", "reason": "no" });
    let disable = json!({ "skillKey": "acme.orders", "disabledBy": "sam" });
    let activate = json!({ "bundle": bundle() });
    for (who, operation, input) in [
        ("sam", "plan.compile", &compile),
        ("sam", "plan.verify", &verify),
        ("sam", "execution.start", &start),
        ("ada", "execution.approve", &vote),
        ("sam", "execution.cancel", &cancel),
        ("ada", "execution.reject", &reject),
        ("sam", "skill.install", &installed),
        ("sam", "skill.disable", &disable),
        ("sam", "policy.activate", &activate),
    ] {
        let response = both(&world, who, operation, input).await;
        if operation != "plan.verify" {
            response.ok();
        }
    }
}

#[tokio::test]
async fn rejections_are_the_same_over_http_and_nats() {
    let world = World::ready().await;
    let unknown = "00000000-0000-7000-8000-000000000007";
    let check = async |who, operation, input: Value, code| {
        both(&world, who, operation, &input).await.is(code);
    };
    let missing = |fields| merged(json!({ "executionId": unknown }), fields);
    let compile = missing(json!({ "intentId": unknown }));
    check("sam", "plan.compile", compile, Code::IntentNotFound).await;
    let reject = json!({ "stepId": "a", "rejectedBy": "ada", "reason": "no" });
    let approve = |by| json!({ "stepId": "a", "approvedBy": by });
    for (who, operation, fields) in [
        ("sam", "plan.verify", json!({ "planId": unknown })),
        ("sam", "execution.start", json!({ "planId": unknown })),
        ("ada", "execution.approve", approve("ada")),
        ("ada", "execution.reject", reject),
        ("sam", "execution.cancel", json!({ "cancelledBy": "sam" })),
    ] {
        check(who, operation, missing(fields), Code::ExecutionNotFound).await;
    }
    check("guest", "intent.submit", intent(echo()), Code::Forbidden).await;
    let by_agent = missing(approve("bot"));
    check("bot", "execution.approve", by_agent, Code::Forbidden).await;
    let elsewhere = json!({ "workspaceId": "elsewhere", "text": "x" });
    check("sam", "intent.submit", elsewhere, Code::WorkspaceMismatch).await;
    let as_ada = json!({ "workspaceId": WORKSPACE, "text": "x", "actorId": "ada" });
    check("sam", "intent.submit", as_ada, Code::ActorMismatch).await;
    let misspelled = json!({ "workspaceId": WORKSPACE, "txt": 7 });
    check("sam", "intent.submit", misspelled, Code::InvalidInput).await;
    let not_a_vote = missing(json!({ "cancelledBy": "ada" }));
    check("ada", "execution.approve", not_a_vote, Code::InvalidInput).await;
    let disable = json!({ "skillKey": "acme.nothing", "disabledBy": "sam" });
    check("sam", "skill.disable", disable, Code::SkillNotFound).await;
}

#[tokio::test]
async fn idempotency_key_is_shared_between_http_and_nats() {
    let world = World::new().await;
    let input = intent(echo());
    let key = [("idempotency-key", "k-1")];
    let first = over_nats(&world, "sam", "intent.submit", &input, &key).await;
    first.has_status(201);
    let path = format!("/v1/executions/{}", first.text("executionId"));
    assert_eq!(first.header("location"), Some(path.as_str()));
    for again in [
        world.call_with("sam", "intent.submit", &input, &key).await,
        over_nats(&world, "sam", "intent.submit", &input, &key).await,
    ] {
        again.has_status(200);
        assert_eq!(again.text("executionId"), first.text("executionId"));
    }
    over_nats(&world, "sam", "intent.submit", &intent(refund()), &key)
        .await
        .is(Code::IdempotencyConflict);
}

/// The subject identifies the caller, and no header can change that.
#[tokio::test]
async fn authorization_header_cannot_override_the_nats_subject() {
    let world = World::new().await;
    let bearer = format!("Bearer {}", token("sam"));
    let headers = [("authorization", bearer.as_str())];
    over_nats(&world, "guest", "intent.submit", &intent(echo()), &headers)
        .await
        .is(Code::Forbidden);
    for who in ["nobody", "old", "eve"] {
        over_nats(&world, who, "intent.submit", &intent(echo()), &headers)
            .await
            .is(Code::Unauthenticated);
    }
}

#[tokio::test]
async fn malformed_nats_requests_are_rejected_as_over_http() {
    let world = World::new().await;
    let subject = |rest: &str| format!("cp.api.{rest}.intent.submit");
    let own = subject(&format!("{WORKSPACE}.sam"));
    let deep = format!("{}1{}", "[".repeat(100), "]".repeat(100));
    let deep = format!("{{\"text\":{deep}}}");
    let twice = format!("{{\"workspaceId\":\"{WORKSPACE}\",\"text\":\"a\",\"text\":\"b\"}}");
    for (payload, headers, code) in [
        ("", &[][..], Code::InvalidJson),
        ("nonsense", &[], Code::InvalidJson),
        ("[]", &[], Code::InvalidJson),
        (&deep, &[], Code::TooDeep),
        (&twice, &[], Code::InvalidJson),
        (
            "{}",
            &[("content-type", "text/xml")],
            Code::UnsupportedMediaType,
        ),
        ("{}", &[("a b", "c")], Code::InvalidInput),
        ("{}", &[("x", "a\u{0}b")], Code::InvalidInput),
    ] {
        let response = send(&world, own.clone(), headers, payload.into()).await;
        response.unwrap().is(code);
    }
    for who in ["Acme!.sam", "acme.%zz", "..sam", "acme.a%2e"] {
        let response = send(&world, subject(who), &[], b"{}".to_vec()).await;
        match response {
            Ok(response) => assert!(matches!(response.status, 401 | 404), "{who}: {response:#?}"),
            Err(RequestError::NoResponders { .. }) => {}
            Err(error) => panic!("{who}: {error}"),
        }
    }
}

#[tokio::test]
async fn nats_service_discovery_reports_endpoints_and_statistics() {
    let world = World::new().await;
    over_nats(&world, "sam", "intent.submit", &intent(echo()), &[])
        .await
        .ok();
    over_nats(&world, "guest", "intent.submit", &intent(echo()), &[])
        .await
        .is(Code::Forbidden);
    let call = async |subject: &str| {
        let request = Request {
            subject: subject.to_owned(),
            headers: Vec::new(),
            payload: Vec::new().into(),
            timeout: Duration::from_secs(10),
            dedicated_connection: false,
        };
        let reply = world.journal.request(request).await.unwrap();
        serde_json::from_slice::<Value>(&reply.payload).unwrap()
    };
    let ping = call("$SRV.PING").await;
    assert_eq!(ping["type"], "io.nats.micro.v1.ping_response");
    assert_eq!(ping["name"], "control-plane-intake");
    let info = call("$SRV.INFO.control-plane-intake").await;
    let endpoints = info["endpoints"].as_array().unwrap();
    let commands = OperationName::ALL.into_iter();
    let commands = commands.filter(|operation| operation.entry().kind == Kind::Command);
    assert_eq!(endpoints.len(), commands.count());
    let submit = &endpoints[0];
    assert_eq!(submit["name"], "intent-submit");
    assert_eq!(submit["subject"], "cp.api.*.*.intent.submit");
    assert_eq!(submit["metadata"]["grant"], "intent.submit");
    let id = ping["id"].as_str().unwrap();
    let stats = call(&format!("$SRV.STATS.control-plane-intake.{id}")).await;
    assert_eq!(stats["type"], "io.nats.micro.v1.stats_response");
    let submit = &stats["endpoints"][0];
    assert_eq!(submit["num_requests"], 2);
    assert_eq!(submit["num_errors"], 1);
    assert_eq!(submit["last_error"], "FORBIDDEN: permission denied");
    assert!(submit["average_processing_time"].as_u64().unwrap() > 0);
}

/// The list of operations is public, so it needs no credential.
#[tokio::test]
async fn api_descriptions_are_served_without_authentication() {
    let world = World::alone().await;
    let document = http::get(world.address, "/openapi.json").await;
    assert_eq!(document.ok(), &openapi::document());
    let document = http::get(world.address, "/asyncapi.json").await;
    assert_eq!(document.ok(), &asyncapi::document());
    let catalogue = http::get(world.address, "/v1/capabilities").await;
    assert_eq!(catalogue.ok(), &capabilities::document());
    http::post(world.address, "/v1/capabilities", &[], b"")
        .await
        .is(Code::MethodNotAllowed);
}

#[tokio::test]
async fn resource_routes_run_the_same_commands() {
    let world = World::ready().await;
    let submitted = world.post("sam", "/v1/intents", &intent(echo())).await;
    submitted.has_status(201);
    let (execution, _) = world.blocked(refund(), "refund").await;
    let path = format!("/v1/executions/{execution}/approve");
    let vote = json!({ "stepId": "refund", "approvedBy": "ada" });
    let other = json!({
        "stepId": "refund", "approvedBy": "ada",
        "executionId": "00000000-0000-7000-8000-000000000007",
    });
    let rejected = world.post("ada", &path, &other).await;
    rejected.has_findings(Code::InvalidInput, &["INVALID_VALUE /executionId"]);
    let approved = world.post("ada", &path, &vote).await;
    let whole = json!({ "executionId": execution, "stepId": "refund", "approvedBy": "ada" });
    let again = world.approve("ada", &whole).await;
    assert_eq!(approved.text("approvedAt"), again.text("approvedAt"));
    let nonsense = world
        .post("ada", "/v1/executions/nonsense/approve", &vote)
        .await;
    nonsense.is(Code::InvalidInput);
    let commands = registry::RESOURCES
        .iter()
        .filter(|resource| resource.operation.entry().kind == registry::Kind::Command);
    for resource in commands {
        let path = resource.path.replace("{executionId}", &execution);
        world
            .post("guest", &path, &json!({}))
            .await
            .is(Code::Forbidden);
        let response = http::get(world.address, &path).await;
        response.is(Code::MethodNotAllowed);
    }
}
