//! What an agent and an operator can repeat after a run has failed. The promises suite checks the other routes.

use std::{
    fs,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
};

use axum::{Router, extract::Request, http::StatusCode, routing::any};
use serde_json::{Value, json};
use testkit::time::{poll, poll_within};

use super::{
    Shop, call,
    repeats::{agent, execution},
};
use crate::{cli::assert_contains, mock::ThreadServer, people::users::as_user, world::World};

const ALLOW: &str = "rules: [{ allow: [shop/order, shop/drop] }]";

/// A shop whose API refuses notes that start with `late` until it is opened.
struct ClosedShop {
    world: World,
    is_open: Arc<AtomicBool>,
    accepted: Arc<Mutex<Vec<String>>>,
    project: Shop,
    _api: ThreadServer,
}

impl ClosedShop {
    async fn start(rules: &str) -> Self {
        let is_open = Arc::new(AtomicBool::new(false));
        let accepted = Arc::new(Mutex::new(Vec::new()));
        let state = (Arc::clone(&is_open), Arc::clone(&accepted));
        let handler = move |request: Request| async move {
            let note = request.uri().query().unwrap().trim_start_matches("note=");
            if note.starts_with("late") && !state.0.load(Ordering::SeqCst) {
                return StatusCode::CONFLICT;
            }
            state.1.lock().unwrap().push(note.to_owned());
            StatusCode::OK
        };
        let api = ThreadServer::start(Router::new().fallback(any(handler)));
        let shop = Shop::new("");
        let tools = shop
            .tools()
            .replace(&shop.url(), &format!("http://{}", api.address));
        fs::write(shop.file(), tools + rules).unwrap();
        Self {
            world: shop.up().await,
            is_open,
            accepted,
            project: shop,
            _api: api,
        }
    }

    fn open(&self) {
        self.is_open.store(true, Ordering::SeqCst);
    }

    fn accepted(&self) -> Vec<String> {
        self.accepted.lock().unwrap().clone()
    }

    async fn fail(&self, note: &str) -> String {
        let entry = call(&self.world, "order", note).await;
        assert_eq!(entry["outcome"], "failed");
        execution(&entry).to_owned()
    }

    fn fail_plan(&self, steps: &Value) -> String {
        let draft = json!({ "steps": steps }).to_string();
        let id = self.world.submit(&["Order", "--draft", &draft]);
        self.world.watch(&id).exits(1);
        id
    }

    fn outcome(&self, id: &str) -> Value {
        self.world.ask(&["log", id])["outcome"].clone()
    }

    async fn settled(&self, id: &str, outcome: &str) {
        poll(outcome, async || self.outcome(id) == outcome).await;
    }

    /// Waits for an execution's approval request, and returns it.
    async fn request(&self, id: &str) -> String {
        let listed = || {
            self.world
                .ask(&["approvals", "--execution", id])
                .to_string()
        };
        poll("approval is requested", async || listed().contains(id)).await;
        listed()
    }
}

fn order(id: &str, note: &Value) -> Value {
    json!({ "id": id, "uses": "shop/order", "with": { "note": note } })
}

fn batch(notes: &[&str]) -> Value {
    let mut step = order("call", &json!({ "$item": "" }));
    step["forEach"] = json!(notes);
    step["maxItems"] = json!(notes.len());
    step["maxParallel"] = json!(1);
    step
}

#[tokio::test]
async fn a_corrected_call_needs_new_votes_for_a_retry_if_the_agent_has_made_it_again() {
    let shop = ClosedShop::start("rules: [{ ask: shop/order }]").await;
    let world = &shop.world;
    let failed = execution(&call(world, "order", "typo").await).to_owned();
    let added = world.ask(&["user", "add", "editor", "--role", "approver"]);
    let correct = [
        "execution",
        "correct",
        &failed,
        "call",
        "--inputs",
        r#"{"note":"late"}"#,
        "--reason",
        "a typo",
    ];
    as_user(world, "editor", added["token"].as_str().unwrap(), &correct).exits(0);
    poll("the correction is approved", async || {
        shop.request(&failed).await.contains("late")
            && world.type_in(&["approve", &failed, "--yes"]).code == 0
    })
    .await;
    shop.settled(&failed, "failed").await;
    shop.open();
    let repeated = execution(&call(world, "order", "late").await).to_owned();
    world.ask(&["approve", &repeated, "--yes"]);
    shop.settled(&repeated, "done").await;

    world.ask(&["execution", "retry", &failed]);
    assert_contains(
        &shop.request(&failed).await,
        &format!("already took effect, in execution {repeated}"),
    );
    assert_eq!(shop.accepted(), ["late"]);
    world.ask(&["approve", &failed, "--yes"]);
    shop.settled(&failed, "done").await;
    assert_eq!(shop.accepted(), ["late", "late"]);
    world.replays_without_differences();
}

