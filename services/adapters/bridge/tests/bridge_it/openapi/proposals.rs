//! Proposed effects, splitting, and re-importing.

use std::{fs, path::Path};

use serde_json::{Map, Value, json};

use super::{action, described, document};
use crate::{
    cli::{assert_contains, edit_json, read_json},
    world::{Answer, World, type_in},
};

pub fn object(properties: &Value) -> Value {
    json!({ "type": "object", "properties": properties })
}

pub fn posting(path: &str, properties: &Value) -> Value {
    let content = json!({ "application/json": { "schema": object(properties) } });
    let operation = json!({ "requestBody": { "content": content } });
    document("post", path, operation)
}

#[test]
fn a_read_with_a_url_argument_is_labeled() {
    for (name, schema, is_labelled) in [
        ("imageUrl", json!({ "type": "string" }), true),
        (
            "target",
            json!({ "type": "array", "items": { "format": "uri" } }),
            true,
        ),
        ("include_links", json!({ "type": "boolean" }), false),
        ("curl", json!({ "type": "string" }), false),
    ] {
        let parameters =
            json!({ "parameters": [{ "name": name, "in": "query", "schema": schema }] });
        let described = described(&document("get", "/", parameters));
        let labels = &action(&described, "run").labels;
        assert_eq!(labels.contains("open-world"), is_labelled, "{name}");
    }
}

/// Imports a document into a directory with the CLI.
fn import_with(directory: &Path, document: &Value, options: &[&str]) -> Answer {
    let file = directory.join("api.json");
    fs::write(&file, document.to_string()).unwrap();
    let [file, out] = [&file, directory].map(|path| path.to_str().unwrap());
    type_in(&[&["skill", "import", "openapi", file, "--out", out], options].concat())
}

fn import(directory: &Path, document: &Value) -> Value {
    let answer = import_with(directory, document, &["--json"]);
    answer.exits(0).json()
}

#[test]
fn importing_again_keeps_edits_and_reports_changes() {
    for has_saved_proposal in [true, false] {
        let directory = tempfile::tempdir().unwrap();
        let here = directory.path();
        let [manifest, bridge] = ["skill", "bridge"].map(|it| here.join(format!("shop.{it}.json")));
        let mut document = posting("/things", &json!({ "size": { "type": "integer" } }));
        document["paths"]["/unwanted"] = json!({ "delete": {} });
        document["paths"]["/old"] = json!({ "get": {} });
        import(here, &document);
        let repeated = import(here, &document);
        assert_eq!(repeated["version"], "1.0.0");
        assert_eq!(repeated["keptEdits"], json!([]));
        edit_json(&manifest, |manifest| {
            let actions = &mut manifest["metadata"]["actions"];
            actions.as_object_mut().unwrap().remove("delete_unwanted");
            actions["run"]["risk"] = json!("high");
            actions["run"]["labels"] = json!(["http", "personal"]);
            actions["run"]["input"]["properties"]["body"]["properties"]["size"]["maximum"] =
                json!(9);
        });
        edit_json(&bridge, |bridge| {
            let api = &mut bridge["skills"][0]["tools"]["http"];
            api["server"]["headers"] = json!({ "X-Key": "literal-secret" });
            api["actions"]["run"]["reportsLater"] = json!(true);
        });
        if !has_saved_proposal {
            fs::remove_file(here.join("shop.import.json")).unwrap();
        }
        document["paths"].as_object_mut().unwrap().remove("/old");
        document["paths"]["/things"]["post"]["summary"] = json!("New");
        let report = import(here, &document);

        let actions = &read_json(&manifest)["metadata"]["actions"];
        let run = &actions["run"];
        let kept = json!([run["risk"], run["labels"], run["description"]]);
        assert_eq!(kept, json!(["high", ["http", "personal"], "New"]));
        let size = &run["input"]["properties"]["body"]["properties"]["size"];
        assert_eq!(size.get("maximum").is_some(), has_saved_proposal);
        assert_eq!(actions.get("delete_unwanted").is_none(), has_saved_proposal);
        let skills = &read_json(&bridge)["skills"];
        assert_eq!(
            json!([skills[0]["version"], skills[1]["version"]]),
            json!(["1.0.1", "1.0.0"])
        );
        let api = &skills[0]["tools"]["http"];
        assert_eq!(api["server"]["headers"]["X-Key"], "literal-secret");
        assert_eq!(api["actions"]["run"]["reportsLater"], true);
        let changes = report["changes"].as_array().unwrap();
        assert!(changes.contains(&json!({ "path": "/run/definition/description", "to": "New" })));
        assert!(changes.contains(&json!({ "path": "/get_old", "from": "{…}" })));
        assert!(!report.to_string().contains("literal-secret"));
        let backup = read_json(here.join("shop.skill.json.bak"));
        assert_contains(&backup.to_string(), "maximum");
        assert_eq!(import(here, &document)["changes"], json!([]));
    }
}

