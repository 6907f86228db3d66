//! Generates and checks the reference of the response to every command in every state.
//!
//! * [`requests`]: the commands, in every variant that has distinct responses
//! * [`rows`]: the states
//! * [`page`]: `schemas/answers.md` and `schemas/answers.json`

use std::collections::BTreeSet;

use contracts::{
    problem::Code,
    registry::{Kind, OperationName},
    subject::AggregateKind,
};
use domain::execution::{Execution, ExecutionState, Stage, StepState};
use expect_test::expect_file;
use proptest::prelude::*;

use super::kit::{World, histories};

mod page;
mod requests;
mod rows;

use page::Section;
use requests::{Request, Response, requests};
use rows::rows;

/// Returns the states, sorted by stage.
fn sorted() -> Vec<(&'static str, World)> {
    let mut rows = rows();
    rows.sort_by_key(|(_, world)| match &world.state {
        Execution::NeverReceived => 0,
        Execution::Valid(execution) => {
            1 + STAGES
                .iter()
                .position(|stage| *stage == kinds(execution)[0])
                .unwrap()
        }
        Execution::Corrupt(_) => usize::MAX,
    });
    rows
}

fn sections() -> Vec<Section> {
    let rows = sorted();
    let mut sections: Vec<Section> = Vec::new();
    for request in requests() {
        if sections.last().map(|section| section.operation) != Some(request.operation) {
            sections.push(Section {
                operation: request.operation,
                labels: Vec::new(),
                lines: rows.iter().map(|(name, _)| (*name, Vec::new())).collect(),
            });
        }
        let section = sections.last_mut().unwrap();
        section.labels.push(request.label);
        for ((_, responses), (_, world)) in section.lines.iter_mut().zip(&rows) {
            responses.push((request.send)(world));
        }
    }
    sections
}

#[test]
fn generated_tables_match_the_committed_files() {
    let sections = sections();
    let states: Vec<_> = sorted()
        .iter()
        .map(|(name, world)| (*name, world.state.status()))
        .collect();
    expect_file!["../../../../../schemas/answers.md"]
        .assert_eq(&page::markdown(&states, &sections));
    expect_file!["../../../../../schemas/answers.json"].assert_eq(&page::json(&sections));
}

/// Sends a command, stores the resulting events, and sends it again.
#[track_caller]
fn check(name: &str, world: &World, request: &Request) {
    let operation = request.operation.entry();
    let what = format!("{name}: {} {}", operation.key, request.label);
    match (request.send)(world) {
        Response::Appends(events) => {
            for event in &events {
                assert!(operation.emits.contains(&event.name()), "{what}");
            }
            let mut world = world.clone();
            world.store_all(events);
            if let Execution::Corrupt(corruption) = &world.state {
                panic!("{what}: {corruption}");
            }
            let again = (request.send)(&world);
            assert!(
                matches!(
                    again,
                    Response::Same | Response::Waits(_) | Response::Rejected(_)
                ),
                "{what}, repeated: {again:?}"
            );
        }
        Response::Rejected(rejection) => {
            let code = page::code(rejection.code());
            let is_declared = operation.all_errors().any(|declared| declared == code);
            assert!(
                is_declared,
                "{what}: {code} is not a declared error of the operation"
            );
        }
        Response::Same | Response::Waits(_) | Response::Impossible => {}
    }
}

#[test]
fn repeating_a_command_appends_only_once() {
    for (name, world) in rows() {
        for request in requests() {
            check(name, &world, &request);
        }
    }
}

proptest! {
    #![proptest_config(histories::config(100, 11))]

    /// Idempotency must hold in every reachable state, not only in the states of the table.
    #[test]
    fn repeated_commands_append_only_once_in_random_histories(
        setup in histories::setup(),
        stimuli in histories::stimuli(),
    ) {
        let all = requests();
        let mut world = histories::begin(&setup);
        for stimulus in &stimuli {
            world = histories::apply(world, stimulus);
            for request in &all {
                check("a random history", &world, request);
            }
        }
    }
}

