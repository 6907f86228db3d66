//! Parses `CloudEvents` 1.0 with JSON data, received over HTTP or NATS. In structured mode, one JSON object is the
//! whole event. In binary mode, the attributes are in headers.
//!
//! The only accepted type is `controlPlane.intent.submit`, whose data is that operation's input. `source` and `id`
//! together form the idempotency key. Unknown attributes are ignored. Unlike the SDK's parsers, this module reports
//! all errors at once.

use std::{borrow::Cow, collections::BTreeMap};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use cloudevents::{Event, EventBuilder as _, EventBuilderV10};
use compiler::{
    input::DUPLICATE_MEMBER,
    schema::findings::{INVALID_VALUE, MISSING_MEMBER, WRONG_TYPE, finding as found_at},
};
use contracts::{
    plan::Finding,
    registry::cloud_events::{ID_CHARS_MAX, OPERATION, SOURCE_CHARS_MAX},
};
use edge::http::body::{self, JSON};
use percent_encoding::percent_decode_str;
use serde_json::{Map, Value};

/// The prefix of attribute headers in binary mode.
const HEADER_PREFIX: &str = "ce-";

/// Returns whether any of these headers is an event attribute.
pub fn is_binary<'a>(mut names: impl Iterator<Item = &'a str>) -> bool {
    names.any(|name| attribute(name).is_some())
}

/// Parses an event in structured mode, or returns all of its errors.
pub fn parse_structured(mut event: Map<String, Value>) -> Result<Event, Vec<Finding>> {
    let mut findings = Vec::new();
    let data = match (event.remove("data"), event.remove("data_base64")) {
        (Some(data), None) => object(data, "/data", &mut findings),
        (None, Some(encoded)) => decode_base64_data(&encoded, &mut findings),
        (None, None) => {
            let message = "must contain the input of `controlPlane.intent.submit`".to_owned();
            findings.push(finding("/data", MISSING_MEMBER, message));
            None
        }
        (Some(_), Some(_)) => {
            let message = "specify either `data` or `data_base64`, not both".to_owned();
            findings.push(finding("/data_base64", DUPLICATE_MEMBER, message));
            None
        }
    };
    let mut attributes = BTreeMap::new();
    for (name, value) in event {
        match value {
            Value::String(text) => {
                attributes.insert(name, text);
            }
            Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_)
                if SUPPORTED_ATTRIBUTES.contains(&name.as_str()) =>
            {
                let message = "must be a string".to_owned();
                findings.push(finding(&format!("/{name}"), WRONG_TYPE, message));
            }
            // Null is treated as absent, and ignored attributes may have any type.
            Value::Null
            | Value::Bool(_)
            | Value::Number(_)
            | Value::Array(_)
            | Value::Object(_) => {}
        }
    }
    build_event(&attributes, data, findings)
}

/// Parses an event in binary mode from its headers and body, or returns all of its errors.
pub fn parse_binary<'a>(
    headers: impl Iterator<Item = (&'a str, &'a [u8])>,
    data: Value,
) -> Result<Event, Vec<Finding>> {
    let mut findings = Vec::new();
    let mut attributes = BTreeMap::new();
    for (name, value) in headers {
        let Some(name) = attribute(name) else {
            continue;
        };
        let path = format!("/{name}");
        let Some(text) = decode_header(value) else {
            let message = "must be percent-encoded UTF-8".to_owned();
            findings.push(finding(&path, INVALID_VALUE, message));
            continue;
        };
        if attributes.insert(name, text).is_some() {
            let message = "duplicate header".to_owned();
            findings.push(finding(&path, DUPLICATE_MEMBER, message));
        }
    }
    // The media type of the body takes precedence.
    attributes.remove("datacontenttype");
    let data = object(data, "/data", &mut findings);
    build_event(&attributes, data, findings)
}

/// Decodes the value of an attribute in binary mode.
pub fn decode_header(value: &[u8]) -> Option<String> {
    let text = unquote(std::str::from_utf8(value).ok()?);
    let decoded = percent_decode_str(&text).decode_utf8();
    decoded.ok().map(Cow::into_owned)
}

/// The supported attributes. All others are ignored.
const SUPPORTED_ATTRIBUTES: [&str; 6] = [
    "specversion",
    "id",
    "source",
    "type",
    "datacontenttype",
    "traceparent",
];

