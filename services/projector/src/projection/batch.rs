//! A batch of events: the changes derived from it, and the transaction that stores them.

use std::{
    collections::{BTreeSet, HashMap},
    mem,
    sync::Arc,
};

use contracts::{
    ids::WorkspaceId,
    position::Positions,
    record::Recorded,
    subject::{AggregateId, AggregateKind},
};
use domain::{
    execution::Execution,
    record::{self, progress::Progress},
    schedule::Schedule,
    skill::Skill,
};
use futures::{StreamExt as _, TryStreamExt as _};
use host::incident::Incident;
use journal::{history::Fault, stored::Entry};

use super::{Model, Stored, incidents};
use crate::{
    database::{
        rows::{EventRow, ExecutionRow, PolicyRow, Requester, ScheduleRow, SkillRow, Standing},
        write::{self, Write, WriteError},
    },
    effects::Effects,
    feed::parameters::OF_APPROVALS,
    folds::{Fold, Folds, Tale, held},
    history::{self, Break},
};

impl Model {
    /// Makes one attempt to store a batch. Returns the execution state after each event, or `None` if the service
    /// is stopping.
    pub(super) async fn store_once(
        &mut self,
        entries: &[Entry],
    ) -> Result<Option<Vec<Option<Standing>>>, WriteError> {
        let mut reached = self.reached.clone();
        let mut ordinal = self.ordinal;
        for entry in entries {
            reached.advance(entry.position);
        }
        let mut write = write::begin(&mut self.writer.connection).await?;
        // Do this first, to ensure that everything read below was stored by this process.
        write.advance(&self.reached, &reached).await?;
        let begun = write.begun(first_events(entries, &self.folds)).await?;
        let mut batch = Batch {
            write,
            folds: &mut self.folds,
            begun,
            events: Vec::with_capacity(entries.len()),
            executions: Vec::new(),
            places: HashMap::new(),
            others: BTreeSet::new(),
            versions: BTreeSet::new(),
            incidents: Vec::new(),
            reported: Vec::new(),
        };
        for entry in entries {
            ordinal += 1;
            batch.take(entry, ordinal).await?;
        }
        for incident in &batch.incidents {
            if let Stored::Stopped = incidents::raise(&self.host, incident).await {
                return Ok(None);
            }
        }
        let standings = batch.store(&self.reached, &reached).await?;
        self.reached = reached;
        self.ordinal = ordinal;
        Ok(Some(standings))
    }
}

/// The changes derived from a batch of events, within its transaction.
struct Batch<'w, 'e> {
    write: Write<'w>,
    folds: &'w mut Folds,
    /// Executions that have no stored events before this batch.
    begun: BTreeSet<&'e AggregateId>,
    events: Vec<EventRow<'e>>,
    executions: Vec<(AggregateId, Fold)>,
    /// The index of each execution in `executions`.
    places: HashMap<AggregateId, usize>,
    /// The affected skills, policies and schedules. They are folded from the database after this batch's events
    /// have been stored.
    others: BTreeSet<AggregateId>,
    /// The versions seen for aggregates that are not folded here, used to detect a version that was written twice.
    versions: BTreeSet<(AggregateId, u64)>,
    /// Incidents detected in this batch.
    incidents: Vec<Incident>,
    /// Events of incidents that were already raised.
    reported: Vec<&'e Recorded>,
}

