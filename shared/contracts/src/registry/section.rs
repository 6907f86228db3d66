//! The contract that a registry entry belongs to.

/// The version of every contract in this build.
pub const VERSION: &str = "1.0.0";

/// The contract that a registry entry belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Section {
    /// The reference contract. Fields may be added, but existing fields never change.
    Reference,
    Extension,
}
