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
    fs,
    path::Path,
    process::Command,
};

use serde_json::Value;

/// A crate may depend only on crates in earlier layers. In particular, no service depends on another.
const LAYERS: &[&[&str]] = &[
    &["contracts", "outbound", "console"],
    &["compiler", "apidocs", "journal", "worker", "testkit"],
    &["domain"],
    &["skills", "telemetry", "masking"],
    &["policy", "host"],
    &["replay", "auth", "warehouse", "offline"],
    &["edge", "erasure"],
    &[
        "intake",
        "planner",
        "verifier",
        "executor",
        "projector",
        "notifier",
        "bridge",
    ],
    &["client"],
    &["terminal", "drafter"],
    &["audit", "mcp"],
    &["ops"],
    &["local"],
    &["bench"],
    &["controlplane", "simulation", "fuzz"],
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
    let layer = |name: &str| {
        let layer = LAYERS.iter().position(|layer| layer.contains(&name));
        layer.unwrap_or_else(|| panic!("`{name}` is missing from LAYERS"))
    };
    for (name, dependencies) in &crates {
        for dependency in dependencies.iter().filter(|it| crates.contains_key(*it)) {
            assert!(
                layer(dependency) < layer(name),
                "`{name}` may not depend on `{dependency}`"
            );
        }
    }
}

#[test]
fn no_command_imports_another() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../services/controlplane/src");
    let commands = root.join("commands");
    let mut paths = vec![
        commands.clone(),
        root.join("output"),
        root.join("arguments.rs"),
    ];
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(
                fs::read_dir(path)
                    .unwrap()
                    .map(|entry| entry.unwrap().path()),
            );
            continue;
        }
        let text = fs::read_to_string(&path).unwrap();
        let inside = path.strip_prefix(&commands).ok();
        let command = inside.and_then(|it| Path::new(it.iter().next()?).file_stem()?.to_str());
        let own = format!("commands::{}::", command.unwrap_or("*"));
        let is_top = path.parent() == Some(&commands);
        let leaves = text.replace(&own, "").contains("commands::")
            || text.contains("super::super")
            || (is_top && text.contains("\nuse super::"));
        assert!(!leaves, "{} imports another command", path.display());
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
    for name in [
        "contracts",
        "compiler",
        "apidocs",
        "domain",
        "policy",
        "skills",
    ] {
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
