//! Checks the shape of the workspace: which crates may use the broker's client, which way dependencies point,
//! and that tests are built with the released libraries.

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

/// The crates that each crate may depend on. Tests may use the test kit as well.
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

/// The crates that `fuzz` tests because they read outside input. No crate depends on `fuzz`.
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

/// The dependencies of `controlplane`, which holds all services. It can be built without `bench`.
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

/// The crates with everything that `replay` decides again, and the log that it reads.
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

/// The only crates that may use the broker's client. The bare traffic of `bench` is that client alone.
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

/// The workspace's crates, each with its dependencies outside tests.
fn crates() -> BTreeMap<String, BTreeSet<String>> {
    let metadata = cargo(&["metadata", "--format-version=1", "--no-deps"]);
    let metadata: Value = serde_json::from_str(&metadata).unwrap();
    let name = |it: &Value| it["name"].as_str().unwrap().to_owned();
    let list = |it: &Value| it.as_array().unwrap().clone();
    let dependencies = |package: &Value| {
        // Dependencies of tests and build scripts have a kind.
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
            .unwrap_or_else(|| panic!("`{name}` has no line in MAY_DEPEND_ON"));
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
fn only_the_journal_the_two_kits_and_the_benchmark_see_the_broker() {
    for (name, dependencies) in crates() {
        let sees = dependencies.contains("async-nats");
        assert!(
            !sees || SEE_THE_BROKER.contains(&name.as_str()),
            "`{name}` may not depend on async-nats: the journal is the way to the broker"
        );
    }
}

#[test]
fn the_core_does_no_input_or_output() {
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

/// A feature that only tests enable makes cargo build the package and its dependents a second time. The tests
/// then run with other libraries than the released ones.
#[test]
fn tests_add_no_feature_to_what_is_released() {
    // A package is listed twice if build scripts or macros use it too.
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
        "with features that only tests ask for: {added:?}"
    );
}
