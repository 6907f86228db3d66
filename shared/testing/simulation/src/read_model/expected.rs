//! The expected rows, derived from the events alone.
//!
//! * `catalogue`: skills and policies
//! * `schedules`: schedules

use std::collections::BTreeMap;

use contracts::{
    canonical::Digest,
    event::{Event, EventName},
    events::planner::RejectionCause,
    plan::{Mode, RiskTier, Start, Status, Verdict},
    position::Position,
    record::RecordedEvent,
    subject::{AggregateId, AggregateKind, Subject},
};
use domain::{
    evidence::tree,
    execution::{Block, Execution, ExecutionState, Stage, StepState},
    record,
};
use journal::{history, stored::Entry};

use super::{
    difference::Difference,
    rows::{
        APPROVALS, Cell, EVENTS, EXECUTIONS, ExpectedCell, POLICIES, POSITIONS, Rows, SCHEDULES,
        SKILLS, SUBTREES, integer, optional, text,
    },
};

mod catalogue;
mod schedules;

/// The stored events of one aggregate, in storage order.
#[derive(Default)]
struct Aggregate<'a> {
    events: Vec<&'a RecordedEvent>,
    /// True if one of its entries cannot be read.
    unreadable: bool,
}

impl Aggregate<'_> {
    fn is_valid(&self) -> bool {
        !self.unreadable && history::check(self.events.iter().copied()).is_ok()
    }
}

/// Returns the expected rows of every table after projecting exactly these entries.
pub fn expected_rows(entries: &[&Entry], builtins: bool) -> Result<Vec<Rows>, Difference> {
    let mut events = Rows::empty(&EVENTS);
    let mut reached: BTreeMap<String, u64> = BTreeMap::new();
    let statuses = execution_statuses(entries);
    for entry in entries {
        let (stream, sequence) = (entry.position.stream.name(), entry.position.sequence);
        let status_cells = statuses.get(&entry.position);
        let row = event_row(entry, status_cells)?;
        events.insert([text(&stream), integer(sequence)], row);
        let reached = reached.entry(stream).or_default();
        *reached = sequence.max(*reached);
    }
    let mut positions = Rows::empty(&POSITIONS);
    for (stream, sequence) in reached {
        positions.insert([text(&stream)], [integer(sequence)]);
    }
    let subtrees = subtrees(entries);
    let (mut executions, mut approvals) = (Rows::empty(&EXECUTIONS), Rows::empty(&APPROVALS));
    let (mut skills, mut policies) = (Rows::empty(&SKILLS), Rows::empty(&POLICIES));
    let mut schedules = Rows::empty(&SCHEDULES);
    if builtins {
        catalogue::add_builtin_rows(&mut skills);
    }
    for (id, aggregate) in aggregates(entries) {
        match id.kind() {
            AggregateKind::Execution => {
                add_execution_rows(&aggregate, &mut executions, &mut approvals);
            }
            AggregateKind::Skill | AggregateKind::Policy | AggregateKind::Schedule
                if !aggregate.is_valid() =>
            {
                return Err(Difference::Corrupt(id));
            }
            AggregateKind::Skill => catalogue::add_skill_rows(&id, &aggregate.events, &mut skills),
            AggregateKind::Policy => {
                catalogue::add_policy_rows(&id, &aggregate.events, &mut policies)?;
            }
            AggregateKind::Schedule => {
                schedules::add_schedule_row(&id, &aggregate.events, &mut schedules);
            }
            AggregateKind::Incident
            | AggregateKind::Budget
            | AggregateKind::Task
            | AggregateKind::Hold
            | AggregateKind::Principal => {}
        }
    }
    Ok(vec![
        positions, events, subtrees, executions, approvals, skills, policies, schedules,
    ])
}

