//! Rules from the console and rollbacks, in a workspace that may also have a project file.

use contracts::{
    bundle::Bundle,
    operations::{policy::MESSAGE_CHARS_MAX, policy_prepare::KeptPart},
    rule::Rule,
};
use project::{changes::history_message, export::Export, workspace::Workspace};
use rules::{
    ownership::{CONSOLE_FILE, ConsoleRules, PROJECT_FILE},
    prepare::{Candidate, Current},
};
use serde_json::{Value, json};

use crate::kit::{Files, workspace};

fn current(workspace: &Workspace) -> Current<'_> {
    Current {
        bundle: &workspace.bundle,
        actions: &workspace.actions,
        principals: workspace.principals.as_deref().unwrap(),
    }
}

fn prepare(workspace: &Workspace, rules: Value) -> Result<Candidate, String> {
    let rules: Vec<Rule> = serde_json::from_value(rules).unwrap();
    let prepared = current(workspace).with_rules(&rules);
    prepared.map_err(|problems| problems[0].message.clone())
}

fn having(bundle: Bundle) -> Workspace {
    Workspace {
        bundle,
        ..workspace()
    }
}

fn with_rules(rules: Value) -> Workspace {
    having(prepare(&workspace(), rules).unwrap().bundle)
}

fn applied(text: &str, workspace: &Workspace) -> Workspace {
    having(Files::new().plan(text, workspace).unwrap().bundle)
}

fn export(workspace: &Workspace) -> Export {
    Export::of(workspace, &[], &[], Vec::new(), Files::new().0.path()).unwrap()
}

fn refunds() -> Value {
    json!([
        { "allow": "bank/pay", "amount": "up to 50 EUR", "limit": "500 EUR per day", "when": { "mode": "add" } },
        { "ask": "bank/pay", "approvers": "approver", "reason": "Large payment" },
    ])
}

#[test]
fn exported_rules_compile_to_the_same_policies_and_keep_their_totals() {
    let written = with_rules(refunds());
    let exported = export(&written);
    assert_eq!(json!(exported.file.rules), refunds());
    assert_eq!(exported.cedar, Bundle::default());

    let text = json!({ "rules": exported.file.rules }).to_string();
    let plan = Files::new().plan(text, &written).unwrap();
    assert!(!plan.needs_confirmation(), "{:?}", plan.changes);
    let (_, policies) = written.bundle.policies[CONSOLE_FILE]
        .split_once('\n')
        .unwrap();
    assert!(plan.bundle.policies[PROJECT_FILE].contains(policies.trim()));
    assert_eq!(plan.bundle.limits, written.bundle.limits);
    assert!(!plan.bundle.policies.contains_key(CONSOLE_FILE));
    assert_eq!(plan.bundle.console, None);
}

#[test]
fn rules_and_project_files_keep_the_settings_of_hooks() {
    let mut bundle = workspace().bundle;
    bundle.hook = serde_json::from_value(json!({ "offlineInspection": true })).unwrap();
    let expected = bundle.hook.clone();
    let edited = having(prepare(&having(bundle), refunds()).unwrap().bundle);
    let first = applied("rules:\n  - ask: bank/pay\n", &edited);
    let second = applied("rules:\n  - deny: bank/pay\n", &first);
    assert_eq!(second.bundle.hook, expected);
}

#[test]
fn removing_all_rules_restores_the_bundle() {
    let emptied = prepare(&with_rules(refunds()), json!([])).unwrap();
    assert_eq!(emptied.bundle, workspace().bundle);
}

#[test]
fn a_project_without_rules_and_the_console_keep_each_others_parts() {
    let budget = "budgets: { mails: { tools: mail, limit: 5 per day } }";
    let both = applied(budget, &with_rules(refunds()));
    assert!(ConsoleRules::of(&both.bundle).describes(&both.bundle));
    let emptied = prepare(&both, json!([])).unwrap();
    assert_eq!(emptied.bundle, applied(budget, &workspace()).bundle);
}

#[test]
fn a_project_with_rules_replaces_those_of_the_console_after_a_confirmation() {
    let written = with_rules(json!([{ "ask": "mail" }]));
    let plan = Files::new().plan("rules: [deny: mail]", &written).unwrap();
    assert!(plan.needs_confirmation());
    assert_eq!(
        history_message("controlplane.yaml", &plan.changes),
        "Apply controlplane.yaml: remove rule from the console (ask mail); add rule 1 (deny mail)"
    );
    assert_eq!(
        prepare(&having(plan.bundle), json!([])).unwrap_err(),
        "`controlplane.yaml` manages the rules: edit that file"
    );
}

#[test]
fn the_message_of_a_large_edit_is_valid() {
    let rules =
        (0..30).map(|it| json!({ "deny": "files/write", "when": { "to": format!("a\n{it}") } }));
    let text = json!({ "rules": rules.collect::<Vec<_>>() }).to_string();
    let plan = Files::new().plan(text, &workspace()).unwrap();
    let message = history_message("controlplane.yaml", &plan.changes);
    assert!(message.chars().count() <= MESSAGE_CHARS_MAX && !message.contains('\n'));
}

