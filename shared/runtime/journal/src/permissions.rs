//! The subjects that each broker user may publish and subscribe to. Users get only what their journal operations
//! require. The rule that each event type has a single writer depends on this.
//!
//! The subjects that each operation publishes to:
//!
//! * append: the subject of each event that the service writes
//! * load, read, read objects: `$JS.API.DIRECT.GET.<stream>` and `$JS.API.STREAM.MSG.GET.<stream>`, including for
//!   the archive
//! * archive: the subjects for tail, plus `cp.archive.>`, `cp.sealed.>`, `$JS.API.STREAM.PURGE.<stream>` and
//!   `$JS.API.CONSUMER.INFO.<stream>.<consumer>`
//! * connect, read the last sequence: `$JS.API.STREAM.INFO.<stream>`
//! * consume: `$JS.API.CONSUMER.CREATE.<stream>.<consumer>`, `$JS.API.CONSUMER.MSG.NEXT.<stream>.<consumer>` and
//!   `$JS.ACK.<stream>.<consumer>.>`
//! * count the backlog and report service status: `$JS.API.CONSUMER.INFO.<stream>.<consumer>`
//! * tail: `$JS.API.CONSUMER.CREATE.<stream>.*` except for the names of durable consumers, and `$JS.FC.<stream>.>`
//! * schedule a timer: `cp.timer.arm.<service>.>`, where `<service>` receives the timer
//! * announce a turn: `cp.turn.>`
//! * share the use of quotas between the replicas of intake: `cp.usage.*`
//! * report a replica to the projectors: `cp.replica.<service>.<workspace>`
//! * store an object: `cp.object.>`
//! * read and store budget totals: `$JS.API.DIRECT.GET` and `$JS.API.STREAM.MSG.GET` on their stream, and
//!   `cp.spent.>`
//! * request: the subject of the request
//! * check whether workers serve a skill and are still connected: `$SYS.REQ.ACCOUNT.PING.CONNZ`
//! * query the user's own permissions, for `controlplane doctor`: `$SYS.REQ.USER.INFO`
//! * store rejected inbox messages and delete unreadable ones: `cp.refused.>`, and `$JS.API.STREAM.INFO`,
//!   `.CONSUMER.INFO`, `.STREAM.MSG.GET` and `.STREAM.MSG.DELETE` on the inbox
//! * add outcomes: `cp.outcome.>`, and `$JS.API.STREAM.INFO` and `.CONSUMER.INFO` on the outbox
//! * publish views: `cp.view.>`, and `cp.views-leader` to agree on the replica that does so
//!
//! Every response goes to the user's own inbox.
//!
//! Permission to publish to a subject covers any request body, which has several consequences:
//!
//! * A consumer is always named in the subject, never only in the body. `$JS.API.CONSUMER.CREATE.<stream>` takes
//!   the name from the body and can modify an existing consumer, so no user may publish to it.
//! * Broker wildcards match whole tokens, not prefixes, so a reader may create any consumer other than a service's
//!   durable consumers. It cannot guess another reader's consumers, because their names are random and no user may
//!   list them.
//! * A request specifies its reply subject, and a new consumer specifies its delivery subject. The broker does not
//!   check whether the user may publish there. Any password in this account, even a read-only user's, is therefore
//!   more powerful than its subject list suggests and must be protected like a writer's. This is why callers have
//!   their own accounts.
//! * A timer may target any subject in its own stream, so at worst it triggers another timer. A service checks the
//!   log before acting on a timer.
//! * `STREAM.CREATE` and `STREAM.UPDATE` can configure sources, mirrors and republishing. Only the installer has
//!   these permissions, and its password should be available only where `install` runs.

mod workers;

use std::collections::BTreeSet;

pub use connection::access::covers;
pub use contracts::caller::{caller_name, caller_subject};
use contracts::{
    caller::{OUTCOME_ROOT, VIEW_ROOT, outcome_stream},
    event::{EventName, Service},
    ids::WorkspaceId,
    operations::{access::AccessKind, outcome::OutcomeKind},
    position::StreamId,
    runner::{APPLIED_ROOT, CHECK_IN_ROOT, REPLICA_ROOT, replica_subject},
    subject::{PROGRESS_ROOT, REPUBLISHED_ROOT, SKILL_ROOT},
};

