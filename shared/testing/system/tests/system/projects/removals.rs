//! What an edit removes stops before the edit is confirmed.

use std::fs;

use testkit::time::poll;

use super::{Shop, call, requested_edit};

#[tokio::test]
async fn removed_tools_and_schedules_stop_until_the_edit_is_reverted() {
    let entry = "{ cron: '0 6 1 1 *', call: shop/order }";
    let schedules = format!("schedules: {{ running: {entry}, paused: {entry} }}");
    let shop = Shop::new(&schedules);
    let world = shop.up().await;
    let has_schedules = async |expected: &[&str]| {
        poll("the schedules change", async || {
            let listed = world.ask(&["schedule", "list"]);
            let items = listed["items"].as_array().unwrap().iter();
            items.map(|it| &it["scheduleId"]).eq(expected)
        })
        .await;
    };
    world.ask(&["schedule", "disable", "paused"]);
    has_schedules(&["running"]).await;

    fs::write(shop.file(), "agents: [bot]").unwrap();
    requested_edit(&world).await;
    assert_eq!(call(&world, "list", "a").await["outcome"], "denied");
    has_schedules(&[]).await;
    assert!(shop.calls().is_empty());

    shop.write(&schedules);
    world.process().line("the edit is applied").await;
    assert_eq!(call(&world, "list", "b").await["outcome"], "done");
    has_schedules(&["running"]).await;
    world.replays_without_differences();
}

#[tokio::test]
async fn a_schedule_that_was_edited_during_a_stop_is_suspended_before_intake_starts() {
    let file = |note| {
        format!(
            "schedules: {{ fee: {{ cron: '0 6 1 1 *', call: shop/order, with: {{ note: {note} }} }} }}"
        )
    };
    let shop = Shop::new(&file("old"));
    let mut world = shop.up().await;
    world.stop().await;
    shop.write(&file("new"));
    world.again_with(&["--project", &shop.file()]).await;
    let edit = requested_edit(&world).await;
    let disabled_by = || {
        world.ask(&["ask", "schedule.list", r#"{"scheduleId":"fee"}"#])["items"][0]["disabledBy"]
            .take()
    };
    assert_eq!(disabled_by(), "up");
    world.type_in(&["approve", &edit, "--yes"]).exits(0);
    poll("the new version runs", async || disabled_by().is_null()).await;
    world.replays_without_differences();
}
