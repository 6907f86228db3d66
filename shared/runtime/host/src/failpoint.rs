//! Failpoints, at which a test can kill the process as `kill -9` would. They do nothing without the `failpoints`
//! feature.

/// Aborts the process if `CONTROL_PLANE_FAILPOINT` is `name` and the file specified by
/// `CONTROL_PLANE_FAILPOINT_FILE` does not exist yet. The file is created first, so that the next process passes
/// this failpoint. With `CONTROL_PLANE_FAILPOINT_STOPS`, the process is suspended with SIGSTOP instead.
#[cfg(feature = "failpoints")]
#[expect(
    clippy::disallowed_methods,
    reason = "tests enable failpoints externally, in a build that is never released"
)]
pub fn reach(name: &str) {
    // Read the variable only once. An execution passes failpoints many times, and these builds are also used for
    // benchmarks.
    static ARMED: std::sync::LazyLock<Option<String>> =
        std::sync::LazyLock::new(|| std::env::var("CONTROL_PLANE_FAILPOINT").ok());
    if ARMED.as_deref() != Some(name) {
        return;
    }
    if let Ok(mark) = std::env::var("CONTROL_PLANE_FAILPOINT_FILE") {
        let created = std::fs::OpenOptions::new()
            .write(true)
            .create_new(true)
            .open(&mark);
        if created.is_err() {
            return;
        }
        if std::env::var_os("CONTROL_PLANE_FAILPOINT_STOPS").is_none() {
            std::process::abort();
        }
        tracing::warn!(name, "suspended at failpoint");
        // The process resumes here when the test sends SIGCONT.
        let stop = ["-c", "kill -STOP $PPID"];
        let _ = std::process::Command::new("sh").args(stop).status();
    }
}

#[cfg(not(feature = "failpoints"))]
pub fn reach(_name: &str) {}
