//! Reports for a period, with one row per vote, automatic decision, intervention or change.
//!
//! * `steps`: votes and automatic decisions; `titles`: what each call does
//! * `interventions`: corrections, resolutions, retries, pauses and cancellations
//! * `changes`: changes to principals, policies, skills, holds, schedules and notification rules
//! * [`erasures`]: the tombstones of erased executions, tasks and schedules
//! * [`period`]: the period and its time zone
//! * [`table`]: writes rows as CSV or JSON Lines

mod changes;
pub mod erasures;
mod interventions;
pub mod period;
mod steps;
pub mod table;
mod titles;

use std::io::Write;

use client::failure::Failure;
use contracts::{
    event::EventName, facts::Actor, ids::WorkspaceId, record::RecordedEvent, subject::AggregateKind,
};
use journal::erased::Stub;
use replay::export::{erasure_watch::ErasureWatch, file::Message};

use self::{
    changes::Changes, erasures::Erasures, interventions::Interventions, period::Period,
    steps::Steps, table::Table,
};
use crate::{recording::Recording, remote::Filter};

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum ReportKind {
    /// Votes to approve or reject a step
    Approvals,
    /// Steps that policy allowed without approval, or denied
    Decisions,
    /// Corrections, resolutions, retries, pauses and cancellations
    Interventions,
    /// Changes to users, policies, skills, holds, schedules and notification rules
    Changes,
    /// Erased executions, tasks and schedules, with their remaining summaries
    Erasures,
}

/// The cells of a row that are specific to one kind of report.
type Cells = Vec<String>;

/// Folds events into rows.
trait RowSource {
    /// Returns the rows that an event produces. Every event must be applied, including those before the period.
    fn apply(&mut self, recorded: &RecordedEvent, period: &Period) -> Vec<Cells>;

    /// Returns the row for an erased event, and the event that dates it.
    fn apply_stub(&mut self, _: &Stub, _: &Period) -> Option<(&RecordedEvent, Cells)> {
        None
    }
}

impl ReportKind {
    pub fn columns(self) -> Vec<&'static str> {
        let specific = match self {
            Self::Approvals => [&steps::STEP_COLUMNS[..], &steps::VOTE_COLUMNS].concat(),
            Self::Decisions => [&steps::STEP_COLUMNS[..], &steps::DECISION_COLUMNS].concat(),
            Self::Interventions => interventions::COLUMNS.to_vec(),
            Self::Changes => changes::COLUMNS.to_vec(),
            Self::Erasures => erasures::COLUMNS.to_vec(),
        };
        [
            &["time", "workspace"],
            &specific[..],
            &["event_id"],
            self.last_columns(),
        ]
        .concat()
    }

    /// The columns after `event_id`. A new column goes here, because a script may read the others by position.
    const fn last_columns(self) -> &'static [&'static str] {
        match self {
            Self::Approvals | Self::Decisions => &["summary"],
            Self::Interventions | Self::Changes | Self::Erasures => &[],
        }
    }

    /// Selects the events that the report needs. A row can depend on events before the period.
    pub fn filter(self, period: &Period) -> Filter {
        let types = match self {
            Self::Approvals | Self::Decisions => {
                let all = EventName::ALL.into_iter();
                all.filter(|name| steps::reads(*name)).collect()
            }
            Self::Interventions => interventions::EVENTS.to_vec(),
            Self::Erasures => vec![EventName::ErasureRecorded],
            Self::Changes => {
                let all = EventName::ALL.into_iter();
                all.filter(|name| name.aggregate().in_catalogue()).collect()
            }
        };
        Filter {
            types: Some(types),
            until: period.until,
            ..Filter::default()
        }
    }

    /// Returns the kind of history whose erasure removes rows from the report.
    const fn erasable_source(self) -> Option<AggregateKind> {
        match self {
            Self::Approvals | Self::Decisions | Self::Interventions => {
                Some(AggregateKind::Execution)
            }
            Self::Changes => Some(AggregateKind::Schedule),
            Self::Erasures => None,
        }
    }

    fn row_source(self) -> Box<dyn RowSource + Send> {
        match self {
            Self::Approvals => Box::new(Steps::votes()),
            Self::Decisions => Box::new(Steps::decisions()),
            Self::Interventions => Box::new(Interventions),
            Self::Erasures => Box::new(Erasures::default()),
            Self::Changes => Box::new(Changes::default()),
        }
    }
}

