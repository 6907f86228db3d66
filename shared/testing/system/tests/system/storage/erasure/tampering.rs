//! Replay tells an erasure from tampering.

use std::fs;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

use super::{SUBJECT, echo, erase, stop_when_idle};
use crate::world::{World, type_in};

const OTHER_KEY: &str = "control-plane+2a590b13+AZzVkIBBVZMmmGpkz7bd/pY1LCaf6bNCxol4DMx60pmb";

#[tokio::test]
async fn missing_content_needs_a_valid_tombstone_from_a_trusted_key() {
    let mut world = World::up().await;
    let (erased, other) = (echo(&world, SUBJECT), echo(&world, "other"));
    stop_when_idle(&world).await;
    erase(&world, &[&erased]).exits(0);
    world.again().await;
    let file = world.scratch("log.jsonl");
    world.ask(&["events", "export", "--output", &file]);
    type_in(&["replay", "--from", &file])
        .exits(0)
        .stdout_has("not verified");
    type_in(&["replay", "--from", &file, "--key", OTHER_KEY])
        .exits(1)
        .stdout_has("the erasure was signed by");

    let text = fs::read_to_string(&file).unwrap();
    let lines: Vec<Value> = text
        .lines()
        .map(|it| serde_json::from_str(it).unwrap())
        .collect();
    let find = |part: &str| -> Vec<usize> {
        (1..lines.len())
            .filter(|it| lines[*it]["subject"].as_str().unwrap().contains(part))
            .collect()
    };
    let (stubs, events) = (find(&erased), find(&other));
    let check = |expected: &str, change: &dyn Fn(&mut Vec<Value>)| {
        let mut changed = lines.clone();
        change(&mut changed);
        fs::write(
            &file,
            changed
                .iter()
                .map(|it| it.to_string() + "\n")
                .collect::<String>(),
        )
        .unwrap();
        type_in(&["replay", "--from", &file])
            .exits(1)
            .stdout_has(expected);
    };
    let copy = |into: &mut Vec<Value>, from: usize, to: usize| {
        for field in ["headers", "payload"] {
            into[to][field] = lines[from][field].clone();
        }
    };
    check("no tombstone covers it", &|it| {
        copy(it, stubs[1], *events.last().unwrap());
    });
    check("differ from those that the tombstone covers", &|it| {
        copy(it, stubs[1], stubs[2]);
    });
    check("it recorded only 1", &|it| {
        stubs
            .iter()
            .zip(&events)
            .for_each(|(from, to)| copy(it, *from, *to));
    });
    check("belongs to an erased history", &|it| {
        copy(it, events[1], stubs[1]);
    });
    check("the log has only", &|it| drop(it.remove(stubs[1])));
    check("an erasure that is not in the log", &|it| {
        copy(it, 1, find("erasure.recorded")[0]);
    });
    check("signature is invalid", &|it| {
        let note = STANDARD
            .decode(lines[stubs[0]]["payload"].as_str().unwrap())
            .unwrap();
        it[stubs[0]]["payload"] = json!(
            STANDARD.encode(
                String::from_utf8(note)
                    .unwrap()
                    .replace("submitter", "approver")
            )
        );
    });
}
