//! A cache of the folded states of running executions, which avoids rereading an execution's history for each new
//! event.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use contracts::{
    event::Event,
    ids::SkillKey,
    operations::execution::ExecutionRecord,
    record::{Head, RecordedEvent},
    subject::AggregateId,
};
use domain::{
    catalogue::Catalogue,
    execution::{Execution, ExecutionState},
    record::progress::Progress,
    skill::Skill,
};
use journal::history::{PAGE_BYTES, PAGE_EVENTS_MAX};
use masking::SecretCollector;
use summary::{Summaries, decisions::Decisions, payments::Payments};

use crate::{
    audience::Audience,
    database::rows::Requester,
    effects::{Effects, Sources},
    measures::Measures,
    search_terms::SearchTerms,
};

/// The maximum number of cached execution states.
const FOLDS_MAX: usize = 10_000;

/// The maximum total size of the payloads that cached folds reference. The most recently used fold is exempt.
const FOLDED_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The number of other aggregates whose events are cached.
const DEFINITIONS_MAX: usize = 4;

/// The result of folding the events of an execution.
#[derive(Debug)]
pub enum FoldState {
    /// The state after the events so far. It is never `Corrupt`.
    Intact(Execution),
    /// The history is corrupt, and no more events are folded.
    Corrupt,
}

impl FoldState {
    pub fn valid_state(&self) -> Option<&ExecutionState> {
        match self {
            Self::Intact(execution) => execution.valid_state(),
            Self::Corrupt => None,
        }
    }
}

/// A fold, with details about the events it was computed from.
#[derive(Debug)]
pub struct Fold {
    pub state: FoldState,
    /// The total size of all payloads.
    pub bytes: usize,
    /// The size of the payloads that the fold still references.
    pub retained_bytes: usize,
    /// The last event's sequence number in its stream.
    pub sequence: u64,
    /// Whether the stored row has a pending approval.
    pub waiting: bool,
    /// The skills stored for the execution's plan.
    pub skills: BTreeSet<SkillKey>,
    /// The requester, once known from the events.
    pub requester: Option<Requester>,
    pub audience: Audience,
    pub effects: Effects,
    pub progress: Progress,
    pub decisions: Decisions,
    pub payments: Payments,
    pub measures: Measures,
    pub search_terms: SearchTerms,
    pub collector: SecretCollector,
}

/// Returns how many bytes of an event's payload a fold retains. A `StepProposed` event counts as zero, because the
/// fold drops its inputs once the step has a verdict.
pub fn retained_size(event: &Event, bytes: usize) -> usize {
    if matches!(event, Event::StepProposed(_)) {
        0
    } else {
        bytes
    }
}

impl Fold {
    /// Updates everything that is derived from the events, once `state` includes `recorded`. Returns whether the event adds
    /// secrets.
    pub fn derive(&mut self, recorded: &RecordedEvent, catalogue: &Catalogue) -> bool {
        let adds_secrets = self.collector.apply(recorded, catalogue);
        let event = &recorded.event;
        let secrets = &self.collector.secrets;
        if adds_secrets {
            self.search_terms.mask(secrets);
        }
        if let Some(state) = self.state.valid_state() {
            let sources = Sources {
                state,
                catalogue,
                secrets,
            };
            self.effects.apply(event, sources);
            self.audience.apply(event, state);
            self.progress.apply(event);
            self.decisions.apply(event, state);
            self.measures.apply(event, state);
            if let Some(movement) = self.payments.apply(event, state) {
                self.measures.add_payment(movement);
            }
            self.search_terms.apply(event, secrets);
        }
        adds_secrets
    }

    /// Returns the summaries for the execution's annotated record.
    pub fn summaries(&self, record: &ExecutionRecord, catalogue: &Catalogue) -> Option<Summaries> {
        Some(Summaries::of(summary::Sources {
            state: self.state.valid_state()?,
            record,
            decisions: &self.decisions,
            payments: &self.payments,
            catalogue,
            secrets: &self.collector.secrets,
        }))
    }

