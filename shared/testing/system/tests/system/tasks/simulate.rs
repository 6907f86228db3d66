//! `policy simulate` with bundles that give past calls other task facts.

use std::fs;

use serde_json::{Value, json};

use super::{ATTACKER, Task, office};
use crate::{cli::edit_json, support::agent::Office};

/// Simulates the bundle in the scratch directory after an edit. Returns each changed execution with its change.
fn changes(office: &Office, edit: impl FnOnce(&mut Value)) -> Vec<(String, String)> {
    let directory = office.world.scratch("bundle");
    let file = format!("{directory}/bundle.json");
    let original = fs::read(&file).unwrap();
    edit_json(&file, edit);
    let output = office
        .world
        .type_in(&["--json", "policy", "simulate", &directory])
        .json();
    fs::write(&file, original).unwrap();
    assert_eq!(output["notJudged"], json!([]), "{output}");
    let text = |it: &Value| it.as_str().unwrap().to_owned();
    let changed = output["changed"].as_array().unwrap().iter();
    changed
        .map(|it| (text(&it["executionId"]), text(&it["change"])))
        .collect()
}

fn only(id: &str, change: &str) -> Vec<(String, String)> {
    vec![(id.to_owned(), change.to_owned())]
}

#[tokio::test]
async fn origins_follow_the_simulated_settings() {
    let office = office().await;
    let task = Task::open(&office, &["--step", "office/send=5"]).await;
    let early = task
        .send("bob@example.com", "early")
        .await
        .asked("neither in the user's request");
    task.read(ATTACKER, "bob@example.com").await;
    let injected = task.send(ATTACKER, "report").await.asked("first appeared");
    let honest = task.send("bob@example.com", "report").await.ran();
    office.wait_until_listed(&honest);

    assert_eq!(
        changes(&office, |it| it["tasks"]["implicitLifetimeHours"] =
            json!(1)),
        []
    );
    assert_eq!(
        changes(&office, |it| it["tasks"]["trustedOutputs"] = json!({})),
        only(&honest, "stricter")
    );
    let trust_text =
        |it: &mut Value| it["tasks"]["trustedOutputs"]["office/get"]["/text"] = json!("recipient");
    assert_eq!(changes(&office, trust_text), only(&injected, "looser"));
    let personal = changes(&office, |it| {
        it["labels"] = json!({ "office/get": ["personal"] });
    });
    let ids: Vec<_> = personal.iter().map(|(id, _)| id).collect();
    assert!(
        ids.contains(&&honest) && !ids.contains(&&early),
        "{personal:?}"
    );
}

#[tokio::test]
async fn a_bundle_that_adopts_task_rules_sees_the_reads_of_implicit_tasks() {
    let office = Office::open().await;
    let (world, directory) = (&office.world, office.world.write_default_bundle());
    let permit =
        r#"@id("mail") permit (principal, action, resource == SkillAction::"office/send");"#;
    fs::write(directory.join("own.cedar"), permit).unwrap();
    let rules = fs::read(directory.join("tasks.cedar")).unwrap();
    fs::remove_file(directory.join("tasks.cedar")).unwrap();
    edit_json(directory.join("bundle.json"), |it| {
        it["labels"] = json!({ "office/get": ["personal"] });
    });
    world.ask(&["policy", "activate", directory.to_str().unwrap()]);
    let credential =
        json!({ "taskId": "", "token": world.context_field("/identities/desktop-agent/token") });
    let agent = Task::of(&office, &credential).await;
    agent.send("ada@example.com", "before").await.ran();
    agent.read("Ann Example, born 1980", "").await;
    let after = agent.send("ada@example.com", "after").await.ran();
    office.wait_until_listed(&after);

    fs::write(directory.join("tasks.cedar"), rules).unwrap();
    assert_eq!(changes(&office, |_| ()), only(&after, "stricter"));

    // A call after a reset is not affected by the reads before it.
    world.ask(&["policy", "activate", directory.to_str().unwrap()]);
    agent.read("Ann Example, born 1980", "").await;
    let task = world.ask(&["task", "show", "--of", "desktop-agent"])["task"]["taskId"].take();
    world.ask(&["task", "close", task.as_str().unwrap()]);
    office.wait_until_listed(&agent.send("ada@example.com", "after the reset").await.ran());
    let shorter = |it: &mut Value| it["tasks"] = json!({ "implicitLifetimeHours": 1 });
    assert_eq!(changes(&office, shorter), only(&after, "stricter"));
}
