use std::collections::BTreeMap;

use contracts::bundle::{Bundle, BundleFinding};
use expect_test::{Expect, expect, expect_file};
use policy::{bounds, defaults, engine::Engine};
use serde_json::{Value, json};

use crate::fixtures::{bundle, engine};

#[track_caller]
pub fn check(bundle: &Bundle, expected: Expect) {
    let findings = Engine::load(bundle).err();
    // Cedar's hash maps are seeded differently on each load.
    for _ in 0..5 {
        assert_eq!(Engine::load(bundle).err(), findings);
    }
    let lines = findings.iter().flatten().map(|it| line(it) + "\n");
    expected.assert_eq(&lines.collect::<String>());
}

fn line(finding: &BundleFinding) -> String {
    format!("{} {}: {}", finding.path, finding.code, finding.message)
}

#[track_caller]
fn check_policies(policies: &str, expected: Expect) {
    check(&bundle(policies), expected);
}

#[track_caller]
fn check_schema(schema: &str, expected: Expect) {
    let bundle = Bundle {
        schema: schema.to_owned(),
        ..Bundle::default()
    };
    check(&bundle, expected);
}

fn with_trust(trust: Value) -> Bundle {
    Bundle {
        trust: serde_json::from_value(trust).unwrap(),
        ..Bundle::default()
    }
}

#[test]
fn default_bundle_has_no_findings() {
    check(&defaults::default_bundle(), expect![[""]]);
}

#[test]
fn engine_version_includes_the_cedar_version() {
    let cedar = cedar_policy::get_sdk_version();
    assert!(policy::ENGINE_VERSION.ends_with(&format!("+cedar-{cedar}")));
}

#[test]
fn committed_thresholds_schema_matches_the_default_bundle() {
    let schema = defaults::generated_types(&defaults::default_bundle());
    expect_file!["../../../../../schemas/policy/thresholds.cedarschema"].assert_eq(&schema);
}

#[test]
fn a_bundle_without_policies_is_accepted() {
    check(&Bundle::default(), expect![[""]]);
}

