//! Checks the order of the events in a history.

use contracts::subject::AggregateId;

use super::located::LocatedEvent;
use crate::{
    blame::{self, ChainMismatch, EventSummary, NextEvent},
    findings::Findings,
    histories::{Fold, History},
    integrity::{self, HeaderError},
    report::{DifferenceKind, EventLocation},
    selection::Check,
};

/// Whether an event is the expected next event of its aggregate.
pub(super) enum Continuity {
    InOrder,
    OutOfOrder,
    /// The event's ID belongs to a different subject, so the event is not applied to this history.
    Misplaced,
}

/// Checks that the event has the next version. Header errors are reported, but the event still counts as in order.
pub(super) fn check_version(
    findings: &mut Findings,
    check: Check,
    history: &mut History,
    found: &LocatedEvent<'_>,
) -> Continuity {
    let head = history.head.as_ref();
    let after_unknown = head.is_none() && matches!(history.fold, Fold::Broken(_));
    if after_unknown {
        return Continuity::InOrder;
    }
    let expected = head.map_or(1, |head| head.version + 1);
    if found.recorded.version() != expected {
        let continuity = report_out_of_order(findings, found, expected);
        if matches!(continuity, Continuity::OutOfOrder) {
            resolve_mismatch(
                findings,
                history,
                &found.recorded.subject.aggregate,
                NextEvent::Absent,
            );
        }
        return continuity;
    }
    if check == Check::Everything {
        let trace = history.fold.trace();
        for error in integrity::check_headers(head, found.recorded, found.raw, trace) {
            let HeaderError {
                kind: what,
                message,
                changes,
            } = error;
            findings.add_difference(found.location(), what, message, changes);
        }
    }
    check_chain(findings, history, found);
    Continuity::InOrder
}

/// Reports a missing or misplaced event.
fn report_out_of_order(
    findings: &mut Findings,
    found: &LocatedEvent<'_>,
    expected: u64,
) -> Continuity {
    let version = found.recorded.version();
    if !integrity::has_expected_id(found.recorded) {
        if !found.is_reported {
            let message = "the event's subject was modified: its ID belongs to a different subject";
            findings.add_difference(found.location(), DifferenceKind::Id, message, Vec::new());
        }
        return Continuity::Misplaced;
    }
    if version < expected {
        let message = format!("expected version {expected}, found {version}");
        findings.add_difference(
            found.location(),
            DifferenceKind::Version,
            message,
            Vec::new(),
        );
        return Continuity::OutOfOrder;
    }
    let missing = EventLocation {
        version: expected,
        event: String::new(),
        ..found.location()
    };
    let message = if expected + 1 == version {
        format!("the event is missing: found version {version} instead")
    } else {
        let last = version - 1;
        format!("the events from this version through version {last} are missing")
    };
    findings.add_difference(missing, DifferenceKind::Version, message, Vec::new());
    Continuity::OutOfOrder
}

/// If two events have a pending chain mismatch, reports which one was modified. Returns whether there was a
/// mismatch.
pub(super) fn resolve_mismatch(
    findings: &mut Findings,
    history: &mut History,
    aggregate: &AggregateId,
    next: NextEvent,
) -> bool {
    let Some(mismatch) = history.pending_mismatch.take() else {
        return false;
    };
    let (number, difference) = mismatch.resolve(aggregate, next);
    findings.add_difference_at(number, difference);
    true
}

/// Checks that the event is chained to the previous one. If it is not, the next event reveals which of the two was
/// modified.
fn check_chain(findings: &mut Findings, history: &mut History, found: &LocatedEvent<'_>) {
    let hash = history.head.as_ref().map(|head| head.hash);
    let claimed = found.recorded.attributes.prev_hash;
    let is_chained = hash == claimed;
    let next = if is_chained {
        NextEvent::Chained
    } else {
        NextEvent::Unchained
    };
    if resolve_mismatch(findings, history, &found.recorded.subject.aggregate, next) {
        return;
    }
    let is_explained = found.is_reported || history.last.is_some_and(|last| last.is_reported);
    if is_chained || is_explained {
        return;
    }
    if let Some(before) = history.last
        && let Some(hash) = hash
    {
        let number = findings.number();
        let after = EventSummary::new(number, found.position, found.recorded, false);
        history.pending_mismatch = Some(ChainMismatch::new(before, after, hash, claimed));
        return;
    }
    let changes = vec![blame::hash_mismatch(hash, claimed)];
    findings.add_difference(
        found.location(),
        DifferenceKind::Chain,
        blame::NOT_CHAINED,
        changes,
    );
}
