//! What checkpoints and evidence prove to third parties.

use std::fs;

use serde_json::{Value, json};

use crate::{
    cli::read_json,
    world::{World, type_in},
};

type Forge = fn(&mut Value);

#[tokio::test]
async fn a_saved_checkpoint_detects_a_replaced_log() {
    let mut world = World::up().await;
    let kept = world.directory.path().join("kept.checkpoint");
    let keep = ["evidence", "checkpoint", "--keep", kept.to_str().unwrap()];
    world.type_in(&keep).exits(0);
    world.run_hello();
    world
        .type_in(&keep)
        .exits(0)
        .stdout_has("consistent with that checkpoint");

    let replay = ["replay", "--all", "--checkpoint", kept.to_str().unwrap()];
    world.type_in(&replay).exits(0);

    // Replace the log with a longer one in the same directory.
    let before = fs::read_to_string(&kept).unwrap();
    world.kill9().await;
    for name in ["broker", "storage"] {
        fs::remove_dir_all(world.path(name)).unwrap();
    }
    for end in ["", "-shm", "-wal"] {
        let _ = fs::remove_file(world.path(&format!("read-model.sqlite{end}")));
    }
    world.again().await;
    for _ in 0..2 {
        world.run_hello();
    }
    world
        .type_in(&keep)
        .exits(1)
        .stderr_has("contradict each other");
    // Together, the saved checkpoint and the rejected one prove the contradiction.
    assert_eq!(fs::read_to_string(&kept).unwrap(), before);
    let other = fs::read_to_string(kept.with_extension("checkpoint.refused")).unwrap();
    assert!(other.contains("CONTROL_PLANE_CATALOGUE"), "{other}");
    world.run_hello();
    world.type_in(&keep).exits(1).stderr_has(".refused.2");
    let first = fs::read_to_string(kept.with_extension("checkpoint.refused"));
    assert_eq!(first.unwrap(), other);
    world
        .type_in(&replay)
        .exits(1)
        .stdout_has("do not match the checkpoint");
}

#[tokio::test]
async fn evidence_is_verified_without_a_control_plane() {
    let world = World::up().await;
    let id = world.run_hello();
    let path = &world.scratch("evidence.json");
    let kept = &world.scratch("kept.checkpoint");
    world.ask(&["evidence", "checkpoint", "--keep", kept]);
    world.run_hello();
    let get = ["evidence", "get", &id, "--output", path];
    world
        .type_in(&[&get[..], &["--checkpoint", kept]].concat())
        .exits(0);
    let evidence = read_json(path);
    let key = evidence["verifier"].as_str().unwrap();

    let nowhere = world.directory.path().join("nowhere.json");
    let verify = |key: &str| {
        let mut words = vec!["--json", "--context", nowhere.to_str().unwrap()];
        words.extend(["evidence", "verify", path, "--checkpoint", kept]);
        words.extend(["--key", key].into_iter().filter(|_| !key.is_empty()));
        type_in(&words)
    };
    let good = verify(key);
    good.exits(0);
    let report = good.json();
    assert_eq!(report["summary"]["differences"], 0);
    assert!(report["grownSince"].is_string(), "{report:#}");
    assert_eq!(report["executionId"], json!(id));
    assert_eq!(report["lastEvent"], "execution.completed");
    assert_eq!(verify("").code, 2, "a trusted key must be specified");

    // The key of another control plane is rejected, regardless of its name.
    let stranger = World::up().await;
    let other = stranger.ask(&["evidence", "checkpoint"]);
    verify(other["verifier"].as_str().unwrap()).exits(1);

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
        fs::write(path, forged.to_string()).unwrap();
        let found = verify(key);
        found.exits(1);
        let output = found.out + &found.err;
        assert!(output.contains(named), "{output}");
    }
}

/// Exports and evidence files produce the same output as the running control plane.
#[tokio::test]
async fn files_produce_the_same_output_as_the_control_plane() {
    let world = World::up().await;
    let id = world.run_hello();
    let (log, evidence) = (&world.scratch("log.jsonl"), &world.scratch("evidence.json"));
    for write in [
        vec!["events", "export", "--output", log],
        vec!["evidence", "get", &id, "--output", evidence],
    ] {
        world.type_in(&write).exits(0);
    }
    // Returns the output of the control plane, after checking that both files produce the same.
    let compare = |words: &[&str]| {
        let live = world.type_in(words);
        for file in [log, evidence] {
            let from = type_in(&[words, &["--from", file]].concat());
            assert_eq!(from.out, live.out, "{}", from.err);
        }
        live
    };
    compare(&["--json", "trace", "get", &id, "--payloads"]).stdout_has("execution.completed");
    compare(&["events", "account", &id]).stdout_has("Say hello");
    let stored = compare(&["--json", "events", "show", "--execution", &id]);
    stored.exits(0);
    assert_eq!(stored.out.lines().count(), 7, "{}", stored.out);
}
