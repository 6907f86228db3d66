//! Walks the aggregates of the log and derives each event from the preceding state.
//!
//! The fold always applies the recorded event, not the derived one. A difference is therefore reported only where
//! it occurs, and later events are evaluated against what was recorded.
//!
//! * `order`: checks that an event has the next version and is chained to the previous one
//! * `placed`: an event with its position

use std::sync::Arc;

use contracts::{
    envelope::{Attributes, Envelope},
    event::Event,
    position::StreamId,
    record::{Head, Recorded},
    subject::{AggregateId, AggregateKind, InvalidSubject, Subject},
};
use host::aggregate::Aggregate as _;
use journal::chain;
use journal::stored::{Entry, Unreadable};
use policy::verifier::Judge;

use crate::{
    blame::{Last, Next},
    decisions,
    derived::{Derived, Memory, rules_of},
    diff,
    findings::Findings,
    histories::{Fold, Histories, History},
    installations,
    moment::{Moment, Timeline},
    past::Past,
    prose,
    report::{Place, What},
    selection::{Check, Selection},
};

mod order;
mod placed;

use order::Follows;
use placed::Placed;

/// Evidence that a message was modified, independent of the hash chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Changed {
    SinceExport,
    /// The inclusion proof is invalid.
    NotSigned,
}

pub struct Walk {
    selection: Selection,
    check: Check,
    judge: Arc<Judge>,
    past: Past,
    histories: Histories,
    pub findings: Findings,
    unfinished_max: usize,
}

const BROKEN: &str = "the preceding history is inconsistent";
const UNKNOWN: &str = "this binary does not recognize an earlier event";

impl Walk {
    pub fn new(
        selection: &Selection,
        check: Check,
        judge: Arc<Judge>,
        unfinished_max: usize,
    ) -> Self {
        Self {
            selection: selection.clone(),
            check,
            judge,
            past: Past::new(),
            histories: Histories::default(),
            findings: Findings::default(),
            unfinished_max,
        }
    }

    /// Creates a walk for other aggregates that shares this catalog.
    pub fn beside(&self) -> Self {
        Self {
            past: self.past.clone(),
            ..Self::new(
                &self.selection,
                self.check,
                Arc::clone(&self.judge),
                self.unfinished_max,
            )
        }
    }

    /// Records that the catalog extends to `sequence` and is complete up to there for the selected aggregates.
    pub fn catalogue_ends(&mut self, sequence: u64) {
        self.past.ends(sequence);
    }

    /// Processes the next message, which is the `number`th in the log. The whole catalog must be processed first.
    pub fn take(&mut self, number: u64, entry: &Entry, changed: Option<Changed>) {
        self.findings.at(number);
        match &entry.recorded {
            Ok(recorded) => self.readable(entry, recorded, changed),
            Err(error) => match entry.raw.subject.parse() {
                Ok(subject) => self.unreadable(entry, &subject, error, changed),
                Err(error) => self.unknown_subject(entry, &error, changed),
            },
        }
    }

    /// Reports an event that is known to be modified, based on evidence other than the hash chain.
    fn changed(&mut self, place: &Place, changed: Option<Changed>) {
        let (what, why) = match changed {
            None => return,
            Some(Changed::SinceExport) => (
                What::Chain,
                "the event was modified after export: its line does not match its `check`",
            ),
            Some(Changed::NotSigned) => (
                What::Checkpoint,
                "the event's position or `proof` was modified: the checkpoint does not contain it at this position",
            ),
        };
        self.findings.differs(place.clone(), what, why, Vec::new());
    }

    fn readable(&mut self, entry: &Entry, recorded: &Recorded, changed: Option<Changed>) {
        let position = entry.position;
        if position.stream == StreamId::Catalogue && self.check == Check::Everything {
            self.past
                .push(position.sequence, recorded.clone(), entry.stored_at);
        }
        let aggregate = &recorded.subject.aggregate;
        if !self.selection.takes(aggregate) {
            return;
        }
        self.findings.summary.events += 1;
        if changed.is_some() {
            self.changed(&Place::of(position, &recorded.subject), changed);
        }
        let mut history = self.history(aggregate);
        let found = Placed {
            position,
            recorded,
            raw: &entry.raw,
            is_named: changed.is_some(),
        };
        let moment = (self.check == Check::Everything)
            .then(|| history.timeline.take(recorded, entry.stored_at));
        self.event(&mut history, &found, moment);
        self.histories.put(aggregate, history);
    }

