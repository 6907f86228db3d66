//! Connects to a broker and checks that it supports the log.

pub use connection::startup::{ConnectError, SettingMismatch};

use super::{link::Link, options::ConnectOptions};

pub(super) async fn open(options: &ConnectOptions) -> Result<Link, ConnectError> {
    let connection = connection::startup::connect(&options.connection()).await?;
    Ok(Link::new(connection))
}
