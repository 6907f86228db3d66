//! The path where a browser signs in and out. The way to an identity provider and back is left out: browsers follow
//! it by themselves, and programs have no use for it.

use serde_json::{Map, Value, json};

use super::{
    parts::{JSON, refusals},
    published::TAG,
};
use crate::{problem::Code, registry::routing::SESSION};

pub(super) fn add(paths: &mut Map<String, Value>) {
    let ways = json!({
        "type": "object",
        "properties": {
            "methods": { "type": "array", "items": { "type": "string" } },
            "providers": { "type": "array", "items": { "type": "string" } },
            "failure": { "type": "string", "description": "Why this browser's last sign-in at a provider failed." },
        },
        "required": ["methods"],
    });
    let token = json!({
        "type": "object",
        "properties": { "token": { "type": "string" } },
        "required": ["token"],
        "additionalProperties": false,
    });
    let mut sign_in = described(
        "service.session.begin",
        "Gives a browser a cookie that counts as this token until the token ends. A request that changes \
         something by it also needs `X-Control-Plane-Console: 1`, and has to come from the same origin.",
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
    if let Some(members) = sign_in.as_object_mut() {
        let body = json!({ "required": true, "content": { JSON: { "schema": token } } });
        members.insert("requestBody".to_owned(), body);
    }
    paths.insert(
        SESSION.to_owned(),
        json!({
            "get": described(
                "service.session.ways",
                "The ways to sign in that the page offers.",
                json!({ "200": {
                    "description": "Their names, `token` and `oidc`, and the identity providers of the latter.",
                    "content": { JSON: { "schema": ways } },
                } }),
                &[],
            ),
            "post": sign_in,
            "delete": described(
                "service.session.end",
                "Takes the cookie back. The token stays good.",
                json!({ "204": { "description": "Signed out.", "headers": cookie() } }),
                &[Code::ForgedRequest],
            ),
        }),
    );
}

fn cookie() -> Value {
    json!({ "Set-Cookie": { "description": "The session.", "schema": { "type": "string" } } })
}

fn described(key: &str, what: &str, answers: Value, errors: &[Code]) -> Value {
    let mut responses = refusals(errors.iter().copied());
    if let Value::Object(answers) = answers {
        responses.extend(answers);
    }
    json!({
        "operationId": key,
        "tags": [TAG],
        "summary": key,
        "description": what,
        "security": [],
        "responses": responses,
    })
}
