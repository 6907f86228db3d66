//! `policy.simulate`, and the lists of requested bundles.

use contracts::{
    bundle::Bundle,
    event::Event,
    plan::{Mode, Status},
};
use policy::defaults::default_bundle;
use serde_json::{Value, json};

use super::{
    in_process::{Caller, READER, World},
    queries::items,
    story::{chained, echo, faulty},
};

/// A rule about the message text, which is initially unknown if a step repeats another step's output.
const HELLO_NEEDS_TWO: &str = r#"
@id("two-look-at-greetings")
@reason("greetings are delicate")
@quorum("2")
permit (principal, action == Action::"runAssisted", resource);
"#;

fn only(name: &str, text: &str) -> Bundle {
    Bundle {
        policies: [(name.to_owned(), text.to_owned())].into(),
        ..default_bundle()
    }
}

async fn simulated(caller: &Caller, input: &Value) -> Value {
    caller.post_ok("policy.simulate", input).await
}

fn changes(pages: &[Value]) -> Vec<Value> {
    let changed = |page: &Value| page["changed"].as_array().unwrap().clone();
    pages.iter().flat_map(changed).collect()
}

#[tokio::test]
async fn simulation_reevaluates_recorded_verdicts_without_changing_anything() {
    let world = World::new();
    let active = world.story.activate(&default_bundle()).await;
    let mut ids = Vec::new();
    for steps in [echo(), chained(), faulty(), echo()] {
        ids.push(world.story.submitted(Mode::Autonomous, &steps).await);
    }
    let end = world.story.end().await;
    let (projector, caller) = world.projector_for(READER).await;

    let same = json!({ "bundle": default_bundle(), "atLeast": end });
    let same = simulated(&caller, &same).await;
    assert_eq!(same["judged"], 3, "the faulty plan has no verdict");
    assert_eq!(same["changed"], json!([]));
    assert_eq!(same["notJudged"], json!([]));
    assert_eq!(same["hash"], active.to_string());

    // Each page has one execution, newest first.
    let stricter = only("greetings.cedar", HELLO_NEEDS_TWO);
    let mut input = json!({ "bundle": stricter, "limit": 1 });
    let changed = changes(&caller.pages("policy.simulate", &mut input).await);
    let found: Vec<_> = changed.iter().map(|it| it["executionId"].clone()).collect();
    assert_eq!(found, [ids[3], ids[1], ids[0]].map(|id| json!(id)));
    assert!(changed.iter().all(|it| it["change"] == "stricter"));
    let two_steps = &changed[1];
    assert_eq!(two_steps["was"]["verdict"], "autonomous");
    assert_eq!(two_steps["now"]["verdict"], "assist");
    // The second verdict was based on an input that was unknown to the first.
    let second = &two_steps["steps"]["repeat"];
    assert_eq!(second["was"]["dynamic"], false, "{second:#}");
    assert_eq!(second["now"]["dynamic"], false, "{second:#}");
    assert_eq!(second["now"]["approval"]["quorum"], 2);
    assert_eq!(second["now"]["reasons"], json!(["greetings are delicate"]));

    // A change to the approval rule also counts: the verdict is the same, but fewer or different approvers
    // suffice.
    world.story.activate(&stricter).await;
    let greeted = world.story.submitted(Mode::Observe, &chained()).await;
    let end = world.story.end().await;
    let input_for =
        |bundle: &Bundle| json!({ "bundle": bundle, "executionId": greeted, "atLeast": end });
    let looser = HELLO_NEEDS_TWO.replace("quorum(\"2\")", "quorum(\"1\")");
    let looser = simulated(&caller, &input_for(&only("greetings.cedar", &looser))).await;
    let changed = &looser["changed"][0];
    assert_eq!(changed["change"], "looser", "{looser:#}");
    assert_eq!(changed["was"], changed["now"], "{looser:#}");
    assert_eq!(
        looser["provisional"], 1,
        "the execution did not run, so some inputs were never known"
    );
    let others = HELLO_NEEDS_TWO.replace(
        "@quorum(\"2\")",
        "@quorum(\"3\")\n@approvers(\"grant:pay\")",
    );
    let others = simulated(&caller, &input_for(&only("greetings.cedar", &others))).await;
    assert_eq!(others["changed"][0]["change"], "looser", "{others:#}");
    let same = simulated(&caller, &input_for(&stricter)).await;
    assert_eq!(same["changed"], json!([]));

    let one = json!({ "bundle": {}, "executionId": ids[0] });
    let denied = simulated(&caller, &one).await;
    assert_eq!(denied["judged"], 1);
    assert_eq!(denied["changed"][0]["now"]["verdict"], "blocked");
    for input in [
        json!({ "bundle": {}, "skillKey": "acme.other" }),
        json!({ "bundle": {}, "createdTo": "2001-01-01T00:00:00Z" }),
    ] {
        assert_eq!(simulated(&caller, &input).await["judged"], 0, "{input:#}");
    }

    let nobody = json!({ "bundle": {}, "executionId": "0198f3b1-0000-7000-8000-000000000000" });
    let nobody = caller.post("policy.simulate", &nobody).await;
    Caller::refused(&nobody, 404, "EXECUTION_NOT_FOUND");
    let faulty = json!({ "bundle": only("a.cedar", "permit (") });
    let faulty = caller.post("policy.simulate", &faulty).await;
    Caller::refused(&faulty, 422, "POLICY_REFUSED");
    assert_eq!(faulty.1["findings"][0]["path"], "/policies/a.cedar");

    // The simulation has changed nothing.
    assert_eq!(world.story.end().await, end);
    assert_eq!(world.story.status(ids[0]).await, Status::Completed);
    projector.stop().await;
}

