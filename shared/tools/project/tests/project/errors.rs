//! A file that cannot work is rejected with its line and the cause.

use std::fmt::Write as _;

use expect_test::{expect, expect_file};
use project::file::ProjectFile;

use crate::kit::{Files, workspace};

#[test]
fn the_published_schema_is_current() {
    expect_file!["../../../../../schemas/files/project.json"]
        .assert_eq(&format!("{:#}\n", ProjectFile::schema()));
}

#[test]
fn each_mistake_names_its_line() {
    let mistakes = [
        "rule:\n  - deny: files",
        "rules:\n  - deny: files\n   when: x",
        "rules:\n  - deny: files/write\nrules:\n  - deny: mail",
        "rules:\n  - deny: files/write\n  - alow: files/read",
        "rules:\n  - deny: file/write",
        "rules:\n  - deny: files/wrote",
        "rules:\n  - deny: files\n  - allow: files/write",
        "rules:\n  - deny: files/write\n    when: { path: { under: /a } }\n  - allow: files/write\n    when: { path: { under: /a/b } }",
        "rules:\n  - allow: files/read\n    when: { path: { under: /a } }",
        "rules:\n  - allow: files/rem*",
        "rules:\n  - deny: files/write\n    when:\n      pth: x",
        "rules:\n  - deny: files/write\n    when: { path: { udner: /a } }",
        "rules:\n  - deny: files/write\n    when: { path: { under: /a/* } }",
        "rules:\n  - deny: files/write\n    when: { mode: replase }",
        "rules:\n  - deny: files/write\n    when: { count: { under: /a } }",
        "rules:\n  - allow: files/remove\n    limit: 20/hour",
        "rules:\n  - ask: files/write\n    limit: 20 per hour",
        "rules:\n  - ask: files/write\n    amount: over 5 EUR",
        "rules:\n  - ask: files/write\n    agent: nobody",
        "teams: { editors: [ann] }\nrules:\n  - ask: files/write\n    approvers: [editor]",
        "teams: { editors: [] }\nrules:\n  - ask: files/write\n    approvers: [editors]",
        "teams: { editors: [ann] }\nrules:\n  - ask: files/write\n    approvers: [editors]\n    quorum: 2",
        "tools:\n  own: { command: x, url: 'https://example.com' }",
        "tools:\n  own:\n    command: x",
        "tools:\n  own:\n    openapi: http://127.0.0.1:8000/openapi.json",
        "rules:\n  - deny: files/write\n    when: { count: { max: 0.0000001 } }",
        "timeZone: Mars/Olympus",
        "schedules:\n  nightly: { cron: never, call: files/read }",
    ];
    let files = Files::new();
    let mut errors = String::new();
    for text in mistakes {
        writeln!(
            errors,
            "{}",
            files.plan(text, &workspace()).expect_err(text)
        )
        .unwrap();
    }
    expect![[r#"
        controlplane.yaml:1: `rule`: unknown field; did you mean `rules`?
        controlplane.yaml: invalid YAML: did not find expected '-' indicator at line 3 column 4, while parsing a block collection at line 2 column 3
        controlplane.yaml:3: invalid YAML: duplicate entry with key "rules"
        controlplane.yaml:3: `rules.1.alow`: unknown field; did you mean `allow`?
        controlplane.yaml:2: rule 1: unknown tool `file`: did you mean `files`?
        controlplane.yaml:2: rule 1: `files` has no tool `wrote`: did you mean `write`?
        controlplane.yaml:3: rule 2: it has no effect, because rule 1 matches first: move it up, or remove it
        controlplane.yaml:4: rule 2: it has no effect, because no call that earlier rules leave can match it: move it up, or remove it
        controlplane.yaml:2: rule 1: its conditions have no effect, because all other calls run automatically too: add `- ask: files/read` or `- deny: files/read` after it
        controlplane.yaml:2: rule 1: it has no effect: `files/remove` is high risk, so it never runs automatically: to lower its risk, name the tool without `*`
        controlplane.yaml:4: rule 1: `files/write` has no argument `pth`: did you mean `path`?
        controlplane.yaml:3: `rules.0.when.path.udner`: unknown field
        controlplane.yaml:3: rule 1: `path`: `/a/*` contains `*`, which is no wildcard here: name the folder with `under`
        controlplane.yaml:3: rule 1: `mode`: the argument is never `replase`: did you mean `replace`?
        controlplane.yaml:3: rule 1: `count`: the condition cannot match, because the argument's type is integer
        controlplane.yaml:3: rule 1: invalid limit `20/hour`: write `20 per hour`, `500 EUR per day` or `5 per month per agent`
        controlplane.yaml:3: rule 1: `limit` applies only to `allow`: move it to an `allow` rule
        controlplane.yaml:3: rule 1: none of its tools is known to move money: set `effect: money` and `amount` in their `overrides`
        controlplane.yaml:3: rule 1: unknown agent `nobody`: add it to `agents`, or use one of `approver`
        controlplane.yaml:4: rule 1: unknown person or team `editor`: add it to `teams`, or did you mean `editors`?
        controlplane.yaml:4: rule 1: nobody could approve: add a member to the team
        controlplane.yaml:4: rule 1: 2 votes are required, but only 1 could vote: add members, or lower `quorum`
        controlplane.yaml:2: tool `own`: set exactly one of `command`, `url`, `openapi`, `functions` and `imported`
        controlplane.yaml:2: tool `own`: its tools are not pinned yet: run `controlplane check`
        controlplane.yaml:3: tool `own`: `openapi` is a URL, but must be a file: save the document with `curl -fsSL -o own.openapi.json 'http://127.0.0.1:8000/openapi.json'`, and write `openapi: own.openapi.json`
        controlplane.yaml:3: rule 1: `count`: `min` and `max` have too many digits: write integers, or at most 9 digits before the decimal point and 6 after it
        controlplane.yaml:1: unknown time zone `Mars/Olympus`; use a name such as `Europe/Berlin`
        controlplane.yaml:2: schedule `nightly`: use five fields: minute, hour, day of the month, month and day of the week; for example, `30 2 * * *` runs every day at 02:30
    "#]].assert_eq(&errors);
}

#[test]
fn cedar_that_cannot_work_is_rejected_too() {
    let policies = [
        r#"@id("a") permit (principal, action == Action::"runAutonomous", resource == SkillAction::"files/remove");"#,
        r#"@id("b") forbid (principal, action, resource == SkillAction::"files/wrote");"#,
        r#"@id("c") @approvers("grant:team.none") permit (principal, action == Action::"runAssisted", resource in Skill::"mail");"#,
    ];
    let files = Files::new();
    let mut errors = String::new();
    for policy in policies {
        files.write("policy/own.cedar", policy);
        writeln!(
            errors,
            "{}",
            files
                .plan("cedar: ./policy", &workspace())
                .expect_err(policy)
        )
        .unwrap();
    }
    expect![[r#"
        controlplane.yaml:1: `own.cedar`: policy `a` has no effect: `files/remove` is high risk, so it never runs automatically
        controlplane.yaml:1: `own.cedar`: policy `b` has no effect: there is no tool `files/wrote`
        controlplane.yaml:1: `own.cedar`: policy `c` leaves too few people able to approve: it requires 1 of anyone with team.none
    "#]].assert_eq(&errors);
}

#[test]
fn a_tool_that_gets_around_a_rule_is_reported() {
    let rules = "rules:\n  - deny: files/write\n    when: { path: { under: /a } }\n";
    let warnings = |text: &str| {
        Files::new()
            .plan(text, &workspace())
            .unwrap()
            .warnings
            .join("\n")
    };
    assert!(warnings(rules).contains("which write with the same argument: files/remove;"));
    assert_eq!(
        warnings(&rules.replace("files/write", "[files/write, files/remove]")),
        ""
    );
}

#[test]
fn encodings_and_line_endings_make_no_difference() {
    let text = "rules:\n  - deny: files/write\n";
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let wide: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let files = Files::new();
    let expected = files.plan(text, &workspace()).unwrap().bundle;
    for bytes in [windows.into_bytes(), wide] {
        assert_eq!(files.plan(bytes, &workspace()).unwrap().bundle, expected);
    }
    for empty in ["", "# nothing yet\n", "rules:\ntools:\n"] {
        assert!(files.plan(empty, &workspace()).is_ok(), "{empty:?}");
    }
    assert!(
        files
            .plan("#".repeat(2 << 20), &workspace())
            .unwrap_err()
            .contains("larger than 1 MiB")
    );
}

#[test]
fn text_in_a_rule_cannot_become_cedar() {
    let value = r#"x") || true }; permit (principal, action, resource); // \ *"#;
    let rule =
        serde_json::json!({ "deny": "files/write", "when": { "to": value }, "reason": value });
    let plan = Files::new()
        .plan(format!("rules: [{rule}]"), &workspace())
        .unwrap();
    let rows = plan.rows.iter().filter(|it| it.tool == "files/write");
    assert_eq!(
        rows.map(|it| it.result.as_str()).collect::<Vec<_>>(),
        ["denied", "ask any approver"]
    );
}
