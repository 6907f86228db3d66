//! Validates a bundle's inputs, limits and time zone, and generates their Cedar types.

use std::collections::BTreeSet;

use contracts::{
    bundle::{Bundle, BundleFinding},
    ids::{ActionName, SkillKey},
    limit::InputType,
    pointer, truncate,
};

use super::{BUILT_IN_KEYS, window};
use crate::{bundle_error::BundleError, dependencies::InputFact, overlay::context::cedar_type};

/// Maximum number of limits in a bundle. Each limit that covers a step is read and written before the step starts.
pub(crate) const LIMITS_MAX: usize = 32;

/// The same for a bundle with rules, in which a step reads [only some of them](crate::ordered::limits).
const LIMITS_WITH_RULES_MAX: usize = 256;

/// Generates the Cedar types for inputs and limits.
pub(crate) fn schema(bundle: &Bundle) -> String {
    let mut schema = "type Inputs = {\n".to_owned();
    for (name, input) in &bundle.visible {
        schema.extend(["  ", name, "?: ", cedar_type(input), ",\n"]);
    }
    for (name, kind) in &bundle.inputs {
        let kind = match kind {
            InputType::String => "String",
            InputType::Integer => "Long",
            InputType::Boolean => "Bool",
        };
        schema.extend(["  ", name, "?: ", kind, ",\n"]);
    }
    schema += "};\ntype Limits = {\n";
    for name in bundle.limits.keys() {
        // Inline the record type, because the schema of an older bundle may not define `Amount`.
        let limit = "{ count: Long, amount?: { minor: Long, currency: String } }";
        schema.extend(["  ", name, "?: ", limit, ",\n"]);
    }
    schema + "};\n"
}

/// Returns the errors that do not depend on the policies.
pub(crate) fn findings(
    bundle: &Bundle,
    is_identifier: impl Fn(&str) -> bool,
) -> Vec<BundleFinding> {
    let mut findings = Vec::new();
    let mut add = |error: BundleError, path: String| findings.push(error.finding_at(path));
    if let Some(name) = &bundle.time_zone
        && window::find_zone(name).is_none()
    {
        let name = truncate::chars(name, 64);
        add(BundleError::TimeZone { name }, "/timeZone".to_owned());
    }
    for name in bundle.inputs.keys() {
        if !is_identifier(name) || BUILT_IN_KEYS.contains(&name.as_str()) {
            let name = name.clone();
            add(
                BundleError::InputName { name: name.clone() },
                json_pointer("inputs", &name),
            );
        }
    }
    let max = if crate::ordered::is_used_by(bundle) {
        LIMITS_WITH_RULES_MAX
    } else {
        LIMITS_MAX
    };
    if bundle.limits.len() > max {
        let what = "limits";
        add(
            BundleError::TooManyItems { what, max },
            "/limits".to_owned(),
        );
    }
    for (name, limit) in &bundle.limits {
        let path = json_pointer("limits", name);
        if !is_identifier(name) {
            let name = name.clone();
            add(BundleError::LimitName { name }, path.clone());
        }
        if limit.of.is_empty() && limit.patterns.is_empty() {
            add(BundleError::LimitScopeEmpty, format!("{path}/of"));
        }
        for (index, of) in limit.of.iter().enumerate() {
            if !is_skill_or_action(of) {
                let of = truncate::chars(of, 200);
                add(
                    BundleError::LimitScopeInvalid { of },
                    format!("{path}/of/{index}"),
                );
            }
        }
        for (index, pattern) in limit.patterns.iter().enumerate() {
            if !is_skill_or_action(&pattern.replace('*', "x")) || !pattern.contains('/') {
                let of = truncate::chars(pattern, 200);
                add(
                    BundleError::LimitScopeInvalid { of },
                    format!("{path}/patterns/{index}"),
                );
            }
        }
        for (index, by) in limit.by.iter().enumerate() {
            let is_built_in = BUILT_IN_KEYS.contains(&by.as_str());
            if !is_built_in && !bundle.inputs.contains_key(by) && !bundle.visible.contains_key(by) {
                let by = truncate::chars(by, 200);
                add(
                    BundleError::LimitKeyInvalid { by },
                    format!("{path}/by/{index}"),
                );
            }
        }
    }
    findings
}

/// Returns a finding for each limit that no policy reads, since such a limit has no effect.
pub(crate) fn unused_limit_findings<'a>(
    limits: impl Iterator<Item = &'a String>,
    reads: impl Iterator<Item = &'a BTreeSet<InputFact>>,
) -> Vec<BundleFinding> {
    let read: BTreeSet<&str> = reads
        .flatten()
        .filter_map(|fact| match fact {
            InputFact::Count(name) | InputFact::Sum(name) => Some(name.as_str()),
            InputFact::Amount
            | InputFact::Signals
            | InputFact::Secrets
            | InputFact::Time
            | InputFact::Task
            | InputFact::Input(_) => None,
        })
        .collect();
    let unread = limits.filter(|name| !read.contains(name.as_str()));
    unread
        .map(|name| {
            BundleError::LimitUnused { name: name.clone() }.finding_at(json_pointer("limits", name))
        })
        .collect()
}

pub(crate) fn json_pointer(field: &str, name: &str) -> String {
    pointer::join(&format!("/{field}"), name)
}

pub(crate) fn is_skill_or_action(text: &str) -> bool {
    let is_skill = |key: &str| key.parse::<SkillKey>().is_ok();
    match text.split_once('/') {
        None => is_skill(text),
        Some((key, action)) => is_skill(key) && action.parse::<ActionName>().is_ok(),
    }
}

/// Validates a bundle's concurrency limits.
pub fn concurrency_findings(bundle: &Bundle) -> Vec<BundleFinding> {
    let check = |(of, max): (&String, &u32)| {
        let error = if !is_skill_or_action(of) {
            let of = truncate::chars(of, 200);
            BundleError::LimitScopeInvalid { of }
        } else if !(1..=contracts::concurrency::CALLS_MAX).contains(max) {
            BundleError::ConcurrencyRange { max: *max }
        } else {
            return None;
        };
        Some(error.finding_at(json_pointer("concurrency", of)))
    };
    bundle.concurrency.iter().filter_map(check).collect()
}
