//! A violated invariant stops one execution and raises an incident. The service keeps running.

use std::fs;

use contracts::event::Service;
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::time::poll;

use crate::{
    cli::HELLO,
    world::{World, directory},
};

/// A control plane in which one service panics whenever it processes the first execution that it received.
struct Bug {
    world: World,
    service: Service,
    pid: i32,
    directory: TempDir,
}

impl Bug {
    async fn plant(service: Service) -> Self {
        let directory = directory();
        let mark = directory.path().join("affected");
        let world = World::up_told(&[
            ("CONTROL_PLANE_FAILPOINT", &format!("invariant.{service}")),
            ("CONTROL_PLANE_FAILPOINT_FILE", mark.to_str().unwrap()),
        ])
        .await;
        Self {
            pid: world.pid_of(service.as_str()),
            world,
            service,
            directory,
        }
    }

    fn fix(&self) {
        fs::write(self.directory.path().join("affected"), "none").unwrap();
    }

    /// Waits for an open incident, checks that it is the only one, and returns it.
    async fn incident(&self, at_least: &[&str]) -> Value {
        let list = || self.world.ask(&[&["incident", "list"], at_least].concat());
        poll("an incident", async || list()["open"] != 0).await;
        let listed = list();
        assert_eq!(listed["open"], 1, "{listed:#}");
        let incident = listed["items"][0].clone();
        assert_eq!(incident["code"], "INVARIANT_VIOLATED");
        assert_eq!(incident["service"], self.service.as_str());
        // The failpoint's message is formatted, so it could quote user data. Only its location is recorded.
        let cause = incident["cause"].as_str().unwrap();
        assert!(cause.contains("failpoint.rs:"), "{cause}");
        assert!(!cause.contains("formatted"), "{cause}");
        incident
    }

    /// Resolves an incident, and returns the position of its resolution.
    fn resolve(&self, incident: &Value) -> String {
        let id = incident["incidentId"].as_str().unwrap();
        let resolved = self.world.ask(&["incident", "resolve", id]);
        resolved["position"].as_str().unwrap().to_owned()
    }

    fn assert_never_restarted(&self) {
        assert_eq!(self.world.pid_of(self.service.as_str()), self.pid);
    }
}

async fn stops_one_execution_until_resolved(service: Service) {
    let bug = Bug::plant(service).await;
    let stopped = bug.world.submit(&["Say hello", "--draft", HELLO]);
    let first = bug.incident(&[]).await;
    assert_eq!(first["executionId"], stopped);
    bug.world.run_hello();

    // Resolving the incident without a fix retries the execution, which raises the next incident.
    let resolved_at = bug.resolve(&first);
    let second = bug.incident(&["--at-least", &resolved_at]).await;
    assert_ne!(second["incidentId"], first["incidentId"]);

    bug.fix();
    bug.resolve(&second);
    bug.world.watch(&stopped).exits(0);
    bug.assert_never_restarted();
}

#[tokio::test]
async fn a_panic_in_the_planner_stops_one_execution_until_it_is_resolved() {
    stops_one_execution_until_resolved(Service::Planner).await;
}

#[tokio::test]
async fn a_panic_in_the_verifier_stops_one_execution_until_it_is_resolved() {
    stops_one_execution_until_resolved(Service::Verifier).await;
}

#[tokio::test]
async fn a_panic_in_the_executor_stops_one_execution_until_it_is_resolved() {
    stops_one_execution_until_resolved(Service::Executor).await;
}

#[tokio::test]
async fn a_panic_in_intake_fails_one_request_over_http_and_nats() {
    let bug = Bug::plant(Service::Intake).await;
    let request = ["Say hello", "--draft", HELLO, "--key", "order-1"];
    for transport in [&[][..], &["--over", "nats"]] {
        let words = [transport, &["intent", "submit"], &request].concat();
        let answer = bug.world.type_in(&words);
        assert_ne!(answer.code, 0);
        answer.stderr_has("an internal invariant was violated");
    }
    let incident = bug.incident(&[]).await;
    bug.world.run_hello();

    bug.fix();
    bug.resolve(&incident);
    let resent = bug.world.submit(&request);
    assert_eq!(incident["executionId"], resent);
    bug.world.watch(&resent).exits(0);
    bug.assert_never_restarted();
}

#[tokio::test]
async fn a_panic_in_the_projection_omits_one_execution_until_it_is_resolved() {
    let bug = Bug::plant(Service::Projector).await;
    let get = |id: &str| bug.world.ask(&["execution", "get", id]);
    let list = |at_least: &str| {
        let listed = bug
            .world
            .ask(&["execution", "list", "--at-least", at_least]);
        let items = listed["items"].as_array().unwrap().iter();
        let entries = items.map(|it| json!([it["executionId"], it["status"]]));
        entries.collect::<Vec<_>>()
    };
    let omitted = bug.world.submit(&["Say hello", "--draft", HELLO]);
    let incident = bug.incident(&[]).await;
    assert_eq!(incident["executionId"], omitted);
    let is_completed = async || get(&omitted)["execution"]["status"] == "completed";
    poll("the omitted execution", is_completed).await;

    let other = bug.world.run_hello();
    let listed = list(get(&other)["position"].as_str().unwrap());
    assert_eq!(listed, [json!([other, "completed"])]);

    bug.fix();
    let listed = list(&bug.resolve(&incident));
    assert!(
        listed.contains(&json!([omitted, "completed"])),
        "{listed:?}"
    );
    bug.assert_never_restarted();
}
