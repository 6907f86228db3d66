//! Fuzz target for request bodies: JSON limits and canonical forms.

use contracts::canonical;
use edge::http::body::{self, DEPTH_MAX, VALUES_MAX};
use serde_json::Value;

use crate::Reached;

pub const PROPERTIES: &[&str] = &["a body", "its canonical form", "its signed form"];

pub fn holds(bytes: &[u8]) -> Reached {
    let Ok(fields) = body::parse_object(bytes) else {
        return Reached::new();
    };
    let value = Value::Object(fields);
    let (depth, values) = measured(&value);
    assert!(depth <= DEPTH_MAX, "depth {depth}");
    assert!(values <= VALUES_MAX, "{values} values");
    let serialized = serde_json::to_vec(&value).unwrap();
    assert_eq!(
        body::parse_object(&serialized).map(Value::Object).unwrap(),
        value,
        "the value changed in a round trip"
    );
    let mut reached = Reached::from(["a body"]);
    if let Ok(canonical) = canonical::to_bytes(&value) {
        let reparsed = body::parse_object(&canonical).expect("the canonical form is a valid body");
        assert_eq!(canonical::to_bytes(&reparsed).as_ref(), Ok(&canonical));
        reached.insert("its canonical form");
    }
    if let Ok(signed) = skills::canonical::json_bytes(&value) {
        let reparsed = body::parse_object(&signed).map(Value::Object).unwrap();
        assert_eq!(
            skills::canonical::json_bytes(&reparsed).as_ref(),
            Ok(&signed)
        );
        reached.insert("its signed form");
    }
    reached
}

/// Returns the depth of a value and the number of values in it.
fn measured(value: &Value) -> (usize, usize) {
    let inner: Vec<_> = match value {
        Value::Object(fields) => fields.values().map(measured).collect(),
        Value::Array(items) => items.iter().map(measured).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => return (0, 1),
    };
    let deepest = inner.iter().map(|(depth, _)| *depth).max().unwrap_or(0);
    (
        deepest + 1,
        inner.iter().map(|(_, values)| values).sum::<usize>() + 1,
    )
}
