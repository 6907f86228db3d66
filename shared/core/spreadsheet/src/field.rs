//! The fields of an item, from its JSON Schema. Nested objects are flattened, so that each field is one cell.

use compiler::schema::types;
use contracts::{operations::batch::AmountUnit, pointer};
use serde_json::{Map, Value};

use crate::name;

/// Deeper objects, such as those of a recursive schema, are entered as JSON.
const DEPTH_MAX: usize = 4;

/// Further optional fields are omitted.
const FIELDS_MAX: usize = 500;

/// The number of references and alternatives that are followed for one field.
const INDIRECTIONS_MAX: usize = 32;

#[derive(Debug, Clone)]
pub struct Field {
    /// The location in an item.
    pub pointer: String,
    /// The path with dots, such as `payee.account`.
    pub name: String,
    pub title: Option<String>,
    pub is_required: bool,
    pub kind: Kind,
    /// The allowed values, if the schema lists them.
    pub choices: Vec<Value>,
    /// The value of a required field whose cell is empty.
    pub fallback: Option<Value>,
    pub pattern: Option<String>,
    /// The unit in which the field expects money, if it is an amount.
    pub unit: Option<AmountUnit>,
    /// The keys under which a column matches, best first.
    keys: Vec<String>,
    stems: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind {
    Text,
    Integer,
    Number,
    Boolean,
    Date,
    DateTime,
    List(Box<Kind>),
    Json,
}

/// A column's name, prepared for comparison with many fields.
pub struct Heading {
    key: String,
    stem: String,
    /// The key without a remark in parentheses, as in `Due (dd/mm/yyyy)`.
    bare: String,
}

impl Heading {
    pub fn of(text: &str) -> Self {
        Self {
            key: name::key(text),
            stem: name::stem(text),
            bare: name::key(text.split(['(', '[']).next().unwrap_or_default()),
        }
    }
}

impl Field {
    /// Returns how closely a column's name matches. Lower is closer.
    pub fn distance(&self, heading: &Heading) -> Option<usize> {
        const LOOSE: usize = 2 * DEPTH_MAX;
        if heading.key.is_empty() {
            return None;
        }
        if let Some(position) = self.keys.iter().position(|it| *it == heading.key) {
            return Some(position);
        }
        // A remark on an amount may change its meaning, as in `Amount (thousands)`.
        let is_similar = self.stems.contains(&heading.stem)
            || (self.unit.is_none() && self.keys.contains(&heading.bare));
        is_similar.then_some(LOOSE)
    }

    /// Lets a column match under a generic name, such as `Amount` for the field `value`.
    pub fn also_match(&mut self, stem: &str) {
        self.stems.push(stem.to_owned());
    }

    pub fn has_stem(&self, stem: &str) -> bool {
        self.stems.iter().any(|it| it == stem)
    }

    pub fn is_numeric(&self) -> bool {
        self.unit.is_some() || matches!(self.kind, Kind::Integer | Kind::Number)
    }
}

/// Returns the fields of `schema`, which is part of `root`. An item that is not an object has one field, named `whole`.
pub fn list(root: &Value, schema: &Value, whole: &str) -> Vec<Field> {
    let mut walk = Walk {
        root,
        whole,
        fields: Vec::new(),
        visited: 0,
    };
    walk.visit(schema, &[], true);
    walk.fields
}

/// Merges references, `allOf` and the alternative that is not `null` into one schema.
pub fn flattened(root: &Value, schema: &Value) -> Value {
    let mut merged = Map::new();
    let mut pending = vec![schema];
    for _ in 0..INDIRECTIONS_MAX {
        let Some(part) = pending.pop() else {
            break;
        };
        for (keyword, value) in part.as_object().into_iter().flatten() {
            match (keyword.as_str(), value, merged.get_mut(keyword)) {
                ("$ref", Value::String(target), _) => {
                    pending.extend(target.strip_prefix('#').and_then(|it| root.pointer(it)));
                }
                ("allOf", Value::Array(parts), _) => pending.extend(parts),
                ("anyOf" | "oneOf", Value::Array(alternatives), _) => {
                    pending.extend(
                        alternatives
                            .iter()
                            .find(|it| types(it) != ["null"])
                            .filter(|it| it.get("const").is_none()),
                    );
                    if alternatives.iter().any(|it| types(it) == ["null"]) {
                        merged.insert("nullable".to_owned(), true.into());
                    }
                }
                ("properties", Value::Object(more), Some(Value::Object(known))) => {
                    known.extend(more.clone());
                }
                ("required", Value::Array(more), Some(Value::Array(known))) => {
                    known.extend(more.clone());
                }
                ("$defs" | "definitions", _, _) | (_, _, Some(_)) => {}
                (_, _, None) => {
                    merged.insert(keyword.clone(), value.clone());
                }
            }
        }
    }
    Value::Object(merged)
}

struct Walk<'a> {
    root: &'a Value,
    whole: &'a str,
    fields: Vec<Field>,
    visited: usize,
}

