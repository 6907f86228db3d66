//! Reports for a period, read back with Python's CSV parser.

use std::{fs, process::Command};

use contracts::time::Timestamp;
use serde_json::{Value, json};

use super::login::{Login, json_lines};
use crate::{
    cli::{HELLO, run},
    support::stage,
    world::World,
};

const HOSTILE: &str = "=1+1, \"Zoë\" 日本\n@SUM(A1);\"+2 a-b";

fn parse_csv(file: &str) -> Vec<Value> {
    let script = "import csv, json, sys; \
        print(json.dumps(list(csv.DictReader(open(sys.argv[1], encoding='utf-8-sig', newline=''), strict=True))))";
    let parsed = run(Command::new("python3").args(["-c", script, file]));
    serde_json::from_value(parsed.exits(0).json()).unwrap()
}

fn columns(rows: &[Value], names: &[&str]) -> Vec<String> {
    let join = |row: &Value| {
        let cells: Vec<_> = names.iter().map(|it| row[it].as_str().unwrap()).collect();
        cells.join(" ")
    };
    rows.iter().map(join).collect()
}

/// Creates an approved, a rejected, a cancelled, an automatic and a denied execution, and returns the IDs of the last two.
async fn create_history(world: &World) -> [String; 2] {
    let approved = world.submit_blocked(HOSTILE, HELLO).await;
    world.ask(&[
        "execution",
        "approve",
        &approved,
        "--yes",
        "--note= -1\t\u{1b}",
    ]);
    world.watch(&approved).exits(0);
    let rejected = world.submit_blocked("Say hello", HELLO).await;
    world.ask(&["execution", "reject", &rejected, "--yes", "--reason", "no"]);
    world.watch(&rejected).exits(1);
    let cancelled = world.submit_blocked("Say hello", HELLO).await;
    world.ask(&["execution", "pause", &cancelled]);
    world.ask(&["execution", "cancel", &cancelled, "--reason", "duplicate"]);
    world.watch(&cancelled).exits(1);
    let automatic = world.run_hello();
    let bundle = world.write_default_bundle();
    let forbid =
        "@id(\"closed\")\n@reason(\"closed today\")\nforbid (principal, action, resource);";
    fs::write(bundle.join("own.cedar"), forbid).unwrap();
    world.ask(&["policy", "activate", bundle.to_str().unwrap()]);
    let denied = world.submit(&["Say hello", "--draft", HELLO]);
    world.watch(&denied).exits(1);
    world.ask(&["hold", "place", "--actor", "eve", "--reason", "leak"]);
    world.ask(&["hold", "lift", "--actor", "eve"]);
    let yearly = ["--cron", "@yearly", "--draft", HELLO];
    world.ask(&[["schedule", "create", "yearly", "Say hello"], yearly].concat());
    world.ask(&["schedule", "disable", "yearly"]);
    let rules = json!({ "rules": [{ "on": ["execution.failed"], "to": ["nobody"] }] });
    world.ask(&["notice", "set", &world.write("rules.json", &rules)]);
    let trusting = world.write("bundle.json", &json!(stage::bundle()));
    world.ask(&["policy", "activate", &trusting]);
    let manifest = world.write("manifest.json", &json!(stage::manifest("1.0.0")));
    world.ask(&["skill", "install", &manifest]);
    world.ask(&["skill", "disable", stage::SKILL]);
    [automatic, denied]
}

fn check_bad_offline_input_is_rejected(world: &World, log: &str) {
    for (words, message) in [
        (["--output", log], "both the input"),
        (["--workspace", "dmeo"], "spelling"),
    ] {
        let report = [&["report", "changes", "--from", log], &words[..]].concat();
        world.type_in(&report).exits(2).stderr_has(message);
    }
    let (export, tampered) = (
        fs::read_to_string(log).unwrap(),
        world.scratch("tampered.jsonl"),
    );
    let vote = export
        .lines()
        .find(|it| it.contains("execution.approved"))
        .unwrap();
    let mut backdated: Value = serde_json::from_str(vote).unwrap();
    backdated["storedAt"] = json!("2020-01-01T00:00:00.000Z");
    for (replacement, message) in [
        (String::new(), "missing"),
        (format!("{backdated}\n"), "modified"),
    ] {
        fs::write(
            &tampered,
            export.replace(&format!("{vote}\n"), &replacement),
        )
        .unwrap();
        for command in [["report", "approvals"], ["events", "show"]] {
            let read = world.type_in(&[command, ["--from", &tampered]].concat());
            assert_ne!(read.stderr_has(message).code, 0);
        }
    }
}

