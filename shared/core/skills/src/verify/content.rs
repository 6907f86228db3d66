//! Checks of the manifest's own content.

use std::collections::BTreeSet;

use compiler::schema::{self, SchemaDialect};
use contracts::{
    manifest::{ActionDefinition, AmountPointer, ArtifactFile, Playbook, SkillManifest},
    template::Template,
    truncate,
};
use serde_json::Value;

use super::{Request, Runtime};
use crate::{
    entry_point::{self, is_reserved},
    manifest_error::ManifestError,
};

const SCHEMA_VERSION: &str = "1.0.0";

/// The maximum length of an identifying string, which is enough for a URL with a commit hash. These strings are
/// compared and displayed but never parsed.
const TEXT_CHARS_MAX: usize = 512;

/// The maximum number of an action's inputs that are visible to policies, and the maximum length of their names.
/// Every verdict includes them.
const VISIBLE_MAX: usize = 16;
const NAME_BYTES_MAX: usize = 64;

/// The minimum phrase length. A shorter phrase would match unrelated text by chance.
const PHRASE_CHARS_MIN: usize = 3;

pub(super) fn schema_version(manifest: &SkillManifest, errors: &mut Vec<ManifestError>) {
    if manifest.schema_version != SCHEMA_VERSION {
        errors.push(ManifestError::SchemaVersion(truncate::chars(
            &manifest.schema_version,
            40,
        )));
    }
}

pub(super) fn identity(request: &Request<'_>, errors: &mut Vec<ManifestError>) {
    let skill = &request.manifest.skill;
    for (field, asked, found) in [
        ("skill.key", request.skill_key.as_str(), &skill.key),
        ("skill.version", request.version.as_str(), &skill.version),
    ] {
        if asked != found {
            errors.push(ManifestError::RequestMismatch {
                member: field,
                asked: asked.to_owned(),
                found: truncate::chars(found, 200),
            });
        }
    }
}

pub(super) fn reserved_key(manifest: &SkillManifest, errors: &mut Vec<ManifestError>) {
    if is_reserved(&manifest.skill.key) {
        errors.push(ManifestError::ReservedKey(manifest.skill.key.clone()));
    }
}

pub(super) fn entry_point(manifest: &SkillManifest, errors: &mut Vec<ManifestError>) {
    if let Err(error) = entry_point::check(&manifest.skill.entry_point, &manifest.skill.key) {
        errors.push(error.into());
    }
}

pub(super) fn publisher(manifest: &SkillManifest, errors: &mut Vec<ManifestError>) {
    text("publisher.id", &manifest.publisher.id, errors);
    text(
        "publisher.provenance",
        &manifest.publisher.provenance,
        errors,
    );
}

pub(super) fn artifact(manifest: &SkillManifest, errors: &mut Vec<ManifestError>) {
    text("artifact.digest", &manifest.artifact.digest, errors);
    let mut seen = BTreeSet::new();
    for file in manifest.artifact.files.given().into_iter().flatten() {
        if let Some(problem) = file_problem(file, &mut seen) {
            errors.push(ManifestError::ArtifactFile {
                path: truncate::chars(&file.path, 200),
                problem,
            });
        }
    }
}

fn file_problem<'a>(file: &'a ArtifactFile, seen: &mut BTreeSet<&'a str>) -> Option<&'static str> {
    let inside = |part: &str| !matches!(part, "" | "." | "..");
    if !file.path.split('/').all(inside) || file.path.contains(['\\', '\0']) {
        return Some("its path must stay inside the artifact, without `..` or a leading `/`");
    }
    if file.digest.is_empty() {
        return Some("its digest is empty");
    }
    if file.size < 0 {
        return Some("its size is negative");
    }
    (!seen.insert(&file.path)).then_some("it is listed twice")
}

pub(super) fn artifact_digest(request: &Request<'_>, errors: &mut Vec<ManifestError>) {
    let signed = &request.manifest.artifact.digest;
    if request.artifact_digest != signed {
        errors.push(ManifestError::ArtifactDigest {
            found: truncate::chars(request.artifact_digest, 200),
            signed: truncate::chars(signed, 200),
        });
    }
}