pub(crate) use self::workers::skill_reply_subject;
pub use self::workers::{gateway, worker, workspace_worker};
use crate::{
    access,
    archive::{PARTS_ROOT, SEALS_ROOT},
    delivery::{Purpose, execution_consumers, log_consumers, name, name_for, triggering_events},
    layout::{
        ARCHIVE, LEGACY_BUDGETS, OBJECTS, REJECTED, StreamCount, TIMERS, event_filter, inbox,
    },
    legacy_budgets::LEGACY_BUDGETS_ROOT,
    outbox::fetch_filter,
    request::{BACKED_UP_SUBJECT, BACKUP_SUBJECT},
    turn::TURNS_ROOT,
};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Permissions {
    pub publish: Vec<String>,
    /// Denied subjects, which override `publish`.
    pub deny_publish: Vec<String>,
    pub subscribe: Vec<String>,
    pub deny_subscribe: Vec<String>,
    /// Whether the user may respond to the requests that it receives, on any reply subject.
    pub allow_responses: bool,
}

/// Returns the prefix of a user's reply subjects.
pub fn inbox_prefix(user: &str) -> String {
    format!("_INBOX_{user}")
}

/// The subject for querying the user and account of this connection.
pub const ACCOUNT_QUERY: &str = "$SYS.REQ.USER.INFO";

/// The subject for querying which connections in the same account subscribe to a subject.
pub const CONNECTIONS_QUERY: &str = "$SYS.REQ.ACCOUNT.PING.CONNZ";

/// The subject for querying each server's storage usage. It belongs to the system account, which exports it to the
/// log's account.
pub const SERVERS_QUERY: &str = "$SYS.REQ.SERVER.PING.JSZ";

/// The subject for querying each server's health, which includes failed writes. Exported like [`SERVERS_QUERY`].
pub const HEALTH_QUERY: &str = "$SYS.REQ.SERVER.PING.HEALTHZ";

/// The broker's prefix for cross-account reply subjects. Users cannot specify such a reply subject themselves, so
/// the prefix proves that a request came from another account.
pub const CROSS_ACCOUNT_PREFIX: &str = "_R_.";

/// The services that wait for the backup before an unrepeatable call.
const BACKUP_CLIENTS: [Service; 2] = [Service::Executor, Service::Intake];

/// The prefix of the subjects on which the replicas of intake report what they have admitted.
pub const USAGE_ROOT: &str = "cp.usage";

/// The subject on which the projectors agree on the one that publishes views.
pub const VIEWS_LEADER_SUBJECT: &str = "cp.views-leader";

/// The user for operator tools.
pub const OPERATOR: &str = "operator";

