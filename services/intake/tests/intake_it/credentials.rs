use std::{path::Path, time::Duration};

use auth::principals::{self, Credential, Principal, Principals, PrincipalsError};
use contracts::{canonical::Digest, facts::ActorType, problem::Code, registry::Grant};
use host::clock::{Ambient as _, System};
use serde_json::json;
use testkit::{
    assert_contains,
    http::{self, Response},
    principals::token,
    sandbox::Sandbox,
    time::now,
};

use super::{
    cases::{UNKNOWN_ID, echo, intent, refund},
    in_process::{WORKSPACE, World, credential, everybody},
};

async fn with_headers(world: &World, headers: &[(&str, &str)]) -> Response {
    let mut all = vec![("content-type", "application/json")];
    all.extend_from_slice(headers);
    let body = intent(echo()).to_string();
    http::post(world.address, "/v1/intent.submit", &all, body.as_bytes()).await
}

#[tokio::test]
async fn missing_or_invalid_credentials_are_rejected() {
    let world = World::alone().await;
    let sam = token("sam");
    let good = format!("Bearer {sam}");
    let cases = [
        vec![],
        vec![String::new()],
        vec!["Bearer".to_owned()],
        vec!["Bearer ".to_owned()],
        vec![sam.clone()],
        vec![format!("Basic {sam}")],
        vec![format!("Bearer {sam} {sam}")],
        vec![format!("Bearer {}", &sam[..63])],
        vec![format!("Bearer {}", sam.to_uppercase())],
        vec!["Bearer short".to_owned()],
        vec![format!("Bearer {}", token("nobody"))],
        // The hash stored in the file does not work as a token.
        vec![format!("Bearer {}", principals::token_hash(&sam))],
        vec![good.clone(), good.clone()],
        vec![format!("Bearer {}", token("old"))],
    ];
    for case in cases {
        let headers = case.iter().map(|value| ("authorization", value.as_str()));
        let response = with_headers(&world, &headers.collect::<Vec<_>>()).await;
        response.is(Code::Unauthenticated);
        // The challenge includes a reason if the token is invalid, but not if there is no token.
        let detail = response.body["detail"].as_str().unwrap();
        let challenge = if detail == "unknown token" || detail.starts_with("the token ") {
            format!("Bearer error=\"invalid_token\", error_description=\"{detail}\"")
        } else {
            "Bearer".to_owned()
        };
        let found = response.header("www-authenticate");
        assert_eq!(found, Some(challenge.as_str()), "{case:?}");
    }
    with_headers(&world, &[("authorization", &good)]).await.ok();
    with_headers(&world, &[("Authorization", &format!("bearer  {sam}"))])
        .await
        .ok();
}

#[tokio::test]
async fn every_operation_needs_its_grant() {
    let world = World::alone().await;
    for (operation, grant) in [
        ("intent.submit", "intent.submit"),
        ("plan.compile", "plan.compile"),
        ("plan.verify", "plan.verify"),
        ("execution.start", "execution.start"),
        ("execution.approve", "execution.approve"),
        ("execution.reject", "execution.approve"),
        ("execution.cancel", "execution.cancel"),
        ("skill.install", "skill.install"),
        ("skill.disable", "skill.disable"),
        ("policy.activate", "policy.activate"),
    ] {
        // The grant is checked before the input is validated.
        let response = world
            .call("guest", operation, &json!({ "nonsense": 1 }))
            .await;
        response.is(Code::Forbidden).mentions(grant);
    }
}

/// An external planner can submit drafts and do nothing else.
#[tokio::test]
async fn submitting_a_draft_requires_only_the_draft_grant() {
    let world = World::alone().await;
    let mut input = json!({ "executionId": UNKNOWN_ID, "intentId": UNKNOWN_ID });
    world.compile("llm", &input).await.is(Code::Forbidden);
    input["draft"] = json!(null);
    world.compile("llm", &input).await.is(Code::Forbidden);
    input["draft"] = echo();
    world.compile("llm", &input).await.is(Code::IntentNotFound);
}

