//! A committed sample of every event. Each must decode and produce the same hash in all future versions.
//!
//! Samples are never regenerated. To create one for a new event, run `UPDATE_SAMPLES=1 cargo test --test
//! contracts`. If an old sample fails to decode, so will the logs of existing installations.

use std::{
    collections::BTreeMap,
    fs,
    path::PathBuf,
    sync::{Mutex, PoisonError},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use contracts::{
    canonical::Digest,
    envelope::{Envelope, Headers},
    event::{Event, EventName},
    events::RULES_VERSION,
    record::{Cause, EventDecodeError, Head, RecordedEvent, seal},
    registry::event_schema,
    subject::{AggregateId, AggregateKind, Subject},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    sample_documents::{AT, EVENT, EXECUTION},
    sample_payloads::payload,
};

/// An event in its stored form, and its decoded content.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Sample {
    subject: String,
    headers: BTreeMap<String, String>,
    /// The payload in base64.
    payload: String,
    hash: Digest,
    json: Value,
}

impl Sample {
    fn envelope(&self) -> Envelope {
        Envelope {
            subject: self.subject.parse().unwrap(),
            headers: Headers::from_wire(&self.headers).unwrap(),
            payload: STANDARD.decode(&self.payload).unwrap().into(),
        }
    }
}

fn folder() -> PathBuf {
    PathBuf::from("tests/contracts/samples")
}

fn sample(event: EventName) -> Sample {
    // Tests run in parallel, and one of them may be writing the file.
    static FILES: Mutex<()> = Mutex::new(());
    let path = folder().join(format!("{event}.json"));
    let text = {
        let _files = FILES.lock().unwrap_or_else(PoisonError::into_inner);
        fs::read_to_string(&path).unwrap_or_else(|_| write(event))
    };
    serde_json::from_str(&text).unwrap()
}

/// Writes the sample of an event that does not have one yet.
fn write(event: EventName) -> String {
    #[expect(
        clippy::disallowed_methods,
        reason = "an environment variable enables update mode"
    )]
    let update = std::env::var("UPDATE_SAMPLES").is_ok_and(|value| value == "1");
    assert!(
        update,
        "`{event}` has no sample; create one with: UPDATE_SAMPLES=1 cargo test --test contracts"
    );
    let envelope = sealed(event);
    let sample = Sample {
        subject: envelope.subject.to_string(),
        headers: envelope
            .headers
            .iter()
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect(),
        payload: STANDARD.encode(&envelope.payload),
        hash: envelope.hash(),
        json: payload(event),
    };
    let text = serde_json::to_string_pretty(&sample).unwrap() + "\n";
    fs::create_dir_all(folder()).unwrap();
    // A test in another process must not read a partial file.
    let part = folder().join(format!("{event}.{}.part", std::process::id()));
    fs::write(&part, &text).unwrap();
    fs::rename(part, folder().join(format!("{event}.json"))).unwrap();
    text
}

fn sealed(name: EventName) -> Envelope {
    let event = Event::from_json(name, payload(name)).unwrap();
    let workspace = "acme".parse().unwrap();
    let aggregate = match name.aggregate() {
        AggregateKind::Execution => AggregateId::execution(workspace, EXECUTION.parse().unwrap()),
        AggregateKind::Incident => AggregateId::incident(workspace, EXECUTION),
        AggregateKind::Skill => AggregateId::skill(workspace, &"support.desk".parse().unwrap()),
        AggregateKind::Policy => AggregateId::policy(workspace),
        AggregateKind::Principal => {
            AggregateId::principal(workspace, &"ada@example.org".parse().unwrap())
        }
        AggregateKind::Task => {
            AggregateId::task(workspace, super::sample_tasks::TASK.parse().unwrap())
        }
        AggregateKind::Hold => hold(),
        AggregateKind::Budget => AggregateId::budget(workspace, &Digest::of(b"refunds")),
        AggregateKind::Schedule => AggregateId::schedule(workspace, &"nightly".parse().unwrap()),
    };
    let time: Timestamp = AT.parse().unwrap();
    // The first event of an execution has no predecessor. All other events get a fictitious one.
    let head = (name != EventName::IntentReceived).then(|| Head {
        version: 6,
        hash: Digest::of(b"the event before"),
        time,
    });

    let cause = Cause {
        id: Some(EVENT.parse().unwrap()),
        traceparent: Some("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01".to_owned()),
        tracestate: None,
    };
    let writer = name.writers()[0];
    let (envelope, _) = seal(&aggregate, head.as_ref(), event, writer, &cause, time).unwrap();
    envelope
}

/// Returns the aggregate of the committed hold samples, parsed from their subject.
fn hold() -> AggregateId {
    "controlPlane.acme.hold.1e.support=2Edesk.1.hold.placed"
        .parse::<Subject>()
        .unwrap()
        .aggregate
}

