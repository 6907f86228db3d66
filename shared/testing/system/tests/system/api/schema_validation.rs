//! Tests of schema validation. If it accepted every response, the other tests would pass vacuously.

use compiler::schema::findings::validate_document;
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

#[test]
fn no_operation_reports_a_schema_keyword_instead_of_the_limit() {
    let values = [
        json!(-1),
        json!("?".repeat(5000)),
        json!([]),
        json!(["?"]),
        json!([{ "?": 1 }]),
        json!(vec!["failed"; 1001]),
        json!({ "?": 1 }),
    ];
    for operation in OperationName::ALL {
        let schema = operation.entry().input().to_value();
        for field in schema["properties"]
            .as_object()
            .into_iter()
            .flatten()
            .map(|it| it.0)
        {
            for value in &values {
                for finding in validate_document(&schema, &json!({ field: value })) {
                    let is_vague = ["anyOf", "oneOf", "``"]
                        .iter()
                        .any(|it| finding.message.contains(it));
                    assert!(
                        !is_vague && !finding.path.is_empty(),
                        "{operation:?}: {finding:?}"
                    );
                }
            }
        }
    }
    let schema = OperationName::ExecutionList.entry().input().to_value();
    let finding =
        |statuses: Value| validate_document(&schema, &json!({ "statuses": statuses })).remove(0);
    let too_many = finding(json!(vec!["failed"; 1001]));
    assert!(too_many.message.contains("more than"), "{too_many:?}");
    let misspelled = finding(json!(["failed", "runing"]));
    assert_eq!(misspelled.path, "/statuses/1");
    assert!(misspelled.message.contains("running"), "{misspelled:?}");
}
