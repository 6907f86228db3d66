//! Parsing of a feed request: its parameters, and the `Last-Event-ID` from which a client resumes.

use std::collections::{BTreeMap, BTreeSet};

use auth::principals::Principal;
use axum::{
    extract::Query,
    http::{HeaderMap, Uri},
};
use compiler::{
    input::{DUPLICATE_MEMBER, invalid},
    schema::findings::{INVALID_VALUE, UNKNOWN_MEMBER, finding},
};
use contracts::{
    event::{Event, EventName},
    facts::Actor,
    ids::ExecutionId,
    plan::{Finding, Status},
    pointer,
    position::Positions,
    problem::{Code, Problem},
    record::RecordedEvent,
    registry::{Feed, Grant, ParameterLocation},
    subject::{AggregateKind, ROOT},
    truncate,
};
use edge::http::single_header;
use serde_json::Value;

use super::workspace::Filter;
use crate::database::{read::events::EventFilter, rows::StateAfterEvent};

const LAST_EVENT_ID: &str = "Last-Event-ID";

/// The maximum length of a parameter, which is enough to list all event names.
const CHARS_MAX: usize = 4096;

/// The unparsed parameters of a feed request.
pub struct FeedParameters {
    values: BTreeMap<String, Vec<String>>,
    findings: Vec<Finding>,
}

impl FeedParameters {
    /// Parses the query string, which may contain only this feed's parameters.
    pub fn of(feed: &Feed, uri: &Uri) -> Result<Self, Problem> {
        let Query(pairs) = Query::<Vec<(String, String)>>::try_from_uri(uri)
            .map_err(|_| Problem::new(Code::InvalidInput, "invalid query string"))?;
        let mut parsed = Self {
            values: BTreeMap::new(),
            findings: Vec::new(),
        };
        for (name, text) in pairs {
            let is_known = feed
                .parameters
                .iter()
                .any(|it| it.location == ParameterLocation::Query && it.name == name);
            if !is_known {
                parsed.add_finding(&name, UNKNOWN_MEMBER, "unknown parameter");
            } else if text.len() > CHARS_MAX {
                let message = format!("use at most {CHARS_MAX} characters");
                parsed.add_finding(&name, INVALID_VALUE, &message);
            } else {
                parsed.values.entry(name).or_default().push(text);
            }
        }
        Ok(parsed)
    }

    fn add_finding(&mut self, name: &str, code: &str, message: &str) {
        let path = pointer::join("", name);
        self.findings.push(finding(path, code, message.to_owned()));
    }

    /// Returns all values of a parameter that may be repeated or contain comma-separated values.
    fn take_all(&mut self, name: &str) -> Vec<String> {
        let values = self.values.remove(name).unwrap_or_default();
        values
            .iter()
            .flat_map(|text| text.split(','))
            .map(|value| value.trim().to_owned())
            .collect()
    }

    fn take_one(&mut self, name: &str) -> Option<String> {
        let mut values = self.values.remove(name)?;
        if values.len() > 1 {
            self.add_finding(
                name,
                DUPLICATE_MEMBER,
                "duplicate parameter; specify it only once",
            );
        }
        values.pop()
    }

    /// Returns the position from which the client resumes, if any.
    pub fn resume_position(&mut self, headers: &HeaderMap) -> Option<Positions> {
        let parsed = self.take_one("after");
        let header = LAST_EVENT_ID.to_ascii_lowercase();
        if headers.contains_key(&header) {
            let id = single_header(headers, &header).and_then(|value| value.to_str().ok());
            match id.map(str::trim) {
                // A client that has not received an event yet sends an empty ID.
                Some("") => {}
                Some(id) => return self.position(LAST_EVENT_ID, id),
                None => {
                    self.add_finding(LAST_EVENT_ID, INVALID_VALUE, "send this header only once");
                    return None;
                }
            }
        }
        self.position("after", parsed.as_deref()?)
    }

    fn position(&mut self, name: &str, text: &str) -> Option<Positions> {
        text.parse()
            .inspect_err(|error| self.add_finding(name, INVALID_VALUE, &format!("{error}")))
            .ok()
    }

    /// Returns the number of events by which to rewind the start of the feed.
    pub fn rewind_count(&mut self) -> Option<u32> {
        let text = self.take_one("back")?;
        let number = text.parse();
        if number.is_err() {
            self.add_finding("back", INVALID_VALUE, "use a whole number of events");
        }
        number.ok()
    }

    /// Returns whether a boolean parameter is `true`.
    pub fn flag(&mut self, name: &str) -> bool {
        let parsed = self.take_one(name).map_or(Ok(false), |text| text.parse());
        parsed.unwrap_or_else(|_| {
            self.add_finding(name, INVALID_VALUE, "use `true` or `false`");
            false
        })
    }

