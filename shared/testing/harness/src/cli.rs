//! Checks on the output of a command, and command sequences that many tests share.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::Value;
pub use testkit::assert_contains;
use testkit::process::Process;

use crate::world::{Answer, STOP_WITHIN, World, command};

/// A draft with one step, `hello`, that has no inputs.
pub const HELLO: &str = r#"{"steps":[{"id":"hello","uses":"core.echo/echo","with":{}}]}"#;

/// Like [`HELLO`], with the input `message`.
pub const HELLO_MESSAGE: &str =
    r#"{"steps":[{"id":"hello","uses":"core.echo/echo","with":{"message":"hello"}}]}"#;

impl Answer {
    #[track_caller]
    pub fn exits(&self, code: i32) -> &Self {
        assert_eq!(self.code, code, "{}{}", self.out, self.err);
        self
    }

    #[track_caller]
    pub fn stdout_has(&self, part: &str) -> &Self {
        let Self { out, err, .. } = self;
        assert!(out.contains(part), "`{part}` is not in\n{out}\n{err}");
        self
    }

    #[track_caller]
    pub fn stdout_has_all(&self, parts: &[&str]) {
        for part in parts {
            self.stdout_has(part);
        }
    }

    #[track_caller]
    pub fn stderr_has(&self, part: &str) -> &Self {
        assert_contains(&self.err, part);
        self
    }

    /// Parses the standard output.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.out).unwrap_or_else(|error| panic!("{error}: {}", self.out))
    }

    /// Parses the standard output as JSON Lines.
    pub fn lines(&self) -> Vec<Value> {
        let parse = |line| serde_json::from_str(line).unwrap();
        self.out.lines().map(parse).collect()
    }
}

impl World {
    pub fn context(&self) -> Value {
        read_json(self.path("context.json"))
    }

    /// Returns a string from the context, such as `/natsUrl`.
    pub fn context_field(&self, pointer: &str) -> String {
        let context = self.context();
        let field = context.pointer(pointer).and_then(Value::as_str);
        field.unwrap().to_owned()
    }

    /// Returns a path in the temporary directory, outside the data directory.
    pub fn scratch(&self, name: &str) -> String {
        let path = self.directory.path().join(name);
        path.to_str().unwrap().to_owned()
    }

    /// Writes a file to the temporary directory and returns its path.
    pub fn write(&self, name: &str, value: &Value) -> String {
        fs::write(self.scratch(name), value.to_string()).unwrap();
        self.scratch(name)
    }

    /// Starts a command with this control plane's context. Its output is written to `<name>.log`.
    pub fn spawn(&self, name: &str, words: &[&str]) -> Process {
        let context = self.path("context.json");
        let words = [&["--context", context.to_str().unwrap()], words].concat();
        let log = self.directory.path().join(format!("{name}.log"));
        Process::spawn(name, command(&words), &log)
    }

    /// Follows the live feed of an execution in the background.
    pub fn follow(&self, id: &str, options: &[&str]) -> Process {
        let words = [options, &["execution", "watch", id]].concat();
        self.spawn(&format!("watch-{id}"), &words)
    }

    /// Reads the live feed until the event occurs.
    pub async fn wait_until(&self, id: &str, event: &str) {
        self.follow(id, &["--json"]).line(event).await;
    }

    /// Waits until an execution finishes. The exit code is 0 if it completed.
    pub fn watch(&self, id: &str) -> Answer {
        self.type_in(&["execution", "watch", id])
    }

    /// Runs [`HELLO`] to completion and returns the execution ID.
    #[track_caller]
    pub fn run_hello(&self) -> String {
        let id = self.submit(&["Say hello", "--draft", HELLO]);
        self.watch(&id).exits(0);
        id
    }

    /// Submits a draft in `assist` mode, waits until a step is pending approval, and returns the execution ID.
    pub async fn submit_blocked(&self, text: &str, draft: &str) -> String {
        let id = self.submit(&[text, "--draft", draft, "--mode", "assist"]);
        self.wait_until(&id, "execution.step.blocked").await;
        id
    }

    /// Signs a manifest with the development key and installs it.
    pub fn install_skill(&self, manifest: &Value) {
        let file = self.write("manifest.json", manifest);
        let signed = self.scratch("signed.json");
        self.ask(&["skill", "sign", &file, "--out", &signed]);
        self.ask(&["skill", "install", &signed]);
    }

    /// Writes the default policy bundle and returns its directory.
    pub fn write_default_bundle(&self) -> PathBuf {
        let bundle = self.scratch("bundle");
        self.ask(&["policy", "default", "--write", &bundle]);
        bundle.into()
    }

    #[track_caller]
    pub fn replays_without_differences(&self) {
        self.type_in(&["replay", "--all"]).exits(0);
    }

    /// Interrupts `up` and checks that it exits successfully.
    pub async fn stop(&self) {
        self.process().interrupt();
        assert!(self.process().wait(STOP_WITHIN).await.success());
    }
}

pub fn run(command: &mut Command) -> Answer {
    let output = command.output().unwrap();
    Answer {
        code: output.status.code().unwrap(),
        out: String::from_utf8(output.stdout).unwrap(),
        err: String::from_utf8(output.stderr).unwrap(),
    }
}

/// Returns the command that replaces the inputs of a step.
pub fn correction<'a>(
    id: &'a str,
    step: &'a str,
    inputs: &'a str,
    reason: &'a str,
) -> Vec<&'a str> {
    let options = ["--inputs", inputs, "--reason", reason];
    [["execution", "correct", id, step], options].concat()
}

/// Returns the command that records the outcome of a step. `options` includes `--done` or `--not-done`.
pub fn resolution<'a>(
    id: &'a str,
    step: &'a str,
    options: &[&'a str],
    reason: &'a str,
) -> Vec<&'a str> {
    let words = ["execution", "resolve", id, step, "--reason", reason];
    [&words[..], options].concat()
}

pub fn read_json(file: impl AsRef<Path>) -> Value {
    serde_json::from_slice(&fs::read(file).unwrap()).unwrap()
}

pub fn edit_json(file: impl AsRef<Path>, change: impl FnOnce(&mut Value)) {
    let mut content = read_json(&file);
    change(&mut content);
    fs::write(file, content.to_string()).unwrap();
}
