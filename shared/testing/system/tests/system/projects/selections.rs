//! Plans, retries and compensations keep the selection that they began with.

use serde_json::{Value, json};
use testkit::time::poll;

use super::{
    call,
    repeats::execution,
    sessions::{counter, counts, restart},
};
use crate::{cli::assert_contains, world::World};

/// Returns a step that follows the one whose ID has one letter fewer.
fn step(id: &str, tool: &str, note: &str) -> Value {
    let needs: Vec<_> = id
        .get(1..)
        .filter(|it| !it.is_empty())
        .into_iter()
        .collect();
    json!({ "id": id, "uses": format!("shop/{tool}"), "needs": needs, "with": { "note": note } })
}

fn submit(world: &World, steps: &[Value]) -> String {
    let draft = json!({ "steps": steps }).to_string();
    world.submit(&["Migrate", "--as", "desktop-agent", "--draft", &draft])
}

async fn select(world: &World, name: &str) {
    assert_eq!(call(world, "select", name).await["outcome"], "done");
}

async fn expect_end(world: &World, id: &str, run: u32, status: &str) {
    poll(status, async || {
        let record = &world.ask(&["execution", "get", id])["execution"];
        record["runId"] == format!("{id}:{run}") && record["status"] == status
    })
    .await;
}

#[tokio::test]
async fn a_waiting_plan_continues_only_with_its_selection() {
    for selects_itself in [true, false] {
        let shop = counter(false, "ask");
        let world = shop.up().await;
        select(&world, "eu").await;
        let first = if selects_itself { "select" } else { "list" };
        let id = submit(
            &world,
            &[step("a", first, "eu"), step("aa", "migrate", "42")],
        );
        world.wait_until(&id, "execution.step.blocked").await;
        select(&world, "us").await;
        world.ask(&["approve", &id, "--yes"]);
        expect_end(&world, &id, 1, "failed").await;
        assert_eq!(counts(&shop), "1 2 3 ");

        select(&world, "eu").await;
        world.ask(&["execution", "retry", &id, "--yes"]);
        poll("the retry is approved", async || {
            world.type_in(&["approve", &id, "--yes"]).code == 0
        })
        .await;
        expect_end(&world, &id, 2, "completed").await;
        assert_eq!(counts(&shop), "1 2 3 4 5 ");
        world.replays_without_differences();
    }
}

#[tokio::test]
async fn a_retry_neither_runs_in_another_selection_nor_hides_a_loss() {
    let shop = counter(false, "allow");
    let world = shop.up().await;
    select(&world, "eu").await;
    let crashed = call(&world, "migrate", "crash").await;
    let id = execution(&crashed);
    world.ask(&[
        "execution",
        "resolve",
        id,
        "call",
        "--not-done",
        "--reason",
        "not in the journal",
    ]);
    expect_end(&world, id, 2, "failed").await;
    assert_eq!(call(&world, "migrate", "42").await["outcome"], "failed");

    select(&world, "us").await;
    world.ask(&["execution", "retry", id, "--yes"]);
    expect_end(&world, id, 3, "failed").await;
    assert_eq!(counts(&shop), "1 2 1 ");
    world.replays_without_differences();
}

#[tokio::test]
async fn a_reported_loss_stops_older_work_after_another_restart() {
    let shop = counter(false, "allow");
    let mut world = shop.up().await;
    select(&world, "eu").await;
    restart(&shop, &mut world).await;
    let reported = call(&world, "migrate", "42").await;
    assert_eq!(reported["outcome"], "failed");
    restart(&shop, &mut world).await;

    let id = execution(&reported);
    world.ask(&["execution", "retry", id, "--yes"]);
    expect_end(&world, id, 2, "failed").await;
    assert_eq!(counts(&shop), "1 ");
    // The agent knows of the loss, so its later work runs.
    let steps = [step("a", "list", ""), step("aa", "migrate", "43")];
    world.watch(&submit(&world, &steps)).exits(0);
}

#[tokio::test]
async fn a_compensation_runs_only_in_the_selection_of_its_step() {
    for (second, expected) in [("us", "1 2 3 4 "), ("eu", "1 2 3 4 5 ")] {
        let shop = counter(false, "allow");
        let world = shop.up().await;
        let mut migration = step("aa", "migrate", "42");
        migration["compensate"] = json!({ "uses": "shop/migrate", "with": { "note": "undo" } });
        let failing = step("aaaa", "list", "missing");
        let id = submit(
            &world,
            &[
                step("a", "select", "eu"),
                migration,
                step("aaa", "select", second),
                failing,
            ],
        );
        expect_end(&world, &id, 1, "failed").await;
        assert_eq!(counts(&shop), expected);
        world.replays_without_differences();
    }
}

#[tokio::test]
async fn a_plan_that_selects_runs_after_a_loss_and_replaces_only_its_own_kind_of_selection() {
    let shop = counter(false, "allow");
    let mut world = shop.up().await;
    select(&world, "eu").await;
    restart(&shop, &mut world).await;
    let steps = [
        step("a", "list", ""),
        step("aa", "use_schema", "sales"),
        step("aaa", "migrate", "42"),
    ];
    world.watch(&submit(&world, &steps)).exits(0);

    let unsent = call(&world, "migrate", "43").await;
    assert_eq!(unsent["outcome"], "failed");
    assert_contains(&unsent.to_string(), "selection");
    assert_eq!(counts(&shop), "1 1 2 3 ");
}