    /// Builds the filter for the workspace feed. `owner` is set if the caller may read only its own executions.
    pub fn filter(&mut self, principal: &Principal, owner: Option<&Actor>) -> Filter {
        let type_names = self.take_all("type");
        let mut events = BTreeSet::new();
        for name in &type_names {
            let found = matching_events(name);
            if found.is_empty() {
                let shown = truncate::chars(name, 100);
                let message = format!("unknown event `{shown}`");
                self.add_finding("type", INVALID_VALUE, &message);
            }
            events.extend(found);
        }
        if type_names.is_empty() {
            events.extend(EventName::ALL);
        }
        events.retain(|event| {
            let is_execution = event.aggregate() == AggregateKind::Execution;
            may_read(principal, *event) || (is_execution && owner.is_some())
        });
        let status_names = self.take_all("status");
        let mut statuses = BTreeSet::new();
        for status_name in &status_names {
            if let Ok(status) = serde_json::from_value::<Status>(Value::String(status_name.clone()))
            {
                statuses.insert(status);
            } else {
                let shown = truncate::chars(status_name, 100);
                let message = format!("unknown execution status `{shown}`");
                self.add_finding("status", INVALID_VALUE, &message);
            }
        }
        let execution = self.take_one("executionId").and_then(|text| {
            text.parse::<ExecutionId>()
                .inspect_err(|error| {
                    self.add_finding("executionId", INVALID_VALUE, &error.to_string());
                })
                .ok()
        });
        Filter {
            event_filter: EventFilter {
                workspace: principal.workspace.clone(),
                events,
                aggregate: execution.map(|id| id.to_string()),
                statuses: (!status_names.is_empty()).then_some(statuses),
            },
            voter: None,
            omits_payloads: self.flag("omitPayloads"),
            is_limited: owner.is_some(),
        }
    }

    /// Returns an error that lists all problems with the request, if there are any.
    pub fn finish(self) -> Result<(), Problem> {
        if self.findings.is_empty() {
            Ok(())
        } else {
            Err(invalid(self.findings))
        }
    }
}

/// Returns the events that match a name or a prefix, with or without a leading `controlPlane.`.
fn matching_events(name: &str) -> Vec<EventName> {
    let short = name
        .strip_prefix(ROOT)
        .and_then(|rest| rest.strip_prefix('.'))
        .unwrap_or(name);
    match short.strip_suffix('*') {
        Some(prefix) => EventName::ALL
            .into_iter()
            .filter(|event| event.as_str().starts_with(prefix))
            .collect(),
        None => EventName::parse(short).into_iter().collect(),
    }
}

/// Returns whether the caller has the grant to read the event's kind of aggregate.
fn may_read(principal: &Principal, event: EventName) -> bool {
    // An activation changes which actions are offered, and reveals only the bundle's hash.
    if event == EventName::PolicyActivated && Grant::SkillRead.is_held_by(&principal.actor) {
        return true;
    }
    let grant = match event.aggregate() {
        AggregateKind::Skill => Grant::SkillRead,
        AggregateKind::Policy => Grant::PolicyRead,
        AggregateKind::Execution
        | AggregateKind::Incident
        | AggregateKind::Budget
        | AggregateKind::Task
        | AggregateKind::Hold => Grant::ExecutionRead,
        AggregateKind::Schedule => Grant::ScheduleList,
        AggregateKind::Principal => Grant::PrincipalRead,
    };
    grant.is_held_by(&principal.actor)
}

/// The events that open an approval request, vote on it, or close it.
pub const APPROVAL_EVENTS: [EventName; 9] = [
    EventName::StepBlocked,
    EventName::ExecutionApproved,
    EventName::ExecutionRejected,
    EventName::StepAnswered,
    EventName::ApproversChanged,
    EventName::VoteLapsed,
    EventName::CancelRequested,
    EventName::ExecutionStopping,
    EventName::ExecutionFailed,
];

/// Builds the filter for events that change what `principal` may vote on.
pub fn approval_filter(principal: &Principal, owner: Option<&Actor>) -> Filter {
    let may_vote = Grant::ExecutionApprove.is_held_by(&principal.actor);
    let events = if may_vote {
        APPROVAL_EVENTS.into()
    } else {
        BTreeSet::new()
    };
    Filter {
        event_filter: EventFilter {
            workspace: principal.workspace.clone(),
            events,
            aggregate: None,
            statuses: None,
        },
        voter: Some(principal.actor.clone()),
        omits_payloads: false,
        is_limited: owner.is_some(),
    }
}

/// Returns whether an event may change what `voter` can vote on. The voter's own requests are excluded. Votes and
/// closing events are reported for every other approval request, even if `voter` is not eligible to vote on it.
pub(super) fn affects_voter(
    voter: &Actor,
    recorded: &RecordedEvent,
    state: Option<&StateAfterEvent>,
) -> bool {
    let Some(requester) = state.and_then(|it| it.requester.as_ref()) else {
        return false;
    };
    if let Event::StepBlocked(blocked) = &recorded.event {
        blocked
            .approval
            .is_ever_eligible(voter, requester, blocked.blocked_at)
    } else {
        !voter.shares_principal_with(requester)
    }
}
