//! Bulk `execution cancel|pause|resume|retry`, by ID or by filter.

use client::{failure::Failure, secrets::random_secret};
use contracts::{
    ids::ExecutionId,
    operations::{
        execution::{ListInput, ListOutput},
        many::{ManyInput, ManyOutput, Outcome, OutcomeResult},
        several::{Several, VALUES_MAX},
    },
    plan::Status,
    position::Positions,
    registry::OperationName,
};
use terminal::{
    screen::{Screen, count, sanitize_text, shell_quote},
    session::{GlobalArgs, Session},
};

use super::list::{self, Filter};
use crate::{
    output::execution_list,
    stopped_calls::{Covered, Report},
};

/// The number of executions previewed before the confirmation prompt.
const PREVIEW_COUNT: usize = 5;

/// Options that select executions and control confirmation.
#[derive(Debug, clap::Args)]
pub struct SelectionArgs {
    /// Execution IDs; omit them to select executions with filters
    #[arg(value_name = "EXECUTION")]
    executions: Vec<ExecutionId>,
    #[command(flatten)]
    filter: Filter,
    /// Count and preview the matching executions without changing them
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt when using filters; required with `--json` or without a terminal
    #[arg(long, short)]
    pub(super) yes: bool,
    /// Idempotency key that makes it safe to repeat the command; generated if omitted
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
}

/// The operation applied to each execution.
#[derive(Debug, Clone, Copy)]
pub enum BulkOperation {
    Cancel,
    Pause,
    Resume,
    Retry,
}

impl BulkOperation {
    const fn operation_name(self) -> OperationName {
        match self {
            Self::Cancel => OperationName::ExecutionCancelMany,
            Self::Pause => OperationName::ExecutionPauseMany,
            Self::Resume => OperationName::ExecutionResumeMany,
            Self::Retry => OperationName::ExecutionRetryMany,
        }
    }

    const fn verb(self) -> &'static str {
        match self {
            Self::Cancel => "cancel",
            Self::Pause => "pause",
            Self::Resume => "resume",
            Self::Retry => "retry",
        }
    }

    const fn past_tense(self) -> &'static str {
        match self {
            Self::Cancel => "cancelled",
            Self::Pause => "paused",
            Self::Resume => "resumed",
            Self::Retry => "retried",
        }
    }

    /// Returns the statuses that the operation applies to, used when there is no status filter.
    const fn applicable_statuses(self) -> &'static [Status] {
        match self {
            Self::Cancel => &Status::CANCELLABLE,
            Self::Pause => &[Status::Running, Status::Blocked],
            Self::Resume => &[Status::Paused],
            Self::Retry => &[Status::Failed],
        }
    }
}

impl SelectionArgs {
    /// Returns the execution if exactly one is specified, with no filters or bulk options.
    pub fn single_execution(&self) -> Option<ExecutionId> {
        let is_plain = !self.dry_run && self.key.is_none() && self.filter == Filter::default();
        match self.executions.as_slice() {
            [one] if is_plain => Some(*one),
            _ => None,
        }
    }
}

/// The number of executions with each outcome.
#[derive(Default)]
struct Tally {
    done: Vec<ExecutionId>,
    position: Positions,
    rejected: usize,
    unknown: usize,
}

pub async fn run(
    bulk_operation: BulkOperation,
    selection: SelectionArgs,
    reason: Option<String>,
    global: &GlobalArgs,
) -> Result<(), Failure> {
    let has_filter = selection.filter != Filter::default();
    match (selection.executions.is_empty(), has_filter) {
        (true, false) => {
            return Err(Failure::Usage(format!(
                "specify what to {}: execution IDs, or filters such as `--status` and `--since`",
                bulk_operation.verb()
            )));
        }
        (false, true) => {
            return Err(Failure::Usage(
                "specify either execution IDs or filters, not both".to_owned(),
            ));
        }
        (true, true) | (false, false) => {}
    }
    let request = Request {
        session: global.session("admin")?,
        operation: bulk_operation,
        reason,
        key: selection.key.unwrap_or_else(random_secret),
    };
    let mut tally = Tally::default();
    if has_filter {
        let mut filter = selection.filter;
        if filter.status.is_empty() {
            filter.status = bulk_operation.applicable_statuses().to_vec();
        }
        let wanted = filter.status.clone();
        let mut input = ListInput {
            count_by_status: Some(true),
            ..filter.input(u32::try_from(VALUES_MAX).unwrap_or(u32::MAX))
        };
        let mut page = list::fetch_page(&request.session.api, &input).await?;
        if let Some(counts) = &mut page.counts {
            counts.retain(|status, _| wanted.contains(status));
        }
        if selection.dry_run {
            let screen = request.session.screen;
            screen.print_result(&page, || render_matches(screen, &page));
            return Ok(());
        }
        request.confirm(&page, selection.yes)?;
        loop {
            let ids = page.items.iter().map(|item| item.execution_id);
            request.execute(ids, &mut tally).await?;
            let Some(next) = page.next_cursor else { break };
            input.cursor = Some(next);
            input.at_least = page.position;
            page = list::fetch_page(&request.session.api, &input).await?;
        }
    } else if selection.dry_run {
        return Err(Failure::Usage(
            "`--dry-run` counts the executions that match filters and cannot be used with execution IDs".to_owned(),
        ));
    } else {
        for ids in selection.executions.chunks(VALUES_MAX) {
            request.execute(ids.iter().copied(), &mut tally).await?;
        }
    }
    if matches!(bulk_operation, BulkOperation::Cancel) {
        let Session { api, screen, .. } = &request.session;
        let cancelled = Covered::Cancelled(&tally.done, Some(&tally.position));
        if let Some(report) = Report::of(api, &cancelled, *screen).await {
            report.print(*screen);
        }
    }
    request.finish(&tally)
}

