//! What an import proposes for a tool, and what a repeated import keeps.

use std::collections::BTreeMap;

use bridge::{
    file::Tools,
    proposal::{
        DiscoveredActions, PreviousImport, SkillIdentity, classify, complete_function,
        complete_functions, propose_targets, protect, revise,
    },
};
use contracts::{
    canonical::Digest,
    manifest::{ActionDefinition, DeclaredRisk, Effect},
};
use serde_json::{Value, json};

pub fn strings(names: &str) -> Value {
    let fields = names
        .split_whitespace()
        .map(|it| (it, json!({ "type": "string" })));
    json!({ "type": "object", "properties": fields.collect::<Value>() })
}

/// A server with one tool, which has no hints.
fn server(name: &str, description: &str, input: &Value) -> DiscoveredActions {
    let action = json!({
        "description": description, "input": input, "output": {}, "effect": "external", "risk": "medium", "mcp": { "tool": {} },
    });
    let mut action = serde_json::from_value(action).unwrap();
    classify(name, &mut action, false);
    protect(name, &mut action);
    let tools = json!({ "server": { "process": { "command": ["server"] } }, "actions": { name: { "tool": name } } });
    DiscoveredActions {
        description: None,
        actions: [(name.parse().unwrap(), action)].into(),
        tools: Tools::Mcp(serde_json::from_value(tools).unwrap()),
        skipped: Vec::new(),
    }
}

pub fn import(name: &str, description: &str, input: &Value) -> ActionDefinition {
    let mut found = server(name, description, input);
    found.assume_effects(&BTreeMap::new());
    found.actions.pop_first().unwrap().1
}

pub fn marks(action: &ActionDefinition) -> String {
    let Some(targets) = &action.targets else {
        return "omitted".to_owned();
    };
    let marks: Vec<_> = targets
        .iter()
        .map(|(at, kind)| format!("{}={kind}", &at[1..]))
        .collect();
    marks.join(" ")
}

#[test]
fn a_write_has_all_targets_marked_and_a_read_only_those_that_carry_data_out() {
    for (name, inputs, expected) in [
        (
            "send_mail",
            "to bcc body title",
            "bcc=recipient body=links to=recipient",
        ),
        ("write_file", "path content", "path=path"),
        (
            "move_file",
            "source destination",
            "destination=path source=path",
        ),
        (
            "set_password",
            "user_id new_password",
            "new_password=id:secret user_id=recipient",
        ),
        ("run", "cwd command", "command=id cwd=path"),
        ("pay", "iban date idempotency_key", "iban=account"),
        ("teilen", "path empfaenger", "empfaenger=id path=path"),
        ("teilen", "empfaenger", "omitted"),
        ("set_title", "title", ""),
        ("add_to_cart", "product_id", ""),
        ("create_draft", "to", "to=recipient"),
        ("read_file", "path", "omitted"),
        ("fetch", "url headers cursor", "headers=id url=url"),
    ] {
        assert_eq!(
            marks(&import(name, "", &strings(inputs))),
            expected,
            "{name}"
        );
    }
    assert_eq!(
        marks(&import("act", "", &json!({ "type": "object" }))),
        "omitted"
    );
}

#[test]
fn targets_are_found_by_type_format_and_description_at_any_depth() {
    let input = json!({
        "$defs": { "Person": { "properties": { "at": { "type": "string", "format": "email" } } } },
        "properties": {
            "people": { "anyOf": [{ "type": "array", "items": { "$ref": "#/$defs/Person" } }, { "type": "null" }] },
            "extra": { "type": "object" }, "guests": { "type": "integer" }, "issue_num": { "type": "integer" },
            "channel": { "enum": ["sms", "mail"] }, "role": { "enum": ["viewer", "admin"] },
            "where": { "type": "string", "description": "The URL of the call" },
        },
    });
    assert_eq!(
        marks(&import("invite", "", &input)),
        "extra=id issue_num=id people/*/at=recipient role=id where=url"
    );
    let fields = (0..20).map(|it| (format!("f{it}"), json!({ "$ref": "#" })));
    let recursive = json!({ "properties": fields.collect::<Value>() });
    assert_eq!(import("save", "", &recursive).targets.unwrap().len(), 20);
}

#[test]
fn verbs_determine_labels_and_assumed_reads() {
    for (name, description, inputs, expected) in [
        (
            "git_status",
            "Shows the status",
            "repo_path",
            "assumed-read",
        ),
        ("get_pull_request", "", "repo", "assumed-read"),
        ("list_orders", "", "", "assumed-read"),
        ("fetch", "", "url", "assumed-read open-world"),
        ("fetch", "", "url method", ""),
        ("fetch", "Fetches a page and saves it", "url", ""),
        ("download", "", "url", ""),
        ("get_or_create_user", "", "name", ""),
        ("read_query", "", "query", ""),
        ("search_replace", "", "path", ""),
        ("shuffle_list", "", "id", ""),
        ("check_in", "", "id", ""),
        ("return_item", "Return an item", "id", ""),
        ("get_password", "", "", ""),
        ("cancel_order", "", "id", "deletes"),
        ("remove_from_cart", "", "id", ""),
        ("place_order", "", "id", "purchase"),
        ("cart_checkout", "", "", "purchase"),
        ("git_checkout", "", "branch", ""),
        ("update_order", "", "id", ""),
    ] {
        let action = import(name, description, &strings(inputs));
        assert_eq!(
            action.effect == Effect::Read,
            expected.contains("read"),
            "{name}"
        );
        assert_eq!(Vec::from_iter(action.labels).join(" "), expected, "{name}");
    }
    for name in [
        "send_draft",
        "create_draft_pull_request",
        "add_to_cart_and_buy",
    ] {
        assert_eq!(
            import(name, "", &strings("id")).risk,
            DeclaredRisk::Medium,
            "{name}"
        );
    }
}

