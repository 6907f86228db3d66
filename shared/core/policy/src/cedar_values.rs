//! Builds the Cedar values that a request consists of.

use cedar_policy::RestrictedExpression as Value;

/// An error building a request, because the facts and the bundle's schema do not match.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot build the policy request: {0}")]
pub struct RequestBuildError(String);

impl RequestBuildError {
    pub fn new(error: &dyn std::error::Error) -> Self {
        let mut message = error.to_string();
        let mut source = error.source();
        while let Some(error) = source {
            message = format!("{message}: {error}");
            source = error.source();
        }
        Self(message)
    }
}

pub(crate) fn pair(name: &str, value: Value) -> (String, Value) {
    (name.to_owned(), value)
}

pub(crate) fn string_value(text: &str) -> Value {
    Value::new_string(text.to_owned())
}

pub(crate) fn record(
    fields: impl IntoIterator<Item = (String, Value)>,
) -> Result<Value, RequestBuildError> {
    Value::new_record(fields).map_err(|error| RequestBuildError::new(&error))
}

pub(crate) fn amount(minor: i64, currency: &str) -> Result<Value, RequestBuildError> {
    record([
        pair("minor", Value::new_long(minor)),
        pair("currency", string_value(currency)),
    ])
}
