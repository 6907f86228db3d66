//! Tests of the validation itself: if it accepted everything, the other tests would pass vacuously.

use contracts::registry::OperationName;
use harness::conformance::{answer_errors, check_answer};
use serde_json::{Value, json};

#[test]
fn unknown_and_missing_fields_are_reported_with_their_paths() {
    let answer = json!({
        "executionId": "0198f300-0000-7000-8000-000000000000", "status": "stopping",
        "cancelledAt": "2031-01-01T00:00:00.000Z",
    });
    check_answer(OperationName::ExecutionCancel, &answer);
    let found = |answer: &Value| answer_errors(OperationName::ExecutionCancel, answer).join("\n");
    assert_eq!(found(&answer), "");
    let mut more = answer.clone();
    more["invented"] = json!(1);
    assert!(found(&more).contains("invented"), "{}", found(&more));
    let mut less = answer.clone();
    less.as_object_mut().unwrap().remove("cancelledAt");
    let errors = found(&less);
    assert!(
        errors.contains("/cancelledAt: required by the reference"),
        "{errors}"
    );
    assert!(errors.contains("\"cancelledAt\" is a required"), "{errors}");
    let mut other = answer;
    other["cancelledAt"] = json!("yesterday");
    assert!(
        found(&other).contains("/cancelledAt: "),
        "{}",
        found(&other)
    );
    let record = json!({ "execution": { "executionId": "x", "invented": 1 } });
    let nested = answer_errors(OperationName::ExecutionGet, &record).join("\n");
    assert!(nested.contains("/execution: "), "{nested}");
    assert!(nested.contains("invented"), "{nested}");
}
