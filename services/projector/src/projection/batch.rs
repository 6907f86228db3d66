//! A batch of events: the changes derived from it, and the transaction that stores them.
//!
//! If an aggregate violates an invariant, its events are still stored, but the rows derived from them stay as they
//! were. Resolving the incident derives the rows of an execution again.

mod definitions;
mod rows;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    mem,
    sync::Arc,
};

use contracts::{
    event::{Event, Service},
    manifest::Effect,
    operations::intent::MCP_CHANNEL,
    position::{Positions, StreamId},
    record::RecordedEvent,
    subject::{AggregateId, AggregateKind},
};
use domain::{
    catalogue::Catalogue,
    execution::{EffectiveStep, Execution, ExecutionState},
};
use futures::TryStreamExt as _;
use host::{
    failpoint,
    incident::Incident,
    invariant::{self, Violation, contain, contain_async},
    process::Host,
};
use journal::{Journal, history::HistoryError, stored::Entry};

use self::{definitions::definition_rows, rows::execution_rows};
use super::{Model, StoreOutcome, incidents};
use crate::{
    database::{
        messages,
        rows::{EventRow, ExecutionRow, Requester, StateAfterEvent},
        write::{self, Write, WriteError},
    },
    feed::parameters::APPROVAL_EVENTS,
    folds::{Fold, FoldState, Folds, retained_size},
    history::{self, HistoryBreak},
    outcomes, outdated, secrets,
};

impl Model {
    /// Makes one attempt to store a batch. Returns the execution state after each event, or `None` if the service
    /// is stopping.
    pub(super) async fn store_once(
        &mut self,
        entries: &[Entry],
    ) -> Result<Option<Vec<Option<StateAfterEvent>>>, WriteError> {
        let mut reached = self.reached.clone();
        let mut ordinal = self.ordinal;
        for entry in entries {
            reached.advance(entry.position);
        }
        let cited = secrets::cited_catalogue(entries.iter().flat_map(|it| &it.recorded));
        let catalogue = secrets::catalogue(&self.host, cited.max(reached.get(StreamId::Catalogue)))
            .await
            .map_err(messages::MessageError::from)?;
        let mut write = write::begin(&mut self.writer.connection).await?;
        // Advance the positions first. This fails if another process has written to the database, so the reads
        // below see only this process's rows.
        write.advance(&self.reached, &reached).await?;
        let begun = write
            .new_aggregates(first_events(entries, &self.folds))
            .await?;
        let mut batch = Batch {
            write,
            log: self.host.journal.as_ref(),
            folds: &mut self.folds,
            catalogue: &catalogue,
            before: &self.reached,
            new_executions: begun,
            events: Vec::with_capacity(entries.len()),
            executions: Vec::new(),
            indexes: HashMap::new(),
            others: BTreeSet::new(),
            versions: BTreeSet::new(),
            incidents: Vec::new(),
            reported: Vec::new(),
            violations: Violations::new(),
        };
        for entry in entries {
            ordinal += 1;
            batch.apply(entry, ordinal).await?;
        }
        for incident in &batch.incidents {
            if let StoreOutcome::Stopped = incidents::raise(&self.host, incident).await {
                return Ok(None);
            }
        }
        let Some(states) = batch.store(&self.host, &reached).await? else {
            return Ok(None);
        };
        self.reached = reached;
        self.ordinal = ordinal;
        Ok(Some(states))
    }
}

/// The changes derived from a batch of events, within its transaction.
struct Batch<'w, 'e> {
    write: Write<'w>,
    log: &'w dyn Journal,
    folds: &'w mut Folds,
    catalogue: &'w Catalogue,
    /// The positions of the read model without this batch.
    before: &'w Positions,
    /// Executions that have no stored events before this batch.
    new_executions: BTreeSet<&'e AggregateId>,
    events: Vec<EventRow<'e>>,
    executions: Vec<(AggregateId, Fold)>,
    /// The index of each execution in `executions`.
    indexes: HashMap<AggregateId, usize>,
    /// The affected skills, policies and schedules. They are folded from the database after this batch's events
    /// have been stored.
    others: BTreeSet<AggregateId>,
    /// The versions seen for aggregates that are not folded here, used to detect a version that was written twice.
    versions: BTreeSet<(AggregateId, u64)>,
    /// Incidents detected in this batch.
    incidents: Vec<Incident>,
    /// Incident events from the log, which are written to the `incidents` table.
    reported: Vec<&'e RecordedEvent>,
    violations: Violations,
}

/// The aggregates whose rows a batch leaves unchanged, each with the invariant that it violated.
type Violations = BTreeMap<AggregateId, Violation>;