#[tokio::test]
async fn reports_list_the_votes_decisions_and_changes_of_a_period() {
    let world = World::up_notifying().await;
    let [automatic, denied] = create_history(&world).await;
    let auditor = Login::new(&world, "demo", "audrey", &["--role", "auditor"]);
    let (file, log) = (world.scratch("report.csv"), world.scratch("log.jsonl"));
    world.ask(&["events", "export", "--output", &log]);
    let report = |words: &[&str]| {
        let words = [&["report", "--output", &file], words].concat();
        world
            .type_in(&[&words[..], &["--from", &log]].concat())
            .exits(0);
        let offline = fs::read_to_string(&file).unwrap();
        auditor.run(&words).exits(0);
        assert_eq!(fs::read_to_string(&file).unwrap(), offline);
        parse_csv(&file)
    };

    let votes = report(&["approvals"]);
    assert_eq!(
        columns(
            &votes,
            &["requester", "action", "vote", "approver", "quorum"]
        ),
        [
            "submitter core.echo/echo approved approver 1",
            "submitter core.echo/echo rejected approver 1"
        ]
    );
    assert_eq!(
        votes[0]["request"],
        "'=1+1, \"Zoë\" 日本\n'@SUM(A1);\"'+2 a-b"
    );
    assert_eq!(votes[0]["note"], " '-1\\u{9}\\u{1b}");
    let exact = json_lines(&auditor.run(&["--json", "report", "approvals"]).out);
    assert_eq!(exact[0]["request"], HOSTILE);

    let decisions = report(&["decisions"]);
    assert_eq!(
        columns(&decisions, &["execution", "decision"]),
        [format!("{automatic} allowed"), format!("{denied} denied")]
    );
    assert_eq!(decisions[1]["policies"], "closed");

    assert_eq!(
        columns(&report(&["interventions"]), &["intervention", "reason"]),
        ["execution.paused ", "execution.cancel.requested duplicate"]
    );

    let changes = columns(&report(&["changes"]), &["change", "actor"]);
    let expected = [
        "policy.activation.requested admin",
        "policy.activated admin",
        "hold.placed admin",
        "hold.lifted admin",
        "schedule.created submitter",
        "schedule.disabled submitter",
        "policy.notices.set admin",
        "policy.activation.requested admin",
        "policy.activated admin",
        "skill.install.requested admin",
        "skill.installed admin",
        "skill.disabled admin",
        "principal.added ",
    ];
    assert_eq!(changes[changes.len() - expected.len()..], expected);

    check_bad_offline_input_is_rejected(&world, &log);

    // Adjacent periods neither overlap nor leave a gap, and a row is complete even if its request came earlier.
    let time = votes[1]["time"].as_str().unwrap();
    assert_eq!(report(&["approvals", "--until", time]), votes[..1]);
    assert_eq!(report(&["approvals", "--since", time]), votes[1..]);

    // A date starts at midnight in the time zone. These two zones are never on the same date.
    let in_zone =
        |zone, more: &[&str]| report(&[&["approvals", "--time-zone", zone], more].concat());
    let east = in_zone("Pacific/Kiritimati", &["--since", time]);
    let local = east[0]["time"].as_str().unwrap();
    assert!(local.ends_with("+14:00"), "{local}");
    assert_eq!(local.parse::<Timestamp>(), time.parse());
    let since_day = ["--since", &local[..10]];
    assert_eq!(
        in_zone("Pacific/Kiritimati", &since_day).last(),
        east.last()
    );
    assert!(in_zone("Pacific/Pago_Pago", &since_day).is_empty());

    for (words, message) in [
        (["--time-zone", "Europe/Berln"], "Europe/Berlin"),
        (["--since", "2026-01-31T09:00"], "use a date"),
        (["--since=2026-01-31", "--until=2026-01-31"], "is empty"),
    ] {
        let rejected = auditor.run(&[["report", "changes"], words].concat());
        rejected.exits(2).stderr_has(message);
    }
}

#[tokio::test]
async fn audit_output_follows_corrections_and_retries_and_masks_stop_reasons() {
    const SECRET: &str = "pin-4711";
    let office = crate::support::agent::Office::open().await;
    let world = &office.world;
    let draft = serde_json::json!({ "steps": [
        { "id": "set", "uses": "office/set", "with": {}, "compensate": { "uses": "office/set", "with": {} } },
        { "id": "never", "uses": "office/set", "when": format!("'{SECRET}' == ''"), "with": {} },
        { "id": "send", "uses": "office/send", "needs": ["set"], "with": {} },
    ] });
    let rejected = world.submit(&["Set and send", "--draft", &draft.to_string()]);
    world.wait_until(&rejected, "execution.step.blocked").await;
    world.ask(&[
        "execution",
        "reject",
        &rejected,
        "--reason",
        SECRET,
        "--yes",
    ]);
    world.wait_until(&rejected, "execution.failed").await;
    let file = world.scratch("events.jsonl");
    world
        .type_in(&["events", "forward", "--output", &file])
        .exits(0);
    let lines = std::fs::read_to_string(file).unwrap();
    assert!(
        lines.contains("step.compensated") && !lines.contains(SECRET),
        "{lines}"
    );

    let corrected = world
        .submit_blocked("Say hello", crate::cli::HELLO_MESSAGE)
        .await;
    let hidden = r#"{"message": "corrected\udb40\udc61\udb40\udc6c\udb40\udc6c\udb40\udc21"}"#;
    world.type_in(&crate::cli::correction(
        &corrected, "hello", hidden, "worse",
    ));
    world.wait_until(&corrected, "execution.failed").await;
    let account = world.ask(&["events", "account", &corrected]);
    assert!(
        account["steps"][0]["inputs"]
            .to_string()
            .contains("corrected"),
        "{account}"
    );

    let failing = r#"{"steps": [{"id": "get", "uses": "office/get", "with": {"reply": {"content": [], "isError": true}}}]}"#;
    let retried = world.submit(&["Get it", "--draft", failing]);
    world.wait_until(&retried, "execution.failed").await;
    world.ask(&["execution", "retry", &retried]);
    let rows = || {
        world
            .type_in(&["report", "decisions"])
            .out
            .matches(&retried)
            .count()
    };
    crate::support::agent::eventually(|| (rows() == 2).then_some(())).await;
}