#[test]
fn an_edited_amount_follows_a_changed_unit() {
    let directory = tempfile::tempdir().unwrap();
    let (here, manifest) = (directory.path(), directory.path().join("shop.skill.json"));
    let refund = |kind| {
        let currency = json!({ "type": "string", "default": "eur" });
        posting(
            "/refunds",
            &json!({ "amount": { "type": kind }, "currency": currency }),
        )
    };
    import(here, &refund("integer"));
    edit_json(&manifest, |manifest| {
        let currency = &mut manifest["metadata"]["actions"]["run"]["amount"]["defaultCurrency"];
        assert_eq!(currency, "EUR");
        *currency = json!("CHF");
    });
    import(here, &refund("number"));
    assert_eq!(
        read_json(&manifest)["metadata"]["actions"]["run"]["amount"],
        json!({ "decimal": "/body/amount", "currency": "/body/currency", "defaultCurrency": "CHF" })
    );
}

#[test]
fn an_amount_that_was_added_manually_keeps_its_unit_and_gains_the_proposed_fields() {
    let directory = tempfile::tempdir().unwrap();
    let manifest = directory.path().join("shop.skill.json");
    import(directory.path(), &posting("/refunds", &json!({})));
    edit_json(&manifest, |it| {
        it["metadata"]["actions"]["run"]["amount"] =
            json!({ "minor": "/body/amount", "defaultCurrency": "CHF" });
    });
    let number = json!({ "type": "number" });
    import(
        directory.path(),
        &posting("/refunds", &json!({ "amount": number, "fee": number })),
    );
    assert_eq!(
        read_json(&manifest)["metadata"]["actions"]["run"]["amount"],
        json!({ "minor": "/body/amount", "defaultCurrency": "CHF", "unknownIf": ["fee"] })
    );
}

#[test]
fn an_operation_with_a_new_id_keeps_its_name_and_edits() {
    let directory = tempfile::tempdir().unwrap();
    let (here, manifest) = (directory.path(), directory.path().join("shop.skill.json"));
    let mut document = document("post", "/notes", json!({}));
    document["paths"]["/payouts"] = json!({ "post": { "operationId": "payout" } });
    import(here, &document);
    edit_json(&manifest, |manifest| {
        let actions = &mut manifest["metadata"]["actions"];
        actions.as_object_mut().unwrap().remove("payout");
        actions["run"]["risk"] = json!("high");
    });
    document["paths"]["/notes"]["post"]["operationId"] = json!("addNote");
    document["paths"]["/payouts"]["post"]["operationId"] = json!("makePayout");
    for _ in 0..2 {
        import(here, &document);
        let actions = read_json(&manifest)["metadata"]["actions"].take();
        assert_eq!(
            actions.as_object().unwrap().keys().collect::<Vec<_>>(),
            ["run"]
        );
        assert_eq!(actions["run"]["risk"], "high");
    }
}

#[test]
fn the_edits_of_an_absent_operation_apply_when_it_returns() {
    let directory = tempfile::tempdir().unwrap();
    let manifest = directory.path().join("shop.skill.json");
    let mut few = document("get", "/", json!({}));
    let mut all = few.clone();
    all["paths"]["/a"] = json!({ "post": {}, "delete": {} });
    import(directory.path(), &all);
    edit_json(&manifest, |it| {
        let actions = it["metadata"]["actions"].as_object_mut().unwrap();
        actions["post_a"]["risk"] = json!("high");
        actions.remove("delete_a").unwrap();
    });
    let actions = |document: &Value| {
        import(directory.path(), document);
        read_json(&manifest)["metadata"]["actions"].take()
    };
    assert_eq!(actions(&few).get("post_a"), None);
    few["paths"]["/b"] = json!({ "get": {} });
    assert_eq!(actions(&few).get("post_a"), None);
    let returned = actions(&all);
    assert_eq!(
        (&returned["post_a"]["risk"], returned.get("delete_a")),
        (&json!("high"), None)
    );
}

