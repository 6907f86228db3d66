//! What the model receives: instructions, the actions, the intent, and the schema of its reply.

use contracts::{operations::action::ActionSummary, time::Timestamp};
use serde_json::{Map, Value, json};

/// The size above which an action's schema is shown with less detail.
const SCHEMA_BYTES_MAX: usize = 3000;
const DESCRIPTION_CHARS_MAX: usize = 1000;

/// The depth up to which a simplified schema describes nested values.
const DEPTH_MAX: usize = 4;

pub struct Prompt {
    pub system: String,
    /// The messages, alternately from the user and from the model.
    pub turns: Vec<String>,
    pub schema: Value,
}

impl Prompt {
    pub fn new(
        text: &str,
        submitted_at: Timestamp,
        actions: &[ActionSummary],
        instructions: Option<&str>,
    ) -> Self {
        let mut system = vec![
            include_str!("instructions.txt").to_owned(),
            "Actions:".to_owned(),
        ];
        system.extend(actions.iter().map(describe));
        system.extend(instructions.map(|it| format!("\n{it}")));
        // The time comes last, so that a provider can cache everything before it.
        system.push(format!("\nThe request was made at {submitted_at}."));
        Self {
            system: system.join("\n"),
            turns: vec![text.to_owned()],
            schema: reply_schema(actions),
        }
    }

    pub fn add_feedback(&mut self, reply: &str, errors: &str) {
        // Providers reject an empty message.
        let reply = if reply.trim().is_empty() { "{}" } else { reply };
        self.turns.extend([reply.to_owned(), format!("The plan was not accepted:\n{errors}\nReply with the whole corrected plan, or decline.")]);
    }
}

/// Describes an action as one line of JSON, so that its publisher's text cannot pose as another part of the prompt.
fn describe(action: &ActionSummary) -> String {
    let description: String = action
        .description
        .iter()
        .flat_map(|it| it.chars())
        .take(DESCRIPTION_CHARS_MAX)
        .collect();
    let shown = |schema: &Value| {
        if is_small(schema) {
            schema.clone()
        } else {
            Outline {
                root: schema,
                allows_bindings: false,
            }
            .fitting()
        }
    };
    let input = shown(&action.input);
    let output = shown(&action.output);
    json!({ "uses": action.uses, "description": description, "effect": action.effect, "input": input, "output": output }).to_string()
}

fn is_small(schema: &Value) -> bool {
    schema.to_string().len() <= SCHEMA_BYTES_MAX
}

fn object(properties: &Value, required: &[&str]) -> Value {
    json!({ "type": "object", "properties": properties, "required": required, "additionalProperties": false })
}

/// The alternatives are inside `plan`, because providers require an object without `anyOf` at the root.
fn reply_schema(actions: &[ActionSummary]) -> Value {
    let string = json!({ "type": "string" });
    let id = json!({ "type": "string", "pattern": "^[a-z][a-z0-9]{0,30}$" });
    let steps = actions.iter().map(|action| {
        let with = Outline { root: &action.input, allows_bindings: true }.fitting();
        let uses = json!({ "type": "string", "enum": [action.uses] });
        let fields = json!({ "uses": uses, "id": id, "with": with, "needs": { "type": "array", "items": id }, "when": string });
        object(&fields, &["uses", "id", "with"])
    });
    let steps =
        json!({ "type": "array", "minItems": 1, "items": { "anyOf": steps.collect::<Value>() } });
    let only = |name: &str, schema: &Value| object(&json!({ name: schema }), &[name]);
    json!({
        "type": "object",
        "properties": { "plan": { "anyOf": [only("steps", &steps), only("decline", &string)] } },
        "required": ["plan"],
        "additionalProperties": false,
        "$defs": { "binding": { "anyOf": [only("$from", &string), only("$text", &string)] } },
    })
}

/// Returns the path of an input that the reply's schema does not allow. The action might accept it and ignore it, which is
/// dangerous for an invented field such as `dryRun`.
pub fn undeclared_input(action: &ActionSummary, inputs: &Value) -> Option<String> {
    fn find(schema: &Value, value: &Value) -> Option<String> {
        if let Value::Array(items) = value {
            return items
                .iter()
                .enumerate()
                .find_map(|(at, it)| Some(format!("/{at}{}", find(schema.get("items")?, it)?)));
        }
        let fields = value
            .as_object()
            .filter(|it| !it.contains_key("$from") && !it.contains_key("$text"))?;
        if let Some(literal) = fields.get("$literal") {
            return find(schema, literal);
        }
        fields
            .iter()
            .find_map(|(name, it)| match schema.get("properties")?.get(name) {
                Some(field) => Some(format!("/{name}{}", find(field, it)?)),
                None => (*schema.get("additionalProperties")? == false).then(|| format!("/{name}")),
            })
    }
    find(
        &Outline {
            root: &action.input,
            allows_bindings: false,
        }
        .fitting(),
        inputs,
    )
}

/// Reduces a schema to the types and field names, which every constrained decoder supports. The compiler checks the rest.
struct Outline<'a> {
    root: &'a Value,
    /// Whether a binding may replace each nested value.
    allows_bindings: bool,
}

impl Outline<'_> {
    /// Returns the deepest outline that is small enough. The top-level fields are always included.
    fn fitting(&self) -> Value {
        let deeper = (2..=DEPTH_MAX)
            .map(|depth| self.of(self.root, depth))
            .take_while(is_small);
        deeper.last().unwrap_or_else(|| self.of(self.root, 1))
    }

    fn of(&self, schema: &Value, depth: usize) -> Value {
        let target = schema
            .get("$ref")
            .and_then(|it| self.root.pointer(it.as_str()?.strip_prefix('#')?));
        let schema = target.unwrap_or(schema);
        let copy = |name: &str| {
            Some((
                name.to_owned(),
                schema.get(name).filter(|it| is_small(it))?.clone(),
            ))
        };
        let mut outline: Map<_, _> = ["type", "enum"].into_iter().filter_map(copy).collect();
        let nested = |schema: &Value| {
            let value = self.of(schema, depth.saturating_sub(1));
            if self.allows_bindings {
                json!({ "anyOf": [value, { "$ref": "#/$defs/binding" }] })
            } else {
                value
            }
        };
        let is_composed = ["allOf", "anyOf", "oneOf", "patternProperties"]
            .iter()
            .any(|it| schema.get(it).is_some());
        if depth > 0
            && let Some(Value::Object(fields)) = schema.get("properties")
        {
            outline.insert(
                "properties".to_owned(),
                fields
                    .iter()
                    .map(|(name, it)| (name.clone(), nested(it)))
                    .collect(),
            );
            outline.extend(copy("required"));
            let is_open = is_composed
                || schema
                    .get("additionalProperties")
                    .map_or(fields.is_empty(), |it| *it != false);
            outline.insert("additionalProperties".to_owned(), is_open.into());
        } else if depth > 0
            && let Some(items) = schema.get("items")
        {
            outline.insert("items".to_owned(), nested(items));
        } else if outline.get("type").is_some_and(|it| it == "array") {
            // OpenAI rejects an array schema without `items`.
            outline.insert("items".to_owned(), json!({}));
        }
        outline.into()
    }
}
