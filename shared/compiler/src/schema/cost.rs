//! Statically bounds the cost of validating an instance against a schema. Publishers write the schemas, and every
//! service that handles a skill validates against them.
//!
//! The cost is the number of times that subschemas can be applied to one location in an instance, after following
//! references. For example, if each of 50 definitions references the next one twice, a small schema is applied 2⁵⁰
//! times.

use std::collections::{BTreeMap, BTreeSet, HashMap};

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
pub(super) fn count_patterns(schema: &Value, spelling: SchemaDialect) -> Result<usize, String> {
    let references = match spelling {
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

/// The subschemas of a schema. Each comes after the subschemas that it applies to the same location.
struct SchemaGraph<'s> {
    root: &'s Value,
    /// `None` if only references that are pointers from the root are followed.
    references: Option<References<'s>>,
    all: Vec<Subschema<'s>>,
    /// Subschema indexes, keyed by memory address. `None` marks a subschema whose same-location subschemas are
    /// still being added.
    indexes: HashMap<*const Value, Option<usize>>,
    patterns: usize,
    /// Subschemas whose children have not been visited yet.
    pending: Vec<(usize, &'s Map<String, Value>)>,
}

/// The indexes of the subschemas that apply at or below the location of one subschema.
#[derive(Default)]
struct Subschema<'s> {
    /// Subschemas that apply to the same location.
    in_place: Vec<usize>,
    /// Subschemas for the fields of an object: `members` for named fields, `others` for the remaining fields, and
    /// `any` and `names` for all fields.
    fields: BTreeMap<&'s str, usize>,
    other_fields: Vec<usize>,
    all_fields: Vec<usize>,
    field_names: Vec<usize>,
    /// Subschemas for the items of a list: `items` by position, `rest` for the remaining items, and `each` for all
    /// items.
    items: Vec<usize>,
    other_items: Vec<usize>,
    all_items: Vec<usize>,
}

/// The number of times that each subschema is applied to one location.
type ApplicationCounts = BTreeMap<usize, u64>;

impl<'s> SchemaGraph<'s> {
    /// Adds a subschema after its same-location subschemas, and returns its index.
    fn add(&mut self, schema: &'s Value, nested: usize) -> Result<usize, String> {
        let place = std::ptr::from_ref(schema);
        match self.indexes.get(&place) {
            Some(Some(part)) => return Ok(*part),
            Some(None) => return Err("the schema has an infinite reference cycle".to_owned()),
            None => {}
        }
        if nested > NESTED_MAX {
            return Err(format!(
                "the schema has a chain of more than {NESTED_MAX} nested or referenced subschemas"
            ));
        }
        self.indexes.insert(place, None);
        let mut beside = Vec::new();
        if let Value::Object(members) = schema {
            let is_strict = self.references.is_none();
            if is_strict && !std::ptr::eq(schema, self.root) && members.contains_key("$id") {
                return Err("`$id` is only allowed at the root of the schema".to_owned());
            }
            for keyword in ["$dynamicRef", "$recursiveRef"] {
                if members.contains_key(keyword) {
                    return Err(format!("`{keyword}` is not supported: use `$ref`"));
                }
            }
            if let Some(Value::String(reference)) = members.get("$ref") {
                beside.push(self.add(self.resolve_reference(schema, reference)?, nested + 1)?);
            }
            for keyword in ["allOf", "anyOf", "oneOf"] {
                for part in array_subschemas(members, keyword) {
                    beside.push(self.add(part, nested + 1)?);
                }
            }
            for part in ["not", "if", "then", "else"]
                .iter()
                .filter_map(|keyword| members.get(*keyword))
            {
                beside.push(self.add(part, nested + 1)?);
            }
            for keyword in ["dependentSchemas", "dependencies"] {
                for (_, part) in named_subschemas(members, keyword) {
                    beside.push(self.add(part, nested + 1)?);
                }
            }
            self.patterns += usize::from(members.contains_key("pattern"));
            self.patterns += named_subschemas(members, "patternProperties").count();
        }
        let number = self.all.len();
        self.all.push(Subschema {
            in_place: beside,
            ..Subschema::default()
        });
        self.indexes.insert(place, Some(number));
        if let Value::Object(members) = schema {
            self.pending.push((number, members));
        }
        Ok(number)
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
            let reference: String = reference.chars().take(100).collect();
            format!("cannot resolve the reference `{reference}`: use `#/` followed by a path within this schema")
        })
    }

    /// Adds all descendants of the subschemas added so far.
    fn descend(&mut self) -> Result<(), String> {
        while let Some((number, members)) = self.pending.pop() {
            let mut below = Subschema::default();
            for (name, part) in named_subschemas(members, "properties") {
                below.fields.insert(name, self.add(part, 0)?);
            }
            for (_, part) in named_subschemas(members, "patternProperties") {
                below.all_fields.push(self.add(part, 0)?);
            }
            for keyword in ["prefixItems", "items"] {
                for part in array_subschemas(members, keyword) {
                    below.items.push(self.add(part, 0)?);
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
                let found = keywords.iter().filter_map(|keyword| members.get(*keyword));
                for part in found.filter(|part| !part.is_array()) {
                    parts.push(self.add(part, 0)?);
                }
            }
            if let Some(part) = self.all.get_mut(number) {
                below.in_place = std::mem::take(&mut part.in_place);
                *part = below;
            }
        }
        Ok(())
    }

    /// Checks the number of subschema applications at every possible location, level by level.
    fn check_applications(&self, root: usize) -> Result<(), String> {
        let mut places = vec![ApplicationCounts::from([(root, 1)])];
        let (mut seen, mut looked_at) = (BTreeSet::new(), 0);
        for _ in 0..DEPTH_MAX {
            let mut deeper = Vec::new();
            for place in places {
                if !seen.insert(place.clone()) {
                    continue;
                }
                let all = self.with_in_place(place);
                looked_at += all.len();
                if all
                    .values()
                    .fold(0, |sum: u64, times| sum.saturating_add(*times))
                    > APPLICATIONS_MAX
                    || looked_at > VISITS_MAX
                {
                    return Err(format!(
                        "after following references, more than {APPLICATIONS_MAX} subschemas may apply to a \
                         single value: define each recursive field in only one subschema"
                    ));
                }
                deeper.extend(self.child_applications(&all));
            }
            places = deeper;
        }
        Ok(())
    }

    /// Adds the subschemas that apply to the same location. A subschema has a lower index than those that contain
    /// or reference it, so one pass in descending order is enough.
    fn with_in_place(&self, mut open: ApplicationCounts) -> ApplicationCounts {
        let mut all = ApplicationCounts::new();
        while let Some((number, times)) = open.pop_last() {
            for part in self
                .all
                .get(number)
                .into_iter()
                .flat_map(|part| &part.in_place)
            {
                let known = open.entry(*part).or_default();
                *known = known.saturating_add(times);
            }
            all.insert(number, times);
        }
        all
    }

    /// Returns the subschemas that apply to each location one level deeper.
    fn child_applications(&self, applied: &ApplicationCounts) -> Vec<ApplicationCounts> {
        let parts = || {
            let parts = applied.iter();
            parts.filter_map(|(number, times)| Some((self.all.get(*number)?, *times)))
        };
        let names: BTreeSet<Option<&str>> = parts()
            .flat_map(|(part, _)| part.fields.keys().copied().map(Some))
            .chain([None])
            .collect();
        let items = parts().map(|(part, _)| part.items.len()).max().unwrap_or(0);
        let of_members = names.into_iter().map(|name| {
            sum_counts(parts().flat_map(move |(part, times)| {
                let own = name.and_then(|name| part.fields.get(name));
                let others = part.other_fields.iter().filter(move |_| own.is_none());
                own.into_iter()
                    .chain(others)
                    .chain(&part.all_fields)
                    .map(move |it| (*it, times))
            }))
        });
        let of_items = (0..=items).map(|place| {
            sum_counts(parts().flat_map(move |(part, times)| {
                let own = part.items.get(place);
                let rest = part.other_items.iter().filter(move |_| own.is_none());
                own.into_iter()
                    .chain(rest)
                    .chain(&part.all_items)
                    .map(move |it| (*it, times))
            }))
        });
        let of_names = sum_counts(
            parts().flat_map(|(part, times)| part.field_names.iter().map(move |it| (*it, times))),
        );
        let all = of_members.chain(of_items).chain([of_names]);
        all.filter(|place| !place.is_empty()).collect()
    }
}

fn sum_counts(parts: impl Iterator<Item = (usize, u64)>) -> ApplicationCounts {
    let mut all = ApplicationCounts::new();
    for (part, times) in parts {
        let known = all.entry(part).or_default();
        *known = known.saturating_add(times);
    }
    all
}

fn array_subschemas<'s>(
    members: &'s Map<String, Value>,
    keyword: &str,
) -> impl Iterator<Item = &'s Value> {
    let parts = members.get(keyword).and_then(Value::as_array);
    parts.into_iter().flatten()
}

fn named_subschemas<'s>(
    members: &'s Map<String, Value>,
    keyword: &str,
) -> impl Iterator<Item = (&'s String, &'s Value)> {
    let parts = members.get(keyword).and_then(Value::as_object);
    parts.into_iter().flatten()
}
