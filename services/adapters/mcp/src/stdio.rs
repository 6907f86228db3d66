//! The server over standard input and output, for a single client.

use std::{sync::Arc, time::Duration};

use client::failure::Failure;
use rmcp::ServiceExt as _;

use crate::{
    connection::Connection,
    handler::{AgentServer, Transport},
    numbers,
    requests::{Requests, SessionKey},
    view::View,
};

/// Serves until the client disconnects. `wait` is how long a call waits for an approval.
pub async fn serve(connection: Connection, wait: Duration, view: View) -> Result<(), Failure> {
    let requests = Arc::new(Requests::default());
    let connection = Arc::new(connection);
    let server = AgentServer {
        transport: Transport::Stdio(Arc::clone(&connection), view),
        wait,
        requests: Arc::clone(&requests),
        tools: Arc::default(),
    };
    let (transport, writing) = numbers::stdio();
    let running = Box::pin(server.serve(transport)).await;
    let running = running.map_err(|error| {
        Failure::Unsuccessful(format!("the MCP handshake with the client failed: {error}"))
    })?;
    let result = running.waiting().await;
    if let Ok(api) = connection.api() {
        requests.close(&api, &SessionKey::stdio()).await;
        requests.finish_cancellations().await;
    }
    // Ignore write errors: a disconnected client cannot read the last responses.
    let _ = writing.await;
    result.map_err(anyhow::Error::new)?;
    Ok(())
}
