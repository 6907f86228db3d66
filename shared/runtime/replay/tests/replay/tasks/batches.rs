//! A task recognizes calls that repeat the items of a batch, including items that never started.

use contracts::{
    ids::ExecutionId,
    plan::{Mode, Status},
};
use domain::execution::intake::{self, Submission};
use serde_json::{Value, json};

use super::Agent;
use crate::{
    deciders::{grace, submission},
    shop::completing,
    worker::Worker,
};

fn mail(text: impl Into<Value>) -> Value {
    json!({ "to": "ada@example.com", "text": text.into() })
}

/// Returns a literal list and a lookup with the same items.
fn lists() -> [Value; 2] {
    [
        json!(["a", "b"]),
        json!({ "$from": "/steps/find/output/texts" }),
    ]
}

async fn submit(agent: &mut Agent, list: &Value, mode: Mode, worker: Worker) -> ExecutionId {
    let steps = json!([
        { "id": "find", "uses": "mail/find", "with": {} },
        { "id": "send", "uses": "mail/send", "forEach": list, "maxItems": 2, "maxParallel": 1, "with": mail(json!({ "$item": "" })) },
    ]);
    agent.calls += 1;
    agent.world.loses_verdicts = true;
    let submitted = Submission {
        actor: agent.actor.clone(),
        mode,
        draft: Some(json!({ "steps": steps })),
        ..submission("send")
    };
    let id = agent
        .world
        .submit_keyed(&agent.calls.to_string(), submitted)
        .await;
    let worker = worker.answers("find", json!({ "texts": ["a", "b"] }));
    agent.world.run(id, worker.clone()).await;
    let state = agent.world.execution(id).await;
    if state
        .valid_state()
        .unwrap()
        .step(&"find".parse().unwrap())
        .unwrap()
        .open_block()
        .is_some()
    {
        agent.world.approve(id, "find").await;
        agent.world.run(id, worker).await;
    }
    id
}

/// Replay checks a cited outcome only once later events show that the log is complete.
async fn assert_replays(agent: &mut Agent) {
    agent.world.pass(1_800_000);
    agent.find("bob@example.com").await;
    agent.world.assert_replays().await;
}

#[tokio::test]
async fn a_dropped_item_is_not_sent_under_a_declared_step() {
    for list in lists() {
        let mut agent = Agent::new().await;
        let id = submit(&mut agent, &list, Mode::Assist, Worker::idle()).await;
        agent.world.reject(id, "send-1", "no").await;
        agent.world.approve(id, "send").await;
        agent
            .world
            .run_to(id, completing(&["send-"]), Status::Completed)
            .await;
        assert_eq!(agent.call("mail/send", mail("b")).await, Status::Blocked);
        assert_eq!(agent.call("mail/send", mail("c")).await, Status::Completed);
        assert_replays(&mut agent).await;
    }
}

#[tokio::test]
async fn a_rejected_list_needs_one_vote_when_it_is_submitted_again() {
    for list in lists() {
        let mut agent = Agent::new().await;
        let id = submit(&mut agent, &list, Mode::Assist, Worker::idle()).await;
        agent.world.reject(id, "send", "no").await;
        agent.world.run_to(id, Worker::idle(), Status::Failed).await;
        let id = submit(&mut agent, &list, Mode::Autonomous, completing(&["send-"])).await;
        assert_eq!(agent.world.status(id).await, Status::Blocked);
        agent.world.approve(id, "send").await;
        agent
            .world
            .run_to(id, completing(&["send-"]), Status::Completed)
            .await;
        assert_replays(&mut agent).await;
    }
}

#[tokio::test]
async fn a_resumed_batch_does_not_repeat_an_item_that_the_agent_has_sent_since() {
    for list in lists() {
        let mut agent = Agent::new().await;
        let id = submit(
            &mut agent,
            &list,
            Mode::Autonomous,
            Worker::idle().fails("send-0", "DOWN", false),
        )
        .await;
        assert_eq!(agent.call("mail/send", mail("b")).await, Status::Completed);
        agent
            .world
            .request(id, |it, now| {
                intake::retry(it, it.run_id().unwrap(), &[], &grace(), None, now)
            })
            .await;
        agent
            .world
            .run_to(id, completing(&["send-"]), Status::Blocked)
            .await;
        let state = agent.world.execution(id).await;
        let request = state
            .valid_state()
            .unwrap()
            .step(&"send-1".parse().unwrap())
            .unwrap()
            .open_block()
            .unwrap();
        assert!(
            request.opened.reason.contains("was allowed after this one"),
            "{request:?}"
        );
        assert_replays(&mut agent).await;
    }
}