#[tokio::test]
async fn at_most_one_of_several_concurrent_retries_runs_without_a_person() {
    let shop = ClosedShop::start(ALLOW).await;
    let mut failed = Vec::new();
    for _ in 0..4 {
        failed.push(shop.fail("late").await);
    }
    shop.open();

    shop.world
        .ask(&["execution", "retry", "--error", "STEP_FAILED", "--yes"]);
    for id in &failed {
        poll("the retry settles", async || {
            matches!(shop.outcome(id).as_str(), Some("waiting" | "done"))
        })
        .await;
    }
    assert!(shop.accepted().len() <= 1, "{:?}", shop.accepted());
    shop.world.replays_without_differences();
}

#[tokio::test]
async fn only_the_first_retry_of_several_failed_attempts_runs_without_a_person() {
    let shop = ClosedShop::start(ALLOW).await;
    let mut failed = Vec::new();
    for note in ["late", "late", "late", "later"] {
        failed.push(shop.fail(note).await);
    }
    shop.open();

    for (id, outcome) in failed.iter().zip(["done", "waiting", "waiting", "done"]) {
        shop.world.ask(&["execution", "retry", id]);
        shop.settled(id, outcome).await;
    }
    assert_eq!(shop.accepted(), ["late", "later"]);
    shop.world.replays_without_differences();
}

#[tokio::test]
async fn a_retry_needs_approval_if_more_attempts_have_followed_than_are_listed() {
    let shop = ClosedShop::start(ALLOW).await;
    let first = shop.fail("late").await;
    for _ in 0..8 {
        shop.fail("late").await;
    }
    shop.open();
    assert_eq!(call(&shop.world, "order", "late").await["outcome"], "done");

    shop.world.ask(&["execution", "retry", &first]);
    assert_contains(
        &shop.request(&first).await,
        "repeating it requires approval",
    );
    assert_eq!(shop.accepted(), ["late"]);
    shop.world.replays_without_differences();
}

#[tokio::test]
async fn a_failed_plan_guards_the_calls_that_it_has_completed_and_not_compensated() {
    let shop = ClosedShop::start(ALLOW).await;
    let mut undone = order("second", &json!("undone"));
    undone["after"] = json!(["first"]);
    undone["compensate"] = json!({ "uses": "shop/drop", "with": { "note": "undo" } });
    let mut last = order("third", &json!("late"));
    last["after"] = json!(["second"]);
    let failed = shop.fail_plan(&json!([order("first", &json!("kept")), undone, last]));

    let repeated = call(&shop.world, "order", "kept").await;
    assert_eq!(repeated["outcome"], "waiting");
    assert_contains(
        &repeated.to_string(),
        &format!("already took effect, in execution {failed}"),
    );
    assert_eq!(
        call(&shop.world, "order", "undone").await["outcome"],
        "done"
    );
    assert_eq!(shop.accepted(), ["kept", "undone", "undo", "undone"]);
    shop.world.replays_without_differences();
}