#[test]
fn invalid_cedar_is_rejected_with_its_line_number() {
    check_policies(
        "@id(\"a\")\npermit (principal, action, resource)\nwhen { resource. };",
        expect![[r#"
            /policies/test.cedar POLICY_SYNTAX: line 3: unexpected token `}`
        "#]],
    );
}

#[test]
fn every_policy_needs_a_unique_id() {
    check_policies(
        r#"
permit (principal, action, resource) when { context.usesSecrets };
@id("same") permit (principal, action, resource);
@id("same") forbid (principal, action, resource);
@id("not an id") forbid (principal, action, resource);"#,
        expect![[r#"
            /policies/test.cedar POLICY_ID_DUPLICATE: line 4: `@id("same")` is already used in this file; policy IDs must be unique
            /policies/test.cedar POLICY_ID_MALFORMED: line 5: `@id("not an id")` is invalid: use 1 to 128 letters, digits, `.`, `_` and `-`
            /policies/test.cedar POLICY_ID_MISSING: line 2: a policy has no `@id`; add one, such as `@id("refunds-need-a-human")`
        "#]],
    );
}

#[test]
fn an_id_is_unique_across_files() {
    let text = "@id(\"same\") permit (principal, action, resource);";
    let policies = ["a/b.cedar", "c.cedar"].map(|file| (file.to_owned(), text.to_owned()));
    let bundle = Bundle {
        policies: policies.into(),
        ..Bundle::default()
    };
    check(
        &bundle,
        expect![[r#"
            /policies/c.cedar POLICY_ID_DUPLICATE: line 1: `@id("same")` is already used in `a/b.cedar`; policy IDs must be unique
        "#]],
    );
}

#[test]
fn all_malformed_annotations_are_reported_together() {
    check_policies(
        r#"
@id("a") @risk("hihg") @quorum("0") @approvers("group:admins") @expires("1 day") @reason("")
permit (principal, action, resource);
@id("b") @qourum("2") @risk @quorum("21") @expires("91d")
permit (principal, action, resource);
@id("c") @quorum("3") @approvers("principal:alice, principal:bob")
permit (principal, action, resource);"#,
        expect![[r#"
            /policies/test.cedar ANNOTATION_MALFORMED: line 2: policy `a`: `@approvers("group:admins")` is malformed; use a list such as `grant:execution.approve, principal:alice`
            /policies/test.cedar ANNOTATION_MALFORMED: line 2: policy `a`: `@expires("1 day")` is malformed; use a duration of up to 90 days, such as `30m`, `24h` or `7d`
            /policies/test.cedar ANNOTATION_MALFORMED: line 2: policy `a`: `@quorum("0")` is malformed; use a number from 1 to 20
            /policies/test.cedar ANNOTATION_MALFORMED: line 2: policy `a`: `@reason("")` is malformed; use a single line of 1 to 300 characters
            /policies/test.cedar ANNOTATION_MALFORMED: line 2: policy `a`: `@risk("hihg")` is malformed; use `low`, `medium`, `high` or `blocked`
            /policies/test.cedar ANNOTATION_MALFORMED: line 4: policy `b`: `@expires("91d")` is malformed; use a duration of up to 90 days, such as `30m`, `24h` or `7d`
            /policies/test.cedar ANNOTATION_MALFORMED: line 4: policy `b`: `@quorum("21")` is malformed; use a number from 1 to 20
            /policies/test.cedar ANNOTATION_MALFORMED: line 4: policy `b`: `@risk("")` is malformed; use `low`, `medium`, `high` or `blocked`
            /policies/test.cedar ANNOTATION_UNKNOWN: line 4: policy `b`: unknown annotation `@qourum`; use `@id`, `@reason`, `@risk`, `@quorum`, `@approvers`, `@deputies`, `@escalate`, `@expires`, `@editAndApprove`, `@confirm` or `@description`
            /policies/test.cedar QUORUM_UNREACHABLE: line 6: policy `c`: a quorum of 3 cannot be reached with 2 listed approvers
        "#]],
    );
}

#[test]
fn well_formed_annotations_are_accepted() {
    check_policies(
        r#"
@id("a") @risk("high") @quorum("2") @approvers("grant:execution.approve, principal:alice@acme")
@expires("30m") @reason("because") @description("more about it")
permit (principal, action, resource);
@id("b") @quorum("2") @approvers("principal:alice, principal:bob") @expires("90d")
permit (principal, action, resource);"#,
        expect![[""]],
    );
}

#[test]
fn reference_to_a_missing_threshold_is_rejected() {
    check_policies(
        r#"@id("a") permit (principal, action, resource)
when { context has amount && context.amount.minor < context.thresholds.limit };"#,
        expect![[r#"
            /policies/test.cedar POLICY_INVALID: line 2: for policy `a`, attribute `thresholds.limit` in context for Action::"runAssisted" not found
            /policies/test.cedar POLICY_INVALID: line 2: for policy `a`, attribute `thresholds.limit` in context for Action::"runAutonomous" not found
        "#]],
    );
}

#[test]
fn the_command_definitions_of_hooks_have_a_size_limit() {
    let hook = serde_json::json!({ "commands": "#".repeat(64 * 1024 + 1) });
    let bundle = Bundle {
        hook: serde_json::from_value(hook).unwrap(),
        ..Bundle::default()
    };
    check(
        &bundle,
        expect![[r#"
            /hook/commands BUNDLE_TOO_LARGE: the hook's command definitions have 65537 bytes; the limit is 65536
        "#]],
    );
}

#[test]
fn threshold_needs_an_identifier_name_and_an_exact_value() {
    let thresholds = [
        ("ok_1", 5),
        ("is", 5),
        ("1st", 5),
        ("a b", 5),
        ("vast", 1 << 54),
    ];
    let bundle = Bundle {
        thresholds: thresholds
            .map(|(name, value)| (name.to_owned(), value))
            .into(),
        ..Bundle::default()
    };
    check(
        &bundle,
        expect![[r#"
            /thresholds/1st THRESHOLD_NAME: invalid threshold name `1st`: use 1 to 64 letters, digits and `_`; it must not start with a digit or be a Cedar keyword
            /thresholds/a b THRESHOLD_NAME: invalid threshold name `a b`: use 1 to 64 letters, digits and `_`; it must not start with a digit or be a Cedar keyword
            /thresholds/is THRESHOLD_NAME: invalid threshold name `is`: use 1 to 64 letters, digits and `_`; it must not start with a digit or be a Cedar keyword
            /thresholds/vast THRESHOLD_RANGE: 18014398509481984 is out of range: the limit is ±2^53
        "#]],
    );
}

#[test]
fn policy_with_an_unknown_name_is_rejected() {
    check_policies(
        r#"
@id("effect") permit (principal, action, resource) when { resource.effect == Effect::"extern" };
@id("action") permit (principal, action == Action::"run_autonomous", resource);
@id("fact") permit (principal, action, resource) when { context.amuont == 5 };
@id("optional") permit (principal, action, resource) when { context.amount.minor < 5 };
@id("type") permit (principal is Robot, action, resource);
@id("never") forbid (principal, action, resource) when { principal is User && principal is Agent };"#,
        expect![[r#"
            /policies/test.cedar POLICY_INVALID: line 2: for policy `effect`: entity `Effect::"extern"` is of an enumerated entity type, but `"extern"` is not declared as a valid eid; valid entity eids: "read", "write", "external", "money", "irreversible"
            /policies/test.cedar POLICY_INVALID: line 3: for policy `action`, unrecognized action `Action::"run_autonomous"`
            /policies/test.cedar POLICY_INVALID: line 4: for policy `fact`, attribute `amuont` in context for Action::"runAssisted" not found
            /policies/test.cedar POLICY_INVALID: line 4: for policy `fact`, attribute `amuont` in context for Action::"runAutonomous" not found
            /policies/test.cedar POLICY_INVALID: line 5: for policy `optional`, unable to guarantee safety of access to optional attribute `amount` in context for Action::"runAssisted"; try testing for the attribute's presence with `context has amount && ..`
            /policies/test.cedar POLICY_INVALID: line 5: for policy `optional`, unable to guarantee safety of access to optional attribute `amount` in context for Action::"runAutonomous"; try testing for the attribute's presence with `context has amount && ..`
            /policies/test.cedar POLICY_INVALID: line 6: for policy `type`, unrecognized entity type `Robot`
            /policies/test.cedar POLICY_MISLEADING: line 7: for policy `never`, policy is impossible: the policy expression evaluates to false for all valid requests
        "#]],
    );
}

#[test]
fn confusable_letters_are_rejected() {
    check_policies(
        "@id(\"a\") permit (principal, action, resource) when { resource.skill == \"p\u{430}ypal\" };",
        expect![[r#"
            /policies/test.cedar POLICY_MISLEADING: line 1: for policy `a`, string `"pаypal"` contains mixed scripts
        "#]],
    );
}

#[test]
fn template_is_rejected() {
    check_policies(
        r#"@id("a") permit (principal == ?principal, action, resource);"#,
        expect![[r#"
            /policies/test.cedar POLICY_TEMPLATE: `a` has a slot such as `?principal`, which is never filled; write a policy without slots
        "#]],
    );
}

#[test]
fn custom_schema_may_extend_the_default_one() {
    let bundle = Bundle {
        schema: format!("{}\nentity Team;\n", defaults::SCHEMA),
        ..defaults::default_bundle()
    };
    check(&bundle, expect![[""]]);
}

#[test]
fn custom_schema_must_accept_the_engines_requests() {
    check_schema(
        &defaults::SCHEMA.replace("amount?: Amount", "amount: Amount"),
        expect![[r#"
            /schema SCHEMA_UNSUITABLE: the Cedar schema is incompatible with this version's authorization requests: cannot build the policy request: context `{flow: {movesMoney: false, readsPersonalData: false, readsSecrets: false, sendsOutside: false, sensitiveDataLeaves: false}, inputSignals: [], intentSignals: [], mode: Mode::"autonomous", thresholds: {}, .. }` is not valid for `Action::"runAutonomous"`; start from the default schema and only add to it
        "#]],
    );
    check_schema(
        "entity User;",
        expect![[r#"
            /schema SCHEMA_UNSUITABLE: the Cedar schema is incompatible with this version's authorization requests: cannot build the policy request: entity does not conform to the schema: entity `Skill::"probe"` has type `Skill` which is not declared in the schema; start from the default schema and only add to it
        "#]],
    );
    check_schema(
        "entity User = {",
        expect![[r#"
            /schema SCHEMA_INVALID: invalid schema: line 1: error parsing schema: unexpected token `Thresholds`
        "#]],
    );
}

#[test]
fn schema_errors_are_deterministic() {
    let undeclared = "entity A in [B, C, D] = { x: E, y: F, z: G };";
    check_schema(
        undeclared,
        expect![[r#"
            /schema SCHEMA_INVALID: invalid schema: failed to resolve types: B, C, D
        "#]],
    );
    check_schema(
        &format!("{}{undeclared}\nentity User;", defaults::SCHEMA),
        expect![[r#"
            /schema SCHEMA_INVALID: invalid schema: line 6: error parsing schema: `User` is declared twice
        "#]],
    );
    let missing = defaults::SCHEMA.replace("channel?: String,", "a: String, b: String, c: Long,");
    check_schema(
        &missing.replace("publisher: String,", "maker: String, country: String,"),
        expect![[r#"
            /schema SCHEMA_UNSUITABLE: the Cedar schema is incompatible with this version's authorization requests: cannot build the policy request: entity does not conform to the schema: expected entity `SkillAction::"probe/probe"` to have attribute `country`, but it does not; start from the default schema and only add to it
        "#]],
    );
}

#[test]
fn trust_document_must_be_unambiguous() {
    let spki = "MCowBQYDK2VwAyEA11qYAYKxCrfVS/7TyWQHOg7hcvPapiMlrwIaaPcHURo=";
    let raw = "11qYAYKxCrfVS/7TyWQHOg7hcvPapiMlrwIaaPcHURo=";
    let publisher = |id: &str, keys: &[&str]| {
        let keys: Vec<_> = keys.iter().map(|key| json!({ "publicKey": key })).collect();
        json!({ "id": id, "provenances": ["internal"], "keys": keys })
    };
    let trust = |publishers: Value| with_trust(json!({ "publishers": publishers }));
    check(&trust(json!([publisher("acme", &[spki])])), expect![[""]]);
    check(
        &trust(json!([
            publisher("acme", &[spki, "AAAA"]),
            publisher("other", &[raw]),
            publisher("acme", &[]),
            publisher(" ", &[]),
        ])),
        expect![[r#"
            /trust/publishers/0/keys/1/publicKey KEY_MALFORMED: invalid public key: expected an Ed25519 or RSA key as SPKI in PEM or base64, or the 32 raw bytes of an Ed25519 key in base64
            /trust/publishers/1/keys/0/publicKey KEY_DUPLICATE: this key is also listed at /trust/publishers/0/keys/0/publicKey; list each key once, under one publisher
            /trust/publishers/2/id PUBLISHER_DUPLICATE: publisher `acme` is listed twice; put its keys in one entry
            /trust/publishers/3/id PUBLISHER_MALFORMED: a publisher needs an ID without leading or trailing whitespace
        "#]],
    );
}

#[test]
fn key_attributes_in_a_trust_document_must_be_consistent() {
    let spki = "MCowBQYDK2VwAyEA11qYAYKxCrfVS/7TyWQHOg7hcvPapiMlrwIaaPcHURo=";
    let trust = json!({ "publishers": [{
        "id": "acme",
        "provenances": [],
        "provenancePrefixes": ["", "ci:acme/"],
        "keys": [{
            "publicKey": spki,
            "keyId": "",
            "notBefore": "2031-01-01T00:00:00Z",
            "notAfter": "2030-01-01T00:00:00Z",
        }],
    }] });
    check(
        &with_trust(trust),
        expect![[r#"
            /trust/publishers/0/keys/0/keyId KEY_ID_MALFORMED: a key name must be 1 to 200 characters; omit it if the key has no name
            /trust/publishers/0/keys/0/notAfter KEY_NEVER_TRUSTED: the key's validity period ends before it starts, so the key is never trusted
            /trust/publishers/0/provenancePrefixes/0 PROVENANCE_PREFIX_EMPTY: an empty prefix accepts every provenance; specify the source that the publisher builds from
        "#]],
    );
}

#[test]
fn errors_in_all_parts_of_a_bundle_are_reported_together() {
    let mut bundle = bundle("permit (principal, action, resource) when { context.nothing };");
    bundle
        .policies
        .insert("broken.cedar".to_owned(), "permit".to_owned());
    bundle.thresholds = BTreeMap::from([("in".to_owned(), 1)]);
    bundle.trust = serde_json::from_value(json!({ "publishers": [
        { "id": "acme", "provenances": [], "keys": [{ "publicKey": "no" }] },
    ]}))
    .unwrap();
    check(
        &bundle,
        expect![[r#"
            /policies/broken.cedar POLICY_SYNTAX: line 1: unexpected end of input
            /policies/test.cedar POLICY_ID_MISSING: line 1: a policy has no `@id`; add one, such as `@id("refunds-need-a-human")`
            /policies/test.cedar POLICY_INVALID: line 1: for policy `test.cedar#policy0`, attribute `nothing` in context for Action::"runAssisted" not found
            /policies/test.cedar POLICY_INVALID: line 1: for policy `test.cedar#policy0`, attribute `nothing` in context for Action::"runAutonomous" not found
            /thresholds/in THRESHOLD_NAME: invalid threshold name `in`: use 1 to 64 letters, digits and `_`; it must not start with a digit or be a Cedar keyword
            /trust/publishers/0/keys/0/publicKey KEY_MALFORMED: invalid public key: expected an Ed25519 or RSA key as SPKI in PEM or base64, or the 32 raw bytes of an Ed25519 key in base64
        "#]],
    );
}

#[test]
fn bundle_too_large_to_review_is_rejected() {
    let bundle = bundle(&format!("// {}", "x".repeat(1024 * 1024)));
    check(
        &bundle,
        expect![[r#"
            /policies POLICIES_TOO_LARGE: the policies total 1048579 bytes; the limit is 1048576
        "#]],
    );
}

/// Cedar is recursive. Without our own limit, each of these policies would crash the process.
#[test]
fn deeply_nested_policy_is_rejected_before_cedar_parses_it() {
    let permit = |condition: &str| {
        format!("@id(\"deep\") permit (principal, action, resource) when {{ {condition} }};")
    };
    let within = |opening: &str, closing: &str| {
        permit(&(opening.repeat(5_000) + "true" + &closing.repeat(5_000)))
    };
    for deep in [
        within("(", ")"),
        within("[", "]"),
        within("{a: ", "}"),
        within("if true then ", " else false"),
    ] {
        check(
            &bundle(&deep),
            expect![[r#"
                /policies/test.cedar POLICY_SYNTAX: a statement nests more than 64 brackets or `if`s; split it
            "#]],
        );
    }
    for long in [".a", " + 1", " * 1", "[\"a\"]"] {
        let condition = format!("context{}", long.repeat(30_000));
        check(
            &bundle(&permit(&condition)),
            expect![[r#"
        /policies/test.cedar POLICY_SYNTAX: a statement has more than 1500 operators and brackets; split it
    "#]],
        );
    }
    // Brackets in a string or a comment do not count as nesting.
    let text = format!("\"\\\"{}\" == \"\"", "(".repeat(5_000));
    let commented = format!("// {}\n{}", "(".repeat(5_000), permit(&text));
    let findings = Engine::load(&bundle(&commented)).err().unwrap_or_default();
    assert!(!findings.iter().any(|it| it.message.contains("split it")));
}

#[test]
fn deeply_nested_schema_is_rejected_before_cedar_parses_it() {
    let schema = |text: String| Bundle {
        schema: text,
        ..bundle("")
    };
    let nested = "Set<".repeat(5_000) + "Long" + &">".repeat(5_000);
    check(
        &schema(format!("type Deep = {nested};")),
        expect![[r#"
            /schema SCHEMA_INVALID: invalid schema: a statement nests more than 64 brackets or `if`s; split it
        "#]],
    );
    let chain = (0..5_000).map(|n| format!("entity A{n} in [A{}];\n", n + 1));
    check(
        &schema(chain.collect::<String>() + "entity A5000;"),
        expect![[r#"
            /schema SCHEMA_INVALID: invalid schema: there are more than 500 declarations
        "#]],
    );
}

/// Cedar would expand these bundles to gigabytes, so none of them is passed to it.
#[test]
fn submitted_bundles_are_checked_against_size_limits() {
    let bounded = |bundle: &Bundle, expected: Expect| {
        let lines: Vec<_> = bounds::findings(bundle).iter().map(line).collect();
        expected.assert_eq(&lines.join("\n"));
    };
    bounded(&defaults::default_bundle(), expect![[""]]);
    let schema = |schema: String| Bundle {
        schema,
        ..defaults::default_bundle()
    };
    let names = |kind: &str, count: usize| {
        let names: Vec<_> = (0..count).map(|n| format!("{kind}{n}")).collect();
        names.join(", ")
    };
    let (people, things) = (names("P", 400), names("T", 400));
    let in_all = format!(
        "namespace N {{ entity {} in [{}]; }}",
        names("E", 3_000),
        names("E", 3_000)
    );
    bounded(
        &schema(in_all),
        expect![
            "/schema BUNDLE_TOO_LARGE: there are more than 2000 comma-separated names and fields"
        ],
    );
    let pairs = format!(
        "entity {people};\nentity {things};\n\
         action act appliesTo {{ principal: [{people}], resource: [{things}] }};"
    );
    bounded(
        &schema(pairs),
        expect![
            "/policies BUNDLE_TOO_LARGE: there are more than 1000000 operators, counted once for each pair of types that the schema's actions apply to"
        ],
    );
    let approvers = vec!["principal:somebody"; 1_000].join(", ");
    let crowd =
        format!("@id(\"a\") @approvers(\"{approvers}\") permit (principal, action, resource);");
    bounded(
        &bundle(&crowd),
        expect![
            "/policies/test.cedar BUNDLE_TOO_LARGE: there are more than 8192 bytes in one string literal"
        ],
    );
    let many = "@id(\"a\") permit (principal, action, resource);\n".repeat(1_001);
    bounded(
        &bundle(&many),
        expect![["/policies BUNDLE_TOO_LARGE: there are more than 1000 policies"]],
    );
}

#[test]
fn only_applicable_policies_are_considered() {
    let engine = engine(&bundle(
        r#"
@id("general") permit (principal, action, resource is SkillAction);
@id("skill") permit (principal, action, resource in Skill::"mail");
@id("action") forbid (principal, action == Action::"runAutonomous", resource == SkillAction::"mail/send");
@id("other") permit (principal, action in [Action::"run"], resource == SkillAction::"notes/add");"#,
    ));
    let considered = |skill: &str, action: &str| -> Vec<&str> {
        Vec::from_iter(
            engine.applicable_policies(&skill.parse().unwrap(), &action.parse().unwrap()),
        )
    };
    assert_eq!(considered("mail", "send"), ["action", "general", "skill"]);
    assert_eq!(considered("mail", "fetch"), ["general", "skill"]);
    assert_eq!(considered("notes", "add"), ["general", "other"]);
    assert_eq!(considered("vault", "read"), ["general"]);
}
