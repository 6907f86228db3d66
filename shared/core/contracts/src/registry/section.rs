//! The origin of a registry entry: the reference contract, or this project's extensions.

/// The version of every contract in this build.
pub const VERSION: &str = "1.0.0";

/// Whether a registry entry belongs to the reference contract or is an extension by this project.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Section {
    /// The reference contract. Fields may be added, but existing fields never change.
    Reference,
    Extension,
}
