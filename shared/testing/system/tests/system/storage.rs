//! Backups, erasure and encryption at rest.

pub mod backups;
pub mod erasure;
pub mod restore_drill;
pub mod store_encryption;
