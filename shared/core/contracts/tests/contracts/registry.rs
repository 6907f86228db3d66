//! Grants, and the format of error responses.

use std::collections::BTreeSet;

use contracts::{
    event::EventName,
    facts::{Actor, ActorType},
    operations::{execution, intent, policy, trace::Stage},
    plan::Finding,
    problem::{Code, Problem},
    registry::{
        CAPABILITIES, Capability, Grant, GrantVariation, Operation, OperationName, Role, Surface,
        UNIMPLEMENTED, cloud_events, event_key,
    },
};
use expect_test::{expect, expect_file};
use serde_json::{Map, Value, json};

fn actor(kind: ActorType, grants: &[Grant]) -> Actor {
    Actor {
        task: None,
        via: None,
        name_since: None,
        client: None,
        kind,
        id: "ada".parse().unwrap(),
        grants: grants.iter().map(Grant::to_string).collect(),
    }
}

fn fields(value: Value) -> Map<String, Value> {
    serde_json::from_value(value).unwrap()
}

/// Checks which grant, if any, a user lacks for a request.
#[track_caller]
fn check(operation: OperationName, grants: &[Grant], input: &Value, missing: Option<Grant>) {
    let (user, input) = (actor(ActorType::User, grants), fields(input.clone()));
    let result = operation.entry().authorize(&user, &input);
    assert_eq!(result.err(), missing, "{operation:?}");
}

#[test]
fn operation_keys_round_trip_and_are_unique() {
    let mut keys = BTreeSet::new();
    for operation in OperationName::ALL {
        let key = operation.entry().key;
        assert_eq!(OperationName::parse(key), Some(operation));
        assert!(keys.insert(key), "{key}");
    }
    for row in &UNIMPLEMENTED {
        assert_eq!(OperationName::parse(row.key), None);
        assert!(keys.insert(row.key), "{}", row.key);
    }
}

#[test]
fn everything_that_a_capability_provides_exists() {
    for capability in &CAPABILITIES {
        for row in capability.provides {
            let known = match row.surface {
                Surface::Operation => {
                    let operation = OperationName::parse(row.key).map(OperationName::entry);
                    operation.is_some_and(|it| it.capability == Some(capability.key))
                }
                Surface::Event => EventName::ALL
                    .into_iter()
                    .any(|event| event_key(event) == row.key),
            };
            assert!(known, "{} provides {}", capability.key, row.key);
        }
        for row in capability.requires {
            assert!(Capability::find(row.key).is_some());
        }
    }
}

#[test]
fn without_grants_nothing_is_allowed() {
    for operation in OperationName::ALL {
        let grant = operation.entry().grant;
        check(operation, &[], &json!({}), Some(grant));
        check(operation, &[grant], &json!({}), None);
        let own = operation.entry().own_grant;
        if let Some(own) = own {
            check(operation, &[own], &json!({}), None);
            let limited = actor(ActorType::User, &[own]);
            assert!(operation.entry().owner_limit(&limited).is_some());
        }
        let others = Grant::ALL
            .into_iter()
            .filter(|other| *other != grant && Some(*other) != own);
        let including = [
            (Grant::ExecutionComment, Grant::ExecutionSignal),
            (Grant::ExecutionComment, Grant::ExecutionApprove),
            (Grant::RetentionRead, Grant::RetentionManage),
            (Grant::RetentionRead, Grant::ErasureRequest),
            (Grant::TaskDeclare, Grant::TaskOpen),
            (Grant::TaskDeclare, Grant::IntentSubmit),
        ];
        let (including, others): (Vec<_>, Vec<_>) =
            others.partition(|it| including.contains(&(grant, *it)));
        for other in including {
            check(operation, &[other], &json!({}), None);
        }
        check(operation, &others, &json!({}), Some(grant));
    }
}

#[test]
fn approving_and_rejecting_require_the_same_grant() {
    let grant = Grant::ExecutionApprove;
    assert_eq!(OperationName::ExecutionApprove.entry().grant, grant);
    assert_eq!(OperationName::ExecutionReject.entry().grant, grant);
}

#[test]
fn an_agent_cannot_approve_or_resolve_regardless_of_its_grants() {
    let agent = actor(ActorType::Agent, &Grant::ALL);
    for operation in OperationName::ALL {
        let allowed = operation.entry().authorize(&agent, &Map::new());
        let grant = operation.entry().grant;
        let expected = if DENIED_TO_AGENTS.contains(&grant) {
            Err(grant)
        } else {
            Ok(())
        };
        assert_eq!(allowed, expected);
    }
    for grant in DENIED_TO_AGENTS {
        assert!(!grant.may_be_held_by(ActorType::Agent));
        assert!(grant.may_be_held_by(ActorType::User));
        assert!(grant.may_be_held_by(ActorType::Service));
    }
}