/// Every error code that the registry lists for a command must appear in at least one state.
#[test]
fn every_error_code_of_a_command_is_in_the_table() {
    // These codes do not depend on the execution, or are returned while waiting for the result.
    let elsewhere = [
        Code::ActorMismatch,
        Code::Erased,
        Code::InvalidIdempotencyKey,
        Code::OutcomePending,
        Code::PolicyNotActive,
        Code::TaskEnded,
    ];
    let sections = sections();
    let mut missing = Vec::new();
    for section in &sections {
        let responses = section.lines.iter().flat_map(|(_, responses)| responses);
        let shown: BTreeSet<Code> = responses
            .filter_map(|response| match response {
                Response::Rejected(rejection) => Some(page::code(rejection.code())),
                _ => None,
            })
            .collect();
        let entry = section.operation.entry();
        for code in entry.errors {
            if !shown.contains(code) && !elsewhere.contains(code) {
                missing.push((entry.key, code.as_str()));
            }
        }
    }
    assert_eq!(missing, []);
}

/// A new execution command must be added to the table. Bulk commands are exempt: they respond for each execution as
/// the single command does. `caller_steps` covers the `call` commands. No row belongs to a task, so
/// `tasks::confirmations` covers `task.confirm`. `connection.decline` is a cancellation, which the `accounts` check covers.
#[test]
fn every_execution_command_is_in_the_table() {
    let covered: BTreeSet<OperationName> =
        requests().iter().map(|request| request.operation).collect();
    for operation in OperationName::ALL {
        let entry = operation.entry();
        let mut kinds = entry.emits.iter().take(1).map(|event| event.aggregate());
        let is_to_an_execution =
            entry.kind == Kind::Command && kinds.any(|kind| kind == AggregateKind::Execution);
        if entry.key.rsplit('.').next() == Some("many")
            || entry.key.starts_with("controlPlane.call.")
            || operation == OperationName::TaskConfirm
            || operation == OperationName::ConnectionDecline
        {
            continue;
        }
        assert_eq!(
            covered.contains(&operation),
            is_to_an_execution,
            "{operation:?}"
        );
    }
}

#[test]
fn every_kind_of_state_has_a_row() {
    let rows = rows();
    let names: BTreeSet<_> = rows.iter().map(|(name, _)| *name).collect();
    assert_eq!(names.len(), rows.len(), "duplicate row names");
    let reached: BTreeSet<&str> = rows
        .iter()
        .flat_map(|(_, world)| match &world.state {
            Execution::NeverReceived => vec!["never received"],
            Execution::Corrupt(_) => vec!["corrupt"],
            Execution::Valid(execution) => kinds(execution),
        })
        .collect();
    let mut all = BTreeSet::from(["never received", "corrupt"]);
    all.extend(STAGES);
    all.extend(STEPS);
    assert_eq!(reached, all);
}

const STAGES: [&str; 10] = [
    "received",
    "awaiting draft",
    "drafted",
    "draft rejected",
    "compiled",
    "verified",
    "running",
    "rejected",
    "completed",
    "failed",
];

const STEPS: [&str; 7] = [
    "step pending",
    "step proposed",
    "step started",
    "step accepted",
    "step waiting for its retry",
    "step completed",
    "step failed",
];

fn kinds(execution: &ExecutionState) -> Vec<&'static str> {
    let stage = match &execution.stage {
        Stage::Received => "received",
        Stage::AwaitingDraft { .. } => "awaiting draft",
        Stage::Drafted { .. } => "drafted",
        Stage::DraftRejected { .. } => "draft rejected",
        Stage::Compiled { .. } => "compiled",
        Stage::Verified(_) => "verified",
        Stage::Running(_) => "running",
        Stage::Rejected { .. } => "rejected",
        Stage::Completed { .. } => "completed",
        Stage::Failed { .. } => "failed",
    };
    let steps = execution
        .steps()
        .into_iter()
        .flat_map(|steps| steps.values());
    let steps = steps.map(|step| match &step.state {
        StepState::Pending => "step pending",
        StepState::Proposed { .. } => "step proposed",
        StepState::Started(_) => "step started",
        StepState::Accepted { .. } => "step accepted",
        StepState::RetryWait { .. } => "step waiting for its retry",
        StepState::Completed { .. } => "step completed",
        StepState::Failed { .. } => "step failed",
        // Nothing skips a step yet.
        StepState::Skipped { .. } => "step skipped",
    });
    [stage].into_iter().chain(steps).collect()
}
