//! Tests of offline auditing: exports and evidence files from current and earlier releases, without a control
//! plane.

use std::{fs, process::Command};

use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::process::binary;

use crate::{cli::run, world::Answer};

const LOG: &str = "../../runtime/replay/tests/replay/released/a22c233.jsonl";
const EVIDENCE: &str = "../../runtime/replay/tests/replay/released/a22c233.evidence.json";
const CHECKPOINT: &str = "../../runtime/replay/tests/replay/released/a22c233.checkpoint";
const KEY: &str = "control-plane+2a590b13+AZzVkIBBVZMmmGpkz7bd/pY1LCaf6bNCxol4DMx60pmb";

/// Runs the CLI without a context, so it has no control plane to connect to.
fn typed(arguments: &[&str]) -> Answer {
    let mut command = Command::new(binary("controlplane"));
    command.env("CONTROL_PLANE_CONTEXT", "/nonexistent/context.json");
    run(command.args(arguments))
}

#[track_caller]
fn done(arguments: &[&str]) -> Answer {
    let answer = typed(arguments);
    answer.exits(0);
    answer
}

fn approvals() -> Vec<Value> {
    let show = ["--json", "events", "show", "--from", LOG, "--type"];
    done(&[&show[..], &["execution.approved"]].concat()).lines()
}

#[test]
fn an_export_shows_who_approved_each_step_and_its_inputs() {
    let votes = approvals();
    assert!(!votes.is_empty());
    let vote = &votes[0];
    assert_eq!(vote["data"]["by"]["id"], "approver", "{vote:#}");
    let execution = vote["correlationid"].as_str().unwrap();
    let digest = &vote["data"]["inputsDigest"];

    let show = ["--json", "events", "show", "--from", LOG];
    let all = done(&[&show[..], &["--execution", execution]].concat()).lines();
    assert!(all.iter().all(|event| event["correlationid"] == execution));
    let proposed = all.iter().find(|event| {
        event["type"] == "controlPlane.execution.step.proposed"
            && event["data"]["inputsDigest"] == *digest
    });
    assert!(proposed.unwrap()["data"]["inputs"].is_object());

    let output = done(&["events", "show", "--from", LOG, "--execution", execution]).out;
    assert!(output.contains("execution.approved"), "{output}");
    assert!(output.contains("by approver"), "{output}");
}

#[test]
fn events_can_be_filtered_by_id_position_time_and_workspace() {
    let votes = approvals();
    let vote = &votes[0];
    let count = |filters: &[&str]| {
        let show = ["--json", "events", "show", "--from", LOG];
        done(&[&show[..], filters].concat()).lines()
    };
    let text = |member: &str| vote[member].as_str().unwrap();
    let place = format!("{}:{}", text("stream"), text("sequence"));
    let sequence: u64 = text("sequence").parse().unwrap();
    let token = format!("v1.00-{sequence:x}");
    for event in [text("id"), &place, &token] {
        assert_eq!(
            count(&["--event", event]),
            std::slice::from_ref(vote),
            "{event}"
        );
    }
    let all = count(&[]).len();
    assert_eq!(all, 94);
    let (before, after) = (
        count(&["--until", text("time")]).len(),
        count(&["--since", text("time")]).len(),
    );
    assert_eq!(before + after, all);
    assert!(before > 0 && after > 0);
    assert_eq!(count(&["--workspace", "nobody"]).len(), 0);
    typed(&["events", "show", "--from", LOG, "--event", "12"]).exits(2);
}

#[test]
fn an_export_and_an_evidence_file_produce_the_same_trace() {
    let evidence: Value = serde_json::from_str(&fs::read_to_string(EVIDENCE).unwrap()).unwrap();
    let execution = evidence["executionId"].as_str().unwrap();
    let trace = |options: &[&str]| {
        let get = ["trace", "get", execution, "--from"];
        done(&[&get[..], options].concat()).out
    };
    for more in [
        &["--json"][..],
        &["--json", "--payloads"],
        &["--payloads"],
        &[],
    ] {
        let (log, shown) = (
            trace(&[&[LOG], more].concat()),
            trace(&[&[EVIDENCE], more].concat()),
        );
        assert_eq!(log, shown);
        assert!(log.contains("intent.received"), "{log}");
    }
    let other = "01a21043-4c1d-7025-8781-a76e8eb2548d";
    typed(&["trace", "get", other, "--from", LOG]).exits(1);
}

