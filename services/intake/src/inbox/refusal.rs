//! Stores a rejected inbox message, and reports it to its publisher as an outcome.

use contracts::{
    canonical::Digest,
    events::intake::CloudEventKey,
    operations::outcome::{OutcomeData, OutcomeEvent, OutcomeKind},
    problem::Problem,
    registry::cloud_events::{ID_CHARS_MAX, SOURCE_CHARS_MAX},
    truncate,
};
use journal::{
    Unavailable,
    inbox::{InboxRejection, sender},
    jetstream::{Added, Inbox},
    outbox::{Origin, Publisher},
    stored::Raw,
};
use serde_json::Value;
use telemetry::trace::{is_well_formed, tracestate};

use super::header;
use crate::{
    cloud_event::{self, TRACEPARENT, TRACESTATE},
    state::Intake,
};

/// The limits on the problem in an outcome. The stored rejection has all of it.
const FINDINGS_MAX: usize = 16;
const TEXT_CHARS_MAX: usize = 1024;

/// Fails if the message must stay in the inbox, because its rejection or its outcome cannot be stored yet.
pub(super) async fn refuse(
    intake: &Intake,
    inbox: &Inbox,
    sequence: u64,
    raw: &Raw,
    problem: Problem,
) -> Result<(), Unavailable> {
    // The message must not be logged. It is stored where only operators can read it.
    tracing::warn!(
        subject = raw.subject,
        sequence,
        code = %problem.code,
        "inbox message rejected"
    );
    let sender = sender(&raw.subject);
    edge::access::record_inbox_rejection(&intake.host, sender.clone(), &problem);
    let rejection = InboxRejection::new(sequence, raw, problem, intake.host.now());
    let origin = Origin::Rejection(inbox.store_rejection(&rejection).await?);
    let Some((workspace, id)) = sender else {
        return Ok(());
    };
    let outbox = inbox.outbox();
    if !outbox.exists(&workspace).await? {
        // The projector reports this.
        return Ok(());
    }
    let publisher = Publisher { workspace, id };
    let event = outcome(&rejection, raw);
    if outbox.add(&publisher, &event, &origin).await? == Added::Stored {
        return Ok(());
    }
    // A publisher that has never fetched an outcome must not be blocked by them.
    let consumer = outbox.consumer(&publisher).await?;
    if consumer.is_some_and(|it| it.is_used) {
        let reason = "its publisher must first acknowledge earlier refusals";
        return Err(Unavailable::new("report a refusal", reason));
    }
    Ok(())
}

fn outcome(rejection: &InboxRejection, raw: &Raw) -> OutcomeEvent {
    let attributes = Attributes::of(raw);
    let key = attributes.get("source", SOURCE_CHARS_MAX);
    let id = attributes.get("id", ID_CHARS_MAX);
    let key = key.zip(id.clone());
    let key = key.map(|(source, id)| CloudEventKey { source, id });
    let problem = &rejection.problem;
    let data = OutcomeData {
        error_code: Some(problem.code.to_string()),
        problem: Some(shortened(problem)),
        ..OutcomeData::new(format!("Refused: {}", problem.title), key)
    };
    let parts = [
        raw.subject.as_bytes(),
        &rejection.sequence.to_be_bytes(),
        rejection.payload_digest.bytes().as_slice(),
    ]
    .concat();
    let event_id = Digest::of(&parts).to_string();
    let mut event = OutcomeEvent::new(event_id, OutcomeKind::Refused, rejection.refused_at, data);
    event.subject = id;
    let trace = |name| {
        let own = attributes.get(name, TEXT_CHARS_MAX);
        own.or_else(|| header(raw, name).map(str::to_owned))
    };
    event.traceparent = trace(TRACEPARENT).filter(|it| is_well_formed(it));
    if event.traceparent.is_some() {
        event.tracestate = tracestate(trace(TRACESTATE).as_deref());
    }
    event
}

fn shortened(problem: &Problem) -> Problem {
    let mut problem = problem.clone();
    problem.detail = truncate::chars(&problem.detail, TEXT_CHARS_MAX);
    problem.findings.truncate(FINDINGS_MAX);
    for finding in &mut problem.findings {
        finding.path = truncate::chars(&finding.path, TEXT_CHARS_MAX);
        finding.message = truncate::chars(&finding.message, TEXT_CHARS_MAX);
    }
    problem
}

/// The attributes of a message that may not be a valid event.
struct Attributes<'a> {
    raw: &'a Raw,
    body: Value,
}

impl<'a> Attributes<'a> {
    fn of(raw: &'a Raw) -> Self {
        // A message that starts with a byte-order mark is still JSON.
        let payload = raw.payload.strip_prefix("\u{feff}".as_bytes());
        let body = serde_json::from_slice(payload.unwrap_or(&raw.payload));
        Self {
            raw,
            body: body.unwrap_or_default(),
        }
    }

    fn get(&self, name: &str, chars_max: usize) -> Option<String> {
        let names = self.raw.headers.iter().map(|(name, _)| name.as_str());
        let value = if cloud_event::is_binary(names) {
            cloud_event::decode_header(header(self.raw, &format!("ce-{name}"))?.as_bytes())?
        } else {
            self.body.get(name)?.as_str()?.to_owned()
        };
        cloud_event::is_printable(&value, chars_max).then_some(value)
    }
}