/// Returns the permissions of a service, given the workspaces that have an inbox.
pub fn for_service(
    service: Service,
    streams: StreamCount,
    inboxes: &BTreeSet<WorkspaceId>,
) -> Permissions {
    let mut publish: Vec<String> = service.writable_events().map(event_filter).collect();
    publish.extend(read_subjects(streams));
    publish.push(HEALTH_QUERY.to_owned());
    let mut denied = Vec::new();
    if follows_log(service) {
        publish.extend(follow_subjects(streams));
        denied = denied_consumer_subjects(Some(service));
    }
    for (stream, consumer) in consumers(service, streams, inboxes) {
        publish.extend([
            format!("$JS.API.CONSUMER.CREATE.{stream}.{consumer}"),
            format!("$JS.API.CONSUMER.MSG.NEXT.{stream}.{consumer}"),
            format!("$JS.ACK.{stream}.{consumer}.>"),
            // The broker may also use this longer subject, which has the domain and account before the stream.
            format!("$JS.ACK.*.*.{stream}.{consumer}.>"),
        ]);
    }
    let mut subscribe = vec![format!("{}.>", inbox_prefix(service.as_str()))];
    if service != Service::Projector {
        // A service may schedule only its own timers. A spurious timer for another service could not cause a wrong
        // decision, but it is denied anyway.
        publish.push(format!("cp.timer.arm.{service}.>"));
    }
    match service {
        Service::Planner => {
            // The planner sees an intent first and schedules its deadline, which the executor enforces.
            publish.push("cp.timer.arm.executor.*.execution.*.*.deadline".to_owned());
        }
        Service::Verifier | Service::Executor | Service::Notifier => {}
        // These services receive API requests and `nats micro` queries. The reply subjects are listed explicitly
        // instead of using `allow_responses`, which would make the broker store the reply subject of every
        // delivery and scan them all on each later delivery.
        Service::Intake | Service::Projector => {
            // Searches and erasure requests include rejected inbox messages.
            publish.push(format!("$JS.API.STREAM.MSG.GET.{REJECTED}"));

            subscribe.extend(["cp.api.>".to_owned(), "$SRV.>".to_owned()]);
            publish.extend([
                format!("{CROSS_ACCOUNT_PREFIX}>"),
                format!("{}.>", inbox_prefix(OPERATOR)),
            ]);
        }
    }
    if matches!(service, Service::Executor | Service::Projector) {
        publish.push(CONNECTIONS_QUERY.to_owned());
    }
    if service == Service::Projector {
        subscribe.extend(report_subjects());
        publish.push(format!("{APPLIED_ROOT}.>"));
        // The projector reports each service's backlog to operators.
        publish.extend(consumer_info_subjects(streams));
        publish.extend(outbox_subjects(inboxes));
        subscribe.extend(inboxes.iter().map(fetch_filter));
        publish.extend([format!("{VIEW_ROOT}.>"), VIEWS_LEADER_SUBJECT.to_owned()]);
        subscribe.push(VIEWS_LEADER_SUBJECT.to_owned());
    }
    if service == Service::Intake {
        // Intake checks the backlog before accepting more work.
        let driving = execution_consumers().filter(|(_, purpose, _)| *purpose == Purpose::Drive);
        publish.extend(driving.flat_map(|(service, purpose, event)| {
            let consumer = name_for(service, purpose, event);
            let streams = streams.streams_of(event).into_iter();
            streams.map(move |id| format!("$JS.API.CONSUMER.INFO.{}.{consumer}", id.name()))
        }));
        publish.push(format!("{USAGE_ROOT}.*"));
        subscribe.push(format!("{USAGE_ROOT}.*"));
        // Intake passes a user's sign-in to the tool's bridge. It cannot call the tool.
        publish.push(format!(
            "{SKILL_ROOT}.*.*.{}",
            contracts::connection::SUBJECT_TOKEN
        ));
        publish.extend(rejection_subjects(inboxes));
    }
    if service == Service::Verifier {
        // A verifier from an earlier release writes these totals until it is upgraded. This release only reads
        // them.
        publish.extend([
            format!("{LEGACY_BUDGETS_ROOT}.>"),
            format!("$JS.API.STREAM.MSG.GET.{LEGACY_BUDGETS}"),
            format!("$JS.API.DIRECT.GET.{LEGACY_BUDGETS}"),
        ]);
    }
    if BACKUP_CLIENTS.contains(&service) {
        subscribe.push(BACKED_UP_SUBJECT.to_owned());
        // Only an earlier release needs this, until it is upgraded.
        publish.push(BACKUP_SUBJECT.to_owned());
    }
    if writes_large_payloads(service) {
        publish.push("cp.object.>".to_owned());
    }
    match service {
        Service::Executor => {
            publish.push("cp.skill.>".to_owned());
            // The order of timers is the queue of a concurrency limit.
            publish.push(format!("$JS.API.STREAM.MSG.GET.{TIMERS}"));
            subscribe.push(format!("{TURNS_ROOT}.>"));
        }
        // These services also write to executions, so they may request that the executor pause its appends.
        Service::Intake | Service::Planner | Service::Verifier => {
            publish.push(format!("{TURNS_ROOT}.>"));
        }
        Service::Projector | Service::Notifier => {}
    }
    publish.extend(access::service_subjects(service));
    publish.extend(check_in_subject(service));
    Permissions {
        publish,
        deny_publish: denied,
        subscribe,
        ..Permissions::default()
    }
}

