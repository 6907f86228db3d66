//! The default bundle and schema included in this build.

use std::collections::BTreeMap;

use contracts::bundle::Bundle;

use crate::limits;

/// The schema for a bundle that has none of its own. It excludes the types from [`generated_types`].
pub const SCHEMA: &str = include_str!("../../../../schemas/policy/controlplane.cedarschema");

const POLICIES: [(&str, &str); 6] = [
    ("effects.cedar", include_str!("../bundle/effects.cedar")),
    ("flow.cedar", include_str!("../bundle/flow.cedar")),
    ("reads.cedar", include_str!("../bundle/reads.cedar")),
    ("signals.cedar", include_str!("../bundle/signals.cedar")),
    ("tasks.cedar", include_str!("../bundle/tasks.cedar")),
    ("writes.cedar", include_str!("../bundle/writes.cedar")),
];

/// 500.00 in a currency with two decimal places. Moving more than this, or an unknown amount, is high risk.
const LARGE_AMOUNT_MINOR: i64 = 50_000;

/// Returns the default bundle, which denies everything that it does not permit. It trusts no publisher, so the
/// operator must add a trust root.
pub fn default_bundle() -> Bundle {
    Bundle {
        schema: String::new(),
        policies: POLICIES
            .iter()
            .map(|(name, text)| ((*name).to_owned(), (*text).to_owned()))
            .collect(),
        thresholds: BTreeMap::from([("large_amount_minor".to_owned(), LARGE_AMOUNT_MINOR)]),
        ..Bundle::default()
    }
}

/// Generates the Cedar types for a bundle's thresholds, inputs and limits. A policy that references an undeclared
/// one fails validation.
pub fn generated_types(bundle: &Bundle) -> String {
    thresholds_schema(&bundle.thresholds) + &limits::check::schema(bundle)
}

/// Returns a bundle with only the thresholds, inputs and limits that can be declared in a Cedar schema. Entries
/// whose names are not identifiers are dropped here and reported elsewhere.
pub(crate) fn declarable_part(bundle: &Bundle, is_identifier: impl Fn(&str) -> bool) -> Bundle {
    let mut usable = Bundle {
        thresholds: bundle.thresholds.clone(),
        inputs: bundle.inputs.clone(),
        visible: bundle.visible.clone(),
        limits: bundle.limits.clone(),
        ..Bundle::default()
    };
    usable.thresholds.retain(|name, _| is_identifier(name));
    usable.inputs.retain(|name, _| is_identifier(name));
    usable.visible.retain(|name, _| is_identifier(name));
    usable
        .inputs
        .retain(|name, _| !bundle.visible.contains_key(name));
    usable.limits.retain(|name, _| is_identifier(name));
    usable
}

pub(crate) fn thresholds_schema(thresholds: &BTreeMap<String, i64>) -> String {
    let mut schema = "type Thresholds = {\n".to_owned();
    for name in thresholds.keys() {
        schema.extend(["  ", name, ": Long,\n"]);
    }
    schema + "};\n"
}

/// Returns whether the bundle needs the generated types `Inputs` and `Limits`.
pub(crate) fn declares_inputs_or_limits(bundle: &Bundle) -> bool {
    !(bundle.inputs.is_empty() && bundle.visible.is_empty() && bundle.limits.is_empty())
}