/// A bulk request.
struct Request {
    session: Session,
    operation: BulkOperation,
    reason: Option<String>,
    key: String,
}

impl Request {
    /// Shows the matching executions and prompts for confirmation.
    fn confirm(&self, page: &ListOutput, yes: bool) -> Result<(), Failure> {
        let screen = self.session.screen;
        let verb = self.operation.verb();
        screen.line(&render_matches(screen, page));
        if yes || page.total == 0 {
            return Ok(());
        }
        terminal::prompt::confirm(
            screen,
            &format!("{verb} {}", count(page.total, "execution")),
            &format!("nothing was {}", self.operation.past_tense()),
            &format!("{verb} the matching executions"),
        )
    }

    async fn execute(
        &self,
        ids: impl Iterator<Item = ExecutionId>,
        tally: &mut Tally,
    ) -> Result<(), Failure> {
        let Some(execution_ids) = Several::of(ids) else {
            return Ok(());
        };
        let input = ManyInput {
            execution_ids,
            reason: self.reason.clone(),
            by: None,
        };
        let operation = self.operation.operation_name();
        let request = self
            .session
            .api
            .call_with_key(operation, &input, Some(&self.key));
        let output: ManyOutput = request.await.inspect_err(|failure| {
            if failure.is_outcome_unknown() {
                self.print_retry_hint();
            }
        })?;
        let screen = self.session.screen;
        screen.print_json_page(&output);
        for outcome in &output.outcomes {
            match outcome.result {
                OutcomeResult::Done => tally.done.push(outcome.execution_id),
                OutcomeResult::Refused => tally.rejected += 1,
                OutcomeResult::Unknown => tally.unknown += 1,
            }
            if outcome.result != OutcomeResult::Done {
                screen.line(&render_outcome(screen, outcome));
            }
        }
        for reached in output.position.iter().flat_map(Positions::iter) {
            tally.position.advance(reached);
        }
        let progress = format!("{} {}", tally.done.len(), self.operation.past_tense());
        screen.line(&screen.faint(&progress));
        Ok(())
    }

    fn finish(&self, tally: &Tally) -> Result<(), Failure> {
        let Tally {
            rejected: refused,
            unknown,
            ..
        } = *tally;
        if unknown > 0 {
            self.print_retry_hint();
            return Err(Failure::Unsuccessful(format!(
                "the outcome is unknown for {}, which may or may not have been {}",
                count(unknown as u64, "execution"),
                self.operation.past_tense()
            )));
        }
        if refused > 0 {
            return Err(Failure::Unsuccessful(format!(
                "{} could not be {}",
                count(refused as u64, "execution"),
                self.operation.past_tense()
            )));
        }
        Ok(())
    }

    fn print_retry_hint(&self) {
        if !self.session.screen.is_json() {
            eprintln!(
                "repeat the command with `--key {}` to get the outcome without applying anything twice",
                shell_quote(&self.key)
            );
        }
    }
}

/// Formats the number of matches by status, followed by the first few matches.
fn render_matches(screen: Screen, page: &ListOutput) -> String {
    let Some(first) = page.items.get(..PREVIEW_COUNT.min(page.items.len())) else {
        return String::new();
    };
    let statuses = page.counts.iter().flatten();
    let listed: Vec<_> = statuses
        .map(|(status, number)| format!("{number} {}", status.as_str()))
        .collect();
    let mut text = format!("{} matched", count(page.total, "execution"));
    if !listed.is_empty() {
        text = format!("{text}: {}", listed.join(", "));
    }
    if first.is_empty() {
        return text;
    }
    let more = page.total.saturating_sub(first.len() as u64);
    let more = if more == 0 {
        String::new()
    } else {
        format!("\n{}", screen.faint(&format!("and {more} more")))
    };
    format!("{text}\n{}{more}", execution_list::table(screen, first))
}

fn render_outcome(screen: Screen, outcome: &Outcome) -> String {
    let code = outcome
        .code
        .as_deref()
        .map(sanitize_text)
        .unwrap_or_default();
    let detail = outcome
        .detail
        .as_deref()
        .map(sanitize_text)
        .unwrap_or_default();
    format!(
        "{}  {}  {detail}",
        outcome.execution_id,
        screen.alert(&code)
    )
}
