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
    screen::{Screen, plain, spaced},
    session::Global,
};

use crate::output::execution::effect;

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
pub async fn run(args: Args, global: &Global) -> Result<(), Failure> {
    let session = global.session("submitter")?;
    let mut input = ListInput {
        text: args.text,
        skill_key: args.skill,
        limit: Some(args.limit),
        cursor: None,
        at_least: None,
    };
    loop {
        let asked = session.api.ask(OperationName::ActionList, &input);
        let output: ListOutput = asked.await?;
        let screen = session.screen;
        screen.answer(&output, || {
            if output.items.is_empty() {
                return screen.faint("no matching actions");
            }
            let items = output.items.iter();
            let items: Vec<_> = items.map(|it| shown(screen, it, args.schemas)).collect();
            items.join("\n")
        });
        let Some(next) = output.next_cursor else {
            return Ok(());
        };
        input.cursor = Some(next);
    }
}

fn shown(screen: Screen, item: &ActionSummary, with_schemas: bool) -> String {
    let mut lines = vec![screen.bold(&plain(&item.uses))];
    let mut say = |topic: &str, text: &str| lines.push(screen.told(topic, text));
    if let Some(description) = &item.description {
        say("description", description);
    }
    let (effect, risk) = (effect(item.effect), risk(item.risk));
    say(
        "effect",
        &format!("{effect}, risk {risk}, version {}", item.version),
    );
    if !item.labels.is_empty() {
        let labels: Vec<_> = item.labels.iter().map(String::as_str).collect();
        say("labels", &labels.join(", "));
    }
    if with_schemas {
        say("input", &spaced(&item.input));
        say("output", &spaced(&item.output));
    } else {
        say("inputs", &members(&item.input));
    }
    say(
        "worker",
        match item.is_served {
            Some(true) => "connected",
            Some(false) => "not connected",
            None => "unknown (not reported by the broker)",
        },
    );
    lines.join("\n")
}

/// Lists the fields of a schema, with optional ones in brackets.
fn members(schema: &Value) -> String {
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

fn risk(risk: DeclaredRisk) -> &'static str {
    match risk {
        DeclaredRisk::Low => "low",
        DeclaredRisk::Medium => "medium",
        DeclaredRisk::High => "high",
    }
}
