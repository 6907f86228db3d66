//! `policy.simulate`, and the lists of requested bundles.

use contracts::{
    bundle::Bundle,
    event::Event,
    plan::{Mode, Status},
};
use policy::defaults::default_bundle;
use serde_json::{Value, json};

use super::{
    story::{chained, echo, faulty},
    world::{Caller, READER, World},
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
    let (status, answer) = caller.post("policy.simulate", input).await;
    assert_eq!(status, 200, "{answer:#}");
    answer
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
    let projector = world.projector().await;
    let caller = projector.caller(READER);

    let same = json!({ "bundle": default_bundle(), "atLeast": end });
    let same = simulated(&caller, &same).await;
    assert_eq!(same["judged"], 3, "the faulty plan has no verdict");
    assert_eq!(same["changed"], json!([]));
    assert_eq!(same["notJudged"], json!([]));
    assert_eq!(same["hash"], active.to_string());

    // Each page has one execution, newest first.
    let stricter = only("greetings.cedar", HELLO_NEEDS_TWO);
    let mut input = json!({ "bundle": stricter, "limit": 1 });
    let mut changed = Vec::new();
    loop {
        let mut page = simulated(&caller, &input).await;
        changed.append(page["changed"].as_array_mut().unwrap());
        match page.get("nextCursor") {
            Some(next) => input["cursor"] = next.clone(),
            None => break,
        }
    }
    let found: Vec<_> = changed.iter().map(|it| it["executionId"].clone()).collect();
    assert_eq!(found, [ids[3], ids[1], ids[0]].map(|id| json!(id)));
    assert!(changed.iter().all(|it| it["change"] == "stricter"));
    let chained = &changed[1];
    assert_eq!(chained["was"]["verdict"], "autonomous");
    assert_eq!(chained["now"]["verdict"], "assist");
    // The second verdict was based on an input that was unknown to the first.
    let second = &chained["steps"]["repeat"];
    assert_eq!(second["was"]["dynamic"], false, "{second:#}");
    assert_eq!(second["now"]["dynamic"], false, "{second:#}");
    assert_eq!(second["now"]["approval"]["quorum"], 2);
    assert_eq!(second["now"]["reasons"], json!(["greetings are delicate"]));

    // A change to the approval rule also counts: the verdict is the same, but fewer or different approvers
    // suffice.
    world.story.activate(&stricter).await;
    let greeted = world
        .story
        .submitted(Mode::Observe, &super::story::chained())
        .await;
    let end = world.story.end().await;
    let asked =
        |bundle: &Bundle| json!({ "bundle": bundle, "executionId": greeted, "atLeast": end });
    let looser = HELLO_NEEDS_TWO.replace("quorum(\"2\")", "quorum(\"1\")");
    let looser = simulated(&caller, &asked(&only("greetings.cedar", &looser))).await;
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
    let others = simulated(&caller, &asked(&only("greetings.cedar", &others))).await;
    assert_eq!(others["changed"][0]["change"], "looser", "{others:#}");
    let same = simulated(&caller, &asked(&stricter)).await;
    assert_eq!(same["changed"], json!([]));

    let one = json!({ "bundle": {}, "executionId": ids[0] });
    let denied = simulated(&caller, &one).await;
    assert_eq!(denied["judged"], 1);
    assert_eq!(denied["changed"][0]["now"]["verdict"], "blocked");
    for filter in [
        json!({ "skillKey": "acme.other" }),
        json!({ "createdTo": "2001-01-01T00:00:00Z" }),
    ] {
        let mut input = json!({ "bundle": {} });
        input
            .as_object_mut()
            .unwrap()
            .extend(filter.as_object().unwrap().clone());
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
    let projector = world.projector().await;
    let caller = projector.caller(READER);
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
        let told = simulated(&caller, &json!({ "bundle": bundle, "atLeast": end })).await;
        assert_eq!(told["changed"][0]["change"], change, "{old} to {new}");
    }
    projector.stop().await;
}

