//! Runs the services as child processes.

use std::{
    collections::BTreeMap,
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::Context as _;
use client::{
    api,
    context::{BrokerUrl, NatsTls},
    failure::Failure,
};
use contracts::event::Service;
use edge::config::{Checkpoints, ProjectLocation, archive, names};
use gateway::upstreams::Upstreams;
use journal::layout::StreamCount;
use ops::{install::DurabilityLevel, users::Passwords};
use serde_json::{Value, json};
use tokio::process::Command;

use super::{
    Args,
    addresses::ANY_ADDRESS,
    child::{ChildSpec, Children, current_executable},
    directory::{Directory, Settings},
    erasure_runs::ProjectorLink,
    project,
    readiness::ReadinessCheck,
};

/// The settings of the services.
pub struct ServiceSettings<'a> {
    pub directory: &'a Directory,
    pub nats_url: &'a BrokerUrl,
    pub nats_tls: &'a NatsTls,
    pub streams: StreamCount,
    pub durability: DurabilityLevel,
    pub passwords: Option<&'a Passwords>,
    /// True if principals have their own broker users.
    pub has_principal_users: bool,
    pub notifier: &'a Notifier,
    pub slack: Option<&'a Path>,
    pub console_url: &'a str,
    pub extra_instances: u8,
    pub erase_at: Option<&'a str>,
    pub erasure: &'a ProjectorLink,
}

/// Where the notifier's destinations come from.
#[derive(Debug, Clone)]
pub enum Notifier {
    /// No notifier is started.
    Absent,
    Project(ProjectLocation),
    /// The file of `--notices`.
    Configured(PathBuf),
}

impl Notifier {
    pub(super) fn select(directory: &Directory, settings: &Settings, args: &Args) -> Self {
        if let Some(file) = &settings.notices {
            return Self::Configured(file.clone());
        }
        let file = project::absolute(&project::selected_file(args));
        let state = directory.project_notices();
        if !file.exists() && !state.exists() {
            return Self::Absent;
        }
        Self::Project(ProjectLocation {
            file,
            workspace: settings.workspace.clone(),
            state: Some(state),
        })
    }
}

/// The addresses of the services.
pub struct ServiceAddresses {
    /// The services that handle commands and queries.
    pub upstreams: Upstreams,
    /// The first instance of each service. Each serves `/metrics`.
    pub all: BTreeMap<Service, SocketAddr>,
    pub intakes: Vec<SocketAddr>,
}

/// One process of a service.
#[derive(Clone, Copy)]
struct Instance {
    service: Service,
    /// Starts at 1.
    number: u8,
}

impl Instance {
    fn name(self) -> String {
        match self.number {
            1 => self.service.to_string(),
            number => format!("{}-{number}", self.service),
        }
    }

    fn read_model(self, directory: &Directory) -> PathBuf {
        match self.number {
            1 => directory.read_model(),
            number => directory
                .read_model()
                .with_extension(format!("{number}.sqlite")),
        }
    }
}

