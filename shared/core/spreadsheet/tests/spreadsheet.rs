//! Previews of files as people save them.

#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]
#![allow(
    clippy::needless_pass_by_value,
    reason = "inputs and expectations are written inline at the call site"
)]
#![allow(
    clippy::needless_raw_string_hashes,
    clippy::too_many_lines,
    reason = "expectations are written by `UPDATE_EXPECT=1`"
)]

#[path = "spreadsheet/amounts.rs"]
mod amounts;
#[path = "spreadsheet/bank.rs"]
mod bank;
#[path = "spreadsheet/fields.rs"]
mod fields;
#[path = "spreadsheet/files.rs"]
mod files;
#[path = "spreadsheet/playbooks.rs"]
mod playbooks;
#[path = "spreadsheet/rows.rs"]
mod rows;
#[path = "spreadsheet/workbooks.rs"]
mod workbooks;
