//! Endpoints other than operations and feeds.

use contracts::problem::Code;
use serde_json::{Map, Value, json};

use super::parts::{add_method, error_responses, json_response};
use crate::components::with_field;

pub(super) const TAG: &str = "service";

struct ServiceEndpoint {
    path: &'static str,
    key: &'static str,
    description: &'static str,
    /// Whether a credential is required.
    requires_credential: bool,
    /// The description of each response, by status.
    responses: &'static [(u16, &'static str)],
}

/// Errors returned by endpoints that require a credential.
const AUTHENTICATION_ERRORS: [Code; 3] = [
    Code::Unauthenticated,
    Code::MethodNotAllowed,
    Code::RateLimited,
];

static SERVICE_ENDPOINTS: [ServiceEndpoint; 6] = [
    ServiceEndpoint {
        path: "/openapi.json",
        key: "service.openapi",
        description: "Returns this document.",
        requires_credential: false,
        responses: &[(200, "`OpenAPI` 3.1.")],
    },
    ServiceEndpoint {
        path: "/asyncapi.json",
        key: "service.asyncapi",
        description: "Returns the description of the NATS API.",
        requires_credential: false,
        responses: &[(200, "`AsyncAPI` 3.0.")],
    },
    ServiceEndpoint {
        path: "/v1/capabilities",
        key: "service.capabilities",
        description: "Lists the capabilities, operations and events of this build, with their versions.",
        requires_credential: false,
        responses: &[(200, "The capabilities, operations and events.")],
    },
    ServiceEndpoint {
        path: "/v1/me",
        key: "service.me",
        description: "Returns the authenticated principal: its `id`, `type`, `workspace` and `grants`.",
        requires_credential: true,
        responses: &[(200, "The principal.")],
    },
    ServiceEndpoint {
        path: "/healthz",
        key: "service.health",
        description: "Checks that the process is running (liveness probe).",
        requires_credential: false,
        responses: &[(200, "The process is running.")],
    },
    ServiceEndpoint {
        path: "/readyz",
        key: "service.readiness",
        description: "Checks that the service is ready to do work (readiness probe).",
        requires_credential: false,
        responses: &[
            (200, "The service is ready."),
            (503, "The service is not ready. See `reasons` for details."),
        ],
    },
];

pub(super) fn add(paths: &mut Map<String, Value>) {
    for endpoint in &SERVICE_ENDPOINTS {
        add_method(paths, endpoint.path, "get", describe_endpoint(endpoint));
    }
}

fn describe_endpoint(endpoint: &ServiceEndpoint) -> Value {
    let documented = endpoint.responses.iter();
    let mut responses: Map<String, Value> = documented
        .map(|(status, description)| {
            let response = json_response(description, &json!({ "type": "object" }));
            (status.to_string(), response)
        })
        .collect();
    let mut described = json!({
        "operationId": endpoint.key,
        "tags": [TAG],
        "summary": endpoint.key,
        "description": endpoint.description,
    });
    if endpoint.requires_credential {
        responses.extend(error_responses(AUTHENTICATION_ERRORS.into_iter()));
    } else {
        described = with_field(described, "security", json!([]));
    }
    with_field(described, "responses", responses)
}