impl<'e> Batch<'_, 'e> {
    async fn apply(&mut self, entry: &'e Entry, ordinal: i64) -> Result<(), WriteError> {
        if self.is_erased(entry).await? {
            self.events.push(EventRow::of_stub(entry, ordinal));
            return Ok(());
        }
        if outdated::is_unapplied_erasure(&mut self.write, entry).await? {
            return Err(messages::MessageError::Erased.into());
        }
        let row = EventRow::of(entry, ordinal);
        let recorded = match &entry.recorded {
            Ok(recorded) => recorded,
            Err(error) => {
                self.incidents
                    .push(Incident::of_unreadable(&entry.raw.subject, error));
                if let Some(subject) = &row.subject {
                    let aggregate = &subject.aggregate;
                    let applied = contain_async(self.apply_unreadable(aggregate)).await;
                    note_violation(&mut self.violations, aggregate, applied)?;
                }
                self.events.push(row);
                return Ok(());
            }
        };
        self.events.push(row);
        let aggregate = &recorded.subject.aggregate;
        if !self.violations.contains_key(aggregate) {
            let applied = contain_async(self.apply_readable(entry, recorded)).await;
            note_violation(&mut self.violations, aggregate, applied)?;
        }
        if aggregate.kind() == AggregateKind::Execution
            && self.violations.contains_key(aggregate)
            && let Some(row) = self.events.last_mut()
        {
            // Without a state, readers must assume that the event contains secrets.
            row.execution_state = Some(StateAfterEvent::corrupt());
            row.adds_secrets = true;
        }
        Ok(())
    }

    async fn apply_readable(
        &mut self,
        entry: &Entry,
        recorded: &'e RecordedEvent,
    ) -> Result<(), WriteError> {
        let aggregate = &recorded.subject.aggregate;
        match aggregate.kind() {
            AggregateKind::Execution => {
                return self.apply_execution_event(entry, recorded).await;
            }
            AggregateKind::Skill | AggregateKind::Policy | AggregateKind::Schedule => {
                self.others.insert(aggregate.clone());
            }
            AggregateKind::Incident => self.reported.push(recorded),
            AggregateKind::Task => self.write.task(recorded).await?,
            AggregateKind::Budget => self.write.budget(recorded).await?,
            AggregateKind::Hold | AggregateKind::Principal => {}
        }
        let version = recorded.version();
        let is_duplicate = !self.versions.insert((aggregate.clone(), version))
            || self.write.has_version(aggregate, version).await?;
        if is_duplicate {
            // A cached history is extended only with later versions, so it would miss this event.
            self.folds.take_definition(aggregate);
            let broken = HistoryBreak::fault(recorded, &HistoryError::Forked { version });
            self.incidents
                .push(incidents::break_incident(recorded, &broken));
        }
        Ok(())
    }

    /// Returns whether the entry is padding or part of an erased history. A stub that follows content is invalid, unless an
    /// erasure has yet to be applied.
    async fn is_erased(&mut self, entry: &Entry) -> Result<bool, WriteError> {
        let Some(stub) = entry.stub() else {
            return Ok(false);
        };
        let aggregate = &stub.subject.aggregate;
        if stub.is_padding()
            || (!self.indexes.contains_key(aggregate) && !self.write.has_content(aggregate).await?)
        {
            return Ok(true);
        }
        let unapplied =
            outdated::unapplied_erasures(self.log, &mut self.write, self.before).await?;
        if unapplied.is_empty() {
            Ok(false)
        } else {
            Err(messages::MessageError::Erased.into())
        }
    }

    async fn apply_execution_event(
        &mut self,
        entry: &Entry,
        recorded: &RecordedEvent,
    ) -> Result<(), WriteError> {
        let catalogue = self.catalogue;
        let fold = self.fold_of(&recorded.subject.aggregate).await?;
        failpoint::violate(Service::Projector, &recorded.subject.aggregate);
        let bytes = entry.raw.payload.len();
        fold.bytes += bytes;
        fold.retained_bytes += retained_size(&recorded.event, bytes);
        fold.sequence = entry.position.sequence;
        let before = fold.state.valid_state().and_then(outcomes::Stage::of);
        let (fold_state, broken) = match mem::replace(&mut fold.state, FoldState::Corrupt) {
            FoldState::Intact(state) => apply_event(state, recorded),
            FoldState::Corrupt => (FoldState::Corrupt, None),
        };
        fold.state = fold_state;
        let adds_secrets = fold.derive(recorded, catalogue);
        let state_after = state_after_event(fold)?;
        let is_approval_event = APPROVAL_EVENTS.contains(&recorded.event.name());
        let requester = match &fold.requester {
            Some(requester)
                if is_approval_event && state_after.as_ref().is_some_and(has_requester) =>
            {
                Some(Arc::clone(&requester.json))
            }
            Some(_) | None => None,
        };
        let state = fold.state.valid_state();
        let publisher = state.and_then(|it| outcomes::due_to(it, &recorded.event, before.as_ref()));
        if let Some(publisher) = publisher.cloned() {
            let position = entry.position;
            self.write.outcome(&publisher, position, recorded).await?;
        }
        let Some(row) = self.events.last_mut() else {
            unreachable!("an event has its row before it is folded");
        };
        row.requester = requester;
        row.execution_state = state_after;
        row.adds_secrets = adds_secrets;
        if let Some(broken) = broken {
            self.incidents
                .push(incidents::break_incident(recorded, &broken));
        }
        Ok(())
    }

    async fn apply_unreadable(&mut self, aggregate: &AggregateId) -> Result<(), WriteError> {
        match aggregate.kind() {
            AggregateKind::Execution => self.fold_of(aggregate).await?.state = FoldState::Corrupt,
            AggregateKind::Skill | AggregateKind::Policy | AggregateKind::Schedule => {
                self.folds.take_definition(aggregate);
                self.others.insert(aggregate.clone());
            }
            AggregateKind::Incident
            | AggregateKind::Budget
            | AggregateKind::Task
            | AggregateKind::Hold
            | AggregateKind::Principal => {}
        }
        Ok(())
    }

    /// Returns the fold up to the preceding event, from this batch, the cache, or the stored events.
    async fn fold_of(&mut self, aggregate: &AggregateId) -> Result<&mut Fold, WriteError> {
        let index = if let Some(index) = self.indexes.get(aggregate) {
            *index
        } else {
            let fold = match self.folds.take(aggregate) {
                Some(fold) => fold,
                None if self.new_executions.remove(aggregate) => Fold::empty(),
                None => self.stored_fold(aggregate).await?,
            };
            let index = self.executions.len();
            self.indexes.insert(aggregate.clone(), index);
            self.executions.push((aggregate.clone(), fold));
            index
        };
        let Some((_, fold)) = self.executions.get_mut(index) else {
            unreachable!("every index refers to a fold of this batch");
        };
        Ok(fold)
    }

    async fn stored_fold(&mut self, aggregate: &AggregateId) -> Result<Fold, WriteError> {
        let mut fold = self.refold(aggregate).await?;
        // Discard the changes from replaying stored events, because their rows are already written.
        let _ = fold.effects.take_changes();
        let _ = fold.search_terms.take_change();
        if let Some(row) = row(&fold, self.catalogue) {
            fold.waiting = !row.approvals.is_empty();
            fold.skills = row.skills();
            let _ = fold.audience.take_changes(&row.approvals);
        }
        Ok(fold)
    }

    /// Folds the stored events of an execution.
    async fn refold(&mut self, aggregate: &AggregateId) -> Result<Fold, WriteError> {
        let mut fold = Fold::empty();
        let events = self.write.events_of(aggregate).await?;
        fold.sequence = events.last().map_or(0, |it| it.position.sequence);
        let mut stored = messages::load_gradually(self.log, events);
        while let Some(raw) = stored.try_next().await? {
            fold.bytes += raw.payload.len();
            if let FoldState::Intact(state) = mem::replace(&mut fold.state, FoldState::Corrupt)
                && let Ok(recorded) = raw.decode()
            {
                fold.retained_bytes += retained_size(&recorded.event, raw.payload.len());
                fold.state = apply_event(state, &recorded).0;
                fold.derive(&recorded, self.catalogue);
            }
        }
        Ok(fold)
    }

    /// Replaces the fold of an execution with one for which no rows count as written. The events of this batch must
    /// already be stored.
    async fn derive_again(&mut self, aggregate: &AggregateId) -> Result<(), WriteError> {
        let _ = self.folds.take(aggregate);
        self.executions.retain(|(id, _)| id != aggregate);
        let mut fold = self.refold(aggregate).await?;
        // The stored approvals and skills are unknown, so both are replaced.
        fold.waiting = true;
        self.write.delete_execution_skills(aggregate).await?;
        self.executions.push((aggregate.clone(), fold));
        Ok(())
    }

    /// Writes the rows and commits. Returns `None` if the service is stopping.
    async fn store(
        mut self,
        host: &Host,
        reached: &Positions,
    ) -> Result<Option<Vec<Option<StateAfterEvent>>>, WriteError> {
        self.write.events(&self.events).await?;
        self.write.trees(self.before, reached).await?;
        let resumed: BTreeSet<AggregateId> = self
            .reported
            .iter()
            .copied()
            .filter_map(resumed_execution)
            .collect();
        for aggregate in &resumed {
            let derived = contain_async(self.derive_again(aggregate)).await;
            note_violation(&mut self.violations, aggregate, derived)?;
        }
        let Self {
            mut write,
            log,
            catalogue,
            folds,
            events,
            mut executions,
            others,
            reported,
            mut violations,
            ..
        } = self;
        executions.retain(|(aggregate, _)| !violations.contains_key(aggregate));
        // Sort the rows, so that adjacent database rows are written consecutively.
        executions.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        execution_rows(&mut write, log, catalogue, &mut executions, &mut violations).await?;
        for aggregate in &others {
            let written = contain_async(definition_rows(&mut write, log, folds, aggregate)).await;
            note_violation(&mut violations, aggregate, written)?;
        }
        for recorded in reported {
            write.incident(recorded).await?;
        }
        for (aggregate, violation) in &violations {
            let incident = Incident::of_violation(aggregate, violation);
            if let StoreOutcome::Stopped = incidents::raise(host, &incident).await {
                return Ok(None);
            }
        }
        write.commit().await?;
        for (aggregate, fold) in executions {
            let is_needed = contain(|| fold.state.valid_state().is_some_and(expects_events));
            if is_needed == Ok(true) && !violations.contains_key(&aggregate) {
                folds.insert(aggregate, fold);
            }
        }
        Ok(Some(
            events.into_iter().map(|row| row.execution_state).collect(),
        ))
    }
}

