//! The subjects that each broker user may publish and subscribe to. Users get only what the journal's
//! operations need. The rule "no event has two writers" depends on this.
//!
//! The subjects that each operation publishes to:
//!
//! * append: the subject of each event that the service writes
//! * load, read, read objects: `$JS.API.DIRECT.GET.<stream>` and `$JS.API.STREAM.MSG.GET.<stream>`, both also
//!   for the archive
//! * archive: the subjects for tail, and `cp.archive.>`, `cp.sealed.>`, `$JS.API.STREAM.PURGE.<stream>` and
//!   `$JS.API.CONSUMER.INFO.<stream>.<consumer>`
//! * connect, read the last sequence: `$JS.API.STREAM.INFO.<stream>`
//! * consume: `$JS.API.CONSUMER.CREATE.<stream>.<consumer>`, `$JS.API.CONSUMER.MSG.NEXT.<stream>.<consumer>`
//!   and `$JS.ACK.<stream>.<consumer>.>`
//! * count the waiting work, and tell how services stand: `$JS.API.CONSUMER.INFO.<stream>.<consumer>`
//! * tail: `$JS.API.CONSUMER.CREATE.<stream>.*` except for the names of durable consumers, and
//!   `$JS.FC.<stream>.>`
//! * arm a timer: `cp.timer.arm.<service>.>`, with the service to wake
//! * announce a turn: `cp.turn.>`
//! * store an object: `cp.object.>`
//! * read and store totals of limits: `$JS.API.DIRECT.GET` and `$JS.API.STREAM.MSG.GET` of their stream, and
//!   `cp.spent.>`
//! * request: the subject of the request
//! * check whether workers serve a skill, and whether they are still connected: `$SYS.REQ.ACCOUNT.PING.CONNZ`
//! * look at one's own rights, for `controlplane doctor`: `$SYS.REQ.USER.INFO`
//! * store refused inbox messages, and delete unreadable ones: `cp.refused.>`, and `$JS.API.STREAM.INFO`,
//!   `.CONSUMER.INFO`, `.STREAM.MSG.GET` and `.STREAM.MSG.DELETE` of the inbox
//!
//! Every answer goes to the user's own inbox.
//!
//! A permission for a subject covers everything that a request on it can contain. This has some consequences:
//!
//! * A consumer is always named in the subject, never only in the body. `$JS.API.CONSUMER.CREATE.<stream>`
//!   takes the name from the body and can change an existing consumer, so no user may publish to it.
//! * The broker's wildcards match whole names, not prefixes. So a reader may create any consumer that is not
//!   a durable one of a service. It cannot guess the consumers of another reader, because their names are
//!   random and no user may list them.
//! * A request names the subject for its answer, and a new consumer names the subject for its messages. The
//!   broker does not check whether the user may publish there. So a password of this account gives more power
//!   than its list of subjects shows, even for a user that only reads: protect it like the password of a
//!   writer. This is why callers have accounts of their own.
//! * A timer may name any subject of its own stream as its target, so at worst it triggers another timer. A
//!   service checks the log before it acts on a timer.
//! * `STREAM.CREATE` and `STREAM.UPDATE` can set sources, mirrors and republishing. Only the installer has
//!   these rights, and its password belongs only where `install` runs.

use std::collections::BTreeSet;

use contracts::{
    event::{EventName, Service},
    ids::{PrincipalId, WorkspaceId},
    position::StreamId,
    subject::{API_ROOT, PROGRESS_ROOT, REPUBLISHED_ROOT, encode_token},
};

use crate::{
    archive::{PARTS_ROOT, SEALS_ROOT},
    delivery::{Purpose, name, name_for, on_executions, on_log, wakes},
    inbox::inbox_subject,
    layout::{ARCHIVE, INBOX, OBJECTS, REFUSED, SPENT, StreamCount, TIMERS, event_filter, inbox},
    request::skill_subject,
    spent::SPENT_ROOT,
    turn::TURNS_ROOT,
};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Permissions {
    pub publish: Vec<String>,
    /// Subjects that stay forbidden, whatever `publish` says.
    pub never_publish: Vec<String>,
    pub subscribe: Vec<String>,
    /// True if the user may answer the requests it receives, on any reply subject.
    pub allow_responses: bool,
}

