//! The NATS interface as an `AsyncAPI` 3.0 document.
//!
//! Like [`super::openapi`], it is generated from the registry, and it uses the same schemas and schema names. It is
//! written from the client's perspective: `send` is what a caller publishes, and `receive` is what a subscriber or
//! worker receives.
//!
//! * [`events`]: stored and republished events
//! * [`requests`]: operations, as request and reply
//! * [`inbox`]: intents queued on the broker
//! * [`outcomes`]: what has become of those intents
//! * [`views`]: query responses that dashboards subscribe to
//! * [`skills`]: skill calls and worker replies
//! * [`parameters`]: the variable tokens of subjects
//! * [`parts`]: building blocks shared by these sections

mod events;
mod inbox;
mod outcomes;
mod parameters;
mod parts;
mod requests;
mod skills;
mod views;

use contracts::registry::VERSION;
use serde_json::{Map, Value, json};

use self::parts::{JSON, Parts, reference, wrap_references};

/// Returns the complete document.
pub fn document() -> Value {
    let mut parts = Parts::default();
    events::add(&mut parts);
    requests::add(&mut parts);
    inbox::add(&mut parts);
    outcomes::add(&mut parts);
    views::add(&mut parts);
    skills::add(&mut parts);
    let mut schemas: Map<String, Value> = parts.schemas.into_schemas().into_iter().collect();
    schemas.values_mut().for_each(wrap_references);
    json!({
        "asyncapi": "3.0.0",
        "id": "urn:control-plane:nats",
        "info": {
            "title": "Control Plane",
            "version": VERSION,
            "description": "The NATS API for governed execution of intents from agents and users. It covers request-reply \
             operations, intents queued on the broker, their outcomes, views, real-time events, and the calls that workers handle. \
             It is described from the client's perspective. Caller-supplied values are always encoded in \
             subjects, and no broker user can publish on behalf of another.",
            "license": {
                "name": "Apache-2.0",
                "url": "https://www.apache.org/licenses/LICENSE-2.0",
            },
            "tags": tags(),
        },
        "defaultContentType": JSON,
        "servers": { "broker": server() },
        "channels": parts.channels,
        "operations": parts.operations,
        "components": {
            "schemas": schemas,
            "messages": parts.messages,
            "parameters": parameters::all(),
            "securitySchemes": security_schemes(),
        },
    })
}

fn server() -> Value {
    let users = ["principal", "eventsReader", "worker"];
    json!({
        "host": "{address}",
        "protocol": "nats",
        "description": "The broker that stores the event log. It requires a password from every user. If authentication is \
         disabled, operations and the inbox are not available.",
        "variables": {
            "address": {
                "default": "localhost:4222",
                "description": "The broker's host and port, as recorded by `controlplane up`.",
            },
        },
        "security": users.map(|user| reference(&["components", "securitySchemes", user])),
    })
}

fn security_schemes() -> Value {
    let user = |description: &str| json!({ "type": "userPassword", "description": description });
    json!({
        "principal": user(
            "The user `<workspace>.<principal>`, in a separate account. It can publish under its own \
             `cp.api` subject and on its own `cp.inbox` subject, and receives its own outcomes and views, and its replies under \
             `_INBOX.` The users of an account that imports the principal's subjects can do the same.",
        ),
        "eventsReader": user(
            "The user `events-reader`. It can only subscribe to republished events, for one workspace or \
             for all of them.",
        ),
        "worker": user("A worker's user. It receives the calls for its skills and replies to them."),
    })
}

fn tags() -> Vec<Value> {
    let tags = [
        events::TAG,
        requests::TAG,
        inbox::TAG,
        outcomes::TAG,
        views::TAG,
        skills::TAG,
    ];
    tags.map(|(name, description)| json!({ "name": name, "description": description }))
        .into()
}