/// Returns the result of contained work on an aggregate. A violation is recorded, and does not fail the batch.
fn note_violation(
    violations: &mut Violations,
    aggregate: &AggregateId,
    contained: Result<Result<(), WriteError>, Violation>,
) -> Result<(), WriteError> {
    contained.unwrap_or_else(|violation| {
        violations.insert(aggregate.clone(), violation);
        Ok(())
    })
}

/// Returns the execution whose violated invariant an event resolves.
fn resumed_execution(recorded: &RecordedEvent) -> Option<AggregateId> {
    let Event::IncidentResolved(resolved) = &recorded.event else {
        return None;
    };
    if resolved.code != invariant::CODE {
        return None;
    }
    let incidents = &recorded.subject.aggregate;
    let id = incidents.execution_id()?;
    Some(AggregateId::execution(incidents.workspace().clone(), id))
}

/// Returns whether more events are likely, so that the fold is worth keeping. An MCP client collects the result of a write
/// after it has finished.
fn expects_events(state: &ExecutionState) -> bool {
    let is_uncollected =
        state.intent.channel_key.as_deref() == Some(MCP_CHANNEL) && state.collected_at().is_none();
    let mut facts = state
        .effective_steps()
        .filter_map(EffectiveStep::planned_facts);
    !state.is_finished() || (is_uncollected && facts.any(|it| it.effect != Effect::Read))
}

