//! Fuzz target for pagination cursors and for the query strings of event feeds.

use std::collections::BTreeSet;

use auth::principals::Principal;
use axum::http::{HeaderMap, HeaderValue, Uri};
use contracts::{
    event::EventName,
    facts::{Actor, ActorType},
    position::Positions,
    registry::{FeedName, Grant, OperationName},
    subject::AggregateKind,
};
use projector::{feed::parameters::FeedParameters, query::cursor::ListId};
use serde_json::json;

use crate::Reached;

pub const PROPERTIES: &[&str] = &[
    "a cursor",
    "another's cursor",
    "a feed",
    "a feed position",
    "a position from a header",
];

/// The input is parsed as a cursor and as a query string. An optional second line is a `Last-Event-ID`.
pub fn holds(bytes: &[u8]) -> Reached {
    let Ok(text) = std::str::from_utf8(bytes) else {
        return Reached::new();
    };
    let mut reached = check_cursor(text);
    let (query, last_event_id) = match text.split_once('\n') {
        Some((query, last_event_id)) => (query, Some(last_event_id)),
        None => (text, None),
    };
    if let Ok(uri) = format!("/v1/events?{query}").parse::<Uri>() {
        for feed in FeedName::ALL {
            reached.extend(check_feed(feed, &uri, last_event_id));
        }
    }
    reached
}

/// Checks that a cursor decodes to the key that it was created from, and that a list with different filters detects
/// that the cursor is not its own.
fn check_cursor(text: &str) -> Reached {
    let mut reached = Reached::new();
    let workspace = "acme".parse().unwrap();
    let of = |filters| ListId::of(OperationName::ExecutionList, &workspace, &filters);
    let list = of(json!({ "status": "running" }));
    let other = of(json!({ "status": "failed" }));
    if let Some((is_own, key)) = list.key(text) {
        assert_eq!(is_own, list.cursor_after(&key) == text);
        reached.insert(if is_own {
            "a cursor"
        } else {
            "another's cursor"
        });
    }
    let cursor = list.cursor_after(text);
    if let Some((is_own, key)) = list.key(&cursor) {
        assert!(is_own);
        assert_eq!(key, text);
        assert_eq!(other.key(&cursor), Some((false, key)));
    } else {
        assert!(
            cursor.len() > 1000,
            "a list cannot parse its own cursor: {cursor}"
        );
    }
    reached
}

/// Checks that each reader sees exactly the events that its grants allow, and that an invalid request is invalid
/// for every reader.
fn check_feed(feed: FeedName, uri: &Uri, last_event_id: Option<&str>) -> Reached {
    let of = |grants: &[Grant]| visible_feed(feed, uri, last_event_id, grants);
    let (Some(no_read_grants), Some(execution_reader), Some(all)) = (
        of(&[Grant::IntentSubmit]),
        of(&[Grant::ExecutionRead]),
        of(&[Grant::ExecutionRead, Grant::SkillRead, Grant::PolicyRead]),
    ) else {
        return Reached::new();
    };
    assert!(
        no_read_grants.events.is_empty(),
        "a principal without read grants sees events"
    );
    let is_execution_event = |event: &EventName| {
        let kind = event.aggregate();
        !matches!(kind, AggregateKind::Skill | AggregateKind::Policy)
    };
    let expected: BTreeSet<_> = all
        .events
        .iter()
        .copied()
        .filter(is_execution_event)
        .collect();
    assert_eq!(
        execution_reader.events, expected,
        "the events visible with `execution.read`"
    );
    assert_eq!(
        [no_read_grants.is_valid, execution_reader.is_valid],
        [all.is_valid; 2]
    );
    let mut reached = Reached::new();
    if all.is_valid {
        assert!(
            !all.events.is_empty(),
            "a principal with all read grants sees no events"
        );
        reached.insert("a feed");
        if let Some(after) = all.after {
            assert_eq!(after.to_string().parse(), Ok(after));
            reached.insert("a feed position");
            reached.extend(last_event_id.map(|_| "a position from a header"));
        }
    }
    reached
}

struct VisibleFeed {
    events: BTreeSet<EventName>,
    after: Option<Positions>,
    is_valid: bool,
}

/// Returns the feed that a principal with `grants` sees, or `None` if the query string cannot be parsed.
fn visible_feed(
    feed: FeedName,
    uri: &Uri,
    last_event_id: Option<&str>,
    grants: &[Grant],
) -> Option<VisibleFeed> {
    let mut parameters = FeedParameters::of(feed.entry(), uri).ok()?;
    let mut headers = HeaderMap::new();
    if let Some(Ok(value)) = last_event_id.map(HeaderValue::from_str) {
        headers.insert("last-event-id", value);
    }
    let after = parameters.resume_position(&headers);
    let filter = parameters.filter(&principal_with(grants), None);
    Some(VisibleFeed {
        events: filter.event_filter.events,
        after,
        is_valid: parameters.finish().is_ok(),
    })
}

fn principal_with(grants: &[Grant]) -> Principal {
    Principal {
        actor: Actor {
            task: None,
            via: None,
            name_since: None,
            client: None,
            kind: ActorType::User,
            id: "someone".parse().unwrap(),
            grants: grants.iter().map(Grant::to_string).collect(),
        },
        workspace: "acme".parse().unwrap(),
    }
}
