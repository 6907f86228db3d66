//! Lists the operations of a document and assigns their action names.

use std::collections::HashSet;

use contracts::{canonical::Digest, ids::ActionName, truncate};

use super::document::Node;
use crate::proposal::{SkippedTool, action_name};

const METHODS: [&str; 8] = [
    "get", "put", "post", "delete", "options", "head", "patch", "trace",
];

/// The length of the prefix kept from a long name. With the digest suffix, the name has 64 characters.
const PREFIX_CHARS: usize = 55;
const DIGEST_CHARS: usize = 8;

/// Actions may have longer names, but existing policies refer to the shortened ones.
const NAME_CHARS_MAX: usize = 64;

pub struct Operation<'a> {
    /// The `operationId`, or a name derived from the method and path.
    pub id: String,
    pub method: &'static str,
    pub path: &'a str,
    pub root: Node<'a>,
    pub item: Node<'a>,
    pub node: Node<'a>,
}

/// Returns the operations in document order, and the entries that cannot be read.
pub fn list(root: Node<'_>) -> (Vec<Operation<'_>>, Vec<SkippedTool>) {
    let mut operations = Vec::new();
    let mut skipped = Vec::new();
    let mut skip = |name: String, reason: String| skipped.push(SkippedTool { name, reason });
    for (name, _) in root.entries("webhooks") {
        let reason = "it is a webhook, which the API sends rather than receives";
        skip(name.to_owned(), reason.to_owned());
    }
    for section in ["paths", "x-ms-paths"] {
        let paths = match root.get(section).map(Node::resolved) {
            Some(Ok(paths)) => paths,
            Some(Err(reason)) => {
                skip(section.to_owned(), reason);
                continue;
            }
            None => continue,
        };
        for (path, own) in paths.fields().filter(|(path, _)| !path.starts_with("x-")) {
            let item = own.resolved().unwrap_or_else(|reason| {
                skip(path.to_owned(), reason);
                own
            });
            for method in METHODS {
                match own.get(method).or(item.get(method)).map(Node::resolved) {
                    Some(Ok(node)) => operations.push(Operation {
                        id: match node.text("operationId").filter(|id| !id.is_empty()) {
                            Some(id) => id.to_owned(),
                            None => derived_id(method, path),
                        },
                        method,
                        path,
                        root,
                        item,
                        node,
                    }),
                    Some(Err(reason)) => skip(route(method, path), reason),
                    None => {}
                }
            }
        }
    }
    (operations, skipped)
}

/// Assigns each operation a unique action name. A name that is too long or already taken gets a digest of the
/// method and path as a suffix, so it is stable across imports.
pub fn assign_names(operations: &[Operation<'_>]) -> Vec<Option<ActionName>> {
    let mut taken = HashSet::new();
    let name = |operation: &Operation<'_>| {
        let plain = action_name(&operation.id).filter(|name| name.as_str().len() <= NAME_CHARS_MAX);
        let plain = plain.filter(|name| taken.insert(name.clone()));
        plain.or_else(|| {
            let start = truncate::chars(&operation.id, PREFIX_CHARS);
            let digest = Digest::of(operation.route().as_bytes()).to_string();
            let name = action_name(&format!("{start}_{}", digest.get(..DIGEST_CHARS)?));
            name.filter(|name| taken.insert(name.clone()))
        })
    };
    operations.iter().map(name).collect()
}

impl<'a> Operation<'a> {
    /// Returns the method and path: `GET /orders`.
    pub fn route(&self) -> String {
        route(self.method, self.path)
    }

    /// Returns the route with the values that its parameters accept: `GET
    /// /commits/{id:integer}.{format=diff,patch}`.
    pub fn typed_route(&self) -> String {
        let parameters = self.parameters().unwrap_or_default().into_iter();
        let in_path = parameters.filter(|it| it.text("in") == Some("path"));
        in_path.fold(self.route(), |route, parameter| {
            let name = parameter.text("name").unwrap_or_default();
            let schema = parameter.get("schema").and_then(|it| it.resolved().ok());
            let schema = schema.unwrap_or(parameter);
            let is_plain = |value: &&str| {
                value
                    .chars()
                    .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
            };
            let values = schema
                .items("enum")
                .map(|it| it.value.as_str().filter(is_plain));
            let values = values
                .collect::<Option<Vec<_>>>()
                .filter(|it| !it.is_empty());
            let constraint = match (values, schema.text("type")) {
                (Some(values), _) => format!("={}", values.join(",")),
                (None, Some("integer")) => ":integer".to_owned(),
                (None, _) => String::new(),
            };
            route.replace(&format!("{{{name}}}"), &format!("{{{name}{constraint}}}"))
        })
    }

    pub fn is_swagger(&self) -> bool {
        self.root.get("openapi").is_none()
    }

    /// Returns the parameters of the path and the operation. Operation parameters override path-level ones with the
    /// same name.
    pub fn parameters(&self) -> Result<Vec<Node<'a>>, String> {
        let mut all: Vec<Node<'a>> = Vec::new();
        self.item.section("parameters")?;
        self.node.section("parameters")?;
        let shared = self.item.items("parameters");
        for parameter in shared.chain(self.node.items("parameters")) {
            let parameter = parameter.resolved()?;
            let key = |it: Node<'a>| (it.text("name"), it.text("in"));
            all.retain(|other| key(*other) != key(parameter));
            all.push(parameter);
        }
        Ok(all)
    }

    /// Returns the `consumes` or `produces` list of Swagger 2.0.
    pub fn media_types(&self, field: &str) -> Vec<&'a str> {
        let owner = self.node.get(field).map_or(self.root, |_| self.node);
        let listed = owner.items(field);
        listed.filter_map(|it| it.value.as_str()).collect()
    }
}

fn route(method: &str, path: &str) -> String {
    format!("{} {path}", method.to_ascii_uppercase())
}

/// Derives a name for an operation without an ID: `get_orders_id` for `GET /orders/{id}`.
fn derived_id(method: &str, path: &str) -> String {
    let words = path.split(|c: char| !c.is_ascii_alphanumeric());
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    format!("{method}_{}", words.join("_"))
}
