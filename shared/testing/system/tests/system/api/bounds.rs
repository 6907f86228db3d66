//! Services accept everything that the published schemas allow, and nothing else.

use contracts::registry::{OperationName, examples};
use serde_json::{Map, Value, json};

use crate::world::World;

/// Fields whose values come from earlier responses or have their own grammar. No schema specifies their valid
/// values.
const OPAQUE: [&str; 10] = [
    "policyFile",
    "atLeast",
    "cron",
    "cursor",
    "segment",
    "since",
    "tests",
    "timeZone",
    "token",
    "upTo",
];

/// Operations that no identity of `up` may call.
const UNAVAILABLE: [OperationName; 3] = [
    OperationName::StepReport,
    OperationName::WorkspaceCreate,
    OperationName::WorkspaceList,
];

/// Returns values at each bound and just beyond it.
fn probes(schema: &Value) -> Vec<Value> {
    let is = |wanted: &str| {
        let known = &schema["type"];
        known == wanted
            || known
                .as_array()
                .is_some_and(|types| types.iter().any(|it| it == wanted))
    };
    if is("integer") {
        let bound = |name: &str| schema[name].as_u64();
        let most = bound("maximum").expect("a number has no maximum");
        let least = bound("minimum").expect("a number has no minimum");
        let beyond = [
            Some(least),
            least.checked_sub(1),
            Some(most),
            Some(most + 1),
        ];
        beyond.into_iter().flatten().map(Value::from).collect()
    } else if is("string") && schema.get("format").is_none() {
        let most = schema["maxLength"].as_u64().unwrap_or(2000);
        let most = usize::try_from(most).unwrap();
        let texts = [0, 1, most, most + 1].map(|length| "7".repeat(length));
        texts.map(Value::from).into()
    } else {
        Vec::new()
    }
}

#[tokio::test]
async fn the_enforced_bounds_match_the_published_schemas() {
    let world = World::up().await;
    let mut tried = 0;
    // The valid values of a preview's fields depend on its file and on the installed tools.
    let operations = OperationName::ALL.into_iter();
    for operation in operations.filter(|it| *it != OperationName::BatchPreview) {
        let schema = operation.entry().input().to_value();
        let validator = jsonschema::validator_for(&schema).unwrap();
        let members = schema["properties"]
            .as_object()
            .cloned()
            .unwrap_or_default();
        let members = members.iter();
        for (member, described) in members.filter(|(name, _)| !OPAQUE.contains(&name.as_str())) {
            for probe in probes(described) {
                let mut input: Map<String, Value> = examples::input(operation);
                input.remove("cursor");
                // `actorId` and `workspaceId` are checked first and must not cause the rejection.
                input.remove("actorId");
                if let Some(workspace) = input.get_mut("workspaceId") {
                    *workspace = json!("demo");
                }
                if operation == OperationName::CallReport {
                    // Only a failure can have an error.
                    input.remove("output");
                    input.insert("outcome".to_owned(), json!("failed"));
                }
                input.insert(member.clone(), probe.clone());
                let input = json!(input);
                let path = format!("/{member}");
                let mut errors = validator.iter_errors(&input);
                let is_allowed = !errors.any(|it| it.instance_path().to_string() == path);
                let text = input.to_string();
                let answer = world.type_in(&["--json", "ask", operation.short_name(), &text]);
                let error: Value = serde_json::from_str(answer.err.trim()).unwrap_or_default();
                // A valid owner other than the caller needs a further grant.
                let names_owner = operation == OperationName::ScheduleCreate && member == "owner";
                if error["problem"]["code"] == "FORBIDDEN" && !names_owner {
                    assert!(UNAVAILABLE.contains(&operation), "{error}");
                    continue;
                }
                let findings = error["problem"]["findings"].as_array().cloned();
                let findings = findings.unwrap_or_default();
                let refused = findings.iter().find(|found| found["path"] == path.as_str());
                let length = probe.to_string().len();
                let shown = probe.to_string().chars().take(20).collect::<String>();
                assert_eq!(
                    is_allowed,
                    refused.is_none(),
                    "{}: `{member}` set to {shown} (length {length}): {error}",
                    operation.short_name()
                );
                tried += 1;
            }
        }
    }
    assert!(tried > 150, "{tried}");
}
