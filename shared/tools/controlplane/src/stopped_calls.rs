//! What a hold, a revocation or a cancellation has achieved, read from the executions afterwards.

use std::{collections::BTreeSet, time::Duration};

use client::{api::Api, calls, failure::Failure};
use contracts::{
    hold::STOP_DELAY_MAX,
    ids::{ExecutionId, SkillKey},
    operations::{
        bounds::LIMIT_MAX,
        execution::{ExecutionSummary, ListOutput, StepStatus, StepSummary},
        several::VALUES_MAX,
        summary::Outcome,
    },
    plan::Status,
    position::Positions,
    registry::OperationName,
    time::Timestamp,
};
use serde::Serialize;
use serde_json::{Value, json};
use terminal::screen::{Screen, count};

/// The stop has already taken effect, so an overloaded API must not delay the command for longer.
const TIMEOUT: Duration = Duration::from_secs(20);

/// The pauses before each look at cancelled executions, which normally end at once.
const SETTLE_PAUSES: [Duration; 2] = [Duration::ZERO, Duration::from_millis(200)];

/// The number of executions that each group lists in the text.
const LISTED_MAX: usize = 20;

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// No call of theirs is with a tool.
    pub stopped: Vec<ExecutionId>,
    /// They have a call that is still running, or whose outcome is unknown.
    pub already_sent: Vec<ExecutionId>,
    /// Their calls ended although they were stopped.
    pub finished: Vec<ExecutionId>,
    /// After a restore, such an execution can still end with an unknown outcome.
    #[serde(skip)]
    has_unfinished: bool,
    #[serde(skip)]
    seen: BTreeSet<ExecutionId>,
}

/// The executions that a stop covers.
pub enum Covered<'a> {
    Cancelled(&'a [ExecutionId], Option<&'a Positions>),
    /// Filters of `execution.list`, and the time of the hold or the revocation.
    Held(Vec<Value>, Timestamp),
}

impl Report {
    /// Returns once nothing more can be sent. Prints a warning instead if the executions cannot be read.
    pub async fn of(api: &Api, covered: &Covered<'_>, screen: Screen) -> Option<Self> {
        let read = async || match tokio::time::timeout(TIMEOUT, Self::read(api, covered)).await {
            Ok(report) => report.map_err(|it| it.to_string()),
            Err(_) => Err("reading them takes too long".to_owned()),
        };
        // No step starts after its execution's cancellation, whereas a hold first has to reach the executors.
        if matches!(covered, Covered::Cancelled(..)) {
            for pause in SETTLE_PAUSES {
                tokio::time::sleep(pause).await;
                match read().await {
                    Ok(report) if !report.already_sent.is_empty() => break,
                    Ok(report) if !report.has_unfinished => return Some(report),
                    Ok(_) => {}
                    Err(_) => break,
                }
            }
        }
        tokio::time::sleep(STOP_DELAY_MAX).await;
        read()
            .await
            .inspect_err(|it| Self::warn_of_absence(screen, it))
            .ok()
    }

    pub fn warn_of_absence(screen: Screen, cause: &str) {
        let text = format!(
            "cannot report which calls had already been sent ({cause}): see `controlplane log`"
        );
        screen.with_notes_to_stderr().note("warning", &text);
    }

    async fn read(api: &Api, covered: &Covered<'_>) -> Result<Self, Failure> {
        let mut report = Self::default();
        match covered {
            Covered::Cancelled(ids, position) => {
                for ids in ids.chunks(VALUES_MAX) {
                    let mut filter = json!({ "executionId": ids });
                    set(&mut filter, "atLeast", json!(position));
                    report.add_all(api, filter).await?;
                }
            }
            Covered::Held(filters, since) => {
                for filter in filters {
                    let mut unfinished = filter.clone();
                    set(&mut unfinished, "statuses", json!(Status::UNFINISHED));
                    report.add_all(api, unfinished).await?;
                    let mut ended = filter.clone();
                    set(
                        &mut ended,
                        "statuses",
                        json!([Status::Completed, Status::Failed]),
                    );
                    set(&mut ended, "updatedFrom", json!(since));
                    report.add_all(api, ended).await?;
                }
            }
        }
        Ok(report)
    }

