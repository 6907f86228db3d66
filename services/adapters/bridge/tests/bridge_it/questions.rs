//! A tool that requests input during a call.

use bridge::file::Sessions;
use serde_json::{Value, json};

use crate::{
    separation::local_server,
    steps::{approved, bridge, import_mcp},
    world::{Answer, World},
};

fn values(world: &World, id: &str) -> Value {
    let input = json!({ "executionId": id, "includePayloads": true });
    world.ask(&["ask", "execution.get", &input.to_string()])["values"][0].take()
}

fn answer(world: &World, id: &str, who: &str, content: &Value) -> Answer {
    let input = json!({
        "executionId": id, "questionId": values(world, id)["questions"][0]["questionId"],
        "response": { "action": "accept", "content": content },
    });
    world.type_in(&[
        "--as",
        who,
        "ask",
        "execution.question.answer",
        &input.to_string(),
    ])
}

#[tokio::test]
async fn a_tool_receives_only_the_recorded_answer_of_its_requester() {
    let world = World::up().await;
    import_mcp(&world, "1.0.0");
    let file = world.directory.path().join("faulty.bridge.json");
    let _bridge = bridge(&world, "mcp", &file).await;
    let room = json!({ "room": "Lisbon", "note": "an omitted input" });

    let id = approved(&world, "asks").await;
    world.wait_until(&id, "execution.question.asked").await;
    answer(&world, &id, "admin", &room).stderr_has("only the requester");
    answer(&world, &id, "submitter", &room).exits(0);
    world.watch(&id).exits(0);
    let recorded = values(&world, &id);
    assert_eq!(recorded["output"]["text"], "person: yes, model: no");
    assert_eq!(recorded["questions"][0]["request"]["message"], "Really?");
    assert_eq!(recorded["questions"][0]["response"]["content"], room);

    let id = approved(&world, "asks").await;
    world.wait_until(&id, "execution.question.asked").await;
    let policy = world.write_default_bundle();
    crate::cli::edit_json(policy.join("bundle.json"), |bundle| {
        bundle["visible"]["note"] =
            json!({ "type": "string", "from": { "faulty/asks": ["/note"] } });
    });
    world.ask(&["policy", "activate", policy.to_str().unwrap()]);
    answer(&world, &id, "submitter", &room).stderr_has("the input `note`");
    world.ask(&["skill", "disable", "faulty"]);
    answer(&world, &id, "submitter", &room).stderr_has("disabled");
    world.ask(&["execution", "cancel", &id]);
    world.watch(&id);
    assert_eq!(
        values(&world, &id)["output"]["text"],
        "person: no, model: no"
    );
    world.replays_without_differences();
}

#[tokio::test]
async fn sampling_is_relayed_if_it_is_allowed() {
    let bridge = local_server(|tools| tools.client.sampling = true).await;
    let first = bridge.call_as("agent", "asks").await;
    let second = bridge.answer(&first, json!(null)).await;
    assert_eq!(second["question"]["kind"], "sampling");
    let result = bridge
        .answer(
            &second,
            json!({ "role": "assistant", "model": "small", "content": [] }),
        )
        .await;
    assert_eq!(result["output"]["text"], "person: no, model: yes");
    bridge.done().await;
}

#[tokio::test]
async fn a_question_that_could_belong_to_another_user_is_not_relayed() {
    let bridge = local_server(|tools| tools.client.sessions = Sessions::Shared).await;
    let result = bridge.call_as("agent", "asks").await;
    assert_eq!(result["output"]["text"], "person: no, model: no");
    bridge.done().await;
}
