//! The optional PostgreSQL projection of the log, for dashboards and BI tools.
//!
//! Every row is a function of the log up to the stored positions, and the positions are written in the same
//! transaction as the rows. The tables therefore equal a rebuild regardless of batching, crashes and handovers.
//! Nothing in the control plane reads them or waits for them.
//!
//! * `projection`: the task, which retries after every error and reports metrics
//! * `writer`: following the log while this replica holds the writer lock
//! * `batch`: the rows that a batch of events changes
//! * `fold`, [`approvals`]: the state of one execution, and the history of its approval requests
//! * `history`: restoring a fold from the log
//! * [`rows`]: the tables' rows
//! * `database`: all SQL statements
//! * `url`: validation of the connection URL
//! * `error`: the reasons why the projection pauses

pub mod approvals;
mod batch;
mod database;
mod error;
mod fold;
mod history;
mod projection;
pub mod rows;
mod url;
mod writer;

pub use self::{projection::Projection, url::InvalidUrl};
