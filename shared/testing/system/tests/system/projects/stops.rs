//! What a stop does to running calls, and what its command reports.

use std::{fs, sync::Arc};

use axum::{Json, Router, routing::any};
use serde_json::json;
use testkit::time::poll;
use tokio::sync::{Semaphore, mpsc};

use super::{Shop, call};
use crate::{
    mock::ThreadServer,
    support::agent::{Agent, pending},
    world::World,
};

/// A shop whose API responds only when the test releases it.
struct SlowShop {
    world: World,
    arrivals: mpsc::UnboundedReceiver<()>,
    release: Arc<Semaphore>,
    _parts: (Shop, ThreadServer),
}

impl SlowShop {
    async fn open() -> Self {
        let (arrived, arrivals) = mpsc::unbounded_channel();
        let release = Arc::new(Semaphore::new(0));
        let released = Arc::clone(&release);
        let api = ThreadServer::start(Router::new().fallback(any(move || async move {
            arrived.send(()).unwrap();
            drop(released.acquire().await);
            Json(json!({}))
        })));
        let shop = Shop::new("");
        let tools = shop.tools();
        let tools = tools.replace(&shop.url(), &format!("http://{}", api.address));
        fs::write(shop.file(), tools + "rules: [{ allow: shop/order }]").unwrap();
        Self {
            world: shop.up().await,
            arrivals,
            release,
            _parts: (shop, api),
        }
    }

    async fn start(&mut self, tool: &str) -> String {
        let draft = json!({ "steps": [{ "id": "call", "uses": format!("shop/{tool}") }] });
        let id = self.world.submit(&["Call", "--draft", &draft.to_string()]);
        self.arrivals.recv().await.unwrap();
        id
    }
}

#[tokio::test]
async fn a_cancellation_aborts_a_read_and_reports_a_write_as_sent() {
    let mut shop = SlowShop::open().await;
    let read = shop.start("list").await;
    let write = shop.start("order").await;
    let world = &shop.world;

    world.ask(&["execution", "cancel", &read]);
    world.watch(&read).exits(1);
    assert_eq!(world.ask(&["log", &read])["outcome"], "cancelled");

    let report = world.ask(&["execution", "cancel", &write])["executions"].take();
    assert_eq!(
        report,
        json!({ "stopped": [], "alreadySent": [write], "finished": [] })
    );
    shop.release.add_permits(1);
    world.watch(&write).exits(1);
    assert_eq!(world.ask(&["log", &write])["outcome"], "done");
    world.replays_without_differences();
}

#[tokio::test]
async fn a_hold_separates_the_calls_that_it_has_stopped_from_those_that_were_sent() {
    let mut shop = SlowShop::open().await;
    let sent = shop.start("order").await;
    let waiting = call(&shop.world, "drop", "a").await["executionId"].take();
    let report = shop.world.ask(&["hold", "place", "--all"])["executions"].take();
    assert_eq!(
        report,
        json!({ "stopped": [waiting], "alreadySent": [sent], "finished": [] })
    );
    shop.release.add_permits(1);
}

#[tokio::test]
async fn the_preview_of_a_revocation_lists_the_tasks_that_act_for_the_person() {
    let shop = Shop::new("");
    let world = shop.up().await;
    world.ask(&["user", "add", "dan", "--role", "submitter"]);
    let task = json!({ "agentId": "desktop-agent", "request": "Clean up", "endUser": "dan" });
    let task = world.ask(&["--as", "agent-host", "ask", "task.open", &task.to_string()]);
    let url = format!("{}/mcp?wait=0", world.context_field("/url"));
    let agent = Agent::connect(url, task["token"].as_str().unwrap().to_owned()).await;
    let waiting = pending(&agent.call("shop__drop", json!({})).await);
    let preview = ["user", "revoke", "dan", "--dry-run"];
    poll("the preview lists the call", async || {
        world.type_in(&preview).out.contains(&waiting)
    })
    .await;
}