/// The grants that an agent can never hold.
const DENIED_TO_AGENTS: [Grant; 8] = [
    Grant::RetentionManage,
    Grant::ErasureRequest,
    Grant::TaskOpen,
    Grant::TaskClose,
    Grant::ExecutionApprove,
    Grant::ExecutionResolve,
    Grant::PrincipalManage,
    Grant::WorkspaceCreate,
];

#[test]
fn an_external_planner_needs_only_the_draft_grant() {
    let (compile, draft) = (OperationName::PlanCompile, json!({ "draft": {} }));
    check(compile, &[Grant::PlanDraft], &draft, None);
    let missing = Some(Grant::PlanCompile);
    check(compile, &[Grant::PlanDraft], &json!({}), missing);
    check(
        compile,
        &[Grant::PlanDraft],
        &json!({ "draft": null }),
        missing,
    );
    check(compile, &[Grant::PlanCompile], &draft, None);
}

/// The requester of an execution needs no grant for its payloads, so the service that handles the query checks who
/// the requester is.
#[test]
fn the_payloads_grant_does_not_replace_the_trace_grant() {
    let trace = OperationName::TraceGet;
    let with = json!({ "includePayloads": true });
    let without = json!({ "includePayloads": false });
    check(trace, &[Grant::TraceRead], &without, None);
    check(trace, &[Grant::TraceRead], &with, None);
    let missing = Some(Grant::TraceRead);
    check(trace, &[Grant::TracePayloads], &with, missing);
    let both = [Grant::TraceRead, Grant::TracePayloads];
    check(trace, &both, &with, None);
}

#[test]
fn grants_and_codes_round_trip() {
    for grant in Grant::ALL {
        assert_eq!(grant.as_str().parse(), Ok(grant));
    }
    assert!("execution.*".parse::<Grant>().is_err());
    for code in Code::ALL {
        assert_eq!(code.as_str().parse(), Ok(code));
        assert!((400..600).contains(&code.http()), "{code}");
    }
    assert!("internal".parse::<Code>().is_err());
}

#[test]
fn an_operation_lists_each_error_once() {
    for operation in OperationName::ALL.map(OperationName::entry) {
        let all: Vec<_> = operation.all_errors().collect();
        let unique: BTreeSet<_> = all.iter().collect();
        assert_eq!(all.len(), unique.len(), "{}", operation.key);
    }
}

#[test]
fn every_error_code_is_used_by_an_operation() {
    // Include the `CloudEvents` endpoint, whose errors belong to no operation.
    let used: BTreeSet<_> = OperationName::ALL
        .into_iter()
        .flat_map(|name| name.entry().all_errors())
        .chain(cloud_events::errors())
        .collect();
    let unused: Vec<_> = Code::ALL
        .into_iter()
        .filter(|code| !used.contains(code))
        .collect();
    assert!(unused.is_empty(), "{unused:?}");
}

