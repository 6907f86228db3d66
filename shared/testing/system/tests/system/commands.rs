//! The CLI itself: help, contexts, files, submissions and exit codes.

pub mod contexts;
pub mod files;
pub mod operations;
pub mod reference_pages;
pub mod service_commands;
pub mod spreadsheets;
pub mod submitting;
pub mod time_flags;