    async fn add_all(&mut self, api: &Api, mut filter: Value) -> Result<(), Failure> {
        let skill: Option<SkillKey> = filter
            .get("skillKey")
            .and_then(|it| it.as_str()?.parse().ok());
        set(&mut filter, "limit", json!(LIMIT_MAX));
        set(&mut filter, "includeSummaries", json!(true));
        loop {
            let page: ListOutput = api
                .retry_while_busy(OperationName::ExecutionList, &filter)
                .await?;
            for item in &page.items {
                self.add(api, item, skill.as_ref()).await?;
            }
            let Some(cursor) = page.next_cursor else {
                return Ok(());
            };
            set(&mut filter, "cursor", json!(cursor));
        }
    }

    async fn add(
        &mut self,
        api: &Api,
        item: &ExecutionSummary,
        skill: Option<&SkillKey>,
    ) -> Result<(), Failure> {
        let id = item.execution_id;
        let has_ended = |it| matches!(it, Outcome::Done | Outcome::Failed);
        let is_finished = item.status.is_terminal()
            && item
                .summary
                .as_ref()
                .is_some_and(|it| has_ended(it.outcome));
        let may_be_running = matches!(
            item.status,
            Status::Running | Status::Paused | Status::Stopping
        );
        self.has_unfinished |= !item.status.is_terminal();
        if !self.seen.insert(id) {
            // Several filters match it, or it has finished between two lists.
            for ids in [
                &mut self.stopped,
                &mut self.already_sent,
                &mut self.finished,
            ] {
                ids.retain(|it| *it != id);
            }
        }
        if item.may_have_been_done == Some(true)
            || (may_be_running && has_sent_call(api, id, skill).await?)
        {
            self.already_sent.push(id);
        } else if is_finished {
            self.finished.push(id);
        } else {
            self.stopped.push(id);
        }
        Ok(())
    }

    /// Returns the lines about the executions that were not stopped in time.
    pub fn describe_exceptions(&self) -> Vec<String> {
        let groups = [
            (
                &self.already_sent,
                "may already have sent a call, which can take effect",
            ),
            (&self.finished, "finished anyway"),
        ];
        let mut lines = Vec::new();
        for (ids, state) in groups.into_iter().filter(|it| !it.0.is_empty()) {
            lines.push(format!(
                "  {} {state}",
                count(ids.len() as u64, "execution")
            ));
            lines.extend(ids.iter().take(LISTED_MAX).map(|id| format!("    {id}")));
            if ids.len() > LISTED_MAX {
                lines.push(format!("    and {} more", ids.len() - LISTED_MAX));
            }
        }
        lines
    }

    pub fn print(&self, screen: Screen) {
        if !self.stopped.is_empty() {
            screen.line(&format!(
                "  {} stopped",
                count(self.stopped.len() as u64, "execution")
            ));
        }
        for line in self.describe_exceptions() {
            screen.line(&line);
        }
    }
}

/// A command's JSON result with the report.
#[derive(Serialize)]
pub struct Reported<'a, T> {
    #[serde(flatten)]
    pub output: &'a T,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub executions: Option<&'a Report>,
}

async fn has_sent_call(
    api: &Api,
    id: ExecutionId,
    skill: Option<&SkillKey>,
) -> Result<bool, Failure> {
    let is_sent = |step: &StepSummary| {
        let key = &step.uses.key;
        let is_covered = skill.map_or(!key.as_str().starts_with("core."), |it| it == key);
        is_covered
            && step.batch.is_none()
            && matches!(step.status, StepStatus::Started | StepStatus::Waiting)
    };
    let record = calls::execution(api, id, None).await?.execution;
    // A call that has ended since the list was read was running then.
    let has_ended = record.status.is_terminal()
        && record
            .steps
            .iter()
            .flatten()
            .any(|it| it.status == StepStatus::Completed);
    Ok(has_ended || record.steps.iter().flatten().any(is_sent))
}

fn set(filter: &mut Value, name: &str, value: Value) {
    if let Some(fields) = filter.as_object_mut().filter(|_fields| !value.is_null()) {
        fields.insert(name.to_owned(), value);
    }
}
