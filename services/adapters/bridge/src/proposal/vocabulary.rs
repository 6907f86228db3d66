//! The word lists that several heuristics share.

pub const DELETING_VERBS: &str = "delete destroy purge erase wipe truncate redact";