    fn memory_size(&self) -> usize {
        self.retained_bytes + self.collector.secrets.memory_size() + self.search_terms.memory_size()
    }

    /// Returns the head of the history if it spans more than one page of the log. Shorter histories need no stored
    /// record, because reading them from the log is just as fast.
    pub fn head_if_long(&self) -> Option<&Head> {
        let head = match &self.state {
            FoldState::Intact(state) => state.head()?,
            FoldState::Corrupt => return None,
        };
        let is_long = self.bytes > PAGE_BYTES || head.version > PAGE_EVENTS_MAX as u64;
        is_long.then_some(head)
    }

    /// Returns the fold of an execution that has no stored events.
    pub fn empty() -> Self {
        Self {
            state: FoldState::Intact(Execution::NeverReceived),
            bytes: 0,
            retained_bytes: 0,
            sequence: 0,
            waiting: false,
            skills: BTreeSet::new(),
            requester: None,
            audience: Audience::default(),
            effects: Effects::default(),
            progress: Progress::default(),
            decisions: Decisions::default(),
            payments: Payments::default(),
            measures: Measures::default(),
            search_terms: SearchTerms::default(),
            collector: SecretCollector::default(),
        }
    }
}

/// A skill, a policy or a schedule, as far as its rows are stored.
#[derive(Debug, Default)]
pub struct Definition {
    pub events: Vec<RecordedEvent>,
    /// Empty for other kinds. Folding it again would hash every manifest.
    pub skill: Skill,
}

/// An LRU cache of folds.
#[derive(Debug, Default)]
pub struct Folds {
    entries: BTreeMap<AggregateId, (u64, Fold)>,
    by_use: BTreeMap<u64, AggregateId>,
    uses: u64,
    bytes: usize,
    /// The skills, policies and schedules that changed last, newest first.
    definitions: VecDeque<(AggregateId, Definition)>,
}

impl Folds {
    pub fn has(&self, aggregate: &AggregateId) -> bool {
        self.entries.contains_key(aggregate)
    }

    pub fn take(&mut self, aggregate: &AggregateId) -> Option<Fold> {
        let (used, fold) = self.entries.remove(aggregate)?;
        self.by_use.remove(&used);
        self.bytes -= fold.memory_size();
        Some(fold)
    }

    /// Caches a fold and evicts the least recently used ones. The new fold is always kept, regardless of size,
    /// because otherwise its whole history would be reread for its next event.
    pub fn insert(&mut self, aggregate: AggregateId, fold: Fold) {
        let _ = self.take(&aggregate);
        self.uses += 1;
        self.bytes += fold.memory_size();
        self.by_use.insert(self.uses, aggregate.clone());
        self.entries.insert(aggregate, (self.uses, fold));
        while self.entries.len() > 1
            && (self.entries.len() > FOLDS_MAX || self.bytes > FOLDED_BYTES_MAX)
        {
            let Some((_, oldest)) = self.by_use.pop_first() else {
                break;
            };
            if let Some((_, fold)) = self.entries.remove(&oldest) {
                self.bytes -= fold.memory_size();
            }
        }
    }

    /// Returns no events if the aggregate is not cached.
    pub fn take_definition(&mut self, aggregate: &AggregateId) -> Definition {
        let index = self.definitions.iter().position(|it| it.0 == *aggregate);
        index
            .and_then(|it| self.definitions.remove(it))
            .map(|it| it.1)
            .unwrap_or_default()
    }

    pub fn keep_definition(&mut self, aggregate: AggregateId, definition: Definition) {
        self.definitions.push_front((aggregate, definition));
        self.definitions.truncate(DEFINITIONS_MAX);
    }

    /// Drops all folds. Needed after a failed transaction, because they include events that were not stored.
    pub fn clear(&mut self) {
        *self = Self::default();
    }
}
