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
