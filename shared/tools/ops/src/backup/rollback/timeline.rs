//! The catalog at a chosen time, and what has changed since.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use contracts::{
    event::Event,
    events::intake::ScheduleCreated,
    hold::HoldScope,
    ids::WorkspaceId,
    position::StreamId,
    record::RecordedEvent,
    retention::{LegalHold, RESTORE_HOLD, RetentionChange},
    subject::AggregateId,
    time::Timestamp,
};
use domain::{catalogue::Catalogue, execution::intake::RESTORE_ACTOR};
use journal::Journal;

/// The maximum number of events in one read.
const BATCH: usize = 256;

#[derive(Default)]
pub(super) struct Timeline {
    pub then: Catalogue,
    pub latest: Catalogue,
    /// The aggregates that have later events.
    pub changed: BTreeSet<AggregateId>,
    /// The definitions at that time, except those that a user has disabled since.
    pub schedules: BTreeMap<AggregateId, Arc<ScheduleCreated>>,
    pub lifted_holds: BTreeSet<(WorkspaceId, HoldScope)>,
    pub released_legal_holds: Vec<(AggregateId, LegalHold)>,
    legal_holds: Vec<(AggregateId, LegalHold)>,
}

impl Timeline {
    pub async fn read(journal: &dyn Journal, at: Timestamp) -> anyhow::Result<Self> {
        let mut timeline = Self::default();
        let end = journal.last_sequence(StreamId::Catalogue).await?;
        let mut is_later = false;
        while timeline.latest.sequence() < end {
            let entries = journal
                .read(StreamId::Catalogue, timeline.latest.sequence(), BATCH)
                .await?;
            anyhow::ensure!(
                !entries.is_empty(),
                "cannot read the catalog up to sequence {end}"
            );
            for entry in entries {
                let sequence = entry.position.sequence;
                // An erased schedule stays disabled.
                if let Some(stub) = entry.stub()
                    && timeline
                        .latest
                        .apply_stub(sequence, &stub.subject.aggregate)
                {
                    if !is_later {
                        let _ = timeline.then.apply_stub(sequence, &stub.subject.aggregate);
                    }
                    continue;
                }
                let recorded = entry.recorded?;
                // The writers' clocks can differ, so the first later event divides the stream.
                is_later |= recorded.time() > at;
                timeline.apply(sequence, &recorded, is_later);
            }
        }
        Ok(timeline)
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the two catalogs reflect all other events"
    )]
    fn apply(&mut self, sequence: u64, recorded: &RecordedEvent, is_later: bool) {
        let aggregate = &recorded.subject.aggregate;
        self.latest.apply(sequence, recorded);
        if is_later {
            self.changed.insert(aggregate.clone());
        } else {
            self.then.apply(sequence, recorded);
        }
        match &recorded.event {
            Event::ScheduleCreated(event) if !is_later => {
                self.schedules.insert(aggregate.clone(), Arc::clone(event));
            }
            // An earlier restore may have disabled a schedule only to recreate it.
            Event::ScheduleDisabled(event)
                if !is_later || event.by.id.as_str() != RESTORE_ACTOR =>
            {
                self.schedules.remove(aggregate);
            }
            Event::HoldLifted(event) if is_later && event.scope != HoldScope::Restore => {
                self.lifted_holds
                    .insert((aggregate.workspace().clone(), event.scope.clone()));
            }
            Event::RetentionChanged(event) => match &event.change {
                RetentionChange::Held(hold) if hold.name.as_str() != RESTORE_HOLD => {
                    self.legal_holds.push((aggregate.clone(), hold.clone()));
                }
                RetentionChange::Released(name) => {
                    let released: Vec<_> = self
                        .legal_holds
                        .extract_if(.., |(owner, hold)| owner == aggregate && hold.name == *name)
                        .collect();
                    if is_later {
                        self.released_legal_holds.extend(released);
                    }
                }
                RetentionChange::Held(_) | RetentionChange::KeepMs(_) => {}
            },
            _ => {}
        }
    }
}
