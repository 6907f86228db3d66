//! Authorization and validation of schedule commands.

use std::collections::BTreeSet;

use contracts::{
    canonical::Digest, erasure::Tombstone, problem::Code, schedule::SCHEDULES_MAX,
    subject::AggregateId,
};
use domain::erasure::{Obstacle, assess};
use journal::{erased::Redaction, history::ReadConsistency};
use serde_json::{Value, json};
use testkit::time::now;

use super::{
    cases::echo,
    in_process::{WORKSPACE, World, memory},
};

fn nightly() -> Value {
    json!({
        "scheduleId": "nightly", "cron": "30 2 * * *", "timeZone": "europe/berlin",
        "text": "send the report", "draft": echo(),
    })
}

fn with(field: &str, value: impl Into<Value>) -> Value {
    let mut input = nightly();
    input[field] = value.into();
    input
}

#[tokio::test]
async fn schedule_is_created_once_and_replaced_only_on_request() {
    let world = World::alone().await;
    let create = async |input: &Value| world.call("tom", "schedule.create", input).await;
    let first = create(&nightly()).await;
    let schedule = &first.ok()["schedule"];
    assert_eq!(first.body["created"], true);
    assert_eq!(schedule["timeZone"], "Europe/Berlin");
    assert_eq!(schedule["owner"], "tom");
    assert_eq!(schedule["next"].as_array().unwrap().len(), 3);

    let again = create(&nightly()).await;
    assert_eq!(again.ok()["created"], false);
    assert_eq!(again.body["schedule"], *schedule);

    let mut other = with("cron", "0 3 * * *");
    create(&other).await.is(Code::ScheduleExists);
    other["replace"] = json!(true);
    assert_eq!(create(&other).await.ok()["schedule"]["cron"], "0 3 * * *");
    // Replacing a schedule disables the old one, so it requires the same grant as disabling.
    let replaces = with("replace", true);
    let response = world.call("ivy", "schedule.create", &replaces).await;
    response.is(Code::Forbidden);

    let disable = async |id| {
        let input = json!({ "scheduleId": id, "reason": "enough" });
        world.call("tom", "schedule.disable", &input).await
    };
    let misspelt = disable("nigthly").await;
    misspelt
        .is(Code::ScheduleNotFound)
        .mentions("did you mean `nightly`?");
    let ended = disable("nightly").await.text("disabledAt");
    assert_eq!(disable("nightly").await.text("disabledAt"), ended);
    assert_eq!(create(&nightly()).await.ok()["created"], true);
}

#[tokio::test]
async fn schedule_that_could_never_run_is_rejected_with_all_findings() {
    let world = World::alone().await;
    let call = async |who, input: &Value| world.call(who, "schedule.create", input).await;
    let mut wrong = with("cron", "61 2 * * *");
    wrong["timeZone"] = json!("Europe/Berln");
    wrong["catchUpMs"] = json!(1);
    wrong["deadlineAfterMs"] = json!(0);
    let rejected = call("tom", &wrong).await;
    let findings = rejected.is(Code::InvalidInput).findings();
    assert_eq!(findings.len(), 4, "{rejected:#?}");
    for cron in ["0 0 30 2 *", "* * * * * *", "@reboot", ""] {
        call("tom", &with("cron", cron))
            .await
            .is(Code::InvalidInput);
    }
    let draft = json!({ "steps": [{ "id": "a", "uses": "no.such/action" }] });
    let rejected = call("tom", &with("draft", draft)).await;
    let findings = rejected.is(Code::PlanRejected).findings();
    assert_eq!(findings.len(), 1, "{rejected:#?}");

    // This is forbidden both to an agent that can submit intents and to users without the required grants.
    for who in ["bot", "sam", "guest"] {
        call(who, &nightly()).await.is(Code::Forbidden);
    }
}

#[tokio::test]
async fn number_of_schedules_per_workspace_is_limited() {
    let world = World::alone().await;
    let create = async |number: usize| {
        let input = with("scheduleId", format!("s{number}"));
        world.call("tom", "schedule.create", &input).await
    };
    for number in 0..SCHEDULES_MAX {
        create(number).await.ok();
    }
    create(SCHEDULES_MAX).await.is(Code::TooManySchedules);
    // Creating an existing schedule again does not count toward the limit.
    create(0).await.ok();
    let disabled = json!({ "scheduleId": "s0" });
    world.call("tom", "schedule.disable", &disabled).await.ok();
    create(SCHEDULES_MAX).await.ok();
}

#[tokio::test]
async fn disabled_schedule_can_be_erased_and_its_id_cannot_be_reused() {
    let log = memory();
    let world = World::alone_on(&log).await;
    let schedule = AggregateId::schedule(WORKSPACE.parse().unwrap(), &"nightly".parse().unwrap());
    let assessed = async || {
        let loaded = world
            .journal
            .load(&schedule, ReadConsistency::Confirmed)
            .await;
        let events: Vec<_> = loaded.unwrap().into_iter().map(|it| it.1).collect();
        assess(&events, false, now())
    };
    world.call("tom", "schedule.create", &nightly()).await.ok();
    assert_eq!(assessed().await.err(), Some(Obstacle::EnabledSchedule));
    let id = json!({ "scheduleId": "nightly" });
    world.call("tom", "schedule.disable", &id).await.ok();

    let erasable = assessed().await.unwrap();
    let tombstone = Tombstone {
        record: Digest::of(b"record"),
        history: erasable.history,
        summary: erasable.summary,
    };
    let note = format!("signer\n{}", tombstone.to_note_body().unwrap());
    log.erase(&Redaction {
        tombstones: [(schedule.prefix().to_owned(), note.into())].into(),
        objects: BTreeSet::new(),
        rejected_messages: BTreeSet::new(),
        records: Vec::new(),
        at: now(),
    });
    for (operation, input) in [("schedule.create", nightly()), ("schedule.disable", id)] {
        let response = world.call("tom", operation, &input).await;
        response.is(Code::Erased).mentions("use another ID");
    }
    world
        .call("tom", "schedule.create", &with("scheduleId", "other"))
        .await
        .ok();
}
