//! Explains JSON syntax errors in terms of what the user wrote. A parser reports only what it expected, so it never
//! identifies a comment or a Markdown code fence.

use super::{JsonParseError, text};

const FENCE: &str = "```";

/// Determines the cause of a syntax error from the text at the position where the parser stopped.
pub(super) fn of(json: &[u8], error: &serde_json::Error) -> JsonParseError {
    let line = error.line();
    let column = error.column();
    let reason =
        well_known(json, line, column).map_or_else(|| strip_location(error), str::to_owned);
    JsonParseError::NotJson {
        why: reason,
        line,
        column,
    }
}

fn strip_location(error: &serde_json::Error) -> String {
    let message = error.to_string();
    let location = format!(" at line {} column {}", error.line(), error.column());
    message
        .strip_suffix(&location)
        .unwrap_or(&message)
        .to_owned()
}

fn well_known(json: &[u8], line: usize, column: usize) -> Option<&'static str> {
    if text::has_utf16_bom(json) || text::is_utf16_without_bom(json) {
        return Some("the document is encoded in UTF-16; send UTF-8");
    }
    if json.trim_ascii().is_empty() {
        return Some("the document is empty");
    }
    let line_bytes = json
        .split(|byte| *byte == b'\n')
        .nth(line.saturating_sub(1))?;
    // Check two columns, because the parser may or may not have consumed the first unexpected character.
    let offsets = [column.saturating_sub(1), column.saturating_sub(2)];
    let mut rests = offsets.iter().filter_map(|start| line_bytes.get(*start..));
    rests
        .find_map(at)
        .or_else(|| is_yaml(json).then_some(YAML_HINT))
}

fn at(rest: &[u8]) -> Option<&'static str> {
    let starts_with = |with: &str| rest.starts_with(with.as_bytes());
    if starts_with(FENCE) {
        Some("a Markdown code fence is not valid JSON; remove the lines that start with ```")
    } else if starts_with("//") || starts_with("/*") || starts_with("#") {
        Some("JSON does not allow comments; remove the comment")
    } else if ["'", "“", "”", "„", "‘", "’"].into_iter().any(starts_with) {
        Some("strings and field names must be enclosed in straight double quotes")
    } else if ["NaN", "Infinity", "-Infinity"]
        .into_iter()
        .any(starts_with)
    {
        Some("JSON does not support NaN or Infinity; use `null` or a string")
    } else if ["True", "False", "None", "undefined"]
        .into_iter()
        .any(starts_with)
    {
        Some("invalid literal; use `true`, `false` or `null`")
    } else {
        None
    }
}

const YAML_HINT: &str = "the document appears to be YAML; convert it to JSON";

/// Returns whether the first significant line is a YAML field or list item.
fn is_yaml(json: &[u8]) -> bool {
    let mut lines = json.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    let first = lines.find(|line| !line.is_empty() && !line.starts_with(b"#"));
    let first = first.unwrap_or_default();
    let name = first.split(|byte| *byte == b':').next().unwrap_or_default();
    let is_name = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
    first == b"---"
        || first.starts_with(b"- ")
        || (name.len() < first.len() && !name.is_empty() && name.iter().all(is_name))
}