#[test]
fn a_missing_grant_is_reported_by_name() {
    let problem = Problem::missing_grant(Grant::ExecutionApprove);
    expect![[r#"
        {
          "type": "urn:control-plane:problem:FORBIDDEN",
          "title": "permission denied",
          "status": 403,
          "detail": "missing grant `execution.approve`: request it from your administrator",
          "code": "FORBIDDEN"
        }"#]]
    .assert_eq(&serde_json::to_string_pretty(&problem).unwrap());
}

#[test]
fn a_problem_round_trips_with_all_its_findings() {
    let finding = |path: &str| Finding {
        path: path.to_owned(),
        code: "UNKNOWN_SKILL".to_owned(),
        message: "no such skill".to_owned(),
    };
    let problem = Problem::of(Code::PlanRejected)
        .with_findings(vec![finding("/steps/0/uses"), finding("/steps/1/uses")])
        .with_instance("/v1/executions/x")
        .with_trace_id("4bf92f3577b34da6a3ce929d0e0e4736")
        .with_position("v1.00-1f4".parse().unwrap());
    let json = serde_json::to_value(&problem).unwrap();
    assert_eq!(json["findings"].as_array().unwrap().len(), 2);
    assert_eq!(json["position"], "v1.00-1f4");
    assert_eq!(serde_json::from_value::<Problem>(json).unwrap(), problem);
}

#[test]
fn a_misspelled_option_is_an_error() {
    let submit = |extra: Value| {
        let mut input = fields(json!({ "workspaceId": "acme", "text": "hello" }));
        input.extend(fields(extra));
        serde_json::from_value::<intent::SubmitInput>(Value::Object(input))
    };
    assert!(submit(json!({})).is_ok());
    assert!(submit(json!({ "mode": "observe", "start": "manual" })).is_ok());
    assert!(submit(json!({ "Mode": "observe" })).is_err());
    assert!(submit(json!({ "mode": "Observe" })).is_err());
    assert!(submit(json!({ "draft": [] })).is_err());
    assert!(serde_json::from_value::<execution::ListInput>(json!({ "limit": -1 })).is_err());
    let unknown = json!({ "bundle": { "policys": {} } });
    assert!(serde_json::from_value::<policy::ActivateInput>(unknown).is_err());
}

#[test]
fn absent_fields_are_omitted() {
    let output: intent::SubmitOutput = serde_json::from_value(json!({
        "executionId": "0198f3a0-0000-7000-8000-000000000001",
        "intentId": "0198f3a0-0000-7000-8000-000000000002",
        "status": "received",
        "receivedAt": "2026-01-02T03:04:05.678Z",
        "fromANewerServer": 1,
    }))
    .unwrap();
    let json = serde_json::to_value(&output).unwrap();
    assert!(json.get("position").is_none());
    assert_eq!(json["status"], "received");
}

#[test]
fn as_str_matches_the_serialized_form() {
    let statuses = [
        execution::StepStatus::Pending,
        execution::StepStatus::RetryWait,
        execution::StepStatus::Compensated,
    ];
    for status in statuses {
        assert_eq!(json!(status), status.as_str());
    }
    for event in EventName::ALL {
        let stage = Stage::of(event);
        assert_eq!(json!(stage), stage.as_str());
    }
}

/// Generates `schemas/grants.md`: the grant that each operation requires, and the grants of each role.
#[test]
fn the_grants_page_matches_the_committed_file() {
    let needs = |operation: &Operation| {
        let variations = operation
            .grant_variations
            .iter()
            .map(|variation| match variation {
                GrantVariation::SufficientIfPresent { member, grant } => {
                    format!("; with `{member}`, `{grant}` is sufficient")
                }
                GrantVariation::RequiredForOthers { member, grant } => {
                    format!("; with `{member}`, also `{grant}` for other principals' requests")
                }
            });
        let own = operation.own_grant.map(|it| {
            if it == Grant::ExecutionApprove {
                format!("; or `{it}` for the calls that the caller decides")
            } else {
                format!("; or `{it}` for the caller's own work")
            }
        });
        let all: Vec<String> = own.into_iter().chain(variations).collect();
        let sufficient = operation
            .grant
            .implied_by()
            .iter()
            .chain([&operation.grant]);
        let sufficient: Vec<String> = sufficient.map(|it| format!("`{it}`")).collect();
        format!(
            "| `{}` | {}{} |",
            operation.key,
            sufficient.join("; or "),
            all.concat()
        )
    };
    let holds = |role: Role| {
        let grants: Vec<String> = role.grants().iter().map(|it| format!("`{it}`")).collect();
        format!("| `{role}` | {} | {} |", role.what(), grants.join(", "))
    };
    let operations = OperationName::ALL.map(|name| needs(name.entry()));
    let (operations, roles) = (operations.join("\n"), Role::ALL.map(holds).join("\n"));
    let page = format!(
        "# Grants and roles

A grant is a permission. Each operation requires the grant listed below. This page is generated \
from the operation registry.

| operation | grant |
| --- | --- |
{operations}

A role is a set of grants. No role includes `act-as`. Regardless of its roles, an agent never holds
`execution.approve`, `execution.resolve`, `principal.manage` or `workspace.create`, and holds `schedule.create` only if
it is granted explicitly.

| role | does | grants |
| --- | --- | --- |
{roles}
"
    );
    expect_file!["../../../../../schemas/grants.md"].assert_eq(&page);
}

#[test]
fn no_role_can_both_submit_and_approve() {
    for role in Role::ALL {
        let holds = |grant| role.grants().contains(&grant);
        assert!(!(holds(Grant::IntentSubmit) && holds(Grant::ExecutionApprove)));
        assert!(!holds(Grant::ActAs));
        assert_eq!(role.as_str().parse(), Ok(role));
    }
}
