//! A [`Walk`] is one sequential pass over aggregates of the log. It derives each event from the preceding state.
//!
//! The fold always applies the recorded event, not the derived one. A difference is therefore reported only where
//! it occurs, and later events are evaluated against what was recorded.
//!
//! * `order`: checks that an event has the next version and is chained to the previous one
//! * `erased`: processes stubs and the records of erasures
//! * `located`: an event with its position

mod erased;
mod located;
mod order;

use std::sync::Arc;

use contracts::{
    envelope::{Attributes, Envelope},
    event::Event,
    position::StreamId,
    record::{Head, RecordedEvent},
    subject::{AggregateId, AggregateKind, InvalidSubject, Subject},
};
use host::{aggregate::Aggregate as _, invariant};
use journal::{
    format_error_chain,
    stored::{Entry, Unreadable},
};
use policy::verifier::PolicyEvaluator;

use self::{located::LocatedEvent, order::Continuity};
use crate::{
    blame::{EventSummary, NextEvent},
    catalogue_history::CatalogueHistory,
    decision_time::{DecisionTime, Timeline},
    decisions,
    derived::{DecisionContext, Derivation, rules_of},
    diff, explanation_text,
    findings::Findings,
    histories::{Fold, Histories, History},
    installations,
    report::{DifferenceKind, EventLocation},
    selection::{Check, Selection},
};

/// Evidence that a message was modified, independent of the hash chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Modification {
    SinceExport,
    /// The inclusion proof is invalid.
    InvalidProof,
}

pub struct Walk {
    selection: Selection,
    check: Check,
    evaluator: Arc<PolicyEvaluator>,
    catalogues: CatalogueHistory,
    histories: Histories,
    pub findings: Findings,
    unfinished_max: usize,
}

const BROKEN: &str = "the preceding history is inconsistent";
const VIOLATED: &str = "an earlier event violated an internal invariant";
const UNKNOWN: &str = "this binary does not recognize an earlier event";

impl Walk {
    pub fn new(
        selection: &Selection,
        check: Check,
        policy_evaluator: Arc<PolicyEvaluator>,
        unfinished_max: usize,
    ) -> Self {
        Self {
            selection: selection.clone(),
            check,
            evaluator: policy_evaluator,
            catalogues: CatalogueHistory::new(),
            histories: Histories::default(),
            findings: Findings::default(),
            unfinished_max,
        }
    }

    /// Creates a [`Walk`] with the same settings and catalog history, for processing other aggregates.
    pub fn fork(&self) -> Self {
        let mut fork = Self::new(
            &self.selection,
            self.check,
            Arc::clone(&self.evaluator),
            self.unfinished_max,
        );
        fork.catalogues = self.catalogues.clone();
        fork.findings.erasures = self.findings.erasures.fork();
        fork
    }

    /// Records that the catalog stream ends at `sequence`, and that no catalog event needed by the selected
    /// aggregates is missing.
    pub fn set_catalogue_end(&mut self, sequence: u64) {
        self.catalogues.set_end(sequence);
    }

    /// Processes the next message, which is the `number`th in the log. The whole catalog must be processed first.
    pub fn process(&mut self, number: u64, entry: &Entry, modification: Option<Modification>) {
        self.findings.set_current(number);
        match &entry.recorded {
            Ok(recorded) => self.process_readable(entry, recorded, modification),
            Err(Unreadable::Erased(stub)) => self.process_stub(entry, stub, modification),
            Err(error) => match entry.raw.subject.parse() {
                Ok(subject) => self.process_unreadable(entry, &subject, error, modification),
                Err(error) => self.process_unknown_subject(entry, &error, modification),
            },
        }
    }

    /// Reports an event that is known to be modified, based on evidence other than the hash chain.
    fn report_modified(&mut self, location: &EventLocation, modification: Option<Modification>) {
        let (kind, message) = match modification {
            None => return,
            Some(Modification::SinceExport) => (
                DifferenceKind::Chain,
                "the event was modified after export: its line does not match its `check`",
            ),
            Some(Modification::InvalidProof) => (
                DifferenceKind::Checkpoint,
                "the event's position or `proof` was modified: the checkpoint does not contain it at this position",
            ),
        };
        self.findings
            .add_difference(location.clone(), kind, message, Vec::new());
    }

