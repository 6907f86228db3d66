//! Tools such as `use_database`, which select what the later calls of a session act on.
//!
//! No MCP annotation marks them, so their names are used. A match can only stop a call.

use skills::words::{has_any, words};

const SELECTING_WORDS: &str = "use switch connect login cd chdir navigate begin";

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Selection {
    #[default]
    Absent,
    Made,
    /// It was made in a lost session, and no caller has been notified yet.
    Lost,
}

pub fn is_selecting(action: &str, is_read: bool) -> bool {
    let name = words(action);
    // A read with this verb is a query.
    has_any(&name, SELECTING_WORDS) || (!is_read && has_any(&name, "select"))
}