#[tokio::test]
async fn agent_cannot_vote_even_if_its_credential_has_the_grant() {
    let world = World::ready().await;
    let (execution, _) = world.blocked(refund(), "refund").await;
    let vote = json!({ "executionId": execution, "stepId": "refund", "approvedBy": "bot" });
    world.approve("bot", &vote).await.is(Code::Forbidden);
    let vote = json!({
        "executionId": execution, "stepId": "refund", "rejectedBy": "bot", "reason": "no",
    });
    world.reject("bot", &vote).await.is(Code::Forbidden);
    // The agent may still use its other grants.
    let submitted = world.submit_as("bot", &intent(echo())).await;
    let stored = world.first_event(&submitted.text("executionId")).await;
    assert_eq!(stored["actor"]["type"], "agent");
    let grants = stored["actor"]["grants"].as_array().unwrap();
    assert!(!grants.contains(&json!("execution.approve")), "{stored}");
}

#[tokio::test]
async fn acting_as_another_principal_requires_a_grant() {
    let world = World::alone().await;
    let mut input = intent(echo());
    input["actorId"] = json!("ada");
    world.submit(&input).await.is(Code::ActorMismatch);
    let response = world.submit_as("proxy", &input).await;
    let stored = world.first_event(&response.text("executionId")).await;
    // The actor has only the grant that both `proxy` and `ada` hold.
    let expected = json!({
        "type": "user", "id": "ada", "grants": ["execution.approve"], "via": "proxy",
    });
    assert_eq!(stored["actor"], expected);
    assert_eq!(stored["actorId"], "ada");
}

/// An agent stays an agent, even after its credential has expired.
#[tokio::test]
async fn impersonated_principal_keeps_its_type_after_its_credential_expires() {
    let mut gone = credential("bot", "agent", WORKSPACE, &["intent.submit"]);
    gone.not_after = Some(contracts::time::Timestamp::from_millis(1));
    let proxy = credential("proxy", "service", WORKSPACE, &["act-as", "intent.submit"]);
    let principals = load_entries(&[gone, proxy]).unwrap();
    let proxy = authenticate(&principals, "proxy").await.unwrap();
    let bot = "bot".parse().unwrap();
    let acting = principals.resolve_actor(&proxy, Some(&bot), now()).unwrap();
    assert_eq!(acting.kind, ActorType::Agent);
    assert!(acting.grants.is_empty());
}

#[tokio::test]
async fn agent_acting_as_a_user_remains_an_agent() {
    let agent = credential("bot", "agent", WORKSPACE, &["act-as", "intent.submit"]);
    let ada = credential("ada", "user", WORKSPACE, &["intent.submit"]);
    let principals = load_entries(&[agent, ada]).unwrap();
    let bot = authenticate(&principals, "bot").await.unwrap();
    for named in ["ada", "somebody"] {
        let named = named.parse().unwrap();
        let acting = principals.resolve_actor(&bot, Some(&named), now());
        assert_eq!(acting.unwrap().kind, ActorType::Agent);
    }
}

#[tokio::test]
async fn changes_to_the_principals_file_take_effect_without_a_restart() {
    let world = World::alone().await;
    world.submit(&intent(echo())).await.ok();
    let input = intent(echo());
    let newcomer = credential("newcomer", "user", WORKSPACE, &["intent.submit"]);
    let document = json!({ "principals": [newcomer] });
    world.sandbox.write("principals.json", &document);
    tokio::time::sleep(Duration::from_millis(1100)).await;
    world.submit(&input).await.is(Code::Unauthenticated);
    world.submit_as("newcomer", &input).await.ok();
    // An invalid file changes nothing, but if the file is missing, every request is rejected.
    std::fs::write(&world.principals_file, "{ not json").unwrap();
    tokio::time::sleep(Duration::from_millis(1100)).await;
    world.submit_as("newcomer", &input).await.ok();
    std::fs::remove_file(&world.principals_file).unwrap();
    tokio::time::sleep(Duration::from_millis(1100)).await;
    world
        .submit_as("newcomer", &input)
        .await
        .is(Code::Unauthenticated);
}

