//! Endpoints other than operations and feeds.

use contracts::problem::Code;
use serde_json::{Map, Value, json};

use super::parts::{add_get, refusals};

pub(super) const TAG: &str = "service";

struct Published {
    path: &'static str,
    key: &'static str,
    what: &'static str,
    /// Whether a credential is required.
    closed: bool,
    /// The description of each response, by status.
    answers: &'static [(u16, &'static str)],
}

/// Errors returned by endpoints that require a credential.
const CLOSED_ERRORS: [Code; 3] = [
    Code::Unauthenticated,
    Code::MethodNotAllowed,
    Code::RateLimited,
];

static PUBLISHED: [Published; 6] = [
    Published {
        path: "/openapi.json",
        key: "service.openapi",
        what: "Returns this document.",
        closed: false,
        answers: &[(200, "`OpenAPI` 3.1.")],
    },
    Published {
        path: "/asyncapi.json",
        key: "service.asyncapi",
        what: "Returns the description of the NATS API.",
        closed: false,
        answers: &[(200, "`AsyncAPI` 3.0.")],
    },
    Published {
        path: "/v1/capabilities",
        key: "service.capabilities",
        what: "Lists the capabilities, operations and events of this build, with their versions.",
        closed: false,
        answers: &[(200, "The capabilities, operations and events.")],
    },
    Published {
        path: "/v1/me",
        key: "service.me",
        what: "Returns the authenticated principal: its `id`, `type`, `workspace` and `grants`.",
        closed: true,
        answers: &[(200, "The principal.")],
    },
    Published {
        path: "/healthz",
        key: "service.health",
        what: "Checks that the process is running (liveness probe).",
        closed: false,
        answers: &[(200, "The process is running.")],
    },
    Published {
        path: "/readyz",
        key: "service.readiness",
        what: "Checks that the service is ready to do work (readiness probe).",
        closed: false,
        answers: &[
            (200, "The service is ready."),
            (503, "The service is not ready. See `reasons` for details."),
        ],
    },
];

pub(super) fn add(paths: &mut Map<String, Value>) {
    for published in &PUBLISHED {
        add_get(paths, published.path, described(published));
    }
}

fn described(published: &Published) -> Value {
    let answers = published.answers.iter();
    let mut responses: Map<String, Value> = answers
        .map(|(status, what)| {
            let answer = json!({
                "description": what,
                "content": { "application/json": { "schema": { "type": "object" } } },
            });
            (status.to_string(), answer)
        })
        .collect();
    let mut described = json!({
        "operationId": published.key,
        "tags": [TAG],
        "summary": published.key,
        "description": published.what,
    });
    if let Some(members) = described.as_object_mut() {
        if published.closed {
            responses.extend(refusals(CLOSED_ERRORS.into_iter()));
        } else {
            members.insert("security".to_owned(), json!([]));
        }
        members.insert("responses".to_owned(), responses.into());
    }
    described
}
