//! The actions that an OpenAPI document describes.

mod schemas;

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    manifest::{ActionDefinition, DeclaredRisk, Effect},
    plan::RetryPolicy,
};
use serde_json::{Map, Value, json};

use self::schemas::{Components, NotAlone};
use super::request::BODY;
use crate::{
    file::{HttpAction, HttpApi, Parameter, Place, Remote, Tools},
    proposal::{Found, LeftOut, action_name, shortened},
};

const METHODS: [&str; 7] = ["get", "put", "post", "delete", "options", "head", "patch"];

/// Headers that OpenAPI describes elsewhere, and that the bridge sets by itself.
const OWN_HEADERS: [&str; 3] = ["accept", "content-type", "authorization"];

const IDEMPOTENCY_KEY: &str = "idempotency-key";

/// A reason why a document gives no actions.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    #[error("this is neither JSON nor YAML: {0}")]
    Unreadable(#[source] yaml_serde::Error),
    #[error("this is no OpenAPI 3 document{0}")]
    NotOpenApi(String),
    #[error("the document names no server with a whole address: give one with `--url`")]
    NoServer,
    #[error("the document has no operation `{name}`; it has {known}")]
    Unknown { name: String, known: String },
}

/// A document's title and version, and its operations.
#[derive(Debug)]
pub struct Described {
    pub title: String,
    pub version: String,
    pub found: Found,
}

/// Reads a document. `only` names operations by their ids or as `GET /orders`; all are taken if it is
/// empty. `server` replaces the address in the document.
pub fn read(text: &str, server: Option<Remote>, only: &[String]) -> Result<Described, ImportError> {
    let document: Value = yaml_serde::from_str(text).map_err(ImportError::Unreadable)?;
    let version = document.get("openapi").and_then(Value::as_str);
    let Some(version) = version.filter(|version| version.starts_with("3.")) else {
        let older = document.get("swagger").is_some();
        let advice = if older {
            ": convert it from Swagger 2.0 first"
        } else {
            ""
        };
        return Err(ImportError::NotOpenApi(advice.to_owned()));
    };
    let server = match server {
        Some(server) => server,
        None => own_server(&document)?,
    };
    let components = Components::of(&document, version.starts_with("3.0"));
    let operations = operations(&document);
    let wanted = wanted(&operations, only)?;

    let mut actions = BTreeMap::new();
    let mut known = BTreeMap::new();
    let mut left_out = Vec::new();
    for operation in operations.iter().filter(|it| wanted.contains(&it.name)) {
        let taken = action_name(&operation.name)
            .ok_or_else(|| "its name is longer than 64 characters".to_owned())
            .and_then(|name| {
                if known.contains_key(&name) {
                    return Err("another operation has nearly the same name".to_owned());
                }
                let (definition, action) = operation.described(&components)?;
                Ok((name, definition, action))
            });
        match taken {
            Ok((name, definition, action)) => {
                actions.insert(name.clone(), definition);
                known.insert(name, action);
            }
            Err(reason) => left_out.push(LeftOut {
                name: operation.name.clone(),
                reason,
            }),
        }
    }
    let info = |member: &str| document.get("info")?.get(member)?.as_str();
    Ok(Described {
        title: info("title").unwrap_or_default().to_owned(),
        version: info("version").unwrap_or_default().to_owned(),
        found: Found {
            description: info("description").or_else(|| info("title")).map(shortened),
            actions,
            tools: Tools::Http(HttpApi {
                server,
                actions: known,
            }),
            left_out,
        },
    })
}

fn own_server(document: &Value) -> Result<Remote, ImportError> {
    let url = document.pointer("/servers/0/url").and_then(Value::as_str);
    let is_whole = |url: &&str| url.starts_with("http") && !url.contains('{');
    Ok(Remote {
        url: url
            .filter(is_whole)
            .ok_or(ImportError::NoServer)?
            .to_owned(),
        ..Remote::default()
    })
}

