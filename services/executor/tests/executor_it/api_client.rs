//! Intake as a process, with two users who can call it.

use super::pipeline::World;
use contracts::event::Service;
use edge::config::names;
use serde_json::{Value, json};
use std::net::SocketAddr;
use testkit::{
    http::{self, Headers, Response},
    principals::{entry, token},
    process::Process,
};

/// The user who approves, pauses, retries and cancels.
pub const ANN: &str = "ann";
/// The user who submits intents.
pub const SAM: &str = "sam";

pub struct Api {
    pub process: Process,
    pub address: SocketAddr,
}

impl Api {
    pub async fn open(world: &World, name: &str) -> Self {
        Self::open_with(world, name, &[]).await
    }

    pub async fn open_with(world: &World, name: &str, settings: &[(&str, &str)]) -> Self {
        let grants = [
            "execution.approve",
            "execution.cancel",
            "execution.pause",
            "execution.retry",
            "hold.set",
            "execution.resolve",
            "step.report",
        ];
        let document = json!({ "principals": [
            entry(ANN, "user", "demo", &grants),
            entry(SAM, "user", "demo", &["intent.submit"]),
        ]});
        let principals = world.sandbox.write(&format!("{name}.json"), &document);
        let own = [(names::PRINCIPALS_FILE, principals.to_str().unwrap())];
        let process = world.spawn_with(Service::Intake, name, &[&own[..], settings].concat());
        let address = process.address().await;
        Self { process, address }
    }

    /// Sends a request as Ann.
    pub async fn call(&self, operation: &str, body: &Value) -> Response {
        self.call_as(ANN, operation, &[], body).await
    }

    pub async fn call_as(
        &self,
        who: &str,
        operation: &str,
        headers: &Headers<'_>,
        body: &Value,
    ) -> Response {
        let path = format!("/v1/{operation}");
        http::post_json(self.address, &path, &token(who), headers, body).await
    }

    /// Submits an intent as Sam.
    pub async fn submit(&self, headers: &Headers<'_>, body: &Value) -> Response {
        self.call_as(SAM, "intent.submit", headers, body).await
    }
}

/// Returns the body of an intent with a draft of `steps`.
pub fn submission(steps: &Value) -> Value {
    json!({ "workspaceId": "demo", "text": "run these steps", "draft": { "steps": steps } })
}
