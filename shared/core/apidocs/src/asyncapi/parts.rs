//! Building blocks shared by the document's sections.

use schemars::{JsonSchema, Schema};
use serde_json::{Map, Value, json};

use crate::components::{Components, with_field};

pub(super) const JSON: &str = "application/json";

/// The location of a reply subject that only the caller knows. NATS sends it separately from the message headers,
/// but `AsyncAPI` can describe it only as a header.
pub(super) const REPLY_TO: &str = "$message.header#/reply";

pub(super) fn tag_list((name, _): (&str, &str)) -> Value {
    json!([{ "name": name }])
}

/// The schemas, channels, operations and messages of the document, keyed by name.
#[derive(Default)]
pub(super) struct Parts {
    pub(super) schemas: Components,
    pub(super) channels: Map<String, Value>,
    pub(super) operations: Map<String, Value>,
    pub(super) messages: Map<String, Value>,
}

impl Parts {
    pub(super) fn add_message(&mut self, name: &str, message: Value) {
        self.messages.insert(name.to_owned(), message);
    }

    /// Adds a channel. Tokens in braces in the address are parameters. The address is `None` if only the caller
    /// knows it.
    pub(super) fn add_channel<'a>(
        &mut self,
        name: &str,
        address: Option<&str>,
        description: &str,
        messages: impl IntoIterator<Item = &'a str>,
    ) {
        let messages = messages.into_iter();
        let messages: Map<String, Value> = messages
            .map(|it| (it.to_owned(), reference(&["components", "messages", it])))
            .collect();
        let mut channel = json!({
            "address": address,
            "description": description,
            "servers": [reference(&["servers", "broker"])],
            "messages": messages,
        });
        let tokens = address.into_iter().flat_map(|it| it.split('.'));
        let parameters: Map<String, Value> = tokens
            .filter_map(|token| token.strip_prefix('{')?.strip_suffix('}'))
            .map(|it| (it.to_owned(), reference(&["components", "parameters", it])))
            .collect();
        if !parameters.is_empty() {
            channel = with_field(channel, "parameters", parameters);
        }
        self.channels.insert(name.to_owned(), channel);
    }

    pub(super) fn add_operation(&mut self, name: &str, operation: Value) {
        self.operations.insert(name.to_owned(), operation);
    }

    /// Adds a channel that has the message `name`, and the operation that receives it. `fields` complete the operation.
    pub(super) fn add_subscription(
        &mut self,
        name: &str,
        address: &str,
        description: &str,
        fields: Value,
    ) {
        self.add_channel(name, Some(address), description, [name]);
        let mut operation = json!({
            "action": "receive",
            "channel": reference(&["channels", name]),
            "messages": message_references(name, &[name]),
            "description": description,
        });
        if let (Some(operation), Value::Object(fields)) = (operation.as_object_mut(), fields) {
            operation.extend(fields);
        }
        self.add_operation(name, operation);
    }
}

pub(super) fn reference(path: &[&str]) -> Value {
    json!({ "$ref": format!("#/{}", path.join("/")) })
}

/// Returns references to the channel messages that an operation uses.
pub(super) fn message_references(channel: &str, names: &[&str]) -> Value {
    let messages = names.iter();
    messages
        .map(|name| reference(&["channels", channel, "messages", name]))
        .collect()
}

pub(super) fn security(user: &str) -> Value {
    json!([reference(&["components", "securitySchemes", user])])
}

/// A header's name, schema and description.
pub(super) struct Header {
    pub(super) name: String,
    pub(super) is_required: bool,
    pub(super) schema: Value,
    pub(super) description: &'static str,
}

/// Creates a required header.
pub(super) fn required_header(
    name: impl Into<String>,
    schema: Value,
    description: &'static str,
) -> Header {
    Header {
        is_required: true,
        ..optional_header(name, schema, description)
    }
}

pub(super) fn optional_header(
    name: impl Into<String>,
    schema: Value,
    description: &'static str,
) -> Header {
    Header {
        name: name.into(),
        is_required: false,
        schema,
        description,
    }
}

pub(super) fn traceparent() -> Header {
    optional_header(
        "traceparent",
        string_schema(),
        "W3C trace context. Work caused by this message becomes part of this trace.",
    )
}

pub(super) fn tracestate() -> Header {
    optional_header(
        "tracestate",
        string_schema(),
        "W3C trace state: vendor-specific trace data added by upstream systems.",
    )
}

/// Returns the schema of a message's headers.
pub(super) fn headers(headers: impl IntoIterator<Item = Header>) -> Value {
    let mut properties = Map::new();
    let mut required = Vec::new();
    for header in headers {
        if header.is_required {
            required.push(header.name.clone());
        }
        let schema = with_field(header.schema, "description", header.description);
        properties.insert(header.name, schema);
    }
    json!({ "type": "object", "properties": properties, "required": required })
}

pub(super) fn string_schema() -> Value {
    json!({ "type": "string" })
}

pub(super) fn const_schema(text: &str) -> Value {
    json!({ "type": "string", "const": text })
}

/// Returns the inline schema of an identifier or other string type.
pub(super) fn inline_schema<T: JsonSchema>() -> Value {
    Components::default().inline(schemars::schema_for!(T))
}

pub(super) fn description(schema: &Schema) -> Option<&str> {
    schema.get("description").and_then(Value::as_str)
}

/// Wraps each reference that has sibling fields in `allOf`, because `AsyncAPI` would otherwise ignore those fields.
pub(super) fn wrap_references(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            if fields.len() > 1
                && let Some(reference) = fields.remove("$ref")
            {
                fields.insert("allOf".to_owned(), json!([{ "$ref": reference }]));
            }
            fields.values_mut().for_each(wrap_references);
        }
        Value::Array(items) => items.iter_mut().for_each(wrap_references),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