/// Returns the subjects with which intake stores a rejection, reports it to its publisher, and deletes an inbox message that
/// clients cannot parse.
fn rejection_subjects(inboxes: &BTreeSet<WorkspaceId>) -> Vec<String> {
    let refused = OutcomeKind::Refused.as_str();
    let mut subjects = vec![
        "cp.refused.>".to_owned(),
        format!("{OUTCOME_ROOT}.*.*.{refused}"),
    ];
    let consumer = name(Service::Intake, Purpose::Inbox);
    for workspace in inboxes {
        let inbox = inbox(workspace);
        let outbox = outcome_stream(workspace);
        subjects.extend([
            format!("$JS.API.STREAM.INFO.{inbox}"),
            format!("$JS.API.CONSUMER.INFO.{inbox}.{consumer}"),
            format!("$JS.API.STREAM.MSG.GET.{inbox}"),
            format!("$JS.API.STREAM.MSG.DELETE.{inbox}"),
            format!("$JS.API.STREAM.INFO.{outbox}"),
            format!("$JS.API.CONSUMER.INFO.{outbox}.*"),
        ]);
    }
    subjects
}

/// Returns the subjects with which the projector adds outcomes, and manages their consumers.
fn outbox_subjects(inboxes: &BTreeSet<WorkspaceId>) -> Vec<String> {
    let mut subjects = vec![format!("{OUTCOME_ROOT}.>")];
    for outbox in inboxes.iter().map(outcome_stream) {
        subjects.extend([
            format!("$JS.API.STREAM.INFO.{outbox}"),
            format!("$JS.API.STREAM.MSG.GET.{outbox}"),
            format!("$JS.API.STREAM.PURGE.{outbox}"),
            format!("$JS.API.CONSUMER.INFO.{outbox}.*"),
            format!("$JS.API.CONSUMER.CREATE.{outbox}.*"),
        ]);
    }
    subjects
}

fn check_in_subject(service: Service) -> Option<String> {
    match service {
        Service::Intake | Service::Projector => {
            Some(replica_subject(service.as_str(), &WorkspaceId::global()))
        }
        Service::Notifier => Some(format!("{REPLICA_ROOT}.{service}.*")),
        Service::Planner | Service::Verifier | Service::Executor => None,
    }
}

/// Returns the subjects on which workers, runners and services report to the projectors.
fn report_subjects() -> [String; 3] {
    [
        format!("{PROGRESS_ROOT}.>"),
        format!("{CHECK_IN_ROOT}.*"),
        format!("{REPLICA_ROOT}.*.*"),
    ]
}

/// Returns a service's durable consumers, each with its stream.
fn consumers(
    service: Service,
    streams: StreamCount,
    inboxes: &BTreeSet<WorkspaceId>,
) -> Vec<(String, String)> {
    let event_consumers = triggering_events(service)
        .iter()
        .flat_map(|(purpose, events)| {
            events.iter().flat_map(move |event| {
                let streams = streams.streams_of(*event).into_iter();
                streams.map(move |stream| (stream.name(), name_for(service, *purpose, *event)))
            })
        });
    let timers = || (TIMERS.to_owned(), name(service, Purpose::Timers));
    let inbox_consumer = |workspace| (inbox(workspace), name(service, Purpose::Inbox));
    match service {
        Service::Planner | Service::Verifier | Service::Executor | Service::Notifier => {
            event_consumers.chain([timers()]).collect()
        }
        Service::Intake => {
            let inbox_consumers = inboxes.iter().map(inbox_consumer);
            event_consumers
                .chain([timers()])
                .chain(inbox_consumers)
                .collect()
        }
        Service::Projector => Vec::new(),
    }
}

/// Returns the permissions of the installer: create, update and restore streams. It cannot append events.
pub fn installer(user: &str) -> Permissions {
    Permissions {
        publish: vec![
            "$JS.API.STREAM.INFO.*".to_owned(),
            "$JS.API.STREAM.CREATE.*".to_owned(),
            // Needed to turn republishing on or off.
            "$JS.API.STREAM.UPDATE.*".to_owned(),
            // Needed to check the account.
            ACCOUNT_QUERY.to_owned(),
            // Needed to tell a missing stream from one that the server cannot decrypt.
            HEALTH_QUERY.to_owned(),
            // Needed to restore streams and consumer positions from a backup.
            "$JS.API.STREAM.NAMES".to_owned(),
            "$JS.API.STREAM.RESTORE.*".to_owned(),
            "$JS.SNAPSHOT.RESTORE.>".to_owned(),
            "$JS.API.CONSUMER.CREATE.*.*".to_owned(),
            "$JS.API.CONSUMER.RESET.*.*".to_owned(),
            // Needed to replace the legacy shared inbox with one per workspace, and to repeat an interrupted restore.
            // An update can already empty any stream, by lowering its limits.
            "$JS.API.STREAM.DELETE.*".to_owned(),
            access::command_subject(AccessKind::Restore),
        ],
        subscribe: vec![format!("{}.>", inbox_prefix(user))],
        ..Permissions::default()
    }
}

