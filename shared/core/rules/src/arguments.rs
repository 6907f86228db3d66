//! Conditions on arguments, and the visible inputs that let policies read them.

use std::collections::{BTreeMap, BTreeSet};

use compiler::schema::types;
use contracts::{
    limit::{InputType, InputValue},
    operations::several::Several,
    pointer,
    rule::{Condition, Tests},
    visible::{ValueType, VisibleInput},
};
use domain::task::is_iban;
use policy::{
    effect::normalize_account,
    overlay::number::{Micros, PLACES},
};
use serde_json::{Number, Value, json};

use crate::{
    cedar::{any, literal, prefix_pattern, set},
    paths::Resolver,
    scope::Skill,
};
/// The depth to which `$ref` and alternatives are followed in a schema, which may be recursive.
const SCHEMA_DEPTH_MAX: usize = 6;

/// With its decimals, a bound has at most 15 digits, which every JSON and YAML parser preserves.
const WHOLE_DIGITS_MAX: usize = 9;

/// The endings of the names of arguments that contain paths.
const PATH_NAMES: [&str; 14] = [
    "path",
    "paths",
    "file",
    "files",
    "filename",
    "dir",
    "directory",
    "folder",
    "source",
    "destination",
    "src",
    "dest",
    "dst",
    "target",
];

const URL_NAMES: [&str; 5] = ["url", "uri", "href", "link", "endpoint"];

/// The visible inputs of the generated policies. Rules that read an argument in the same way share one, so that all of
/// them see the same item of a list.
#[derive(Debug, Default)]
pub struct Inputs(Vec<(String, VisibleInput)>);

impl Inputs {
    /// Makes an argument of an action visible, and returns the input's name.
    pub fn add(
        &mut self,
        label: &str,
        (kind, base): (ValueType, Option<String>),
        action: String,
        at: String,
    ) -> String {
        let is_same =
            |it: &(String, VisibleInput)| it.0 == label && it.1.kind == kind && it.1.base == base;
        let index = self.0.iter().position(is_same).unwrap_or(self.0.len());
        if index == self.0.len() {
            let from = BTreeMap::new();
            self.0
                .push((label.to_owned(), VisibleInput { kind, from, base }));
        }
        if let Some((_, input)) = self.0.get_mut(index) {
            input.from.entry(action).or_default().insert(at);
        }
        input_name(label, index)
    }

    pub fn into_visible(self) -> BTreeMap<String, VisibleInput> {
        let inputs = self.0.into_iter().enumerate();
        inputs
            .map(|(index, (label, input))| (input_name(&label, index), input))
            .collect()
    }
}

fn input_name(label: &str, index: usize) -> String {
    format!("arg{}_{}", index + 1, identifier(label))
}

/// Returns the start of a name as part of a Cedar identifier.
pub(crate) fn identifier(name: &str) -> String {
    let replace = |c: char| if c.is_ascii_alphanumeric() { c } else { '_' };
    name.chars().take(40).map(replace).collect()
}

/// An argument of one action.
pub struct Argument<'a> {
    pub pointer: String,
    /// The alternatives for one value. They are unknown if the list is empty.
    schemas: Vec<&'a Value>,
}

impl<'a> Argument<'a> {
    /// Finds an argument such as `path` or `edits.oldText` in an action's input schema.
    pub fn find(root: &'a Value, name: &str) -> Option<Self> {
        let is_whole = field_names(root).contains(name);
        let names: Vec<&str> = if is_whole {
            vec![name]
        } else {
            name.split('.').collect()
        };
        let mut schemas = alternatives(root, root, 0);
        let mut at = String::new();
        for (depth, name) in names.into_iter().enumerate() {
            let items = list_items(root, &schemas);
            if !items.is_empty() {
                at.push_str("/*");
                schemas = items;
            }
            let fields: Vec<_> = schemas
                .iter()
                .filter_map(|it| it.get("properties"))
                .collect();
            let found = fields.iter().filter_map(|it| it.get(name));
            schemas = found.flat_map(|it| alternatives(root, it, 0)).collect();
            // A nested object without declared fields may have any.
            if schemas.is_empty() && (depth == 0 || !fields.is_empty()) {
                return None;
            }
            at = pointer::join(&at, name);
        }
        let items = list_items(root, &schemas);
        schemas.extend(items);
        Some(Self {
            pointer: at,
            schemas,
        })
    }