/// Returns the rows of `subtrees`: the Merkle root of each group of 256 events in a stream. No simulated history is
/// long enough to fill a larger subtree.
fn subtrees(entries: &[&Entry]) -> Rows {
    let mut streams: BTreeMap<String, BTreeMap<u64, Digest>> = BTreeMap::new();
    for entry in entries {
        let leaves = streams.entry(entry.position.stream.name()).or_default();
        let leaf = tree::leaf(entry.raw.hash().bytes());
        leaves.insert(entry.position.sequence, leaf);
    }
    let mut rows = Rows::empty(&SUBTREES);
    for (stream, leaves) in streams {
        let leaves: Vec<Digest> = leaves.into_values().collect();
        for (number, leaves) in leaves.chunks_exact(256).enumerate() {
            let root = tree::hash_subtree(leaves.to_vec());
            let hash = optional(root, |root| Cell::Blob(root.bytes().to_vec()));
            let key = [text(&stream), integer(8), integer(number)];
            rows.insert(key, [hash]);
        }
    }
    rows
}

/// Returns whether the log contains nothing that would raise an incident.
pub fn is_incident_free(entries: &[Entry]) -> bool {
    let entries: Vec<&Entry> = entries.iter().collect();
    let legal = |aggregate: &Aggregate<'_>| {
        let fold = Execution::fold(aggregate.events.iter().copied());
        !matches!(fold, Execution::Corrupt(_))
    };
    entries
        .iter()
        .all(|entry| entry.recorded.is_ok() || entry.stub().is_some())
        && aggregates(&entries).iter().all(|(id, aggregate)| {
            aggregate.is_valid() && (id.kind() != AggregateKind::Execution || legal(aggregate))
        })
}

fn aggregates<'a>(entries: &[&'a Entry]) -> BTreeMap<AggregateId, Aggregate<'a>> {
    let mut aggregates: BTreeMap<AggregateId, Aggregate<'a>> = BTreeMap::new();
    for entry in entries {
        match &entry.recorded {
            Ok(recorded) => {
                let aggregate = recorded.subject.aggregate.clone();
                aggregates
                    .entry(aggregate)
                    .or_default()
                    .events
                    .push(recorded);
            }
            Err(_) if entry.stub().is_some() => {}
            Err(_) => {
                if let Ok(subject) = entry.raw.subject.parse::<Subject>() {
                    aggregates.entry(subject.aggregate).or_default().unreadable = true;
                }
            }
        }
    }
    aggregates
}

/// Returns the status of the execution after each of its events, and the requester for approval events.
fn execution_statuses(entries: &[&Entry]) -> BTreeMap<Position, [ExpectedCell; 2]> {
    let valid = aggregates(entries);
    let valid = |id: &AggregateId| valid.get(id).is_some_and(Aggregate::is_valid);
    let mut folds: BTreeMap<AggregateId, Execution> = BTreeMap::new();
    let mut statuses = BTreeMap::new();
    for entry in entries {
        let Ok(recorded) = &entry.recorded else {
            continue;
        };
        let id = &recorded.subject.aggregate;
        if id.kind() != AggregateKind::Execution {
            continue;
        }
        let before = folds.remove(id).unwrap_or(Execution::NeverReceived);
        let after = before.evolve(recorded);
        if let Some(run) = after.valid_state().and_then(|it| it.run()) {
            run.check_agenda();
        }
        let row = match &after {
            Execution::Valid(execution) if valid(id) => [
                ExpectedCell::Is(text(execution.status().as_str())),
                if is_approval_event(&recorded.event) {
                    ExpectedCell::Json(serde_json::json!(execution.intent.actor))
                } else {
                    ExpectedCell::Is(Cell::Null)
                },
            ],
            Execution::Valid(_) | Execution::NeverReceived | Execution::Corrupt(_) => {
                [ExpectedCell::Any, ExpectedCell::Any]
            }
        };
        statuses.insert(entry.position, row);
        folds.insert(id.clone(), after);
    }
    statuses
}

