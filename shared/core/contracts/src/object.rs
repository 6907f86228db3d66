//! The limit on payloads that are stored outside their events.

/// The maximum object size in bytes. A service can hold several objects of this size in memory.
pub const OBJECT_BYTES_MAX: usize = 32 * 1024 * 1024;
