//! Runs the services as child processes.

use std::{
    collections::BTreeMap,
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::{api, context::NatsTls, failure::Failure};
use contracts::event::Service;
use edge::config::{Checkpoints, archive, names};
use journal::layout::StreamCount;
use ops::{install::DurabilityLevel, users::Passwords};
use serde_json::{Value, json};
use tokio::process::Command;

use super::{
    addresses::ANY_ADDRESS,
    child::{ChildSpec, Children},
    directory::Directory,
    gateway::Upstreams,
    readiness::ReadinessCheck,
};
use crate::up::child;

/// The settings of the services.
pub struct ServiceSettings<'a> {
    pub directory: &'a Directory,
    pub nats_url: &'a str,
    pub nats_tls: &'a NatsTls,
    pub streams: StreamCount,
    pub durability: DurabilityLevel,
    pub passwords: Option<&'a Passwords>,
    /// True if every principal has a broker user.
    pub has_principal_users: bool,
    /// The notification destinations file. If absent, no notifier is started.
    pub notices: Option<&'a Path>,
    pub console_url: &'a str,
}

/// The addresses of the services.
pub struct ServiceAddresses {
    /// The services that handle commands and queries.
    pub upstreams: Upstreams,
    /// All services. Each serves `/metrics`.
    pub all: BTreeMap<Service, SocketAddr>,
}

/// Starts all services, waits until each is ready, and returns their addresses.
pub async fn start(
    settings: &ServiceSettings<'_>,
    children: &mut Children,
) -> Result<ServiceAddresses, Failure> {
    let mut waits = Vec::new();
    let http = api::client()?;
    let program = child::current_executable()?;
    let is_wanted = |service: &Service| *service != Service::Notifier || settings.notices.is_some();
    for service in Service::ALL.into_iter().filter(is_wanted) {
        let file = address_file(settings.directory, service);
        children.start_other(child_spec(settings, service, program.clone(), http.clone()));
        waits.push((service, file));
    }
    let mut all = BTreeMap::new();
    let mut backends = Upstreams {
        intake: ANY_ADDRESS,
        projector: ANY_ADDRESS,
    };
    for (service, file) in waits {
        let found = children
            .others()
            .iter()
            .find(|child| child.name() == service.as_str());
        let Some(child) = found else { continue };
        child.ready().await?;
        let text = fs::read_to_string(&file)
            .with_context(|| format!("cannot read `{}`", file.display()))?;
        let address = text
            .parse()
            .with_context(|| format!("`{}` does not contain a valid address", file.display()))?;
        all.insert(service, address);
        match service {
            Service::Intake => backends.intake = address,
            Service::Projector => backends.projector = address,
            Service::Planner | Service::Verifier | Service::Executor | Service::Notifier => {}
        }
    }
    write_targets(settings.directory, &all)?;
    Ok(ServiceAddresses {
        upstreams: backends,
        all,
    })
}

/// Writes the service addresses for Prometheus file-based service discovery.
fn write_targets(directory: &Directory, all: &BTreeMap<Service, SocketAddr>) -> anyhow::Result<()> {
    let groups: Vec<Value> = all
        .iter()
        .map(|(service, address)| {
            json!({ "targets": [address], "labels": { "instance": service.as_str() } })
        })
        .collect();
    let file = directory.targets();
    fs::write(&file, serde_json::to_vec_pretty(&groups)?)
        .with_context(|| format!("cannot write `{}`", file.display()))
}

fn child_spec(
    settings: &ServiceSettings<'_>,
    service: Service,
    program: PathBuf,
    http: reqwest::Client,
) -> ChildSpec {
    let mut env: Vec<(&'static str, String)> = vec![
        (names::NATS_URL, settings.nats_url.to_owned()),
        (names::STREAMS, settings.streams.get().to_string()),
        (names::DURABILITY, settings.durability.as_str().to_owned()),
    ];
    if let Some(passwords) = settings.passwords {
        env.push((names::NATS_USER, service.to_string()));
        env.push((
            names::NATS_PASSWORD_FILE,
            passwords.file(service.as_str()).display().to_string(),
        ));
    }
    let NatsTls {
        ca_file,
        cert_file,
        key_file,
    } = settings.nats_tls;
    for (name, file) in [
        (names::NATS_CA_FILE, ca_file),
        (names::NATS_CERT_FILE, cert_file),
        (names::NATS_KEY_FILE, key_file),
    ] {
        env.extend(file.as_ref().map(|file| (name, file.display().to_string())));
    }
    let directory = settings.directory;
    // Enable the NATS API only on a broker whose users `up` configured. That API relies on the broker's
    // authentication, and only the operator of an external broker knows whether its users can be trusted.
    let nats_api = if settings.has_principal_users {
        "on"
    } else {
        "off"
    };
    env.push((names::NATS_API, nats_api.to_owned()));
    let principals = (
        names::PRINCIPALS_FILE,
        directory.principals().display().to_string(),
    );
    let session_key = (
        names::SESSION_KEY_FILE,
        directory.session_key().display().to_string(),
    );
    match service {
        Service::Intake => env.extend([principals, session_key]),
        Service::Projector => {
            env.extend([principals, session_key]);
            let file = directory.read_model();
            env.push((names::DATABASE_URL, format!("sqlite://{}", file.display())));
            let key = directory.checkpoint_key().display().to_string();
            env.push((names::CHECKPOINT_KEY_FILE, key));
            env.push((names::CHECKPOINT_NAME, Checkpoints::default().name));
            let password = settings.passwords.map(|known| known.file(archive::USER));
            env.extend(
                password.map(|file| (names::ARCHIVER_PASSWORD_FILE, file.display().to_string())),
            );
        }
        Service::Notifier => {
            let file = settings.notices.map(|file| file.display().to_string());
            env.extend(file.map(|file| (names::NOTICES_FILE, file)));
            env.push((names::CONSOLE_URL, settings.console_url.to_owned()));
        }
        Service::Planner | Service::Verifier | Service::Executor => {}
    }
    let address_file = address_file(directory, service);
    env.push((names::ADDRESS_FILE, address_file.display().to_string()));
    ChildSpec {
        name: service.to_string(),
        log: directory.log(service.as_str()),
        readiness: ReadinessCheck::Service {
            http,
            address: address_file.clone(),
        },
        command: Box::new(move || {
            let mut command = Command::new(&program);
            command.arg0(service.as_str());
            // After a restart, the service must keep the address that its clients know.
            let listen =
                fs::read_to_string(&address_file).unwrap_or_else(|_| ANY_ADDRESS.to_string());
            command
                // Do not pass the TLS settings to the service: the gateway terminates TLS and forwards plain HTTP.
                .env_remove(names::TLS_CERT_FILE)
                .env_remove(names::TLS_KEY_FILE)
                .env_remove(names::TLS_CLIENT_CA_FILE)
                .env(names::LISTEN, listen)
                .envs(env.iter().map(|(name, value)| (*name, value)));
            command
        }),
    }
}

fn address_file(directory: &Directory, service: Service) -> PathBuf {
    directory.run().join(format!("{service}.address"))
}
