//! A short description of every setting, as shown by `--help`.

use contracts::event::Service;
use telemetry::trace::settings as traces;

use super::names;

/// An environment variable that a service reads.
pub struct Setting {
    pub name: &'static str,
    /// The services that read it. Empty means all of them.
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

/// The services that answer callers.
const ASKED: &[Service] = &[Service::Intake, Service::Projector];
const PROJECTOR: &[Service] = &[Service::Projector];
const NOTIFIER: &[Service] = &[Service::Notifier];
const INTAKE: &[Service] = &[Service::Intake];

pub const ALL: &[Setting] = &[
    all(
        names::NATS_URL,
        "Addresses of the broker, separated by commas [nats://127.0.0.1:4222]",
    ),
    all(names::NATS_USER, "The broker's user"),
    all(
        names::NATS_PASSWORD_FILE,
        "A file with that user's password, or its NATS JWT credentials (`.creds`)",
    ),
    all(
        names::NATS_CA_FILE,
        "Authorities (PEM) that vouch for the broker [those of the machine]",
    ),
    all(
        names::NATS_CERT_FILE,
        "A certificate (PEM) that the broker asks for",
    ),
    all(names::NATS_KEY_FILE, "The key of that certificate"),
    some(
        ASKED,
        names::NATS_API,
        "`on` where operations are served over NATS too [off]",
    ),
    all(
        names::STREAMS,
        "The number of streams that the log was installed with [1]",
    ),
    all(
        names::DURABILITY,
        "`disk` where every server of the broker has `sync_interval: always` [process]",
    ),
    all(
        names::ACK_WAIT_MS,
        "Milliseconds after which another process takes over a message [15000]",
    ),
    all(
        names::LISTEN,
        "The address of health, numbers and the API [127.0.0.1, on a free port]",
    ),
    all(
        names::ADDRESS_FILE,
        "A file that gets the address, once it answers",
    ),
    all(
        names::TLS_CERT_FILE,
        "A certificate with its chain (PEM): with it, HTTPS alone is served",
    ),
    all(names::TLS_KEY_FILE, "The key of that certificate"),
    all(
        names::TLS_CLIENT_CA_FILE,
        "Authorities (PEM) of the certificates that callers must show",
    ),
    some(
        ASKED,
        names::PLAINTEXT,
        "`allow` where something else encrypts what comes from other machines",
    ),
    some(
        ASKED,
        names::STOP_AFTER,
        "Time for load balancers to turn away after SIGTERM, such as `5s` [5s; 0s on the loopback]",
    ),
    some(
        ASKED,
        names::PRINCIPALS_FILE,
        "A file of principals, as `controlplane user` writes it",
    ),
    some(
        ASKED,
        names::IDENTITY_PROVIDERS_FILE,
        "A file of identity providers whose tokens are good too",
    ),
    some(
        ASKED,
        names::SESSION_KEY_FILE,
        "A file with the key that seals sessions of browsers, the same for intake and projector",
    ),
    some(
        ASKED,
        names::ALLOWED_ORIGINS,
        "Origins whose pages may call the API with a token, such as `https://dashboard.example.com` [none]",
    ),
    some(
        INTAKE,
        names::WAITING_MAX,
        "Executions that may wait for their beginning before more are refused [10000]",
    ),
    some(
        PROJECTOR,
        names::DATABASE_URL,
        "The read model, such as `sqlite:///var/lib/control-plane/read-model.db`",
    ),
    some(
        PROJECTOR,
        names::ARCHIVER_PASSWORD_FILE,
        "A file that holds the password of the broker user `archiver`: with it, the log is archived",
    ),
    some(
        PROJECTOR,
        names::LIVE_EVENTS,
        "The newest events of a stream that are not archived [100000]",
    ),
    some(
        PROJECTOR,
        names::LIVE_AGE,
        "The age from which events may be archived, such as `90m` [1h]",
    ),
    some(
        PROJECTOR,
        names::CHECKPOINT_KEY_FILE,
        "An Ed25519 key (PEM) that signs checkpoints of the log",
    ),
    some(
        PROJECTOR,
        names::CHECKPOINT_NAME,
        "The name that checkpoints are signed under [control-plane]",
    ),
    some(
        NOTIFIER,
        names::NOTICES_FILE,
        "A file of destinations for notices: whom the notifier can tell anything",
    ),
    some(
        NOTIFIER,
        names::CONSOLE_URL,
        "Where people reach the console, such as `https://control-plane.example.com`",
    ),
    all(
        names::LOG,
        "What is logged, as a level or a filter of `tracing` [info]",
    ),
    all(names::LOG_FORMAT, "`text` or `json` [text]"),
    all(
        traces::names::ENDPOINT,
        "A collector of OpenTelemetry that gets the traces, and its other variables",
    ),
];