    fn process_readable(
        &mut self,
        entry: &Entry,
        recorded: &RecordedEvent,
        modification: Option<Modification>,
    ) {
        let position = entry.position;
        self.observe_erasure(position, recorded);
        if position.stream == StreamId::Catalogue && self.check == Check::Everything {
            self.catalogues
                .push(position.sequence, recorded.clone(), entry.stored_at);
        }
        let aggregate = &recorded.subject.aggregate;
        if !self.selection.includes(aggregate) {
            return;
        }
        self.findings.summary.events += 1;
        if modification.is_some() {
            self.report_modified(
                &EventLocation::of(position, &recorded.subject),
                modification,
            );
        }
        let mut history = self.take_history(aggregate);
        let located = LocatedEvent {
            position,
            recorded,
            raw: &entry.raw,
            is_reported: modification.is_some(),
        };
        let decision_time = (self.check == Check::Everything)
            .then(|| history.timeline.observe(recorded, entry.stored_at));
        let checked =
            invariant::contain(|| self.check_event(&mut history, &located, decision_time));
        if let Err(violation) = checked {
            self.add_difference(&located, DifferenceKind::Illegal, violation.to_string());
            // The state is lost, but the versions and the hash chain of later events can still be checked.
            history.head = Some(recorded.head());
            history.fold = Fold::Broken(VIOLATED);
        }
        self.histories.put(aggregate, history);
    }

    fn process_unreadable(
        &mut self,
        entry: &Entry,
        subject: &Subject,
        error: &Unreadable,
        modification: Option<Modification>,
    ) {
        if entry.position.stream == StreamId::Catalogue {
            self.catalogues.mark_undecodable(entry.position.sequence);
        }
        if !self.selection.includes(&subject.aggregate) {
            return;
        }
        self.findings.summary.events += 1;
        let mut history = self.take_history(&subject.aggregate);
        let location = EventLocation::of(entry.position, subject);
        self.report_modified(&location, modification);
        self.findings.add_difference(
            location,
            DifferenceKind::Unreadable,
            format_error_chain(error),
            Vec::new(),
        );
        // The hash of an unreadable event is still known, so the next event's link in the hash chain can be
        // checked.
        let envelope = entry.raw.envelope().ok();
        history.head = envelope.and_then(|envelope| head_after_undecodable(&envelope));
        order::resolve_mismatch(
            &mut self.findings,
            &mut history,
            &subject.aggregate,
            NextEvent::Absent,
        );
        history.last = Some(EventSummary {
            number: self.findings.number(),
            position: entry.position,
            version: subject.version,
            event: subject.event,
            is_reported: true,
            is_rederived: false,
        });
        history.fold = Fold::Broken(BROKEN);
        self.histories.put(&subject.aggregate, history);
    }

    /// Reports unresolved chain mismatches and unfinished executions at the end of the log.
    pub fn finish(mut self) -> Findings {
        for (aggregate, mismatch) in self.histories.take_pending_mismatches() {
            let (number, difference) = mismatch.resolve(aggregate, NextEvent::Absent);
            self.findings.add_difference_at(number, difference);
        }
        for (aggregate, state) in self.histories.unfinished() {
            let status = state.status().to_string();
            let version = state.head.version;
            let max = self.unfinished_max;
            self.findings
                .add_unfinished(aggregate, version, status, max);
        }
        self.findings
    }

    fn take_history(&mut self, aggregate: &AggregateId) -> Box<History> {
        if let Some(history) = self.histories.take(aggregate) {
            return history;
        }
        let summary = &mut self.findings.summary;
        match aggregate.kind() {
            AggregateKind::Execution => summary.executions += 1,
            AggregateKind::Incident
            | AggregateKind::Budget
            | AggregateKind::Task
            | AggregateKind::Skill
            | AggregateKind::Policy
            | AggregateKind::Hold
            | AggregateKind::Schedule
            | AggregateKind::Principal => summary.other_aggregates += 1,
        }
        Box::new(History::new(aggregate))
    }

