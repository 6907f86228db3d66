//! Reads JSON input, and reports each error with its path.

use contracts::{
    canonical::parsing::{
        JsonParseError, Reader,
        locations::{ContentError, ContentErrorKind},
    },
    plan::Finding,
    pointer::join,
    problem::{Code, Problem},
};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use serde_path_to_error::{Path, Segment};

use crate::schema::findings::{FINDINGS_MAX, INVALID_VALUE, finding, validate_document};

/// Parses a JSON object other than the input of an API operation, such as a token. Decimals are rounded to doubles.
pub fn parse(bytes: &[u8]) -> Result<Map<String, Value>, Problem> {
    object(read(Reader::THIRD_PARTY, bytes)?)
}

pub fn object(value: Value) -> Result<Map<String, Value>, Problem> {
    match value {
        Value::Object(fields) => Ok(fields),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => {
            Err(Problem::of(Code::InvalidJson))
        }
    }
}

pub fn read(reader: Reader, bytes: &[u8]) -> Result<Value, Problem> {
    reader.value(bytes).map_err(problem_from_read_error)
}

pub fn problem_from_read_error(error: JsonParseError) -> Problem {
    match error {
        JsonParseError::NotJson { .. } => Problem::new(Code::InvalidJson, error.to_string()),
        JsonParseError::TooDeep(_) => Problem::new(Code::TooDeep, error.to_string()),
        JsonParseError::TooManyValues(_) => Problem::new(Code::BodyTooLarge, error.to_string()),
        JsonParseError::InvalidContent(errors) => problem_from_errors(&errors),
    }
}

pub fn problem_from_errors(errors: &[ContentError]) -> Problem {
    let findings = errors.iter().map(|error| {
        let Finding {
            path,
            code,
            message,
        } = error.into();
        finding(path, &code, message)
    });
    let findings = findings.collect();
    let is_duplicate =
        |error: &ContentError| matches!(error.kind, ContentErrorKind::DuplicateField { .. });
    if errors.iter().any(is_duplicate) {
        Problem::new(Code::InvalidJson, "the JSON contains a duplicate field")
            .with_findings(findings)
    } else {
        invalid(findings)
    }
}

pub const DUPLICATE_MEMBER: &str = "DUPLICATE_MEMBER";

/// Validates `input` against `schema` and deserializes it, or returns all schema violations. Used for values other
/// than the input of an API operation.
pub fn parse_with_schema<T: DeserializeOwned>(
    schema: &Value,
    input: &Value,
) -> Result<T, Vec<Finding>> {
    let findings = validate_document(schema, input);
    if !findings.is_empty() {
        return Err(findings);
    }
    serde_path_to_error::deserialize(input).map_err(|error| {
        let message = error.inner().to_string();
        vec![finding(pointer(error.path()), INVALID_VALUE, message)]
    })
}

/// Builds an `INVALID_INPUT` problem from the findings.
pub fn invalid(mut findings: Vec<Finding>) -> Problem {
    let detail = match findings.as_slice() {
        [one] if one.path.is_empty() => one.message.clone(),
        [one] => format!("`{}`: {}", one.path, one.message),
        several if several.len() > FINDINGS_MAX => {
            format!(
                "more than {FINDINGS_MAX} validation errors; see the findings for the first of them"
            )
        }
        several => format!(
            "{} validation errors; see the findings for details",
            several.len()
        ),
    };
    findings.truncate(FINDINGS_MAX);
    Problem::new(Code::InvalidInput, detail).with_findings(findings)
}

pub fn one_finding(path: &str, code: &str, message: String) -> Problem {
    invalid(vec![finding(path.to_owned(), code, message)])
}

pub fn pointer(path: &Path) -> String {
    path.iter()
        .fold(String::new(), |pointer, segment| match segment {
            Segment::Seq { index } => join(&pointer, &index.to_string()),
            Segment::Map { key } | Segment::Enum { variant: key } => join(&pointer, key),
            Segment::Unknown => pointer,
        })
}
