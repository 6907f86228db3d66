//! Resolves a schema's references, in all forms that common generators produce. Every reference must point within
//! the same schema.

use std::{borrow::Cow, collections::HashMap, ptr::from_ref};

use contracts::truncate;
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};
use serde_json::Value;

/// Keywords whose values are data, even if they look like schemas.
const DATA_KEYWORDS: [&str; 4] = ["const", "default", "enum", "examples"];

/// Maximum depth to which schemas are traversed.
const DEPTH_MAX: usize = 512;

/// Characters that must be percent-encoded in a reference, although generators often leave them unencoded.
const ENCODED: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'<')
    .add(b'>')
    .add(b'[')
    .add(b']')
    .add(b'\\')
    .add(b'^')
    .add(b'`')
    .add(b'{')
    .add(b'|')
    .add(b'}');

/// An index of a schema's named subschemas, and of the schema resource that each subschema belongs to.
pub(super) struct References<'s> {
    /// Subschemas by `$id`.
    resources: HashMap<&'s str, &'s Value>,
    /// Subschemas by enclosing resource and `$anchor`.
    anchors: HashMap<(*const Value, &'s str), &'s Value>,
    /// For each subschema, the nearest enclosing schema with an `$id`.
    enclosing: HashMap<*const Value, &'s Value>,
}

impl<'s> References<'s> {
    pub fn of(root: &'s Value) -> Result<Self, String> {
        let mut references = Self {
            resources: HashMap::new(),
            anchors: HashMap::new(),
            enclosing: HashMap::new(),
        };
        references.index_subschemas(root, root, 0)?;
        Ok(references)
    }

    fn index_subschemas(
        &mut self,
        part: &'s Value,
        resource: &'s Value,
        depth: usize,
    ) -> Result<(), String> {
        if depth > DEPTH_MAX {
            return Err(format!(
                "the schema is nested more than {DEPTH_MAX} levels deep"
            ));
        }
        match part {
            Value::Array(parts) => {
                for part in parts {
                    self.index_subschemas(part, resource, depth + 1)?;
                }
            }
            Value::Object(fields) => {
                let text = |name: &str| fields.get(name).and_then(Value::as_str);
                let mut resource = resource;
                if let Some(id) = text("$id") {
                    match id.strip_prefix('#') {
                        // Draft 7 writes anchors in this form.
                        Some(anchor) if !anchor.is_empty() => {
                            self.anchor(resource, anchor, part)?;
                        }
                        Some(_) | None => {
                            resource = part;
                            let id = id.trim_end_matches('#');
                            let other = self.resources.insert(id, part);
                            check_unique(id, other, part)?;
                        }
                    }
                }
                if let Some(anchor) = text("$anchor") {
                    self.anchor(resource, anchor, part)?;
                }
                self.enclosing.insert(from_ref(part), resource);
                for (name, part) in fields {
                    if !DATA_KEYWORDS.contains(&name.as_str()) {
                        self.index_subschemas(part, resource, depth + 1)?;
                    }
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
        Ok(())
    }

    fn anchor(
        &mut self,
        resource: &'s Value,
        name: &'s str,
        part: &'s Value,
    ) -> Result<(), String> {
        let other = self.anchors.insert((from_ref(resource), name), part);
        check_unique(name, other, part)
    }

    /// Resolves a reference that appears in `from`.
    pub fn resolve(&self, from: &Value, reference: &str) -> Option<&'s Value> {
        let (id, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let resource = if id.is_empty() {
            self.enclosing.get(&from_ref(from)).copied()?
        } else {
            self.resources.get(id).copied()?
        };
        let fragment = percent_decode_str(fragment).decode_utf8().ok()?;
        if fragment.is_empty() {
            Some(resource)
        } else if fragment.starts_with('/') {
            resource.pointer(&fragment)
        } else {
            let anchor = (from_ref(resource), fragment.as_ref());
            self.anchors.get(&anchor).copied()
        }
    }
}

/// Rejects two different subschemas with the same name, which would make references ambiguous.
fn check_unique(name: &str, other: Option<&Value>, part: &Value) -> Result<(), String> {
    if other.is_none_or(|other| other == part) {
        return Ok(());
    }
    let name = truncate::chars(name, 100);
    Err(format!("two different subschemas are named `{name}`"))
}

/// Returns the schema with its references percent-encoded. Generators embed type names verbatim, as in
/// `#/definitions/List<Item>`.
pub(super) fn with_encoded_references(schema: &Value) -> Cow<'_, Value> {
    if !has_unencoded_references(schema) {
        return Cow::Borrowed(schema);
    }
    let mut schema = schema.clone();
    encode_references(&mut schema);
    Cow::Owned(schema)
}

fn needs_encoding(reference: &str) -> bool {
    Cow::<str>::from(utf8_percent_encode(reference, ENCODED)) != reference
}

fn has_unencoded_references(schema: &Value) -> bool {
    match schema {
        Value::Array(parts) => parts.iter().any(has_unencoded_references),
        Value::Object(fields) => fields.iter().any(|(name, part)| {
            let is_unencoded = name == "$ref" && part.as_str().is_some_and(needs_encoding);
            is_unencoded
                || !DATA_KEYWORDS.contains(&name.as_str()) && has_unencoded_references(part)
        }),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

fn encode_references(schema: &mut Value) {
    match schema {
        Value::Array(parts) => parts.iter_mut().for_each(encode_references),
        Value::Object(fields) => {
            for (name, part) in fields.iter_mut() {
                if name == "$ref"
                    && let Value::String(reference) = part
                {
                    *reference = utf8_percent_encode(reference, ENCODED).to_string();
                } else if !DATA_KEYWORDS.contains(&name.as_str()) {
                    encode_references(part);
                }
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