/// The prefix of the reply subjects of a user.
pub fn inbox_prefix(user: &str) -> String {
    format!("_INBOX_{user}")
}

/// The prefix of the reply subjects of a caller. This is the default of NATS clients, and no other user
/// shares the caller's account.
pub const CALLER_INBOX_PREFIX: &str = "_INBOX";

/// Asks the broker for the user and account of this connection.
pub const ACCOUNT_QUESTION: &str = "$SYS.REQ.USER.INFO";

/// Asks the broker for the connections that subscribe to a subject of the same account.
pub const LISTENERS_QUESTION: &str = "$SYS.REQ.ACCOUNT.PING.CONNZ";

/// Asks each server how much it stores. The subject belongs to the system account, which exports it to the
/// account of the log.
pub const SERVERS_QUESTION: &str = "$SYS.REQ.SERVER.PING.JSZ";

/// The broker's prefix for replies to another account. No user may name such a reply subject itself, so the
/// prefix proves that a request came from another account.
pub const ACROSS_ACCOUNTS: &str = "_R_.";

/// The user for an operator's tools.
pub const OPERATOR: &str = "operator";

/// The permissions of a service, given the workspaces that have an inbox.
pub fn for_service(
    service: Service,
    streams: StreamCount,
    inboxes: &BTreeSet<WorkspaceId>,
) -> Permissions {
    let mut publish: Vec<String> = service.writes().map(event_filter).collect();
    publish.extend(reads(streams));
    let mut never_publish = Vec::new();
    if follows_log(service) {
        publish.extend(follows(streams));
        never_publish = never_follows(Some(service));
    }
    for (stream, consumer) in consumers(service, streams, inboxes) {
        publish.extend([
            format!("$JS.API.CONSUMER.CREATE.{stream}.{consumer}"),
            format!("$JS.API.CONSUMER.MSG.NEXT.{stream}.{consumer}"),
            format!("$JS.ACK.{stream}.{consumer}.>"),
            // The longer form, with domain and account before the stream.
            format!("$JS.ACK.*.*.{stream}.{consumer}.>"),
        ]);
    }
    let mut subscribe = vec![format!("{}.>", inbox_prefix(service.as_str()))];
    if service != Service::Projector {
        // A service arms only its own timers. A false timer for another service could not cause a wrong
        // decision, but it is still not allowed.
        publish.push(format!("cp.timer.arm.{service}.>"));
    }
    match service {
        Service::Planner => {
            // The planner sees an intent first and arms its deadline, which the executor enforces.
            publish.push("cp.timer.arm.executor.*.execution.*.*.deadline".to_owned());
        }
        Service::Verifier | Service::Executor | Service::Notifier => {}
        // Requests, and the queries of `nats micro`. The reply subjects are listed here instead of using
        // `allow_responses`. With that setting, the broker would store the reply subject of each delivery,
        // and search all of them at every further delivery.
        Service::Intake | Service::Projector => {
            subscribe.extend(["cp.api.>".to_owned(), "$SRV.>".to_owned()]);
            publish.extend([
                format!("{ACROSS_ACCOUNTS}>"),
                format!("{}.>", inbox_prefix(OPERATOR)),
            ]);
        }
    }
    if matches!(service, Service::Executor | Service::Projector) {
        publish.push(LISTENERS_QUESTION.to_owned());
    }
    if service == Service::Projector {
        subscribe.push(format!("{PROGRESS_ROOT}.>"));
        // The projector tells operators how much waits for each service.
        publish.extend(on_log().flat_map(|(service, purpose, event)| {
            let consumer = name_for(service, purpose, event);
            let streams = streams.streams_of(event).into_iter();
            streams.map(move |id| format!("$JS.API.CONSUMER.INFO.{}.{consumer}", id.name()))
        }));
    }
    if service == Service::Intake {
        // Intake checks the amount of waiting work before it accepts more.
        let driving = on_executions().filter(|(_, purpose, _)| *purpose == Purpose::Drive);
        publish.extend(driving.flat_map(|(service, purpose, event)| {
            let consumer = name_for(service, purpose, event);
            let streams = streams.streams_of(event).into_iter();
            streams.map(move |id| format!("$JS.API.CONSUMER.INFO.{}.{consumer}", id.name()))
        }));
        // Intake stores refused messages, and deletes inbox messages that no client can parse.
        publish.push("cp.refused.>".to_owned());
        let consumer = name(service, Purpose::Inbox);
        for stream in inboxes.iter().map(inbox) {
            publish.extend([
                format!("$JS.API.STREAM.INFO.{stream}"),
                format!("$JS.API.CONSUMER.INFO.{stream}.{consumer}"),
                format!("$JS.API.STREAM.MSG.GET.{stream}"),
                format!("$JS.API.STREAM.MSG.DELETE.{stream}"),
            ]);
        }
    }
    if service == Service::Verifier {
        // The verifier of an earlier release writes these totals until it is replaced. This one only reads them.
        publish.extend([
            format!("{SPENT_ROOT}.>"),
            format!("$JS.API.STREAM.MSG.GET.{SPENT}"),
            format!("$JS.API.DIRECT.GET.{SPENT}"),
        ]);
    }
    if writes_large_payloads(service) {
        publish.push("cp.object.>".to_owned());
    }
    match service {
        Service::Executor => {
            publish.push("cp.skill.>".to_owned());
            subscribe.push(format!("{TURNS_ROOT}.>"));
        }
        // These services write to executions alongside the executor.
        Service::Intake | Service::Planner | Service::Verifier => {
            publish.push(format!("{TURNS_ROOT}.>"));
        }
        Service::Projector | Service::Notifier => {}
    }
    Permissions {
        publish,
        never_publish,
        subscribe,
        allow_responses: false,
    }
}