/// Returns whether an event opens an approval request, is a vote on one, or ends the wait for votes.
fn is_approval_event(event: &Event) -> bool {
    let events = [
        EventName::StepBlocked,
        EventName::ExecutionApproved,
        EventName::ExecutionRejected,
        EventName::StepAnswered,
        EventName::ApproversChanged,
        EventName::VoteLapsed,
        EventName::CancelRequested,
        EventName::ExecutionStopping,
        EventName::ExecutionFailed,
    ];
    events.contains(&event.name())
}

fn event_row(
    entry: &Entry,
    status_cells: Option<&[ExpectedCell; 2]>,
) -> Result<Vec<ExpectedCell>, Difference> {
    let subject = entry.raw.subject.parse::<Subject>().ok();
    let subject = subject.as_ref();
    let recorded = entry.recorded.as_ref().ok();
    let error = entry.recorded.as_ref().err();
    let erased = entry
        .stub()
        .and_then(|it| Some(&it.tombstone.as_ref()?.summary))
        .filter(|it| it.execution.is_some());
    let nulls = [
        Cell::Null,
        optional(erased.and_then(|it| it.requester.as_ref()), text),
    ]
    .map(ExpectedCell::Is);
    let status_cells = status_cells.unwrap_or(&nulls).clone();
    let is_copied =
        entry.position.stream == contracts::position::StreamId::Catalogue || error.is_some();
    let copy = |cell| if is_copied { cell } else { Cell::Null };
    let row = [
        copy(text(&entry.raw.subject)),
        optional(subject, |it| text(it.aggregate.workspace())),
        optional(subject, |it| text(it.aggregate.kind().as_str())),
        optional(subject, |it| text(it.aggregate.id())),
        optional(subject, |it| integer(it.version)),
        optional(subject, |it| text(it.event.as_str())),
        optional(
            recorded
                .map(RecordedEvent::time)
                .or(erased.map(|it| it.updated_at)),
            |it| integer(it.as_millis()),
        ),
        optional(entry.stored_at, |at| integer(at.as_millis())),
        Cell::Blob(entry.raw.hash().bytes().to_vec()),
        copy(text(&serde_json::to_string(&entry.raw.headers)?)),
        copy(Cell::Blob(entry.raw.payload.to_vec())),
        integer(entry.raw.bytes() as u64),
        optional(error, |it| text(&journal::format_error_chain(it))),
    ];
    Ok(row
        .map(ExpectedCell::from)
        .into_iter()
        .chain(status_cells)
        .collect())
}

fn add_execution_rows(aggregate: &Aggregate<'_>, executions: &mut Rows, approvals: &mut Rows) {
    let Some(Event::IntentReceived(intent)) = aggregate.events.first().map(|it| &it.event) else {
        return;
    };
    let state = Execution::fold(aggregate.events.iter().copied());
    let id = || text(&intent.execution_id);
    let workspace = || {
        optional(aggregate.events.first(), |it| {
            text(it.subject.aggregate.workspace())
        })
    };
    let execution = match &state {
        Execution::Valid(execution) if aggregate.is_valid() => execution,
        Execution::NeverReceived | Execution::Valid(_) | Execution::Corrupt(_) => {
            executions.insert([workspace(), id()], corrupt_row());
            return;
        }
    };
    let open = open_blocks(execution);
    // Ignore result collection events, because they do not change the execution's `updated_at`.
    let last = aggregate
        .events
        .iter()
        .rfind(|it| !it.event.is_collection());
    let summary = record::record(execution);
    executions.insert(
        [workspace(), id()],
        [
            integer(aggregate.events.len()),
            text(execution.status().as_str()),
            optional(summary.verdict.map(Verdict::as_str), text),
            optional(summary.risk_tier.map(RiskTier::as_str), text),
            optional(summary.requires_approval, integer),
            integer(open.len()),
            integer(unknown_outcome_bit(execution) | wait_bits(execution, !open.is_empty())),
            text(&intent.actor.id),
            optional(intent.channel_key.as_ref(), text),
            text(&intent.text),
            text(&intent.text.to_lowercase()),
            optional(execution.compiled(), |it| text(&it.deterministic_hash)),
            optional(error_code(execution, &aggregate.events), text),
            integer(intent.received_at.as_millis()),
            optional(last, |it| integer(it.time().as_millis())),
            optional(intent.schedule.as_ref(), |run| text(&run.id)),
            // A skipped run does not count as the last run of its schedule.
            optional(
                intent.schedule.as_ref().filter(|run| run.after.is_none()),
                |run| integer(run.at.as_millis()),
            ),
        ],
    );
    for (step, row) in open {
        approvals.insert([workspace(), id(), text(&step)], row);
    }
}

