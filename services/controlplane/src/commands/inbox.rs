//! `inbox`: lists messages that intake rejected, with the reasons. It reads directly from the broker, as a
//! read-only user.

use client::failure::Failure;
use contracts::ids::WorkspaceId;
use journal::{
    inbox::{Refusal, sender},
    jetstream::Refusals,
};
use ops::log::{reader, refused};
use serde_json::{Value, json};
use terminal::{
    screen::{Screen, plain, shortened},
    session::Global,
};

/// The maximum length of a reason in the table. `--json` does not truncate it.
const REASON_CHARS: usize = 90;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// List rejected messages, oldest first; `--json` includes the original message
    Refused {
        /// Start after this message number, such as the last one of a previous listing
        #[arg(long, value_name = "NUMBER", default_value_t = 0)]
        after: u64,
        /// Maximum number of messages to list
        #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u16).range(1..=1000))]
        limit: u16,
        /// Workspace whose inbox to read [default: from the context]
        #[arg(long)]
        workspace: Option<WorkspaceId>,
    },
}

pub async fn run(command: Command, global: &Global) -> Result<(), Failure> {
    let Command::Refused {
        after,
        limit,
        workspace,
    } = command;
    let context = global.context()?;
    let workspace = workspace.unwrap_or_else(|| context.workspace.clone());
    let refusals = Refusals::open(&reader(&context)?).await.map_err(refused)?;
    let found = refusals.of(&workspace, after, usize::from(limit)).await;
    let found = found.map_err(|error| Failure::unreachable("cannot read the inbox", error))?;
    refusals.close().await;
    tell(global.screen(), &found);
    Ok(())
}

fn tell(screen: Screen, found: &[(u64, Refusal)]) {
    let items: Vec<Value> = found
        .iter()
        .map(|(number, refusal)| json!({ "number": number, "refusal": refusal }))
        .collect();
    screen.answer(&json!({ "items": items }), || {
        if found.is_empty() {
            return "no rejected messages".to_owned();
        }
        let rows: Vec<Vec<String>> = found
            .iter()
            .map(|(number, refusal)| {
                let problem = &refusal.problem;
                let by = sender(&refusal.subject);
                let reason = match problem.findings.first() {
                    Some(first) => format!("{}: {}", first.path, first.message),
                    None => problem.detail.clone(),
                };
                vec![
                    number.to_string(),
                    refusal.refused_at.to_string(),
                    by.map_or_else(String::new, |(_, principal)| principal.to_string()),
                    problem.code.to_string(),
                    shortened(&plain(&reason), REASON_CHARS),
                ]
            })
            .collect();
        screen.table(
            &["number", "rejected at", "sender", "code", "reason"],
            &rows,
        )
    });
}
