//! The version and commit of the running binary.
//!
//! `main` supplies the commit at startup. Compiling it into this crate would rebuild every dependent crate after
//! each commit.

use std::sync::OnceLock;

pub const VERSION: &str = env!("CARGO_PKG_VERSION");

static COMMIT: OnceLock<&str> = OnceLock::new();

/// Records the commit that the binary was built from. An empty string means that it is unknown.
pub fn set_commit(commit: &'static str) {
    if !commit.is_empty() {
        let _ = COMMIT.set(commit);
    }
}

pub fn commit() -> Option<&'static str> {
    COMMIT.get().copied()
}

/// The text of `--version`, such as `0.4.0 (1a2b3c4d5e6f)`.
pub fn describe() -> &'static str {
    static TEXT: OnceLock<String> = OnceLock::new();
    TEXT.get_or_init(|| match commit() {
        Some(commit) => format!("{VERSION} ({commit})"),
        None => VERSION.to_owned(),
    })
}
