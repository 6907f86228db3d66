//! `hook settings` and `hook enroll`. `shared/testing/check/hook.py` enrolls the real agents.

use std::{
    fs,
    os::unix::fs::{PermissionsExt as _, symlink},
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::{Value, json};
use testkit::process::binary;

use crate::{
    cli::{assert_contains, edit_json, read_json, run},
    world::{Answer, World},
};

const CLAUDE: &str = ".claude/settings.json";

/// A user with a home directory and machine-wide settings of their own.
struct Developer {
    home: PathBuf,
    context: String,
}

impl Developer {
    fn new(world: &World, name: &str) -> Self {
        let home = PathBuf::from(world.scratch(name));
        fs::create_dir(&home).unwrap();
        let context = world.path("context.json").display().to_string();
        Self { home, context }
    }

    fn command(&self, program: impl AsRef<Path>) -> Command {
        let mut command = Command::new(program.as_ref());
        command.env_clear().env("HOME", &self.home);
        command.current_dir(&self.home);
        command
    }

    fn run(&self, words: &[&str]) -> Answer {
        run(self.command(binary("controlplane")).args(words))
    }

    fn enroll(&self, words: &[&str]) -> Answer {
        self.run(&[&["hook", "enroll", "--system-root", "machine"], words].concat())
    }

    fn enroll_locally(&self, words: &[&str]) -> Answer {
        self.enroll(&[&["--context", &self.context, "--yes"], words].concat())
    }

    /// Adds a user with these roles, and saves its token in the file `token`.
    fn receive_token(&self, world: &World, name: &str, roles: &[&str]) {
        let roles = roles.iter().flat_map(|it| ["--role", it]);
        let words: Vec<_> = ["user", "add", name].into_iter().chain(roles).collect();
        self.write("token", world.ask(&words)["token"].as_str().unwrap());
    }

    fn write(&self, name: &str, text: impl AsRef<[u8]>) -> PathBuf {
        let file = self.home.join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, text).unwrap();
        file
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.home.join(name)).unwrap()
    }

    /// Sends a call of `pwd` to the hook in settings for Claude Code.
    fn call(&self, settings: &Value, session: &str) -> Answer {
        let event = json!({
            "hook_event_name": "PreToolUse", "session_id": session, "cwd": self.home,
            "tool_name": "Bash", "tool_input": { "command": "pwd" }, "tool_use_id": "1",
        });
        let input = fs::File::open(self.write("event.json", event.to_string())).unwrap();
        run(self
            .command("/bin/sh")
            .args(["-c", gate(settings)])
            .stdin(input))
    }
}

fn gate(settings: &Value) -> &str {
    let handler = &settings["hooks"]["PreToolUse"][0]["hooks"][0];
    handler["command"].as_str().unwrap()
}

/// Returns the IDs of the identities in the context that the settings specify.
fn identities(settings: &Value) -> Vec<Value> {
    let words = shlex::split(gate(settings)).unwrap();
    let context = read_json(&words[2]);
    assert!(context.get("reader").is_none() && context.get("worker").is_none());
    let identities = context["identities"].as_object().unwrap();
    identities.values().map(|it| it["id"].clone()).collect()
}

async fn installed() -> World {
    let world = World::up().await;
    world.ask(&["hook", "install"]);
    world
}

#[tokio::test]
async fn the_hook_reads_only_a_token_that_requests() {
    let mut world = installed().await;
    let ann = Developer::new(&world, "ann");
    let print = |words: &[&str]| ann.run(&[words, &["hook", "settings", "claude-code"]].concat());
    let settings = print(&["--context", &ann.context]).exits(0).json();
    assert_eq!(identities(&settings), ["agent-host"]);

    world.ask(&["user", "rotate", "agent-host", "--overlap", "0"]);
    let token = &read_json(world.path("hook-context.json"))["identities"]["agent-host"]["token"];
    assert_eq!(token, &world.context()["identities"]["agent-host"]["token"]);
    world.stop().await;
    ann.call(&settings, "stopped")
        .exits(2)
        .stderr_has("is not running");
    fs::remove_file(world.path("addresses.json")).unwrap();
    world.again().await;
    assert_eq!(ann.call(&settings, "restarted").exits(0).out, "");

    let released = gate(&settings).replace("hook-context.json", "context.json -w demo");
    let released = json!({ "hooks": { "PreToolUse": [{ "hooks": [{ "command": released }] }] } });
    assert_eq!(ann.call(&released, "released").exits(0).out, "");

    ann.write("shared.json", world.context().to_string());
    let copied = print(&["--context", "shared.json"]).exits(0).json();
    assert_eq!(identities(&copied), ["agent-host"]);

    let url = world.context_field("/url");
    for (name, roles, problem) in [
        ("lead", &["agent-host", "approver"][..], "execution.approve"),
        ("root", &["agent-host", "user-admin"], "principal.manage"),
        ("guest", &["viewer"], "cannot open tasks"),
    ] {
        ann.receive_token(&world, name, roles);
        let access = ["--url", &url, "--token-file", "token"];
        ann.run(&[&["login", name], &access[..]].concat()).exits(0);
        print(&[]).exits(2).stderr_has(problem);
        let refused = ann.enroll(&[&["codex", "--yes"], &access[..]].concat());
        refused.exits(2).stderr_has("--role agent-host");
    }
    assert!(!ann.home.join(".codex").exists());
}