/// The kinds of schemas that a manifest may contain, and the remaining bytes for their patterns.
struct SchemaLimits {
    dialect: SchemaDialect,
    remaining_bytes: usize,
}

pub(super) fn metadata(
    manifest: &SkillManifest,
    runtime: &Runtime<'_>,
    errors: &mut Vec<ManifestError>,
) {
    match manifest.skill_metadata() {
        Err(error) => errors.push(ManifestError::Metadata(truncate::chars(
            &error.to_string(),
            300,
        ))),
        Ok(metadata)
            if !runtime.accepts_version_4_fields
                && metadata.actions.values().any(has_version_4_field) =>
        {
            errors.push(ManifestError::Metadata(
                "an action has an unknown field".to_owned(),
            ));
        }
        Ok(metadata) => {
            let mut limits = SchemaLimits {
                dialect: runtime.dialect,
                remaining_bytes: runtime.patterns_bytes,
            };
            for (name, definition) in &metadata.actions {
                let path = format!("metadata/actions/{name}");
                action(&path, definition, &mut limits, errors);
            }
            for (name, definition) in &metadata.playbooks {
                text(&format!("metadata/playbooks/{name}"), name, errors);
                let path = format!("metadata/playbooks/{name}");
                playbook(&path, definition, &mut limits, errors);
            }
        }
    }
}

fn has_version_4_field(action: &ActionDefinition) -> bool {
    let amount = action.amount.as_ref();
    action.summary.is_some()
        || amount.is_some_and(|it| !it.plus.is_empty() || !it.unknown_if.is_empty())
}

fn action(
    path: &str,
    action: &ActionDefinition,
    limits: &mut SchemaLimits,
    errors: &mut Vec<ManifestError>,
) {
    json_schema(format!("{path}/input"), &action.input, limits, errors);
    json_schema(format!("{path}/output"), &action.output, limits, errors);
    if let Some(Err(expected)) = action.summary.as_deref().map(Template::parse) {
        let path = format!("{path}/summary");
        errors.push(ManifestError::Limit { path, expected });
    }
    if let Some(amount) = &action.amount {
        self::amount(&format!("{path}/amount"), amount, errors);
    }
    for (name, pointer) in &action.visible {
        json_pointer(format!("{path}/visible/{name}"), pointer, errors);
    }
    let sensitive = action.sensitive_inputs.iter().flatten();
    for (pointer, _) in sensitive.clone() {
        json_pointer(format!("{path}/sensitiveInputs"), pointer, errors);
    }
    let targets = action.targets.iter().flatten();
    for (pointer, _) in targets.clone() {
        json_pointer(format!("{path}/targets"), pointer, errors);
    }
    for pointer in action.trusted_outputs.keys() {
        json_pointer(format!("{path}/trustedOutputs"), pointer, errors);
    }
    let is_name = |name: &String| {
        let is_letter = |c: char| c.is_ascii_alphanumeric() || c == '_';
        name.len() <= NAME_BYTES_MAX && name.chars().all(is_letter)
    };
    let retry = action.retry.unwrap_or_default();
    for (field, is_valid, expected) in [
        (
            "timeoutMs",
            action.timeout_ms != Some(0),
            "at least 1 millisecond",
        ),
        (
            "visible",
            action.visible.len() <= VISIBLE_MAX && action.visible.keys().all(is_name),
            "at most 16 inputs, with names made of letters, digits and `_`",
        ),
        (
            "sensitiveInputs",
            sensitive.count() <= VISIBLE_MAX,
            "at most 16 pointers",
        ),
        (
            "targets",
            targets.count() <= super::TARGETS_MAX,
            "at most 128 pointers",
        ),
        (
            "trustedOutputs",
            action.trusted_outputs.len() <= VISIBLE_MAX,
            "at most 16 pointers",
        ),
        (
            "retry/maxAttempts",
            retry.max_attempts > 0,
            "at least 1, which means no retry",
        ),
        (
            "retry/backoffMsMax",
            retry.backoff_ms_max >= retry.backoff_ms,
            "at least `backoffMs`",
        ),
    ] {
        if !is_valid {
            errors.push(ManifestError::Limit {
                path: format!("{path}/{field}"),
                expected,
            });
        }
    }
}

