//! Tests for legal holds and erasure requests.

use std::collections::BTreeSet;

use contracts::{
    erasure::{Basis, Target},
    event::Event,
    events::{
        RULES_VERSION,
        workspace::{ErasureCancelled, ErasureRecorded, ErasureRequested, RetentionChanged},
    },
    facts::Actor,
    operations::erasure::{ErasureRequest, ErasureStatus},
    retention::{LegalHold, RESTORE_HOLD, RetentionChange},
    subject::AggregateId,
    time::Timestamp,
};
use domain::{
    execution::intake::RESTORE_ACTOR,
    retention::{Retention, requests::RequestError},
};

use super::kit::{actor, at, sealed, workspace};

/// Returns whether a repeated erasure respects the hold `restore` after these actors have placed it.
fn is_respected(actors: &[&Actor]) -> bool {
    let mut retention = Retention::default();
    for by in actors {
        let request = RetentionChanged {
            change: RetentionChange::Held(LegalHold {
                name: RESTORE_HOLD.parse().unwrap(),
                execution_ids: BTreeSet::new(),
                task_ids: BTreeSet::new(),
                values: BTreeSet::new(),
            }),
            by: (*by).clone(),
            reason: None,
            changed_at: at(0),
            rules: RULES_VERSION,
        };
        for event in retention.decide(request).unwrap() {
            let recorded = sealed(
                &AggregateId::erasures(workspace()),
                retention.head,
                event,
                at(0),
            );
            retention = retention.evolve(&recorded);
        }
    }
    retention.ignore_restore_hold();
    retention.hold_on(Target::Message(1), &[]).is_some()
}

#[test]
fn a_repeated_erasure_ignores_only_the_hold_that_a_restore_placed() {
    let namesake = actor(RESTORE_ACTOR);
    let restore = Actor {
        grants: BTreeSet::new(),
        ..namesake.clone()
    };
    assert!(!is_respected(&[&restore]));
    assert!(is_respected(&[&actor("ann")]));
    assert!(is_respected(&[&namesake]));
    assert!(is_respected(&[&actor("ann"), &restore]));
}

/// A workspace with one erasure request, whose targets are rejected messages.
#[derive(Default)]
struct Case(Retention);

impl Case {
    const NAME: &str = "privacy-12";

    fn store(&mut self, events: Vec<Event>) {
        for event in events {
            let recorded = sealed(
                &AggregateId::erasures(workspace()),
                self.0.head,
                event,
                at(0),
            );
            self.0 = self.0.clone().evolve(&recorded);
        }
    }

    fn request(&mut self, message: u64) -> Result<(), RequestError> {
        let request = ErasureRequested {
            name: Self::NAME.parse().unwrap(),
            targets: [Target::Message(message)].into(),
            include_unresolved: false,
            names: BTreeSet::new(),
            remains: None,
            by: actor("ann"),
            reason: "Request 12".to_owned(),
            requested_at: at(0),
            rules: RULES_VERSION,
        };
        self.store(self.0.requests.request(request)?);
        Ok(())
    }

    fn cancel(&mut self) -> Result<(), RequestError> {
        let cancellation = ErasureCancelled {
            name: Self::NAME.parse().unwrap(),
            by: actor("ann"),
            reason: None,
            cancelled_at: at(0),
            rules: RULES_VERSION,
        };
        self.store(self.0.requests.cancel(cancellation)?);
        Ok(())
    }

    /// Returns the version of the record.
    fn erase(&mut self, message: u64, delete_by: Option<Timestamp>) -> u64 {
        let record = ErasureRecorded {
            basis: Basis::Request,
            fulfilled: [Target::Message(message)].into(),
            erased_by: "ann".to_owned(),
            reason: "Request 12".to_owned(),
            executions: 0,
            tasks: 0,
            schedules: BTreeSet::new(),
            tombstones: 0,
            messages: [message].into(),
            oldest: None,
            signer: String::new(),
            erased_at: at(0),
            delete_by,
            rules: RULES_VERSION,
        };
        self.store(vec![record.into()]);
        self.0.head.unwrap().version
    }

    fn complete(&mut self, record: u64) {
        self.store(self.0.complete([record].into(), at(0)));
    }

    fn view(&self) -> ErasureRequest {
        self.0.requests.get(&Self::NAME.parse().unwrap()).unwrap()
    }
}

#[test]
fn a_request_is_pending_until_all_its_bytes_are_deleted() {
    let mut case = Case::default();
    case.request(1).unwrap();
    let first = case.erase(1, Some(at(10)));
    assert!(case.view().pending.is_empty());
    assert!(matches!(case.cancel(), Err(RequestError::Deleting(_))));

    case.request(2).unwrap();
    let second = case.erase(2, Some(at(20)));
    assert_eq!(case.view().delete_by, Some(at(20)));
    case.complete(second);
    assert_eq!(case.view().status, ErasureStatus::Pending);
    assert_eq!(*case.0.deleting(), [(first, at(10))].into());

    case.complete(first);
    assert_eq!(case.view().status, ErasureStatus::Completed);
    assert_eq!(case.view().delete_by, None);
    assert!(case.0.complete([first].into(), at(0)).is_empty());
    assert!(matches!(case.request(3), Err(RequestError::Ended(_))));
}

#[test]
fn an_offline_erasure_completes_a_request_at_once() {
    let mut case = Case::default();
    case.request(1).unwrap();
    case.erase(1, None);
    assert_eq!(case.view().status, ErasureStatus::Completed);
    assert!(case.0.deleting().is_empty());
}

#[test]
fn a_cancellation_does_not_stop_the_deletion_of_erased_targets() {
    let mut case = Case::default();
    case.request(1).unwrap();
    case.request(2).unwrap();
    let record = case.erase(1, Some(at(10)));
    case.cancel().unwrap();
    case.cancel().unwrap();
    assert!(case.view().pending.is_empty());
    assert_eq!(case.view().status, ErasureStatus::Pending);
    case.complete(record);
    assert_eq!(case.view().status, ErasureStatus::Cancelled);
}

#[test]
fn a_schedule_target_keeps_its_whole_id() {
    for length in [1, 63] {
        let text = format!("schedule:{}", "a".repeat(length));
        let target: Target = text.parse().unwrap();
        assert_eq!(target.to_string(), text);
        assert_eq!(
            Target::of(&target.history(&workspace()).unwrap()),
            Some(target)
        );
    }
    for id in ["", "A", &"a".repeat(64)] {
        assert!(format!("schedule:{id}").parse::<Target>().is_err());
    }
}
