//! The subjects that are not events. The broker enforces each user's permissions, so a service can use no others.

use std::collections::{BTreeMap, BTreeSet};

use contracts::event::Service;
use journal::{
    broker::Caller,
    layout::StreamCount,
    permissions::{self, Permissions, inbox_prefix},
};

use crate::broker_permissions::acme;

/// The first tokens of each subject, and why it is not an event.
const NOT_EVENTS: [(&str, &str); 25] = [
    ("$JS", "the broker's own API for streams and consumers"),
    ("$SYS", "the broker's own API for connections and health"),
    ("$SRV", "the discovery of the API by NATS tools"),
    ("_INBOX", "responses to requests"),
    ("_R_", "responses to callers in other accounts"),
    ("events", "copies of events for auditors"),
    ("cp.api", "callers' requests, which are not yet authorized"),
    ("cp.inbox", "published intents, which are not yet valid"),
    ("cp.refused", "published intents that never became valid"),
    ("cp.outcome", "copies of outcomes, until they are fetched"),
    ("cp.js", "a publisher's access to those outcomes"),
    ("cp.view", "query responses for dashboards"),
    ("cp.skill", "calls to workers, after their start event"),
    ("cp.progress", "workers' progress, which decides nothing"),
    ("cp.runner", "the status of runners"),
    ("cp.replica", "the status of replicas, for `doctor`"),
    ("cp.timer", "wake-ups, after which the log is checked"),
    (
        "cp.turn",
        "a hint to pause, so that another writer can append",
    ),
    ("cp.usage", "admissions, among the replicas of intake"),
    ("cp.views-leader", "which projector publishes views"),
    ("cp.backed-up", "the keeper's position"),
    ("cp.backup", "the previous release's requests to the keeper"),
    ("cp.shared", "credentials, which must stay out of the log"),
    ("cp.shared-changes", "notices of changes to those"),
    ("cp.access", "the access log, which has its own retention"),
];

/// The parts of the log's own storage.
const LOG_STORAGE: [&str; 4] = ["cp.object", "cp.archive", "cp.sealed", "cp.spent"];

/// What one service can send to another. Nothing depends on either being received.
const ONE_WAY_HINTS: [&str; 2] = ["cp.replica", "cp.turn"];

fn services() -> BTreeMap<Service, Permissions> {
    let inboxes = BTreeSet::from([acme()]);
    let of = |it| (it, permissions::for_service(it, StreamCount::ONE, &inboxes));
    Service::ALL.into_iter().map(of).collect()
}

fn root(subject: &str) -> String {
    if subject.starts_with("_INBOX") {
        return "_INBOX".to_owned();
    }
    let tokens = if subject.starts_with("cp.") { 2 } else { 1 };
    let root: Vec<_> = subject.split('.').take(tokens).collect();
    root.join(".")
}

/// Returns whether some subject matches both filters.
fn overlap(one: &str, other: &str) -> bool {
    let mut others = other.split('.');
    for token in one.split('.') {
        match others.next() {
            Some(other) if token == ">" || other == ">" => return true,
            Some(other) if token == other || token == "*" || other == "*" => {}
            Some(_) | None => return false,
        }
    }
    others.next().is_none()
}

#[test]
fn every_subject_that_is_not_an_event_is_listed_here_and_in_the_manual() {
    let streams = StreamCount::ONE;
    let others = [
        permissions::archiver("archiver", streams, &BTreeSet::from([acme()])),
        permissions::backup("backup"),
        permissions::events_reader(None),
        permissions::gateway("gateway"),
        permissions::installer("installer"),
        permissions::reader(streams),
        permissions::workspace_worker("worker", &acme()),
        Caller::new(&acme(), &"ada".parse().unwrap(), String::new()).permissions(),
    ];
    let users = services().into_values().chain(others);
    let subjects = users.flat_map(|it| [it.publish, it.subscribe].concat());
    let mut used: BTreeSet<_> = subjects.map(|it| root(&it)).collect();
    assert!(used.remove("controlPlane"));
    let listed = NOT_EVENTS.iter().map(|(root, _reason)| *root);
    let listed: BTreeSet<_> = listed.chain(LOG_STORAGE).map(str::to_owned).collect();
    assert_eq!(used, listed);

    let page = std::fs::read_to_string("../../docs/internals/architecture.md").unwrap();
    for root in listed.iter().filter(|it| it.starts_with("cp.")) {
        assert!(
            page.contains(&format!("`{root}`")),
            "the manual lacks `{root}`"
        );
    }
}

#[test]
fn no_service_can_send_a_request_to_another() {
    let services = services();
    let mut direct = BTreeSet::new();
    for (sender, sends) in &services {
        for (receiver, receives) in services.iter().filter(|(it, _)| *it != sender) {
            let is_received =
                |sent: &&String| receives.subscribe.iter().any(|it| overlap(sent, it));
            direct.extend(sends.publish.iter().filter(is_received).map(|it| root(it)));

            let inbox = format!("{}.>", inbox_prefix(sender.as_str()));
            let may_respond = receives.publish.iter().any(|it| overlap(it, &inbox));
            assert!(
                !may_respond && !receives.allow_responses,
                "{receiver} can respond to {sender}"
            );
        }
    }
    assert_eq!(direct, BTreeSet::from(ONE_WAY_HINTS.map(str::to_owned)));
}
