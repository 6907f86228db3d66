//! Statically bounds the cost of validating an instance against a schema. Publishers write the schemas, and every
//! service that handles a skill validates against them.
//!
//! The cost is the number of times that subschemas can be applied to one location in an instance, after following
//! references. For example, if each of 50 definitions references the next one twice, a small schema is applied 2⁵⁰
//! times.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use contracts::truncate;
use serde_json::{Map, Value};

use super::{SchemaDialect, references::References};

/// Maximum number of subschema applications to one location in an instance.
const APPLICATIONS_MAX: u64 = 10_000;

/// Maximum length of a chain of nested or referenced subschemas that apply to the same location. The validator
/// recurses once for each.
const NESTED_MAX: usize = 100;

/// Maximum depth of an instance.
const DEPTH_MAX: usize = 128;

/// Maximum number of subschemas to visit, counted once for every location that they may apply to. The largest real
/// schemas have tens of thousands.
const VISITS_MAX: usize = 1_000_000;

/// Returns the number of patterns in a schema, or an error if validation could be too expensive.
pub(super) fn count_patterns(schema: &Value, dialect: SchemaDialect) -> Result<usize, String> {
    let references = match dialect {
        SchemaDialect::Strict => None,
        SchemaDialect::Extended => Some(References::of(schema)?),
    };
    let mut parts = SchemaGraph {
        root: schema,
        references,
        all: Vec::new(),
        indexes: HashMap::new(),
        patterns: 0,
        pending: Vec::new(),
    };
    let root = parts.add(schema, 0)?;
    parts.descend()?;
    parts.check_applications(root)?;
    Ok(parts.patterns)
}

/// The subschemas of a schema, in topological order: each subschema comes after those in its `in_place` list.
struct SchemaGraph<'s> {
    root: &'s Value,
    /// `None` if only references that are pointers from the root are followed.
    references: Option<References<'s>>,
    all: Vec<Subschema<'s>>,
    /// Indexes into `all`, keyed by the subschema's memory address. `None` marks a subschema that is still being
    /// added, so that reference cycles are detected.
    indexes: HashMap<*const Value, Option<usize>>,
    patterns: usize,
    /// Subschemas whose children have not been visited yet.
    pending: Vec<(usize, &'s Map<String, Value>)>,
}

/// The children of one subschema, as indexes into `SchemaGraph::all`.
#[derive(Default)]
struct Subschema<'s> {
    /// Subschemas that apply to the same value as this one, such as those in `$ref` and `allOf`.
    in_place: Vec<usize>,
    /// Subschemas for the fields of an object: `fields` by name, `other_fields` for the remaining fields,
    /// `all_fields` for every field's value, and `field_names` for every field's name.
    fields: BTreeMap<&'s str, usize>,
    other_fields: Vec<usize>,
    all_fields: Vec<usize>,
    field_names: Vec<usize>,
    /// Subschemas for the items of a list: `items` by position, `other_items` for the remaining items, and
    /// `all_items` for every item.
    items: Vec<usize>,
    other_items: Vec<usize>,
    all_items: Vec<usize>,
}

/// The number of times that each subschema is applied to one location.
type ApplicationCounts = BTreeMap<usize, u64>;

