//! Fuzz target for the inputs of API operations, as JSON or as a query string.

use contracts::registry::{OperationName, routing};
use edge::http::{body, input};
use serde_json::{Map, Value};

use crate::{Reached, message::split_once};

pub const PROPERTIES: &[&str] = &["a body", "a query string"];

const BOUNDS: [&str; 4] = ["minimum", "maximum", "minLength", "maxLength"];

/// The first line is the name of an operation. The rest is a JSON body, or a query string if it starts with `?`.
pub fn holds(bytes: &[u8]) -> Reached {
    let (name, rest) = split_once(bytes, b"\n");
    let name = std::str::from_utf8(name).ok();
    let Some(operation) = name.and_then(routing::operation) else {
        return Reached::new();
    };
    let is_query = rest.starts_with(b"?");
    let fields = if is_query {
        let query = std::str::from_utf8(rest).ok();
        let uri = query.and_then(|query| format!("/v1/x{query}").parse().ok());
        uri.and_then(|uri| input::from_query(operation.entry(), &uri).ok())
    } else {
        body::parse_object(rest).ok()
    };
    let is_accepted = fields.is_some_and(|fields| accepted_is_valid(operation, &fields));
    let kind = if is_query { "a query string" } else { "a body" };
    Reached::from_iter(is_accepted.then_some(kind))
}

/// Checks that an accepted input matches the published schema, and that a rejection has a reason. Returns whether
/// the input was accepted.
fn accepted_is_valid(operation: OperationName, fields: &Map<String, Value>) -> bool {
    let entry = operation.entry();
    let parsed = parsed(operation, fields.clone());
    match &parsed {
        Ok(()) => {
            let schema = entry.input().to_value();
            let violations =
                compiler::schema::validate_instance(&schema, &Value::Object(fields.clone()));
            let mut violations = violations.unwrap();
            // Ignore violations of size limits, which are enforced where a value is used, not where it is parsed.
            // Tests against running services cover those limits.
            violations.retain(|it| !BOUNDS.contains(&it.keyword.as_str()));
            assert!(
                violations.is_empty(),
                "`{}` accepts input that violates its schema: {violations:?}",
                entry.key
            );
        }
        Err(problem) => assert!(!problem.findings.is_empty(), "rejected without a reason"),
    }
    parsed.is_ok()
}

fn parsed(
    operation: OperationName,
    fields: Map<String, Value>,
) -> Result<(), contracts::problem::Problem> {
    struct Parse(OperationName, Map<String, Value>);

    impl contracts::registry::InputVisitor for Parse {
        type Output = Result<(), contracts::problem::Problem>;

        fn visit<T: serde::de::DeserializeOwned>(self) -> Self::Output {
            input::parse::<T>(self.0.entry(), self.1).map(drop)
        }
    }

    operation.visit_input(Parse(operation, fields))
}
