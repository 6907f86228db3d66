//! Auditing through the API, with only a login.

mod forwarding;
mod login;
mod proxy;
mod reports;

use std::fs;

use replay::export::Line;
use serde_json::{Value, json};

use self::{
    login::{Login, json_lines, run_large},
    proxy::{Fault, Proxy},
};
use crate::{cli::HELLO, world::World};

#[tokio::test]
async fn a_login_gives_the_same_results_as_the_server() {
    let world = World::up_with(&["--streams", "4"]).await;
    let large = run_large(&world);
    let id = world.run_hello();
    let auditor = Login::new(&world, "demo", "audrey", &["--role", "auditor"]);
    let key = world.context_field("/checkpointKey");
    let kept = world.scratch("kept.checkpoint");
    let keep = ["evidence", "checkpoint", "--keep", &kept, "--key", &key];
    auditor.run(&keep).exits(0);
    for words in [
        &["events", "export"][..],
        &["--json", "events", "show"],
        &["events", "show", "--execution", &id, "--payloads"],
        &["events", "show", "--type", "plan.*", "--since", "1h"],
        &["events", "show", "--until", "1h"],
        &["events", "account", &id],
        &["replay", &large],
        &["replay", "--all", "--checkpoint", &kept, "--key", &key],
    ] {
        let (remote, local) = (auditor.run(words), world.type_in(words));
        assert!(!remote.exits(0).out.is_empty(), "{words:?}");
        assert!(remote.out == local.out, "{words:?} differs");
    }
    let evidence = world.scratch("evidence.json");
    let get = ["evidence", "get", &id, "--output", &evidence];
    auditor.run(&get).exits(0);
    let verify = ["evidence", "verify", &evidence, "--key", &key];
    auditor.run(&verify).exits(0);

    // An export survives transient errors, and excludes the events that are stored after it starts.
    let before = world.type_in(&["events", "export"]).out;
    let faults = [Fault::None, Fault::Stall, Fault::RateLimit, Fault::Drop];
    let proxy = Proxy::start(&world, faults).await;
    let file = world.scratch("log.jsonl");
    let export = auditor.spawn_through(&proxy, &["events", "export", "--output", &file]);
    proxy.stalled().await;
    world.run_hello();
    proxy.resume();
    export.line("retrying in 1s").await;
    export.line("was interrupted").await;
    export.line("sha256").await;
    assert!(fs::read_to_string(&file).unwrap() == before);
}

#[tokio::test]
async fn reading_the_log_is_denied_by_default() {
    let world = World::up().await;
    let id = world.run_hello();
    let roles = ["viewer", "submitter", "approver", "operator"].map(|role| ["--role", role]);
    let others = Login::new(&world, "demo", "otto", &roles.concat());
    let file = world.scratch("earlier");
    fs::write(&file, "kept").unwrap();
    for words in [
        &["events", "export", "--output", &file][..],
        &["events", "show"],
        &["events", "account", &id],
        &["events", "forward"],
        &["replay", "--all"],
        &["report", "approvals", "--output", &file],
    ] {
        others.run(words).exits(1).stderr_has("evidence.read");
    }
    assert_eq!(fs::read_to_string(&file).unwrap(), "kept");

    let narrow = Login::new(&world, "demo", "nora", &["--grant", "evidence.read"]);
    narrow.run(&["replay", &id]).exits(0);
    let export = narrow.run(&["events", "export"]);
    export.exits(1).stderr_has("execution.read");
}

#[tokio::test]
async fn an_auditor_sees_one_workspace_and_can_still_verify_it() {
    let world = World::up_with(&["--streams", "2"]).await;
    // The name starts with that of the auditor's workspace.
    let roles = ["--role", "admin", "--role", "submitter"];
    let other = Login::new(&world, "demo-m4rk3r", "olga", &roles);
    let shared = Login::new(&world, "global", "gail", &roles);
    let auditor = Login::new(&world, "demo", "audrey", &["--role", "auditor"]);
    let bundle = world.write_default_bundle();
    let activate = ["policy", "activate", bundle.to_str().unwrap()];
    world.run_hello();
    shared.run(&activate).exits(0);
    shared.run(&["hold", "place", "--actor", "eve"]).exits(0);
    shared.run_hello("m4rk3r");
    other.run(&activate).exits(0);
    let foreign = other.run_hello("m4rk3r");
    // These decisions refer to a catalog position that belongs to the other workspace.
    let own = world.submit(&["Say hello", "--draft", HELLO]);
    world.watch(&own).exits(0);
    let (kept, file) = (world.scratch("kept"), world.scratch("log.jsonl"));
    world.ask(&["evidence", "checkpoint", "--keep", &kept]);
    other.run_hello("m4rk3r");

    let export = auditor.run(&["events", "export", "--output", &file]);
    export.exits(0).stdout_has("of other workspaces");
    let lines = json_lines(&fs::read_to_string(&file).unwrap());
    let events = lines.iter().filter(|line| line["subject"].is_string());
    let mut subjects = Vec::new();
    for line in events {
        let line: Line = serde_json::from_value(line.clone()).unwrap();
        let raw = line.entry().unwrap().raw;
        let payload = String::from_utf8_lossy(&raw.payload);
        assert!(!format!("{raw:?}{payload}").contains("m4rk3r"), "{raw:?}");
        subjects.push(raw.subject);
    }
    assert!(subjects.iter().any(|it| it.contains(".global.hold.")));
    let shown = auditor.run(&["events", "show", "--execution", &foreign]);
    shown.exits(0).stdout_has("no matching events");
    auditor.run(&["replay", &foreign]).exits(2);
    let elsewhere = ["events", "show", "--workspace", "demo-m4rk3r"];
    auditor.run(&elsewhere).exits(2).stderr_has("log in with");
    auditor.run(&["replay", &own]).exits(0);

    let key = world.context_field("/checkpointKey");
    let verify = |source: &[&str]| {
        auditor.run(&[&["replay", "--checkpoint", &kept, "--key", &key], source].concat())
    };
    let report = verify(&["--all", "--json"]).exits(0).json();
    let whole = world.ask(&["replay", "--all"]);
    let number = |value: &Value| value.as_u64().unwrap();
    assert_eq!(report["summary"]["executions"], 2);
    assert_eq!(
        number(&report["summary"]["events"]) + number(&report["omitted"]),
        number(&whole["summary"]["events"])
    );
    let from_file = ["--from", &file, "--workspace", "demo"];
    verify(&from_file).exits(0).stdout_has("not checked");
    let as_whole_log = verify(&["--from", &file]);
    as_whole_log.exits(2).stderr_has("the whole log");

    let index = lines.iter().position(|line| line["omitted"].is_array());
    let (index, mut forged) = (index.unwrap(), lines.clone());
    let write = |lines: &[Value]| {
        let lines: Vec<_> = lines.iter().map(Value::to_string).collect();
        fs::write(&file, lines.join("\n")).unwrap();
    };
    forged[index]["omitted"][0] = json!("0".repeat(64));
    write(&forged);
    let modified = verify(&from_file);
    modified.exits(1).stdout_has("do not match the checkpoint");
    forged.remove(index);
    write(&forged);
    assert_ne!(auditor.run(&["replay", "--from", &file]).code, 0);

    // A cursor from one workspace would skip the earlier events of another.
    let forward = ["events", "forward", "--cursor", &world.scratch("cursor")];
    assert!(!auditor.run(&forward).exits(0).out.contains("m4rk3r"));
    other.run(&forward).exits(1).stderr_has("another workspace");
}
