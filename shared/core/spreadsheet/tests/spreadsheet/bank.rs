//! A skill that receives the rows, and the only functions that call the crate.

use std::fmt::Write as _;

use compiler::{
    compile::{self, Source},
    skills::{EntryPoint, InstalledSkill, Skills, builtins::builtins},
};
use contracts::{
    canonical::Digest,
    events::planner::PlanSource,
    ids::{ActionName, Pin, SkillKey, SkillVersion, WorkspaceId},
    manifest::ActionDefinition,
    operations::batch::PreviewOutput,
    wording::format_money,
};
use expect_test::Expect;
use serde_json::{Value, json};
use spreadsheet::Error;

struct Bank(InstalledSkill);

impl Bank {
    fn new() -> Self {
        let text = json!({ "type": "string" });
        let action = |input: Value, amount: Value| json!({ "input": input, "output": {}, "effect": "money", "risk": "high", "amount": amount });
        let pay = json!({
            "type": "object", "required": ["account", "amount"],
            "properties": {
                "name": text, "account": { "type": "string", "minLength": 8 },
                "amount": { "type": "integer", "maximum": 1_000_000_000 }, "currency": text,
                "due": { "type": "string", "format": "date" },
            },
        });
        let transfer = json!({
            "type": "object", "required": ["payee", "value", "currency"],
            "$defs": { "party": { "type": "object", "required": ["iban"], "properties": {
                "iban": { "type": "string", "title": "Bank account" }, "name": text,
            } } },
            "properties": {
                "payee": { "$ref": "#/$defs/party" },
                "payer": { "anyOf": [{ "$ref": "#/$defs/party" }, { "type": "null" }] },
                "value": text, "currency": { "enum": ["eur", "usd"] },
                "isUrgent": { "type": "boolean" }, "parts": { "type": "integer" }, "rate": { "type": "number" },
                "speed": { "enum": ["same_day", "standard"] }, "tags": { "type": "array", "items": text },
                "sendAt": { "type": "string", "format": "date-time" }, "extra": { "type": "object" },
            },
        });
        let supplier = json!({ "properties": {
            "iban": { "type": "string", "pattern": "^DE\\d{20}$" }, "amount": { "type": "number" }, "note": text,
        } });
        let row = json!({ "type": "object", "required": ["to", "sum"], "properties": { "to": text, "sum": { "type": "integer" } } });
        let with = json!({ "account": { "$item": "/to" }, "amount": { "$item": "/sum" }, "currency": { "$param": "/currency" } });
        let metadata = json!({
            "actions": {
                "pay": action(pay, json!({ "minor": "/amount", "currency": "/currency", "defaultCurrency": "EUR" })),
                "refund": action(json!({ "properties": { "order": text, "amount": { "type": "integer" } } }), json!({ "minor": "/amount", "defaultCurrency": "EUR" })),
                "supplier": action(supplier, json!({ "decimal": "/amount", "defaultCurrency": "XXX" })),
                "tip": action(json!({ "properties": { "to": text, "amount": { "type": "integer" } } }), json!({ "minor": "/amount", "defaultCurrency": "XXX" })),
                "bulk": action(json!({ "type": "object" }), json!({ "minor": "/lines/*/sum", "defaultCurrency": "EUR" })),
                "transfer": action(transfer, json!({ "decimal": "/value", "currency": "/currency" })),
            },
            "playbooks": { "bulk": {
                "params": { "properties": { "items": { "type": "array", "items": row } } },
                "draft": { "steps": [{ "id": "pay", "uses": "bank/bulk", "with": { "lines": { "$param": "/items" } } }] },
            }, "payouts": {
                "params": {
                    "type": "object", "required": ["items", "currency"],
                    "properties": { "items": { "type": "array", "items": row }, "currency": text, "copies": { "type": "array" } },
                },
                "draft": { "steps": [{ "id": "pay", "uses": "bank/pay", "forEach": { "$param": "/items" }, "maxItems": 3, "with": with }] },
            } },
        });
        let mut skill = InstalledSkill::clone(builtins().values().next().unwrap());
        skill.pin.key = "bank".parse().unwrap();
        skill.entry_point = "nats:bank".parse::<EntryPoint>().unwrap();
        skill.metadata = serde_json::from_value(metadata).unwrap();
        Self(skill)
    }
}

