//! Reports what a restore recovered, and what the operator must do next.

use std::time::Duration;

use client::failure::Failure;
use contracts::{ids::WorkspaceId, retention::RESTORE_HOLD};
use ops::backup::restore::{Purpose, RestoreSummary, UnfinishedAction};
use serde_json::json;
use terminal::screen::{count, sanitize_text, shell_quote};
use tokio::time::timeout;

use super::Run;

/// How long the storage can delay the report of a failure, which it may have caused.
const FENCE_TIMEOUT: Duration = Duration::from_secs(3);

impl Run {
    pub(super) async fn warn_if_fenced(&self) {
        let Some(original) = &self.fenced else {
            return;
        };
        let text = match timeout(FENCE_TIMEOUT, Box::pin(original.fence())).await {
            Ok(Ok(None)) => return,
            Ok(Ok(Some(fence))) => format!(
                "the original is fenced, so repeat the restore; the original now reports: {fence}"
            ),
            Ok(Err(_)) | Err(_) => {
                "the original is fenced, unless the storage failed before that: repeat the restore"
                    .to_owned()
            }
        };
        self.screen.with_notes_to_stderr().note("warning", &text);
    }

    pub(super) fn print_summary(&self, restored: &RestoreSummary) -> Result<(), Failure> {
        let replay = &restored.replay;
        let is_clean = replay.exit_code() == 0;
        self.screen.print_result(restored, || {
            let mut lines = vec![describe_executions(restored)];
            lines.push(if is_clean {
                format!("{} replayed with no differences", count(replay.summary.events, "event"))
            } else {
                replay.to_string()
            });
            lines.push(format!("recovered all events up to {}", restored.recovered_until));
            lines.extend(restored.rolled_back.iter().map(|it| sanitize_text(it)));
            if let Some(at) = self.args.at
                && restored.rolled_back.is_empty()
            {
                lines.push(format!("nothing was granted after {at}"));
            }
            match self.args.purpose() {
                Purpose::Recovery => {
                    lines.extend(self.describe_original());
                    lines.extend(self.describe_losses(restored));
                }
                Purpose::Drill => lines.push("this is a drill: the original is unaffected, and the copy is on hold and notifies nobody; delete it afterward, because erasures do not cover it".to_owned()),
                Purpose::Erasure => {}
            }
            lines.extend_from_slice(&self.advice);
            if !self.args.drill {
                lines.extend(describe_review(&restored.awaiting_review));
            }
            lines.join("\n")
        });
        if is_clean {
            return Ok(());
        }
        Err(Failure::Unsuccessful(
            "the log was restored, but replay found differences: review them before you start the control plane".to_owned(),
        ))
    }

    pub(super) fn print_kept_log(&self) {
        self.screen.print_result(&json!({ "logKept": true }), || {
            let mut lines = vec![
                "the server still has the log, so only the data directory was restored, and no event is lost".to_owned(),
            ];
            lines.extend_from_slice(&self.advice);
            lines.join("\n")
        });
    }

    fn describe_original(&self) -> Option<String> {
        let original = self.source.original()?;
        let location = &original.settings.location;
        let has_moved = match &self.args.storage.storage {
            Some(target) => target != location,
            None => original.is_in_data_directory(),
        };
        Some(if self.fenced.is_none() && self.is_storage_outdated {
            "the original is not fenced: stop it, if it still runs".to_owned()
        } else if self.fenced.is_none() {
            format!(
                "the original is not fenced, and its storage may have newer events: `controlplane restore {}` recovers them",
                shell_quote(&location.to_string())
            )
        } else if has_moved {
            format!(
                "the original is fenced; delete `{location}` with it, because erasures no longer cover that storage"
            )
        } else {
            "the original is fenced: it stops if it still uses this storage; otherwise stop it yourself".to_owned()
        })
    }

    fn describe_losses(&self, restored: &RestoreSummary) -> Vec<String> {
        let mut lines =
            vec!["repeat any later revocations, legal holds and erasure requests".to_owned()];
        for workspace in &restored.held {
            lines.push(format!("erasure is suspended in `{workspace}`: when you have repeated them, run `retention release {RESTORE_HOLD}`"));
        }
        match self.args.unfinished {
            UnfinishedAction::GoOn if restored.replay.summary.unfinished > 0 => lines.push(
                "warning: steps that ran after the backup will run again, even if their tool ignores idempotency keys; \
                 check them first, or restore without `--unfinished`".to_owned(),
            ),
            UnfinishedAction::Cancel => lines.push("scheduled runs that were due since the backup are skipped".to_owned()),
            UnfinishedAction::Hold | UnfinishedAction::GoOn => {}
        }
        if restored.left_out > 0 {
            lines.push(format!(
                "skipped {} queued for intake: republish any that are still needed",
                count(restored.left_out, "message")
            ));
        }
        if !restored.replay.active_tasks.is_empty() {
            lines.push("all tasks are closed and all standing approvals are revoked: hosts must open new tasks".to_owned());
        }
        lines
    }
}

fn describe_executions(restored: &RestoreSummary) -> String {
    let summary = &restored.replay.summary;
    let unfinished = match (summary.unfinished - restored.cancelled, restored.cancelled) {
        (0, 0) => "none unfinished".to_owned(),
        (0, cancelled) => format!("{cancelled} cancelled"),
        (number, 0) if restored.awaiting_review.is_empty() => format!("{number} will resume"),
        (number, 0) => format!("{number} on hold"),
        (number, cancelled) => format!("{number} on hold, {cancelled} cancelled"),
    };
    format!(
        "{} restored, {unfinished}",
        count(summary.executions, "execution")
    )
}

fn describe_review(workspaces: &[WorkspaceId]) -> Option<String> {
    let advice = "nothing is sent to any tool until you review the unfinished work with `controlplane hold lift --restore`";
    let names: Vec<_> = workspaces.iter().map(WorkspaceId::as_str).collect();
    match names.len() {
        0 => None,
        1 => Some(advice.to_owned()),
        _ => Some(format!(
            "{advice}, in each of these workspaces: {}",
            names.join(", ")
        )),
    }
}
