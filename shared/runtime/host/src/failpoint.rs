//! Failpoints, at which a test can kill the process as `kill -9` would, or break an invariant. They do nothing
//! without the `failpoints` feature.

use contracts::{event::Service, subject::AggregateId};

/// The failpoint that the test has enabled. The variable is read only once, because an execution passes failpoints
/// many times, and these builds are also used for benchmarks.
#[cfg(feature = "failpoints")]
static ARMED: std::sync::LazyLock<Option<String>> =
    std::sync::LazyLock::new(|| variable("CONTROL_PLANE_FAILPOINT"));

#[cfg(feature = "failpoints")]
thread_local! {
    /// The service that [`violate`] breaks for every execution on this thread. A simulation runs on one thread.
    pub static VIOLATING: std::cell::Cell<Option<Service>> = const { std::cell::Cell::new(None) };
}

/// Aborts the process if `CONTROL_PLANE_FAILPOINT` is `name` and the file specified by
/// `CONTROL_PLANE_FAILPOINT_FILE` does not exist yet. The file is created first, so that the next process passes
/// this failpoint. With `CONTROL_PLANE_FAILPOINT_STOPS`, the process is suspended with SIGSTOP instead.
#[cfg(feature = "failpoints")]
pub fn reach(name: &str) {
    if ARMED.as_deref() != Some(name) {
        return;
    }
    if let Some(mark) = variable("CONTROL_PLANE_FAILPOINT_FILE") {
        let created = std::fs::OpenOptions::new()
            .write(true)
            .create_new(true)
            .open(&mark);
        if created.is_err() {
            return;
        }
        if variable("CONTROL_PLANE_FAILPOINT_STOPS").is_none() {
            std::process::abort();
        }
        tracing::warn!(name, "suspended at failpoint");
        // The process resumes here when the test sends SIGCONT.
        // `$PPID` would be an unrelated process if the test killed this one before the shell started.
        let stop = ["-c", &format!("kill -STOP {}", std::process::id())];
        let _ = std::process::Command::new("sh").args(stop).status();
    }
}

#[cfg(not(feature = "failpoints"))]
pub fn reach(_name: &str) {}

/// Panics for one execution, as a bug in its decider would, if `CONTROL_PLANE_FAILPOINT` is `invariant.<service>`.
/// The first execution to arrive writes its ID to `CONTROL_PLANE_FAILPOINT_FILE`, and panics for as long as the file
/// contains that ID.
#[cfg(feature = "failpoints")]
pub fn violate(service: Service, aggregate: &AggregateId) {
    use std::io::Write as _;

    if aggregate.kind() != contracts::subject::AggregateKind::Execution {
        return;
    }
    assert!(
        VIOLATING.get() != Some(service),
        "the failpoint is disabled"
    );
    let armed = ARMED
        .as_deref()
        .and_then(|it| it.strip_prefix("invariant."));
    if armed != Some(service.as_str()) {
        return;
    }
    let Some(mark) = variable("CONTROL_PLANE_FAILPOINT_FILE") else {
        return;
    };
    if let Ok(mut file) = std::fs::File::create_new(&mark) {
        let _ = file.write_all(aggregate.id().as_bytes());
    }
    let affected = std::fs::read_to_string(&mark).unwrap_or_default();
    assert_ne!(affected, aggregate.id(), "formatted at the failpoint");
}

#[cfg(not(feature = "failpoints"))]
pub fn violate(_service: Service, _aggregate: &AggregateId) {}

#[cfg(feature = "failpoints")]
#[expect(
    clippy::disallowed_methods,
    reason = "tests enable failpoints externally, in a build that is never released"
)]
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}
