//! Rejects data that was copied from a view with masked secrets. A worker would receive the placeholder as the secret.

use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    masked::{MASK, contains_mask},
    problem::Problem,
};
use serde_json::{Map, Value};

pub(crate) fn reject_placeholder(path: &str, value: &Value) -> Result<(), Problem> {
    if contains_mask(value) {
        Err(error(path))
    } else {
        Ok(())
    }
}

/// Rejects only a placeholder that is used as a value, because a new request may well quote a masked message.
pub(crate) fn check_request(
    draft: Option<&Map<String, Value>>,
    metadata: Option<&Map<String, Value>>,
) -> Result<(), Problem> {
    let mut parts = [("/draft", draft), ("/metadata", metadata)].into_iter();
    let found =
        parts.find(|(_, fields)| fields.is_some_and(|it| it.values().any(has_masked_value)));
    found.map_or(Ok(()), |(path, _)| Err(error(path)))
}

fn has_masked_value(value: &Value) -> bool {
    let fields = value.as_object().into_iter().flat_map(Map::values);
    value.as_str().is_some_and(is_used_as_value)
        || fields
            .chain(value.as_array().into_iter().flatten())
            .any(has_masked_value)
}

/// Returns whether the placeholder is the whole text, the value of an assignment, or the password in a URL.
fn is_used_as_value(text: &str) -> bool {
    text == MASK
        || text.match_indices(MASK).any(|(at, _)| {
            let before = text.split_at(at).0.trim_end_matches(['"', '\'']);
            let after = text.split_at(at + MASK.len()).1;
            before.trim_end().ends_with('=')
                || (before.trim_end().ends_with(':') && !after.starts_with(' '))
        })
}

fn error(path: &str) -> Problem {
    let message = format!(
        "contains the placeholder `{MASK}`: use the real value, which `execution get --payloads --reveal` shows"
    );
    one_finding(path, INVALID_VALUE, message)
}