#[tokio::test]
async fn enrollment_changes_only_its_own_entries() {
    let world = World::up().await;
    let ann = Developer::new(&world, "ann's home");
    ann.enroll_locally(&[])
        .exits(2)
        .stderr_has("no coding agent");
    let original = "{\r\n\t\"model\": \"opus\",\r\n\t\"hooks\": {\r\n\t\t\"PreToolUse\": [\r\n\t\t\t{ \"hooks\": \
                    [{ \"command\": \"other hook claude-code\" }] }\r\n\t\t]\r\n\t},\r\n\t\"cost\": 1.50\r\n}\r\n";
    let target = ann.write("dotfiles/claude.json", original);
    fs::set_permissions(&target, fs::Permissions::from_mode(0o640)).unwrap();
    fs::create_dir(ann.home.join(".claude")).unwrap();
    symlink(&target, ann.home.join(CLAUDE)).unwrap();
    let commented = "{\n  // My theme\n  \"ui\": {}\n}\n";
    ann.write(".gemini/settings.json", commented);
    ann.enroll_locally(&[]).exits(1).stderr_has("hook install");
    world.ask(&["hook", "install"]);

    let unconfirmed = ann.enroll(&["--context", &ann.context]);
    unconfirmed.exits(2).stderr_has("add the hook to");
    let unverified = ann.enroll_locally(&["--agent", "nobody"]);
    unverified
        .exits(1)
        .stderr_has("user add nobody --type agent");
    assert_eq!(ann.read(CLAUDE), original);
    assert!(
        !ann.home
            .join(".config/controlplane/enrollment.json")
            .exists()
    );

    let all = ["claude-code", "codex", "cursor", "gemini", "copilot"];
    let enrolled = ann.enroll_locally(&[&["--json"], &all[..]].concat());
    enrolled.exits(0).stderr_has("trust it with `/hooks`");
    for agent in enrolled.json()["agents"].as_array().unwrap() {
        let task = world.ask(&["task", "show", agent["taskId"].as_str().unwrap()]);
        assert_eq!(task["task"]["status"], "closed");
        assert_eq!(task["timeline"][0]["mode"], "autonomous", "{agent}");
    }
    let merged = ann.read(CLAUDE);
    assert!(merged.starts_with("{\r\n\t\"model\"") && merged.ends_with("\"cost\": 1.50\r\n}\r\n"));
    assert!(ann.home.join(CLAUDE).is_symlink());
    assert_eq!(
        target.metadata().unwrap().permissions().mode() & 0o777,
        0o640
    );
    let cursor = read_json(ann.home.join(".cursor/hooks.json"));
    assert_eq!(cursor["hooks"]["preToolUse"][0]["failClosed"], true);

    ann.enroll(&["claude-code"])
        .exits(0)
        .stderr_has("up to date");
    assert_eq!(ann.read(CLAUDE), merged);

    let older = json!({ "command": "/old/cp --context /a -w b hook codex --agent c --wait 1" });
    let foreign = json!({ "command": "lint" });
    let entries = json!([{ "hooks": [older] }, { "hooks": [foreign, older] }]);
    let codex = ann.home.join(".codex/hooks.json");
    edit_json(&codex, |it| it["hooks"]["PreToolUse"] = entries);
    ann.enroll_locally(&["codex"]).exits(0);
    let updated = read_json(&codex);
    assert_contains(gate(&updated), "hook-context.json");
    assert_eq!(updated["hooks"]["PreToolUse"][1]["hooks"], json!([foreign]));

    ann.write(
        ".claude/settings.local.json",
        r#"{"disableAllHooks": true}"#,
    );
    ann.write(".codex/config.toml", "[features]\nhooks = false\n");
    let disabled = ann.enroll(&["claude-code", "codex"]);
    disabled.exits(1).stderr_has("`disableAllHooks` in");
    disabled.stderr_has("`features.hooks` in");

    world.ask(&[
        "hold",
        "place",
        "--skill",
        "coding",
        "--reason",
        "an incident",
    ]);
    let held = ann.enroll(&["cursor", "--wait", "0", "--yes"]);
    held.exits(0).stderr_has("stopped the test call");

    world.stop().await;
    ann.enroll(&["--remove", "--yes"]).exits(0);
    assert_eq!(ann.read(CLAUDE), original);
    assert_eq!(ann.read(".gemini/settings.json"), commented);
    assert!(!ann.home.join(".cursor/hooks.json").exists());
    ann.enroll(&["--remove"])
        .exits(0)
        .stdout_has("no enrollment");
}