#[test]
fn evidence_verification_reports_what_is_and_is_not_proven() {
    let verify = ["evidence", "verify", EVIDENCE, "--key", KEY];
    let verified = done(&[&["--json"], &verify[..]].concat()).json();
    let account = &verified["account"];
    let id = verified["executionId"].as_str().unwrap();
    for file in [LOG, EVIDENCE] {
        let words = ["--json", "events", "account", id, "--from", file];
        assert_eq!(done(&words).json(), *account, "{file}");
    }
    assert_eq!(account["asked"]["by"]["id"], "submitter", "{account:#}");
    assert!(account["asked"]["text"].is_string());
    assert_eq!(account["plan"]["planHash"].as_str().unwrap().len(), 64);
    assert_eq!(account["verdict"]["verdict"], "assist");
    assert!(account["verdict"]["policyActivated"]["by"]["id"].is_string());
    let votes = account["votes"].as_array().unwrap();
    assert!(!votes.is_empty());
    for vote in votes {
        assert_eq!(vote["by"]["id"], "approver");
        assert!(vote["inputs"].is_object(), "{vote:#}");
        assert!(vote["at"].is_string());
    }
    for step in account["steps"].as_array().unwrap() {
        assert_eq!(step["status"], "completed", "{step:#}");
        assert!(
            step["inputs"].is_object() && !step["output"].is_null(),
            "{step:#}"
        );
        assert!(
            !step["policyIds"].as_array().unwrap().is_empty(),
            "{step:#}"
        );
    }
    assert!(verified["notShown"].as_array().unwrap().len() >= 4);

    let output = done(&verify).out;
    for part in [
        "request",
        "by submitter",
        "verdict",
        "step",
        "vote",
        "  inputs",
        "not proven",
    ] {
        let part = part.trim_start_matches("by ");
        assert!(output.contains(part), "{part}: {output}");
    }
    let kept = [&verify[..], &["--checkpoint", CHECKPOINT]].concat();
    let kept = typed(&kept);
    assert!(kept.code <= 1, "{}", kept.err);
}

/// Modifies each part of the evidence in turn. The command must identify the modified part.
#[test]
fn evidence_verification_identifies_the_modified_part() {
    let directory = TempDir::new().unwrap();
    let file = directory.path().join("evidence.json");
    let path = file.to_str().unwrap();
    let text = fs::read_to_string(EVIDENCE).unwrap();
    let evidence: Value = serde_json::from_str(&text).unwrap();
    let verify = |bytes: &[u8]| {
        fs::write(&file, bytes).unwrap();
        typed(&["evidence", "verify", path, "--key", KEY])
    };
    let entries = evidence["entries"].as_array().unwrap();
    let place = |index: usize| {
        let subject = entries[index]["subject"].as_str().unwrap();
        let tokens: Vec<&str> = subject.splitn(7, '.').collect();
        format!("version {} `{}`", tokens[5], tokens[6])
    };
    for index in 0..entries.len() {
        for member in ["payload", "subject", "sequence", "proof", "headers"] {
            let mut forged = evidence.clone();
            let entry = &mut forged["entries"][index];
            match member {
                "payload" => entry[member] = json!("gKA="),
                "sequence" => entry[member] = json!(entry[member].as_u64().unwrap() + 1),
                "proof" => entry[member] = json!([]),
                "headers" => entry[member][0][1] = json!("2.0"),
                _ => {
                    let changed = entry[member].as_str().unwrap().replace("demo", "demi");
                    if entry[member] == changed.as_str() {
                        continue;
                    }
                    entry[member] = json!(changed);
                }
            }
            let answer = verify(forged.to_string().as_bytes());
            assert_eq!(answer.code, 1, "{member} of {index}: {}", answer.err);
            let output = answer.out + &answer.err;
            assert!(
                output.contains(&place(index)),
                "{member} of {index}: {output}"
            );
        }
    }
    for (member, value, named) in [
        (
            "executionId",
            json!("01a21043-4c1d-7025-8781-a76e8eb2548d"),
            "`executionId`",
        ),
        ("workspaceId", json!("other"), "`workspaceId`"),
        ("verifier", json!(format!("x{KEY}")), "`verifier`"),
        ("position", json!("v1.00-1"), "`position`"),
        ("checkpoint", json!("nothing"), "checkpoint"),
    ] {
        let mut forged = evidence.clone();
        forged[member] = value;
        let answer = verify(forged.to_string().as_bytes());
        assert_eq!(answer.code, 1, "{member}: {}", answer.err);
        assert!(answer.err.contains(named), "{member}: {}", answer.err);
    }
    verify(&text.as_bytes()[..text.len() / 2])
        .exits(2)
        .stderr_has("truncated");
    // Windows programs save text with a byte order mark and CRLF line endings, as UTF-8 or UTF-16.
    let marked = format!("\u{feff}{text}\r\n");
    let wide: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for form in [marked.as_bytes(), &wide] {
        verify(form).exits(0);
    }
}

#[test]
fn control_characters_in_an_export_are_escaped() {
    let directory = TempDir::new().unwrap();
    let file = directory.path().join("log.jsonl");
    let log = fs::read_to_string(LOG).unwrap();
    // An unreadable subject is printed unparsed, with its control characters escaped.
    let forged = log.replacen(
        "\"subject\":\"controlPlane",
        "\"subject\":\"\\u001b[2JcontrolPlane",
        1,
    );
    fs::write(&file, forged).unwrap();
    let shown = typed(&[
        "events",
        "show",
        "--payloads",
        "--from",
        file.to_str().unwrap(),
    ]);
    assert!(!shown.out.contains('\u{1b}') && !shown.err.contains('\u{1b}'));
    shown.stdout_has("\\u{1b}");
}
