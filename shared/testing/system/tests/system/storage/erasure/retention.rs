//! Retention periods and legal holds, in two workspaces.

use std::path::Path;

use super::{
    ONLY_HIDES, SUBJECT, assert_erased, contains, echo, erase, erase_command, run_due,
    stop_when_idle, up_with_small_windows,
};
use crate::{
    cli::{HELLO, assert_contains, edit_json, run},
    people::users::{as_user, token_of},
    storage::backups::{backup, restore},
    world::{World, data_in, directory, type_in},
};

#[tokio::test]
async fn data_expires_unless_a_legal_hold_covers_it() {
    let mut world = up_with_small_windows(&[], &[]).await;
    let [expired, held, added] = [(); 3].map(|()| echo(&world, SUBJECT));
    for id in [&held, &added] {
        world.ask(&["retention", "hold", "case-1", "--execution", id]);
    }
    world.ask(&["retention", "hold", "case-2", "--all"]);
    world
        .type_in(&["retention", "hold", "case-2", "--execution", &held])
        .stdout_has("`case-2`: the whole workspace");
    let wait = r#"{"steps": [{"id": "wait", "uses": "core.wait/wait", "with": {"ms": 1000}}]}"#;
    world
        .watch(&world.submit(&["Outlast the retention period", "--draft", wait]))
        .exits(0);
    stop_when_idle(&world).await;
    erase(&world, &["--due"])
        .exits(0)
        .stdout_has("nothing was erased");
    erase(&world, &[&expired])
        .exits(1)
        .stdout_has("legal hold `case-2`");

    world.again_with_env(&[], &[ONLY_HIDES]).await;
    world.ask(&["retention", "release", "case-2", "--reason", "Settled"]);
    world
        .type_in(&["retention", "set", "3m"])
        .exits(2)
        .stderr_has("minutes");
    world
        .type_in(&["retention", "set", "7y"])
        .stdout_has("2557d");
    world.ask(&["retention", "set", "1s", "--force"]);
    assert_contains(&run_due(&world).await, "run finished");
    assert_erased(&world, &expired);
    world
        .type_in(&["retention", "show"])
        .stdout_has("are due for deletion by");
    world.stop().await;
    erase(&world, &["--due"])
        .exits(0)
        .stdout_has("legal hold `case-1`");
    erase(&world, &["--containing", SUBJECT, "--dry-run"])
        .exits(1)
        .stderr_has("2 selected items");

    world.again().await;
    assert_erased(&world, &expired);
    world
        .type_in(&["retention", "hold", "case-1", "--execution", &expired])
        .exits(1)
        .stderr_has("already erased");
    world
        .type_in(&["retention", "set", "90d"])
        .stdout_has_all(&["90d", &held, &added]);
    world.ask(&["retention", "release", "case-1"]);
    world.type_in(&["report", "changes"]).stdout_has_all(&[
        r#""released","Settled""#,
        r#""retention period","admin""#,
        "basis: retention; erased by: admin",
    ]);
    world.replays_without_differences();
    world.stop().await;
    erase(&world, &["--due", "--dry-run"])
        .exits(0)
        .stdout_has("would erase 0 executions");
}

#[tokio::test]
async fn evidence_omits_the_settings_of_its_workspace() {
    let world = World::up().await;
    world.ask(&["workspace", "create", "sales"]);
    world.ask(&["-w", "sales", "retention", "set", "90d"]);
    let user = world.ask(&[
        "-w",
        "sales",
        "user",
        "add",
        "seller",
        "--role",
        "submitter",
    ]);
    let mut context = world.context();
    context["workspace"] = "sales".into();
    context["identities"] =
        serde_json::json!({ "seller": { "id": "seller", "token": token_of(&user) } });
    let context = world.write("seller.json", &context);
    let submitted = type_in(&[
        "--context",
        &context,
        "--json",
        "intent",
        "submit",
        "Note",
        "--draft",
        HELLO,
    ])
    .json();
    let id = submitted["executionId"].as_str().unwrap();
    let evidence = super::save(
        &world,
        "evidence.json",
        &["-w", "sales", "evidence", "get", id],
    );
    world.ask(&["evidence", "verify", &evidence]);
}

#[tokio::test]
async fn the_list_of_erasures_covers_all_workspaces() {
    let mut world = World::up().await;
    let own = echo(&world, SUBJECT);
    let principals = world.path("principals.json");
    let user = world.ask(&[
        "user",
        "add",
        "seller",
        "--role",
        "submitter",
        "--workspace",
        "sales",
        "--principals",
        principals.to_str().unwrap(),
    ]);
    as_user(&world, "seller", &token_of(&user), &["execution", "list"]);
    let context = world.path("seller.json");
    edit_json(&context, |it| it["workspace"] = "sales".into());
    let words = [
        "--context",
        context.to_str().unwrap(),
        "intent",
        "submit",
        SUBJECT,
        "--draft",
        HELLO,
        "--watch",
    ];
    // The workspace has no policy, so the execution finishes at once.
    crate::support::agent::eventually(|| {
        type_in(&words).out.contains("plan.rejected").then_some(())
    })
    .await;
    world.run_hello();
    let (before, restored) = (world.scratch("before"), directory());
    backup(&world, Path::new(&before)).exits(0);
    world.stop().await;
    erase(&world, &["--containing", SUBJECT])
        .exits(1)
        .stdout_has_all(&[&own, "in another workspace", "erased 1 execution"]);
    erase(&world, &["--containing", SUBJECT, "--all-workspaces"])
        .exits(0)
        .stdout_has("erased 1 execution");

    let (data, list) = (data_in(restored.path()), world.path("erasures.jsonl"));
    restore(Path::new(&before), &data, &[])
        .exits(0)
        .stdout_has("erased 2 of them again");
    assert!(!contains(&data, SUBJECT));
    run(&mut erase_command(
        &data,
        &["--repeat", list.to_str().unwrap()],
    ))
    .exits(0)
    .stdout_has("nothing was erased");
    world = World::up_in(restored).await;
    world.replays_without_differences();
}
