//! Lists of executions and pending approvals, and the live event feed.

use contracts::facts::Amount;
use contracts::wording::format_money;
use serde_json::Value;
use testkit::process::Process;

use crate::{
    cli::HELLO_MESSAGE,
    world::{World, kill9},
};

fn ids(list: &Value) -> Vec<String> {
    let items = list["items"].as_array().unwrap();
    let id = |item: &Value| item["executionId"].as_str().unwrap().to_owned();
    items.iter().map(id).collect()
}

#[tokio::test]
async fn executions_can_be_filtered() {
    let world = World::up().await;
    let hello = ["intent", "submit", "Hello there", "--watch"];
    world
        .type_in(&[&hello[..], &["--draft", HELLO_MESSAGE]].concat())
        .exits(0);
    let waits = world.submit_blocked("100% sure_", HELLO_MESSAGE).await;
    let position = world.ask(&["execution", "get", &waits])["position"].clone();
    let position = position.as_str().unwrap();
    let list = |words: &[&str]| {
        let words = [&["execution", "list", "--at-least", position], words].concat();
        ids(&world.ask(&words))
    };
    let all = list(&[]);
    assert_eq!(all.len(), 2);
    let (blocked, done) = (&all[0], &all[1]);
    assert_eq!(*blocked, waits);
    for (words, expected) in [
        (&["--status", "completed"][..], vec![done]),
        (&["--status", "completed,blocked"], vec![blocked, done]),
        (&["--status", "completed", "--status", "failed"], vec![done]),
        (&["--verdict", "assist"], vec![blocked]),
        (&["--tier", "low"], vec![blocked, done]),
        (&["--tier", "high"], vec![]),
        (&["--skill", "core.echo"], vec![blocked, done]),
        (&["--skill", "core.wait"], vec![]),
        (&["--actor", "submitter"], vec![blocked, done]),
        (&["--actor", "approver"], vec![]),
        (&["--channel", "mail"], vec![]),
        (&["--waiting-for", "approval"], vec![blocked]),
        (&["--waiting-for", "draft,start"], vec![]),
        (&["--mode", "assist"], vec![blocked]),
        (&["--mode", "autonomous,assist"], vec![blocked, done]),
        (&["--mode", "observe"], vec![]),
        (&["--text", "SURE_"], vec![blocked]),
        (&["--text", "%"], vec![blocked]),
        (&["--since", "1h"], vec![blocked, done]),
        (&["--until", "1h"], vec![]),
        (
            &[
                "--since",
                "2020-01-31T09:00:00Z",
                "--until",
                "0s",
                "--limit",
                "1",
            ],
            vec![blocked],
        ),
        (&["--limit", "1", "--offset", "1"], vec![done]),
        (&["--all"], vec![blocked, done]),
    ] {
        let expected: Vec<String> = expected.into_iter().cloned().collect();
        assert_eq!(list(words), expected, "{words:?}");
    }
    world
        .type_in(&["execution", "list", "--all"])
        .stdout_has("2 of 2")
        .stdout_has("VERDICT")
        .stdout_has("WAITING FOR")
        .stdout_has("MODE");
    for words in [
        ["--status", "sleeping"],
        ["--waiting-for", "godot"],
        ["--mode", "asleep"],
        ["--since", "lately"],
        ["--all", "--limit=3"],
    ] {
        let answer = world.type_in(&[&["execution", "list"][..], &words].concat());
        assert_eq!(answer.code, 2, "{words:?}: {}", answer.err);
    }
}

#[tokio::test]
async fn an_approver_can_list_pending_approvals() {
    let world = World::up().await;
    world
        .type_in(&["approvals"])
        .stdout_has("no pending approvals");
    let id = world.submit_blocked("Hello", HELLO_MESSAGE).await;
    let position = world.ask(&["execution", "get", &id])["position"].clone();
    let at_least = ["approvals", "--at-least", position.as_str().unwrap()];
    let waiting = world.ask(&at_least);
    assert_eq!(ids(&waiting), std::slice::from_ref(&id));
    assert_eq!(waiting["items"][0]["mayVote"], true);
    world
        .type_in(&["approvals"])
        .stdout_has(&id)
        .stdout_has("execution approve");
    // The requester cannot vote, and the list reports that.
    let own = world.ask(&[&["--as", "submitter"][..], &at_least].concat());
    assert_eq!(own["total"], 0);
    let all = world.ask(&["--as", "submitter", "approvals", "--all"]);
    assert_eq!(all["items"][0]["mayVote"], false);
    let approved = world.ask(&["execution", "approve", &id, "--yes"]);
    let position = approved["position"].as_str().unwrap();
    let left = world.ask(&["approvals", "--at-least", position]);
    assert_eq!(left["total"], 0);
}

#[test]
fn money_is_formatted_in_the_units_of_its_currency() {
    for (minor, currency, written) in [
        (2450, "EUR", "24.50 EUR"),
        (5, "EUR", "0.05 EUR"),
        (-1200, "USD", "-12.00 USD"),
        (2450, "JPY", "2450 JPY"),
        (2450, "KWD", "2.450 KWD"),
    ] {
        let currency = currency.to_owned();
        assert_eq!(format_money(&Amount { minor, currency }), written);
    }
}

fn tail(world: &World, name: &str, words: &[&str]) -> Process {
    world.spawn(name, &[&["events", "tail"], words].concat())
}

#[tokio::test]
async fn events_tail_continues_after_a_projector_restart() {
    let world = World::up().await;
    let follow = tail(
        &world,
        "json",
        &["--json", "--after", "v1", "--type", "execution.completed"],
    );
    let people = tail(
        &world,
        "people",
        &["--type", "intent.*,execution.completed", "--after", "v1"],
    );
    let mut all = Vec::new();
    for round in 0..3 {
        let id = world.submit(&["Hello", "--draft", HELLO_MESSAGE]);
        follow.line(&id).await;
        people.line(&id).await;
        all.push(id);
        if round == 0 {
            kill9(world.pid_of("projector"));
            world.process().line("`projector` is ready again").await;
        }
    }
    let events: Vec<Value> = follow
        .output()
        .iter()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let ids: Vec<&str> = events
        .iter()
        .map(|event| event["correlationid"].as_str().unwrap())
        .collect();
    assert_eq!(ids, all);
    assert!(
        events
            .iter()
            .all(|it| it["type"] == "controlPlane.execution.completed")
    );
    people.line("execution.completed").await;
    let output = people.output().join("\n");
    assert!(output.contains("intent.received"), "{output}");
    assert!(
        !output.contains('\u{1b}'),
        "output must not be colored without a terminal: {output}"
    );

    world
        .type_in(&["events", "tail", "--type", "plan.eaten"])
        .exits(1)
        .stderr_has("plan.eaten");
}
