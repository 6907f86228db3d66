//! `inbox`: lists messages that intake rejected, with the reasons. It reads directly from the broker, as a
//! read-only user.

use client::failure::Failure;
use contracts::ids::WorkspaceId;
use journal::inbox::{InboxRejection, sender};
use ops::log::{connect, reader_options};
use serde_json::{Value, json};
use terminal::{
    screen::{Screen, sanitize_text, truncate_text},
    session::GlobalArgs,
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

pub async fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    let Command::Refused {
        after,
        limit,
        workspace,
    } = command;
    let context = global.context()?;
    let workspace = workspace.unwrap_or_else(|| context.workspace.clone());
    let reader = connect(&reader_options(&context)?).await?;
    let found = reader
        .rejections(&workspace, after, usize::from(limit))
        .await;
    let found = found.map_err(|error| Failure::unreachable("cannot read the inbox", error))?;
    reader.close().await;
    print_rejections(global.screen(), &found);
    Ok(())
}

fn print_rejections(screen: Screen, found: &[(u64, InboxRejection)]) {
    let items: Vec<Value> = found
        .iter()
        .map(|(number, rejection)| json!({ "number": number, "refusal": rejection }))
        .collect();
    screen.print_result(&json!({ "items": items }), || {
        if found.is_empty() {
            return "no rejected messages".to_owned();
        }
        let rows: Vec<Vec<String>> = found
            .iter()
            .map(|(number, rejection)| {
                let problem = &rejection.problem;
                let by = sender(&rejection.subject);
                let reason = match problem.findings.first() {
                    Some(first) => format!("{}: {}", first.path, first.message),
                    None => problem.detail.clone(),
                };
                vec![
                    number.to_string(),
                    rejection.refused_at.to_string(),
                    by.map_or_else(String::new, |(_, principal)| principal.to_string()),
                    problem.code.to_string(),
                    truncate_text(&sanitize_text(&reason), REASON_CHARS),
                ]
            })
            .collect();
        screen.table(
            &["number", "rejected at", "sender", "code", "reason"],
            &rows,
        )
    });
}