#[test]
fn the_http_method_alone_never_makes_an_action_idempotent() {
    for method in ["get", "put", "delete", "post"] {
        let described = described(&document(method, "/things", json!({})));
        assert_eq!(
            action(&described, "run").remembers_keys,
            Some(false),
            "{method}"
        );
    }
}

#[test]
fn earlier_versions_get_new_credentials_and_never_a_replaced_server() {
    let directory = tempfile::tempdir().unwrap();
    let import = |path: &str, url: &str, token: &str| {
        let token = directory.path().join(token);
        let token = token.to_str().unwrap();
        let options = ["--key", "shop", "--url", url, "--token-file", token];
        let document = document("post", path, json!({}));
        let answer = import_with(directory.path(), &document, &options);
        answer.exits(0);
        let skills = read_json(directory.path().join("shop.bridge.json"))["skills"].take();
        (answer.out + &answer.err, skills.as_array().unwrap().clone())
    };
    let (printed, _) = import("/a", "https://old.example.com", "tokn");
    assert!(printed.contains("cannot read the secret file"), "{printed}");

    let (printed, skills) = import("/b", "https://old.example.com", "token");
    assert!(printed.contains("tokn\" -> "), "{printed}");
    assert_eq!(
        skills[1]["tools"]["http"]["server"],
        skills[0]["tools"]["http"]["server"]
    );
    assert!(
        skills[1]["tools"]["http"]["server"].is_object(),
        "{skills:?}"
    );

    let (printed, skills) = import("/b", "https://new.example.com", "token");
    assert_eq!(skills.len(), 1);
    assert_eq!(
        printed.matches("from another server").count(),
        2,
        "{printed}"
    );
}

#[test]
fn an_invalid_bridge_file_is_reported_by_field_and_not_overwritten() {
    let directory = tempfile::tempdir().unwrap();
    let document = document("get", "/", json!({}));
    import(directory.path(), &document);
    let bridge = directory.path().join("shop.bridge.json");
    edit_json(&bridge, |it| {
        it["skills"][0]["tools"]["http"]["server"]["privat"] = json!(true);
    });
    import_with(directory.path(), &document, &[]).stderr_has("/tools/http/server/privat");
    assert!(read_json(&bridge).to_string().contains("privat"));
}

#[tokio::test]
async fn a_thousand_operations_are_installed_as_one_skill() {
    let world = World::up().await;
    let here = world.directory.path();
    let mut document = document("get", "/", json!({}));
    let parameters =
        json!([{ "name": "id", "in": "query", "schema": { "type": "string", "pattern": "^a" } }]);
    let operation = json!({ "description": "x".repeat(900), "parameters": parameters });
    let path = |number| (format!("/things/{number}"), json!({ "get": operation }));
    document["paths"] = (0..1000).map(path).collect::<Map<_, _>>().into();
    let (file, out) = (world.write("api.json", &document), here.to_str().unwrap());
    let import = ["skill", "import", "openapi", &file];
    let report = world.ask(&[&import[..], &["--out", out, "--install"]].concat());
    assert_eq!(report["actions"], 1000);
    assert_eq!(report["skills"][1], Value::Null);

    let (manifest, signed) = (here.join("shop.skill.json"), here.join("signed.json"));
    assert!(read_json(&manifest).to_string().len() > 1 << 20);
    let [manifest, signed] = [&manifest, &signed].map(|it| it.to_str().unwrap());
    world.ask(&["skill", "sign", manifest, "--out", signed]);
    assert_eq!(world.ask(&["skill", "verify", signed])["verified"], true);
    world.replays_without_differences();
}

#[test]
fn the_actions_of_a_split_import_stay_in_their_skills() {
    let directory = tempfile::tempdir().unwrap();
    let mut document = document("get", "/", json!({}));
    let field = |number| {
        (
            format!("f{number}"),
            json!({ "type": "string", "pattern": "^a" }),
        )
    };
    let fields: Map<_, _> = (0..100).map(field).collect();
    let operation = posting("/a", &fields.into())["paths"]["/a"]["post"].take();
    let operation = json!({ "post": { "requestBody": operation["requestBody"] } });
    let path = |number| (format!("/things/{number}"), operation.clone());
    document["paths"] = (0..40).map(path).collect::<Map<_, _>>().into();
    assert_eq!(
        import(directory.path(), &document)["skills"][1]["skillKey"],
        "shop-part2"
    );

    // The new action sorts first, but no other action moves to a different skill.
    document["paths"]["/a"] = operation;
    let changes = &import(directory.path(), &document)["changes"];
    assert_eq!(changes, &json!([{ "path": "/post_a", "to": "{…}" }]));
}
