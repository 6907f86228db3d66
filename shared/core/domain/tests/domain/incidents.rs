//! Tests for opening and resolving incidents.

use contracts::{
    event::{Event, Service},
    events::{RULES_VERSION, host::IncidentRaised},
    ids::IncidentId,
    subject::AggregateId,
};
use domain::incident::{Incidents, NotFound, resolve};

use super::kit::{actor, at, sealed, workspace};

const SUBJECT: &str = "shop.refund";

fn stored(state: Incidents, event: Event) -> Incidents {
    let aggregate = AggregateId::incident(workspace(), SUBJECT);
    let recorded = sealed(&aggregate, state.head, event, at(0));
    state.evolve(&recorded)
}

fn raised(state: Incidents, code: &str, cause: &str) -> Incidents {
    let event = IncidentRaised {
        code: code.to_owned(),
        cause: cause.to_owned(),
        about: SUBJECT.to_owned(),
        event_id: None,
        service: Service::Verifier.to_string(),
        raised_at: at(0),
        rules: RULES_VERSION,
    };
    stored(state, event.into())
}

fn id(version: u64) -> IncidentId {
    format!("{SUBJECT}:{version}").parse().unwrap()
}

#[test]
fn resolving_closes_all_incidents_with_the_same_code_and_is_idempotent() {
    let state = raised(Incidents::default(), "POISON_MESSAGE", "one");
    let state = raised(state, "POISON_MESSAGE", "two");
    let state = raised(state, "LOG_FORKED", "two");
    let end = |state: &Incidents, version| resolve(state, &id(version), &actor("ann"), None, at(1));
    let [event] = end(&state, 1).unwrap().try_into().unwrap();
    let state = stored(state, event);
    assert_eq!(end(&state, 1), Ok(Vec::new()));
    assert_eq!(end(&state, 2), Ok(Vec::new()));
    assert!(!state.has_open("POISON_MESSAGE", "two"));
    assert!(state.has_open("LOG_FORKED", "two"));
    // Version 4 is the resolution event, not an incident.
    assert_eq!(end(&state, 4), Err(NotFound(id(4))));
    let state = raised(state, "POISON_MESSAGE", "one");
    assert_eq!(end(&state, 5).unwrap().len(), 1);
}
