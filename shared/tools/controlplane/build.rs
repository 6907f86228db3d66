//! Passes the commit that is being built to `main.rs`.
//!
//! A build without a Git checkout, such as a container build, can set `CONTROL_PLANE_COMMIT` instead.

use std::{path::Path, process::Command};

const VARIABLE: &str = "CONTROL_PLANE_COMMIT";

fn main() {
    println!("cargo::rerun-if-env-changed={VARIABLE}");
    #[expect(
        clippy::disallowed_methods,
        reason = "a build script is configured by its environment"
    )]
    let given = std::env::var(VARIABLE)
        .ok()
        .filter(|commit| !commit.is_empty());
    let commit = given.or_else(|| git(&["rev-parse", "--short=12", "HEAD"]));
    println!(
        "cargo::rustc-env=BUILT_COMMIT={}",
        commit.unwrap_or_default()
    );

    // The reflog changes whenever HEAD moves. Cargo would rerun this script on every build for a missing file.
    for name in ["HEAD", "logs/HEAD"] {
        let file = git(&["rev-parse", "--git-path", name]);
        if let Some(file) = file.filter(|file| Path::new(file).exists()) {
            println!("cargo::rerun-if-changed={file}");
        }
    }
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
