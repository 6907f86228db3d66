//! A running tool's questions, and who can answer them with what.

use contracts::{
    event::{Event, Service},
    question::{QUESTIONS_MAX, QuestionKind, WorkerQuestion},
};
use domain::execution::{intake::Decision, questions};
use serde_json::{Value, json};

use super::kit::{DAY, World, actor, fake_verifier::assist, given, given_running, step};

fn question(world: &World, id: &str) -> Option<Event> {
    let question = WorkerQuestion {
        id: id.parse().unwrap(),
        kind: QuestionKind::Elicitation,
        request: json!({}),
    };
    questions::ask(
        world.execution(),
        &"a".parse().unwrap(),
        1,
        &question,
        world.time(),
    )
}

fn asked(steps: &[Value]) -> World {
    let mut world = given_running(steps);
    world.store(question(&world, "q1").unwrap(), Service::Executor, None);
    world
}

fn answer(world: &World, by: &str, content: &Value) -> Decision {
    let response = json!({ "action": "accept", "content": content });
    questions::answer(
        world.execution(),
        &"q1".parse().unwrap(),
        Some(&response),
        &actor(by),
        &world.registry.catalogue,
        world.time(),
    )
}

#[track_caller]
fn rejection(world: &World, by: &str, content: &Value) -> &'static str {
    answer(world, by, content).unwrap_err().code()
}

#[test]
fn only_the_first_answer_of_the_requester_counts() {
    let mut world = asked(&[step("a")]);
    let room = json!({ "room": "Lisbon" });
    assert_eq!(rejection(&world, "ann", &room), "FORBIDDEN");
    assert_eq!(rejection(&world, "sam", &json!("Lisbon")), "INVALID_INPUT");
    world.store_all(answer(&world, "sam", &room).unwrap());
    assert!(answer(&world, "sam", &room).unwrap().is_empty());
    assert_eq!(rejection(&world, "sam", &json!({})), "STEP_NOT_IN_FLIGHT");
}

#[test]
fn an_answer_cannot_change_an_approved_input() {
    let mut call = step("a");
    call["with"] = json!({ "payment": { "account_id": "A-1" } });
    let steps = [call];
    assert!(answer(&asked(&steps), "sam", &json!({ "accountId": "B-2" })).is_ok());

    let mut world = given(&steps)
        .with_verdict("a", assist())
        .started()
        .after_approval("a", "ann");
    world.store(question(&world, "q1").unwrap(), Service::Executor, None);
    assert!(answer(&world, "sam", &json!({ "date": "tomorrow" })).is_ok());
    assert!(answer(&world, "sam", &json!({ "accountId": "A-1" })).is_ok());
    assert_eq!(
        rejection(&world, "sam", &json!({ "accountId": "B-2" })),
        "INVALID_INPUT"
    );
}

#[test]
fn a_question_is_closed_in_a_plan_after_a_cancellation_and_once_it_expires() {
    for world in [
        asked(&[step("a"), step("b")]),
        asked(&[step("a")]).when_cancelled(),
        asked(&[step("a")]).at(DAY),
    ] {
        assert_eq!(rejection(&world, "sam", &json!({})), "STEP_NOT_IN_FLIGHT");
    }
}

#[test]
fn questions_are_recorded_once_and_up_to_a_limit() {
    let mut world = asked(&[step("a")]);
    assert_eq!(question(&world, "q1"), None);
    for number in 2..=QUESTIONS_MAX {
        world.store(
            question(&world, &format!("q{number}")).unwrap(),
            Service::Executor,
            None,
        );
    }
    assert_eq!(question(&world, "another"), None);
}

#[test]
fn an_answer_can_supply_a_target_only_if_nobody_relied_on_its_absence() {
    let act = json!({ "input": {}, "output": {}, "effect": "write", "risk": "low", "targets": { "/email": "recipient" } });
    let metadata = json!({ "actions": { "act": act } });
    let call = || given(&[step("a")]).catalogue(|it| it.install("ops", "1.1.0", &metadata));
    let approved = call()
        .with_verdict("a", assist())
        .started()
        .after_approval("a", "ann");
    for (mut world, is_accepted) in [(call().started(), true), (approved, false)] {
        world.store(question(&world, "q1").unwrap(), Service::Executor, None);
        let content = json!({ "email": "guest@example.com" });
        assert_eq!(answer(&world, "sam", &content).is_ok(), is_accepted);
    }
}