impl<'e> Batch<'_, 'e> {
    async fn take(&mut self, entry: &'e Entry, ordinal: i64) -> Result<(), WriteError> {
        let row = EventRow::of(entry, ordinal);
        let recorded = match &entry.recorded {
            Ok(recorded) => recorded,
            Err(error) => {
                self.incidents
                    .push(incidents::unreadable(&entry.raw.subject, error));
                if let Some(subject) = &row.subject {
                    self.take_unreadable(&subject.aggregate).await?;
                }
                self.events.push(row);
                return Ok(());
            }
        };
        self.events.push(row);
        let aggregate = &recorded.subject.aggregate;
        match aggregate.kind() {
            AggregateKind::Execution => {
                return self.take_execution(entry, recorded).await;
            }
            AggregateKind::Skill | AggregateKind::Policy | AggregateKind::Schedule => {
                self.others.insert(aggregate.clone());
            }
            AggregateKind::Incident => self.reported.push(recorded),
            AggregateKind::Budget | AggregateKind::Hold => {}
        }
        let version = recorded.version();
        let twice = !self.versions.insert((aggregate.clone(), version))
            || self.write.has_version(aggregate, version).await?;
        if twice {
            let broken = Break::fault(recorded, &Fault::Forked { version });
            self.incidents.push(incidents::broken(recorded, &broken));
        }
        Ok(())
    }

    async fn take_execution(
        &mut self,
        entry: &Entry,
        recorded: &Recorded,
    ) -> Result<(), WriteError> {
        let Some(fold) = self.fold_of(&recorded.subject.aggregate).await? else {
            return Ok(());
        };
        let bytes = entry.raw.payload.len();
        fold.bytes += bytes;
        fold.held += held(&recorded.event, bytes);
        fold.sequence = entry.position.sequence;
        let (tale, broken) = match mem::replace(&mut fold.tale, Tale::Broken) {
            Tale::Sound(state) => next(state, recorded),
            Tale::Broken => (Tale::Broken, None),
        };
        if let Tale::Sound(_) = &tale {
            fold.effects.take(&recorded.event);
            fold.progress.take(&recorded.event);
        }
        fold.tale = tale;
        let standing = standing(fold)?;
        let asks = OF_APPROVALS.contains(&recorded.event.name());
        let requester = fold.requester.as_ref().filter(|_| asks);
        let requester = requester.map(|requester| Arc::clone(&requester.json));
        if let Some(row) = self.events.last_mut() {
            row.requester = requester.filter(|_| standing.as_ref().is_some_and(is_asked_for));
            row.standing = standing;
        }
        if let Some(broken) = broken {
            self.incidents.push(incidents::broken(recorded, &broken));
        }
        Ok(())
    }

    async fn take_unreadable(&mut self, aggregate: &AggregateId) -> Result<(), WriteError> {
        match aggregate.kind() {
            AggregateKind::Execution => {
                if let Some(fold) = self.fold_of(aggregate).await? {
                    fold.tale = Tale::Broken;
                }
            }
            AggregateKind::Skill | AggregateKind::Policy | AggregateKind::Schedule => {
                self.others.insert(aggregate.clone());
            }
            AggregateKind::Incident | AggregateKind::Budget | AggregateKind::Hold => {}
        }
        Ok(())
    }

    /// Returns the fold up to the preceding event, from this batch, the cache, or the stored events.
    async fn fold_of(&mut self, aggregate: &AggregateId) -> Result<Option<&mut Fold>, WriteError> {
        let place = if let Some(place) = self.places.get(aggregate) {
            *place
        } else {
            let fold = match self.folds.take(aggregate) {
                Some(fold) => fold,
                None if self.begun.remove(aggregate) => Fold::of_nothing(),
                None => self.stored_fold(aggregate).await?,
            };
            let place = self.executions.len();
            self.places.insert(aggregate.clone(), place);
            self.executions.push((aggregate.clone(), fold));
            place
        };
        Ok(self.executions.get_mut(place).map(|(_, fold)| fold))
    }

    async fn stored_fold(&mut self, aggregate: &AggregateId) -> Result<Fold, WriteError> {
        let (mut tale, mut bytes, mut kept) = (Tale::Sound(Execution::NeverReceived), 0, 0);
        let (mut effects, mut progress) = (Effects::default(), Progress::default());
        // Read events one at a time, because an execution's history may not fit in memory.
        let mut stored = self.write.events_of(aggregate);
        while let Some(raw) = stored.try_next().await? {
            bytes += raw.payload.len();
            tale = match (tale, raw.decode()) {
                (Tale::Sound(state), Ok(recorded)) => {
                    kept += held(&recorded.event, raw.payload.len());
                    let tale = next(state, &recorded).0;
                    if let Tale::Sound(_) = &tale {
                        effects.take(&recorded.event);
                        progress.take(&recorded.event);
                    }
                    tale
                }
                (Tale::Sound(_), Err(_)) | (Tale::Broken, _) => Tale::Broken,
            };
        }
        drop(stored);
        // The changes so far are already stored.
        let _ = effects.changes();
        let row = row(&tale);
        Ok(Fold {
            bytes,
            held: kept,
            sequence: 0,
            waiting: row.as_ref().is_some_and(|row| !row.approvals.is_empty()),
            skills: row.map(|row| row.skills()).unwrap_or_default(),
            tale,
            requester: None,
            effects,
            progress,
        })
    }

    async fn store(
        self,
        before: &Positions,
        reached: &Positions,
    ) -> Result<Vec<Option<Standing>>, WriteError> {
        let Self {
            mut write,
            folds,
            events,
            mut executions,
            others,
            reported,
            ..
        } = self;
        write.events(&events).await?;
        write.trees(before, reached).await?;
        // Sort the rows, so that adjacent database rows are written consecutively.
        executions.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        execution_rows(&mut write, &mut executions).await?;
        for aggregate in &others {
            other_rows(&mut write, aggregate).await?;
        }
        for recorded in reported {
            write.incident(recorded).await?;
        }
        write.commit().await?;
        for (aggregate, fold) in executions {
            if is_under_way(&fold.tale) {
                folds.keep(aggregate, fold);
            }
        }
        Ok(events.into_iter().map(|row| row.standing).collect())
    }
}

