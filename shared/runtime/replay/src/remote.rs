//! A log that is read through the API. It contains one workspace, and only hashes of the other workspaces' events.

use std::{error::Error, pin::Pin};

use crate::export::{Header, Item};

/// The next items of a [`RemoteLog`], or `None` at its end.
pub type NextItems<'a> =
    Pin<Box<dyn Future<Output = Result<Option<Vec<Item>>, RemoteError>> + Send + 'a>>;

pub type Reopened<'a> = Pin<Box<dyn Future<Output = Result<(), RemoteError>> + Send + 'a>>;

/// The API client's error.
pub type RemoteError = Box<dyn Error + Send + Sync>;

/// A snapshot of the log, in the order of an export.
pub trait RemoteLog: Send {
    fn header(&self) -> &Header;

    fn next_items(&mut self) -> NextItems<'_>;

    /// Starts again, with a new snapshot.
    fn reopen(&mut self) -> Reopened<'_>;
}
