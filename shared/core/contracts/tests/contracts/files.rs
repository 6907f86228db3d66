//! The schemas of files that users and models write: plan drafts, manifests and policy bundles.

use contracts::{bundle::Bundle, draft::Draft, manifest::SkillManifest};
use expect_test::expect_file;
use serde_json::{Value, json};

#[test]
fn schemas_match_the_committed_files() {
    let written = |schema: Value| format!("{schema:#}\n");
    expect_file!["../../../../../schemas/files/draft.json"].assert_eq(&written(Draft::schema()));
    expect_file!["../../../../../schemas/files/manifest.json"]
        .assert_eq(&written(SkillManifest::complete_schema()));
    expect_file!["../../../../../schemas/files/bundle.json"].assert_eq(&written(Bundle::schema()));
}

#[test]
fn the_demo_files_match_the_schemas() {
    let (drafts, manifests) = (Draft::schema(), SkillManifest::complete_schema());
    for text in [
        include_str!("../../../../../deploy/demo/skills/support.accounts.json"),
        include_str!("../../../../../deploy/demo/skills/support.mail.json"),
        include_str!("../../../../../deploy/demo/skills/support.orders.json"),
        include_str!("../../../../../deploy/demo/skills/support.refunds.json"),
    ] {
        let manifest: Value = serde_json::from_str(text).unwrap();
        jsonschema::validate(&manifests, &manifest).unwrap();
        let playbooks = manifest["metadata"]["playbooks"].as_object();
        for playbook in playbooks.into_iter().flat_map(|all| all.values()) {
            jsonschema::validate(&drafts, &playbook["draft"]).unwrap();
        }
    }
}

#[test]
fn a_misspelled_field_is_detected() {
    let draft = json!({ "steps": [{ "id": "say", "uses": "core.echo/echo", "whit": {} }] });
    let error = jsonschema::validate(&Draft::schema(), &draft).unwrap_err();
    assert!(error.to_string().contains("whit"), "{error}");

    let manifest = SkillManifest::complete_schema();
    let actions = json!({ "actions": { "refund": { "efect": "money" } } });
    let metadata = json!({
        "$ref": "#/properties/metadata", "properties": manifest["properties"], "$defs": manifest["$defs"],
    });
    assert!(!jsonschema::is_valid(&metadata, &actions));
}
