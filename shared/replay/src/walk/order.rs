//! Checks the order of the events in a history.

use contracts::subject::AggregateId;

use super::placed::Placed;
use crate::{
    blame::{self, Doubt, Last, Next},
    findings::Findings,
    histories::{Fold, History},
    integrity::{self, Fault},
    report::{Place, What},
    selection::Check,
};

/// Whether an event continues its history.
pub(super) enum Follows {
    Yes,
    No,
    /// The event belongs elsewhere, so this history is unchanged.
    IsElsewhere,
}

/// Checks that the event has the next version. Header errors are reported but do not break the history.
pub(super) fn follows(
    findings: &mut Findings,
    check: Check,
    history: &mut History,
    found: &Placed<'_>,
) -> Follows {
    let head = history.head.as_ref();
    let after_unknown = head.is_none() && matches!(history.fold, Fold::Broken(_));
    if after_unknown {
        return Follows::Yes;
    }
    let expected = head.map_or(1, |head| head.version + 1);
    if found.recorded.version() != expected {
        let follows = out_of_turn(findings, found, expected);
        if matches!(follows, Follows::No) {
            settle(
                findings,
                history,
                &found.recorded.subject.aggregate,
                Next::Nothing,
            );
        }
        return follows;
    }
    if check == Check::Everything {
        let trace = history.fold.trace();
        for fault in integrity::faults(head, found.recorded, found.raw, trace) {
            let Fault {
                what,
                message,
                changes,
            } = fault;
            findings.differs(found.place(), what, message, changes);
        }
    }
    chained(findings, history, found);
    Follows::Yes
}

/// Reports a missing or misplaced event.
fn out_of_turn(findings: &mut Findings, found: &Placed<'_>, expected: u64) -> Follows {
    let version = found.recorded.version();
    if !integrity::is_in_place(found.recorded) {
        if !found.is_named {
            let why = "the event's subject was modified: its ID belongs to a different subject";
            findings.differs(found.place(), What::Id, why, Vec::new());
        }
        return Follows::IsElsewhere;
    }
    if version < expected {
        let why = format!("expected version {expected}, found {version}");
        findings.differs(found.place(), What::Version, why, Vec::new());
        return Follows::No;
    }
    let missing = Place {
        version: expected,
        event: String::new(),
        ..found.place()
    };
    let why = if expected + 1 == version {
        format!("the event is missing: found version {version} instead")
    } else {
        let last = version - 1;
        format!("the events from this version through version {last} are missing")
    };
    findings.differs(missing, What::Version, why, Vec::new());
    Follows::No
}

/// If two events have a pending chain mismatch, reports which one was modified. Returns whether there was a
/// mismatch.
pub(super) fn settle(
    findings: &mut Findings,
    history: &mut History,
    aggregate: &AggregateId,
    next: Next,
) -> bool {
    let Some(doubt) = history.doubt.take() else {
        return false;
    };
    let (number, difference) = doubt.settled(aggregate, next);
    findings.differs_at(number, difference);
    true
}

/// Checks that the event is chained to the previous one. If it is not, the next event reveals which of the two was
/// modified.
fn chained(findings: &mut Findings, history: &mut History, found: &Placed<'_>) {
    let hash = history.head.as_ref().map(|head| head.hash);
    let named = found.recorded.attributes.prev_hash;
    let is_chained = hash == named;
    let next = if is_chained {
        Next::IsChained
    } else {
        Next::IsNot
    };
    if settle(findings, history, &found.recorded.subject.aggregate, next) {
        return;
    }
    let is_explained = found.is_named || history.last.is_some_and(|last| last.is_named);
    if is_chained || is_explained {
        return;
    }
    if let (Some(before), Some(hash)) = (history.last, hash) {
        let number = findings.number();
        let after = Last::new(number, found.position, found.recorded, false);
        history.doubt = Some(Doubt::new(before, after, hash, named));
        return;
    }
    let changes = vec![blame::unchained(hash, named)];
    findings.differs(found.place(), What::Chain, blame::NOT_CHAINED, changes);
}