/// Writes the rows in log order, and returns their number. Fails instead of omitting an event that cannot be read.
pub async fn write_rows<W: Write>(
    kind: ReportKind,
    mut recording: Recording,
    (period, workspace): (&Period, Option<&WorkspaceId>),
    table: &mut Table<W>,
    watch: &mut ErasureWatch,
) -> Result<u64, Failure> {
    let mut source = kind.row_source();
    let mut count = 0;
    let mut erased = 0;
    let mut write = |recorded: &RecordedEvent, mut cells: Cells| {
        if !period.contains(recorded.time()) {
            return Ok(());
        }
        count += 1;
        let start = vec![
            period.format(recorded.time()),
            recorded.subject.aggregate.workspace().to_string(),
        ];
        let last = cells.split_off(cells.len() - kind.last_columns().len());
        table.write_row(&[start, cells, vec![recorded.id().to_string()], last].concat())
    };
    let is_live = matches!(recording, Recording::Api(_));
    // The API has already checked the workspace.
    let mut missing = if is_live { None } else { workspace };
    while let Some(Message { entry, is_modified }) = recording.next().await? {
        if is_live {
            watch
                .observe(&entry)
                .map_err(|error| Failure::Inconclusive(Box::new(error)))?;
        }
        if !is_modified && let Some(stub) = entry.stub() {
            if workspace.is_none_or(|it| it == stub.subject.aggregate.workspace()) {
                erased += u64::from(
                    erasures::was_active(stub, period)
                        && Some(stub.subject.aggregate.kind()) == kind.erasable_source(),
                );
                source
                    .apply_stub(stub, period)
                    .map_or(Ok(()), |(record, cells)| write(record, cells))?;
            }
            continue;
        }
        let recorded = match &entry.recorded {
            Ok(recorded) if !is_modified => recorded,
            Ok(_) | Err(_) => {
                let stream = entry.position.stream.name();
                let sequence = entry.position.sequence;
                return Err(Failure::Unsuccessful(format!(
                    "the event at {stream}:{sequence} was modified or cannot be decoded: inspect it with `events \
                     show --event`, or upgrade `controlplane` if a newer release wrote it"
                )));
            }
        };
        let owner = recorded.subject.aggregate.workspace();
        missing = missing.filter(|wanted| *wanted != owner);
        if workspace.is_some_and(|wanted| wanted != owner && !owner.is_global()) {
            continue;
        }
        for cells in source.apply(recorded, period) {
            write(recorded, cells)?;
        }
    }
    if erased > 0
        && let Some(source) = kind.erasable_source()
    {
        let omitted = contracts::wording::count(erased, &format!("erased {}", source.as_str()));
        eprintln!("warning: the report omits {omitted}: see `report erasures`");
    }
    missing.map_or(Ok(count), |workspace| {
        Err(Failure::Usage(format!(
            "the file has no events of workspace `{workspace}`: check the spelling"
        )))
    })
}

/// Formats an optional value. An absent value is an empty cell.
fn cell(value: Option<impl ToString>) -> String {
    value.map(|it| it.to_string()).unwrap_or_default()
}

/// Returns the cells for an actor: its ID, its type, the principal that acted on its behalf, and its `nameSince`.
fn actor_cells(actor: Option<&Actor>) -> [String; 4] {
    let kind = actor.and_then(|it| serde_json::to_value(it.kind).ok());
    [
        cell(actor.map(|it| &it.id)),
        cell(kind.as_ref().and_then(serde_json::Value::as_str)),
        cell(actor.and_then(|it| it.via.as_ref())),
        cell(actor.and_then(|it| it.name_since)),
    ]
}
