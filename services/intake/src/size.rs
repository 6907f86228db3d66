//! Size limits for large requests. Only manifests and step inputs and outputs may exceed the standard request
//! limits, so the cost of compiling and evaluating a plan stays bounded.

use compiler::{binding::json_size, input::one_finding};
use contracts::{
    canonical::{decimal, parsing::Reader},
    pointer,
    problem::{Code, Problem},
    registry::OperationName,
    size::INPUT_BYTES_MAX,
};
use edge::http::body::{BYTES_MAX, VALUES_MAX};
use serde_json::{Map, Value};

/// Returns the reader for a request that may be large, or `None` if the standard limits apply.
pub(crate) fn large_reader(operation: OperationName) -> Option<Reader> {
    if [OperationName::SkillInstall, OperationName::PolicyActivate].contains(&operation) {
        return Some(Reader::DOCUMENT);
    }
    operation.entry().large_values.map(|_| Reader::LARGE_INPUT)
}

/// Checks the request's size. Each step input or output may use up to `INPUT_BYTES_MAX`. The standard limits apply
/// to the rest of the request.
pub(crate) fn check(operation: OperationName, request: &Map<String, Value>) -> Result<(), Problem> {
    // The parser represents a very long number as a tagged string. Reject one in any top-level field except
    // `output`, where it would be mistaken for a string.
    let is_number = |value: &Value| value.as_str().and_then(decimal::digits).is_some();
    if let Some((name, _)) =
        (request.iter()).find(|(name, value)| *name != "output" && is_number(value))
    {
        let message = "this field does not accept a number with so many digits".to_owned();
        return Err(one_finding(
            &pointer::join("", name),
            "NUMBER_NOT_EXACT",
            message,
        ));
    }
    // A bundle has its own limits.
    if operation == OperationName::PolicyActivate {
        return Ok(());
    }
    let mut measure = RequestSize {
        has_bindings: matches!(
            operation,
            OperationName::IntentSubmit | OperationName::PlanCompile
        ),
        ..RequestSize::default()
    };
    measure.object(request, operation.entry().large_values);
    let detail = if measure.largest > INPUT_BYTES_MAX && operation == OperationName::SkillInstall {
        format!(
            "the manifest is {} bytes, but the limit is {INPUT_BYTES_MAX}: split its actions across several skills",
            measure.largest
        )
    } else if measure.largest > INPUT_BYTES_MAX {
        format!(
            "the data of one step is {} bytes, but the limit is {INPUT_BYTES_MAX}: send a link to the data instead",
            measure.largest
        )
    } else if measure.bytes > BYTES_MAX {
        format!(
            "the request is {} bytes excluding step data, but the limit is {BYTES_MAX}: send large data as \
             step inputs",
            measure.bytes
        )
    } else if measure.values > VALUES_MAX {
        format!(
            "the request has {} values excluding step data, but the limit is {VALUES_MAX}: send large data \
             as step inputs",
            measure.values
        )
    } else {
        return Ok(());
    };
    Err(Problem::new(Code::BodyTooLarge, detail))
}

#[derive(Default)]
struct RequestSize {
    /// True if step inputs may contain bindings, which count toward the standard limits.
    has_bindings: bool,
    /// The size of the request as compact JSON, excluding step data. Each number counts as one byte.
    bytes: usize,
    /// The number of JSON values in the request, excluding step data.
    values: usize,
    /// The size in bytes of the largest step input or output.
    largest: usize,
}

impl RequestSize {
    /// Adds a value to the totals. `path` is the relative path to the step data inside the value, if it contains
    /// any.
    fn value(&mut self, value: &Value, path: Option<&[&str]>) {
        if path.is_some_and(<[_]>::is_empty) {
            self.largest = self.largest.max(json_size(value));
            if self.has_bindings {
                self.bindings(value);
            }
            return;
        }
        match value {
            Value::Object(fields) => self.object(fields, path),
            Value::Array(items) => {
                self.add(items.len() + 1);
                for item in items {
                    self.value(item, descend_path(path, "*"));
                }
            }
            Value::String(text) => self.add(text.len() + 2),
            Value::Null | Value::Bool(_) | Value::Number(_) => self.add(1),
        }
    }

    fn object(&mut self, fields: &Map<String, Value>, path: Option<&[&str]>) {
        self.add(1);
        for (name, field) in fields {
            self.bytes += name.len() + 4;
            self.value(field, descend_path(path, name));
        }
    }

    fn bindings(&mut self, value: &Value) {
        match value {
            Value::Object(fields) if fields.contains_key("$literal") => self.add(1),
            Value::Object(fields) if fields.keys().any(|name| name.starts_with('$')) => {
                self.object(fields, None);
            }
            Value::Object(fields) => fields.values().for_each(|field| self.bindings(field)),
            Value::Array(items) => items.iter().for_each(|item| self.bindings(item)),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }

    const fn add(&mut self, bytes: usize) {
        self.values += 1;
        self.bytes += bytes;
    }
}

fn descend_path<'a>(path: Option<&'a [&'a str]>, name: &str) -> Option<&'a [&'a str]> {
    let (first, rest) = path?.split_first()?;
    // The items of a list are step data too.
    (*first == name || (*first, name) == ("with", "forEach")).then_some(rest)
}