/// Returns bit 32 of the `waits` column, which is set if a step has an unknown outcome, or gets one on a retry because it
/// may have run before a restore. It stays set after the execution has finished.
fn unknown_outcome_bit(execution: &ExecutionState) -> i64 {
    let mut steps = execution.steps().into_iter().flat_map(BTreeMap::values);
    let is_unknown = steps.any(|step| !step.unknown_outcomes.is_empty());
    let record = record::record(execution);
    let is_unchecked = record.unchecked.is_some() && record.may_retry == Some(true);
    i64::from(is_unknown || is_unchecked) << 32
}

/// Returns the bits of the `waits` column that show what an execution is waiting for. From bit 0 upward: a draft, a
/// manual start, approval, a resume, a retry, an asynchronous result, a `core.wait` timer, a hold to be lifted, a
/// signal, and a slot of a concurrency limit.
fn wait_bits(execution: &ExecutionState, votes: bool) -> i64 {
    let is_stopping = execution.stop.is_some();
    if is_stopping && !matches!(execution.stage, Stage::Running(_)) {
        return 0;
    }
    match &execution.stage {
        Stage::AwaitingDraft { .. } => 1,
        Stage::Verified(verified) => {
            let is_manual =
                execution.intent.start == Start::Manual && execution.intent.mode != Mode::Observe;
            let blocked = verified.evaluated.verdict.verdict == Verdict::Blocked;
            i64::from(is_manual && verified.start.is_none() && !blocked) << 1
        }
        Stage::Running(run) => {
            let runnable = run
                .steps
                .iter()
                .filter(|(_, it)| it.compensates.is_some() == is_stopping);
            let step_bits = runnable.map(|(id, step)| match &step.state {
                StepState::Pending | StepState::RetryWait { .. } if step.held.is_some() => {
                    i64::from(is_stopping || !run.paused) << 7
                }
                StepState::Pending | StepState::RetryWait { .. } if step.queued.is_some() => {
                    let is_backup = step.queued.as_ref().is_some_and(|it| it.limit.is_backup());
                    i64::from(is_stopping || !run.paused) << if is_backup { 12 } else { 9 }
                }
                StepState::RetryWait { .. } => 1 << 4,
                StepState::Accepted { .. } => 1 << 5,
                StepState::Started(_) => {
                    let planned = run.evaluated.compiled.plan.step(id);
                    match planned.map(|it| it.uses.key.as_str()) {
                        Some("core.wait" | "core.date") => 1 << 6,
                        Some("core.signal") => 1 << 8,
                        Some(_) | None => 0,
                    }
                }
                StepState::Pending
                | StepState::Proposed { .. }
                | StepState::Completed { .. }
                | StepState::Failed { .. }
                | StepState::Skipped { .. } => 0,
            });
            let run_bits = i64::from(votes) << 2 | i64::from(run.paused && !is_stopping) << 3;
            step_bits.fold(run_bits, |all, bit| all | bit)
        }
        Stage::Received
        | Stage::Drafted { .. }
        | Stage::DraftRejected { .. }
        | Stage::Compiled { .. }
        | Stage::Rejected { .. }
        | Stage::Completed { .. }
        | Stage::Failed { .. } => 0,
    }
}

