//! Validates a document against its published schema and describes each error.

use contracts::{ids::ExecutionId, plan::Finding, pointer::join, time::Timestamp, truncate};
use serde_json::{Map, Value};

use super::SchemaViolation;

pub const MISSING_MEMBER: &str = "MISSING_MEMBER";
pub const UNKNOWN_MEMBER: &str = "UNKNOWN_MEMBER";
pub const WRONG_TYPE: &str = "WRONG_TYPE";
pub const INVALID_VALUE: &str = "INVALID_VALUE";

/// Maximum number of findings in one response. A 1 MiB body could cause far more, but a caller is unlikely to fix
/// more than this before retrying.
pub const FINDINGS_MAX: usize = 100;

/// Maximum length of a finding's path or message. A submitted field name may be very long.
const FINDING_CHARS_MAX: usize = 256;

/// Returns every error in `input` with its path, sorted.
pub fn validate_document(schema: &Value, input: &Value) -> Vec<Finding> {
    let mut findings = check_formats(schema, input);
    match super::validate_instance(schema, input) {
        Ok(violations) => findings.extend(
            violations
                .into_iter()
                .flat_map(|violation| explain_violation(schema, input, violation)),
        ),
        Err(error) => findings.push(finding(String::new(), INVALID_VALUE, error.to_string())),
    }
    findings.sort();
    findings.dedup();
    findings
}

fn explain_violation(schema: &Value, input: &Value, violation: SchemaViolation) -> Vec<Finding> {
    let subschema = find_subschema(schema, &violation.path);
    // The tag of a variant is a better guide than the number of its errors.
    if violation.keyword == "anyOf" || subschema.is_none_or(|it| variants(it).is_empty()) {
        let causes = violation.causes.iter().cloned();
        let findings: Vec<_> = causes
            .flat_map(|cause| explain_violation(schema, input, cause))
            .collect();
        if !findings.is_empty() {
            return findings;
        }
    }
    match (
        violation.keyword.as_str(),
        subschema,
        input.pointer(&violation.path),
    ) {
        ("additionalProperties", Some(subschema), _)
            if subschema.get("patternProperties").is_some() =>
        {
            let patterns = subschema
                .get("patternProperties")
                .and_then(Value::as_object);
            let patterns: Vec<_> = patterns
                .into_iter()
                .flat_map(Map::keys)
                .map(String::as_str)
                .collect();
            let message = format!(
                "{}: names must match `{}`",
                violation.message,
                patterns.join("` or `")
            );
            vec![finding(violation.path, UNKNOWN_MEMBER, message)]
        }
        ("required" | "additionalProperties", Some(subschema), Some(Value::Object(found))) => {
            field_findings(subschema, &violation, found)
        }
        // An optional field may be null or valid. If it is neither, report only the errors in its value.
        ("anyOf", Some(subschema), Some(found)) => {
            validate_subschema(subschema, schema, found, &violation.path)
        }
        ("oneOf", Some(subschema), Some(found)) if !variants(subschema).is_empty() => {
            let variants = variants(subschema);
            let mut present = variants.iter().filter(|(tag, _)| found.get(tag).is_some());
            if let Some((_, variant)) = present.next()
                && present.next().is_none()
            {
                return validate_subschema(variant, schema, found, &violation.path);
            }
            let tags: Vec<_> = variants.iter().map(|(tag, _)| *tag).collect();
            let message = format!(
                "expected an object with exactly one of the fields `{}`",
                tags.join("`, `")
            );
            vec![finding(violation.path, INVALID_VALUE, message)]
        }
        ("oneOf", Some(subschema), _) => {
            let choices = subschema.get("oneOf").and_then(Value::as_array);
            let choices: Vec<_> = choices
                .into_iter()
                .flatten()
                .flat_map(accepted_strings)
                .collect();
            let message = if choices.is_empty() {
                violation.message
            } else {
                format!("use one of `{}`", choices.join("`, `"))
            };
            vec![finding(violation.path, INVALID_VALUE, message)]
        }
        ("type", _, _) => vec![finding(violation.path, WRONG_TYPE, violation.message)],
        (_, _, _) => vec![finding(violation.path, INVALID_VALUE, violation.message)],
    }
}

/// Validates the value at `path` against one subschema.
fn validate_subschema(subschema: &Value, root: &Value, value: &Value, path: &str) -> Vec<Finding> {
    let findings = validate_document(&with_definitions(subschema, root), value).into_iter();
    findings
        .map(|found| Finding {
            path: format!("{path}{}", found.path),
            ..found
        })
        .collect()
}

/// Returns the alternatives of a `oneOf` by tag, if each is an object whose only field is its tag.
fn variants(schema: &Value) -> Vec<(&str, &Value)> {
    let choices = schema.get("oneOf").and_then(Value::as_array);
    let variants = choices.into_iter().flatten().map(|choice| {
        let is_closed = choice.get("additionalProperties")? == false;
        match choice.get("required")?.as_array()?.as_slice() {
            [tag] if is_closed => Some((tag.as_str()?, choice)),
            _ => None,
        }
    });
    variants.collect::<Option<_>>().unwrap_or_default()
}

/// Returns the strings that one `oneOf` alternative accepts. A generated schema has one `const` alternative per
/// documented string, and one `enum` alternative for the rest.
fn accepted_strings(choice: &Value) -> impl Iterator<Item = &str> {
    let several = choice.get("enum").and_then(Value::as_array);
    let several = several.into_iter().flatten();
    several.chain(choice.get("const")).filter_map(Value::as_str)
}