/// The names of the operations to take.
fn wanted(operations: &[Operation], only: &[String]) -> Result<BTreeSet<String>, ImportError> {
    if only.is_empty() {
        return Ok(operations.iter().map(|it| it.name.clone()).collect());
    }
    let find = |name: &String| {
        let fits = |it: &&Operation| it.name == *name || it.place().eq_ignore_ascii_case(name);
        let found = operations.iter().find(fits);
        found.map(|it| it.name.clone()).ok_or_else(|| {
            let known = operations
                .iter()
                .take(20)
                .map(|it| format!("`{}`", it.name));
            ImportError::Unknown {
                name: name.clone(),
                known: known.collect::<Vec<_>>().join(", "),
            }
        })
    };
    only.iter().map(find).collect()
}

struct Operation<'a> {
    name: String,
    method: &'static str,
    path: &'a str,
    /// The parameters of the path, and then those of the operation.
    parameters: Vec<&'a Value>,
    members: &'a Map<String, Value>,
}

fn operations(document: &Value) -> Vec<Operation<'_>> {
    let paths = document.get("paths").and_then(Value::as_object);
    let mut found = Vec::new();
    for (path, item) in paths.into_iter().flatten() {
        for method in METHODS {
            let Some(members) = item.get(method).and_then(Value::as_object) else {
                continue;
            };
            let parameters = [item.get("parameters"), members.get("parameters")];
            let parameters = parameters.into_iter().flatten().filter_map(Value::as_array);
            let name = members.get("operationId").and_then(Value::as_str);
            found.push(Operation {
                name: name.map_or_else(|| unnamed(method, path), str::to_owned),
                method,
                path,
                parameters: parameters.flatten().collect(),
                members,
            });
        }
    }
    found
}

/// A name for an operation without an id: `get_orders_id` for `GET /orders/{id}`.
fn unnamed(method: &str, path: &str) -> String {
    let words = path.split(|c: char| !c.is_ascii_alphanumeric());
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    format!("{method}_{}", words.join("_"))
}

