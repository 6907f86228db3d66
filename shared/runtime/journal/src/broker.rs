//! Generates a nats-server configuration. Each service and worker gets a least-privilege user, and each caller gets
//! an account.
//!
//! Permissions restrict the subjects that a user publishes to, but not its reply subject: `JetStream` sends
//! acknowledgments to any reply subject with full privileges. With a separate account, every reply to a caller
//! stays inside that account, where the log's subjects do not exist.
//!
//! * `caller`: a caller's account, and what it imports
//! * [`included`]: the same accounts, for the configuration of an existing server

mod caller;
pub mod included;

use std::fmt::Write as _;

pub use self::caller::Caller;
use crate::permissions::{HEALTH_QUERY, Permissions, SERVERS_QUERY};

/// The failures that an acknowledged event survives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Durability {
    /// Survives `kill -9` of any process. If the machine fails, data not yet written to disk is lost.
    Process,
    /// Survives power loss: every acknowledged event is fsynced. Requires nats-server 2.15 or newer, because older
    /// servers may lose some events while removing others.
    Disk,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    pub name: String,
    /// The password in plain text, or a bcrypt hash from `nats server passwd`.
    pub password: String,
    pub permissions: Permissions,
}

/// A comment in the generated file, for operators who replace an older configuration.
const HEADER_COMMENT: &str = "\
# The log is in the account CONTROL_PLANE, and each caller has its own account.
# Streams created under a single-account configuration are in the store's `jetstream/$G` directory.
# To migrate them, stop the server and rename that directory to `jetstream/CONTROL_PLANE`. A cluster also
# records stream ownership elsewhere, so use `nats stream backup` and `nats stream restore` instead.
# A running server needs two reload signals before requests from new accounts get responses.
# Older programs may be unable to follow the log with this configuration, and newer programs with an older
# one. They report an error in that case. Load this configuration when you upgrade them.
";

/// The broker's settings for detecting dead clients. A client that was active in the last interval is not pinged,
/// and one that misses `ping_max` pings is disconnected. Detection takes 9 to 12 s, after which calls go to another
/// worker. With the broker's defaults it takes up to eight minutes.
const PING_SETTINGS: &str = "ping_interval: \"3s\"\nping_max: 2\n";

/// The account for services and workers, which owns the streams.
pub const ACCOUNT: &str = "CONTROL_PLANE";

/// The environment variable from which the server reads its encryption key. The server does not start if it is
/// missing or empty.
pub const STORE_KEY_VARIABLE: &str = "NATS_STORE_KEY";

/// The broker's system account, under its default name. All servers in a cluster must use the same name.
const SYSTEM: &str = "$SYS";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerConfig {
    /// An address such as `127.0.0.1:4222`. Port -1 picks any free port.
    pub listen: String,
    pub data_directory: String,
    pub durability: Durability,
    /// Whether the server encrypts its store with the key in [`STORE_KEY_VARIABLE`].
    pub encrypts_store: bool,
    /// TLS settings. Without them, anyone on the network path can read passwords and events.
    pub tls: Option<ServerTls>,
    /// Users for services, workers and operators.
    pub users: Vec<User>,
    pub callers: Vec<Caller>,
}

/// The PEM files for the broker's TLS configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerTls {
    pub cert_file: String,
    pub key_file: String,
    /// The client CA certificates. If set, every client must present a certificate issued by one of them.
    pub client_ca_file: Option<String>,
}

impl ServerConfig {
    pub fn render(&self) -> String {
        self.render_with_store_limit(None)
    }