fn build_event(
    attributes: &BTreeMap<String, String>,
    data: Option<Map<String, Value>>,
    mut findings: Vec<Finding>,
) -> Result<Event, Vec<Finding>> {
    let mut check = |name: &'static str, expected: &str, is_valid: &dyn Fn(&str) -> bool| {
        let path = format!("/{name}");
        // An attribute of the wrong type has already been reported.
        let is_reported = findings.iter().any(|it| it.path == path);
        match attributes.get(name) {
            Some(text) if is_valid(text) => Some(text.clone()),
            Some(_) => {
                findings.push(finding(&path, INVALID_VALUE, format!("must be {expected}")));
                None
            }
            None if is_reported => None,
            None => {
                findings.push(finding(
                    &path,
                    MISSING_MEMBER,
                    format!("is required and must be {expected}"),
                ));
                None
            }
        }
    };
    let submit = OPERATION.entry().key;
    check("specversion", "`1.0`", &|text| text == "1.0");
    check("type", &format!("`{submit}`"), &|text| text == submit);
    let id = format!("1 to {ID_CHARS_MAX} characters long, without control characters");
    let id = check("id", &id, &|text| {
        is_printable(text, ID_CHARS_MAX) && !text.trim().is_empty()
    });
    let source = format!("a URI reference of 1 to {SOURCE_CHARS_MAX} characters");
    let source = check("source", &source, &|text| {
        is_printable(text, SOURCE_CHARS_MAX) && !text.contains(char::is_whitespace)
    });
    if attributes.contains_key("datacontenttype") {
        check("datacontenttype", "`application/json` or omitted", &is_json);
    }
    match (id, source, data) {
        (Some(id), Some(source), Some(data)) if findings.is_empty() => {
            let mut event = EventBuilderV10::new()
                .id(id)
                .source(source)
                .ty(submit)
                .data(JSON, Value::Object(data));
            for name in [TRACEPARENT, TRACESTATE] {
                if let Some(value) = attributes.get(name) {
                    event = event.extension(name, value.as_str());
                }
            }
            let built = event.build();
            built.map_err(|error| vec![finding("", INVALID_VALUE, error.to_string())])
        }
        (_, _, _) => Err(findings),
    }
}

/// Attributes of the distributed tracing extension.
pub const TRACEPARENT: &str = "traceparent";
pub const TRACESTATE: &str = "tracestate";

/// Returns the name of the attribute that a header carries.
fn attribute(name: &str) -> Option<String> {
    let prefix = name.get(..HEADER_PREFIX.len())?;
    let rest = name.get(HEADER_PREFIX.len()..)?;
    let is_attribute = prefix.eq_ignore_ascii_case(HEADER_PREFIX) && !rest.is_empty();
    is_attribute.then(|| rest.to_ascii_lowercase())
}

pub fn is_printable(text: &str, chars_max: usize) -> bool {
    (1..=chars_max).contains(&text.chars().count()) && !text.contains(char::is_control)
}

fn is_json(media_type: &str) -> bool {
    let kind = media_type.split(';').next().unwrap_or_default().trim();
    kind.eq_ignore_ascii_case("application/json")
}

fn object(data: Value, path: &str, findings: &mut Vec<Finding>) -> Option<Map<String, Value>> {
    if let Value::Object(fields) = data {
        return Some(fields);
    }
    let message = "must be an object with the input of `controlPlane.intent.submit`".to_owned();
    findings.push(finding(path, WRONG_TYPE, message));
    None
}

/// Unquotes a quoted string and returns any other string unchanged. A quoted value is still percent-encoded
/// (`CloudEvents` HTTP binding, section 3.1.3.2).
fn unquote(text: &str) -> Cow<'_, str> {
    let quoted = text.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
    let Some(quoted) = quoted else {
        return text.into();
    };
    let mut unquoted = String::with_capacity(quoted.len());
    let mut characters = quoted.chars();
    while let Some(character) = characters.next() {
        // A backslash escapes the next character.
        let unescaped = match character {
            '\\' => characters.next(),
            other => Some(other),
        };
        unquoted.extend(unescaped);
    }
    unquoted.into()
}

fn decode_base64_data(encoded: &Value, findings: &mut Vec<Finding>) -> Option<Map<String, Value>> {
    let path = "/data_base64";
    let bytes = encoded.as_str().and_then(|text| STANDARD.decode(text).ok());
    let Some(bytes) = bytes else {
        let message = "must be a base64 string".to_owned();
        findings.push(finding(path, INVALID_VALUE, message));
        return None;
    };
    match body::parse_object(&bytes) {
        Ok(fields) => Some(fields),
        Err(problem) => {
            findings.push(finding(path, INVALID_VALUE, problem.detail));
            None
        }
    }
}

fn finding(path: &str, code: &str, message: String) -> Finding {
    found_at(path.to_owned(), code, message)
}
