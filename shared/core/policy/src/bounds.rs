//! Size limits for a submitted bundle. They are checked before Cedar parses the bundle, because Cedar's
//! representation can be thousands of times larger than the source.
//!
//! A bundle in the event log met the limits that applied when it was submitted, and must always load. These checks
//! are therefore kept out of the engine, so that changing a limit never changes a past verdict.

use contracts::bundle::{Bundle, BundleFinding};

use crate::{
    bundle_error::{BundleError, policy_path},
    load,
    nesting::{self, Size},
    ordered,
};

/// Maximum combined size of all source text, in bytes.
const BYTES_MAX: usize = 1024 * 1024;

/// Maximum number of policies across all files.
const POLICIES_MAX: usize = 1_000;

/// Maximum number of comma-separated items in a schema. If a list of types is declared `in` another list of types,
/// Cedar stores every pair, so memory use grows quadratically.
const SCHEMA_ITEMS_MAX: usize = 2_000;

/// Maximum size of a string literal: enough for 100 approvers, each of whom appears in every verdict.
const STRING_BYTES_MAX: usize = 8 * 1024;

/// Maximum number of operator checks. Cedar checks each operator for each pair of types that an action applies to,
/// and may report an error each time. The shipped bundle needs a few thousand checks.
const CHECKS_MAX: usize = 1_000_000;

/// What each ordered rule adds to that limit.
const CHECKS_PER_RULE: usize = 1_000;

/// Returns a finding for each limit that the bundle exceeds.
pub fn findings(bundle: &Bundle) -> Vec<BundleFinding> {
    let texts = bundle.policies.values().chain([&bundle.schema]);
    let bytes: usize = texts.map(String::len).sum();
    let bytes_max = if ordered::is_used_by(bundle) {
        ordered::BYTES_MAX
    } else {
        BYTES_MAX
    };
    if bytes > bytes_max {
        return vec![limit_exceeded("bytes of text", bytes_max).finding_at("")];
    }
    let mut findings = bundle
        .edited()
        .map(|it| crate::pending::locate(findings(&it)))
        .unwrap_or_default();
    let rules = ordered::count(bundle).min(ordered::POLICIES_MAX);
    let mut policies = Size::default();
    for (file, text) in &bundle.policies {
        let size = nesting::size_of_policies(text);
        if size.longest_string > STRING_BYTES_MAX {
            let error = limit_exceeded("bytes in one string literal", STRING_BYTES_MAX);
            findings.push(error.finding_at(policy_path(file)));
        }
        policies.statements += size.statements;
        policies.operators += size.operators;
    }
    if policies.statements > POLICIES_MAX + rules {
        findings.push(limit_exceeded("policies", POLICIES_MAX).finding_at("/policies"));
    }
    if nesting::size_of_schema(&bundle.schema).commas > SCHEMA_ITEMS_MAX {
        let item_kind = "comma-separated names and fields";
        findings.push(limit_exceeded(item_kind, SCHEMA_ITEMS_MAX).finding_at("/schema"));
    }
    // Let Cedar parse the schema only if no other limit was exceeded.
    if findings.is_empty()
        && policies.operators.saturating_mul(count_type_pairs(bundle))
            > CHECKS_MAX + rules * CHECKS_PER_RULE
    {
        let item_kind =
            "operators, counted once for each pair of types that the schema's actions apply to";
        findings.push(limit_exceeded(item_kind, CHECKS_MAX).finding_at("/policies"));
    }
    findings
}

fn limit_exceeded(item_kind: &'static str, max: usize) -> BundleError {
    BundleError::TooManyItems {
        what: item_kind,
        max,
    }
}

/// Returns the number of principal and resource type pairs across all actions. Returns 0 for an invalid schema,
/// which the engine reports later.
fn count_type_pairs(bundle: &Bundle) -> usize {
    let Ok(schema) = load::load_schema(bundle) else {
        return 0;
    };
    let actions = schema.actions().map(|action| {
        let principals = schema.principals_for_action(action);
        let resources = schema.resources_for_action(action);
        let principals = principals.map_or(0, Iterator::count);
        principals.saturating_mul(resources.map_or(0, Iterator::count))
    });
    actions.fold(0, usize::saturating_add)
}
