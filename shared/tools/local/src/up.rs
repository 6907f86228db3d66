//! `up`: runs a complete control plane on one machine. The services run as supervised child processes, as does
//! nats-server unless an external broker is specified. All data is stored in one directory.
//!
//! * [`args`]: the options
//! * [`directory`]: the data directory, used by one process at a time; [`disk`]: its free space
//! * [`background`]: starts a confirmed project on demand, and stops it
//! * [`setup`]: the setup that is resolved before any process starts
//! * [`identities`]: the principals of a new control plane
//! * [`addresses`]: keeps addresses stable across restarts
//! * [`broker`]: finds and runs nats-server; [`broker_launch`]: its configuration; [`staging`]: reduces its fsyncs
//! * [`joined`]: an existing broker that includes our accounts
//! * [`store_key`]: the key of the broker's store; `encryption`: changes it
//! * [`storage`]: the archive and the continuous backup; [`saved_settings`]: the settings in it
//! * [`client_settings`]: the settings that a full backup keeps
//! * [`erasure`]: erases data in a stopped store; `store_copy`: replaces the store
//! * [`erasure_runs`]: follows the projector's erasure runs; `erasure_schedule`: their schedule
//! * [`child`]: process supervision; [`readiness`]: readiness checks; [`services`]: starts the services
//! * `front`: starts the gateway
//! * [`bridges`]: workers that call external tools; [`drafter`]: the optional drafter
//! * [`project`]: applies the project file; [`runner`]: runs its tools
//! * [`connections`]: a copy of the tools that were connected in the console
//! * [`tenants`]: the broker's users; `tenant_updates`: updates them when workspaces and principals change
//! * [`bootstrap`]: the initial policy and its trusted publishers

pub mod addresses;
pub mod args;
pub mod background;
pub mod bootstrap;
pub mod bridges;
pub mod broker;
pub mod broker_launch;
pub mod child;
pub mod client_settings;
pub mod connections;
pub mod directory;
pub mod disk;
pub mod drafter;
mod encryption;
pub mod erasure;
pub mod erasure_runs;
mod erasure_schedule;
mod front;
pub mod identities;
pub mod joined;
pub mod project;
pub mod readiness;
pub mod runner;
pub mod saved_settings;
pub mod services;
pub mod setup;
pub mod staging;
pub mod storage;
mod store_copy;
pub mod store_key;
mod tenant_updates;
pub mod tenants;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

use anyhow::Context as _;
use client::{
    context::{BrokerUrl, BrokerUser, Context, HOOK_FILE, Identity, absolute},
    failure::Failure,
    secrets::{random_secret, write_private},
};
use contracts::{event::Service, hold::HoldScope, ids::WorkspaceId};
use domain::catalogue::Catalogue;
use edge::http::mcp::address::Address;
use gateway::sign_in_links::SignInLinks;
use journal::{
    jetstream::{ConnectOptions, InstallOptions},
    layout::StreamCount,
    permissions::{OPERATOR, caller_name},
};
use ops::{
    install::{Switch, describe_changes},
    keys,
    users::{EVENTS_READER, INSTALLER, Passwords, WORKER},
};
use terminal::screen::Screen;

use self::{
    broker::Broker,
    child::Children,
    directory::Directory,
    erasure_runs::{ErasureRuns, ProjectorLink},
    front::Front,
    joined::Joined,
    services::Notifier,
    setup::LocalSetup,
    tenant_updates::Updater,
    tenants::Tenants,
};

pub use self::{
    addresses::ANY_ADDRESS,
    args::{Args, FileOrOff},
};

/// A running control plane.
pub struct LocalControlPlane {
    pub context: Context,
    /// A one-time link that signs a browser in as the approver, and lets it choose another voter.
    pub sign_in: Option<String>,
    /// The passwords of the broker's users. Absent if the broker has no users.
    pub passwords: Option<Passwords>,
    /// The metrics URL of each service.
    pub metrics: BTreeMap<Service, String>,
    /// The address of each instance of intake.
    pub intakes: Vec<SocketAddr>,
    bridges: Vec<bridges::RunningBridge>,
    connections: Option<bridge::connected::Connections>,
    gateway: crate::gateway_replica::Handle,
    notifier: Notifier,
    /// Whether the `AWS_*` variables are the storage's credentials, which tools must not inherit.
    withholds_aws: bool,
}

