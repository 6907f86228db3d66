//! The contents of the tables.

use contracts::plan::Status;
use domain::execution::{Execution, attempt_outcome::Outcome, intake::Submission};
use serde_json::json;
use testkit::postgres::Postgres;
use warehouse::{approvals::Approvals, rows::ApprovalStatus};

use super::support::{
    Client, MANUAL, Replica, TABLES, append, budget, execution_id, history, memory_log,
};
use crate::deciders::kit::{self, HOUR, MINUTE, World, assist, given_blocked};

/// An execution that has the word `secret` in its text, inputs and output.
fn approved_by_two() -> World {
    let step = kit::step_with("a", &json!({ "with": { "value": "secret\0" } }));
    let submission = Submission {
        text: "secret\0".to_owned(),
        ..kit::submission(Some(kit::draft(&[step])))
    };
    let world = kit::submitted(submission).with_verdict("a", assist().quorum(2));
    let world = world.started().at(MINUTE).after_approval("a", "ann");
    let world = world
        .at(2 * MINUTE)
        .after_approval("a", "bob")
        .at(3 * MINUTE);
    world
        .after_output("a", json!({ "value": "secret" }))
        .has_status(Status::Completed)
}

fn corrected() -> World {
    let mut world = given_blocked(assist());
    let correction = world.correct(&kit::ballot("a", "ann"), &json!({ "value": "secret" }));
    world.store_all(correction.unwrap());
    world.when_woken(1).after_evaluation()
}

fn failed() -> World {
    let mut failure = kit::failure("BAD\0CODE");
    failure.message = Some("secret".to_owned());
    let result = kit::attempt_result("a", 1, Outcome::Failed(failure));
    kit::given_running(&[kit::step("a")])
        .when(result)
        .when_woken(1)
}

#[tokio::test]
async fn the_tables_describe_executions_without_their_payloads() {
    let (server, log) = (Postgres::start().await, memory_log(4));
    let worlds = [
        approved_by_two(),
        given_blocked(assist().quorum(2))
            .after_approval("a", "ann")
            .after_rejection("a", "ann"),
        given_blocked(assist()).when_timer_at(1, HOUR),
        given_blocked(assist()).after_cancellation(),
        corrected(),
        failed(),
    ];
    for (number, world) in (1..).zip(&worlds) {
        append(&log, &history(world, number)).await;
    }
    append(&log, &budget(3)).await;
    let _replica = Replica::start(&log, &server.url("postgres"));
    let client = Client::connect(&server.url("postgres")).await;
    client.caught_up(&log).await;

    let executions = "SELECT workspace, status, requester, requester_type, verdict, failure_code, \
                      finished_at - created_at FROM executions ORDER BY execution_id";
    assert_eq!(
        client.run(executions).await,
        [
            "acme completed sam user assist null 00:03:00",
            "acme failed sam user assist APPROVAL_REJECTED 00:00:00",
            "acme failed sam user assist APPROVAL_EXPIRED 01:00:00",
            "acme failed sam user assist CANCELLED 00:00:00",
            "acme blocked sam user assist null null",
            "acme failed sam user autonomous STEP_FAILED 00:00:00",
        ]
    );
    let steps = "SELECT skill, action, status, attempts, error_code, ended_at - started_at FROM steps \
                 WHERE attempts > 0 ORDER BY execution_id";
    assert_eq!(
        client.run(steps).await,
        [
            "ops act completed 1 null 00:01:00",
            "ops act failed 1 BAD\u{fffd}CODE 00:00:00"
        ]
    );
    let approvals = "SELECT status, quorum, closed_at - requested_at FROM approvals ORDER BY execution_id, status";
    assert_eq!(
        client.run(approvals).await,
        [
            "approved 2 00:02:00",
            "rejected 2 00:00:00",
            "expired 1 01:00:00",
            "cancelled 1 00:00:00",
            "cancelled 1 00:00:00",
            "pending 1 null",
        ]
    );
    let votes = "SELECT voter, approves, lapsed_at FROM votes ORDER BY execution_id, version";
    assert_eq!(
        client.run(votes).await,
        ["ann t null", "bob t null", "ann t null", "ann f null"]
    );
    let usage =
        "SELECT name, period, steps, amount_minor, currency, last_execution_id FROM budget_usage";
    assert_eq!(
        client.run(usage).await,
        [format!("refunds 2023-11-14 4 2000 USD {}", execution_id(3))]
    );
    let dump = client.dump().await;
    assert!(
        !dump.contains("secret") && !dump.contains("too much"),
        "{dump}"
    );

    for table in TABLES {
        let (_, section) = MANUAL.split_once(&format!("### `{table}`")).unwrap();
        let section = section.split("\n#").next().unwrap();
        let columns = format!(
            "SELECT column_name FROM information_schema.columns WHERE table_name = '{table}' \
             AND column_name <> 'workspace'"
        );
        for column in client.run(&columns).await {
            assert!(
                section.contains(&format!("`{column}`")),
                "the manual lacks `{table}.{column}`"
            );
        }
    }
}

#[test]
fn a_lapsed_vote_is_marked_and_cancels_the_approval_that_it_completed() {
    let world = given_blocked(assist())
        .approved("a", "ann")
        .at(MINUTE)
        .catalogue(|registry| registry.revoke("ann"))
        .when_woken(1)
        .then(["a loses the vote of ann: Revoked", "a blocked"]);
    let (mut approvals, mut state) = (Approvals::default(), Execution::NeverReceived);
    for recorded in &world.log {
        state = state.evolve(recorded);
        approvals.observe(state.valid_state().unwrap(), recorded);
    }
    let mut requests: Vec<_> = approvals.requests().collect();
    requests.sort_by_key(|it| it.requested_at);
    let statuses: Vec<_> = requests.iter().map(|it| it.status).collect();
    assert_eq!(
        statuses,
        [ApprovalStatus::Cancelled, ApprovalStatus::Pending]
    );
    let lapsed: Vec<_> = approvals.votes().map(|vote| vote.lapsed_at).collect();
    assert_eq!(lapsed, [Some(kit::at(MINUTE))]);
}