/// Applies an event to the fold. If the event breaks the history, also returns the reason.
fn next(state: Execution, recorded: &Recorded) -> (Tale, Option<Break>) {
    if let Err(fault) = history::follows(state.head(), recorded) {
        return (Tale::Broken, Some(Break::fault(recorded, &fault)));
    }
    match state.evolve(recorded) {
        Execution::Corrupt(corruption) => {
            let broken = Break::illegal(recorded, &corruption);
            (Tale::Broken, Some(broken))
        }
        sound @ (Execution::NeverReceived | Execution::Known(_)) => (Tale::Sound(sound), None),
    }
}

/// Builds the row of an execution whose history is intact.
fn row(tale: &Tale) -> Option<ExecutionRow> {
    match tale {
        Tale::Sound(Execution::Known(known)) => Some(ExecutionRow::of(known)),
        Tale::Sound(Execution::NeverReceived | Execution::Corrupt(_)) | Tale::Broken => None,
    }
}

fn standing(fold: &mut Fold) -> Result<Option<Standing>, WriteError> {
    let known = match &fold.tale {
        Tale::Sound(Execution::Known(known)) => known,
        Tale::Sound(Execution::NeverReceived) => return Ok(None),
        Tale::Sound(Execution::Corrupt(_)) | Tale::Broken => return Ok(Some(Standing::broken())),
    };
    let requester = match &mut fold.requester {
        Some(requester) => requester,
        none @ None => none.insert(Requester::of(known)?),
    };
    Ok(Some(Standing {
        status: known.status(),
        requester: Some(Arc::clone(&requester.actor)),
    }))
}

fn is_asked_for(standing: &Standing) -> bool {
    standing.requester.is_some()
}

/// Returns the executions whose first event is in the batch.
fn first_events<'e>(entries: &'e [Entry], folds: &Folds) -> BTreeSet<&'e AggregateId> {
    let recorded = entries.iter().filter_map(|it| it.recorded.as_ref().ok());
    let first = recorded.filter(|it| it.version() == 1);
    let aggregates = first.map(|it| &it.subject.aggregate);
    aggregates
        .filter(|it| it.kind() == AggregateKind::Execution && !folds.has(it))
        .collect()
}

/// Returns whether more events are expected. Once an execution has finished, only a retry can follow.
fn is_under_way(tale: &Tale) -> bool {
    match tale {
        Tale::Sound(Execution::Known(known)) => !known.is_ended(),
        Tale::Sound(Execution::NeverReceived | Execution::Corrupt(_)) | Tale::Broken => false,
    }
}

