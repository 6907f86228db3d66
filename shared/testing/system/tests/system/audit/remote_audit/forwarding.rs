//! `events forward`: no gaps and no duplicates, even after a crash or a restore.

use std::fs;

use serde_json::{Value, json};

use super::{
    login::{Login, json_lines, run_large},
    proxy::{Fault, Proxy},
};
use crate::{
    cli::run,
    world::{World, command, data_in, directory},
};

fn sorted_hashes(lines: &str) -> Vec<String> {
    let hash = |event: &Value| event["eventhash"].as_str().unwrap().to_owned();
    let mut hashes: Vec<_> = json_lines(lines).iter().map(hash).collect();
    hashes.sort();
    hashes
}

#[track_caller]
fn assert_has_each_event_once(world: &World, lines: &str) {
    let all = world.type_in(&["--json", "events", "show"]);
    assert_eq!(sorted_hashes(lines), sorted_hashes(&all.out));
}

#[tokio::test]
async fn forwarding_resumes_after_a_crash_without_gaps_or_duplicates() {
    let world = World::up_with(&["--streams", "2"]).await;
    run_large(&world);
    let auditor = Login::new(&world, "demo", "siem", &["--role", "auditor"]);
    let file = world.scratch("events.jsonl");
    let read = || fs::read_to_string(&file).unwrap();
    let forward = ["events", "forward", "--output", &file];

    let proxy = Proxy::start(&world, [Fault::None, Fault::Stall]).await;
    let first = auditor.spawn_through(&proxy, &forward);
    proxy.stalled().await;
    auditor.run(&forward).exits(1).stderr_has("is in use");
    first.kill9().await;
    assert!(!read().is_empty());
    world.run_hello();
    auditor.run(&forward).exits(0);
    auditor.run(&forward).exits(0).stdout_has("0 events");
    assert_has_each_event_once(&world, &read());
    assert!(!read().contains("s3cr3t") && !read().contains("Say hello"));
    let with_payloads = auditor.run(&["events", "forward", "--payloads"]);
    with_payloads.exits(0).stdout_has("Say hello");

    // Recreate what a crash leaves behind at each stage of writing a page.
    let cursor = format!("{file}.cursor");
    let mut interrupted = crate::cli::read_json(&cursor);
    let offset = read().len();
    world.run_hello();
    auditor.run(&forward).exits(0);
    let (page, end) = (read(), world.ask(&["evidence", "checkpoint"]));
    interrupted["pending"] = json!({ "upTo": end["position"], "offset": offset });
    world.run_hello();
    let line_end = offset + page[offset..].find('\n').unwrap() + 1;
    for written in [offset, offset + 9, line_end, page.len()] {
        fs::write(&file, &page[..written]).unwrap();
        fs::write(&cursor, interrupted.to_string()).unwrap();
        auditor.run(&forward).exits(0);
        assert_has_each_event_once(&world, &read());
    }

    let proxy = Proxy::start(&world, [Fault::None, Fault::Drop]).await;
    let follow = ["events", "forward", "--follow", "--cursor", &cursor];
    let follower = auditor.spawn_through(&proxy, &follow);
    follower.line("retrying").await;
    world.run_hello();
    follower.line("execution.completed").await;
    let lines = follower.output().into_iter();
    let lines: Vec<_> = lines.filter(|line| line.starts_with('{')).collect();
    assert_has_each_event_once(&world, &(read() + &lines.join("\n")));
}

#[tokio::test]
async fn a_cursor_from_after_the_backup_continues_at_the_cut() {
    let world = World::up().await;
    let place = directory();
    let path = |name: &str| place.path().join(name).to_str().unwrap().to_owned();
    let forward = |world: &World, cursor: &str| {
        world.type_in(&["events", "forward", "--cursor", &path(cursor)])
    };
    world.run_hello();
    let before = forward(&world, "early").out;
    world.type_in(&["backup", &path("backup")]).exits(0);
    world.run_hello();
    forward(&world, "late").exits(0);
    // The cursors of earlier versions do not identify the log.
    let released = path("released");
    fs::copy(path("late"), &released).unwrap();
    crate::cli::edit_json(&released, |it| {
        it["cursor"] = json!(it["cursor"].as_str().unwrap().rsplit_once('~').unwrap().0);
    });
    world.stop().await;
    let data = data_in(place.path());
    let restore = ["restore", &path("backup"), "--data", data.to_str().unwrap()];
    run(&mut command(&restore)).exits(0);

    let (early, late) = (path("early"), path("late"));
    let world = World::up_in(place).await;
    crate::storage::backups::finish_review(&world);
    let forward = |cursor: &str| world.type_in(&["events", "forward", "--cursor", cursor]);
    // The log ends before the cursor, then at it, and then after it.
    for _ in 0..3 {
        forward(&released)
            .exits(1)
            .stderr_has("restored from a backup");
        world.run_hello();
    }
    for cursor in [early, late] {
        assert_has_each_event_once(&world, &(before.clone() + &forward(&cursor).exits(0).out));
        assert_eq!(forward(&cursor).exits(0).out, "");
    }
}
