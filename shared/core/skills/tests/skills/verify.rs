//! Checks of a manifest's own content.

use compiler::skills::EntryPoint;
use contracts::{manifest::SkillManifest, problem};
use serde_json::json;
use skills::{
    key::keygen,
    manifest_error::Code,
    signature::{Validity, sign},
    verify::{Request, Runtime, verify},
};

use crate::case::{Case, MANIFEST, NOW, SIGNER, at, check, check_invalid, check_manifest, valid};

#[test]
fn a_valid_manifest_is_verified() {
    check(|_| (), &[]);
    let report = valid().verified();
    assert!(report.signature_verified && report.publisher_trusted && report.compatibility_verified);
}

#[test]
fn a_manifest_may_be_as_short_as_the_contract_allows() {
    check(
        |case| {
            case.manifest.as_object_mut().unwrap().remove("metadata");
            case.manifest["compatibility"] = json!({});
            case.validity = Validity::default();
        },
        &[],
    );
}

#[test]
fn all_findings_are_reported_together_in_the_order_of_the_checks() {
    check(
        |case| {
            case.manifest["schemaVersion"] = json!("2.0.0");
            case.manifest["skill"]["entryPoint"] = json!("wasm:orders");
            case.manifest["metadata"]["actions"]["refund"]["amount"]["minor"] = json!("amount");
            case.manifest["compatibility"]["requiredCapabilities"] = json!([{ "key": "teleport" }]);
            case.artifact_digest = "sha256:cd";
            case.validity.expires_at = Some(at(NOW));
            case.trust.publishers.clear();
        },
        &[
            "SCHEMA_VERSION_INVALID",
            "MANIFEST_INVALID",
            "MANIFEST_INVALID",
            "ARTIFACT_DIGEST_MISMATCH",
            "SIGNATURE_EXPIRED",
            "PUBLISHER_UNTRUSTED",
            "CAPABILITY_MISSING",
        ],
    );
}

#[test]
fn an_unknown_schema_version_is_rejected() {
    check_manifest("/schemaVersion", json!("1.0"), &["SCHEMA_VERSION_INVALID"]);
}

#[test]
fn the_manifest_must_match_the_requested_skill() {
    check(|case| case.key = "acme.other", MANIFEST);
    check(|case| case.version = "1.2.1", MANIFEST);
}

#[test]
fn core_skills_cannot_be_installed() {
    for key in ["core.echo", "core"] {
        check(
            |case| {
                case.manifest["skill"]["key"] = json!(key);
                case.key = key;
            },
            MANIFEST,
        );
    }
    check(
        |case| {
            case.manifest["skill"]["key"] = json!("core.echo");
            case.manifest["skill"]["entryPoint"] = json!("builtin:echo");
            case.key = "core.echo";
        },
        MANIFEST,
    );
}

#[test]
fn only_a_relative_nats_name_is_an_entry_point() {
    for entry_point in [
        "orders",
        "nats:",
        "nats:orders.*",
        "nats:orders.>",
        "nats:orders.v1",
        "nats:Orders",
        "nats:orders v1",
        "nats:$JS.API",
        "builtin:echo",
        "https://example.com/skill",
        "wasm:orders",
        "mcp:orders",
        "ftp:orders",
    ] {
        check_invalid("/skill/entryPoint", json!(entry_point));
    }
    for entry_point in ["nats:orders", "nats:support-orders_2"] {
        check_manifest("/skill/entryPoint", json!(entry_point), &[]);
        let parsed: EntryPoint = entry_point.parse().unwrap();
        assert_eq!(parsed.to_string(), entry_point);
    }
}

#[test]
fn an_action_requires_valid_self_contained_schemas() {
    for schema in [
        json!({ "type": "objekt" }),
        json!({ "$ref": "https://example.com/order.json" }),
        json!({ "$ref": "#/$defs/missing" }),
        json!({ "pattern": "(" }),
        json!({ "pattern": "^(?:(?=.*a)b)*" }),
        json!([]),
    ] {
        check_invalid("/metadata/actions/refund/input", schema.clone());
        check_invalid("/metadata/actions/refund/output", schema.clone());
        check_invalid("/metadata/playbooks/refund/params", schema);
    }
    check_manifest("/metadata/actions/refund/input", json!(true), &[]);
}

/// An installation that older rules rejected is rejected again when it is replayed with those rules.
#[test]
fn a_pattern_with_lookaround_is_accepted_since_rules_2() {
    for (rules, expected) in [(1, MANIFEST), (2, &[])] {
        let change = |case: &mut Case| {
            case.runtime = Runtime::of_rules(rules);
            let input = "/metadata/actions/refund/input";
            *case.manifest.pointer_mut(input).unwrap() = json!({ "pattern": "^(?=a)b" });
        };
        check(change, expected);
    }
}