/// Starts all services, waits until each is ready, and returns their addresses.
pub async fn start(
    settings: &ServiceSettings<'_>,
    children: &mut Children,
) -> Result<ServiceAddresses, Failure> {
    let http = api::client()?;
    let program = current_executable()?;
    settings.directory.create_project()?;
    let is_wanted = |service: &Service| {
        *service != Service::Notifier || !matches!(settings.notifier, Notifier::Absent)
    };
    let services = Service::ALL.into_iter().filter(is_wanted);
    let numbers = 1..=settings.extra_instances + 1;
    let instances: Vec<_> = numbers
        .flat_map(|number| {
            services
                .clone()
                .map(move |service| Instance { service, number })
        })
        .collect();
    let already_started = children.others().len();
    for &instance in &instances {
        children.start_other(child_spec(
            settings,
            instance,
            program.clone(),
            http.clone(),
        ));
    }
    let mut all = BTreeMap::new();
    let mut intakes = Vec::new();
    let started = children.others().iter().skip(already_started);
    let mut started: Vec<_> = instances.into_iter().zip(started).collect();
    // If the broker has lost events, other services wait for the projector, which reports the cause.
    started.sort_by_key(|(instance, _)| instance.service != Service::Projector);
    for (instance, child) in started {
        child.ready().await?;
        let file = address_file(settings.directory, instance);
        let text = fs::read_to_string(&file)
            .with_context(|| format!("cannot read `{}`", file.display()))?;
        let address = text
            .parse()
            .with_context(|| format!("`{}` does not contain a valid address", file.display()))?;
        all.entry(instance.service).or_insert(address);
        intakes.extend((instance.service == Service::Intake).then_some(address));
    }
    write_targets(settings.directory, &all)?;
    let address_of = |service| all.get(&service).copied().unwrap_or(ANY_ADDRESS);
    let upstreams = Upstreams {
        intake: address_of(Service::Intake),
        projector: address_of(Service::Projector),
    };
    Ok(ServiceAddresses {
        upstreams,
        all,
        intakes,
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
    instance: Instance,
    program: PathBuf,
    http: reqwest::Client,
) -> ChildSpec {
    let env = environment(settings, instance);
    let address_file = address_file(settings.directory, instance);
    let readiness = ReadinessCheck::Service {
        http,
        address: address_file.clone(),
    };
    let mut spec = ChildSpec::new(settings.directory, &instance.name(), readiness, move || {
        let mut command = Command::new(&program);
        command.arg0(instance.service.as_str());
        // After a restart, the service must keep the address that its clients know.
        let listen = fs::read_to_string(&address_file).unwrap_or_else(|_| ANY_ADDRESS.to_string());
        command
                // Do not pass the TLS settings to the service: the gateway terminates TLS and forwards plain HTTP.
                .env_remove(names::TLS_CERT_FILE)
                .env_remove(names::TLS_KEY_FILE)
                .env_remove(names::TLS_CLIENT_CA_FILE)
                .env_remove(names::SLACK_FILE)
                .env_remove(names::PROJECT)
                .env_remove(names::NOTICES_FILE)
                .env(names::LISTEN, listen)
                .env(names::ADDRESS_FILE, &address_file)
                .envs(env.iter().map(|(name, value)| (*name, value)));
        command
    });
    spec.service = Some(instance.service);
    if instance.service == Service::Projector {
        spec.reports = Some(settings.erasure.reports.clone());
        spec.run_requests = Arc::clone(&settings.erasure.run_requests);
    }
    spec
}

fn environment(settings: &ServiceSettings<'_>, instance: Instance) -> Vec<(&'static str, String)> {
    let service = instance.service;
    let directory = settings.directory;
    let tls = settings.nats_tls;
    let password_file = |user| settings.passwords.map(|passwords| passwords.file(user));
    // The NATS API and the inboxes rely on the broker's authentication.
    let nats_api = if settings.has_principal_users {
        "on"
    } else {
        "off"
    };
    let mut env = vec![
        (names::NATS_URL, settings.nats_url.reveal().to_owned()),
        (names::STREAMS, settings.streams.get().to_string()),
        (names::DURABILITY, settings.durability.as_str().to_owned()),
        (names::NATS_API, nats_api.to_owned()),
        (names::CONSOLE_URL, settings.console_url.to_owned()),
    ];
    if settings.passwords.is_some() {
        env.push((names::NATS_USER, service.to_string()));
    }
    let mut files = vec![
        (names::NATS_PASSWORD_FILE, password_file(service.as_str())),
        (names::NATS_CA_FILE, tls.ca_file.clone()),
        (names::NATS_CERT_FILE, tls.cert_file.clone()),
        (names::NATS_KEY_FILE, tls.key_file.clone()),
    ];
    let authentication = [
        (names::PRINCIPALS_FILE, Some(directory.principals())),
        (names::SESSION_KEY_FILE, Some(directory.session_key())),
    ];
    match service {
        Service::Intake => {
            files.extend(authentication);
            files.push((names::SLACK_FILE, settings.slack.map(Path::to_owned)));
            files.push((names::INBOX_PAUSE_FILE, Some(directory.inbox_pause())));
        }
        Service::Projector => {
            files.extend(authentication);
            files.push((names::CHECKPOINT_KEY_FILE, Some(directory.checkpoint_key())));
            files.push((names::ARCHIVER_PASSWORD_FILE, password_file(archive::USER)));
            let file = instance.read_model(directory);
            env.push((names::DATABASE_URL, format!("sqlite://{}", file.display())));
            env.push((names::CHECKPOINT_NAME, Checkpoints::default().name));
            env.push((names::REPORTS, "stdout".to_owned()));
            env.extend(settings.erase_at.map(|it| (names::ERASE_AT, it.to_owned())));
        }
        Service::Notifier => match settings.notifier.clone() {
            Notifier::Absent => {}
            Notifier::Project(location) => {
                files.push((names::PROJECT, Some(location.file)));
                files.push((names::NOTIFIER_STATE, location.state));
                env.push((names::WORKSPACE, location.workspace.to_string()));
            }
            Notifier::Configured(file) => files.push((names::NOTICES_FILE, Some(file))),
        },
        Service::Planner | Service::Verifier | Service::Executor => {}
    }
    for (name, file) in files {
        env.extend(file.map(|file| (name, file.display().to_string())));
    }
    env
}

fn address_file(directory: &Directory, instance: Instance) -> PathBuf {
    directory.run().join(format!("{}.address", instance.name()))
}