/// The streams and durable consumers of a service.
fn consumers(
    service: Service,
    streams: StreamCount,
    inboxes: &BTreeSet<WorkspaceId>,
) -> Vec<(String, String)> {
    let woken = wakes(service).iter().flat_map(|(purpose, events)| {
        events.iter().flat_map(move |event| {
            let streams = streams.streams_of(*event).into_iter();
            streams.map(move |stream| (stream.name(), name_for(service, *purpose, *event)))
        })
    });
    let timers = || (TIMERS.to_owned(), name(service, Purpose::Timers));
    let letters = |workspace| (inbox(workspace), name(service, Purpose::Inbox));
    match service {
        Service::Planner | Service::Verifier | Service::Executor | Service::Notifier => {
            woken.chain([timers()]).collect()
        }
        Service::Intake => {
            let letters = inboxes.iter().map(letters);
            woken.chain([timers()]).chain(letters).collect()
        }
        Service::Projector => Vec::new(),
    }
}

/// The permissions of a principal: request operations and publish intents in its own name, and receive the
/// answers. In its own account, other messages would have no effect anyway, but a refusal makes the mistake
/// visible.
pub fn caller(workspace: &WorkspaceId, principal: &PrincipalId) -> Permissions {
    Permissions {
        publish: vec![
            caller_subject(workspace, principal, ">"),
            inbox_subject(workspace, principal),
        ],
        subscribe: vec![format!("{CALLER_INBOX_PREFIX}.>")],
        ..Permissions::default()
    }
}

/// The subject on which a principal requests an operation. The principal is encoded, so it cannot reach the
/// subjects of others.
pub fn caller_subject(workspace: &WorkspaceId, principal: &PrincipalId, operation: &str) -> String {
    let principal = encode_token(principal.as_str());
    format!("{API_ROOT}.{workspace}.{principal}.{operation}")
}