fn with_definitions(subschema: &Value, root: &Value) -> Value {
    let mut standalone = subschema.clone();
    if let Some(fields) = standalone.as_object_mut()
        && let Some(definitions) = root.get("$defs")
    {
        fields.insert("$defs".to_owned(), definitions.clone());
    }
    standalone
}

/// Returns one finding for each missing or unknown field, at that field's path.
fn field_findings(
    subschema: &Value,
    violation: &SchemaViolation,
    found: &Map<String, Value>,
) -> Vec<Finding> {
    if violation.keyword == "required" {
        let required = subschema.get("required").and_then(Value::as_array);
        return required
            .into_iter()
            .flatten()
            .filter_map(Value::as_str)
            .filter(|name| !found.contains_key(*name))
            .map(|name| {
                let path = join(&violation.path, name);
                finding(path, MISSING_MEMBER, format!("`{name}` is required"))
            })
            .collect();
    }
    let known = subschema.get("properties").and_then(Value::as_object);
    found
        .keys()
        .filter(|name| known.is_none_or(|known| !known.contains_key(*name)))
        .take(FINDINGS_MAX + 1)
        .map(|name| {
            let path = join(&violation.path, name);
            let known = known.into_iter().flat_map(Map::keys);
            finding(
                path,
                UNKNOWN_MEMBER,
                describe_unknown_field(name, known.map(String::as_str)),
            )
        })
        .collect()
}

/// Returns the subschema of `root` for a path in the input, following references.
fn find_subschema<'a>(root: &'a Value, pointer: &str) -> Option<&'a Value> {
    contracts::pointer::tokens(pointer)
        .try_fold(root, |schema, token| {
            let schema = resolve_references(root, schema)?;
            let field = schema.get("properties").and_then(|all| all.get(&token));
            field
                .or_else(|| schema.get("items"))
                .or_else(|| entry_schema(schema))
                .or_else(|| schema.get("additionalProperties"))
        })
        .and_then(|schema| resolve_references(root, schema))
}

/// Returns the schema of the values in a map whose keys must all match one pattern.
fn entry_schema(map: &Value) -> Option<&Value> {
    let patterns = map.get("patternProperties")?.as_object()?;
    if patterns.len() != 1 || map.get("additionalProperties")? != false {
        return None;
    }
    patterns.values().next()
}

fn resolve_references<'a>(root: &'a Value, schema: &'a Value) -> Option<&'a Value> {
    // An optional field is written as `anyOf` its schema or null.
    let schema = match schema.get("anyOf").and_then(Value::as_array) {
        // If there are several alternatives, use the first one that is a reference or is itself optional.
        Some(choices) => choices.iter().find_map(|choice| {
            let nested = choice.get("anyOf").map(|_| choice);
            let named = choice.get("$ref").map(|_| choice);
            nested
                .and_then(|choice| resolve_references(root, choice))
                .or(named)
        })?,
        None => schema,
    };
    match schema.get("$ref").and_then(Value::as_str) {
        Some(reference) => root.pointer(reference.strip_prefix('#')?),
        None => Some(schema),
    }
}

/// Validates the `uuid` and `date-time` formats, which JSON Schema treats only as annotations.
fn check_formats(schema: &Value, input: &Value) -> Vec<Finding> {
    let properties = schema.get("properties").and_then(Value::as_object);
    let mut findings = Vec::new();
    for (name, subschema) in properties.into_iter().flatten() {
        let Some(text) = input.get(name).and_then(Value::as_str) else {
            continue;
        };
        let violation = match subschema.get("format").and_then(Value::as_str) {
            Some("uuid") => text
                .parse::<ExecutionId>()
                .err()
                .map(|error| error.to_string()),
            Some("date-time") => text
                .parse::<Timestamp>()
                .err()
                .map(|error| error.to_string()),
            Some(_) | None => None,
        };
        if let Some(message) = violation {
            findings.push(finding(join("", name), INVALID_VALUE, message));
        }
    }
    findings
}

#[expect(
    clippy::needless_pass_by_value,
    reason = "callers build both strings for the finding"
)]
pub fn finding(path: String, code: &str, message: String) -> Finding {
    Finding {
        path: truncate::with_ellipsis(&path, FINDING_CHARS_MAX),
        code: code.to_owned(),
        message: truncate::with_ellipsis(&message, FINDING_CHARS_MAX),
    }
}

/// Returns the error message for an unknown field name.
pub fn describe_unknown_field<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    match nearest(name, known) {
        Some(nearest) => format!("unknown field; did you mean `{nearest}`?"),
        None => "unknown field".to_owned(),
    }
}

/// Finds a known name that `name` may be a typo of: one letter added, removed, changed or transposed. Ignores case.
pub fn nearest<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let plain = |text: &str| -> Vec<char> {
        let letters = text.chars().filter(|c| !matches!(c, '-' | '_' | ' '));
        letters.flat_map(char::to_lowercase).take(64).collect()
    };
    let name = plain(name);
    known
        .into_iter()
        .find(|known| is_typo(&name, &plain(known)))
}

fn is_typo(one: &[char], other: &[char]) -> bool {
    // Skip names shorter than three letters, which would match too many unrelated names.
    if one.len().min(other.len()) < 3 {
        return false;
    }
    let same = one.iter().zip(other).take_while(|(a, b)| a == b).count();
    let rest = |text: &[char]| text.get(same..).unwrap_or_default().to_vec();
    match (rest(one).as_slice(), rest(other).as_slice()) {
        ([], []) => true,
        ([_, one @ ..], other) if one == other => true,
        (one, [_, other @ ..]) if one == other => true,
        ([_, one @ ..], [_, other @ ..]) if one == other => true,
        ([a, b, one @ ..], [c, d, other @ ..]) => a == d && b == c && one == other,
        (_, _) => false,
    }
}
