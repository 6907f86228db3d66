//! Rules that apply to the hook of coding agents.

use project::workspace::Workspace;

use crate::kit::{Files, workspace};

const ROUTINE: &str = "{ allow: coding/*, when: { effect: [inspect, build, change, history] } }";
const WRITES: &str = "{ ask: '*', only: writes }";

/// Returns the warnings about coding agents, once a rule has made their skill known.
fn warnings(rules: &[&str]) -> Vec<String> {
    let text = format!("rules: [{}]", rules.join(", "));
    let mut all = Files::new().plan(text, &workspace()).unwrap().warnings;
    all.retain(|it| it.contains("a coding agent's"));
    all
}

#[test]
fn a_clone_can_name_the_hook_before_it_is_installed() {
    let empty = Workspace {
        actions: Vec::new(),
        ..workspace()
    };
    let rules = "rules: [{ deny: coding/shell, when: { command: { startsWith: terraform } } }, \
        { allow: coding/read, when: { paths: { under: /usr/share } } }]";
    let plan = Files::new().plan(rules, &empty).unwrap();
    let denial = plan.rows.iter().find(|it| it.by == "rule 1").unwrap();
    assert_eq!(
        (denial.tool.as_str(), denial.result.as_str()),
        ("coding/shell", "denied")
    );
    assert_eq!(rules::outdated::of_installed(&plan.bundle, &[]), []);

    let error = Files::new()
        .plan("rules: [{ deny: coding/shel }]", &empty)
        .unwrap_err();
    assert!(error.contains("`coding` has no tool `shel`"), "{error}");
}

#[test]
fn the_hook_does_not_make_a_rule_on_a_folder_invalid() {
    let empty = Workspace {
        actions: Vec::new(),
        ..workspace()
    };
    let rules =
        "rules: [{ deny: '*', when: { path: { under: ./payroll } } }, { ask: coding/fetch }]";
    let plan = Files::new().plan(rules, &empty).unwrap();
    let warnings = plan.warnings.concat();
    assert!(
        warnings.contains("arguments of the same kind"),
        "{warnings}"
    );
}

#[test]
fn a_rule_for_all_tools_states_its_effect_on_the_shell() {
    let last = "{ deny: coding/fetch }";
    let [stops] = &warnings(&[WRITES, last])[..] else {
        panic!("one warning is expected")
    };
    assert!(
        stops.contains("rule 1: it also stops") && stops.contains(ROUTINE),
        "{stops}"
    );
    assert_eq!(warnings(&[ROUTINE, WRITES]), [""; 0]);
    assert_eq!(warnings(&[WRITES]), [""; 0]);

    let folder = "{ deny: '*', when: { path: { under: ./payroll } } }";
    let found = warnings(&[last, folder]).concat();
    assert!(found.contains("rule 2: it does not keep"), "{found}");
}
