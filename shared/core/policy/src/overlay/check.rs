//! Validates a bundle's labels and visible inputs.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    bundle::{Bundle, BundleFinding},
    truncate,
    visible::{ValueType, VisibleInput},
};
use skills::verify::is_json_pointer;

use super::path;
use crate::{
    bundle_error::BundleError,
    limits::{
        BUILT_IN_KEYS,
        check::{is_skill_or_action, json_pointer},
    },
    load::is_identifier,
};

/// The maximum number of visible inputs. Every verdict records their values.
const INPUTS_MAX: usize = 32;

/// The maximum number of pointers or labels for one skill or action.
const ENTRIES_MAX: usize = 16;

/// The maximum length of a pointer or a label, in bytes.
const ENTRY_BYTES_MAX: usize = 200;

pub(crate) fn findings(bundle: &Bundle) -> Vec<BundleFinding> {
    if bundle.visible.len() > INPUTS_MAX {
        let what = "visible inputs";
        let max = INPUTS_MAX;
        return vec![BundleError::TooManyItems { what, max }.finding_at("/visible")];
    }
    let mut findings = entry_findings("labels", &bundle.labels, label_error);
    for (name, input) in &bundle.visible {
        let field = json_pointer("visible", name);
        let error = input_error(bundle, name, input);
        findings.extend(error.map(|it| it.finding_at(&*field)));
        let from = format!("{}/from", field.trim_start_matches('/'));
        findings.extend(entry_findings(&from, &input.from, pointer_error));
    }
    findings
}

fn input_error(bundle: &Bundle, name: &str, input: &VisibleInput) -> Option<BundleError> {
    let base = input.base.as_deref();
    let problem = if !is_identifier(name) || BUILT_IN_KEYS.contains(&name) {
        let name = truncate::chars(name, ENTRY_BYTES_MAX);
        return Some(BundleError::InputName { name });
    } else if bundle.inputs.contains_key(name) {
        "the name is also declared in `inputs`: remove it there"
    } else if input.from.values().all(BTreeSet::is_empty) {
        r#"`from` is empty: add an entry such as `"files/write_file": ["/path"]`"#
    } else if base.is_some() && input.kind != ValueType::Path {
        "`base` applies only to the type `path`"
    } else if base.is_some_and(|it| path::normalize(it, None).is_err()) {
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