#[test]
fn every_sample_decodes_and_keeps_its_hash() {
    for event in EventName::ALL {
        let sample = sample(event);
        let envelope = sample.envelope();
        assert_eq!(envelope.subject.event, event);
        assert_eq!(envelope.hash(), sample.hash, "{event}");
        let recorded = RecordedEvent::decode(&envelope).unwrap();
        assert_eq!(recorded.hash, sample.hash);
        assert_eq!(recorded.event.to_json().unwrap(), sample.json, "{event}");
    }
}

#[test]
fn every_sample_belongs_to_a_known_event() {
    for entry in fs::read_dir(folder()).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        let event = name.strip_suffix(".json").and_then(EventName::parse);
        assert!(
            event.is_some(),
            "`{name}`: an event type that has been stored must never be removed"
        );
    }
}

#[test]
fn events_round_trip_through_encoding() {
    for event in EventName::ALL {
        let sample = sample(event);
        let decoded = RecordedEvent::decode(&sample.envelope()).unwrap();
        let encoded = decoded.event.encode().unwrap();
        let again = Event::decode(event, &encoded).unwrap();
        assert_eq!(again, decoded.event, "{event}");
        let from_json = Event::from_json(event, sample.json).unwrap();
        assert_eq!(from_json.encode().unwrap(), encoded, "{event}");
    }
}

#[test]
fn old_and_new_payloads_match_the_published_schema() {
    for event in EventName::ALL {
        let schema = event_schema(event).to_value();
        let validator = jsonschema::options()
            .should_validate_formats(true)
            .build(&schema)
            .unwrap();
        for json in [sample(event).json, payload(event)] {
            let errors: Vec<_> = validator.iter_errors(&json).collect();
            assert!(errors.is_empty(), "{event}: {errors:?}");
        }
    }
}

#[test]
fn only_optional_fields_may_be_absent() {
    for event in EventName::ALL {
        let schema = event.schema().to_value();
        let required = schema["required"].as_array().unwrap();
        let json = payload(event);
        for name in json.as_object().unwrap().keys() {
            let mut shorter = json.clone();
            shorter.as_object_mut().unwrap().remove(name);
            let decoded = Event::from_json(event, shorter);
            let optional = !required.iter().any(|required| required == name);
            assert_eq!(decoded.is_ok(), optional, "{event} without `{name}`");
        }
    }
}

#[test]
fn a_new_sample_has_every_field() {
    for event in EventName::ALL {
        let schema = event.schema().to_value();
        let json = payload(event);
        for name in schema["properties"].as_object().unwrap().keys() {
            assert!(
                json.get(name).is_some(),
                "`sample_payloads` lacks `{name}` of `{event}`"
            );
        }
    }
}

#[test]
fn a_field_added_by_a_newer_writer_is_ignored() {
    for event in EventName::ALL {
        let sample = sample(event);
        let mut json = sample.json.clone();
        json["fromANewerWriter"] = Value::from(1);
        let newer = rmp_serde::to_vec_named(&json).unwrap();
        let decoded = Event::decode(event, &newer).unwrap();
        assert_eq!(decoded.to_json().unwrap(), sample.json, "{event}");
    }
}

/// An event written under newer rules may contain anything, so it is not a poison message even if it fails to
/// decode.
#[test]
fn an_event_with_newer_rules_is_distinguished_from_a_corrupt_one() {
    let sample = sample(EventName::ExecutionFailed);
    let read = |rules: u32| {
        let mut json = sample.json.clone();
        json["errorCode"] = Value::from("A_CODE_OF_LATER");
        json["rules"] = Value::from(rules);
        let mut envelope = sample.envelope();
        envelope.payload = rmp_serde::to_vec_named(&json).unwrap().into();
        RecordedEvent::decode(&envelope).unwrap_err()
    };
    let newer = RULES_VERSION + 1;
    assert!(matches!(read(newer), EventDecodeError::NewerRules { rules } if rules == newer));
    assert!(matches!(read(RULES_VERSION), EventDecodeError::Payload(_)));
}

/// The decoder is recursive. Its depth limit applies long before the stack would overflow.
#[test]
fn a_deeply_nested_payload_is_rejected_without_a_stack_overflow() {
    let mut envelope = sample(EventName::IntentReceived).envelope();
    for level in [0x91_u8, 0x81] {
        let mut payload = b"\x81\xa8metadata\x81\xa1a".to_vec();
        payload.extend([level, 0xa0].repeat(100_000));
        envelope.payload = payload.into();
        let error = RecordedEvent::decode(&envelope).unwrap_err();
        assert!(matches!(error, EventDecodeError::Payload(_)), "{error}");
    }
}
