//! Builds requests to a server.

use rmcp::model::{ClientRequest, CustomRequest};
use serde_json::{Value, json};

/// Builds a request with its own type if `rmcp` has one, because the HTTP transport derives headers from it.
pub fn request(method: &str, params: &Value) -> ClientRequest {
    serde_json::from_value(json!({ "method": method, "params": params }))
        .unwrap_or_else(|_| untyped_request(method, params.clone()))
}

/// Builds a request that keeps all of its parameters.
pub fn untyped_request(method: &str, params: Value) -> ClientRequest {
    ClientRequest::CustomRequest(CustomRequest::new(method, Some(params)))
}