impl Walk<'_> {
    fn visit(&mut self, schema: &Value, path: &[&str], is_required: bool) {
        self.visited += 1;
        let limit = if is_required {
            2 * FIELDS_MAX
        } else {
            FIELDS_MAX
        };
        if self.visited > limit {
            return;
        }
        let schema = flattened(self.root, schema);
        let properties = schema.get("properties").and_then(Value::as_object);
        match properties.filter(|it| !it.is_empty()) {
            Some(properties) if path.len() < DEPTH_MAX => {
                let required = schema.get("required").and_then(Value::as_array);
                for (name, property) in properties {
                    let is_listed = required.is_some_and(|all| all.iter().any(|it| it == name));
                    let path = [path, &[name.as_str()]].concat();
                    self.visit(property, &path, is_required && is_listed);
                }
            }
            Some(_) | None => self.fields.push(self.field(&schema, path, is_required)),
        }
    }

    fn field(&self, schema: &Value, path: &[&str], is_required: bool) -> Field {
        let text = |keyword: &str| schema.get(keyword).and_then(Value::as_str);
        let named = if path.is_empty() { &[self.whole] } else { path };
        let leaf = named.last().copied().unwrap_or_default();
        let title = text("title");
        let suffixes = (0..named.len()).filter_map(|start| named.get(start..));
        let spellings: Vec<String> = suffixes
            .map(|it| it.join(" "))
            .chain(title.map(str::to_owned))
            .collect();
        let stems = spellings.iter().map(|it| name::stem(it));
        let choices = match schema.get("const") {
            Some(only) => vec![only.clone()],
            None => (schema.get("enum").and_then(Value::as_array).cloned()).unwrap_or_default(),
        };
        let is_nullable = types(schema).contains(&"null") || schema.get("nullable").is_some();
        let fallback = match (schema.get("default"), choices.as_slice()) {
            (Some(value), _) | (None, [value]) => Some(value.clone()),
            (None, _) => is_nullable.then_some(Value::Null),
        };
        let kind = self.kind(schema, &choices, true);
        let unit = apparent_unit(&kind, leaf, text("description").unwrap_or_default());
        Field {
            pointer: path
                .iter()
                .fold(String::new(), |parent, it| pointer::join(&parent, it)),
            name: named.join("."),
            title: title.map(str::to_owned),
            is_required,
            kind,
            fallback: if is_required { fallback } else { None },
            choices,
            pattern: text("pattern").map(str::to_owned),
            unit,
            keys: spellings.iter().map(|it| name::key(it)).collect(),
            stems: stems.filter(|it| !it.is_empty()).collect(),
        }
    }

    fn kind(&self, schema: &Value, choices: &[Value], is_whole_cell: bool) -> Kind {
        let mut types = types(schema);
        if types.is_empty() {
            types.extend(choices.first().map(compiler::schema::type_of));
        }
        let format = schema.get("format").and_then(Value::as_str);
        let preferred = ["string", "number", "integer", "boolean", "array", "object"];
        match (preferred.into_iter().find(|it| types.contains(it)), format) {
            (Some("string") | None, Some("date")) => Kind::Date,
            (Some("string") | None, Some("date-time")) => Kind::DateTime,
            (Some("string") | None, _) => Kind::Text,
            (Some("number"), _) => Kind::Number,
            (Some("integer"), _) => Kind::Integer,
            (Some("boolean"), _) => Kind::Boolean,
            (Some("array"), _) if is_whole_cell => {
                let items = flattened(self.root, schema.get("items").unwrap_or(&Value::Null));
                let item = self.kind(&items, &[], false);
                if item == Kind::Json {
                    Kind::Json
                } else {
                    Kind::List(Box::new(item))
                }
            }
            (Some(_), _) => Kind::Json,
        }
    }
}

/// Returns the unit that a field's name or description states. An action's declared amount takes precedence.
fn apparent_unit(kind: &Kind, leaf: &str, description: &str) -> Option<AmountUnit> {
    let is_amount = name::stem(leaf) == name::AMOUNT;
    let is_described_as_minor =
        name::mentions_minor_unit(description) || description.contains("smallest");
    let is_minor = name::mentions_minor_unit(leaf) || (is_amount && is_described_as_minor);
    if is_minor && matches!(kind, Kind::Integer | Kind::Number) {
        Some(AmountUnit::Minor)
    } else if is_amount && *kind == Kind::Number {
        Some(AmountUnit::Major)
    } else {
        None
    }
}
