//! Finds authoring errors in a manifest, when it is signed and before it is installed.
//!
//! These checks are separate from [`mod@crate::verify`] because replay reruns `verify` for every past installation.
//! Adding a check here therefore does not invalidate skills that are already installed.

mod playbooks;
pub mod pointers;

use compiler::{
    draft::{self, Findings},
    schema::{
        SchemaLookup,
        findings::{
            INVALID_VALUE, MISSING_MEMBER, UNKNOWN_MEMBER, WRONG_TYPE, finding, nearest,
            validate_document,
        },
        subschema_at, types,
    },
};
use contracts::{
    ids::ActionName,
    manifest::{
        ActionDefinition, AmountPointer, Effect, Playbook, SkillManifest, VerificationIssue,
    },
    plan::Finding,
    pointer::join,
};
use serde_json::{Map, Value};

use crate::{
    manifest_error::{Code, ManifestError},
    verify::manifest_errors,
};

/// The fields of `metadata` that the control plane reads.
const KNOWN_FIELDS: [&str; 3] = ["description", "actions", "playbooks"];

/// Findings, each with a JSON pointer into the manifest.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Review {
    /// Errors that prevent the manifest from being installed.
    pub errors: Vec<Finding>,
    /// Warnings about a manifest that can be installed but may not behave as its author intends.
    pub warnings: Vec<Finding>,
}

/// Checks the rules that apply only to new manifests.
pub fn review(manifest: &SkillManifest) -> Review {
    let mut review = Review::default();
    let Some(metadata) = manifest.metadata.given() else {
        return review;
    };
    check_fields(metadata, &mut review);
    for (name, action) in object(metadata, "actions", &mut review) {
        let path = join("/metadata/actions", name);
        if let Err(error) = name.parse::<ActionName>() {
            review.error(&path, INVALID_VALUE, error.to_string());
        }
        if let Some(action) = validate(&path, &ActionDefinition::schema(), action, &mut review) {
            check_limits(&path, action, &mut review);
            if let Ok(action) = serde_json::from_value(action.clone()) {
                check_amount(&path, &action, &mut review);
                check_visible_inputs(&path, &action, &mut review);
                check_repetition(&path, &action, &mut review);
                for (field, message) in pointers::unmatched(&action) {
                    review.warn(&join(&path, field), INVALID_VALUE, message);
                }
            }
        }
    }
    for (name, playbook) in object(metadata, "playbooks", &mut review) {
        let path = join("/metadata/playbooks", name);
        if let Some(playbook) = validate(&path, &Playbook::schema(), playbook, &mut review) {
            playbooks::check(&path, manifest, playbook, &mut review);
        }
    }
    review.errors.sort();
    review.warnings.sort();
    review
}

/// Returns all warnings and every error that prevents installing a manifest, regardless of who signs it. Compiles
/// the manifest's schemas, which can be slow.
pub fn full_review(manifest: &SkillManifest) -> Review {
    let mut review = review(manifest);
    let mut others = manifest_errors(manifest);
    // If the manifest does not parse, prefer the per-field errors from schema validation.
    if !review.errors.is_empty() {
        others.retain(|error| !matches!(error, ManifestError::Metadata(_)));
    }
    let others: Vec<Finding> = others.iter().map(finding_from_error).collect();
    // Drop duplicates: the review and the verification checks may report the same invalid value.
    review.errors.retain(|error| {
        !others
            .iter()
            .any(|other| is_within(&other.path, &error.path))
    });
    review.errors.extend(others);
    review.errors.sort();
    review
}

/// Returns the review errors as verification issues, for a caller that verifies a manifest before installing it.
pub fn issues(manifest: &SkillManifest) -> Vec<VerificationIssue> {
    let errors = review(manifest).errors.into_iter();
    let issues = errors.map(|error| VerificationIssue {
        code: Code::ManifestInvalid.as_str().to_owned(),
        message: format!("`{}`: {}", error.path, error.message),
        is_lowering: false,
    });
    issues.collect()
}

