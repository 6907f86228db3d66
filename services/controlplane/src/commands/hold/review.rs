//! The review that precedes lifting the hold of a restore.

use client::{api::Api, calls, failure::Failure};
use contracts::{
    hold::HoldScope,
    operations::{execution, hold},
    plan::Status,
    registry::OperationName,
};
use serde_json::json;
use terminal::{
    prompt,
    screen::{Screen, count, sanitize_text},
};

use crate::output::execution_list;

const SHOWN_MAX: u32 = 100;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Everything after `restore`; lists the unfinished work, and asks for confirmation
    #[arg(long, group = "Scope")]
    pub restore: bool,
    /// With `--restore`, also send steps that may have run and are unsafe to repeat
    #[arg(long, conflicts_with_all = ["all", "skill", "publisher", "actor", "revoked"])]
    pub go_on: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

impl Args {
    /// Shows what will resume, and fails unless the operator agrees.
    pub async fn confirm(&self, api: &Api, screen: Screen) -> Result<(), Failure> {
        let listed: hold::ListOutput = api
            .call(OperationName::HoldList, &hold::ListInput {})
            .await?;
        match listed
            .holds
            .iter()
            .find(|it| it.scope == HoldScope::Restore)
        {
            Some(hold) => screen.line(&sanitize_text(hold.reason.as_deref().unwrap_or_default())),
            None if self.go_on => {}
            // The request to lift the hold reports that there is none.
            None => return Ok(()),
        }
        let input = json!({ "statuses": Status::UNFINISHED, "limit": SHOWN_MAX, "atLeast": listed.position });
        let found: execution::ListOutput =
            calls::with_summaries(api, OperationName::ExecutionList, &input).await?;
        if !found.items.is_empty() {
            screen.line(&format!(
                "\n{}\n",
                execution_list::table(screen, &found.items)
            ));
        }
        if found.total > u64::from(SHOWN_MAX) {
            screen.line(&format!(
                "these are the latest {SHOWN_MAX}: `execution list --all` shows the others"
            ));
        }
        screen.line(&format!(
            "{} will resume: cancel any that must not",
            count(found.total, "execution")
        ));
        screen.line(if self.go_on {
            "steps that ran after the backup will be sent again, even if their tool ignores idempotency keys"
        } else {
            "a step that may have run and is unsafe to repeat is not sent: it gets an unknown outcome, which \
             `execution list --outcome-unknown` shows"
        });
        screen.line(
            "first repeat any revocations, holds and rule changes that were made after the backup",
        );
        if self.yes {
            return Ok(());
        }
        prompt::confirm(
            screen,
            "Lift the hold",
            "the hold stays in place",
            "lift it",
        )
    }
}