#[test]
fn a_manifest_may_have_more_patterns_than_one_schema_since_rules_3() {
    for (rules, patterns, expected) in [(2, 300, MANIFEST), (3, 300, &[]), (3, 513, MANIFEST)] {
        let schema = |patterns| json!({ "anyOf": vec![json!({ "pattern": "^a" }); patterns] });
        let change = |case: &mut Case| {
            case.runtime = Runtime::of_rules(rules);
            let action = &mut case.manifest["metadata"]["actions"]["refund"];
            (action["input"], action["output"]) = (schema(patterns), schema(300));
        };
        check(change, expected);
    }
}

#[test]
fn a_valid_summary_is_accepted_since_rules_4() {
    for (rules, summary, expected) in [
        (3, "Refund {amount}", MANIFEST),
        (4, "Refund {amount}", &[]),
        (4, "Refund {amount", MANIFEST),
    ] {
        let change = |case: &mut Case| {
            case.runtime = Runtime::of_rules(rules);
            case.manifest["metadata"]["actions"]["refund"]["summary"] = json!(summary);
        };
        check(change, expected);
    }
}

#[test]
fn invalid_values_in_known_metadata_fields_are_rejected() {
    check_manifest("/metadata", json!({ "their": ["own"] }), &[]);
    check_invalid("/metadata/actions/refund/effect", json!("harmless"));
    check_invalid("/metadata/actions/refund/risk", json!("none"));
    check_invalid("/metadata/actions", json!({ "no space": {} }));
}

#[test]
fn amount_locations_must_be_json_pointers() {
    let minor = "/metadata/actions/refund/amount/minor";
    for pointer in ["amount", "/a~2", "/a~"] {
        check_invalid(minor, json!(pointer));
        check_invalid("/metadata/actions/refund/amount/currency", json!(pointer));
    }
    check_manifest(minor, json!("/a~1b/0"), &[]);
}

#[test]
fn invalid_timeouts_retries_and_visible_inputs_are_rejected() {
    check_invalid("/metadata/actions/refund/timeoutMs", json!(0));
    for visible in [
        json!({ "customer": "customer" }),
        json!({ "the customer": "/customer" }),
    ] {
        let mut action = valid().manifest["metadata"]["actions"]["refund"].clone();
        action["visible"] = visible;
        check_invalid("/metadata/actions/refund", action);
    }
    let retry = "/metadata/actions/refund/retry";
    check_invalid(retry, json!({ "maxAttempts": 0 }));
    check_invalid(retry, json!({ "backoffMs": 500, "backoffMsMax": 100 }));
}

#[test]
fn a_playbook_must_have_steps_and_must_not_match_every_text() {
    check_invalid("/metadata/playbooks/refund/phrases", json!(["refund", ""]));
    check_invalid("/metadata/playbooks/refund/phrases", json!(["  a "]));
    check_invalid("/metadata/playbooks/refund/draft", json!({ "steps": [] }));
    check_invalid("/metadata/playbooks/refund/draft", json!("refund"));
}

#[test]
fn files_stay_inside_the_artifact() {
    let listing = |files| move |case: &mut Case| case.manifest["artifact"]["files"] = files;
    let file = |path| json!({ "path": path, "digest": "ab", "size": 1 });
    for path in ["../worker", "/worker", "a//b", "a/./b", "a\\b", ""] {
        check(listing(json!([file(path)])), MANIFEST);
    }
    check(listing(json!([file("a/b"), file("a/b")])), MANIFEST);
    check(listing(json!([file("a/b")])), &[]);
}

#[test]
fn the_provenance_and_artifact_digest_must_not_be_empty() {
    check_manifest(
        "/publisher/provenance",
        json!(""),
        &["MANIFEST_INVALID", "PROVENANCE_UNTRUSTED"],
    );
    check(
        |case| {
            case.manifest["artifact"]["digest"] = json!("");
            case.artifact_digest = "";
        },
        MANIFEST,
    );
}

#[test]
fn a_manifest_without_a_canonical_form_is_rejected() {
    for metadata in [
        json!({ "actions": {}, "名前": 1, "住所": 2 }),
        json!({ "own": { "é": 1, "e\u{301}": 2 } }),
    ] {
        check_invalid("/metadata", metadata);
    }
}