/// Adds the manifest path to each verification issue that has one.
pub fn with_paths(manifest: &SkillManifest, issues: Vec<Finding>) -> Vec<Finding> {
    let errors = manifest_errors(manifest);
    let issues = issues.into_iter().map(|issue| {
        let error = errors.iter().find(|it| it.to_string() == issue.message);
        Finding {
            path: error.map_or(issue.path, ManifestError::path),
            ..issue
        }
    });
    issues.collect()
}

fn finding_from_error(error: &ManifestError) -> Finding {
    finding(error.path(), error.code().as_str(), error.to_string())
}

/// Returns true if a JSON pointer equals `other` or is nested under it.
fn is_within(pointer: &str, other: &str) -> bool {
    let rest = pointer.strip_prefix(other);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

impl Review {
    fn error(&mut self, path: &str, code: &str, message: String) {
        self.errors.push(finding(path.to_owned(), code, message));
    }

    fn warn(&mut self, path: &str, code: &str, message: String) {
        self.warnings.push(finding(path.to_owned(), code, message));
    }
}

/// Checks the field names of `metadata`. Other systems may add their own fields, which are ignored, but actions or
/// playbooks under a misspelled name would be lost silently.
fn check_fields(metadata: &Map<String, Value>, review: &mut Review) {
    for (name, value) in metadata {
        if KNOWN_FIELDS.contains(&name.as_str()) {
            continue;
        }
        let path = join("/metadata", name);
        match nearest(name, KNOWN_FIELDS) {
            Some(suggestion) if value.is_object() && !metadata.contains_key(suggestion) => review
                .error(
                    &path,
                    UNKNOWN_MEMBER,
                    format!("unknown field: did you mean `{suggestion}`?"),
                ),
            Some(_) | None => review.warn(
                &path,
                UNKNOWN_MEMBER,
                "the control plane ignores this field".to_owned(),
            ),
        }
    }
}

fn object<'a>(
    metadata: &'a Map<String, Value>,
    name: &str,
    review: &mut Review,
) -> impl Iterator<Item = (&'a String, &'a Value)> + use<'a> {
    let fields = match metadata.get(name) {
        Some(Value::Object(fields)) => Some(fields),
        None => None,
        Some(_) => {
            let path = join("/metadata", name);
            review.error(&path, WRONG_TYPE, "must be an object".to_owned());
            None
        }
    };
    fields.into_iter().flatten()
}

/// Returns the value if it matches its schema, and records the errors otherwise.
fn validate<'a>(
    path: &str,
    schema: &Value,
    value: &'a Value,
    review: &mut Review,
) -> Option<&'a Value> {
    let found = validate_document(schema, value);
    let is_valid = found.is_empty();
    review.errors.extend(found.into_iter().map(|found| Finding {
        path: format!("{path}{}", found.path),
        ..found
    }));
    is_valid.then_some(value)
}

/// Checks the limits of an action. A manifest is subject to the same limits as a draft.
fn check_limits(path: &str, action: &Value, review: &mut Review) {
    let mut findings = Findings::default();
    if let Some(retry) = action.get("retry").filter(|it| !it.is_null()) {
        draft::retry(&format!("{path}/retry"), retry, &mut findings);
    }
    if let Some(timeout) = action.get("timeoutMs").filter(|it| !it.is_null()) {
        draft::timeout(&format!("{path}/timeoutMs"), timeout, &mut findings);
    }
    review.errors.extend(findings.into_sorted());
}