#[tokio::test]
async fn more_time_for_a_deputy_is_looser_and_less_is_stricter() {
    const ACTIVE: &str = r#"@id("team") @approvers("grant:team") @expires("8h")
        @deputies("grant:audit from 2030-08-05T00:00:00Z until 2030-08-15T00:00:00Z")
        @escalate("grant:leads after 50%")
        permit (principal, action == Action::"runAssisted", resource);"#;
    let world = World::new();
    world.story.activate(&only("team.cedar", ACTIVE)).await;
    world.story.submitted(Mode::Observe, &echo()).await;
    let end = world.story.end().await;
    let (projector, caller) = world.projector_for(READER).await;
    for (old, new, change) in [
        ("08-05", "08-01", "looser"),
        ("08-05", "08-10", "stricter"),
        ("08-15", "08-20", "looser"),
        ("08-15", "08-10", "stricter"),
        ("from 2030-08-05T00:00:00Z ", "", "looser"),
        ("grant:audit", "grant:sales", "looser"),
        ("50%", "25%", "looser"),
        ("50%", "75%", "stricter"),
        // The leads can then vote after two hours instead of four.
        ("8h", "4h", "looser"),
        (r#"@escalate("grant:leads after 50%")"#, "", "stricter"),
    ] {
        let bundle = only("team.cedar", &ACTIVE.replace(old, new));
        let result = simulated(&caller, &json!({ "bundle": bundle, "atLeast": end })).await;
        assert_eq!(result["changed"][0]["change"], change, "{old} to {new}");
    }
    projector.stop().await;
}

/// A budget depends on all earlier executions, regardless of which page they are on.
#[tokio::test]
async fn simulated_budget_includes_all_earlier_usage() {
    let world = World::with_policy().await;
    let mut ids = Vec::new();
    for _ in 0..5 {
        ids.push(world.story.submitted(Mode::Autonomous, &echo()).await);
    }
    // An execution in observe mode never runs, so it does not count.
    ids.push(world.story.submitted(Mode::Observe, &echo()).await);
    let (projector, caller) = world.projector_for(READER).await;
    let mut input = json!({ "limit": 2, "atLeast": world.story.end().await, "bundle": {
        "limits": { "echoes": { "of": ["core.echo"], "by": ["actor"], "per": "month" } },
        "policies": { "limits.cedar": r#"
            @id("person") permit (principal, action == Action::"runAssisted", resource);
            @id("few") permit (principal, action == Action::"runAutonomous", resource)
            when { context has limits.echoes && context.limits.echoes.count <= 3 };"#,
        },
    } });
    let pages = caller.pages("policy.simulate", &mut input).await;
    let evaluated = pages.iter().map(|page| page["judged"].as_u64().unwrap());
    assert_eq!(evaluated.sum::<u64>(), 6);
    let changed = changes(&pages);
    // The fourth counts too, once it is approved.
    let expected = [
        (ids[5], "6 steps"),
        (ids[4], "5 steps"),
        (ids[3], "4 steps"),
    ];
    assert_eq!(changed.len(), expected.len(), "{changed:#?}");
    for (changed, (id, usage)) in changed.iter().zip(expected) {
        assert_eq!(
            (&changed["executionId"], &changed["change"]),
            (&json!(id), &json!("stricter"))
        );
        let steps = changed["steps"].as_object().unwrap();
        let reasons = steps
            .values()
            .flat_map(|step| step["now"]["reasons"].as_array().unwrap());
        let mut reasons = reasons.map(|reason| reason.as_str().unwrap());
        assert!(reasons.any(|reason| reason.contains(usage)), "{changed:#}");
    }
    projector.stop().await;
}

/// Verdicts that cannot be reevaluated are reported as such, not as changes.
#[tokio::test]
async fn verdicts_that_cannot_be_reevaluated_are_reported() {
    let world = World::with_policy().await;
    let (id, _) = world.story.received(Mode::Autonomous, &echo()).await;
    assert!(world.story.advance(id).await, "the plan should be compiled");
    let older = |events: &mut Vec<Event>| {
        for event in events {
            if let Event::PlanVerified(verified) = event {
                std::sync::Arc::make_mut(verified).facts.version = 0;
            }
        }
    };
    world.story.decide_with(id, older).await;
    let projector = world.projector().await;
    let input = json!({ "bundle": {}, "atLeast": world.story.end().await });
    let result = simulated(&projector.caller(READER), &input).await;
    assert_eq!(
        (&result["judged"], &result["changed"]),
        (&json!(0), &json!([]))
    );
    assert_eq!(result["notJudged"][0]["executionId"], json!(id));
    projector.stop().await;
}

#[tokio::test]
async fn bundles_are_listed_and_returned_as_submitted() {
    let world = World::new();
    let (projector, caller) = world.projector_for(READER).await;
    caller
        .get_fails("/v1/policy.get", 404, "POLICY_NOT_FOUND")
        .await;

    let first = world.story.activate(&default_bundle()).await;
    let refused = world.story.activate(&only("a.cedar", "permit (")).await;
    let other = only("greetings.cedar", HELLO_NEEDS_TWO);
    world.story.activate(&other).await;
    // Reactivating an earlier bundle adds another entry to the list.
    world.story.activate(&default_bundle()).await;
    let active = world.story.activate(&other).await;
    let at_least = world.story.end().await;

    let path = format!("/v1/policies?limit=3&atLeast={at_least}");
    let list = caller.ok(&path).await;
    assert_eq!(list["total"], 5);
    let next = list["nextCursor"].as_str().unwrap();
    let rest = caller.ok(&format!("{path}&cursor={next}")).await;
    assert!(rest.get("nextCursor").is_none(), "{rest:#}");
    let all = [items(&list), items(&rest)].concat();
    let expected = [
        (active, "active"),
        (first, "replaced"),
        (active, "replaced"),
        (refused, "refused"),
        (first, "replaced"),
    ];
    assert_eq!(all.len(), expected.len());
    for (item, (hash, status)) in all.iter().zip(expected) {
        assert_eq!(item["hash"], json!(hash));
        assert_eq!(item["status"], status);
        assert_eq!(item["requestedBy"], "root");
        assert!(item["answeredAt"].is_string(), "{item:#}");
        let was_replaced = item["status"] == "replaced";
        assert_eq!(item.get("replacedAt").is_some(), was_replaced, "{item:#}");
    }

    let got = caller.ok("/v1/policy.get").await;
    assert_eq!(got["summary"]["hash"], json!(active));
    assert_eq!(got["bundle"], json!(other));
    let got = caller.ok(&format!("/v1/policies/{refused}")).await;
    assert_eq!(got["findings"][0]["path"], "/policies/a.cedar");
    let bundle: Bundle = serde_json::from_value(got["bundle"].clone()).unwrap();
    assert_eq!(bundle.hash().unwrap(), refused);
    projector.stop().await;
}
