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
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::Value;

/// The directories of the layers, lowest first. A crate may depend only on its own layer and on lower ones, so
/// nothing that is released depends on `shared/testing`.
const LAYERS: [&[&str]; 5] = [
    &["shared/core"],
    &["shared/runtime", "shared/worker"],
    &["services"],
    &["shared/tools"],
    &["shared/testing"],
];

/// The maximum number of crates in a chain of dependencies. The crates of a chain compile one after another.
const CHAIN_CRATES_MAX: usize = 10;

/// Dependencies that the layers allow, but that a crate may not have, even indirectly.
const FORBIDDEN: [(&str, &[&str]); 3] = [
    // A client of the API needs none of the server's code.
    ("client", &["edge", "host", "journal"]),
    ("terminal", &["edge", "host", "journal"]),
    // Operations return results, and commands print them.
    ("ops", &["terminal"]),
];

/// The services that communicate only through the log.
const SERVICES: [&str; 6] = [
    "intake",
    "planner",
    "verifier",
    "executor",
    "projector",
    "notifier",
];

/// The only crates that may use the NATS client. `bench` uses it directly to generate baseline traffic.
const SEE_THE_BROKER: [&str; 5] = ["connection", "journal", "worker", "testkit", "bench"];

struct Crate {
    /// An index into [`LAYERS`].
    layer: usize,
    /// The normal dependencies, including third-party ones.
    dependencies: BTreeSet<String>,
}

type Crates = BTreeMap<String, Crate>;

/// Runs cargo on the locked workspace and returns its output.
#[track_caller]
fn cargo(arguments: &[&str]) -> String {
    let output = Command::new(env!("CARGO"))
        .args(arguments)
        .arg("--locked")
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "cargo {arguments:?}: {said}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the workspace's crates by name.
fn crates() -> Crates {
    let metadata = cargo(&["metadata", "--format-version=1", "--no-deps"]);
    let metadata: Value = serde_json::from_str(&metadata).unwrap();
    let root = Path::new(metadata["workspace_root"].as_str().unwrap());
    let name = |it: &Value| it["name"].as_str().unwrap().to_owned();
    let mut crates = Crates::new();
    for package in metadata["packages"].as_array().unwrap() {
        let manifest = Path::new(package["manifest_path"].as_str().unwrap());
        let is_inside = |directory: &&str| manifest.starts_with(root.join(directory));
        let Some(layer) = LAYERS.iter().position(|it| it.iter().any(is_inside)) else {
            panic!(
                "`{}` is not in the directory of a layer",
                manifest.display()
            );
        };
        // Only dev and build dependencies have a kind.
        let all = package["dependencies"].as_array().unwrap().iter();
        let dependencies = all.filter(|it| it["kind"].is_null()).map(name).collect();
        crates.insert(
            name(package),
            Crate {
                layer,
                dependencies,
            },
        );
    }
    crates
}

/// Returns the longest chain of workspace crates from `start` to each crate that it depends on, and to itself.
fn chains<'a>(crates: &'a Crates, start: &'a str) -> BTreeMap<&'a str, Vec<&'a str>> {
    let mut longest = BTreeMap::from([(start, vec![start])]);
    let mut pending = vec![start];
    while let Some(name) = pending.pop() {
        for dependency in &crates[name].dependencies {
            let dependency = dependency.as_str();
            let mut chain = longest[name].clone();
            chain.push(dependency);
            let is_longer = longest
                .get(dependency)
                .is_none_or(|it| it.len() < chain.len());
            if is_longer && crates.contains_key(dependency) {
                longest.insert(dependency, chain);
                pending.push(dependency);
            }
        }
    }
    longest
}

#[test]
fn no_crate_depends_on_a_higher_layer() {
    let crates = crates();
    for (name, own) in &crates {
        for dependency in &own.dependencies {
            let is_higher = crates
                .get(dependency)
                .is_some_and(|it| it.layer > own.layer);
            assert!(!is_higher, "`{name}` may not depend on `{dependency}`");
        }
    }
}

#[test]
fn chains_of_dependencies_are_short() {
    let crates = crates();
    for name in crates.keys() {
        for chain in chains(&crates, name).values() {
            assert!(
                chain.len() <= CHAIN_CRATES_MAX,
                "this chain has more than {CHAIN_CRATES_MAX} crates: {chain:?}"
            );
        }
    }
}

#[test]
fn no_crate_has_a_forbidden_dependency() {
    let crates = crates();
    for (name, forbidden) in FORBIDDEN {
        for (dependency, chain) in chains(&crates, name) {
            assert!(
                !forbidden.contains(&dependency),
                "`{name}` may not depend on `{dependency}`: {chain:?}"
            );
        }
    }
}

#[test]
fn no_service_depends_on_another() {
    let crates = crates();
    for name in SERVICES {
        for (dependency, chain) in chains(&crates, name) {
            assert!(
                dependency == name || !SERVICES.contains(&dependency),
                "`{name}` may not depend on `{dependency}`: {chain:?}"
            );
        }
    }
}

#[test]
fn no_command_imports_another() {
    let root = PathBuf::from("../../tools/controlplane/src");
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
fn only_the_listed_crates_use_the_nats_client() {
    for (name, own) in crates() {
        let sees = own.dependencies.contains("async-nats");
        assert!(
            !sees || SEE_THE_BROKER.contains(&name.as_str()),
            "`{name}` may not depend on async-nats: access the broker through the journal"
        );
    }
}

#[test]
fn the_core_crates_perform_no_io() {
    for (name, own) in crates().iter().filter(|(_, it)| it.layer == 0) {
        for forbidden in ["tokio", "sqlx", "axum", "reqwest", "tracing"] {
            assert!(
                !own.dependencies.contains(forbidden),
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
