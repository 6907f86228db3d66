//! The setup that is resolved before any process starts: the settings, the principals and the API address.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::Path,
    sync::Arc,
};

use auth::principals::Document;
use client::{
    context::{Identity, NatsTls},
    failure::Failure,
};
use edge::http::tls::Tls;
use journal::format_error_chain;
use notifier::destinations::Destinations;
use terminal::screen::Screen;
use tokio::net::TcpListener;

use super::{
    addresses::{self, Component},
    args::Args,
    bridges,
    directory::{Directory, Settings},
    drafter, identities,
};

/// The default address of a local control plane, if it is free.
const DEFAULT_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 8080);

pub struct LocalSetup<'a> {
    pub directory: &'a Directory,
    pub args: &'a Args,
    pub screen: Screen,
    pub settings: Settings,
    pub nats_tls: NatsTls,
    pub tls: Option<Arc<Tls>>,
    pub listener: TcpListener,
    pub identities: BTreeMap<String, Identity>,
    /// All principals that the services and the broker must recognize.
    pub principals: Document,
}

impl<'a> LocalSetup<'a> {
    /// Resolves the setup, and reports invalid or missing arguments.
    pub async fn resolve(
        directory: &'a Directory,
        args: &'a Args,
        screen: Screen,
    ) -> Result<Self, Failure> {
        let nats_tls = broker_tls_files(args)?;
        let tls = args.encryption.load(args.listen)?;
        if let Some(notices) = &args.notices {
            // Validate first, so that an invalid file is not saved in the settings.
            check_destinations(notices.file()?.as_deref())?;
        }
        if let Some(slack) = &args.slack {
            check_slack_file(slack.file()?.as_deref())?;
        }
        for bridge in &args.bridges {
            bridge.file()?.as_deref().map(bridges::read).transpose()?;
        }
        if let Some(file) = &args.drafter {
            file.file()?.as_deref().map(drafter::load).transpose()?;
        }
        let mut settings = Settings::load_or_create(directory, args)?;
        omit_unusable(&mut settings, screen);
        check_slack_file(settings.slack.as_deref())?;
        if check_destinations(settings.notices.as_deref())?.has_slack_app()
            && settings.slack.is_none()
        {
            screen.note(
                "warning",
                "the buttons of Slack messages will not work: pass `--slack FILE`",
            );
        }
        screen.note("data", &directory.root().display().to_string());
        // The services inherit the tracing settings from this process's environment, so report the settings here.
        let traces = edge::config::traces();
        for ignored in &traces.ignored {
            screen.note("traces", ignored);
        }
        if let Some(collector) = traces.collector {
            let text = format!("all services export to {}", collector.origin());
            screen.note("traces", &text);
        }
        let listener = listener(directory, args.listen, screen).await?;
        let identities = identities::load_or_create(directory, &settings.workspace, screen)?;
        identities::add_services(directory, &settings, args, &identities, screen)?;
        let principals = Document::read(&directory.principals()).map_err(anyhow::Error::new)?;
        Ok(Self {
            directory,
            args,
            screen,
            settings,
            nats_tls,
            tls,
            listener,
            identities,
            principals,
        })
    }
}

/// Omits the saved files that have been moved or damaged since. They do not keep the rest from starting.
fn omit_unusable(settings: &mut Settings, screen: Screen) {
    let is_usable = |option: &str, failure: Option<Failure>| {
        let Some(failure) = failure else { return true };
        let text = format!(
            "a saved `{option}` is not started: {}; to forget it, pass `{option} off`",
            failure.chain()
        );
        screen.note("warning", &text);
        false
    };
    settings
        .bridges
        .retain(|it| is_usable("--bridge", bridges::read(it).err()));
    settings
        .drafter
        .take_if(|it| !is_usable("--drafter", drafter::load(it).err()));
}

pub(super) fn check_slack_file(file: Option<&Path>) -> Result<(), Failure> {
    file.map_or(Ok(()), intake::check_slack_file)
        .map_err(|error| {
            Failure::Usage(format!(
                "{error:#}\nfix the file, or disable votes from Slack with `--slack off`"
            ))
        })
}

pub(super) fn check_destinations(file: Option<&Path>) -> Result<Destinations, Failure> {
    Destinations::open(file).map_err(|error| {
        let reason = format_error_chain(&error);
        Failure::Usage(format!(
            "{reason}\nfix the file, or disable notifications with `--notices off`"
        ))
    })
}

/// Returns the TLS files for an external broker (`--nats-url`).
fn broker_tls_files(args: &Args) -> Result<NatsTls, Failure> {
    let files = args.nats_tls.absolute()?;
    if args.nats_url.is_none() && !files.is_default() {
        return Err(Failure::Usage(
            "`--nats-ca`, `--nats-cert` and `--nats-key` require `--nats-url`".to_owned(),
        ));
    }
    Ok(files)
}

/// Listens on the requested address, or else on the previous one.
async fn listener(
    directory: &Directory,
    requested: Option<SocketAddr>,
    screen: Screen,
) -> Result<TcpListener, Failure> {
    let unusable = |address, error| {
        Failure::Unsuccessful(format!(
            "cannot listen on {address}: {error}\nspecify another address with `--listen`"
        ))
    };
    let (ip, usual) = match requested {
        Some(named) if named.port() != 0 => {
            let bound = TcpListener::bind(named).await;
            let bound = bound.map_err(|error| unusable(named.to_string(), error.to_string()))?;
            addresses::save(directory, Component::Api, named)?;
            return Ok(bound);
        }
        Some(any) => (any.ip(), None),
        None => (DEFAULT_ADDRESS.ip(), Some(DEFAULT_ADDRESS)),
    };
    let listening = addresses::listen(directory, Component::Api, ip, usual, screen).await;
    listening.map_err(|error| unusable(ip.to_string(), format!("{error:#}")))
}