/// A budget depends on all earlier executions, regardless of which page they are on.
#[tokio::test]
async fn simulated_budget_includes_all_earlier_usage() {
    let world = World::new();
    world.story.activate(&default_bundle()).await;
    let mut ids = Vec::new();
    for _ in 0..5 {
        ids.push(world.story.submitted(Mode::Autonomous, &echo()).await);
    }
    // An execution in observe mode never runs, so it does not count.
    ids.push(world.story.submitted(Mode::Observe, &echo()).await);
    let projector = world.projector().await;
    let caller = projector.caller(READER);
    let mut input = json!({ "limit": 2, "atLeast": world.story.end().await, "bundle": {
        "limits": { "echoes": { "of": ["core.echo"], "by": ["actor"], "per": "month" } },
        "policies": { "limits.cedar": r#"
            @id("person") permit (principal, action == Action::"runAssisted", resource);
            @id("few") permit (principal, action == Action::"runAutonomous", resource)
            when { context has limits.echoes && context.limits.echoes.count <= 3 };"#,
        },
    } });
    let (mut judged, mut changed) = (0, Vec::new());
    loop {
        let mut page = simulated(&caller, &input).await;
        judged += page["judged"].as_u64().unwrap();
        changed.append(page["changed"].as_array_mut().unwrap());
        match page.get("nextCursor") {
            Some(next) => input["cursor"] = next.clone(),
            None => break,
        }
    }
    assert_eq!(judged, 6);
    // The fourth counts too, once it is approved.
    let expected = [
        (ids[5], "6 steps"),
        (ids[4], "5 steps"),
        (ids[3], "4 steps"),
    ];
    assert_eq!(changed.len(), expected.len(), "{changed:#?}");
    for (changed, (id, standing)) in changed.iter().zip(expected) {
        assert_eq!(
            (&changed["executionId"], &changed["change"]),
            (&json!(id), &json!("stricter"))
        );
        let steps = changed["steps"].as_object().unwrap();
        let reasons = steps
            .values()
            .flat_map(|step| step["now"]["reasons"].as_array().unwrap());
        let mut reasons = reasons.map(|reason| reason.as_str().unwrap());
        assert!(
            reasons.any(|reason| reason.contains(standing)),
            "{changed:#}"
        );
    }
    projector.stop().await;
}

/// Verdicts that cannot be reevaluated are reported as such, not as changes.
#[tokio::test]
async fn verdicts_that_cannot_be_reevaluated_are_reported() {
    let world = World::new();
    world.story.activate(&default_bundle()).await;
    let (id, _) = world.story.received(Mode::Autonomous, &echo()).await;
    assert!(world.story.goes_on(id).await, "the plan should be compiled");
    let older = |judged: &mut Vec<Event>| {
        for event in judged {
            if let Event::PlanVerified(verified) = event {
                std::sync::Arc::make_mut(verified).facts.version = 0;
            }
        }
    };
    world.story.decide_with(id, older).await;
    let projector = world.projector().await;
    let input = json!({ "bundle": {}, "atLeast": world.story.end().await });
    let told = simulated(&projector.caller(READER), &input).await;
    assert_eq!((&told["judged"], &told["changed"]), (&json!(0), &json!([])));
    assert_eq!(told["notJudged"][0]["executionId"], json!(id));
    projector.stop().await;
}

#[tokio::test]
async fn bundles_are_listed_and_returned_as_submitted() {
    let world = World::new();
    let projector = world.projector().await;
    let caller = projector.caller(READER);
    let none = caller.get("/v1/policy.get").await;
    Caller::refused(&none, 404, "POLICY_NOT_FOUND");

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
    let items = [&list["items"], &rest["items"]];
    let items: Vec<_> = items.iter().flat_map(|it| it.as_array().unwrap()).collect();
    let told: Vec<_> = items
        .iter()
        .map(|it| (it["hash"].clone(), it["status"].clone()))
        .collect();
    let expected = [
        (active, "active"),
        (first, "replaced"),
        (active, "replaced"),
        (refused, "refused"),
        (first, "replaced"),
    ];
    assert_eq!(
        told,
        expected.map(|(hash, status)| (json!(hash), json!(status)))
    );
    for item in items {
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