#[tokio::test]
async fn a_file_that_the_agent_cannot_read_is_not_changed() {
    let world = installed().await;
    let ann = Developer::new(&world, "ann");
    for (text, problem) in [
        (&b"{\"model\": "[..], "line 1"),
        (b"{\"a\": 1,}", "line 1"),
        (b"// Mine\n{}", "line 1"),
        (b"[]", "must contain an object"),
        (b"{\"hooks\": []}", "must be an object"),
        (b"{\"hooks\": {\"PreToolUse\": {}}}", "must be an array"),
        (b"{\"hooks\": {}, \"hooks\": {}}", "more than once"),
        (b"{\"a\": \"\xff\"}", "UTF-8"),
    ] {
        let file = ann.write(".codex/hooks.json", text);
        let rejected = ann.enroll_locally(&["claude-code", "codex"]);
        rejected.exits(2).stderr_has(problem);
        assert_eq!(fs::read(file).unwrap(), text);
        assert!(!ann.home.join(CLAUDE).exists());
    }
    let file = ann.write(".codex/hooks.json", "\u{feff}{\"description\": \"é\"}");
    ann.enroll_locally(&["codex"]).exits(0);
    assert_eq!(read_json(file)["description"], "é");
}

#[tokio::test]
async fn managed_settings_use_the_enrollment_of_each_user() {
    let world = installed().await;
    let url = world.context_field("/url");
    let ann = Developer::new(&world, "ann");
    let with_token = ["--url", &url, "--token-file", "token", "--yes"];
    let both = [&["claude-code", "codex"], &with_token[..]].concat();
    ann.write("token", "an outdated token");
    let refused = ann.enroll(&both);
    assert!(
        refused.code != 0 && refused.err.contains("token"),
        "{}",
        refused.err
    );
    ann.receive_token(&world, "ann", &["agent-host"]);
    ann.enroll(&both).exits(0).stderr_has("`ann` at");
    assert_eq!(identities(&read_json(ann.home.join(CLAUDE))), ["ann"]);

    let [settings, _] = ["claude-code", "codex"].map(|program| {
        let managed = world.ask(&["hook", "settings", program, "--managed"]);
        let content = managed["content"].as_str().unwrap().to_owned();
        assert!(!content.contains(&world.scratch("")));
        // A development build can be in a home directory, which managed settings do not refer to.
        let installed = managed["binary"].as_str().unwrap();
        let content = content.replace(installed, binary("controlplane").to_str().unwrap());
        let system = if cfg!(target_os = "macos") {
            "macos"
        } else {
            "linux"
        };
        ann.write(
            &format!("machine{}", managed[system].as_str().unwrap()),
            &content,
        );
        content
    });
    let settings: Value = serde_json::from_str(&settings).unwrap();
    ann.enroll(&["--yes"]).exits(0).stderr_has("runs the hook");
    assert!(!ann.home.join(CLAUDE).exists() && !ann.home.join(".codex/hooks.json").exists());
    assert_eq!(ann.call(&settings, "one").exits(0).out, "");
    ann.run(&["task", "list"]).exits(0).stdout_has("Verify");

    let bob = Developer::new(&world, "bob");
    fs::copy(&bob.context, bob.home.join("@enrolled")).unwrap();
    let blocked = bob.call(&settings, "two");
    blocked.exits(2).stderr_has("is not enrolled");
    blocked.stderr_has(&format!("controlplane hook enroll --url {url}"));
    bob.enroll_locally(&["cursor"]).exits(0);
    assert_eq!(bob.call(&settings, "two").exits(0).out, "");
}

#[tokio::test]
async fn an_enrolled_user_needs_no_options_and_each_program_has_its_own_name() {
    let world = installed().await;
    let ann = Developer::new(&world, "ann");
    world.ask(&["user", "revoke", "gemini", "--reason", "unused"]);
    ann.enroll_locally(&["claude-code", "gemini"]).exits(0);
    assert_contains(&ann.read(CLAUDE), "--agent claude-code");
    assert_contains(&ann.read(".gemini/settings.json"), "--agent desktop-agent");
    ann.run(&["log"]).stdout_has("claude-code via agent-host");

    world.stop().await;
    let mut up = ann.command(binary("controlplane"));
    up.args(["up", "--nats-server", "missing"]);
    run(&mut up).stdout_has("that your coding agents use");
    assert!(!ann.home.join(".control-plane").exists());
}