/// Starts the broker, the services and the gateway. On failure, `children` holds the processes that were already
/// started.
pub async fn start(
    directory: &Directory,
    args: &Args,
    screen: Screen,
    children: &mut Children,
) -> Result<LocalControlPlane, Failure> {
    let args = &joined::recall(args, directory);
    let mut setup = LocalSetup::resolve(directory, args, screen).await?;
    let broker = match (&args.nats_url, &args.nats_include) {
        (Some(url), Some(include)) => {
            let joined = Joined::new(url, include, setup.nats_tls.clone());
            Box::pin(joined.join(&mut setup, children)).await?
        }
        (Some(url), None) => Broker {
            // Every process receives this URL, so it must not contain credentials that they do not need.
            url: match args.nats_passwords {
                Some(_) => url.without_credentials(),
                None => url.clone(),
            },
            passwords: args.nats_passwords.clone().map(Passwords),
            replicas: None,
            is_managed: false,
            staging: None,
            live_config: None,
        },
        (None, _) => broker::start(&setup, children).await?,
    };
    Box::pin(start_on(setup, broker, children)).await
}

/// Like [`start`], on a broker that is already running.
pub async fn start_on(
    setup: LocalSetup<'_>,
    mut broker: Broker,
    children: &mut Children,
) -> Result<LocalControlPlane, Failure> {
    let erasure_runs = ErasureRuns::listen(&setup, children)?;
    let updater = match (broker.live_config.take(), &broker.passwords) {
        (Some(live), Some(passwords)) => Some(Updater {
            live,
            applied: Tenants::at_startup(&setup, passwords),
            settings: setup.settings.clone(),
            passwords: passwords.clone(),
            installer: options(
                &broker.url,
                INSTALLER,
                setup.settings.stream_count()?,
                Some(passwords),
            )?
            .tls(setup.nats_tls.options()?),
        }),
        (_, _) => None,
    };
    let inboxes = match &updater {
        Some(updater) => updater.applied.workspaces.clone(),
        None if broker.has_principal_users(&setup.principals) => setup.principals.workspaces(),
        None => {
            // The broker would acknowledge intents in an inbox that nothing reads.
            let text = "the NATS API and the inboxes are off: they need `--nats-passwords` from `broker-config --principals`";
            setup.screen.note("nats-server", text);
            BTreeSet::new()
        }
    };
    let directory = setup.directory;
    let drafter = match setup.settings.drafter.clone() {
        Some(file) => Some((
            file,
            identities::drafter(directory.root(), &setup.settings.workspace)?,
        )),
        None => None,
    };
    Box::pin(install_log(&setup, &broker, inboxes)).await?;
    let plane = Box::pin(start_services(setup, broker, &erasure_runs.link, children)).await?;
    if let Some((file, identity)) = drafter {
        drafter::start(&file, identity, &plane.context, directory, children).await?;
    }
    let reader = ops::log::reader_options(&plane.context)?;
    if let Some(updater) = updater {
        updater.start(&reader, children).await?;
    }
    erasure_runs.start(directory, &reader, children).await?;
    plane.context.write_for_hook(&directory.context())?;
    plane
        .context
        .write(&directory.context())
        .context("cannot write the context")?;
    children.enable_restarts()?;
    Ok(plane)
}

async fn install_log(
    setup: &LocalSetup<'_>,
    broker: &Broker,
    inboxes: BTreeSet<WorkspaceId>,
) -> Result<(), Failure> {
    let settings = &setup.settings;
    let streams = settings.stream_count()?;
    let installer = options(&broker.url, INSTALLER, streams, broker.passwords.as_ref())?
        .tls(setup.nats_tls.options()?);
    // On an external broker, leave the republish setting unchanged unless `--republish` is passed.
    let own = broker.is_managed.then_some(settings.republish);
    let install_options = InstallOptions {
        replicas: broker.replicas,
        republish: own.or_else(|| setup.args.republish.map(Switch::is_on)),
        inboxes,
        ..InstallOptions::new(streams)
    };
    let log = ops::install::install(&installer, install_options).await?;
    note_log(setup.screen, &describe_changes(&log), settings.republish);
    Ok(())
}