/// Returns the row of an execution with a corrupt history. Columns that depend on its earlier state may have any
/// value.
fn corrupt_row() -> Vec<ExpectedCell> {
    let mut row = vec![ExpectedCell::Any; EXECUTIONS.columns.len() - 2];
    let named = EXECUTIONS.columns.iter().skip(2);
    for (column, expected) in named.zip(&mut row) {
        match *column {
            "status" => *expected = text(Status::Corrupt.as_str()).into(),
            "error_code" => *expected = text("AGGREGATE_CORRUPT").into(),
            "waiting" | "waits" => *expected = integer(0).into(),
            _ => {}
        }
    }
    row
}

/// Returns the error code of an execution that failed or was rejected. Events that may follow the final event, such
/// as late results and manual resolutions, are ignored.
fn error_code(execution: &ExecutionState, events: &[&RecordedEvent]) -> Option<&'static str> {
    let is_single = execution
        .compiled()
        .is_some_and(|it| it.plan.steps.len() == 1);
    let mut last_run = events
        .iter()
        .rev()
        .take_while(|it| !matches!(it.event, Event::RetryRequested(_)));
    let is_declined =
        last_run.any(|it| matches!(&it.event, Event::StepAnswered(answer) if !answer.confirmed));
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "only these two events finish an execution unsuccessfully"
    )]
    let code = |event: &Event| match event {
        Event::ExecutionFailed(_) if is_single && is_declined => Some("NOT_CONFIRMED"),
        Event::ExecutionFailed(failed) => Some(failed.error_code.as_str()),
        Event::PlanRejected(rejected) => Some(match rejected.cause {
            RejectionCause::Compile => "compile",
            RejectionCause::DraftTimeout => "draft_timeout",
            RejectionCause::Policy => "policy",
        }),
        _ => None,
    };
    let mut events = events.iter().rev();
    let last = events.find(|it| {
        !matches!(
            it.event,
            Event::StepReported(_)
                | Event::StepCompleted(_)
                | Event::StepResolved(_)
                | Event::StepCorrected(_)
                | Event::StepReopened(_)
                | Event::CallerReported(_)
        )
    });
    let last = last.filter(|_| execution.is_finished())?;
    code(&last.event)
}

fn votes(block: &Block) -> serde_json::Value {
    let votes = block.votes.iter();
    votes
        .map(|(by, vote)| serde_json::json!({ "by": by, "approvedAt": vote.at }))
        .collect()
}

/// Returns the rows for approval requests that are waiting for votes, by step. A request is open while it lacks
/// votes, its step is waiting, and the step can run: a regular step in a running execution, or a compensation in a
/// stopping one.
fn open_blocks(execution: &ExecutionState) -> Vec<(String, Vec<ExpectedCell>)> {
    let Stage::Running(run) = &execution.stage else {
        return Vec::new();
    };
    let is_stopping = execution.stop.is_some();
    let runnable = run
        .steps
        .iter()
        .filter(|(_, it)| it.compensates.is_some() == is_stopping);
    let open = runnable.filter_map(|(step, state)| {
        let block = state.open_block()?;
        let opened = &block.opened;
        let rule = &opened.approval;
        // The intent's deadline also ends a request, except in a rollback.
        let expires_at = match execution.deadline_at {
            Some(deadline) if !is_stopping => deadline.min(opened.expires_at),
            Some(_) | None => opened.expires_at,
        };
        let tier = run
            .verdict(opened.item.as_ref().unwrap_or(step))
            .map_or(block.tier, |verdict| verdict.tier);
        let row = vec![
            text(&opened.block_id).into(),
            text(tier.as_str()).into(),
            text(&opened.plan_hash).into(),
            text(&opened.inputs_digest).into(),
            integer(rule.plan_hash_required).into(),
            integer(rule.quorum).into(),
            ExpectedCell::Json(votes(block)),
            ExpectedCell::Json(serde_json::json!(rule.eligible)),
            text(&opened.reason).into(),
            integer(opened.blocked_at.as_millis()).into(),
            integer(expires_at.as_millis()).into(),
        ];
        Some((step.to_string(), row))
    });
    open.collect()
}
