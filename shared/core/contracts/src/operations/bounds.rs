//! Input limits. Services enforce the same limits that the schemas publish.

/// The maximum number of items in one page of a list.
pub const LIMIT_MAX: u32 = 500;

/// The maximum length of a search string. It is generous for typed queries and short enough to keep scans cheap.
pub const SEARCH_CHARS_MAX: usize = 200;

/// The maximum size of an intent's text in UTF-8 bytes: about ten thousand words, more than an approver would read.
pub const TEXT_BYTES_MAX: usize = 64 * 1024;
