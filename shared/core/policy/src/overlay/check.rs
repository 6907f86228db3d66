//! Validates a bundle's labels and visible inputs.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    bundle::{Bundle, BundleFinding},
    truncate,
    visible::{ValueType, VisibleInput},
};
use skills::verify::is_json_pointer;

use crate::{
    bundle_error::BundleError,
    limits::{
        BUILT_IN_KEYS,
        check::{is_skill_or_action, json_pointer},
    },
    load::is_identifier,
    ordered,
};

/// The maximum number of visible inputs: for one tool if the bundle has rules, and otherwise in total.
/// Every verdict records their values.
const INPUTS_MAX: usize = 32;

/// The maximum number of hosts on which a project is in different directories.
const PLACES_MAX: usize = 256;

/// The maximum number of pointers or labels for one skill or action.
const ENTRIES_MAX: usize = 16;

/// The maximum length of a pointer or a label, in bytes.
const ENTRY_BYTES_MAX: usize = 200;

pub(crate) fn findings(bundle: &Bundle) -> Vec<BundleFinding> {
    let max = if ordered::is_used_by(bundle) {
        ordered::POLICIES_MAX
    } else {
        INPUTS_MAX
    };
    if bundle.visible.len() > max {
        let what = "visible inputs";
        return vec![BundleError::TooManyItems { what, max }.finding_at("/visible")];
    }
    let mut findings = entry_findings("labels", &bundle.labels, label_error);
    for (name, input) in &bundle.visible {
        let field = json_pointer("visible", name);
        let error = input_error(bundle, name, input);
        findings.extend(error.map(|it| it.finding_at(&*field)));
        let from = format!("{}/from", field.trim_start_matches('/'));
        findings.extend(entry_findings(&from, &input.from, pointer_error));
        let others = format!("{}/others", field.trim_start_matches('/'));
        findings.extend(entry_findings(&others, &input.others, pointer_error));
        let later = input
            .later
            .iter()
            .flat_map(|it| it.from.iter().chain(&it.except));
        let errors = later.filter_map(|it| pointer_error(it));
        findings.extend(errors.map(|it| it.finding_at(format!("{field}/later"))));
    }
    findings.extend(crowded_tool(bundle));
    if bundle
        .places
        .values()
        .any(|it| !(1..=PLACES_MAX).contains(&it.len()))
    {
        let what = "places for one path, or none";
        findings.push(
            BundleError::TooManyItems {
                what,
                max: PLACES_MAX,
            }
            .finding_at("/places"),
        );
    }
    findings
}

/// Finds a skill or action with more inputs than a verdict can record.
fn crowded_tool(bundle: &Bundle) -> Option<BundleFinding> {
    let mut counts = BTreeMap::<&String, usize>::new();
    for input in bundle.visible.values() {
        let tools: BTreeSet<_> = input.from.keys().chain(input.others.keys()).collect();
        for tool in tools {
            *counts.entry(tool).or_default() += 1;
        }
    }
    let what = "arguments with conditions for one tool";
    counts.values().any(|it| *it > INPUTS_MAX).then(|| {
        BundleError::TooManyItems {
            what,
            max: INPUTS_MAX,
        }
        .finding_at("/visible")
    })
}

fn input_error(bundle: &Bundle, name: &str, input: &VisibleInput) -> Option<BundleError> {
    let base = input.base.as_deref();
    let problem = if !is_identifier(name) || BUILT_IN_KEYS.contains(&name) {
        let name = truncate::chars(name, ENTRY_BYTES_MAX);
        return Some(BundleError::InputName { name });
    } else if bundle.inputs.contains_key(name) {
        "the name is also declared in `inputs`: remove it there"
    } else if input
        .from
        .values()
        .chain(input.others.values())
        .all(BTreeSet::is_empty)
        && input.later.is_none()
    {
        r#"`from` is empty: add an entry such as `"files/write_file": ["/path"]`"#
    } else if base.is_some() && input.kind != ValueType::Path {
        "`base` applies only to the type `path`"
    } else if !input.has_folders()
        && base.is_some_and(|it| paths::argument::normalize(it, None).is_err())
    {
        "`base` must be an absolute path, such as `/srv/work`"
    } else {
        return None;
    };
    Some(BundleError::VisibleInput { problem })
}

pub(crate) fn pointer_error(pointer: &str) -> Option<BundleError> {
    let is_valid = is_json_pointer(pointer) && (1..=ENTRY_BYTES_MAX).contains(&pointer.len());
    (!is_valid).then(|| BundleError::Pointer {
        pointer: truncate::chars(pointer, ENTRY_BYTES_MAX),
    })
}

fn label_error(label: &str) -> Option<BundleError> {
    let is_plain = !label.contains(|c: char| c.is_whitespace() || c.is_control());
    let is_valid = is_plain && (1..=ENTRY_BYTES_MAX).contains(&label.len());
    (!is_valid).then_some(BundleError::Label {
        max: ENTRY_BYTES_MAX,
    })
}

/// Validates a table whose keys are skills or actions.
pub(crate) fn entry_findings(
    field: &str,
    table: &BTreeMap<String, BTreeSet<String>>,
    entry_error: fn(&str) -> Option<BundleError>,
) -> Vec<BundleFinding> {
    let check = |(of, entries): (&String, &BTreeSet<String>)| {
        let error = if !is_skill_or_action(of) {
            let of = truncate::chars(of, ENTRY_BYTES_MAX);
            BundleError::LimitScopeInvalid { of }
        } else if entries.len() > ENTRIES_MAX {
            let what = "entries for one skill or action";
            let max = ENTRIES_MAX;
            BundleError::TooManyItems { what, max }
        } else {
            entries.iter().find_map(|it| entry_error(it))?
        };
        Some(error.finding_at(json_pointer(field, of)))
    };
    table.iter().filter_map(check).collect()
}
