//! A short description of every setting, as shown by `--help`.

use contracts::event::Service;
use telemetry::trace::settings as traces;

use super::names;

/// An environment variable that a service reads.
pub struct Setting {
    pub name: &'static str,
    /// The services that read the variable. Empty means all services.
    services: &'static [Service],
    pub description: &'static str,
}

impl Setting {
    pub fn applies_to(&self, service: Service) -> bool {
        self.services.is_empty() || self.services.contains(&service)
    }
}

const fn for_all(name: &'static str, text: &'static str) -> Setting {
    for_services(&[], name, text)
}

const fn for_services(
    services: &'static [Service],
    name: &'static str,
    text: &'static str,
) -> Setting {
    Setting {
        name,
        services,
        description: text,
    }
}

/// The services that serve API requests.
const API_SERVICES: &[Service] = &[Service::Intake, Service::Projector];
const PROJECTOR: &[Service] = &[Service::Projector];
const NOTIFIER: &[Service] = &[Service::Notifier];
const INTAKE: &[Service] = &[Service::Intake];

pub const ALL: &[Setting] = &[
    for_all(
        names::NATS_URL,
        "Comma-separated broker URLs [nats://127.0.0.1:4222]",
    ),
    for_all(names::NATS_USER, "Broker user name"),
    for_all(
        names::NATS_PASSWORD_FILE,
        "File containing the broker user's password or NATS JWT credentials (`.creds`)",
    ),
    for_all(
        names::NATS_CA_FILE,
        "CA certificates (PEM) used to verify the broker [system trust store]",
    ),
    for_all(
        names::NATS_CERT_FILE,
        "Client certificate (PEM) to present to the broker",
    ),
    for_all(
        names::NATS_KEY_FILE,
        "Private key of the client certificate",
    ),
    for_services(
        API_SERVICES,
        names::NATS_API,
        "Set to `on` to also serve operations over NATS [off]",
    ),
    for_all(
        names::STREAMS,
        "Number of streams that the log was installed with [1]",
    ),
    for_all(
        names::DURABILITY,
        "Set to `disk` if every broker server has `sync_interval: always` [process]",
    ),
    for_all(
        names::STORAGE_KEY_FILE,
        "Fallback if the `--storage-key` file is unreadable",
    ),
    for_all(
        names::STORAGE_CREDENTIALS_FILE,
        "Fallback if the `--storage-credentials` file is unreadable",
    ),
    for_all(
        names::ACK_WAIT_MS,
        "Milliseconds before an unacknowledged message is redelivered to another process [15000]",
    ),
    for_all(
        names::LISTEN,
        "Listen address for health checks, metrics and the API [127.0.0.1, on a free port]",
    ),
    for_all(
        names::ADDRESS_FILE,
        "File to write the address to once the service is listening",
    ),
    for_all(
        names::TLS_CERT_FILE,
        "Server certificate chain (PEM); if set, only HTTPS is served",
    ),
    for_all(names::TLS_KEY_FILE, "Private key of the server certificate"),
    for_all(
        names::TLS_CLIENT_CA_FILE,
        "CA certificates (PEM) used to require and verify client certificates",
    ),
    for_services(
        API_SERVICES,
        names::PLAINTEXT,
        "Set to `allow` if traffic from other hosts is encrypted elsewhere, such as by a proxy",
    ),
    for_services(
        API_SERVICES,
        names::STOP_AFTER,
        "Time to keep serving after SIGTERM while load balancers drain, such as `5s` [5s; 0s on loopback]",
    ),
    for_services(
        API_SERVICES,
        names::PRINCIPALS_FILE,
        "Principals file, as written by `controlplane user`",
    ),
    for_services(
        API_SERVICES,
        names::IDENTITY_PROVIDERS_FILE,
        "File listing identity providers whose tokens are also accepted",
    ),
    for_services(
        API_SERVICES,
        names::SESSION_KEY_FILE,
        "File containing the browser session key; must be the same for intake and projector",
    ),
    for_services(
        API_SERVICES,
        names::ALLOWED_ORIGINS,
        "Origins allowed to call the API from a browser with a token, such as \
         `https://dashboard.example.com` [none]",
    ),
    for_services(
        INTAKE,
        names::WAITING_MAX,
        "Maximum number of executions queued to start before new ones are rejected [10000]",
    ),
    for_services(
        INTAKE,
        names::SLACK_FILE,
        "File with the signing secret and the users for votes from Slack",
    ),
    for_services(
        INTAKE,
        names::INBOX_PAUSE_FILE,
        "If this file exists at the start, inboxes are not read until it is deleted",
    ),
    for_services(
        INTAKE,
        names::QUOTAS_FILE,
        "File with backlog and rate quotas for workspaces and principals",
    ),
    for_services(
        PROJECTOR,
        names::DATABASE_URL,
        "Read model URL, such as `sqlite:///var/lib/control-plane/read-model.db`",
    ),
    for_services(
        PROJECTOR,
        names::POSTGRES_URL_FILE,
        "File containing a `postgres://` URL; enables the PostgreSQL projection for dashboards",
    ),
    for_services(
        PROJECTOR,
        names::ARCHIVER_PASSWORD_FILE,
        "File containing the password of the broker user `archiver`; enables log archiving",
    ),
    for_services(
        PROJECTOR,
        names::LIVE_EVENTS,
        "Number of most recent events per stream that are not archived [100000]",
    ),
    for_services(
        PROJECTOR,
        names::LIVE_AGE,
        "Minimum age of an event before it can be archived, such as `90m` [1h]",
    ),
    for_services(
        PROJECTOR,
        names::ERASE_AT,
        "Erase only at these times: cron in UTC, or `off` [requests at once, expired data at 03:00]",
    ),
    for_services(
        PROJECTOR,
        names::REPORTS,
        "`stdout` also prints erasures and backup outages there",
    ),
    for_services(
        PROJECTOR,
        names::CHECKPOINT_KEY_FILE,
        "Ed25519 key (PEM) used to sign log checkpoints",
    ),
    for_services(
        PROJECTOR,
        names::CHECKPOINT_NAME,
        "Signer name used in checkpoints [control-plane]",
    ),
    for_services(
        NOTIFIER,
        names::NOTICES_FILE,
        "File listing the destinations that notifications can be sent to",
    ),
    for_services(
        NOTIFIER,
        names::PROJECT,
        "This host's copy of a project file, whose `notifications` to send",
    ),
    for_services(NOTIFIER, names::WORKSPACE, "The workspace of that project"),
    for_services(
        NOTIFIER,
        names::NOTIFIER_STATE,
        "File in which to remember the applied destinations, so that they outlast a restart while the copy has other edits",
    ),
    for_services(
        &[Service::Intake, Service::Projector, Service::Notifier],
        names::CONSOLE_URL,
        "The public URL, such as `https://control-plane.example.com`",
    ),
    for_all(names::LOG, "Log level or `tracing` filter [info]"),
    for_all(names::LOG_FORMAT, "Log format: `text` or `json` [text]"),
    for_all(
        traces::names::ENDPOINT,
        "OpenTelemetry collector to export traces to; related OpenTelemetry variables also apply",
    ),
];