impl<'s> SchemaGraph<'s> {
    /// Adds a subschema and returns its index. The subschemas that apply to the same value, such as those in `$ref`
    /// and `allOf`, are added first.
    fn add(&mut self, schema: &'s Value, nested: usize) -> Result<usize, String> {
        let key = std::ptr::from_ref(schema);
        match self.indexes.get(&key) {
            Some(Some(subschema)) => return Ok(*subschema),
            Some(None) => return Err("the schema has an infinite reference cycle".to_owned()),
            None => {}
        }
        if nested > NESTED_MAX {
            return Err(format!(
                "the schema has a chain of more than {NESTED_MAX} nested or referenced subschemas"
            ));
        }
        self.indexes.insert(key, None);
        let mut beside = Vec::new();
        if let Value::Object(keywords_map) = schema {
            let is_strict = self.references.is_none();
            if is_strict && !std::ptr::eq(schema, self.root) && keywords_map.contains_key("$id") {
                return Err("`$id` is only allowed at the root of the schema".to_owned());
            }
            for keyword in ["$dynamicRef", "$recursiveRef"] {
                if keywords_map.contains_key(keyword) {
                    return Err(format!("`{keyword}` is not supported: use `$ref`"));
                }
            }
            if let Some(Value::String(reference)) = keywords_map.get("$ref") {
                beside.push(self.add(self.resolve_reference(schema, reference)?, nested + 1)?);
            }
            for keyword in ["allOf", "anyOf", "oneOf"] {
                for subschema in array_subschemas(keywords_map, keyword) {
                    beside.push(self.add(subschema, nested + 1)?);
                }
            }
            for subschema in ["not", "if", "then", "else"]
                .iter()
                .filter_map(|keyword| keywords_map.get(*keyword))
            {
                beside.push(self.add(subschema, nested + 1)?);
            }
            for keyword in ["dependentSchemas", "dependencies"] {
                for (_, subschema) in named_subschemas(keywords_map, keyword) {
                    beside.push(self.add(subschema, nested + 1)?);
                }
            }
            self.patterns += usize::from(keywords_map.contains_key("pattern"));
            self.patterns += named_subschemas(keywords_map, "patternProperties").count();
        }
        let index = self.all.len();
        self.all.push(Subschema {
            in_place: beside,
            ..Subschema::default()
        });
        self.indexes.insert(key, Some(index));
        if let Value::Object(keywords_map) = schema {
            self.pending.push((index, keywords_map));
        }
        Ok(index)
    }

