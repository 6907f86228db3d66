//! A control plane whose workspace has notification rules.

use std::{fs, path::Path};

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::Instant;

use crate::{
    cli::HELLO,
    receivers::{Receiver, SECRET},
    world::World,
};

/// A control plane and the directory that contains its destinations file.
pub struct Setup {
    pub world: World,
    _folder: TempDir,
}

/// Returns a webhook entry for the operator's destinations file.
pub fn webhook(receiver: &Receiver) -> Value {
    json!({ "kind": "webhook", "url": receiver.url, "secretFile": "secret", "private": true })
}

/// Writes the operator's destinations file and returns its path.
pub fn file(folder: &Path, destinations: &Value) -> String {
    fs::write(folder.join("secret"), SECRET).unwrap();
    let file = folder.join("notices.json");
    let text = json!({ "destinations": destinations }).to_string();
    fs::write(&file, text).unwrap();
    file.to_str().unwrap().to_owned()
}

impl Setup {
    /// Starts a control plane with these destinations and subscribes each one to the same four triggers.
    pub async fn up(destinations: &Value, variables: &[(&str, &str)]) -> Self {
        let folder = crate::world::directory();
        let file = file(folder.path(), destinations);
        let mut all = vec![("CONTROL_PLANE_NOTICES_FILE", file.as_str())];
        all.extend(variables);
        let setup = Self {
            world: World::up_told(&all).await,
            _folder: folder,
        };
        let names: Vec<_> = destinations.as_object().unwrap().keys().collect();
        let answer = setup.set(&json!([{
            "on": ["approval.waits", "approval.expires", "execution.failed", "incident.raised"],
            "to": names,
        }]));
        for destination in answer["destinations"].as_array().unwrap() {
            assert_eq!(destination["state"], "ready", "{answer}");
        }
        setup
    }

    /// Sets the notification rules and returns the response.
    pub fn set(&self, rules: &Value) -> Value {
        let file = self.world.write("rules.json", &json!({ "rules": rules }));
        self.world.ask(&["notice", "set", &file])
    }

    /// Submits an execution that requires approval and returns its ID.
    pub fn submit_assisted(&self) -> String {
        let words = ["Say hello", "--draft", HELLO, "--mode", "assist"];
        self.world.submit(&words)
    }

    /// Returns the status of a destination, as reported by `notice list`.
    pub fn status(&self, name: &str) -> Value {
        let listed = self.world.ask(&["notice", "list"]);
        let mut destinations = listed["destinations"].as_array().unwrap().iter();
        let found = destinations.find(|it| it["name"] == name);
        found.unwrap_or_else(|| panic!("{listed}")).clone()
    }

    /// Waits until a destination is in the given state. There is no sleep between polls, because each one runs a
    /// command.
    pub fn until(&self, name: &str, state: &str) -> Value {
        let until = Instant::now() + testkit::process::WAIT_TIMEOUT;
        loop {
            let status = self.status(name);
            if status["state"] == state {
                return status;
            }
            assert!(Instant::now() < until, "{status}");
        }
    }
}
