//! A user who has only a token and the control plane's address.

use std::{fs, path::PathBuf, process::Command};

use serde_json::{Value, json};
use testkit::process::Process;
use tokio::time::Instant;

use super::proxy::Proxy;
use crate::{
    cli::{HELLO, read_json, run},
    support::transports::PATIENCE,
    world::{Answer, World, command},
};

pub struct Login {
    home: PathBuf,
}

impl Login {
    /// Adds a user, and logs in once both services accept the token and the log has recorded the user.
    pub fn new(world: &World, workspace: &str, name: &str, rights: &[&str]) -> Self {
        let added = world.ask(&[&["user", "add", name, "--workspace", workspace], rights].concat());
        let login = Self {
            home: world.scratch(name).into(),
        };
        fs::create_dir(&login.home).unwrap();
        fs::write(login.home.join("token"), added["token"].as_str().unwrap()).unwrap();
        let url = world.context_field("/url");
        let words = ["login", "remote", "--url", &url, "--token-file", "token"];
        let is_unknown = || {
            let command = login.run(&["ask", "plan.compile", "{}"]);
            command.err.contains("UNAUTHENTICATED")
        };
        let subject = format!(".{name}.");
        let is_recorded = || {
            let added = ["--json", "events", "show", "--type", "principal.added"];
            world.type_in(&added).exits(0).out.contains(&subject)
        };
        let deadline = Instant::now() + PATIENCE;
        while login.run(&words).code != 0 || is_unknown() || !is_recorded() {
            assert!(Instant::now() < deadline, "`{name}` cannot log in");
        }
        login
    }

    fn command(&self, words: &[&str]) -> Command {
        let mut command = command(words);
        command.env("XDG_CONFIG_HOME", &self.home);
        command.env_remove("CONTROL_PLANE_CONTEXT");
        command.current_dir(&self.home);
        command
    }

    pub fn run(&self, words: &[&str]) -> Answer {
        run(&mut self.command(words))
    }

    /// Starts a command that reaches the control plane through the proxy.
    pub fn spawn_through(&self, proxy: &Proxy, words: &[&str]) -> Process {
        let mut context = read_json(self.home.join("controlplane/contexts/remote.json"));
        context["url"] = json!(proxy.url);
        fs::write(self.home.join("proxied.json"), context.to_string()).unwrap();
        let command = self.command(&[&["--context", "proxied.json"], words].concat());
        Process::spawn("controlplane", command, &self.home.join("log"))
    }

    /// Runs an execution to completion and returns its ID.
    pub fn run_hello(&self, text: &str) -> String {
        let submitted = self.run(&["--json", "intent", "submit", text, "--draft", HELLO]);
        let submitted = submitted.exits(0).json();
        let id = submitted["executionId"].as_str().unwrap();
        self.run(&["execution", "watch", id]).exits(0);
        id.to_owned()
    }
}

/// Runs an execution whose payloads are in the object store. Its events fill several pages.
pub fn run_large(world: &World) -> String {
    let with = json!({ "message": "s3cr3t ".repeat(43_000) });
    let draft = json!({ "steps": [{ "id": "say", "uses": "core.echo/echo", "with": with }] });
    let id = world.submit(&["Say a lot", "--draft", &world.write("large.json", &draft)]);
    world.watch(&id).exits(0);
    id
}

pub fn json_lines(text: &str) -> Vec<Value> {
    let lines = text.lines();
    lines.map(|it| serde_json::from_str(it).unwrap()).collect()
}