#[tokio::test]
async fn a_failed_batch_guards_its_completed_items_and_its_retry_the_remaining_ones() {
    let shop = ClosedShop::start(ALLOW).await;
    let world = &shop.world;
    let failed = shop.fail_plan(&json!([batch(&["a", "b", "late", "c", "d"])]));
    for (note, outcome) in [("a", "waiting"), ("b", "waiting"), ("d", "done")] {
        assert_eq!(
            call(world, "order", note).await["outcome"],
            outcome,
            "{note}"
        );
    }
    shop.open();

    world.ask(&["execution", "retry", &failed, "--yes"]);
    assert_contains(&shop.request(&failed).await, "already took effect");
    assert_eq!(shop.accepted(), ["a", "b", "d", "late", "c"]);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_schedule_repeats_the_completed_calls_of_its_failed_run() {
    let shop = ClosedShop::start(ALLOW).await;
    let world = &shop.world;
    let draft = json!({ "steps": [batch(&["a", "late"])] }).to_string();
    world.ask(&[
        "schedule",
        "create",
        "job",
        "Order",
        "--cron",
        "* * * * *",
        "--draft",
        &draft,
    ]);
    poll_within(90, "a run fails", async || {
        world.ask(&["execution", "list"])["items"][0]["status"] == "failed"
    })
    .await;
    world.ask(&["schedule", "disable", "job"]);

    assert_eq!(call(world, "order", "a").await["outcome"], "done");
    world.replays_without_differences();
}

#[tokio::test]
async fn every_view_agrees_whether_the_unreached_steps_of_a_restored_plan_may_have_run() {
    for is_unchecked in [true, false] {
        let mut shop = ClosedShop::start(ALLOW).await;
        let read = json!({ "id": "read", "uses": "shop/list", "with": { "note": "late" } });
        let mut last = order("last", &json!("a"));
        last["after"] = json!(["read"]);
        shop.world.ask(&["hold", "place", "--skill", "shop"]);
        let draft = json!({ "steps": [read, last] }).to_string();
        let id = shop.world.submit(&["Order", "--draft", &draft]);
        shop.world.wait_until(&id, "execution.held").await;
        shop.project.replace_by_restore(&mut shop.world).await;
        let world = &shop.world;
        if !is_unchecked {
            world.ask(&["hold", "lift", "--restore", "--go-on", "--yes"]);
        }
        world.ask(&["hold", "lift", "--skill", "shop"]);
        world.watch(&id).exits(1);

        let listed = |filter: &[&str]| {
            world
                .ask(&[&["execution", "list"], filter].concat())
                .to_string()
                .contains(&id)
        };
        poll("the failure is listed", async || {
            listed(&["--status", "failed"])
        })
        .await;
        let reply = agent(world)
            .await
            .call("get_execution", json!({ "executionId": id }))
            .await
            .to_string();
        let views = [
            listed(&["--outcome-unknown"]),
            world.type_in(&["log", &id]).out.contains("Outcome unknown"),
            world
                .type_in(&["execution", "explain", &id])
                .out
                .contains("may have run"),
            reply.contains("they may have run before a restore"),
            call(world, "order", "a").await["outcome"] == "waiting",
        ];
        assert_eq!(views, [is_unchecked; 5], "{reply}");
        if is_unchecked {
            shop.open();
            world.ask(&["execution", "retry", &id, "--yes"]);
            poll("the step can be resolved", async || {
                let resolve = [
                    "execution",
                    "resolve",
                    &id,
                    "last",
                    "--done",
                    "--output",
                    "{}",
                    "--reason",
                    "it was ordered",
                ];
                world.type_in(&resolve).code == 0
            })
            .await;
            poll("it is no longer listed", async || {
                !listed(&["--outcome-unknown"])
            })
            .await;
            assert_eq!(shop.accepted(), ["late"]);
        }
        world.replays_without_differences();
    }
}

#[tokio::test]
async fn an_approved_repetition_keeps_its_share_of_a_budget_and_obeys_a_revocation() {
    for is_revoked in [true, false] {
        let budget = "\nbudgets:\n  orders: { tools: shop/order, limit: 3 per month }";
        let shop = ClosedShop::start(&format!("{ALLOW}{budget}")).await;
        let world = &shop.world;
        let failed = shop.fail("late").await;
        shop.open();
        assert_eq!(call(world, "order", "late").await["outcome"], "done");
        world.ask(&["execution", "retry", &failed]);
        assert_contains(&shop.request(&failed).await, "already took effect");

        if is_revoked {
            world.ask(&["user", "revoke", "desktop-agent"]);
        } else {
            // The failed call was sent, so it keeps its share.
            assert_eq!(call(world, "order", "a").await["outcome"], "done");
            assert_eq!(call(world, "order", "b").await["outcome"], "denied");
        }
        world.ask(&["approve", &failed, "--yes"]);
        if is_revoked {
            world.wait_until(&failed, "execution.held").await;
            assert_eq!(shop.accepted(), ["late"]);
        } else {
            shop.settled(&failed, "done").await;
            assert_eq!(shop.accepted(), ["late", "a", "late"]);
        }
        world.replays_without_differences();
    }
}