    fn process_unknown_subject(
        &mut self,
        entry: &Entry,
        error: &InvalidSubject,
        modification: Option<Modification>,
    ) {
        if entry.position.stream == StreamId::Catalogue {
            self.catalogues.mark_undecodable(entry.position.sequence);
        }
        let aggregate = aggregate_of_unknown_event(&entry.raw.subject);
        if let Some(aggregate) = &aggregate {
            if !self.selection.includes(aggregate) {
                return;
            }
            let mut history = self.take_history(aggregate);
            history.fold = Fold::Broken(UNKNOWN);
            history.head = None;
            self.histories.put(aggregate, history);
        }
        self.findings.summary.events += 1;
        let location = EventLocation::without_event(entry.position, &entry.raw.subject);
        self.report_modified(&location, modification);
        match error {
            InvalidSubject::UnknownEvent(_) | InvalidSubject::Aggregate(_) => {
                self.findings.add_not_rederived(
                    location,
                    "this binary does not recognize the event or aggregate type",
                );
            }
            InvalidSubject::Shape(_) | InvalidSubject::Shard(_) => {
                let message = error.to_string();
                self.findings.add_difference(
                    location,
                    DifferenceKind::Unreadable,
                    message,
                    Vec::new(),
                );
            }
        }
    }

    /// Checks an event's version and applies the event to `history`. Also re-derives the event if `decision_time`
    /// is provided.
    fn check_event(
        &mut self,
        history: &mut History,
        located: &LocatedEvent<'_>,
        decision_time: Option<DecisionTime>,
    ) {
        let recorded = located.recorded;
        match order::check_version(&mut self.findings, self.check, history, located) {
            Continuity::InOrder => {}
            Continuity::OutOfOrder => history.fold = Fold::Broken(BROKEN),
            // The event does not belong at this point of this aggregate, so leave `history` unchanged.
            Continuity::Misplaced => return,
        }
        let number = self.findings.number();
        history.head = Some(recorded.head());
        history.last = Some(EventSummary::new(
            number,
            located.position,
            recorded,
            located.is_reported,
        ));
        match &history.fold {
            Fold::Broken(message) => {
                return self
                    .findings
                    .add_not_rederived(located.location(), *message);
            }
            Fold::Finished if !recorded.event.is_collection() => {
                let message = "no event may follow the final event";
                self.add_difference(located, DifferenceKind::Illegal, message);
                history.fold = Fold::Broken(BROKEN);
                return;
            }
            Fold::Execution(_)
            | Fold::Skill(_)
            | Fold::Policy(_)
            | Fold::Hold(_)
            | Fold::Schedule(_)
            | Fold::Budget(_)
            | Fold::Unfolded
            | Fold::Finished => {}
        }
        if decision_time.is_some() && self.selection == Selection::All {
            self.findings
                .citations
                .observe(number, || located.location(), recorded);
            let execution = if let Fold::Execution(state) = &history.fold {
                Some(state)
            } else {
                None
            };
            self.findings
                .tasks
                .observe(|| (number, located.location()), execution, recorded);
        }
        let rules = rules_of(&recorded.event);
        match (decision_time, &rules) {
            (Some(_), Err(reason)) => self.findings.add_not_rederived(located.location(), reason),
            (Some(decision_time), Ok(rules)) => {
                history.fold.set_rules(*rules);
                let is_rederived = self.derive(&history.fold, located, decision_time);
                if let Some(last) = &mut history.last {
                    last.is_rederived = is_rederived;
                }
            }
            (None, _) => {}
        }
        let fold = std::mem::replace(&mut history.fold, Fold::Finished);
        history.fold = match fold.evolve(recorded) {
            Ok(fold) => fold,
            Err(message) => {
                // Report an invalid transition only if this binary supports the event's rules version. Another
                // version may allow other transitions.
                if rules.is_ok() {
                    self.add_difference(located, DifferenceKind::Illegal, message);
                } else if decision_time.is_none() {
                    self.findings.add_not_rederived(located.location(), message);
                }
                Fold::Broken(BROKEN)
            }
        };
        if matches!(history.fold, Fold::Finished | Fold::Broken(_)) {
            history.timeline = Timeline::default();
        }
    }

    fn add_difference(
        &mut self,
        located: &LocatedEvent<'_>,
        kind: DifferenceKind,
        message: impl Into<String>,
    ) {
        self.findings
            .add_difference(located.location(), kind, message, Vec::new());
    }

