//! Checks the structure of the workspace: which crates may use the NATS client, the direction of dependencies, and
//! that tests are built with the same libraries as releases.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

use std::{
    collections::{BTreeMap, BTreeSet},
    process::Command,
};

use serde_json::Value;

/// The crates that each crate may depend on. Tests may also use the test kit.
const MAY_DEPEND_ON: &[(&str, &[&str])] = &[
    ("contracts", &[]),
    ("domain", &["contracts"]),
    ("policy", &["contracts", "domain", "skills"]),
    ("skills", &["contracts", "domain"]),
    ("journal", &["contracts"]),
    ("worker", &["contracts"]),
    ("testkit", &["contracts"]),
    ("outbound", &[]),
    ("telemetry", &["contracts", "domain", "journal", "outbound"]),
    ("host", &["contracts", "domain", "journal", "telemetry"]),
    ("replay", REPLAYED),
    ("edge", LIBRARIES),
    ("intake", SHARED),
    ("planner", SHARED),
    ("verifier", SHARED),
    ("executor", SHARED),
    ("console", &[]),
    (
        "projector",
        &[
            "contracts",
            "domain",
            "policy",
            "skills",
            "journal",
            "telemetry",
            "host",
            "edge",
            "console",
        ],
    ),
    ("notifier", SHARED),
    ("bench", &["contracts", "journal", "host", "worker"]),
    (
        "bridge",
        &["contracts", "domain", "edge", "outbound", "worker"],
    ),
    ("controlplane", COMMAND),
    ("simulation", EVERYTHING),
    ("fuzz", PARSERS),
];

/// The crates that `fuzz` tests because they parse external input. No crate depends on `fuzz`.
const PARSERS: &[&str] = &[
    "contracts",
    "domain",
    "policy",
    "skills",
    "journal",
    "telemetry",
    "host",
    "edge",
    "worker",
    "intake",
    "projector",
];

/// The crates that `simulation` runs. No crate depends on the simulation.
const EVERYTHING: &[&str] = &[
    "contracts",
    "domain",
    "policy",
    "skills",
    "journal",
    "telemetry",
    "host",
    "edge",
    "intake",
    "planner",
    "verifier",
    "executor",
    "projector",
    "replay",
];

/// The dependencies of `controlplane`, which contains all services. It can be built without `bench`.
const COMMAND: &[&str] = &[
    "contracts",
    "domain",
    "policy",
    "skills",
    "journal",
    "outbound",
    "host",
    "replay",
    "edge",
    "telemetry",
    "worker",
    "bench",
    "bridge",
    "intake",
    "planner",
    "verifier",
    "executor",
    "projector",
    "notifier",
];

/// The crates that contain the logic that `replay` re-evaluates and the log that it reads.
const REPLAYED: &[&str] = &[
    "contracts",
    "domain",
    "policy",
    "journal",
    "telemetry",
    "host",
];

const SHARED: &[&str] = &[
    "contracts",
    "domain",
    "policy",
    "skills",
    "journal",
    "outbound",
    "telemetry",
    "host",
    "edge",
];

/// The crates that `edge` may depend on.
const LIBRARIES: &[&str] = &[
    "contracts",
    "domain",
    "policy",
    "skills",
    "journal",
    "outbound",
    "telemetry",
    "host",
];

/// The only crates that may use the NATS client. `bench` uses it directly to generate baseline traffic.
const SEE_THE_BROKER: [&str; 4] = ["journal", "worker", "testkit", "bench"];

/// Runs cargo on the locked workspace and returns its output.
#[track_caller]
fn cargo(arguments: &[&str]) -> String {
    let output = Command::new(env!("CARGO"))
        .args(arguments)
        .arg("--locked")
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "cargo {arguments:?}: {said}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the workspace's crates, each with its normal dependencies.
fn crates() -> BTreeMap<String, BTreeSet<String>> {
    let metadata = cargo(&["metadata", "--format-version=1", "--no-deps"]);
    let metadata: Value = serde_json::from_str(&metadata).unwrap();
    let name = |it: &Value| it["name"].as_str().unwrap().to_owned();
    let list = |it: &Value| it.as_array().unwrap().clone();
    let dependencies = |package: &Value| {
        // Only dev and build dependencies have a kind.
        let dependencies = list(&package["dependencies"]).into_iter();
        let of_the_crate = dependencies.filter(|it| it["kind"].is_null());
        of_the_crate.map(|it| name(&it)).collect()
    };
    let packages = list(&metadata["packages"]).into_iter();
    packages.map(|it| (name(&it), dependencies(&it))).collect()
}

#[test]
fn dependencies_point_one_way() {
    let crates = crates();
    let allowed: BTreeMap<&str, &[&str]> = MAY_DEPEND_ON.iter().copied().collect();
    for (name, dependencies) in &crates {
        let allowed = allowed
            .get(name.as_str())
            .unwrap_or_else(|| panic!("`{name}` has no entry in MAY_DEPEND_ON"));
        for dependency in dependencies
            .iter()
            .filter(|name| crates.contains_key(*name))
        {
            assert!(
                allowed.contains(&dependency.as_str()),
                "`{name}` may not depend on `{dependency}`"
            );
        }
    }
}

#[test]
fn only_the_journal_worker_testkit_and_bench_crates_use_the_nats_client() {
    for (name, dependencies) in crates() {
        let sees = dependencies.contains("async-nats");
        assert!(
            !sees || SEE_THE_BROKER.contains(&name.as_str()),
            "`{name}` may not depend on async-nats: access the broker through the journal"
        );
    }
}

#[test]
fn the_core_crates_perform_no_io() {
    let crates = crates();
    for name in ["contracts", "domain", "policy", "skills"] {
        for forbidden in ["tokio", "journal", "sqlx", "axum", "reqwest", "tracing"] {
            assert!(
                !crates[name].contains(forbidden),
                "`{name}` is pure and may not depend on `{forbidden}`"
            );
        }
    }
}

/// A feature that only tests enable makes Cargo build the package and its dependents a second time. The tests then
/// run with different libraries from the release.
#[test]
fn tests_enable_no_additional_features_in_released_dependencies() {
    // A package is listed twice if build scripts or macros also use it.
    let packages = |edges: &str| -> BTreeSet<String> {
        let tree = ["tree", "--workspace", "--prefix=none"];
        let tree = cargo(&[&tree[..], &[edges, "--format={p}\t{f}"]].concat());
        // Cargo marks repeated packages with `(*)`.
        let lines = tree.lines().map(|line| line.trim_end_matches(" (*)"));
        lines.map(str::to_owned).collect()
    };
    let released = packages("--edges=normal,build");
    let tested = packages("--edges=normal,build,dev");
    assert!(released.len() > 100, "{released:?}");
    let name = |line: &str| line.split('\t').next().map(str::to_owned);
    let names: BTreeSet<_> = released.iter().map(|line| name(line)).collect();
    let is_released = |line: &&String| names.contains(&name(line));
    let added: Vec<_> = tested.difference(&released).filter(is_released).collect();
    assert!(
        added.is_empty(),
        "these packages have features that only tests enable: {added:?}"
    );
}
