//! `skill actions`: lists the available actions.

use client::failure::Failure;
use contracts::{
    ids::SkillKey,
    manifest::DeclaredRisk,
    operations::action::{ActionSummary, ListInput, ListOutput},
    registry::OperationName,
};
use serde_json::Value;
use terminal::{
    screen::{Screen, sanitize_text, single_line_json},
    session::GlobalArgs,
};

use crate::output::execution::effect_label;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Search for these words in action names, descriptions and labels
    text: Option<String>,
    /// Filter by skill
    #[arg(long)]
    skill: Option<SkillKey>,
    /// Include input and output schemas
    #[arg(long)]
    schemas: bool,
    /// Number of actions per page
    #[arg(long, default_value_t = 100)]
    limit: u32,
}

/// Prints all actions, page by page. With `--json`, each page is one line.
pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session("submitter")?;
    let mut input = ListInput {
        omit_denied: None,
        ask_all_servers: Some(true),
        for_execution: None,
        text: args.text,
        skill_key: args.skill,
        limit: Some(args.limit),
        cursor: None,
        at_least: None,
    };
    loop {
        let request = session.api.call(OperationName::ActionList, &input);
        let output: ListOutput = request.await?;
        let screen = session.screen;
        screen.print_result(&output, || {
            if output.items.is_empty() {
                return screen.faint("no matching actions");
            }
            let items = output.items.iter();
            let items: Vec<_> = items
                .map(|it| render_action(screen, it, args.schemas))
                .collect();
            items.join("\n")
        });
        let Some(next) = output.next_cursor else {
            return Ok(());
        };
        input.cursor = Some(next);
    }
}

fn render_action(screen: Screen, item: &ActionSummary, with_schemas: bool) -> String {
    let mut lines = vec![screen.bold(&sanitize_text(&item.uses))];
    let mut add_line = |topic: &str, text: &str| lines.push(screen.labeled(topic, text));
    if let Some(description) = &item.description {
        add_line("description", description);
    }
    let effect = effect_label(item.effect);
    let risk = risk_label(item.risk);
    add_line(
        "effect",
        &format!("{effect}, risk {risk}, version {}", item.version),
    );
    if !item.labels.is_empty() {
        let labels: Vec<_> = item.labels.iter().map(String::as_str).collect();
        add_line("labels", &labels.join(", "));
    }
    if with_schemas {
        add_line("input", &single_line_json(&item.input));
        add_line("output", &single_line_json(&item.output));
    } else {
        add_line("inputs", &describe_fields(&item.input));
    }
    add_line(
        "worker",
        match item.is_served {
            Some(true) if item.is_tool_changed == Some(true) => {
                "connected, but calls fail because the tool has changed: run `check --update`, or `skill import mcp` again"
            }
            Some(true) => "connected",
            Some(false) => "not connected",
            None => "unknown (not reported by the broker)",
        },
    );
    lines.join("\n")
}

/// Lists the fields of a schema, with optional ones in brackets.
fn describe_fields(schema: &Value) -> String {
    let required = schema.get("required").and_then(Value::as_array);
    let is_required = |name: &str| required.is_some_and(|all| all.iter().any(|it| it == name));
    let properties = schema.get("properties").and_then(Value::as_object);
    let names: Vec<String> = properties
        .into_iter()
        .flatten()
        .map(|(name, _)| {
            if is_required(name) {
                name.clone()
            } else {
                format!("[{name}]")
            }
        })
        .collect();
    if names.is_empty() {
        return "use `--schemas` to see the input schema".to_owned();
    }
    names.join(", ")
}

fn risk_label(risk: DeclaredRisk) -> &'static str {
    match risk {
        DeclaredRisk::Low => "low",
        DeclaredRisk::Medium => "medium",
        DeclaredRisk::High => "high",
    }
}