    fn resolve_reference(&self, from: &Value, reference: &str) -> Result<&'s Value, String> {
        let found = match &self.references {
            Some(references) => references.resolve(from, reference),
            None => reference
                .strip_prefix('#')
                .filter(|pointer| !pointer.contains('%'))
                .and_then(|pointer| self.root.pointer(pointer)),
        };
        found.ok_or_else(|| {
            let reference = truncate::chars(reference, 100);
            format!("cannot resolve the reference `{reference}`: use `#/` followed by a path within this schema")
        })
    }

    /// Adds all descendants of the subschemas added so far.
    fn descend(&mut self) -> Result<(), String> {
        while let Some((index, keywords_map)) = self.pending.pop() {
            let mut below = Subschema::default();
            for (name, subschema) in named_subschemas(keywords_map, "properties") {
                below.fields.insert(name, self.add(subschema, 0)?);
            }
            for (_, subschema) in named_subschemas(keywords_map, "patternProperties") {
                below.all_fields.push(self.add(subschema, 0)?);
            }
            for keyword in ["prefixItems", "items"] {
                for subschema in array_subschemas(keywords_map, keyword) {
                    below.items.push(self.add(subschema, 0)?);
                }
            }
            let others = ["additionalProperties", "unevaluatedProperties"];
            let rest = ["items", "additionalItems", "unevaluatedItems"];
            for (keywords, parts) in [
                (others.as_slice(), &mut below.other_fields),
                (&["propertyNames"], &mut below.field_names),
                (&rest, &mut below.other_items),
                (&["contains"], &mut below.all_items),
            ] {
                let found = keywords
                    .iter()
                    .filter_map(|keyword| keywords_map.get(*keyword));
                for subschema in found.filter(|subschema| !subschema.is_array()) {
                    parts.push(self.add(subschema, 0)?);
                }
            }
            if let Some(subschema) = self.all.get_mut(index) {
                below.in_place = std::mem::take(&mut subschema.in_place);
                *subschema = below;
            }
        }
        Ok(())
    }

    /// Checks the number of subschema applications at every possible location, level by level.
    fn check_applications(&self, root: usize) -> Result<(), String> {
        let mut locations = vec![ApplicationCounts::from([(root, 1)])];
        let mut seen = BTreeSet::new();
        let mut visits = 0;
        for _ in 0..DEPTH_MAX {
            let mut deeper = Vec::new();
            for key in locations {
                if !seen.insert(key.clone()) {
                    continue;
                }
                let all = self.with_in_place(key);
                visits += all.len();
                if all
                    .values()
                    .fold(0, |sum: u64, times| sum.saturating_add(*times))
                    > APPLICATIONS_MAX
                    || visits > VISITS_MAX
                {
                    return Err(format!(
                        "after following references, more than {APPLICATIONS_MAX} subschemas may apply to a \
                         single value: define each recursive field in only one subschema"
                    ));
                }
                deeper.extend(self.child_applications(&all));
            }
            locations = deeper;
        }
        Ok(())
    }

    /// Extends the counts with all `in_place` subschemas, transitively. A subschema has a lower index than those
    /// that contain or reference it, so one pass in descending order is enough.
    fn with_in_place(&self, mut pending: ApplicationCounts) -> ApplicationCounts {
        let mut all = ApplicationCounts::new();
        while let Some((index, times)) = pending.pop_last() {
            for subschema in self
                .all
                .get(index)
                .into_iter()
                .flat_map(|subschema| &subschema.in_place)
            {
                let known = pending.entry(*subschema).or_default();
                *known = known.saturating_add(times);
            }
            all.insert(index, times);
        }
        all
    }

    /// Returns the subschemas that apply to each location one level deeper.
    fn child_applications(&self, applied: &ApplicationCounts) -> Vec<ApplicationCounts> {
        let parts = || {
            let parts = applied.iter();
            parts.filter_map(|(index, times)| Some((self.all.get(*index)?, *times)))
        };
        let names: BTreeSet<Option<&str>> = parts()
            .flat_map(|(subschema, _)| subschema.fields.keys().copied().map(Some))
            .chain([None])
            .collect();
        let items = parts()
            .map(|(subschema, _)| subschema.items.len())
            .max()
            .unwrap_or(0);
        let of_fields = names.into_iter().map(|name| {
            sum_counts(parts().flat_map(move |(subschema, times)| {
                let own = name.and_then(|name| subschema.fields.get(name));
                let others = subschema.other_fields.iter().filter(move |_| own.is_none());
                own.into_iter()
                    .chain(others)
                    .chain(&subschema.all_fields)
                    .map(move |it| (*it, times))
            }))
        });
        let of_items = (0..=items).map(|key| {
            sum_counts(parts().flat_map(move |(subschema, times)| {
                let own = subschema.items.get(key);
                let rest = subschema.other_items.iter().filter(move |_| own.is_none());
                own.into_iter()
                    .chain(rest)
                    .chain(&subschema.all_items)
                    .map(move |it| (*it, times))
            }))
        });
        let of_names = sum_counts(parts().flat_map(|(subschema, times)| {
            subschema.field_names.iter().map(move |it| (*it, times))
        }));
        let all = of_fields.chain(of_items).chain([of_names]);
        all.filter(|key| !key.is_empty()).collect()
    }
}

fn sum_counts(parts: impl Iterator<Item = (usize, u64)>) -> ApplicationCounts {
    let mut all = ApplicationCounts::new();
    for (subschema, times) in parts {
        let known = all.entry(subschema).or_default();
        *known = known.saturating_add(times);
    }
    all
}

fn array_subschemas<'s>(
    keywords_map: &'s Map<String, Value>,
    keyword: &str,
) -> impl Iterator<Item = &'s Value> {
    let parts = keywords_map.get(keyword).and_then(Value::as_array);
    parts.into_iter().flatten()
}

fn named_subschemas<'s>(
    keywords_map: &'s Map<String, Value>,
    keyword: &str,
) -> impl Iterator<Item = (&'s String, &'s Value)> {
    let parts = keywords_map.get(keyword).and_then(Value::as_object);
    parts.into_iter().flatten()
}
