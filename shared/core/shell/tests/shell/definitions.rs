//! The built-in definitions, and those that users add.

use shell::{effect::Effect, knowledge::Knowledge};

use crate::classify;

#[test]
fn every_built_in_example_has_the_effect_of_its_rule() {
    let errors = Knowledge::load(None).unwrap().check();
    let errors: Vec<_> = errors.iter().map(ToString::to_string).collect();
    assert!(errors.is_empty(), "{errors:#?}");
}

#[test]
fn the_documented_extension_applies() {
    let page = include_str!("../../data/README.md");
    let example = page.split("```").nth(1).unwrap().strip_prefix("yaml");
    let knowledge = Knowledge::load(example).unwrap();
    for (script, expected) in [
        ("acme lint && ./scripts/generate.sh", Effect::Build),
        ("timeout 5 acme ship", Effect::Deploy),
        ("acme sync", Effect::Unknown),
        ("cat config/vault/db.txt", Effect::Credentials),
        ("cat .env", Effect::Credentials),
    ] {
        assert_eq!(classify(&knowledge, script).effect(), expected, "{script}");
    }
}

#[test]
fn an_extension_cannot_lower_a_severe_effect() {
    let text =
        "rules: [{ effect: history, commands: [git push], examples: [git push origin fix] }]";
    let knowledge = Knowledge::load(Some(text)).unwrap();
    assert_eq!(classify(&knowledge, "git push").effect(), Effect::History);
    assert_eq!(
        classify(&knowledge, "git push -f").effect(),
        Effect::Destroy
    );
}

#[test]
fn an_invalid_extension_is_rejected_with_its_cause() {
    for (text, expected) in [
        ("rule: []", "unknown field `rule`"),
        (
            "rules: [{ effect: safe, commands: [a] }]",
            "unknown variant `safe`",
        ),
        (
            "rules: [{ effect: build, commands: [acme] }]",
            "`acme` has no example",
        ),
        (
            "rules: [{ effect: build, commands: [''], examples: [a] }]",
            "empty command",
        ),
        (
            "rules: [{ effect: build, commands: [acme test], examples: [acme tset] }]",
            "`acme tset` has an unknown effect",
        ),
        (
            "rules: [{ effect: build, commands: [npm publish], examples: [npm publish] }]",
            "releases software",
        ),
        (
            "texts: { task: [{ effect: build, pattern: '(' }] }",
            "invalid regular expression",
        ),
    ] {
        let error = Knowledge::load(Some(text)).unwrap_err().to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
    assert!(Knowledge::load(Some("# Nothing yet.\n")).is_ok());
}
