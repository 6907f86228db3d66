//! The notifier executable.

use std::process::ExitCode;

use contracts::event::Service;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    edge::serve::run(Service::Notifier, notifier::start).await
}
