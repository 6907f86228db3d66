//! A short description of every setting, as shown by `--help`.

use contracts::event::Service;
use telemetry::trace::settings as traces;

use super::names;

/// An environment variable that a service reads.
pub struct Setting {
    pub name: &'static str,
    /// The services that read the variable. Empty means all services.
    services: &'static [Service],
    pub text: &'static str,
}

impl Setting {
    pub fn is_of(&self, service: Service) -> bool {
        self.services.is_empty() || self.services.contains(&service)
    }
}

const fn all(name: &'static str, text: &'static str) -> Setting {
    some(&[], name, text)
}

const fn some(services: &'static [Service], name: &'static str, text: &'static str) -> Setting {
    Setting {
        name,
        services,
        text,
    }
}

/// The services that serve API requests.
const ASKED: &[Service] = &[Service::Intake, Service::Projector];
const PROJECTOR: &[Service] = &[Service::Projector];
const NOTIFIER: &[Service] = &[Service::Notifier];
const INTAKE: &[Service] = &[Service::Intake];

pub const ALL: &[Setting] = &[
    all(
        names::NATS_URL,
        "Comma-separated broker URLs [nats://127.0.0.1:4222]",
    ),
    all(names::NATS_USER, "Broker user name"),
    all(
        names::NATS_PASSWORD_FILE,
        "File containing the broker user's password or NATS JWT credentials (`.creds`)",
    ),
    all(
        names::NATS_CA_FILE,
        "CA certificates (PEM) used to verify the broker [system trust store]",
    ),
    all(
        names::NATS_CERT_FILE,
        "Client certificate (PEM) to present to the broker",
    ),
    all(
        names::NATS_KEY_FILE,
        "Private key of the client certificate",
    ),
    some(
        ASKED,
        names::NATS_API,
        "Set to `on` to also serve operations over NATS [off]",
    ),
    all(
        names::STREAMS,
        "Number of streams that the log was installed with [1]",
    ),
    all(
        names::DURABILITY,
        "Set to `disk` if every broker server has `sync_interval: always` [process]",
    ),
    all(
        names::ACK_WAIT_MS,
        "Milliseconds before an unacknowledged message is redelivered to another process [15000]",
    ),
    all(
        names::LISTEN,
        "Listen address for health checks, metrics and the API [127.0.0.1, on a free port]",
    ),
    all(
        names::ADDRESS_FILE,
        "File to write the address to once the service is listening",
    ),
    all(
        names::TLS_CERT_FILE,
        "Server certificate chain (PEM); if set, only HTTPS is served",
    ),
    all(names::TLS_KEY_FILE, "Private key of the server certificate"),
    all(
        names::TLS_CLIENT_CA_FILE,
        "CA certificates (PEM) used to require and verify client certificates",
    ),
    some(
        ASKED,
        names::PLAINTEXT,
        "Set to `allow` if traffic from other hosts is encrypted elsewhere, such as by a proxy",
    ),
    some(
        ASKED,
        names::STOP_AFTER,
        "Time to keep serving after SIGTERM while load balancers drain, such as `5s` [5s; 0s on loopback]",
    ),
    some(
        ASKED,
        names::PRINCIPALS_FILE,
        "Principals file, as written by `controlplane user`",
    ),
    some(
        ASKED,
        names::IDENTITY_PROVIDERS_FILE,
        "File listing identity providers whose tokens are also accepted",
    ),
    some(
        ASKED,
        names::SESSION_KEY_FILE,
        "File containing the browser session key; must be the same for intake and projector",
    ),
    some(
        ASKED,
        names::ALLOWED_ORIGINS,
        "Origins allowed to call the API from a browser with a token, such as \
         `https://dashboard.example.com` [none]",
    ),
    some(
        INTAKE,
        names::WAITING_MAX,
        "Maximum number of executions queued to start before new ones are rejected [10000]",
    ),
    some(
        PROJECTOR,
        names::DATABASE_URL,
        "Read model URL, such as `sqlite:///var/lib/control-plane/read-model.db`",
    ),
    some(
        PROJECTOR,
        names::ARCHIVER_PASSWORD_FILE,
        "File containing the password of the broker user `archiver`; enables log archiving",
    ),
    some(
        PROJECTOR,
        names::LIVE_EVENTS,
        "Number of most recent events per stream that are not archived [100000]",
    ),
    some(
        PROJECTOR,
        names::LIVE_AGE,
        "Minimum age of an event before it can be archived, such as `90m` [1h]",
    ),
    some(
        PROJECTOR,
        names::CHECKPOINT_KEY_FILE,
        "Ed25519 key (PEM) used to sign log checkpoints",
    ),
    some(
        PROJECTOR,
        names::CHECKPOINT_NAME,
        "Signer name used in checkpoints [control-plane]",
    ),
    some(
        NOTIFIER,
        names::NOTICES_FILE,
        "File listing the destinations that notifications can be sent to",
    ),
    some(
        NOTIFIER,
        names::CONSOLE_URL,
        "Public URL of the console, such as `https://control-plane.example.com`",
    ),
    all(names::LOG, "Log level or `tracing` filter [info]"),
    all(names::LOG_FORMAT, "Log format: `text` or `json` [text]"),
    all(
        traces::names::ENDPOINT,
        "OpenTelemetry collector to export traces to; related OpenTelemetry variables also apply",
    ),
];