    fn types(&self) -> BTreeSet<&str> {
        let all = self.schemas.iter().flat_map(|it| types(it));
        all.filter(|it| !["array", "null"].contains(it)).collect()
    }

    fn may_be(&self, kind: ValueType) -> bool {
        let types = self.types();
        let wanted: &[&str] = match kind {
            ValueType::Integer => &["integer", "number"],
            ValueType::Number => &["integer", "number", "string"],
            ValueType::Boolean => &["boolean"],
            ValueType::String
            | ValueType::Account
            | ValueType::Path
            | ValueType::Url
            | ValueType::Email
            | ValueType::Command => &["string"],
        };
        types.is_empty() || wanted.iter().any(|it| types.contains(it))
    }

    fn is_named(&self, endings: &[&str]) -> bool {
        let name = self.pointer.to_lowercase();
        endings.iter().any(|it| name.ends_with(it))
    }

    pub fn is_path(&self) -> bool {
        self.is_named(&PATH_NAMES) && self.types().iter().eq(&["string"])
    }

    fn is_url(&self) -> bool {
        let has_format = |it: &&Value| {
            it.get("format")
                .is_some_and(|it| it == "uri" || it == "url")
        };
        self.is_named(&URL_NAMES) || self.is_named(&["urls"]) || self.schemas.iter().any(has_format)
    }

    /// Returns the values that the schema lists, if it accepts no others.
    fn listed_values(&self) -> Option<Vec<&Value>> {
        let scalars = self
            .schemas
            .iter()
            .filter(|it| types(it).iter().any(|it| !["array", "null"].contains(it)));
        let lists: Option<Vec<_>> = scalars.map(|it| it.get("enum")?.as_array()).collect();
        Some(lists?.into_iter().flatten().collect::<Vec<_>>()).filter(|it| !it.is_empty())
    }
}

/// Returns the names of an action's top-level arguments.
pub fn field_names(root: &Value) -> BTreeSet<&str> {
    let objects = alternatives(root, root, 0).into_iter();
    let fields = objects.filter_map(|it| it.get("properties")?.as_object());
    fields
        .flat_map(|it| it.keys().map(String::as_str))
        .collect()
}

/// Returns a schema, and those that it refers to or combines.
fn alternatives<'a>(root: &'a Value, schema: &'a Value, depth: usize) -> Vec<&'a Value> {
    let mut all = vec![schema];
    if depth < SCHEMA_DEPTH_MAX {
        let target = schema
            .get("$ref")
            .and_then(|it| root.pointer(it.as_str()?.strip_prefix('#')?));
        let branches = ["anyOf", "oneOf", "allOf"]
            .iter()
            .filter_map(|it| schema.get(it)?.as_array());
        all.extend(
            branches
                .flatten()
                .chain(target)
                .flat_map(|it| alternatives(root, it, depth + 1)),
        );
    }
    all
}

