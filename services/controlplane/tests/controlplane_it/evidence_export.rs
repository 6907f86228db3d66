//! What checkpoints and evidence prove to third parties.

use std::fs;

use serde_json::{Value, json};

use crate::world::{World, type_in};

type Forge = fn(&mut Value);

const HELLO: &str = r#"{"steps":[{"id":"hello","uses":"core.echo/echo","with":{}}]}"#;

fn hello(world: &World) -> String {
    let id = world.submit(&["Say hello", "--draft", HELLO]);
    assert_eq!(world.type_in(&["execution", "watch", &id]).code, 0);
    id
}

#[tokio::test]
async fn a_saved_checkpoint_detects_a_replaced_log() {
    let mut world = World::up().await;
    let kept = world.directory.path().join("kept.checkpoint");
    let keep = ["evidence", "checkpoint", "--keep", kept.to_str().unwrap()];
    let first = world.type_in(&keep);
    assert_eq!(first.code, 0, "{}", first.err);
    hello(&world);
    let grown = world.type_in(&keep);
    assert_eq!(grown.code, 0, "{}", grown.err);
    let told = grown.out;
    assert!(told.contains("consistent with that checkpoint"), "{told}");

    let replay = ["replay", "--all", "--checkpoint", kept.to_str().unwrap()];
    assert_eq!(world.type_in(&replay).code, 0);

    // Replace the log with a longer one in the same directory.
    let before = fs::read_to_string(&kept).unwrap();
    world.kill9().await;
    fs::remove_dir_all(world.path("broker")).unwrap();
    for end in ["", "-shm", "-wal"] {
        let _ = fs::remove_file(world.path(&format!("read-model.sqlite{end}")));
    }
    world.again().await;
    for _ in 0..2 {
        hello(&world);
    }
    let exchanged = world.type_in(&keep);
    assert_eq!(exchanged.code, 1, "{}", exchanged.out);
    let told = exchanged.err;
    assert!(told.contains("contradict each other"), "{told}");
    // Together, the saved checkpoint and the rejected one prove the contradiction.
    assert_eq!(fs::read_to_string(&kept).unwrap(), before);
    let other = fs::read_to_string(kept.with_extension("checkpoint.refused")).unwrap();
    assert!(other.contains("CONTROL_PLANE_CATALOGUE"), "{other}");
    let replayed = world.type_in(&replay);
    assert_eq!(replayed.code, 1, "{}", replayed.err);
    assert!(
        replayed.out.contains("do not match the checkpoint"),
        "{}",
        replayed.out
    );
}

#[tokio::test]
async fn evidence_is_verified_without_a_control_plane() {
    let world = World::up().await;
    let id = hello(&world);
    let file = world.directory.path().join("evidence.json");
    let kept = world.directory.path().join("kept.checkpoint");
    let (path, kept) = (file.to_str().unwrap(), kept.to_str().unwrap());
    world.ask(&["evidence", "checkpoint", "--keep", kept]);
    hello(&world);
    let get = ["evidence", "get", &id, "--output", path];
    let got = world.type_in(&[&get[..], &["--checkpoint", kept]].concat());
    assert_eq!(got.code, 0, "{}", got.err);
    let evidence: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    let key = evidence["verifier"].as_str().unwrap();

    let nowhere = world.directory.path().join("nowhere.json");
    let verify = |key: &str| {
        let mut words = vec!["--json", "--context", nowhere.to_str().unwrap()];
        words.extend(["evidence", "verify", path, "--checkpoint", kept]);
        words.extend(["--key", key].into_iter().filter(|_| !key.is_empty()));
        type_in(&words)
    };
    let good = verify(key);
    assert_eq!(good.code, 0, "{}{}", good.out, good.err);
    let report: Value = serde_json::from_str(&good.out).unwrap();
    assert_eq!(report["summary"]["differences"], 0);
    assert!(report["grownSince"].is_string(), "{report:#}");
    assert_eq!(report["executionId"], json!(id));
    assert_eq!(report["lastEvent"], "execution.completed");
    assert_eq!(verify("").code, 2, "a trusted key must be specified");

    // The key of another control plane is rejected, regardless of its name.
    let stranger = World::up().await;
    let other = stranger.ask(&["evidence", "checkpoint"]);
    let other = verify(other["verifier"].as_str().unwrap());
    assert_eq!(other.code, 1, "{}", other.out);

    // Evidence must contain exactly the signed events: all of them, in order, and from the same log.
    let forgeries: [(Forge, &str); 5] = [
        (
            |it| it["entries"][2]["payload"] = it["entries"][3]["payload"].clone(),
            "were modified",
        ),
        (
            |it| drop(it["entries"].as_array_mut().unwrap().pop()),
            "removed",
        ),
        (
            |it| it["entries"].as_array_mut().unwrap().swap(0, 1),
            "reordered",
        ),
        (
            |it| it["entries"][2]["proof"] = json!([]),
            "the checkpoint does not contain it",
        ),
        (|it| it["consistency"] = json!({}), "no valid proof that"),
    ];
    for (forge, named) in forgeries {
        let mut forged = evidence.clone();
        forge(&mut forged);
        fs::write(&file, forged.to_string()).unwrap();
        let found = verify(key);
        assert_eq!(found.code, 1, "{}", found.err);
        let told = found.out + &found.err;
        assert!(told.contains(named), "{told}");
    }
}

/// Exports and evidence files produce the same output as the running control plane.
#[tokio::test]
async fn files_produce_the_same_output_as_the_control_plane() {
    let world = World::up().await;
    let id = hello(&world);
    let path = |name: &str| world.directory.path().join(name);
    let (log, evidence) = (path("log.jsonl"), path("evidence.json"));
    let (log, evidence) = (log.to_str().unwrap(), evidence.to_str().unwrap());
    for write in [
        vec!["events", "export", "--output", log],
        vec!["evidence", "get", &id, "--output", evidence],
    ] {
        assert_eq!(world.type_in(&write).code, 0);
    }
    let trace = ["--json", "trace", "get", &id, "--payloads"];
    let told = world.type_in(&trace).out;
    assert!(told.contains("execution.completed"), "{told}");
    for file in [log, evidence] {
        let from = type_in(&[&trace[..], &["--from", file]].concat());
        assert_eq!(from.out, told, "{}", from.err);
    }
    let account = ["events", "account", &id];
    let told = world.type_in(&account).out;
    assert!(told.contains("Say hello"), "{told}");
    for file in [log, evidence] {
        let from = type_in(&[&account[..], &["--from", file]].concat());
        assert_eq!(from.out, told, "{}", from.err);
    }
    let show = ["--json", "events", "show", "--execution", &id];
    let stored = world.type_in(&show);
    assert_eq!(stored.code, 0, "{}", stored.err);
    assert_eq!(stored.out.lines().count(), 7, "{}", stored.out);
    for file in [log, evidence] {
        let from = type_in(&[&show[..], &["--from", file]].concat());
        assert_eq!(from.out, stored.out, "{}", from.err);
    }
}
