//! `incident.list`: the incidents of a workspace, open and resolved.

use contracts::{
    events::{RULES_VERSION, host::IncidentRaised, intake::IncidentResolved},
    subject::AggregateId,
    time::Timestamp,
};
use domain::incident::Incidents;
use serde_json::{Value, json};

use super::{
    in_process::{NOBODY, READER, STRANGER, World},
    queries::column,
    story::{Story, actor},
};

const EXECUTION: &str = "0198f3b1-0000-7000-8000-000000000001";

/// Raises an incident about an aggregate, or resolves all of its incidents with this code.
pub async fn store(story: &Story, about: &str, code: &str, is_resolved: bool, at: i64) {
    let aggregate = AggregateId::incident(story.workspace.clone(), about);
    let history = story.history(&aggregate).await;
    let state = history.iter().fold(Incidents::default(), Incidents::evolve);
    let at = Timestamp::from_millis(at);
    let event = if is_resolved {
        IncidentResolved {
            code: code.to_owned(),
            by: actor("ann", &["incident.resolve"]),
            reason: None,
            resolved_at: at,
            rules: RULES_VERSION,
        }
        .into()
    } else {
        IncidentRaised {
            code: code.to_owned(),
            cause: format!("at {at}"),
            about: aggregate.to_string(),
            event_id: None,
            service: "executor".to_owned(),
            raised_at: at,
            rules: RULES_VERSION,
        }
        .into()
    };
    story.append(&aggregate, state.head, vec![event]).await;
}

fn ids(found: &Value) -> Vec<String> {
    column(found, "incidentId")
}

#[tokio::test]
async fn incidents_are_listed_before_and_after_they_are_resolved() {
    let world = World::new();
    let story = &world.story;
    store(story, EXECUTION, "POISON_MESSAGE", false, 1000).await;
    store(story, EXECUTION, "POISON_MESSAGE", false, 2000).await;
    store(story, EXECUTION, "AGGREGATE_CORRUPT", false, 2000).await;
    store(story, "shop.refund", "POISON_MESSAGE", false, 3000).await;
    store(story, EXECUTION, "POISON_MESSAGE", true, 4000).await;
    store(story, EXECUTION, "POISON_MESSAGE", false, 5000).await;
    let (projector, caller) = world.projector_for(READER).await;
    let list = async |mut input: Value| {
        input["atLeast"] = json!(story.end().await);
        caller.post_ok("incident.list", &input).await
    };
    let of = |version: u32| format!("{EXECUTION}:{version}");
    let all = list(json!({})).await;
    assert_eq!(ids(&all), [&of(5), "shop.refund:1", &of(3), &of(2), &of(1)]);
    assert_eq!((&all["total"], &all["open"]), (&json!(5), &json!(3)));
    assert_eq!(all["items"][4]["resolvedBy"], "ann");
    assert_eq!(all["items"][1].get("executionId"), None);

    let open = list(json!({ "status": "open", "executionId": EXECUTION })).await;
    assert_eq!(ids(&open), [of(5), of(3)]);
    let poison = json!({ "code": ["POISON_MESSAGE"], "status": "resolved" });
    let resolved = list(poison).await;
    assert_eq!(ids(&resolved), [of(2), of(1)]);
    assert_eq!(
        (&resolved["total"], &resolved["open"]),
        (&json!(2), &json!(2))
    );

    let mut input = json!({ "limit": 2 });
    let pages = caller.pages("incident.list", &mut input).await;
    let listed: Vec<_> = pages.iter().flat_map(ids).collect();
    assert_eq!(listed, ids(&all));

    let elsewhere = projector.caller(STRANGER).ok("/v1/incidents").await;
    assert_eq!(elsewhere["total"], 0);
    let nobody = projector.caller(NOBODY);
    nobody.get_fails("/v1/incidents", 403, "FORBIDDEN").await;
    projector.stop().await;
}