fn list_items<'a>(root: &'a Value, schemas: &[&'a Value]) -> Vec<&'a Value> {
    let items = schemas.iter().filter_map(|it| it.get("items"));
    items.flat_map(|it| alternatives(root, it, 0)).collect()
}

/// A condition, resolved for one argument.
#[derive(Debug, Clone)]
pub(crate) struct Test {
    pub kind: ValueType,

    comparisons: Vec<Comparison>,
    /// Whether only a folder or listed values match.
    pub confines: bool,
    /// Whether a path in the condition is relative to the project file.
    pub has_local_path: bool,
    /// The folders of a local server that do not exist, as they are written.
    pub missing: Vec<String>,
}

#[derive(Debug, Clone)]
enum Comparison {
    /// The value, or its attribute, is in a set.
    OneOf(&'static str, String),
    /// An attribute, which is a set, has one of these strings.
    HasAny(&'static str, Vec<String>),
    StartsWith(Vec<String>),
    /// The value, or its attribute, compared with an operator.
    Bound(&'static str, &'static str, i64),
}

/// What a condition is resolved against.
pub(crate) struct Site<'a> {
    pub paths: &'a dyn Resolver,
    pub skill: &'a Skill,
    pub argument: &'a Argument<'a>,
}

impl Test {
    pub fn of(condition: &Condition, site: &Site<'_>) -> Result<Self, String> {
        let test = match condition {
            Condition::Values(values) => Self::of_values(values, site)?,
            Condition::Tests(tests) => Self::of_tests(tests, site)?,
        };
        if !site.argument.may_be(test.kind) {
            let types: Vec<_> = site.argument.types().into_iter().collect();
            return Err(format!(
                "the condition cannot match, because the argument's type is {}",
                types.join(" or ")
            ));
        }
        Ok(test)
    }

    fn of_values(values: &Several<InputValue>, site: &Site<'_>) -> Result<Self, String> {
        let argument = site.argument;
        let kind = match values.iter().next().map(InputValue::kind) {
            Some(first) if values.iter().any(|it| it.kind() != first) => ValueType::String,
            Some(InputType::Integer) if argument.may_be(ValueType::Integer) => ValueType::Integer,
            Some(InputType::Boolean) if argument.may_be(ValueType::Boolean) => ValueType::Boolean,
            Some(_) | None => ValueType::String,
        };
        let mut test = Self {
            kind,
            comparisons: Vec::new(),
            confines: true,
            has_local_path: false,
            missing: Vec::new(),
        };
        let micros: Option<Vec<i64>> = values
            .iter()
            .map(|it| exact_micros(json!(it).as_number()?))
            .collect();
        if let (ValueType::Integer, Some(micros)) = (kind, micros) {
            // Read as an integer, 19.99 would be unreadable instead of different.
            test.kind = ValueType::Number;
            test.comparisons = [".floorMicros", ".ceilingMicros"]
                .map(|it| Comparison::OneOf(it, json!(micros).to_string()))
                .into();
            return Ok(test);
        }
        if kind != ValueType::String {
            test.comparisons.push(Comparison::OneOf(
                "",
                json!(values.iter().collect::<Vec<_>>()).to_string(),
            ));
            return Ok(test);
        }
        let as_string = |it: &InputValue| {
            json!(it)
                .as_str()
                .map_or_else(|| json!(it).to_string(), str::to_owned)
        };
        let texts: Vec<String> = values.iter().map(as_string).collect();
        if let Some(listed) = argument.listed_values()
            && let Some(unknown) = texts.iter().find(|it| !listed.contains(&&json!(it)))
        {
            let known = listed.iter().filter_map(|it| it.as_str());
            return Err(format!(
                "the argument is never `{unknown}`: {}",
                crate::problem::alternatives(unknown, known)
            ));
        }
        // A path, an account or an address has many spellings, and a `deny` must match all of them.
        let is_path = |it: &String| {
            site.skill.paths.base.is_some() || it.starts_with('/') || it.starts_with("./")
        };
        let is_address = |it: &String| {
            it.is_ascii()
                && !it.contains([' ', '/'])
                && it.split('@').skip(1).any(|it| it.contains('.'))
        };
        let comparison = if argument.is_path() && texts.iter().all(is_path) {
            test.kind = ValueType::Path;
            Comparison::OneOf(".text", set(test.resolve_paths(texts.iter(), site)?))
        } else if argument.is_named(&["iban"])
            || texts.iter().all(|it| is_iban(&normalize_account(it)))
        {
            test.kind = ValueType::Account;
            Comparison::OneOf("", set(texts.iter().map(|it| normalize_account(it))))
        } else if texts.iter().all(is_address) {
            test.kind = ValueType::Email;
            Comparison::OneOf(".text", set(texts.iter().map(|it| it.to_lowercase())))
        } else {
            Comparison::OneOf("", set(texts))
        };
        test.comparisons.push(comparison);
        Ok(test)
    }

    fn of_tests(tests: &Tests, site: &Site<'_>) -> Result<Self, String> {
        let mut test = Self {
            kind: ValueType::Integer,
            comparisons: Vec::new(),
            confines: tests.under.is_some(),
            has_local_path: false,
            missing: Vec::new(),
        };
        let is_bounded = tests.min.is_some() || tests.max.is_some();
        test.comparisons = match (&tests.under, &tests.domain, &tests.starts_with, is_bounded) {
            (Some(folders), None, None, false) => {
                test.kind = ValueType::Path;
                vec![Comparison::HasAny(
                    "within",
                    test.resolve_paths(folders.iter(), site)?,
                )]
            }
            (None, Some(domains), None, false) => {
                test.kind = if site.argument.is_url() {
                    ValueType::Url
                } else {
                    ValueType::Email
                };
                vec![Comparison::HasAny(
                    "domains",
                    domains
                        .iter()
                        .map(|it| domain(it))
                        .collect::<Result<_, _>>()?,
                )]
            }
            (None, None, Some(prefixes), false) => {
                let is_account = site.argument.is_named(&["iban"]);
                test.kind = if is_account {
                    ValueType::Account
                } else {
                    ValueType::String
                };
                let prefixes = prefixes.iter().map(|it| {
                    if is_account {
                        normalize_account(it)
                    } else {
                        it.clone()
                    }
                });
                vec![Comparison::StartsWith(prefixes.collect())]
            }
            (None, None, None, true) => test.resolve_bounds(tests)?,
            _ => {
                return Err(
                    "set one of `under`, `domain` and `startsWith`, or `min` and `max`".to_owned(),
                );
            }
        };
        Ok(test)
    }

    fn resolve_bounds(&mut self, tests: &Tests) -> Result<Vec<Comparison>, String> {
        let written = [
            (".floorMicros", ">=", &tests.min),
            (".ceilingMicros", "<=", &tests.max),
        ];
        let bounds = written
            .iter()
            .filter_map(|(attribute, operator, it)| Some((*attribute, *operator, it.as_ref()?)));
        let in_micros = bounds.clone().map(|(attribute, operator, bound)| {
            Some(Comparison::Bound(attribute, operator, exact_micros(bound)?))
        });
        if let Some(comparisons) = in_micros.collect() {
            self.kind = ValueType::Number;
            return Ok(comparisons);
        }
        // Integers that are too large for millionths, such as IDs, are compared as they are.
        self.kind = ValueType::Integer;
        let as_integers = bounds
            .map(|(_, operator, bound)| Some(Comparison::Bound("", operator, bound.as_i64()?)));
        as_integers.collect::<Option<_>>().ok_or_else(|| {
            format!(
                "`min` and `max` have too many digits: write integers, or at most {WHOLE_DIGITS_MAX} digits before \
                 the decimal point and {PLACES} after it"
            )
        })
    }

    /// Returns all spellings of the paths.
    fn resolve_paths<'a>(
        &mut self,
        paths: impl Iterator<Item = &'a String>,
        site: &Site<'_>,
    ) -> Result<Vec<String>, String> {
        let mut resolved = BTreeSet::new();
        for written in paths {
            let path = site.paths.resolve(written, &site.skill.paths)?;
            self.has_local_path |= !written.starts_with('/');
            if path.is_missing {
                self.missing.push(written.clone());
            }
            resolved.extend(path.spellings);
        }
        Ok(resolved.into_iter().collect())
    }

    pub fn cedar(&self, input: &str) -> String {
        let value = format!("context.inputs.{input}");
        let comparisons = self.comparisons.iter().map(|it| match it {
            Comparison::OneOf(attribute, values) => {
                format!("{values}.contains({value}{attribute})")
            }
            Comparison::HasAny(attribute, values) => {
                format!("{value}.{attribute}.containsAny({})", set(values))
            }
            Comparison::StartsWith(prefixes) => any(prefixes
                .iter()
                .map(|it| format!("{value} like {}", prefix_pattern(it)))),
            Comparison::Bound(attribute, operator, bound) => {
                format!("{value}{attribute} {operator} {bound}")
            }
        });
        let tests: Vec<_> = [format!("context has inputs.{input}")]
            .into_iter()
            .chain(comparisons)
            .collect();
        tests.join(" && ")
    }
}

/// Returns a number of a rule in millionths, unless it has too many digits.
fn exact_micros(number: &Number) -> Option<i64> {
    let written = number.to_string();
    let whole = written.trim_start_matches('-').split('.').next()?;
    if number.is_f64() && whole.len() > WHOLE_DIGITS_MAX {
        return None;
    }
    Micros::of(&written).exact()
}

/// Returns a domain as policies see it: in lowercase ASCII.
fn domain(written: &str) -> Result<String, String> {
    let host = url::Host::parse(written.trim_start_matches('@').trim_end_matches('.'));
    let host = host
        .ok()
        .map(|it| it.to_string())
        .filter(|it| !it.contains('*'));
    host.ok_or_else(|| {
        format!(
            "invalid domain {}: write `example.com`, which includes its subdomains",
            literal(written)
        )
    })
}
