//! Rejects data that was copied from a view with masked secrets. A worker would receive the placeholder as the secret.

use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    masked::{MASK, contains_mask},
    problem::Problem,
};
use serde_json::Value;

pub(crate) fn reject_placeholder(path: &str, value: &Value) -> Result<(), Problem> {
    if contains_mask(value) {
        let message = format!(
            "contains the placeholder `{MASK}`: use the real value, which `execution get --payloads --reveal` shows"
        );
        return Err(one_finding(path, INVALID_VALUE, message));
    }
    Ok(())
}