async fn start_services(
    setup: LocalSetup<'_>,
    broker: Broker,
    erasure: &ProjectorLink,
    children: &mut Children,
) -> Result<LocalControlPlane, Failure> {
    let storage = storage::start(&setup, &broker, children).await?;
    project::schedules::suspend_outdated(&setup, &broker).await?;
    let has_principal_users = broker.has_principal_users(&setup.principals);
    let LocalSetup {
        directory,
        args,
        screen,
        settings,
        nats_tls,
        tls: encryption,
        listener,
        mut identities,
        principals: _,
    } = setup;
    let Broker {
        url: nats_url,
        passwords,
        staging,
        ..
    } = broker;
    let streams = settings.stream_count()?;
    if let Some(staging) = staging {
        staging.keep_in_memory(children);
    }

    assign_broker_users(&mut identities, &settings.workspace, passwords.as_ref());
    let url = public_url(listener.local_addr(), encryption.is_some())?;
    let checkpoint_key = keys::checkpoint_verifier(&directory.checkpoint_key())?;
    ensure_session_key(directory)?;
    let notifier = Notifier::select(directory, &settings, args);
    let addresses = services::start(
        &services::ServiceSettings {
            directory,
            nats_url: &nats_url,
            nats_tls: &nats_tls,
            streams,
            durability: settings.durability,
            passwords: passwords.as_ref(),
            has_principal_users,
            notifier: &notifier,
            slack: settings.slack.as_deref(),
            extra_instances: args.extra_instances,
            erase_at: settings.erase_at.as_deref(),
            erasure,
            console_url: args.console_url.as_deref().unwrap_or(&url),
        },
        children,
    )
    .await?;
    note_ready(screen, settings.notices.is_some());

    let front = Front {
        listener,
        tls: encryption,
        address: public_address(&url, args)?,
        project: project::selected_file(args),
        allows_private_tools: args.allow_private_tools,
        upstreams: addresses.upstreams,
    };

    let context = Context {
        url,
        queries_url: None,
        nats_url,
        ca_file: absolute(args.tls_ca.as_deref())?,
        cert_file: None,
        key_file: None,
        nats_tls,
        workspace: settings.workspace.clone(),
        streams: streams.get(),
        identities,
        reader: passwords.as_ref().map(|known| broker_user(OPERATOR, known)),
        worker: passwords.as_ref().and_then(worker_user),
        checkpoint_key: Some(checkpoint_key.to_string()),
        keys: Some(directory.keys()),
    };
    let catalogue = read_catalogue(&context, streams, passwords.as_ref()).await?;
    let starting = front.start(
        directory,
        &context,
        &catalogue,
        passwords.as_ref(),
        children,
    );
    let gateway = Box::pin(starting).await?;
    let bridges = bridges::start(&settings.bridges, directory, &context, children).await?;
    bootstrap::run(directory, &context, &catalogue, &args.trust, screen).await?;
    note_restore_holds(screen, &catalogue);
    Ok(LocalControlPlane {
        sign_in: approver_link(&gateway.links, &context).await,
        context,
        passwords,
        intakes: addresses.intakes,
        bridges,
        connections: gateway.connections,
        gateway: gateway.handle,
        notifier,
        withholds_aws: storage.as_ref().is_some_and(storage::uses_environment),
        metrics: addresses.all.into_iter().map(metrics_url).collect(),
    })
}

/// Returns `None` if the approver is missing or revoked.
async fn approver_link(links: &SignInLinks, context: &Context) -> Option<String> {
    let path = links.issue_for_owner(context).await.ok()?;
    Some(format!("{}{path}", context.url))
}

async fn read_catalogue(
    context: &Context,
    streams: StreamCount,
    passwords: Option<&Passwords>,
) -> Result<std::sync::Arc<Catalogue>, Failure> {
    let reader = options(&context.nats_url, OPERATOR, streams, passwords)?;
    ops::log::catalogue(&reader.tls(context.nats_tls.options()?)).await
}

fn public_address(url: &str, args: &Args) -> Result<Address, Failure> {
    Address::new(url, args.console_url.as_deref())
        .and_then(Address::with_configured_origins)
        .map_err(|error| Failure::Usage(error.to_string()))
}

fn metrics_url((service, address): (Service, SocketAddr)) -> (Service, String) {
    (service, format!("http://{address}/metrics"))
}

