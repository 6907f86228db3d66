//! Tests that run simulations from seeds and from scenarios.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

#[cfg(feature = "failpoints")]
#[path = "worlds/invariants.rs"]
mod invariants;

use std::sync::Arc;

use expect_test::expect_file;
use policy::verifier::PolicyEvaluator;
use simulation::{
    generate,
    run::{self, SimulationBatch},
    script::Script,
    world,
};

/// The checks `seeds` and `seeds-long` run many more, but compare fewer of them with the read model.
const SEEDS: u64 = 60;

#[test]
fn seeded_simulations_violate_no_rule() {
    let worlds = SimulationBatch {
        from: 0,
        seeds: SEEDS,
        threads: 2,
        read_model_every: 20,
        verb: None,
    };
    let summary = run::run(worlds, &|| {}, |_| {});
    if let Some(failure) = summary.failure {
        panic!("{}", failure.shrunk(&Arc::default()));
    }
    assert_eq!(summary.simulations, SEEDS);
}

/// In this seed, the intent's deadline is earlier than the expiry of an open approval request.
#[test]
fn the_read_model_ends_an_approval_at_the_deadline() {
    let worlds = SimulationBatch {
        from: 6300,
        seeds: 1,
        threads: 1,
        read_model_every: 1,
        verb: None,
    };
    let summary = run::run(worlds, &|| {}, |_| {});
    assert!(summary.failure.is_none(), "{:?}", summary.failure);
}

#[test]
fn the_read_model_matches_an_erased_log() {
    let worlds = SimulationBatch {
        from: 0,
        seeds: 30,
        threads: 2,
        read_model_every: 1,
        verb: Some("erase-due"),
    };
    let summary = run::run(worlds, &|| {}, |_| {});
    assert!(summary.failure.is_none(), "{:?}", summary.failure);
    assert!(
        summary
            .coverage
            .events
            .contains_key("policy.erasure.recorded")
    );
}

#[test]
fn the_read_model_matches_a_log_after_an_online_erasure_or_a_restore() {
    for (verb, event) in [
        ("erase-online", "policy.erasure.recorded"),
        ("restore", "execution.held"),
    ] {
        let worlds = SimulationBatch {
            from: 0,
            seeds: 60,
            threads: 2,
            read_model_every: 1,
            verb: Some(verb),
        };
        let summary = run::run(worlds, &|| {}, |_| {});
        assert!(summary.failure.is_none(), "{:?}", summary.failure);
        assert!(summary.coverage.events.contains_key(event), "{verb}");
    }
}

#[test]
fn a_seed_always_produces_the_same_history() {
    for seed in [3, 17, 4711] {
        let script = generate::script(seed);
        // The `PolicyEvaluator` cache is empty in the first run and warm in the second, which must make no difference.
        let evaluator = Arc::new(PolicyEvaluator::default());
        let first = world::run(&script, &evaluator, true).transcript;
        let second = world::run(&script, &evaluator, true).transcript;
        assert_eq!(first, second, "seed {seed}");
    }
}

#[test]
fn a_script_round_trips_through_its_text_form() {
    for seed in 0..500 {
        let script = generate::script(seed);
        let read: Script = script.to_string().parse().unwrap();
        assert_eq!(read, script);
    }
}

#[test]
fn a_parse_error_reports_the_line_and_the_problem() {
    let world = "world seed=1 wire=prompt workers=honest ending=answered streams=1\n";
    let error_of = |line: &str| {
        let script: Result<Script, _> = format!("{world}{line}").parse();
        script.unwrap_err().to_string()
    };
    assert_eq!(
        error_of("0.100 explode"),
        "line 2: unknown action `explode`"
    );
    assert_eq!(
        error_of("0.100 pause executor-3 for=1"),
        "line 2: invalid process `executor-3`: expected a name such as `executor-1`"
    );
    assert_eq!(
        error_of("0.100 outage for=long"),
        "line 2: `for=long` is not a number, or is out of range"
    );
    assert_eq!(
        error_of("0.1 reconnect"),
        "line 2: invalid time `0.1`: expected a value such as `1.250` or `e1/plan.verified+0.250`"
    );
    assert_eq!(
        error_of("e1/plan.done+0.100 reconnect"),
        "line 2: invalid time `e1/plan.done+0.100`: expected a value such as `1.250` or `e1/plan.verified+0.250`"
    );
    assert_eq!(
        error_of("0.200 reconnect\n0.100 reconnect"),
        "line 3: the time is earlier than that of the previous line"
    );
}

/// A scenario is a script with a comment, and its expected transcript in a `.story` file. `UPDATE_EXPECT=1`
/// regenerates the transcripts.
#[test]
fn scenarios_match_their_expected_transcripts() {
    let directory = std::path::absolute("tests/worlds/scenarios").unwrap();

    let mut paths: Vec<_> = std::fs::read_dir(&directory)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|end| end == "txt"))
        .collect();
    assert!(!paths.is_empty(), "no scenarios found");
    paths.sort();
    for path in paths {
        let text = std::fs::read_to_string(&path).unwrap();
        let script: Script = text.parse().unwrap();
        let outcome = world::run(&script, &Arc::default(), true);
        let name = path.display();
        assert!(
            outcome.violation.is_none(),
            "{name}: {}",
            outcome.violation.unwrap()
        );
        let comment = text.lines().take_while(|line| line.starts_with('#'));
        let comment: Vec<&str> = comment.collect();
        let transcript = format!(
            "{}\n\n{}\n",
            comment.join("\n"),
            outcome.transcript.join("\n")
        );
        expect_file![path.with_extension("story")].assert_eq(&transcript);
    }
}
