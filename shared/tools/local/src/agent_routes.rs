//! The MCP endpoint, together with the authorization server at which its clients sign in.

use std::sync::Arc;

use axum::Router;
use gateway::oauth::Server;
use mcp::{authorization::Authorization, http::McpEndpoint};
use tokio_util::sync::CancellationToken;

pub fn routes(server: Server, stop: CancellationToken) -> Router {
    let server = Arc::new(server);
    let authorization =
        Authorization::new(server.api.clone(), server.address.clone(), server.clone());
    let endpoint = McpEndpoint::new(authorization);
    endpoint.routes(stop.clone()).merge(server.routes(stop))
}