/// Imports a server, replaces fields of its action, and imports it again with other inputs.
fn reimport(first: &DiscoveredActions, edits: &Value, inputs: &str) -> ActionDefinition {
    let name = first.actions.keys().next().unwrap().as_str();
    let names = SkillIdentity::development(&"office".parse().unwrap(), Digest::of(b""));
    let files = revise(
        &first.proposal(&names).unwrap(),
        &PreviousImport::default(),
        true,
    )
    .unwrap();
    let mut manifest = json!(files.manifests[0]);
    for (field, value) in edits.as_object().unwrap() {
        manifest["metadata"]["actions"][name][field] = value.clone();
    }
    let previous = PreviousImport {
        manifests: [(1, serde_json::from_value(manifest).unwrap())].into(),
        bridge: Some(files.bridge),
        proposed: Some(files.proposed),
    };
    let mut found = server(name, "", &strings(inputs));
    found.assume_effects(&previous.proposed_actions());
    let files = revise(&found.proposal(&names).unwrap(), &previous, true).unwrap();
    files.manifests[0]
        .skill_metadata()
        .unwrap()
        .actions
        .pop_first()
        .unwrap()
        .1
}

#[test]
fn a_repeated_import_keeps_edits_and_lowers_nothing() {
    let mut first = server("get_file", "", &strings("path"));
    assert_eq!(
        reimport(&first, &json!({}), "path").effect,
        Effect::External
    );
    let lowered = reimport(&first, &json!({ "effect": "read" }), "path");
    assert!(lowered.labels.is_empty() && lowered.targets.is_none());
    first.assume_effects(&BTreeMap::new());
    let confirmed = reimport(&first, &json!({ "labels": [] }), "path");
    assert!(confirmed.effect == Effect::Read && confirmed.labels.is_empty());
    assert_eq!(
        marks(&reimport(&first, &json!({ "effect": "write" }), "path")),
        "path=path"
    );

    let first = server("send", "", &strings("to body"));
    let edits = json!({ "targets": { "/to": "id" } });
    assert_eq!(
        marks(&reimport(&first, &edits, "to body bcc")),
        "bcc=recipient to=id"
    );
}

#[test]
fn a_function_keeps_what_its_author_declared() {
    let plain = json!({ "input": strings("id"), "output": {}, "effect": "write", "risk": "low" });
    let mut marked = plain.clone();
    marked["targets"] = json!({});
    let mut metadata = json!({ "actions": { "remove": plain, "update": marked } });
    complete_functions(&mut metadata);
    assert_eq!(metadata["actions"]["update"], marked);
    let earlier: ActionDefinition =
        serde_json::from_value(metadata["actions"]["remove"].take()).unwrap();
    assert!(earlier.labels.contains("deletes") && earlier.risk == DeclaredRisk::Low);
    assert_eq!(earlier.targets, propose_targets("remove", &earlier));
    let mut renamed = ActionDefinition {
        input: strings("path"),
        ..earlier.clone()
    };
    complete_function("remove", &mut renamed, Some(&earlier));
    assert_eq!(marks(&renamed), "path=path");
}

#[test]
fn a_reservation_is_a_purchase_unless_it_is_declared_harmless_and_mentions_no_cost() {
    for (name, effect, description, inputs, is_purchase) in [
        ("reserve_desk", "write", "Reserves a desk", "day", false),
        ("reserve_desk", "external", "Reserves a desk", "day", true),
        ("book_court", "write", "Charges the member", "day", true),
        ("book_court", "write", "", "day max_price", true),
        ("order_lunch", "write", "", "day", true),
    ] {
        let action = json!({ "description": description, "input": strings(inputs), "output": {}, "effect": effect, "risk": "low" });
        let mut action = serde_json::from_value(action).unwrap();
        protect(name, &mut action);
        assert_eq!(action.labels.contains("purchase"), is_purchase, "{name}");
    }
}

#[test]
fn rules_can_name_in_process_tools_that_are_not_installed_yet() {
    let files = crate::kit::Files::new();
    let names = SkillIdentity::development(&"own".parse().unwrap(), Digest::of(b""));
    let mut manifest = json!(
        server("notify", "", &strings("text"))
            .proposal(&names)
            .unwrap()
            .manifest
    );
    let plan = |manifest: &Value| {
        files.write("own.skill.json", manifest.to_string());
        let text = "tools: { own: { imported: own.skill.json } }\nrules: [{ deny: own/notify }]";
        files.plan(text, &crate::kit::workspace())
    };
    assert!(plan(&manifest).unwrap_err().contains("its bridge file"));
    manifest["skill"]["entryPoint"] = json!("caller");
    assert_eq!(plan(&manifest).unwrap().tools.len(), 1);
}
