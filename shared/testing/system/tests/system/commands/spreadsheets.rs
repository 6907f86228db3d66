//! `intent submit --rows`. The crate `spreadsheet` tests how files are read.

use std::fs;

use crate::world::World;

#[tokio::test]
async fn a_file_starts_a_batch_only_once_nothing_is_in_doubt() {
    let world = World::up().await;
    let file = world.scratch("waits.csv");
    let submit = |content: &str, options: &[&str]| {
        fs::write(&file, content).unwrap();
        let words = [
            "intent",
            "submit",
            "--tool",
            "core.wait/wait",
            "--rows",
            &file,
        ];
        world.type_in(&[&words, options].concat())
    };

    submit("", &[]).exits(2).stderr_has("the file has no rows");
    submit("Pause\n1\n", &[])
        .exits(2)
        .stderr_has("`--column ms=COLUMN`");
    submit("ms\n1.000\n", &[])
        .exits(2)
        .stderr_has("`--decimal comma`");
    let with_bad_row = "Note;MS\nfirst;1\nsecond;soon\nthird;2\nTotal;3\n";
    submit(with_bad_row, &[])
        .exits(2)
        .stderr_has("`--skip-bad-rows`")
        .stdout_has_all(&[
            "line 3",
            "MS “soon”: not a number",
            "Note (A)",
            "line 5 (a total)",
        ]);
    // The file is larger than an ordinary request.
    let wide = format!("ms,note\n1,{}\n", "x".repeat(1 << 20));
    submit(&wide, &["--dry-run"]).exits(0).stdout_has("1 valid");

    let options = ["--json", "--skip-bad-rows", "--key", "k"];
    let first = submit(with_bad_row, &options).exits(0).json();
    let second = submit(with_bad_row, &options).exits(0).json();
    assert_eq!(first["executionId"], second["executionId"]);
    let id = first["executionId"].as_str().unwrap();
    world.watch(id).exits(0);
    let position = second["position"].as_str().unwrap();
    let list = world.ask(&["execution", "list", "--at-least", position]);
    assert_eq!(list["total"], 1, "only the last file was submitted");

    let trace = world.ask(&["trace", "get", id, "--payloads"]);
    let entries = trace["entries"].as_array().unwrap().iter();
    let mut waits: Vec<_> = entries
        .filter_map(|it| it["payload"]["output"]["waitedMs"].as_u64())
        .collect();
    waits.sort_unstable();
    assert_eq!(waits, [1, 2]);
    world.replays_without_differences();
}