fn amount(path: &str, amount: &AmountPointer, errors: &mut Vec<ManifestError>) {
    const ONE_UNIT: &str = "a JSON pointer, unless `decimal` is specified instead";
    for (field, pointer) in [
        ("minor", &amount.minor),
        ("decimal", &amount.decimal),
        ("currency", &amount.currency),
    ] {
        if let Some(pointer) = pointer {
            json_pointer(format!("{path}/{field}"), pointer, errors);
        }
    }
    for (index, added) in amount.plus.iter().enumerate() {
        let path = format!("{path}/plus/{index}");
        for (field, pointer) in [
            ("minor", &added.minor),
            ("decimal", &added.decimal),
            ("currency", &added.currency),
        ] {
            if let Some(pointer) = pointer {
                json_pointer(format!("{path}/{field}"), pointer, errors);
            }
        }
        if added.minor.is_some() == added.decimal.is_some() {
            errors.push(ManifestError::Limit {
                path: format!("{path}/minor"),
                expected: ONE_UNIT,
            });
        }
    }
    let is_code = |code: &String| code.len() == 3 && code.bytes().all(|b| b.is_ascii_uppercase());
    for (field, is_valid, expected) in [
        (
            "minor",
            amount.minor.is_some() != amount.decimal.is_some(),
            ONE_UNIT,
        ),
        (
            "currency",
            amount.currency.is_some() || amount.default_currency.is_some(),
            "a JSON pointer, unless `defaultCurrency` is specified",
        ),
        (
            "defaultCurrency",
            amount.default_currency.as_ref().is_none_or(is_code),
            "an ISO 4217 code such as `USD`",
        ),
    ] {
        if !is_valid {
            errors.push(ManifestError::Limit {
                path: format!("{path}/{field}"),
                expected,
            });
        }
    }
}

fn playbook(
    path: &str,
    playbook: &Playbook,
    limits: &mut SchemaLimits,
    errors: &mut Vec<ManifestError>,
) {
    json_schema(format!("{path}/params"), &playbook.params, limits, errors);
    for (index, phrase) in playbook.phrases.iter().enumerate() {
        if phrase.chars().filter(|c| !c.is_whitespace()).count() < PHRASE_CHARS_MIN {
            errors.push(ManifestError::Phrase {
                path: format!("{path}/phrases/{index}"),
                min: PHRASE_CHARS_MIN,
            });
        }
    }
    let steps = playbook.draft.get("steps").and_then(Value::as_array);
    if steps.is_none_or(Vec::is_empty) {
        errors.push(ManifestError::PlaybookDraft {
            path: format!("{path}/draft"),
        });
    }
}

fn json_schema(
    path: String,
    schema: &Value,
    limits: &mut SchemaLimits,
    errors: &mut Vec<ManifestError>,
) {
    if let Err(source) =
        schema::check_with_dialect(limits.dialect, schema, &mut limits.remaining_bytes)
    {
        errors.push(ManifestError::Schema { path, source });
    }
}

fn json_pointer(path: String, pointer: &str, errors: &mut Vec<ManifestError>) {
    if !is_json_pointer(pointer) {
        errors.push(ManifestError::Pointer {
            path,
            pointer: truncate::chars(pointer, 200),
        });
    }
}

/// Returns true for a valid JSON pointer (RFC 6901, section 3).
pub fn is_json_pointer(text: &str) -> bool {
    let escapes = || {
        text.split('~')
            .skip(1)
            .all(|rest| rest.starts_with(['0', '1']))
    };
    (text.is_empty() || text.starts_with('/')) && escapes()
}

fn text(field: &str, value: &str, errors: &mut Vec<ManifestError>) {
    let allowed = |c: char| !c.is_whitespace() && !c.is_control();
    if value.is_empty() || value.chars().count() > TEXT_CHARS_MAX || !value.chars().all(allowed) {
        errors.push(ManifestError::InvalidString {
            member: truncate::chars(field, 200),
            max: TEXT_CHARS_MAX,
        });
    }
}