fn load(text: &str) -> Result<Principals, PrincipalsError> {
    let sandbox = Sandbox::default();
    Principals::load(Some(&sandbox.write("principals.json", text)))
}

fn load_entries(entries: &[Credential]) -> Result<Principals, PrincipalsError> {
    load(&json!({ "principals": entries }).to_string())
}

async fn authenticate(principals: &Principals, who: &str) -> Option<Principal> {
    let mut headers = axum::http::HeaderMap::new();
    let value = format!("Bearer {}", token(who)).parse().unwrap();
    headers.insert("authorization", value);
    principals.authenticate(&headers, now()).await.ok()
}

#[tokio::test]
async fn empty_configuration_authenticates_nobody() {
    let missing = Principals::load(Some(Path::new("/nonexistent/principals.json"))).unwrap();
    let none = Principals::load(None).unwrap();
    let empty = load("").unwrap();
    let no_one = load(r#"{ "principals": [] }"#).unwrap();
    for principals in [missing, none, empty, no_one] {
        assert!(authenticate(&principals, "sam").await.is_none());
    }
    let everybody = load(&serde_json::to_string(&everybody()).unwrap()).unwrap();
    assert!(authenticate(&everybody, "sam").await.is_some());
    assert!(authenticate(&everybody, "old").await.is_none());
}

#[test]
fn invalid_principals_file_is_rejected_with_the_reason() {
    let one = |change: fn(&mut serde_json::Value)| {
        let mut entry = json!(credential("sam", "user", WORKSPACE, &[]));
        change(&mut entry);
        json!({ "principals": [entry] }).to_string()
    };
    for text in [
        "{ not json".to_owned(),
        json!([]).to_string(),
        json!({ "principals": [], "extra": 1 }).to_string(),
        one(|entry| entry["token"] = json!("in the clear")),
        one(|entry| entry["tokenHash"] = json!("abc")),
        one(|entry| entry["type"] = json!("robot")),
        one(|entry| entry["workspace"] = json!("Not A Workspace")),
        one(|entry| entry["id"] = json!("")),
        one(|entry| drop(entry.as_object_mut().unwrap().remove("grants"))),
        one(|entry| entry["notAfter"] = json!("tomorrow")),
    ] {
        let result = load(&text);
        assert!(
            matches!(result, Err(PrincipalsError::Malformed { .. })),
            "{text}"
        );
    }
    let mut same_token = credential("ada", "user", WORKSPACE, &[]);
    same_token.token_hash = principals::token_hash(&token("sam"));
    let mut other_type = credential("sam", "agent", WORKSPACE, &[]);
    other_type.token_hash = Digest::of(b"another");
    let entries = [
        credential("sam", "user", WORKSPACE, &[]),
        same_token,
        other_type,
    ];
    let error = load_entries(&entries).err().unwrap().to_string();
    assert_contains(&error, "`sam` and `ada` have the same token");
    assert_contains(&error, "`sam` has two different types in workspace `acme`");
}

#[tokio::test]
async fn approve_grant_is_removed_from_agents_on_load() {
    let bot = credential("bot", "agent", WORKSPACE, &["execution.approve", "act-as"]);
    let principals = load_entries(&[bot]).unwrap();
    let bot = authenticate(&principals, "bot").await.unwrap();
    assert_eq!(bot.actor.kind, ActorType::Agent);
    assert_eq!(bot.actor.grants, ["act-as".to_owned()].into());
    assert!(bot.require(Grant::ActAs).is_ok() && bot.require(Grant::ExecutionApprove).is_err());
}

#[test]
fn generated_tokens_are_random_and_64_characters_long() {
    let token = principals::token(System.random_bytes());
    assert_eq!(token.len(), 64);
    assert_ne!(token, principals::token(System.random_bytes()));
}