#[tokio::test]
async fn one_vote_before_the_first_item_covers_untrusted_values_and_missing_uses() {
    let (ada, eve) = ("ada@example.com", "eve@evil.example");
    for (list, reason) in [
        (
            json!([ada, eve, "x@evil.example"]),
            "untrusted origin: `send-1`, `send-2`",
        ),
        (json!([ada, ada, ada, ada]), "for `send-3`"),
    ] {
        let mut agent = Agent::new().await;
        let steps = json!([{ "id": "send", "uses": "mail/send", "forEach": list, "maxItems": 4, "with": { "to": { "$item": "" } } }]);
        let submitted = Submission {
            actor: agent.actor.clone(),
            draft: Some(json!({ "steps": steps })),
            ..submission("send")
        };
        let id = agent.world.submit_keyed("batch", submitted).await;
        agent
            .world
            .run_to(id, completing(&["send-"]), Status::Blocked)
            .await;
        let state = agent.world.execution(id).await;
        let batch = state
            .valid_state()
            .unwrap()
            .step(&"send".parse().unwrap())
            .unwrap();
        let shown = &batch.open_block().unwrap().opened.reason;
        assert!(
            !batch.is_started_batch() && shown.contains(reason),
            "{shown}"
        );
        agent.world.approve(id, "send").await;
        agent
            .world
            .run_to(id, completing(&["send-"]), Status::Completed)
            .await;
        assert_replays(&mut agent).await;
    }
}

#[tokio::test]
async fn a_retry_discards_the_votes_on_a_batch() {
    let mut agent = Agent::new().await;
    let id = submit(&mut agent, &lists()[0], Mode::Assist, Worker::idle()).await;
    agent.world.approve(id, "send").await;
    agent
        .world
        .run_to(
            id,
            Worker::idle().fails("send-0", "DOWN", false),
            Status::Failed,
        )
        .await;
    agent
        .world
        .request(id, |it, now| {
            intake::retry(it, it.run_id().unwrap(), &[], &grace(), None, now)
        })
        .await;
    agent
        .world
        .run_to(id, completing(&["send-"]), Status::Blocked)
        .await;
    agent.world.approve(id, "send").await;
    agent
        .world
        .run_to(id, completing(&["send-"]), Status::Completed)
        .await;
    assert_replays(&mut agent).await;
}

#[tokio::test]
async fn a_step_whose_inputs_were_unknown_does_not_repeat_a_later_call() {
    let batch = json!({ "id": "send", "uses": "mail/send", "forEach": lists()[1], "maxItems": 2, "with": mail(json!({ "$item": "" })) });
    let single = json!({ "id": "send", "uses": "mail/send", "with": mail(json!({ "$from": "/steps/find/output/texts/0" })) });
    for send in [batch, single] {
        for (later, expected) in [("a", Status::Blocked), ("b", Status::Completed)] {
            let mut agent = Agent::new().await;
            agent.call("mail/send", mail("a")).await;
            let draft =
                json!({ "steps": [{ "id": "find", "uses": "mail/find", "with": {} }, send] });
            let submitted = Submission {
                actor: agent.actor.clone(),
                draft: Some(draft),
                ..submission("send")
            };
            let id = agent.world.submit_keyed("plan", submitted).await;
            agent
                .world
                .run_to(
                    id,
                    Worker::idle().fails("find", "DOWN", false),
                    Status::Failed,
                )
                .await;
            assert_eq!(
                agent.call("mail/send", mail(later)).await,
                Status::Completed
            );
            agent
                .world
                .request(id, |it, now| {
                    intake::retry(it, it.run_id().unwrap(), &[], &grace(), None, now)
                })
                .await;
            let worker = completing(&["send", "send-"]).answers("find", json!({ "texts": ["a"] }));
            agent.world.run_to(id, worker, expected).await;
            assert_replays(&mut agent).await;
        }
    }
}

#[tokio::test]
async fn an_agent_that_saw_the_failure_does_not_repeat_what_the_retry_sent() {
    let mut agent = Agent::new().await;
    let id = submit(
        &mut agent,
        &lists()[0],
        Mode::Autonomous,
        Worker::idle().fails("send-0", "DOWN", false),
    )
    .await;
    agent
        .world
        .request(id, |it, now| {
            intake::retry(it, it.run_id().unwrap(), &[], &grace(), None, now)
        })
        .await;
    agent
        .world
        .run_to(id, completing(&["send-"]), Status::Completed)
        .await;
    assert_eq!(agent.call("mail/send", mail("b")).await, Status::Blocked);
    assert_replays(&mut agent).await;
}