const SNAPSHOT_SUBJECTS: [&str; 4] = [
    "$JS.API.STREAM.NAMES",
    "$JS.API.STREAM.INFO.*",
    "$JS.API.STREAM.SNAPSHOT.*",
    "$JS.SNAPSHOT.ACK.>",
];

/// Returns the permissions for backups: export streams and read consumer positions.
pub fn backup(user: &str) -> Permissions {
    let mut publish = SNAPSHOT_SUBJECTS.map(str::to_owned).to_vec();
    publish.extend(["$JS.API.CONSUMER.LIST.*", ACCOUNT_QUERY, HEALTH_QUERY].map(str::to_owned));
    publish.push(access::command_subject(AccessKind::Backup));
    // Needed to count the windows in the storage.
    publish.push(format!("$JS.API.STREAM.MSG.GET.{ARCHIVE}"));
    Permissions {
        publish,
        subscribe: vec![format!("{}.>", inbox_prefix(user))],
        ..Permissions::default()
    }
}

/// Returns the permissions of operator tools: read and tail the log, and list the running services.
pub fn reader(streams: StreamCount) -> Permissions {
    let mut publish = read_subjects(streams);
    publish.extend(follow_subjects(streams));
    publish.push("$SRV.>".to_owned());
    publish.push(format!("$JS.API.STREAM.MSG.GET.{REJECTED}"));
    publish.push(access::command_subject(AccessKind::Export));
    publish.push(HEALTH_QUERY.to_owned());
    Permissions {
        publish,
        deny_publish: denied_consumer_subjects(None),
        subscribe: vec![format!("{}.>", inbox_prefix(OPERATOR))],
        ..Permissions::default()
    }
}

/// Returns the permissions of the archiver: read the log, write to the archive, check consumer progress, and purge.
/// No other user may purge the log.
pub fn archiver(user: &str, streams: StreamCount, inboxes: &BTreeSet<WorkspaceId>) -> Permissions {
    let mut publish = read_subjects(streams);
    publish.extend(follow_subjects(streams));
    publish.extend([PARTS_ROOT, SEALS_ROOT].map(|root| format!("{root}.>")));
    publish.extend(consumer_info_subjects(streams));
    // Needed for the continuous backup, and to remove what has moved to the storage.
    publish.extend(SNAPSHOT_SUBJECTS.map(str::to_owned));
    publish.extend([ARCHIVE, OBJECTS].map(|stream| format!("$JS.API.STREAM.PURGE.{stream}")));
    // Needed to delete erased data, and to put back the objects that shared a block with it.
    for stream in inboxes
        .iter()
        .map(outcome_stream)
        .chain([REJECTED.to_owned()])
    {
        publish.extend(["GET", "DELETE"].map(|it| format!("$JS.API.STREAM.MSG.{it}.{stream}")));
    }
    publish.push("cp.object.>".to_owned());
    // Needed to find the running services before the storage changes.
    publish.push(CONNECTIONS_QUERY.to_owned());
    publish.push(BACKED_UP_SUBJECT.to_owned());
    // Needed to confirm a backup to an earlier release. The replies of workers have more tokens.
    publish.extend(BACKUP_CLIENTS.map(|it| format!("{}.*.*", inbox_prefix(it.as_str()))));
    // Needed to read storage usage and its limit.
    publish.push("$JS.API.INFO".to_owned());
    publish.extend([SERVERS_QUERY, HEALTH_QUERY].map(str::to_owned));
    for id in streams.streams() {
        if matches!(id, StreamId::Log(_)) {
            let stream = id.name();
            publish.push(format!("$JS.API.STREAM.PURGE.{stream}"));
            publish.push(streams.padding_subject(id));
        }
    }
    Permissions {
        publish,
        deny_publish: denied_consumer_subjects(None),
        subscribe: vec![
            format!("{}.>", inbox_prefix(user)),
            BACKUP_SUBJECT.to_owned(),
        ],
        ..Permissions::default()
    }
}