    /// Re-derives an event. Returns true for a decision that matches the log.
    fn derive(
        &mut self,
        fold: &Fold,
        located: &LocatedEvent<'_>,
        decided_at: DecisionTime,
    ) -> bool {
        let recorded = located.recorded;
        let least = match fold {
            Fold::Execution(state) => state.catalogue(),
            // No lower bound is needed: a catalog event is always stored after the catalog events that its
            // decision used.
            Fold::Skill(_)
            | Fold::Policy(_)
            | Fold::Hold(_)
            | Fold::Schedule(_)
            | Fold::Budget(_)
            | Fold::Unfolded
            | Fold::Finished
            | Fold::Broken(_) => 0,
        };
        let context = &mut DecisionContext {
            evaluator: &self.evaluator,
            catalogues: &mut self.catalogues,
            decision_time: decided_at,
            min_catalogue: least,
            task_citations: Vec::new(),
        };
        let derived = match fold {
            Fold::Execution(state) => decisions::derive(state, recorded, context),
            Fold::Skill(state) => installations::derive_skill(state, recorded, context),
            Fold::Policy(state) => installations::derive_policy(state, recorded, context),
            Fold::Hold(state) => installations::derive_hold(state, recorded),
            Fold::Schedule(state) => installations::derive_schedule(state, recorded),
            Fold::Budget(state) => decisions::derive_budget(state, recorded),
            Fold::Unfolded | Fold::Finished | Fold::Broken(_) => Derivation::Unvalidated,
        };
        let citations = std::mem::take(&mut context.task_citations);
        match derived {
            Derivation::Decision(event) => {
                let is_same = self.is_same(event, DifferenceKind::Decision, located);
                if is_same && self.selection == Selection::All {
                    for citation in citations {
                        let place = (self.findings.number(), located.location());
                        self.findings
                            .tasks
                            .cite(place, &recorded.subject.aggregate, citation);
                    }
                }
                self.findings.summary.decisions += u64::from(is_same);
                return is_same;
            }
            Derivation::Input(kind, event) => {
                if self.is_same(event, kind, located) {
                    self.findings.summary.inputs += 1;
                }
            }
            Derivation::Unvalidated => {
                self.findings.summary.inputs += 1;
                self.is_same(recorded.event.clone(), DifferenceKind::Encoding, located);
            }
            Derivation::NoEvent(kind, message) => self.add_difference(located, kind, message),
            Derivation::NotRederived(reason) => {
                self.findings.add_not_rederived(located.location(), reason);
            }
        }
        false
    }

    /// Compares the encoded events byte by byte. If they differ, reports the values that differ.
    fn is_same(
        &mut self,
        derived: Event,
        kind: DifferenceKind,
        located: &LocatedEvent<'_>,
    ) -> bool {
        let recorded = &located.recorded.event;
        let derived = &explanation_text::with_recorded_wording(derived, recorded);
        let same_bytes = derived
            .encode()
            .is_ok_and(|bytes| bytes.as_slice() == located.raw.payload.as_ref());
        let name = derived.name();
        if name != recorded.name() {
            let message = format!("expected `{name}`");
            self.add_difference(located, kind, message);
            return false;
        }
        if same_bytes {
            return true;
        }
        let json = |event: &Event| event.to_json().unwrap_or_default();
        let changes = diff::changes(&json(derived), &json(recorded));
        let (kind, message) = if changes.is_empty() {
            (
                DifferenceKind::Encoding,
                "the event is not encoded as expected",
            )
        } else if kind == DifferenceKind::Decision {
            (kind, "the re-derived decision differs")
        } else {
            (kind, "the input would be recorded differently")
        };
        self.findings
            .add_difference(located.location(), kind, message, changes);
        false
    }
}

/// Returns the aggregate's [`Head`] after an event whose payload cannot be decoded, using only the event's subject,
/// headers and hash.
fn head_after_undecodable(envelope: &Envelope) -> Option<Head> {
    let attributes = Attributes::from_headers(&envelope.headers).ok()?;
    Some(Head {
        version: envelope.subject.version,
        hash: envelope.hash(),
        time: attributes.time,
    })
}

/// Returns the aggregate of a subject whose event type is unknown.
fn aggregate_of_unknown_event(subject: &str) -> Option<AggregateId> {
    let tokens: Vec<&str> = subject.splitn(6, '.').collect();
    let (_, prefix) = tokens.split_last()?;
    AggregateId::from_prefix(&prefix.join(".")).ok()
}
