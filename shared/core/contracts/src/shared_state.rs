//! The subjects of the state that replicas share, and that must stay out of the log and its backups.

/// Backups recognize the log's streams by a prefix that this name lacks.
pub const STREAM: &str = "CP_SHARED";

/// The prefix of the stream's subjects, followed by the scope and the key.
pub const ENTRY_ROOT: &str = "cp.shared";

/// The prefix of the subjects on which writers announce an entry once it is stored.
pub const CHANGE_ROOT: &str = "cp.shared-changes";

pub const ENTRY_BYTES_MAX: usize = 512 * 1024;

/// The entries that one broker user may write.
#[derive(Debug, Clone)]
pub struct Scope(String);

impl Scope {
    pub fn gateway() -> Self {
        Self("gateway".to_owned())
    }

    /// The scope of the workers of a workspace.
    pub fn tools(workspace: &str) -> Self {
        Self(format!("tools.{workspace}"))
    }

    pub fn entry(&self, tokens: &str) -> String {
        format!("{ENTRY_ROOT}.{}.{tokens}", self.0)
    }

    pub fn change(&self, tokens: &str) -> String {
        format!("{CHANGE_ROOT}.{}.{tokens}", self.0)
    }

    /// Returns the subjects that a user of this scope publishes to. A direct get or a consumer would deliver an entry
    /// unchanged to a subject of the user's choice, which could forge an event.
    pub fn publish_subjects(&self) -> [String; 3] {
        [
            self.entry(">"),
            self.change(">"),
            format!("$JS.API.STREAM.MSG.GET.{STREAM}"),
        ]
    }
}