/// Returns the permissions of a subscriber to republished events: receive the events of one workspace or all
/// workspaces, and publish nothing.
pub fn events_reader(workspace: Option<&WorkspaceId>) -> Permissions {
    let subject = match workspace {
        Some(workspace) => format!("{REPUBLISHED_ROOT}.{workspace}.>"),
        None => format!("{REPUBLISHED_ROOT}.>"),
    };
    // The global workspace has no tasks, only the padding of erasures.
    let padding = format!("{REPUBLISHED_ROOT}.{}.task.>", WorkspaceId::GLOBAL);
    let includes_padding = workspace.is_none_or(WorkspaceId::is_global);
    Permissions {
        subscribe: vec![subject],
        deny_subscribe: Vec::from_iter(includes_padding.then_some(padding)),
        ..Permissions::default()
    }
}

fn consumer_info_subjects(streams: StreamCount) -> impl Iterator<Item = String> {
    log_consumers().flat_map(move |(service, purpose, event)| {
        let consumer = name_for(service, purpose, event);
        let streams = streams.streams_of(event).into_iter();
        streams.map(move |id| format!("$JS.API.CONSUMER.INFO.{}.{consumer}", id.name()))
    })
}

fn read_subjects(streams: StreamCount) -> Vec<String> {
    let mut publish = Vec::new();
    let storage_streams = [ARCHIVE, OBJECTS].map(str::to_owned);
    for stream in log_streams(streams).chain(storage_streams) {
        publish.extend([
            format!("$JS.API.STREAM.INFO.{stream}"),
            format!("$JS.API.STREAM.MSG.GET.{stream}"),
            format!("$JS.API.DIRECT.GET.{stream}"),
        ]);
    }
    // Every process verifies the settings of these streams when it connects. This does not permit reading
    // their messages.
    publish.extend(
        [TIMERS, REJECTED, LEGACY_BUDGETS].map(|stream| format!("$JS.API.STREAM.INFO.{stream}")),
    );
    publish.push(ACCOUNT_QUERY.to_owned());
    publish
}

/// Returns `true` if a service tails the log without a durable consumer.
fn follows_log(service: Service) -> bool {
    match service {
        Service::Intake | Service::Projector => true,
        Service::Planner | Service::Verifier | Service::Executor | Service::Notifier => false,
    }
}

fn follow_subjects(streams: StreamCount) -> Vec<String> {
    log_streams(streams)
        .flat_map(|stream| {
            [
                format!("$JS.API.CONSUMER.CREATE.{stream}.*"),
                format!("$JS.FC.{stream}.>"),
                // The broker may also use this longer subject, which has the domain and account before the stream.
                format!("$JS.FC.*.*.{stream}.>"),
            ]
        })
        .collect()
}

/// Returns the consumer creation subjects denied to a reader, because creating an existing consumer modifies it.
/// They cover the durable consumers of all other services, including the names in older logs, which contain only
/// the purpose.
fn denied_consumer_subjects(own: Option<Service>) -> Vec<String> {
    let others = Service::ALL.into_iter().filter(|it| Some(*it) != own);
    let by_purpose = others.flat_map(|service| {
        let purposes = Purpose::ALL.into_iter();
        purposes.map(move |purpose| name(service, purpose))
    });
    let by_event = log_consumers().filter(|(service, ..)| Some(*service) != own);
    let by_event = by_event.map(|(service, purpose, event)| name_for(service, purpose, event));
    let names: BTreeSet<String> = by_purpose.chain(by_event).collect();
    let create = |name| format!("$JS.API.CONSUMER.CREATE.*.{name}");
    names.into_iter().map(create).collect()
}

fn log_streams(streams: StreamCount) -> impl Iterator<Item = String> {
    streams.streams().into_iter().map(StreamId::name)
}

fn writes_large_payloads(service: Service) -> bool {
    // These events are always small. Any other event may carry a document of any size.
    service.writable_events().any(|event| {
        !matches!(
            event,
            EventName::IncidentRaised
                | EventName::NoticesReported
                | EventName::ErasureRecorded
                | EventName::ErasureCompleted
        )
    })
}