#[test]
fn paths_from_the_console_are_never_expanded() {
    for path in ["${HOME}", "/data/${file:secret}", "~/data", "./data"] {
        let rules = json!([{ "deny": "files/write", "when": { "path": { "under": path } } }]);
        let error = prepare(&workspace(), rules).unwrap_err();
        assert!(
            error.contains(&format!("`{path}` is not an absolute path")),
            "{error}"
        );
    }
}

#[test]
fn a_lowered_risk_and_a_shadowed_rule_are_reported() {
    let rules = json!([{ "allow": "files/remove" }, { "deny": "files/remove" }]);
    let candidate = prepare(&workspace(), rules).unwrap();
    assert_eq!(candidate.lowered_risks, ["files/remove"]);
    assert_eq!(candidate.newly_automatic, ["files/remove"]);
    assert_eq!(candidate.warnings[0].at, "/rules/1");
    let renumbered = json!([{ "deny": "mail" }, { "allow": "files/remove" }]);
    let again = prepare(&having(candidate.bundle), renumbered).unwrap();
    assert!(again.lowered_risks.is_empty());
}

#[test]
fn edited_cedar_is_exported_as_it_is_and_not_discarded_silently() {
    let mut edited = with_rules(json!([{ "deny": "mail" }]));
    let text = edited.bundle.policies.get_mut(CONSOLE_FILE).unwrap();
    *text = text.replace("\"mail\"", "\"bank\"");
    let exported = export(&edited);
    assert!(exported.file.rules.is_empty());
    assert!(exported.cedar.policies[CONSOLE_FILE].contains("\"bank\""));
    let warnings = prepare(&edited, json!([])).unwrap().warnings;
    assert!(warnings[0].message.contains("discards those edits"));
}

#[test]
fn a_rollback_keeps_the_trust_and_what_the_project_manages() {
    let earlier = with_rules(refunds());
    let mut active = applied("rules: [deny: mail]", &earlier);
    active.bundle.trust.publishers.clear();
    let expected = active.bundle.clone();
    active
        .bundle
        .thresholds
        .insert("large_amount_minor".to_owned(), 1);
    let restored = current(&active).restoring(&earlier.bundle).unwrap();
    assert_eq!(restored.bundle, expected);
    assert_eq!(restored.kept, [KeptPart::Project, KeptPart::Trust]);

    // Without a project, the earlier rules return.
    let expected = earlier.bundle.clone();
    let restored = current(&workspace()).restoring(&expected).unwrap();
    assert_eq!((restored.bundle, restored.kept), (expected, Vec::new()));
}

#[test]
fn an_export_names_the_applied_entries_that_a_control_plane_does_not_store() {
    let text = "schedules: { tick: { cron: '0 * * * *', call: files/read } }
notifications: { desk: { kind: webhook, url: 'https://desk.example/notices', secretFile: desk.secret } }";
    let mut written = applied(text, &workspace());
    let schedule = json!({
        "scheduleId": "tick", "cron": "0 * * * *", "timeZone": "UTC", "owner": "scheduler", "text": "Run",
        "mode": "autonomous", "start": "auto", "createdAt": "2026-03-02T14:00:00.000Z", "overlap": "skip",
        "catchUpMs": 0, "next": [],
    });
    written.schedules = Some(vec![serde_json::from_value(schedule).unwrap()]);
    let exported = export(&written);
    let notes = exported.notes.join("\n");
    assert!(exported.is_incomplete);
    assert!(
        notes.contains("the schedule `tick` is omitted: copy"),
        "{notes}"
    );
    assert!(
        notes.contains("the notification `desk` is incomplete: copy"),
        "{notes}"
    );
}

#[test]
fn an_export_names_the_installed_tools_that_it_omits() {
    let mut workspace = workspace();
    let skill =
        json!({ "skillKey": "files", "version": "1.0.0", "status": "installed", "verified": true });
    workspace.skills = vec![serde_json::from_value(skill).unwrap()];
    let notes = export(&workspace).notes.join("\n");
    assert!(
        notes.contains("`files` is omitted: add its entry"),
        "{notes}"
    );
}

#[test]
fn the_export_of_a_project_names_the_users_that_were_added_beside_it() {
    let files = Files::new();
    let project = project::loaded::Project::load(&files.write("controlplane.yaml", "")).unwrap();
    let mut workspace = workspace();
    let principals = workspace.principals.as_mut().unwrap();
    principals[0].source = contracts::principal::PrincipalSource::Api;
    principals[0].id = "carol".parse().unwrap();
    let export = Export::of_project(&project, &workspace, Vec::new(), &project.root).unwrap();
    assert_eq!(
        export.notes,
        ["`carol` is omitted: manage it with `controlplane user`"]
    );
}
