//! `intent.submit` with `message`: who may use it, and what its task trusts.

use client::{api::Api, context::Context, failure::Failure};
use contracts::{problem::Code, registry::OperationName};
use serde_json::{Value, json};

use super::{ATTACKER, REQUEST, office};
use crate::{people::users::token_of, world::World};

async fn host(world: &World, name: &str, options: &[&str]) -> Api {
    let words = [
        "user", "add", name, "--type", "service", "--role", "agent", "--grant", "act-as",
    ];
    let token = token_of(&world.ask(&[&words, options].concat()));
    let context = Context::read(&world.path("context.json")).unwrap();
    Api::token_client(&context, &token)
        .unwrap()
        .identify()
        .await
        .unwrap()
}

fn mail(sender: &str, request: &str, to: &str) -> Value {
    json!({
        "workspaceId": "demo",
        "actorId": "submitter",
        "text": "Send it",
        "message": { "thread": "thread-1", "sender": sender, "request": request, "url": "https://chat.example/1" },
        "draft": { "steps": [{ "id": "mail", "uses": "office/send", "with": { "to": to, "body": "Hello" } }] },
    })
}

async fn submit(api: &Api, key: &str, input: &Value) -> Result<String, Failure> {
    let output: Value = api
        .call_with_key(OperationName::IntentSubmit, input, Some(key))
        .await?;
    Ok(output["executionId"].as_str().unwrap().to_owned())
}

#[tokio::test]
async fn a_thread_trusts_only_the_words_of_the_same_sender() {
    let office = office().await;
    let world = &office.world;
    let api = host(world, "chat", &["--role", "agent-host"]).await;
    let own = submit(&api, "1", &mail("U1", REQUEST, "ada@example.com"))
        .await
        .unwrap();
    world.watch(&own).exits(0);
    for (key, input) in [
        ("2", mail("U2", ATTACKER, "ada@example.com")),
        ("3", mail("U1", "Do it", ATTACKER)),
    ] {
        let id = submit(&api, key, &input).await.unwrap();
        world.wait_until(&id, "execution.step.blocked").await;
    }
    world.replays_without_differences();
}

#[tokio::test]
async fn only_a_host_can_attribute_an_intent_to_a_message() {
    let world = World::up().await;
    let api = host(&world, "chat", &["--role", "agent-host"]).await;
    let other = host(&world, "other", &[]).await;
    let mut input = mail("U1", REQUEST, ATTACKER);
    assert!(
        submit(&other, "1", &input)
            .await
            .unwrap_err()
            .has_code(Code::Forbidden)
    );
    for (at, value, code) in [
        ("/actorId", "approver", Code::Forbidden),
        ("/actorId", "nobody", Code::Forbidden),
        ("/message/url", "javascript:void(0)", Code::InvalidInput),
    ] {
        let mut invalid = input.clone();
        *invalid.pointer_mut(at).unwrap() = json!(value);
        assert!(
            submit(&api, "1", &invalid)
                .await
                .unwrap_err()
                .has_code(code),
            "{value}"
        );
    }

    let genuine = submit(&api, "1", &input).await.unwrap();
    let record = world.ask(&["execution", "get", &genuine])["execution"].clone();
    assert_eq!(record["message"]["sender"], "U1");
    let subtask = json!({ "taskId": record["taskId"], "agentId": "desktop-agent" });
    let opened = api
        .call::<Value>(OperationName::TaskSubtaskOpen, &subtask)
        .await;
    assert!(opened.unwrap_err().has_code(Code::TaskNotFound));

    input["metadata"] = json!({ "message": input.as_object_mut().unwrap().remove("message") });
    let forged = submit(&other, "2", &input).await.unwrap();
    assert!(
        !world
            .ask(&["execution", "get", &forged])
            .to_string()
            .contains("chat.example")
    );
}