/// Writes the rows of all executions with events in the batch.
async fn execution_rows(
    write: &mut Write<'_>,
    touched: &mut [(AggregateId, Fold)],
) -> Result<(), WriteError> {
    let mut rows = Vec::with_capacity(touched.len());
    let mut votes_changed = Vec::new();
    let mut skills = Vec::new();
    let mut effects = Vec::new();
    for (aggregate, fold) in touched {
        let (row, is_sound) = match &fold.tale {
            Tale::Sound(_) => (row(&fold.tale), true),
            Tale::Broken => (broken(write, aggregate).await?, false),
        };
        let Some(mut row) = row else {
            continue;
        };
        if !is_sound {
            fold.effects.end(row.record.updated_at);
            write.no_record(aggregate).await?;
        }
        if let Some(head) = fold.long() {
            fold.progress.tell(&mut row.record);
            write
                .record(aggregate, head, fold.sequence, &row.record)
                .await?;
        }
        for (step, stands) in fold.effects.changes() {
            match stands {
                Some(stands) => effects.push((&*aggregate, step, stands)),
                None => write.no_effect(aggregate, &step).await?,
            }
        }
        let waiting = !row.approvals.is_empty();
        if waiting || fold.waiting {
            votes_changed.push(rows.len());
        }
        fold.waiting = waiting;
        let used = row.skills();
        if used != fold.skills {
            // The stored skills of a corrupt history are unknown, so always remove them.
            if !fold.skills.is_empty() || !is_sound {
                write.no_execution_skills(aggregate).await?;
            }
            skills.extend(used.iter().map(|skill| (&*aggregate, skill.clone())));
        }
        fold.skills = used;
        rows.push(row);
    }
    write.executions(&rows).await?;
    write.execution_skills(&skills).await?;
    write.effects(&effects).await?;
    for row in votes_changed
        .into_iter()
        .filter_map(|index| rows.get(index))
    {
        write.approvals(row).await?;
    }
    Ok(())
}

/// Builds the row of an execution from the intact prefix of its corrupt history. Returns `None` if the first event
/// is already invalid. The history may not fit in memory, so events are streamed, which requires two passes.
async fn broken(
    write: &mut Write<'_>,
    aggregate: &AggregateId,
) -> Result<Option<ExecutionRow>, WriteError> {
    let (count, broken) = sound_events(write, aggregate).await?;
    let mut sound = Execution::NeverReceived;
    let mut stored = write.events_of(aggregate).take(count);
    while let Some(raw) = stored.try_next().await? {
        if let Ok(recorded) = raw.decode() {
            sound = sound.evolve(&recorded);
        }
    }
    Ok(sound.known().map(|known| {
        let row = ExecutionRow::of(known);
        match broken {
            None => row,
            Some(Break {
                version, at, cause, ..
            }) => {
                let at = at.unwrap_or(row.record.updated_at);
                ExecutionRow {
                    record: record::broken(row.record, version, at, cause),
                    approvals: Vec::new(),
                    ..row
                }
            }
        }
    }))
}

/// Returns the number of intact events at the start of a history, and the cause of the break.
async fn sound_events(
    write: &mut Write<'_>,
    aggregate: &AggregateId,
) -> Result<(usize, Option<Break>), WriteError> {
    let (mut count, mut sound) = (0, Execution::NeverReceived);
    let mut stored = write.events_of(aggregate);
    while let Some(raw) = stored.try_next().await? {
        let due = sound.head().map_or(1, |head| head.version + 1);
        let followed = match raw.decode() {
            Ok(recorded) => next(sound, &recorded),
            Err(error) => (Tale::Broken, Some(Break::unreadable(due, &error))),
        };
        match followed {
            (Tale::Sound(state), _) => sound = state,
            (Tale::Broken, broken) => return Ok((count, broken)),
        }
        count += 1;
    }
    Ok((count, None))
}

/// Writes the rows of a skill, a schedule, or a workspace's policies. There are few of these, and they rarely
/// change.
async fn other_rows(write: &mut Write<'_>, aggregate: &AggregateId) -> Result<(), WriteError> {
    let stored = write.history(aggregate).await?;
    let (events, _) = history::sound(&stored);
    let workspace: &WorkspaceId = aggregate.workspace();
    match aggregate.kind() {
        AggregateKind::Skill => {
            write
                .skills(&SkillRow::all(workspace, &Skill::fold(&events)))
                .await
        }
        AggregateKind::Policy => write.policies(&PolicyRow::all(workspace, &events)).await,
        AggregateKind::Schedule => {
            let row = ScheduleRow::of(workspace, &Schedule::fold(&events));
            match row {
                Some(row) => write.schedule(&row).await,
                None => Ok(()),
            }
        }
        AggregateKind::Execution
        | AggregateKind::Incident
        | AggregateKind::Budget
        | AggregateKind::Hold => Ok(()),
    }
}