#[test]
fn a_schema_may_have_64_bit_bounds_since_rules_3() {
    let mut manifest = valid().manifest;
    manifest["metadata"]["actions"]["refund"]["input"] = json!({ "maximum": i64::MAX });
    let manifest = serde_json::from_value(manifest).unwrap();
    assert_eq!(skills::verify::manifest_errors(&manifest).len(), 0);
    let before = skills::verify::Runtime::of_rules(2).canonical;
    let rejected = skills::canonical::canonical_bytes_in(before, &manifest).unwrap_err();
    assert_eq!(
        rejected.to_string(),
        "`/metadata/actions/refund/input/maximum`: 9223372036854775807 cannot be represented exactly: write \
         it as a string"
    );
}

#[test]
fn versions_that_are_too_old_too_new_or_unknown_are_rejected() {
    let spec = "/compatibility/contractsSpec";
    let plane = "/compatibility/controlPlaneFeature";
    for (pointer, bound, version, code) in [
        (spec, "minVersion", "1.0.1", "CONTRACTS_SPEC_TOO_OLD"),
        (spec, "maxVersion", "0.9.0", "CONTRACTS_SPEC_TOO_NEW"),
        (plane, "minVersion", "2.0.0", "CONTROL_PLANE_TOO_OLD"),
        (plane, "maxVersion", "1.0.0-rc.1", "CONTROL_PLANE_TOO_NEW"),
    ] {
        check_manifest(pointer, json!({ bound: version }), &[code]);
    }
    check_invalid(spec, json!({ "minVersion": "one" }));
    check(
        |case| case.runtime.contracts_spec = None,
        &["CONTRACTS_SPEC_VERSION_MISSING"],
    );
    check(
        |case| case.runtime.control_plane = None,
        &["CONTROL_PLANE_VERSION_MISSING"],
    );
}

#[test]
fn missing_capabilities_are_reported() {
    let needed = "/compatibility/requiredCapabilities";
    check_manifest(
        needed,
        json!([{ "key": "control-plane.core", "version": "2.0.0" }, { "key": "teleport" }]),
        &["CAPABILITY_MISSING", "CAPABILITY_MISSING"],
    );
    check(
        |case| case.runtime.capabilities = &[],
        &["CAPABILITY_MISSING", "CAPABILITY_MISSING"],
    );
}

#[test]
fn verify_uses_the_runtime_of_this_build() {
    let case = valid();
    let manifest: SkillManifest = serde_json::from_value(case.manifest.clone()).unwrap();
    let manifest = sign(&manifest, &keygen(SIGNER), Validity::default()).unwrap();
    let request = Request {
        skill_key: &case.key.parse().unwrap(),
        version: &case.version.parse().unwrap(),
        artifact_digest: case.artifact_digest,
        manifest: &manifest,
    };
    assert!(verify(&request, &case.trust, at(NOW)).verified);
}

#[test]
fn findings_have_readable_messages() {
    let mut case = valid();
    case.manifest["skill"]["entryPoint"] = json!("https://example.com");
    case.trust.publishers.clear();
    let issues = case.verified().issues;
    let messages: Vec<_> = issues.into_iter().map(|issue| issue.message).collect();
    assert_eq!(
        messages,
        [
            "the entry point scheme `https:` is not supported yet: use `nats:<name>`",
            "publisher `acme` is not in the trust document of the active policy",
        ]
    );
}

#[test]
fn each_code_has_the_status_of_the_contract() {
    let status = |code: &str| code.parse::<problem::Code>().unwrap().http();
    let codes = Code::ALL.iter().map(|code| code.as_str());
    let statuses: Vec<_> = codes.map(|code| (code, status(code))).collect();
    assert_eq!(
        statuses,
        [
            ("SIGNATURE_INVALID", 400),
            ("SIGNATURE_MISSING", 400),
            ("MANIFEST_INVALID", 400),
            ("SCHEMA_VERSION_INVALID", 400),
            ("PUBLISHER_UNTRUSTED", 403),
            ("KEY_UNTRUSTED", 403),
            ("PROVENANCE_UNTRUSTED", 403),
            ("ARTIFACT_DIGEST_MISMATCH", 409),
            ("SIGNATURE_EXPIRED", 400),
            ("CONTRACTS_SPEC_VERSION_MISSING", 409),
            ("CONTRACTS_SPEC_TOO_OLD", 409),
            ("CONTRACTS_SPEC_TOO_NEW", 409),
            ("CONTROL_PLANE_VERSION_MISSING", 409),
            ("CONTROL_PLANE_TOO_OLD", 409),
            ("CONTROL_PLANE_TOO_NEW", 409),
            ("CAPABILITY_MISSING", 409),
        ]
    );
}