    /// Renders the configuration with a limit on the stored bytes. Without one, the server chooses a limit at each
    /// start: 75% of the space that is free or that it already uses.
    pub fn render_with_store_limit(&self, bytes_max: Option<u64>) -> String {
        let mut text = HEADER_COMMENT.to_owned();
        // Writing to a String cannot fail, here and below.
        let _ = writeln!(text, "listen: {}", quoted(&self.listen));
        text.push_str(PING_SETTINGS);
        let sync = match self.durability {
            Durability::Process => "",
            Durability::Disk => "  sync_interval: always\n",
        };
        let limit = bytes_max.map(|bytes| format!("  max_file_store: {bytes}\n"));
        let limit = limit.unwrap_or_default();
        let key = if self.encrypts_store {
            format!("  cipher: aes\n  key: ${STORE_KEY_VARIABLE}\n")
        } else {
            String::new()
        };
        let _ = write!(
            text,
            "jetstream {{\n  store_dir: {}\n{limit}{sync}{key}}}\n",
            quoted(&self.data_directory)
        );
        if let Some(tls) = &self.tls {
            render_tls(&mut text, tls);
        }
        let [query, health] = [SERVERS_QUERY, HEALTH_QUERY].map(quoted);
        // An empty key would disable encryption, so it is also used where the server rejects an empty value. The
        // system account has no users, so these permissions are never applied or shown.
        let key_check = if self.encrypts_store {
            format!(
                "    # An error on the next line means that {STORE_KEY_VARIABLE} is empty, or contains spaces or stray dots.\n    \
                 default_permissions: {{ subscribe: {{ deny: [${STORE_KEY_VARIABLE}] }} }}\n"
            )
        } else {
            String::new()
        };
        // The server exports this itself, but after a reload, its own export passes on only the first server's response.
        let connections = quoted("$SYS.REQ.ACCOUNT.*.CONNZ");
        let _ = write!(
            text,
            "system_account: \"{SYSTEM}\"\naccounts {{\n  \"{SYSTEM}\" {{\n{key_check}    exports: [\n      \
             {{ service: {connections}, response_type: stream, account_token_position: 4 }}\n      \
             {{ service: {query}, response_type: stream, accounts: [{ACCOUNT}] }}\n      \
             {{ service: {health}, response_type: stream, accounts: [{ACCOUNT}] }}\n    ]\n  }}\n"
        );
        let _ = writeln!(
            text,
            "  {ACCOUNT} {{\n    jetstream: enabled\n    imports: [\n      \
             {{ service: {{ account: \"{SYSTEM}\", subject: {query} }} }}\n      \
             {{ service: {{ account: \"{SYSTEM}\", subject: {health} }} }}\n    ]"
        );
        render_list(&mut text, "exports", &self.callers, |text, caller| {
            caller.render_exports(text);
        });
        render_list(&mut text, "users", &self.users, render_user);
        text.push_str("  }\n");
        for caller in &self.callers {
            caller.render_account(&mut text);
        }
        text.push_str("}\n");
        text
    }
}

fn render_tls(text: &mut String, tls: &ServerTls) {
    let cert = quoted(&tls.cert_file);
    let key = quoted(&tls.key_file);
    let _ = write!(text, "tls {{\n  cert_file: {cert}\n  key_file: {key}\n");
    if let Some(authorities) = &tls.client_ca_file {
        let _ = write!(text, "  ca_file: {}\n  verify: true\n", quoted(authorities));
    }
    text.push_str("}\n");
}

fn render_list<T>(
    text: &mut String,
    name: &str,
    items: impl IntoIterator<Item = T>,
    render: impl Fn(&mut String, T),
) {
    let _ = writeln!(text, "    {name}: [");
    for item in items {
        render(text, item);
    }
    text.push_str("    ]\n");
}

fn render_user(text: &mut String, user: &User) {
    let Permissions {
        publish,
        deny_publish: denied_subjects,
        subscribe,
        deny_subscribe,
        allow_responses,
    } = &user.permissions;
    let _ = write!(
        text,
        "      {{\n        user: {}\n        password: {}\n        permissions: {{\n",
        quoted(&user.name),
        quoted(&user.password)
    );
    let verbs = [
        ("publish", publish, denied_subjects.as_slice()),
        ("subscribe", subscribe, deny_subscribe.as_slice()),
    ];
    for (verb, allowed, denied) in verbs {
        // An empty allow list would allow everything.
        if allowed.is_empty() {
            let _ = writeln!(text, "          {verb}: {{ deny: [\">\"] }}");
            continue;
        }
        let _ = write!(
            text,
            "          {verb}: {{ allow: [{}]",
            format_subjects(allowed)
        );
        if !denied.is_empty() {
            let _ = write!(text, ", deny: [{}]", format_subjects(denied));
        }
        text.push_str(" }\n");
    }
    if *allow_responses {
        // Allow one response per request, for the maximum duration of a call.
        text.push_str("          allow_responses: { max: 1, expires: \"16m\" }\n");
    }
    text.push_str("        }\n      }\n");
}

fn format_subjects(subjects: &[String]) -> String {
    let quoted: Vec<_> = subjects.iter().map(|subject| quoted(subject)).collect();
    quoted.join(", ")
}

fn quoted(text: &str) -> String {
    let escaped = text.replace('\\', "\\\\").replace('"', "\\\"");
    format!("\"{escaped}\"")
}
