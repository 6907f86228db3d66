//! Tests of how the CLI reads user-edited files. It reports errors in a bundle or manifest without a control plane.

use std::{fs, path::Path, process::Command};

use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::process::binary;

/// Runs the CLI and returns its exit code, standard output and standard error.
fn typed(arguments: &[&str]) -> (i32, String, String) {
    let done = Command::new(binary("controlplane"))
        .args(arguments)
        .output()
        .unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (
        done.status.code().unwrap(),
        text(done.stdout),
        text(done.stderr),
    )
}

/// Writes the default bundle to a directory and modifies one of its files.
fn bundle(file: &str, change: impl Fn(&str) -> Vec<u8>) -> (TempDir, String) {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("bundle");
    let path = path.to_str().unwrap().to_owned();
    let (code, _, err) = typed(&["policy", "default", "--write", &path]);
    assert_eq!(code, 0, "{err}");
    let file = Path::new(&path).join(file);
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, change(&text)).unwrap();
    (directory, path)
}

fn hash(path: &str) -> String {
    let (code, out, err) = typed(&["--json", "policy", "check", path]);
    assert_eq!(code, 0, "{out}{err}");
    let report: Value = serde_json::from_str(&out).unwrap();
    report["hash"].as_str().unwrap().to_owned()
}

fn utf16(text: &str) -> Vec<u8> {
    let marked = format!("\u{feff}{text}");
    marked.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn a_bundles_hash_is_independent_of_encoding_and_line_endings() {
    let (_clean, path) = bundle("bundle.json", |text| text.into());
    let clean = hash(&path);
    for file in ["bundle.json", "effects.cedar"] {
        let forms: [fn(&str) -> Vec<u8>; 3] = [
            |text| format!("\u{feff}{text}").into(),
            |text| text.replace('\n', "\r\n").into(),
            utf16,
        ];
        for form in forms {
            let (_kept, path) = bundle(file, form);
            assert_eq!(hash(&path), clean, "{file}");
        }
    }
}

#[test]
fn a_duplicate_threshold_is_rejected_with_its_line_numbers() {
    let twice = "{\n \"thresholds\": {\n  \"large\": 5000,\n  \"large\": 500000\n }\n}";
    let (_kept, path) = bundle("bundle.json", |_| twice.into());
    let (code, _, err) = typed(&["policy", "check", &path]);
    assert_eq!(code, 2);
    assert!(err.contains("/thresholds/large"), "{err}");
    assert!(err.contains("on lines 3 and 4"), "{err}");
}

#[test]
fn invalid_json_is_rejected_with_its_cause_and_line() {
    for (text, cause) in [
        (
            "{\n // why\n}",
            "does not allow comments; remove the comment, at line 2",
        ),
        (
            "```json\n{}\n```",
            "a Markdown code fence is not valid JSON",
        ),
        ("thresholds:\n  large: 5", "the document appears to be YAML"),
        ("{\n \"treshold\": {},\n \"trust\": 7 }", "line 3, `/trust`"),
        (
            "{\n \"thresholds\": {},\n \"tresholds\": {} }",
            "line 3, `/tresholds`: unknown field; did you mean `thresholds`?",
        ),
    ] {
        let (_kept, path) = bundle("bundle.json", |_| text.into());
        let (code, _, err) = typed(&["policy", "check", &path]);
        assert_eq!(code, 2, "{text}");
        assert!(err.contains(cause), "{err}");
    }
}

#[test]
fn signing_a_manifest_warns_of_errors_that_would_prevent_installation() {
    let directory = TempDir::new().unwrap();
    let path = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
    let (key, manifest, signed) = (path("key.pem"), path("skill.json"), path("signed.json"));
    assert_eq!(typed(&["skill", "keygen", "--out", &key]).0, 0);
    let text = json!({
        "schemaVersion": "1.0.0",
        "skill": { "key": "acme.bills", "version": "1.0.0", "entryPoint": "nats:bills" },
        "publisher": { "id": "acme", "provenance": "development" },
        "artifact": { "digest": "sha256:0" },
        "compatibility": {},
        "metadata": {
            "playbook": { "pay": {} },
            "team": "billing",
            "actions": { "pay": {
                "input": { "properties": { "amountMinor": {}, "currency": {} } },
                "output": {}, "effect": "money", "risk": "medium",
                "amount": { "minor": "/amount", "currency": "/currency" },
                "retry": { "maxAttempts": 4_000_000_000_u32 },
            } },
        },
    });
    fs::write(&manifest, text.to_string()).unwrap();
    let (code, _, err) = typed(&["skill", "sign", &manifest, "--key", &key, "--out", &signed]);
    assert_eq!(
        code, 0,
        "signing must succeed, because another control plane may accept the manifest: {err}"
    );
    for part in [
        "did you mean `playbooks`?",
        "/metadata/actions/pay/amount/minor",
        "/metadata/actions/pay/retry",
        "/metadata/team",
    ] {
        assert!(err.contains(part), "{part}: {err}");
    }
    assert!(Path::new(&signed).exists());
}