impl Operation<'_> {
    fn place(&self) -> String {
        format!("{} {}", self.method, self.path)
    }

    /// The action and how it is carried out, or the reason why it cannot be one.
    fn described(
        &self,
        components: &Components<'_>,
    ) -> Result<(ActionDefinition, HttpAction), String> {
        let mut inputs = Inputs::default();
        let mut takes_key = false;
        for parameter in &self.parameters {
            let parameter = components
                .resolved(parameter)
                .map_err(|it| it.to_string())?;
            let text = |member: &str| parameter.get(member).and_then(Value::as_str);
            let name = text("name").ok_or("a parameter has no name")?;
            let is_required = parameter.get("required") == Some(&Value::Bool(true));
            let place = match text("in") {
                Some("path") => Place::Path,
                Some("query") => Place::Query,
                Some("header") if name.eq_ignore_ascii_case(IDEMPOTENCY_KEY) => {
                    takes_key = true;
                    continue;
                }
                Some("header") if OWN_HEADERS.iter().any(|own| name.eq_ignore_ascii_case(own)) => {
                    continue;
                }
                Some("header") => Place::Header,
                _ if is_required => return Err(format!("it needs the cookie `{name}`")),
                _ => continue,
            };
            let mut schema = match parameter.get("schema").or_else(|| json_of(parameter)) {
                Some(schema) => components
                    .alone(schema)
                    .map_err(|it: NotAlone| it.to_string())?,
                None => json!({}),
            };
            if let (Some(members), Some(about)) = (schema.as_object_mut(), text("description")) {
                members
                    .entry("description")
                    .or_insert_with(|| json!(shortened(about)));
            }
            inputs.add(name, place, schema, is_required);
        }
        if let Some(body) = self.members.get("requestBody") {
            let body = components.resolved(body).map_err(|it| it.to_string())?;
            let is_required = body.get("required") == Some(&Value::Bool(true));
            match json_of(body) {
                Some(schema) => {
                    let schema = components.alone(schema).map_err(|it| it.to_string())?;
                    inputs.members.insert(BODY.to_owned(), schema);
                    inputs.required.extend(is_required.then(|| BODY.to_owned()));
                }
                None if is_required => return Err("its body is not JSON".to_owned()),
                None => {}
            }
        }
        let output = self.output(components).map_err(|it| it.to_string())?;
        let (effect, risk) = judged(self.method);
        // By the definition of the method, the same request twice does what one does.
        let remembers_keys =
            effect != Effect::Read && (takes_key || matches!(self.method, "put" | "delete"));
        let words = ["summary", "description"];
        let description = words.iter().find_map(|it| self.members.get(*it)?.as_str());
        let definition = ActionDefinition {
            mcp: None,
            description: description.map(shortened),
            input: components.with_definitions(json!({
                "type": "object",
                "properties": inputs.members,
                "required": inputs.required,
                "additionalProperties": false,
            })),
            output: components.with_definitions(output),
            effect,
            risk,
            labels: ["http".to_owned()].into(),
            amount: None,
            visible: BTreeMap::new(),
            timeout_ms: None,
            // Another DELETE without a key would be answered as if there were nothing to delete.
            retry: (remembers_keys && takes_key).then(RetryPolicy::default),
            remembers_keys: remembers_keys.then_some(true),
        };
        let action = HttpAction {
            method: self.method.to_ascii_uppercase(),
            path: self.path.to_owned(),
            parameters: inputs.parameters,
            reports_later: false,
        };
        Ok((definition, action))
    }

    /// The schema of an output: the status, and the body as the first successful answer describes it.
    fn output(&self, components: &Components<'_>) -> Result<Value, NotAlone> {
        let responses = self.members.get("responses").and_then(Value::as_object);
        let successful = responses
            .into_iter()
            .flatten()
            .filter(|(status, _)| status.starts_with('2'));
        let mut bodies = Vec::new();
        for (_, response) in successful {
            let response = components.resolved(response)?;
            match json_of(response) {
                Some(schema) => bodies.push(components.alone(schema)?),
                // Without a description, any body may come.
                None => bodies.push(json!({})),
            }
        }
        let body = match bodies.len() {
            0 => json!({}),
            1 => bodies.remove(0),
            _ => json!({ "anyOf": bodies }),
        };
        Ok(json!({
            "type": "object",
            "properties": { "status": { "type": "integer" }, "body": body },
            "required": ["status", "body"],
        }))
    }
}

#[derive(Default)]
struct Inputs {
    members: Map<String, Value>,
    required: BTreeSet<String>,
    parameters: BTreeMap<String, Parameter>,
}

impl Inputs {
    /// Adds a parameter, or replaces the one of the same name and place: an operation's own stands
    /// before that of its path.
    fn add(&mut self, name: &str, place: Place, schema: Value, is_required: bool) {
        let parameter = Parameter {
            place,
            name: name.to_owned(),
        };
        let is_taken = |input: &str| {
            let other = self.parameters.get(input);
            input == BODY || other.is_some_and(|other| *other != parameter)
        };
        let input = if is_taken(name) {
            format!("{name}_{}", format!("{place:?}").to_lowercase())
        } else {
            name.to_owned()
        };
        if is_required || place == Place::Path {
            self.required.insert(input.clone());
        }
        self.members.insert(input.clone(), schema);
        self.parameters.insert(input, parameter);
    }
}

/// The schema of a JSON content.
fn json_of(described: &Value) -> Option<&Value> {
    let content = described.get("content")?.as_object()?;
    let is_json = |kind: &str| kind.contains("json") || kind == "*/*";
    let (_, content) = content.iter().find(|(kind, _)| is_json(kind))?;
    Some(content.get("schema").unwrap_or(&Value::Bool(true)))
}

/// Effect and risk by the method. A person looks through them: many an API reads by `POST`.
fn judged(method: &str) -> (Effect, DeclaredRisk) {
    match method {
        "get" | "head" | "options" => (Effect::Read, DeclaredRisk::Low),
        "delete" => (Effect::Irreversible, DeclaredRisk::High),
        _ => (Effect::External, DeclaredRisk::Medium),
    }
}

#[cfg(test)]
#[path = "import/tests.rs"]
mod tests;
