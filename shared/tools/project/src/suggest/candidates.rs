//! Generalizes a tool's approved calls to rules. Only the simulation determines what a rule allows.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use contracts::{
    limit::InputValue,
    operations::several::Several,
    rule::{Condition, Rule, Tests, Text},
    wording::format_money,
};
use paths::argument::normalize;
use rules::arguments::Argument;
use serde_json::{Value, json};
use url::Url;

use super::{SAVED_MIN, Tool, history::Call};

/// The number of values in a condition that a reader can still review.
const LISTED_MAX: usize = 10;

/// Returns the rules to try, narrowest first: folders, listed values, domains, an amount, and the whole tool.
pub fn of(tool: &Tool<'_>, root: &Path) -> Vec<Rule> {
    let calls: Vec<_> = tool.calls.iter().filter(|it| it.is_approved()).collect();
    let mut folders = BTreeMap::new();
    let mut listed = BTreeMap::new();
    let mut domains = BTreeMap::new();
    let mut others = BTreeMap::new();
    for (name, values) in common_arguments(&calls) {
        let Some(argument) = Argument::find(&tool.action.listed.input, name) else {
            continue;
        };
        let named = |condition| (name.to_owned(), condition);
        if argument.is_path() {
            let base = tool.skill.paths.base.as_deref();
            folders.extend(under(&values, base, root).map(named));
        }
        let domain = Several::of(recurring(values.iter().filter_map(|it| domain_of(it))));
        let is_target = argument.is_path() || domain.is_some() || tool.targets.contains(name);
        domains.extend(domain.map(|it| {
            named(Condition::Tests(Tests {
                domain: Some(it),
                ..Tests::default()
            }))
        }));
        let repeated = recurring(values.iter().copied()).into_iter();
        let repeated = Several::of(repeated.map(|it| InputValue::String(it.to_owned())));
        let conditions = if is_target { &mut listed } else { &mut others };
        conditions.extend(repeated.map(|it| named(Condition::Values(it))));
    }
    // A recurring subject or comment says nothing about where a call goes.
    if tool.targets.is_empty() && folders.is_empty() && listed.is_empty() && domains.is_empty() {
        listed = others;
    }
    let whole = Rule {
        allow: Some(Several::one(tool.name())),
        ..Rule::default()
    };
    let capped = Rule {
        amount: largest_amount(&calls),
        ..whole.clone()
    };
    let conditions = [folders, listed.clone(), domains]
        .into_iter()
        .filter(|it| !it.is_empty());
    // Each rule widens one kind of target, and keeps the listed values of the others.
    let narrow = conditions.map(|it| Rule {
        when: listed.clone().into_iter().chain(it).collect(),
        ..capped.clone()
    });
    let mut rules: Vec<_> = narrow.chain([capped.clone(), whole]).collect();
    rules.dedup();
    rules
}

/// Returns the values of the arguments that at least half of the calls have. A condition excludes the other calls.
fn common_arguments<'a>(calls: &[&'a Call]) -> BTreeMap<&'a str, Vec<&'a str>> {
    let mut arguments = BTreeMap::<&str, Vec<&str>>::new();
    for (name, value) in calls.iter().flat_map(|it| &it.values) {
        arguments.entry(name).or_default().push(value);
    }
    arguments.retain(|_, values| values.len() * 2 >= calls.len());
    arguments
}

/// Returns the values that recur, most frequent first.
fn recurring<T: Ord>(values: impl Iterator<Item = T>) -> Vec<T> {
    let mut counts = BTreeMap::<T, u64>::new();
    for value in values {
        *counts.entry(value).or_default() += 1;
    }
    let mut counts: Vec<_> = counts.into_iter().filter(|it| it.1 >= SAVED_MIN).collect();
    counts.sort_by_key(|it| Reverse(it.1));
    counts.into_iter().take(LISTED_MAX).map(|it| it.0).collect()
}

/// Returns a condition for the folders that recur, or else for the deepest one that contains all paths.
fn under(values: &[&str], base: Option<&Path>, root: &Path) -> Option<Condition> {
    let base = base.and_then(Path::to_str);
    let paths: Vec<_> = values
        .iter()
        .filter_map(|it| normalize(it, base).ok())
        .collect();
    let parents = paths.iter().filter_map(|it| Path::new(it).parent());
    let mut folders = BTreeSet::from_iter(recurring(parents.clone()));
    if folders.is_empty() {
        let mut ancestors = parents.clone().next()?.ancestors();
        folders.extend(ancestors.find(|folder| parents.clone().all(|it| it.starts_with(folder))));
    }
    folders.remove(Path::new("/"));
    let outermost = folders
        .iter()
        .filter(|folder| !folder.ancestors().skip(1).any(|it| folders.contains(it)));
    let written = outermost.map(|it| match it.strip_prefix(root) {
        Ok(relative) => format!("./{}", relative.display()),
        Err(_) => it.display().to_string(),
    });
    Some(Condition::Tests(Tests {
        under: Some(Several::of(written)?),
        ..Tests::default()
    }))
}

/// Returns the domain of a URL or an email address. A single label would match a whole top-level domain.
fn domain_of(value: &str) -> Option<String> {
    if value.contains(' ') {
        return None;
    }
    let url = match Url::parse(value) {
        Ok(url) => url,
        Err(_) => Url::parse(&format!("https://{}", value.rsplit_once('@')?.1)).ok()?,
    };
    let domain = url.domain()?.trim_matches('.');
    let is_plain = domain
        .chars()
        .all(|it| it.is_ascii_alphanumeric() || "-.".contains(it));
    (is_plain && domain.contains('.')).then(|| domain.to_owned())
}

/// Returns a condition for the largest amount in the most frequent currency.
fn largest_amount(calls: &[&Call]) -> Option<Text> {
    let amounts = calls.iter().filter_map(|it| it.amount.as_ref());
    let currency = *recurring(amounts.clone().map(|it| &it.currency)).first()?;
    let largest = amounts
        .filter(|it| it.currency == *currency)
        .max_by_key(|it| it.minor)?;
    Some(Text::String(format!("up to {}", format_money(largest))))
}

/// Formats a candidate as an item of `rules`.
pub fn yaml(tool: &str, rule: &Rule) -> String {
    let mut lines = vec![format!("  - allow: {tool}\n")];
    if !rule.when.is_empty() {
        lines.push(format!("    when: {}\n", flow_style(&json!(rule.when))));
    }
    lines.extend(rule.amount.iter().map(|it| format!("    amount: {it}\n")));
    lines.concat()
}

/// Quotes every value, and every key that YAML could read as anything but its text.
fn flow_style(value: &Value) -> String {
    match value {
        Value::Object(fields) => {
            let fields = fields.iter().map(|(name, value)| {
                let is_plain = name
                    .chars()
                    .all(|it| it.is_ascii_alphanumeric() || "_.".contains(it))
                    && yaml_serde::from_str::<Value>(name).is_ok_and(|it| it == *name);
                let key = if is_plain {
                    name.clone()
                } else {
                    json!(name).to_string()
                };
                format!("{key}: {}", flow_style(value))
            });
            format!("{{ {} }}", fields.collect::<Vec<_>>().join(", "))
        }
        Value::Array(items) => format!(
            "[{}]",
            items.iter().map(flow_style).collect::<Vec<_>>().join(", ")
        ),
        Value::String(_) | Value::Null | Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}
