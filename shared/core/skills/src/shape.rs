//! The fields and items that a JSON Schema describes, across its references and compositions.

use std::collections::{BTreeMap, VecDeque};

use compiler::schema::types;
use serde_json::Value;

/// The maximum depth and number of the values that [`Shape::outline`] returns. Schemas can be recursive.
const DEPTH_MAX: usize = 6;
const OUTLINE_MAX: usize = 10_000;

/// A value of a document, with every schema that describes it.
#[derive(Clone)]
pub struct Shape<'a> {
    root: &'a Value,
    schemas: Vec<&'a Value>,
}

impl<'a> Shape<'a> {
    pub fn of(root: &'a Value) -> Self {
        Self::described_by(root, vec![root])
    }

    /// Adds the schemas that `pending` references or is composed of.
    fn described_by(root: &'a Value, mut pending: Vec<&'a Value>) -> Self {
        let mut schemas: Vec<&Value> = Vec::new();
        while let Some(schema) = pending.pop() {
            if schemas.iter().any(|seen| std::ptr::eq(*seen, schema)) {
                continue;
            }
            schemas.push(schema);
            let reference = schema.get("$ref").and_then(Value::as_str);
            pending.extend(reference.and_then(|it| root.pointer(it.strip_prefix('#')?)));
            for keyword in ["allOf", "anyOf", "oneOf"] {
                let parts = schema.get(keyword).and_then(Value::as_array);
                pending.extend(parts.into_iter().flatten());
            }
        }
        Self { root, schemas }
    }

    /// Returns the values of a keyword in all schemas.
    pub fn keyword(&self, name: &str) -> impl Iterator<Item = &'a Value> {
        self.schemas
            .iter()
            .filter_map(move |schema| schema.get(name))
    }

    pub fn types(&self) -> Vec<&'a str> {
        self.schemas
            .iter()
            .flat_map(|schema| types(schema))
            .collect()
    }

    pub fn fields(&self) -> BTreeMap<&'a str, Self> {
        let mut fields: BTreeMap<&str, Vec<&Value>> = BTreeMap::new();
        for (name, field) in self
            .keyword("properties")
            .filter_map(Value::as_object)
            .flatten()
        {
            fields.entry(name).or_default().push(field);
        }
        let described = |(name, schemas)| (name, Self::described_by(self.root, schemas));
        fields.into_iter().map(described).collect()
    }

    pub fn requires(&self, field: &str) -> bool {
        let mut required = self
            .keyword("required")
            .filter_map(Value::as_array)
            .flatten();
        required.any(|name| name == field)
    }

    /// Returns the items of an array.
    pub fn items(&self) -> Option<Self> {
        let tuples = self
            .keyword("prefixItems")
            .filter_map(Value::as_array)
            .flatten();
        self.nested(self.keyword("items").chain(tuples).collect())
    }

    /// Returns the values of an object whose field names are arbitrary.
    pub fn entries(&self) -> Option<Self> {
        let patterns = self
            .keyword("patternProperties")
            .filter_map(Value::as_object);
        let others = self
            .keyword("additionalProperties")
            .filter(|it| it.is_object());
        self.nested(others.chain(patterns.flat_map(|it| it.values())).collect())
    }

    /// Returns whether an object explicitly accepts fields that it does not list.
    pub fn is_open(&self) -> bool {
        self.entries().is_some() || self.keyword("additionalProperties").any(|it| it == true)
    }

    /// Returns the value inside any arrays, and the number of those arrays.
    pub fn innermost_items(&self) -> (Self, usize) {
        let levels = std::iter::successors(Some(self.clone()), Self::items);
        let innermost = levels.zip(0..DEPTH_MAX).last();
        innermost.unwrap_or_else(|| (self.clone(), 0))
    }

    /// Returns the allowed values, if every alternative lists them.
    pub fn options(&self) -> Option<Vec<&'a Value>> {
        let is_free = |schema: &&Value| {
            schema.get("enum").or(schema.get("const")).is_none()
                && types(schema).iter().any(|it| *it != "null")
        };
        let listed = self.keyword("enum").filter_map(Value::as_array).flatten();
        let options: Vec<_> = listed.chain(self.keyword("const")).collect();
        (!options.is_empty() && !self.schemas.iter().any(is_free)).then_some(options)
    }

    fn nested(&self, schemas: Vec<&'a Value>) -> Option<Self> {
        (!schemas.is_empty()).then(|| Self::described_by(self.root, schemas))
    }

    /// Returns a key that is equal for values with the same schemas.
    pub fn identity(&self) -> Vec<usize> {
        let addresses = self.schemas.iter().map(|it| std::ptr::from_ref(*it).addr());
        let mut addresses: Vec<usize> = addresses.collect();
        addresses.sort_unstable();
        addresses
    }

    /// Returns this value and those nested in it, outermost first. Each has the name of its field or array.
    pub fn outline(self) -> Vec<(&'a str, Self)> {
        let mut found = Vec::new();
        let mut queue = VecDeque::from([("", self, 0)]);
        while let Some((name, shape, depth)) = queue.pop_front() {
            if depth < DEPTH_MAX && found.len() + queue.len() < OUTLINE_MAX {
                let items = shape.items().map(|items| (name, items));
                let nested = shape.fields().into_iter().chain(items);
                queue.extend(nested.map(|(name, shape)| (name, shape, depth + 1)));
            }
            found.push((name, shape));
        }
        found
    }
}
