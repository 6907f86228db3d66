//! Conditions on arguments, as Cedar.

use std::collections::BTreeSet;

use contracts::{
    limit::{InputType, InputValue},
    operations::several::Several,
    rule::{Condition, Decision, SqlAccess, Tests},
    visible::ValueType,
};
use domain::task::is_iban;
use policy::{
    effect::normalize_account,
    overlay::number::{Micros, PLACES},
};
use serde_json::{Number, json};
use skills::meaning::names_iban;

use crate::{
    arguments::Argument,
    cedar::{any, literal, prefix_pattern, set},
    paths::Resolver,
    scope::Skill,
};

/// With its decimals, a bound has at most 15 digits, which every JSON and YAML parser preserves.
const WHOLE_DIGITS_MAX: usize = 9;

/// The spellings of `..` after the start of a path.
const PARENT_PATTERNS: [&str; 5] = ["*/..", "*../*", "*..\\*", "*%2e*", "*%2E*"];

/// A condition, resolved for one argument.
#[derive(Debug, Clone)]
pub(crate) struct ArgumentTest {
    pub kind: ValueType,
    comparisons: Vec<Comparison>,
    /// Whether only a folder or listed values match.
    pub confines: bool,
    /// The normalized paths in the condition.
    pub folders: BTreeSet<String>,
    /// The folders of a local server that do not exist, as they are written.
    pub missing: Vec<String>,
    /// The first path that is a folder of a local server, as it is written.
    pub existing_folder: Option<String>,
}

#[derive(Debug, Clone)]
enum Comparison {
    /// The value, or its attribute, is in a set.
    OneOf(&'static str, String),
    /// An attribute, which is a set, has one of these strings.
    HasAny(&'static str, Vec<String>),
    StartsWith(Vec<String>),
    /// No part of the text selects a parent folder.
    StaysInside,
    /// The value, or its attribute, compared with an operator.
    Bound(&'static str, &'static str, i64),
}

/// What a condition is resolved against.
pub(crate) struct Site<'a> {
    pub paths: &'a dyn Resolver,
    pub skill: &'a Skill,
    /// All skills that the rule names. A path needs to make sense for only one of them.
    pub named: &'a [&'a Skill],
    pub argument: &'a Argument<'a>,
    pub decision: Decision,
}

impl Site<'_> {
    /// An `allow` matches a path only as it is spelled. Other rules match whatever could be the same file.
    fn path_attribute(&self, exact: &'static str, possible: &'static str) -> &'static str {
        if self.decision == Decision::Allow {
            exact
        } else {
            possible
        }
    }
}