/// The broker's user name for a principal. It includes the workspace, so that it is unique.
pub fn caller_name(workspace: &WorkspaceId, principal: &PrincipalId) -> String {
    format!("{workspace}.{}", encode_token(principal.as_str()))
}

/// The permissions of a worker: receive and answer calls of its skills, report progress, and ask for its own user and account.
/// The answer to that question proves that the broker has received everything the worker sent before.
pub fn worker<'a>(
    user: &str,
    workspace: &WorkspaceId,
    names: impl IntoIterator<Item = &'a str>,
) -> Permissions {
    let names: Vec<&str> = names.into_iter().collect();
    let skills = names.iter().map(|name| skill_subject(workspace, name));
    // Large calls and replies travel in chunks, one level below the skill's subject.
    let skills = skills.flat_map(|subject| [format!("{subject}.*"), subject]);
    let progress = names
        .iter()
        .map(|name| format!("{PROGRESS_ROOT}.{workspace}.{name}"));
    Permissions {
        publish: progress.chain([ACCOUNT_QUESTION.to_owned()]).collect(),
        subscribe: skills
            .chain([format!("{}.>", inbox_prefix(user))])
            .collect(),
        allow_responses: true,
        ..Permissions::default()
    }
}

/// The permissions of the installer: create, update and restore streams. It cannot append events.
pub fn installer(user: &str) -> Permissions {
    Permissions {
        publish: vec![
            "$JS.API.STREAM.INFO.*".to_owned(),
            "$JS.API.STREAM.CREATE.*".to_owned(),
            // Needed to turn republishing on or off.
            "$JS.API.STREAM.UPDATE.*".to_owned(),
            // Needed to check the account.
            ACCOUNT_QUESTION.to_owned(),
            // Needed to restore a backup: streams, and how far their consumers were.
            "$JS.API.STREAM.NAMES".to_owned(),
            "$JS.API.STREAM.RESTORE.*".to_owned(),
            "$JS.SNAPSHOT.RESTORE.>".to_owned(),
            "$JS.API.CONSUMER.CREATE.*.*".to_owned(),
            "$JS.API.CONSUMER.RESET.*.*".to_owned(),
            // Needed to replace the old shared inbox by one per workspace.
            format!("$JS.API.STREAM.DELETE.{INBOX}"),
        ],
        subscribe: vec![format!("{}.>", inbox_prefix(user))],
        ..Permissions::default()
    }
}

/// The permissions for backups: write out streams, and see how far their consumers are.
pub fn backup(user: &str) -> Permissions {
    let publish = [
        "$JS.API.STREAM.NAMES",
        "$JS.API.STREAM.INFO.*",
        "$JS.API.STREAM.SNAPSHOT.*",
        "$JS.SNAPSHOT.ACK.>",
        "$JS.API.CONSUMER.LIST.*",
        ACCOUNT_QUESTION,
    ];
    Permissions {
        publish: publish.map(str::to_owned).to_vec(),
        subscribe: vec![format!("{}.>", inbox_prefix(user))],
        ..Permissions::default()
    }
}

/// The permissions of an operator's tool: read and follow the log, and list the running services.
pub fn reader(streams: StreamCount) -> Permissions {
    let mut publish = reads(streams);
    publish.extend(follows(streams));
    publish.push("$SRV.>".to_owned());
    publish.push(format!("$JS.API.STREAM.MSG.GET.{REFUSED}"));
    Permissions {
        publish,
        never_publish: never_follows(None),
        subscribe: vec![format!("{}.>", inbox_prefix(OPERATOR))],
        allow_responses: false,
    }
}