impl Skills for Bank {
    fn resolve(
        &self,
        _: &WorkspaceId,
        key: &SkillKey,
        _: Option<&SkillVersion>,
    ) -> Option<&InstalledSkill> {
        (*key == self.0.pin.key).then_some(&self.0)
    }

    fn has_version(&self, _: &WorkspaceId, key: &SkillKey) -> bool {
        *key == self.0.pin.key
    }

    fn available_skills<'a>(
        &'a self,
        _: &'a WorkspaceId,
    ) -> Box<dyn Iterator<Item = &'a InstalledSkill> + 'a> {
        Box::new([&self.0].into_iter())
    }

    fn successor(&self, _: &WorkspaceId, _: &Pin, _: &ActionName) -> Option<&ActionDefinition> {
        None
    }
}

/// Previews a file, by default for `bank/pay`, and checks that a resulting draft compiles.
pub fn preview(file: impl AsRef<[u8]>, mut input: Value) -> Result<PreviewOutput, Error> {
    input["file"] = json!("");
    if input.get("playbook").is_none() && input.get("tool").is_none() {
        input["tool"] = json!("bank/pay");
    }
    let bank = Bank::new();
    let workspace = "demo".parse().unwrap();
    let input = serde_json::from_value(input).unwrap();
    let output = spreadsheet::preview(file.as_ref(), &input, &workspace, &bank)?;
    if let Some(draft) = output.submission.as_ref().and_then(|it| it.get("draft")) {
        let origin = PlanSource::Playbook {
            skill: bank.0.pin.key.clone(),
            name: String::new(),
            digest: Digest::of(b""),
            params_digest: Digest::of(b""),
        };
        compile::compile(Source::Draft { draft, origin }, &workspace, &bank).unwrap();
    }
    Ok(output)
}

/// Returns the items that would be submitted.
pub fn items(output: &PreviewOutput) -> Option<Vec<Value>> {
    let submission = Value::from(output.submission.clone()?);
    let items = ["/draft/steps/0/forEach", "/metadata/params/items"]
        .iter()
        .find_map(|it| submission.pointer(it))?;
    items.get("$literal").unwrap_or(items).as_array().cloned()
}

#[track_caller]
pub fn check(file: impl AsRef<[u8]>, input: Value, expected: Expect) {
    expected.assert_eq(&match preview(file, input) {
        Ok(output) => describe(&output),
        Err(error) => format!("error: {error}\n"),
    });
}

fn describe(output: &PreviewOutput) -> String {
    let mut text = String::new();
    for item in items(output).unwrap_or_default() {
        writeln!(text, "{item}").unwrap();
    }
    for total in &output.totals {
        writeln!(text, "total {}", format_money(total)).unwrap();
    }
    for column in output.columns.iter().filter(|it| it.ignored) {
        writeln!(text, "ignored {} {}", column.letter, column.name).unwrap();
    }
    for row in &output.skipped_rows {
        writeln!(text, "skipped {}: {}", row.line, row.reason).unwrap();
    }
    for row in &output.bad_rows {
        for error in &row.errors {
            let cell = [&error.column, &error.value].map(|it| it.as_deref().unwrap_or("-"));
            writeln!(text, "bad {} {cell:?}: {}", row.line, error.message).unwrap();
        }
    }
    for warning in &output.warnings {
        writeln!(text, "warning: {warning}").unwrap();
    }
    for problem in &output.problems {
        let setting = problem
            .setting
            .map(|it| format!(" {it:?}"))
            .unwrap_or_default();
        writeln!(text, "problem{setting}: {}", problem.message).unwrap();
        for choice in &problem.choices {
            writeln!(text, "  {}: {}", choice.value, choice.label).unwrap();
        }
    }
    text
}