    fn unreadable(
        &mut self,
        entry: &Entry,
        subject: &Subject,
        error: &Unreadable,
        changed: Option<Changed>,
    ) {
        if entry.position.stream == StreamId::Catalogue {
            self.past.unknown(entry.position.sequence);
        }
        if !self.selection.takes(&subject.aggregate) {
            return;
        }
        self.findings.summary.events += 1;
        let mut history = self.history(&subject.aggregate);
        let place = Place::of(entry.position, subject);
        self.changed(&place, changed);
        self.findings
            .differs(place, What::Unreadable, chain(error), Vec::new());
        // The hash of an unreadable event is still known, so the chain continues.
        let envelope = entry.raw.envelope().ok();
        history.head = envelope.and_then(|envelope| head(&envelope));
        order::settle(
            &mut self.findings,
            &mut history,
            &subject.aggregate,
            Next::Nothing,
        );
        history.last = Some(Last {
            number: self.findings.number(),
            position: entry.position,
            version: subject.version,
            event: subject.event,
            is_named: true,
            is_rederived: false,
        });
        history.fold = Fold::Broken(BROKEN);
        self.histories.put(&subject.aggregate, history);
    }

    /// Reports unresolved chain mismatches and unfinished executions at the end of the log.
    pub fn finish(mut self) -> Findings {
        for (aggregate, doubt) in self.histories.doubts() {
            let (number, difference) = doubt.settled(aggregate, Next::Nothing);
            self.findings.differs_at(number, difference);
        }
        for (aggregate, known) in self.histories.unfinished() {
            let status = known.status().to_string();
            let (version, max) = (known.head.version, self.unfinished_max);
            self.findings.unfinished(aggregate, version, status, max);
        }
        self.findings
    }

    fn history(&mut self, aggregate: &AggregateId) -> Box<History> {
        if let Some(history) = self.histories.take(aggregate) {
            return history;
        }
        let summary = &mut self.findings.summary;
        match aggregate.kind() {
            AggregateKind::Execution => summary.executions += 1,
            AggregateKind::Incident
            | AggregateKind::Budget
            | AggregateKind::Skill
            | AggregateKind::Policy
            | AggregateKind::Hold
            | AggregateKind::Schedule => summary.other_aggregates += 1,
        }
        Box::new(History::new(aggregate))
    }

    fn unknown_subject(&mut self, entry: &Entry, error: &InvalidSubject, changed: Option<Changed>) {
        if entry.position.stream == StreamId::Catalogue {
            self.past.unknown(entry.position.sequence);
        }
        let aggregate = unknown_events_aggregate(&entry.raw.subject);
        if let Some(aggregate) = &aggregate {
            if !self.selection.takes(aggregate) {
                return;
            }
            let mut history = self.history(aggregate);
            history.fold = Fold::Broken(UNKNOWN);
            history.head = None;
            self.histories.put(aggregate, history);
        }
        self.findings.summary.events += 1;
        let place = Place::nowhere(entry.position, &entry.raw.subject);
        self.changed(&place, changed);
        match error {
            InvalidSubject::UnknownEvent(_) | InvalidSubject::Aggregate(_) => {
                self.findings.not_rederived(
                    place,
                    "this binary does not recognize the event or aggregate type",
                );
            }
            InvalidSubject::Shape(_) | InvalidSubject::Shard(_) => {
                let why = error.to_string();
                self.findings
                    .differs(place, What::Unreadable, why, Vec::new());
            }
        }
    }