/// The permissions of the archiver: read the log, write the parts and seals of the archive, check the
/// progress of services, and purge. No other user may purge.
pub fn archiver(user: &str, streams: StreamCount) -> Permissions {
    let mut publish = reads(streams);
    publish.extend(follows(streams));
    publish.extend([PARTS_ROOT, SEALS_ROOT].map(|root| format!("{root}.>")));
    // The used storage, and its limit.
    publish.push("$JS.API.INFO".to_owned());
    publish.push(SERVERS_QUESTION.to_owned());
    for id in streams.streams() {
        if matches!(id, StreamId::Log(_)) {
            let stream = id.name();
            publish.push(format!("$JS.API.STREAM.PURGE.{stream}"));
            publish.extend(on_executions().map(|(service, purpose, event)| {
                let consumer = name_for(service, purpose, event);
                format!("$JS.API.CONSUMER.INFO.{stream}.{consumer}")
            }));
        }
    }
    Permissions {
        publish,
        never_publish: never_follows(None),
        subscribe: vec![format!("{}.>", inbox_prefix(user))],
        allow_responses: false,
    }
}

/// The permissions of a subscriber to republished events: receive those of one workspace, or of all, and
/// publish nothing.
pub fn events_reader(workspace: Option<&WorkspaceId>) -> Permissions {
    let subject = match workspace {
        Some(workspace) => format!("{REPUBLISHED_ROOT}.{workspace}.>"),
        None => format!("{REPUBLISHED_ROOT}.>"),
    };
    Permissions {
        subscribe: vec![subject],
        ..Permissions::default()
    }
}

fn reads(streams: StreamCount) -> Vec<String> {
    let mut publish = Vec::new();
    let kept = [ARCHIVE, OBJECTS].map(str::to_owned);
    for stream in log_streams(streams).chain(kept) {
        publish.extend([
            format!("$JS.API.STREAM.INFO.{stream}"),
            format!("$JS.API.STREAM.MSG.GET.{stream}"),
            format!("$JS.API.DIRECT.GET.{stream}"),
        ]);
    }
    // Every process checks the settings of these streams when it connects. Their messages are only for
    // consumers.
    publish.extend([TIMERS, REFUSED, SPENT].map(|stream| format!("$JS.API.STREAM.INFO.{stream}")));
    publish.push(ACCOUNT_QUESTION.to_owned());
    publish
}

/// Returns true if a service follows the log without a durable consumer.
fn follows_log(service: Service) -> bool {
    match service {
        Service::Intake | Service::Projector => true,
        Service::Planner | Service::Verifier | Service::Executor | Service::Notifier => false,
    }
}

fn follows(streams: StreamCount) -> Vec<String> {
    log_streams(streams)
        .flat_map(|stream| {
            [
                format!("$JS.API.CONSUMER.CREATE.{stream}.*"),
                format!("$JS.FC.{stream}.>"),
                // The longer form, with domain and account before the stream.
                format!("$JS.FC.*.*.{stream}.>"),
            ]
        })
        .collect()
}

/// The consumers that a reader must not create, because creating an existing consumer changes it. These are
/// the durable consumers of all services, including the names in older logs, which contain only the purpose.
fn never_follows(own: Option<Service>) -> Vec<String> {
    let others = Service::ALL.into_iter().filter(|it| Some(*it) != own);
    let by_purpose = others.flat_map(|service| {
        let purposes = Purpose::ALL.into_iter();
        purposes.map(move |purpose| name(service, purpose))
    });
    let by_event = on_log().filter(|(service, ..)| Some(*service) != own);
    let by_event = by_event.map(|(service, purpose, event)| name_for(service, purpose, event));
    let names: BTreeSet<String> = by_purpose.chain(by_event).collect();
    let create = |name| format!("$JS.API.CONSUMER.CREATE.*.{name}");
    names.into_iter().map(create).collect()
}

fn log_streams(streams: StreamCount) -> impl Iterator<Item = String> {
    streams.streams().into_iter().map(StreamId::name)
}

fn writes_large_payloads(service: Service) -> bool {
    // Every other event may carry a document of any size.
    service.writes().any(|event| {
        !matches!(
            event,
            EventName::IncidentRaised | EventName::NoticesReported
        )
    })
}
