//! Checks the integrity of a history, event by event as it is read.

use contracts::{
    event::Event,
    facts::Actor,
    record::{Head, RecordedEvent},
    time::Timestamp,
};
use domain::execution::Corruption;
use host::incident::FORKED;
use host::incident::POISON;
use journal::{
    history::HistoryError,
    stored::{Raw, Unreadable},
};

/// The location and cause of the first integrity error in a history.
#[derive(Debug, Clone)]
pub struct HistoryBreak {
    pub version: u64,
    pub at: Option<Timestamp>,
    pub code: &'static str,
    pub cause: String,
}

/// Incident codes. The other services use the same codes, so that one failure produces one incident.
pub const CORRUPT: &str = "AGGREGATE_CORRUPT";
impl HistoryBreak {
    pub fn fault(recorded: &RecordedEvent, fault: &HistoryError) -> Self {
        Self {
            version: recorded.version(),
            at: Some(recorded.time()),
            code: match fault {
                HistoryError::Forked { .. } => FORKED,
                HistoryError::VersionGap { .. } | HistoryError::BrokenChain { .. } => CORRUPT,
            },
            cause: fault.to_string(),
        }
    }

    pub fn illegal(recorded: &RecordedEvent, corruption: &Corruption) -> Self {
        Self {
            version: corruption.version,
            at: Some(recorded.time()),
            code: CORRUPT,
            cause: corruption.to_string(),
        }
    }

    pub fn unreadable(version: u64, error: &Unreadable) -> Self {
        Self {
            version,
            at: None,
            code: POISON,
            cause: journal::format_error_chain(error),
        }
    }
}

/// Checks that an event directly follows `head`.
pub fn check_follows(head: Option<&Head>, recorded: &RecordedEvent) -> Result<(), HistoryError> {
    let found = recorded.version();
    let expected = head.map_or(1, |head| head.version + 1);
    if found < expected {
        Err(HistoryError::Forked { version: found })
    } else if found > expected {
        Err(HistoryError::VersionGap { expected, found })
    } else if recorded.attributes.prev_hash != head.map(|head| head.hash) {
        Err(HistoryError::BrokenChain { version: found })
    } else {
        Ok(())
    }
}

/// Returns the intact prefix of a history, and the integrity error that ends it, if any.
pub fn intact_prefix(stored: &[Raw]) -> (Vec<RecordedEvent>, Option<HistoryBreak>) {
    extend_intact(Vec::with_capacity(stored.len()), stored)
}

/// Like [`intact_prefix`], for the messages that follow `events`.
pub fn extend_intact(
    mut events: Vec<RecordedEvent>,
    stored: &[Raw],
) -> (Vec<RecordedEvent>, Option<HistoryBreak>) {
    for raw in stored {
        let head = events.last().map(RecordedEvent::head);
        let next = head.map_or(1, |head| head.version + 1);
        let checked = match raw.decode() {
            Err(error) => Err(HistoryBreak::unreadable(next, &error)),
            Ok(recorded) => match check_follows(head.as_ref(), &recorded) {
                Ok(()) => Ok(recorded),
                Err(fault) => Err(HistoryBreak::fault(&recorded, &fault)),
            },
        };
        match checked {
            Ok(recorded) => events.push(recorded),
            Err(broken) => return (events, Some(broken)),
        }
    }
    (events, None)
}

/// Returns the requester of an execution, which is recorded in its first event.
pub fn requester(events: &[RecordedEvent]) -> Option<&Actor> {
    let Event::IntentReceived(intent) = &events.first()?.event else {
        return None;
    };
    Some(&intent.actor)
}