/// Checks that the JSON pointers in an action's `amount` refer to inputs of the right type. Policies read the
/// amount only through these pointers, so a wrong pointer would hide it from them.
fn check_amount(path: &str, action: &ActionDefinition, review: &mut Review) {
    let Some(amount) = &action.amount else {
        if action.effect == Effect::Money {
            let message = "this action moves money but does not specify its amount, so policies cannot see it: add `amount`";
            review.warn(&join(path, "amount"), MISSING_MEMBER, message.to_owned());
        }
        return;
    };
    let main = [&amount.minor, &amount.decimal, &amount.currency];
    let added = amount.plus.iter().enumerate().map(|(index, it)| {
        let pointers = [&it.minor, &it.decimal, &it.currency];
        (format!("{path}/amount/plus/{index}"), pointers)
    });
    let all = [(format!("{path}/amount"), main)].into_iter().chain(added);
    for (path, [minor, decimal, currency]) in all {
        for (field, at, kinds) in [
            ("minor", minor, ["integer", "number"].as_slice()),
            ("decimal", decimal, &["string", "number", "integer"]),
            ("currency", currency, &["string"]),
        ] {
            if let Some(at) = at {
                check_pointer(&join(&path, field), action, &first_item(at), kinds, review);
            }
        }
    }
}

/// Replaces each `*` of a pointer with the index of the first item.
fn first_item(pointer: &str) -> String {
    let tokens = pointer.split('/');
    let tokens = tokens.map(|it| if it == AmountPointer::EACH { "0" } else { it });
    tokens.collect::<Vec<_>>().join("/")
}

/// Warns if `retry` alone lets an effect be repeated after an unknown outcome.
fn check_repetition(path: &str, action: &ActionDefinition, review: &mut Review) {
    let is_retried = action.retry.is_some_and(|it| it.max_attempts > 1);
    if is_retried && action.effect > Effect::Write && action.remembers_keys.is_none() {
        let message = "with `retry`, a call with an unknown outcome is sent again: set `remembersKeys` to `true` if the \
                       worker deduplicates calls, and to `false` otherwise";
        review.warn(
            &join(path, "remembersKeys"),
            MISSING_MEMBER,
            message.to_owned(),
        );
    }
}

/// Checks the pointers to the inputs that are visible to policies.
fn check_visible_inputs(path: &str, action: &ActionDefinition, review: &mut Review) {
    for (name, at) in &action.visible {
        let path = join(&format!("{path}/visible"), name);
        let kinds = ["string", "integer", "number", "boolean"];
        check_pointer(&path, action, at, &kinds, review);
    }
}

/// Checks that the input schema allows a value of one of these types at a pointer.
fn check_pointer(
    path: &str,
    action: &ActionDefinition,
    pointer: &str,
    kinds: &[&str],
    review: &mut Review,
) {
    match subschema_at(&action.input, pointer) {
        SchemaLookup::Found(schema) => {
            let found = types(schema);
            if !found.is_empty() && !kinds.iter().any(|kind| found.contains(kind)) {
                let message = format!(
                    "the input at `{pointer}` has type {}, but must have type {}",
                    found.join(" or "),
                    kinds.first().copied().unwrap_or_default()
                );
                review.error(path, WRONG_TYPE, message);
            }
        }
        SchemaLookup::Open if !is_listed(&action.input, pointer) => {}
        SchemaLookup::Open | SchemaLookup::Absent => {
            let names = action.input.get("properties").and_then(Value::as_object);
            let names = names.into_iter().flat_map(Map::keys).take(10);
            let names: Vec<_> = names.map(|name| format!("`{}`", join("", name))).collect();
            let message = format!(
                "the input schema has no field at `{pointer}`; its fields are {}",
                names.join(", ")
            );
            review.error(path, INVALID_VALUE, message);
        }
    }
}

/// Returns true if the parent schema of `pointer` lists its fields, in which case an unlisted field is probably a
/// mistake.
fn is_listed(schema: &Value, pointer: &str) -> bool {
    /// Keywords that may describe fields outside `properties`.
    const ELSEWHERE: [&str; 10] = [
        "$ref",
        "$dynamicRef",
        "allOf",
        "anyOf",
        "oneOf",
        "if",
        "dependentSchemas",
        "patternProperties",
        "propertyNames",
        "unevaluatedProperties",
    ];
    let parent = pointer.rsplit_once('/').map_or("", |(parent, _)| parent);
    let SchemaLookup::Found(parent) = subschema_at(schema, parent) else {
        return false;
    };
    parent.get("properties").is_some() && !ELSEWHERE.iter().any(|it| parent.get(it).is_some())
}