/// Applies an event to the fold. If the event makes the history corrupt, also returns the reason.
fn apply_event(state: Execution, recorded: &RecordedEvent) -> (FoldState, Option<HistoryBreak>) {
    if let Err(fault) = history::check_follows(state.head(), recorded) {
        return (
            FoldState::Corrupt,
            Some(HistoryBreak::fault(recorded, &fault)),
        );
    }
    match state.evolve(recorded) {
        Execution::Corrupt(corruption) => {
            let broken = HistoryBreak::illegal(recorded, &corruption);
            (FoldState::Corrupt, Some(broken))
        }
        intact @ (Execution::NeverReceived | Execution::Valid(_)) => {
            (FoldState::Intact(intact), None)
        }
    }
}

/// Builds the row of an execution whose history is intact.
fn row(fold: &Fold, catalogue: &Catalogue) -> Option<ExecutionRow> {
    fold.state
        .valid_state()
        .map(|it| ExecutionRow::of(it, &fold.collector.secrets, catalogue))
}

fn state_after_event(fold: &mut Fold) -> Result<Option<StateAfterEvent>, WriteError> {
    let valid = match &fold.state {
        FoldState::Intact(Execution::Valid(valid)) => valid,
        FoldState::Intact(Execution::NeverReceived) => return Ok(None),
        FoldState::Intact(Execution::Corrupt(_)) | FoldState::Corrupt => {
            return Ok(Some(StateAfterEvent::corrupt()));
        }
    };
    let requester = match &mut fold.requester {
        Some(requester) => requester,
        none @ None => none.insert(Requester::of(valid)?),
    };
    Ok(Some(StateAfterEvent {
        status: valid.status(),
        may_have_secrets: !fold.collector.is_empty(),
        requester: Some(Arc::clone(&requester.actor)),
    }))
}

fn has_requester(state_after: &StateAfterEvent) -> bool {
    state_after.requester.is_some()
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