    /// Checks an event. It is re-derived only if `moment` is provided.
    fn event(&mut self, history: &mut History, found: &Placed<'_>, moment: Option<Moment>) {
        let recorded = found.recorded;
        match order::follows(&mut self.findings, self.check, history, found) {
            Follows::Yes => {}
            Follows::No => history.fold = Fold::Broken(BROKEN),
            // The event belongs elsewhere, so this history is unchanged.
            Follows::IsElsewhere => return,
        }
        let number = self.findings.number();
        history.head = Some(recorded.head());
        history.last = Some(Last::new(number, found.position, recorded, found.is_named));
        match &history.fold {
            Fold::Broken(why) => return self.findings.not_rederived(found.place(), *why),
            Fold::Ended if !recorded.event.is_collection() => {
                let why = "no event may follow the final event";
                self.differs(found, What::Illegal, why);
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
            | Fold::Ended => {}
        }
        if moment.is_some() && self.selection == Selection::All {
            self.findings
                .citations
                .take(number, || found.place(), recorded);
        }
        let rules = rules_of(&recorded.event);
        match (moment, &rules) {
            (Some(_), Err(reason)) => self.findings.not_rederived(found.place(), reason),
            (Some(moment), Ok(rules)) => {
                history.fold.follow(*rules);
                let is_rederived = self.derive(&history.fold, found, moment);
                if let Some(last) = &mut history.last {
                    last.is_rederived = is_rederived;
                }
            }
            (None, _) => {}
        }
        let fold = std::mem::replace(&mut history.fold, Fold::Ended);
        history.fold = match fold.evolve(recorded) {
            Ok(fold) => fold,
            Err(why) => {
                // An event decided under other rules may also require a different fold.
                if rules.is_ok() {
                    self.differs(found, What::Illegal, why);
                } else if moment.is_none() {
                    self.findings.not_rederived(found.place(), why);
                }
                Fold::Broken(BROKEN)
            }
        };
        if matches!(history.fold, Fold::Ended | Fold::Broken(_)) {
            history.timeline = Timeline::default();
        }
    }

    fn differs(&mut self, found: &Placed<'_>, what: What, message: impl Into<String>) {
        self.findings
            .differs(found.place(), what, message, Vec::new());
    }

    /// Re-derives an event. Returns true for a decision that matches the log.
    fn derive(&mut self, fold: &Fold, found: &Placed<'_>, moment: Moment) -> bool {
        let recorded = found.recorded;
        let least = match fold {
            Fold::Execution(state) => state.catalogue(),
            // A catalog event always follows the part of the catalog that it was decided on.
            Fold::Skill(_)
            | Fold::Policy(_)
            | Fold::Hold(_)
            | Fold::Schedule(_)
            | Fold::Budget(_)
            | Fold::Unfolded
            | Fold::Ended
            | Fold::Broken(_) => 0,
        };
        let memory = &mut Memory {
            judge: &self.judge,
            past: &mut self.past,
            moment,
            least,
        };
        let derived = match fold {
            Fold::Execution(state) => decisions::derive(state, recorded, memory),
            Fold::Skill(state) => installations::of_skill(state, recorded, memory),
            Fold::Policy(state) => installations::of_policy(state, recorded, memory),
            Fold::Hold(state) => installations::of_hold(state, recorded),
            Fold::Schedule(state) => installations::of_schedule(state, recorded),
            Fold::Budget(state) => decisions::of_budget(state, recorded),
            Fold::Unfolded | Fold::Ended | Fold::Broken(_) => Derived::Taken,
        };
        match derived {
            Derived::Decision(event) => {
                let is_same = self.is_same(event, What::Decision, found);
                self.findings.summary.decisions += u64::from(is_same);
                return is_same;
            }
            Derived::Input(what, event) => {
                if self.is_same(event, what, found) {
                    self.findings.summary.inputs += 1;
                }
            }
            Derived::Taken => {
                self.findings.summary.inputs += 1;
                self.is_same(recorded.event.clone(), What::Encoding, found);
            }
            Derived::Nothing(what, why) => self.differs(found, what, why),
            Derived::NotRederived(reason) => self.findings.not_rederived(found.place(), reason),
        }
        false
    }

    /// Compares the encoded events byte by byte. If they differ, reports the values that differ.
    fn is_same(&mut self, derived: Event, what: What, found: &Placed<'_>) -> bool {
        let recorded = &found.recorded.event;
        let derived = &prose::worded_as(derived, recorded);
        let same_bytes = derived
            .encode()
            .is_ok_and(|bytes| bytes.as_slice() == found.raw.payload.as_ref());
        let name = derived.name();
        if name != recorded.name() {
            let why = format!("expected `{name}`");
            self.differs(found, what, why);
            return false;
        }
        if same_bytes {
            return true;
        }
        let json = |event: &Event| event.to_json().unwrap_or_default();
        let changes = diff::changes(&json(derived), &json(recorded));
        let (what, why) = if changes.is_empty() {
            (What::Encoding, "the event is not encoded as expected")
        } else if what == What::Decision {
            (what, "the re-derived decision differs")
        } else {
            (what, "the input would be recorded differently")
        };
        self.findings.differs(found.place(), what, why, changes);
        false
    }
}

/// Returns the head of a history after an event that cannot be decoded.
fn head(envelope: &Envelope) -> Option<Head> {
    let attributes = Attributes::from_headers(&envelope.headers).ok()?;
    Some(Head {
        version: envelope.subject.version,
        hash: envelope.hash(),
        time: attributes.time,
    })
}

/// Returns the aggregate of a subject whose event type is unknown.
fn unknown_events_aggregate(subject: &str) -> Option<AggregateId> {
    let tokens: Vec<&str> = subject.splitn(6, '.').collect();
    let (_, prefix) = tokens.split_last()?;
    AggregateId::from_prefix(&prefix.join(".")).ok()
}
