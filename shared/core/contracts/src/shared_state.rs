//! The subjects of the state that replicas share, and that must stay out of the log and its backups.

/// Backups recognize the log's streams by a prefix that this name lacks.
pub const STREAM: &str = "CP_SHARED";

/// The prefix of the stream's subjects, followed by the scope and the key.
pub const ENTRY_ROOT: &str = "cp.shared";

/// The prefix of the subjects on which writers announce an entry once it is stored.
pub const CHANGE_ROOT: &str = "cp.shared-changes";

pub const ENTRY_BYTES_MAX: usize = 512 * 1024;

/// Names the file of the key that encrypts personal credentials and the console's connections.
pub const CREDENTIALS_KEY_VARIABLE: &str = "CONTROL_PLANE_CREDENTIALS_KEY_FILE";

/// The entries that one kind of broker user may write.
#[derive(Debug, Clone)]
pub struct Scope {
    name: String,
    is_writable: bool,
}

impl Scope {
    pub fn gateway() -> Self {
        Self::named("gateway".to_owned())
    }

    /// The scope of the workers of a workspace.
    pub fn tools(workspace: &str) -> Self {
        Self::named(format!("tools.{workspace}"))
    }

    /// The tools that were connected in the console. Gateways write them, and runners only read them.
    pub fn connections(workspace: &str) -> Self {
        Self::named(format!("connections.{workspace}"))
    }

    #[must_use]
    pub fn read_only(self) -> Self {
        Self {
            is_writable: false,
            ..self
        }
    }

    const fn named(name: String) -> Self {
        Self {
            name,
            is_writable: true,
        }
    }

    pub fn entry(&self, tokens: &str) -> String {
        format!("{ENTRY_ROOT}.{}.{tokens}", self.name)
    }

    pub fn change(&self, tokens: &str) -> String {
        format!("{CHANGE_ROOT}.{}.{tokens}", self.name)
    }

    /// Returns the subjects that a user of this scope publishes to. A direct get or a consumer would deliver an entry
    /// unchanged to a subject of the user's choice, which could forge an event.
    pub fn publish_subjects(&self) -> Vec<String> {
        let mut subjects = Vec::new();
        if self.is_writable {
            subjects.extend([self.entry(">"), self.change(">")]);
        }
        subjects.push(format!("$JS.API.STREAM.MSG.GET.{STREAM}"));
        subjects
    }
}