fn public_url(address: std::io::Result<SocketAddr>, is_encrypted: bool) -> anyhow::Result<String> {
    let address = address.context("cannot determine the listen address")?;
    let scheme = if is_encrypted { "https" } else { "http" };
    Ok(format!("{scheme}://{}", connect_address(address)))
}

fn ensure_session_key(directory: &Directory) -> anyhow::Result<()> {
    if !directory.session_key().exists() {
        write_private(&directory.session_key(), random_secret().as_bytes())
            .context("cannot write the session key")?;
    }
    Ok(())
}

fn note_log(screen: Screen, done: &str, is_republished: bool) {
    screen.detail("log", done);
    if is_republished {
        let text =
            format!("stored events are republished under `events.` for the user `{EVENTS_READER}`");
        screen.note("republish", &text);
    }
}

fn note_ready(screen: Screen, has_notifier: bool) {
    let text = "intake, planner, verifier, executor and projector are ready";
    screen.detail("services", text);
    if has_notifier {
        let text = "the notifier is ready; configure notification rules with `notice set`";
        screen.detail("notices", text);
    }
}

fn note_restore_holds(screen: Screen, catalogue: &Catalogue) {
    let is_held = |workspace: &&WorkspaceId| {
        catalogue
            .holds(workspace)
            .any(|it| it.scope == HoldScope::Restore)
    };
    let held = catalogue.workspaces().keys().filter(is_held);
    let names: Vec<_> = held.map(WorkspaceId::as_str).collect();
    let mut holds = catalogue
        .workspaces()
        .keys()
        .flat_map(|it| catalogue.holds(it));
    if holds.any(|it| it.is_drill()) {
        screen.note(
            "warning",
            "this is a drill: nothing is sent to any tool while its hold is in place",
        );
    } else if !names.is_empty() {
        let text = format!(
            "since the restore, nothing is sent to any tool in `{}`: review the unfinished work with \
             `controlplane hold lift --restore`",
            names.join("`, `")
        );
        screen.note("warning", &text);
    }
}

/// Assigns broker users to the identities. An external broker (`--nats-url`) may have users only for the services.
fn assign_broker_users(
    local_identities: &mut BTreeMap<String, Identity>,
    workspace: &WorkspaceId,
    passwords: Option<&Passwords>,
) {
    let Some(passwords) = passwords else { return };
    for identity in local_identities.values_mut() {
        let user = broker_user(&caller_name(workspace, &identity.id), passwords);
        identity.broker = Some(user).filter(|user| user.password_file.exists());
    }
}

pub fn broker_user(name: &str, passwords: &Passwords) -> BrokerUser {
    BrokerUser {
        user: name.to_owned(),
        password_file: passwords.file(name),
    }
}

/// Returns the workers' broker user. An external broker (`--nats-url`) may not have one.
fn worker_user(passwords: &Passwords) -> Option<BrokerUser> {
    Some(broker_user(WORKER, passwords)).filter(|worker| worker.password_file.exists())
}

/// Stops all child processes. The services stop before the broker, so that they can shut down cleanly.
pub async fn shut_down(directory: &Directory, screen: Screen, children: Children) {
    // Remove the context files, so that the CLI does not connect to an unrelated process that later reuses these
    // addresses.
    let _ = std::fs::remove_file(directory.context());
    let _ = std::fs::remove_file(directory.root().join(HOOK_FILE));
    if !children.is_empty() {
        screen.note(
            "stopping",
            "press Ctrl-C again to kill the remaining processes",
        );
        children.stop().await;
        screen.note("stopped", "all processes have exited");
    }
}

/// Returns the connection options of a broker user.
pub fn options(
    url: &BrokerUrl,
    user: &str,
    streams: StreamCount,
    passwords: Option<&Passwords>,
) -> Result<ConnectOptions, Failure> {
    let options = ConnectOptions::new(url, user).streams(streams);
    Ok(match passwords {
        Some(passwords) => options.credentials(user, passwords.read_or_generate(user)?),
        None => options,
    })
}

/// Returns the address at which this machine can connect to a listener.
fn connect_address(address: SocketAddr) -> SocketAddr {
    let here: IpAddr = match address.ip() {
        ip if !ip.is_unspecified() => ip,
        IpAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
    };
    SocketAddr::new(here, address.port())
}
