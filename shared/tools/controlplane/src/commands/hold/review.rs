//! The review that precedes lifting the hold of a restore.

use client::{api::Api, calls, failure::Failure};
use contracts::{
    hold::HoldScope,
    operations::{approval, execution, hold, principal::PrincipalSummary},
    plan::Status,
    registry::OperationName,
    time::Timestamp,
};
use serde_json::json;
use terminal::{
    prompt,
    screen::{Screen, count, sanitize_text},
};

use crate::output::execution_list;

const SHOWN_MAX: u32 = 100;
const REVOCATIONS_MAX: usize = 10;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Everything after `restore`; lists the unfinished work, and asks for confirmation
    #[arg(long, group = "Scope")]
    pub restore: bool,
    /// With `--restore`, also send steps that may have run and are unsafe to repeat
    #[arg(long, conflicts_with_all = ["all", "skill", "publisher", "actor", "revoked"])]
    pub go_on: bool,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
}

impl Args {
    /// Shows what will resume, and fails unless the operator agrees.
    pub async fn confirm(&self, api: &Api, screen: Screen) -> Result<(), Failure> {
        let listed: hold::ListOutput = api
            .call(OperationName::HoldList, &hold::ListInput {})
            .await?;
        let placed = listed
            .holds
            .iter()
            .find(|it| it.scope == HoldScope::Restore);
        match placed {
            Some(hold) => screen.line(&sanitize_text(hold.reason.as_deref().unwrap_or_default())),
            None if self.go_on => {}
            // The request to lift the hold reports that there is none.
            None => return Ok(()),
        }
        let mut input = json!({ "statuses": Status::UNFINISHED, "limit": SHOWN_MAX, "atLeast": listed.position });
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
            "{} will resume unless another hold applies: cancel any that must not",
            count(found.total, "execution")
        ));
        screen.line(if self.go_on {
            "steps that ran after the backup will be sent again, even if their tool ignores idempotency keys"
        } else {
            "a step that may have run and is unsafe to repeat is not sent: it gets an unknown outcome, which \
             `execution list --outcome-unknown` shows\n\
             if the tool's records lack it, send it with `execution resolve ID STEP --not-done --reason TEXT`; if nothing \
             ran after the backup, add `--go-on` here"
        });
        if let Some(hold) = placed
            && let Some(filters) = input.as_object_mut()
        {
            if !self.go_on {
                warn_of_approvals(api, screen, &found.items, hold.placed_at).await?;
            }
            filters.insert("createdFrom".to_owned(), json!(hold.placed_at));
            warn_of_resubmissions(
                screen,
                &api.call(OperationName::ExecutionList, &input).await?,
            );
        }
        warn_of_unknown_outcomes(api, screen).await?;
        list_revocations(api, screen).await?;
        screen.line(
            "first repeat any revocations, holds and rule changes that were made after the backup",
        );
        screen.line("a request that arrived after the backup is not listed, and runs again if its caller retries");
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

/// Shows the latest revocations that were restored, so that the operator can see which ones are missing.
async fn list_revocations(api: &Api, screen: Screen) -> Result<(), Failure> {
    let listed = calls::all_items(
        api,
        OperationName::PrincipalList,
        json!({ "includeRevoked": true }),
    )
    .await;
    let Some(users): Option<Vec<PrincipalSummary>> = calls::if_permitted(listed)? else {
        return Ok(());
    };
    let mut revoked: Vec<_> = users
        .iter()
        .filter_map(|it| Some((it.revoked_at?, &it.id)))
        .collect();
    revoked.sort_unstable();
    screen.line(if revoked.is_empty() {
        "nobody is revoked"
    } else {
        "the latest revocations in effect:"
    });
    for (at, id) in revoked.iter().rev().take(REVOCATIONS_MAX) {
        screen.line(&sanitize_text(&format!("  {id}, at {at}")));
    }
    Ok(())
}

/// A call that was in flight can time out before the review, so its execution is no longer unfinished.
async fn warn_of_unknown_outcomes(api: &Api, screen: Screen) -> Result<(), Failure> {
    let input = json!({ "mayHaveBeenDone": true, "limit": SHOWN_MAX });
    let found: execution::ListOutput =
        calls::with_summaries(api, OperationName::ExecutionList, &input).await?;
    if found.total > 0 {
        screen.line(&format!(
            "\nthe outcome of {} is already unknown: check the tool's records, and run `execution resolve`\n{}\n",
            count(found.total, "execution"),
            execution_list::table(screen, &found.items)
        ));
    }
    Ok(())
}

/// A pending approval suggests that its step cannot have run, but the vote may be lost too.
async fn warn_of_approvals(
    api: &Api,
    screen: Screen,
    shown: &[execution::ExecutionSummary],
    restored_at: Timestamp,
) -> Result<(), Failure> {
    let input = json!({ "all": true, "limit": SHOWN_MAX });
    let pending: Option<approval::ListOutput> =
        calls::if_permitted(api.call(OperationName::ApprovalList, &input).await)?;
    let mut pending = pending.map(|it| it.items).unwrap_or_default();
    pending.retain(|item| {
        let execution = shown.iter().find(|it| it.execution_id == item.execution_id);
        execution.is_some_and(|it| it.created_at < Some(restored_at))
    });
    if !pending.is_empty() {
        screen.line("this can also affect these steps once you approve them, because they may have been approved and sent after the backup:");
    }
    for item in pending {
        screen.line(&format!("  {} {}", item.execution_id, item.step_id));
    }
    Ok(())
}

/// A lost execution leaves no record, so its resubmission cannot be told from a new request.
fn warn_of_resubmissions(screen: Screen, later: &execution::ListOutput) {
    if later.total == 0 {
        return;
    }
    screen.line(&format!(
        "{} arrived after the restore and may repeat a lost request: check the tool's own records first",
        count(later.total, "execution")
    ));
    for execution in &later.items {
        screen.line(&format!("  {}", execution.execution_id));
    }
}