impl ArgumentTest {
    pub fn of(condition: &Condition, site: &Site<'_>) -> Result<Self, String> {
        let test = match condition {
            Condition::Values(values) if let Some(sql) = short_sql(values, site.argument) => {
                Self::of_tests(
                    &Tests {
                        sql: Some(sql),
                        ..Tests::default()
                    },
                    site,
                )?
            }
            Condition::Values(values) => Self::of_values(&unquoted(values, site.argument), site)?,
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
            folders: BTreeSet::new(),
            missing: Vec::new(),
            existing_folder: None,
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
            site.skill.paths.portable_base.is_some() || it.starts_with('/') || it.starts_with("./")
        };
        let is_address = |it: &String| {
            it.is_ascii()
                && !it.contains([' ', '/'])
                && it.split('@').skip(1).any(|it| it.contains('.'))
        };
        let comparison = if argument.is_path() && texts.iter().all(is_path) {
            test.kind = ValueType::Path;
            Comparison::HasAny(
                site.path_attribute("equals", "mayEqual"),
                test.resolve_paths(texts.iter(), site)?,
            )
        } else if names_iban(&argument.pointer)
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
            folders: BTreeSet::new(),
            missing: Vec::new(),
            existing_folder: None,
        };
        let is_bounded = tests.min.is_some() || tests.max.is_some();
        test.comparisons = match (&tests.under, &tests.domain, &tests.starts_with, is_bounded) {
            _ if tests.any.is_some() => return Err("write `{ any: true }` alone".to_owned()),
            (None, None, None, false) if let Some(access) = tests.sql => {
                test.kind = ValueType::Sql;
                vec![Comparison::OneOf("", set([access.as_str()]))]
            }
            _ if tests.sql.is_some() => {
                return Err("`sql` cannot be combined with another test".to_owned());
            }
            (Some(folders), None, None, false) => {
                test.kind = ValueType::Path;
                vec![Comparison::HasAny(
                    site.path_attribute("under", "mayBeUnder"),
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
                let is_account = names_iban(&site.argument.pointer);
                test.kind = if is_account {
                    ValueType::Account
                } else {
                    ValueType::String
                };
                let names_parent = prefixes.iter().any(|it| it.contains(".."));
                let prefixes = prefixes.iter().map(|it| {
                    if is_account {
                        normalize_account(it)
                    } else {
                        it.clone()
                    }
                });
                let mut all = vec![Comparison::StartsWith(prefixes.collect())];
                if site.decision == Decision::Allow && site.argument.is_path() && !names_parent {
                    all.push(Comparison::StaysInside);
                }
                all
            }
            (None, None, None, true) => test.resolve_bounds(tests)?,
            _ => {
                return Err(
                    "set one of `under`, `domain`, `startsWith` and `sql`, or `min` and `max`"
                        .to_owned(),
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

    fn resolve_paths<'a>(
        &mut self,
        paths: impl Iterator<Item = &'a String>,
        site: &Site<'_>,
    ) -> Result<Vec<String>, String> {
        for written in paths {
            let resolve = |skill: &Skill| site.paths.resolve(written, &skill.paths);
            let path = resolve(site.skill).or_else(|error| {
                site.named
                    .iter()
                    .find_map(|it| resolve(it).ok())
                    .ok_or(error)
            })?;
            if path.is_folder {
                self.existing_folder.get_or_insert_with(|| written.clone());
            }
            if path.is_missing {
                self.missing.push(written.clone());
            }
            if site.decision != Decision::Allow && !site.skill.paths.is_local {
                self.folders
                    .extend(::paths::folders::on_any_host(&path.normalized));
            }
            self.folders.insert(path.normalized);
        }
        Ok(self.folders.iter().cloned().collect())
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
            Comparison::StaysInside => PARENT_PATTERNS
                .map(|it| format!("!({value} like {})", literal(it)))
                .join(" && "),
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

/// Explains a condition that compares text, although it appears to do more.
pub(crate) fn pitfall(condition: &Condition, argument: &Argument<'_>) -> Option<String> {
    let is_keyword =
        |it: &InputValue| matches!(it, InputValue::String(text) if !text.contains(' '));
    let compares_keywords = match condition {
        Condition::Values(values) => {
            values.iter().any(is_keyword) && short_sql(values, argument).is_none()
        }
        Condition::Tests(tests) => tests.starts_with.is_some(),
    };
    if compares_keywords && argument.is_sql() {
        return Some("this compares text, which does not show what a statement does: write `{ sql: read }` or `{ sql: write }`".to_owned());
    }
    match condition {
        Condition::Values(values) => {
            let text = values.iter().find_map(|it| Some(json!(it).as_str().filter(|it| it.contains('*') && it.len() > 1)?.to_owned()))?;
            let advice = match text.strip_prefix("*@") {
                Some(domain) => format!("write `{{ domain: {domain} }}`"),
                None => "for a prefix, use `startsWith`".to_owned(),
            };
            Some(format!("`*` is not a wildcard here, so only the exact text `{text}` matches: {advice}"))
        }
        Condition::Tests(tests) if tests.starts_with.is_some() && argument.is_path() => Some(
            "`startsWith` compares text, so it misses other spellings of a path, and links: use `under` for a folder".to_owned(),
        ),
        Condition::Tests(_) => None,
    }
}

/// Reads `sql: read` and `sql: reads` as `sql: { sql: read }`. No statement consists of that word.
fn short_sql(values: &Several<InputValue>, argument: &Argument<'_>) -> Option<SqlAccess> {
    match values.iter().collect::<Vec<_>>().as_slice() {
        [InputValue::String(word)] if argument.is_sql() => {
            serde_json::from_value(json!(word.to_lowercase().trim_end_matches('s'))).ok()
        }
        _ => None,
    }
}

/// Reads `"2"` as a number and `"true"` as a boolean, if the argument cannot be a string.
fn unquoted(values: &Several<InputValue>, argument: &Argument<'_>) -> Several<InputValue> {
    let read = |value: &InputValue| match value {
        InputValue::String(text) if !argument.may_be(ValueType::String) => {
            serde_json::from_str(text).unwrap_or_else(|_| value.clone())
        }
        InputValue::String(_) | InputValue::Integer(_) | InputValue::Boolean(_) => value.clone(),
    };
    Several::of(values.iter().map(read)).unwrap_or_else(|| values.clone())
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
