//! The entry point of the `controlplane` binary.

use std::process::ExitCode;

use controlplane::commands::service;

/// The commit that is being built. A build without a Git checkout, such as a container build, can set the variable.
///
/// A macro reads it, so that a new commit compiles only this file again. A build script would affect the whole package.
const COMMIT: &str = match option_env!("CONTROL_PLANE_COMMIT") {
    Some(commit) if !commit.is_empty() => commit,
    _ => git_version::git_version!(
        args = ["--always", "--abbrev=12", "--exclude=*"],
        fallback = ""
    ),
};

// INVARIANT: single-threaded runtime. Child processes are killed when the thread that started them exits
// (`up::child`), so that thread must live as long as the process.
#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    apidocs::build::set_commit(COMMIT);
    match service::invoked_service() {
        Some(service) => service::run(service).await,
        None => controlplane::commands::run(std::env::args_os().collect()).await,
    }
}
