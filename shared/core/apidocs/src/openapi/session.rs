//! The endpoint for browser sign-in and sign-out. The redirects to and from an identity provider are not
//! documented, because browsers follow them automatically and other clients do not need them.

use contracts::{problem::Code, registry::routing::SESSION};
use serde_json::{Map, Value, json};

use super::{
    parts::{JSON, error_responses},
    service_endpoints::TAG,
};

pub(super) fn add(paths: &mut Map<String, Value>) {
    let methods = json!({
        "type": "object",
        "properties": {
            "methods": { "type": "array", "items": { "type": "string" } },
            "providers": { "type": "array", "items": { "type": "string" } },
            "failure": { "type": "string", "description": "The reason this browser's last sign-in with an identity provider failed." },
            "workspaces": { "type": "array", "items": { "type": "string" }, "description": "The workspaces that this browser has signed in to. A request selects one with the header `X-Control-Plane-Workspace`." },
            "latest": { "type": "string", "description": "The workspace of the latest sign-in, whose session applies to requests without that header." },
        },
        "required": ["methods"],
    });
    let token = json!({
        "type": "object",
        "properties": { "token": { "type": "string" } },
        "required": ["token"],
        "additionalProperties": false,
    });
    let mut sign_in = describe_operation(
        "service.session.begin",
        "Signs a browser in by setting a session cookie, which is equivalent to the token until the token \
         expires. State-changing requests that use the cookie must also send `X-Control-Plane-Console: 1` \
         and come from the same origin.",
        json!({ "204": { "description": "Signed in.", "headers": cookie() } }),
        &[
            Code::InvalidInput,
            Code::InvalidJson,
            Code::Unauthenticated,
            Code::ForgedRequest,
            Code::BodyTooLarge,
            Code::UnsupportedMediaType,
            Code::RateLimited,
            Code::TokenUnverifiable,
        ],
    );
    if let Some(fields) = sign_in.as_object_mut() {
        let body = json!({ "required": true, "content": { JSON: { "schema": token } } });
        fields.insert("requestBody".to_owned(), body);
    }
    paths.insert(
        SESSION.to_owned(),
        json!({
            "get": describe_operation(
                "service.session.ways",
                "Lists the sign-in methods and the workspaces that the browser is signed in to. Also copies the \
                 latest session to a cookie for its workspace, so that it survives a sign-in to another one.",
                json!({ "200": {
                    "description": "The method names (`token` and `oidc`) and the identity providers for `oidc`.",
                    "content": { JSON: { "schema": methods } },
                } }),
                &[Code::InvalidInput, Code::RateLimited, Code::TokenUnverifiable],
            ),
            "post": sign_in,
            "delete": describe_operation(
                "service.session.end",
                "Signs a browser out of all workspaces by clearing its session cookies, or out of one with \
                 `?workspace=<id>`. The tokens remain valid.",
                json!({ "204": { "description": "Signed out.", "headers": cookie() } }),
                &[Code::InvalidInput, Code::ForgedRequest],
            ),
        }),
    );
}

fn cookie() -> Value {
    json!({ "Set-Cookie": { "description": "The session cookie.", "schema": { "type": "string" } } })
}

fn describe_operation(key: &str, description: &str, successes: Value, errors: &[Code]) -> Value {
    let mut responses = error_responses(errors.iter().copied());
    if let Value::Object(successes) = successes {
        responses.extend(successes);
    }
    json!({
        "operationId": key,
        "tags": [TAG],
        "summary": key,
        "description": description,
        "security": [],
        "responses": responses,
    })
}
