//! The entry point of the `controlplane` binary.

use std::process::ExitCode;

use controlplane::commands::service;

// INVARIANT: single-threaded runtime. Child processes are killed when the thread that started them exits
// (`up::child`), so that thread must live as long as the process.
#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    apidocs::build::set_commit(env!("BUILT_COMMIT"));
    match service::invoked_service() {
        Some(service) => service::run(service).await,
        None => controlplane::commands::run(std::env::args_os().collect()).await,
    }
}
