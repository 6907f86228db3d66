//! The contexts saved by `login`, one per file.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;

use crate::{context::Context, failure::Failure, secrets::write_private};

/// The value of `--context` that selects the user's enrollment. It is not a valid name for a saved context.
pub const ENROLLED: &str = "@enrolled";

pub(super) const ENROLLMENT: &str = "enrollment.json";

/// The directory of saved contexts.
#[derive(Debug, Clone)]
pub struct ContextStore(PathBuf);

impl ContextStore {
    pub fn new(directory: PathBuf) -> Self {
        Self(directory)
    }

    pub fn file(&self, name: &str) -> PathBuf {
        self.0.join("contexts").join(format!("{name}.json"))
    }

    /// Returns the directory in which hooks keep the state of their sessions.
    pub fn hook_sessions(&self) -> PathBuf {
        self.0.join("hook-sessions")
    }

    /// Returns the file in which `hook enroll` saves the hook's context, or a link to it.
    pub fn enrollment(&self) -> PathBuf {
        self.0.join(ENROLLMENT)
    }

    /// Returns the file for a hook's credential that was copied from a context with other credentials.
    pub fn hook_context(&self, name: &str) -> PathBuf {
        self.0.join("hook-contexts").join(format!("{name}.json"))
    }

    pub fn contains(&self, file: &Path) -> bool {
        file.starts_with(self.0.join("contexts")) || file == self.enrollment()
    }

    /// Returns the name of the most recently selected context.
    pub fn selected(&self) -> Option<String> {
        let name = fs::read_to_string(self.0.join("chosen")).ok()?;
        let name = name.trim().to_owned();
        is_valid_name(&name).then_some(name)
    }

    pub fn select(&self, name: &str) -> Result<(), Failure> {
        Ok(write_private(&self.0.join("chosen"), name.as_bytes())
            .with_context(|| format!("cannot write to `{}`", self.0.display()))?)
    }

    pub fn clear_selection(&self) -> Result<(), Failure> {
        Ok(fs::remove_file(self.0.join("chosen"))
            .with_context(|| format!("cannot write to `{}`", self.0.display()))?)
    }

    /// Returns all contexts, sorted by name. Skips files that are not valid contexts.
    pub fn all(&self) -> Vec<(String, Context)> {
        let entries = fs::read_dir(self.0.join("contexts")).into_iter().flatten();
        let mut all: Vec<(String, Context)> = entries
            .filter_map(|entry| {
                let path = entry.ok()?.path();
                let name = path.file_stem()?.to_str()?.to_owned();
                Some((name, Context::read(&path).ok()?))
            })
            .collect();
        all.sort_by(|(one, _), (other, _)| one.cmp(other));
        all
    }

    pub fn existing_file(&self, name: &str) -> Result<PathBuf, Failure> {
        let file = self.file(name);
        if is_valid_name(name) && file.is_file() {
            return Ok(file);
        }
        let known: Vec<String> = self.all().into_iter().map(|(name, _)| name).collect();
        Err(Failure::Usage(match known.as_slice() {
            [] => format!(
                "context `{name}` not found and none are saved: create one with `controlplane login`"
            ),
            known => format!(
                "context `{name}` not found: use one of {}",
                known.join(", ")
            ),
        }))
    }
}

/// Checks a context name. It is used as a file name, so only letters, digits, `-` and `_` are allowed.
pub fn is_valid_name(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    (1..=64).contains(&text.len()) && text.bytes().all(is_plain)
}
