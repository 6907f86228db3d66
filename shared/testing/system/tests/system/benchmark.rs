//! Runs `bench` with a few executions. The tests check that it reports measurements, not how good they are.
#![cfg(target_os = "linux")]

use serde_json::Value;

use crate::{
    cli::run,
    world::{Answer, command, directory, type_in},
};

const OTHER_CONDITIONS: &str = "measured under different conditions";

fn bench(words: &[&str]) -> Value {
    bench_rounds("8", "2", words).json()
}

/// Runs `bench`, which must succeed, with four concurrent submissions.
fn bench_rounds(executions: &str, rounds: &str, words: &[&str]) -> Answer {
    let size = ["-n", executions, "-c", "4", "--rounds", rounds];
    let answer = type_in(&[&["bench"], words, &size, &["--warm-up", "2", "--json"]].concat());
    answer.exits(0);
    answer
}

fn positive(report: &Value, figure: &str) {
    let found = report.pointer(figure).and_then(Value::as_f64);
    assert!(found.is_some_and(|it| it > 0.0), "{figure}: {report:#}");
}

#[test]
fn a_report_includes_the_measurements_their_floors_and_the_conditions() {
    for words in [
        &["--plan", "sequence"][..],
        &["--plan", "parallel", "--through", "nats"],
    ] {
        let report = bench(words);
        for figure in [
            "/executionsPerSecond",
            "/latencyMs/p50",
            "/submitMs/p99",
            "/floorExecutionsPerSecond",
            "/floorLatencyMs/p50",
            "/rawAppendsPerSecond",
            "/throughputRatio",
            "/storedBytesPerExecution",
            "/memoryMib/nats-server",
        ] {
            positive(&report, figure);
        }
        assert_eq!(report["eventsPerExecution"], 15.0);
        assert_eq!(report["conditions"]["concurrency"], 4);
        assert_eq!(report["conditions"]["durability"], "process");
        assert_eq!(report["rounds"].as_array().unwrap().len(), 2);
        let processes = report["cpuMsByProcess"].as_object().unwrap();
        let has_worker = processes.contains_key("worker");
        assert_eq!(has_worker, words.contains(&"nats"), "{processes:?}");
    }
}

#[test]
fn submissions_rejected_by_a_limit_are_counted_separately() {
    let mut bench = command(&["bench", "--no-floor", "--rate", "200", "--json"]);
    bench.args(["-n", "60", "--rounds", "1", "--warm-up", "2"]);
    bench.env("CONTROL_PLANE_WAITING_MAX", "5");
    let report = run(&mut bench).exits(0).json();
    let [executed, refused] = ["/rounds/0/services/executions", "/refused"]
        .map(|figure| report.pointer(figure).and_then(Value::as_u64).unwrap());
    // Five executions and a reserve of five may be waiting, and the count is read once per second.
    assert!(executed > 0 && refused > 0, "{report:#}");
    assert_eq!(executed + refused, 60, "{report:#}");
    assert_eq!(report["unanswered"], 0, "{report:#}");
}

#[test]
fn a_flood_that_fills_the_backlog_causes_no_rejection_in_the_quiet_workspace() {
    let mut bench = command(&["bench", "flood", "-n", "4", "-c", "48", "--json"]);
    bench.args([
        "--rate",
        "4",
        "--onset",
        "0",
        "--rounds",
        "1",
        "--warm-up",
        "1",
    ]);
    bench.env("CONTROL_PLANE_WAITING_MAX", "10");
    let report = run(&mut bench).exits(0).json();
    for figure in [
        "/aloneMs/p99",
        "/p99Ratio",
        "/floodExecutions",
        "/floodRefused",
    ] {
        positive(&report, figure);
    }
    assert_eq!(report["quietRefused"], 0, "{report:#}");
}

#[test]
fn bench_runs_against_a_three_server_cluster() {
    let report = |words: &[&str]| -> Value {
        let answer = bench_rounds("20", "1", &[words, &["--servers", "3"]].concat());
        let servers = answer.err.matches("nats://127.0.0.1:").count();
        assert_eq!(servers, 3, "{}", answer.err);
        answer.json()
    };
    let both = report(&["--durability", "disk"]);
    for figure in [
        "/executionsPerSecond",
        "/latencyMs/p50",
        "/floorExecutionsPerSecond",
        "/rawAppendsPerSecond",
        "/cpuMsByProcess/nats-server",
        "/floorCpuMsByProcess/floor nats-server",
        "/cpuRatio",
    ] {
        positive(&both, figure);
    }
    assert_eq!(both["eventsPerExecution"], 15.0);
    assert_eq!(both["conditions"]["servers"], 3);
    assert_eq!(both["conditions"]["durability"], "disk");
    assert_eq!(both["conditions"]["consumerState"], Value::Null);
    let bare = report(&["floor", "--consumer-state", "memory"]);
    positive(&bare, "/floorExecutionsPerSecond");
    assert_eq!(bare["executionsPerSecond"], Value::Null);
    assert_eq!(bare["conditions"]["servers"], 3);
    assert_eq!(bare["conditions"]["consumerState"], "memory");

    let directory = directory();
    let [one, three] = ["one", "three"].map(|name| directory.path().join(name));
    let mut of_one = both.clone();
    of_one["conditions"]["servers"] = 1.into();
    std::fs::write(&one, of_one.to_string()).unwrap();
    std::fs::write(&three, both.to_string()).unwrap();
    let compared = |with: &std::path::Path| {
        let files = [with, &three].map(|file| file.to_str().unwrap());
        type_in(&[&["bench", "compare"], &files[..]].concat()).out
    };
    assert!(compared(&one).contains(OTHER_CONDITIONS));
    assert!(!compared(&three).contains(OTHER_CONDITIONS));
}

#[test]
fn two_reports_are_compared() {
    let directory = directory();
    let report = bench(&["--no-floor", "--prefill", "120"]);
    assert_eq!(report["floorExecutionsPerSecond"], Value::Null);
    assert!(report["conditions"]["eventsBefore"].as_u64().unwrap() >= 120);
    let file = directory.path().join("report.json");
    std::fs::write(&file, report.to_string()).unwrap();
    let file = file.to_str().unwrap();
    let compared = type_in(&["bench", "compare", file, file, "--json"]);
    compared.exits(0);
    let compared = compared.json();
    let compared = compared.as_array().unwrap();
    assert!(compared.len() >= 5, "{compared:?}");
    assert!(compared.iter().all(|it| it["ratio"] == 1.0));
    type_in(&["bench", "compare", file, "/nowhere"])
        .exits(2)
        .stderr_has("/nowhere");
}
