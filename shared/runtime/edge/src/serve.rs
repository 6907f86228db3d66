//! The lifecycle of a service process: configuration, connection, health, work and shutdown.
//!
//! * [`restore`]: fences, lost events, unfinished restores and drills
//! * [`shutdown`]: graceful, observable shutdown
//! * [`usage`]: command-line argument handling

pub mod restore;
pub mod shutdown;
pub mod usage;

use std::{future::Future, net::SocketAddr, process::ExitCode, sync::Arc, time::Duration};

use anyhow::Context as _;
use axum::{Router, middleware};
use contracts::event::Service;
use host::{access, clock::System, freshness, observe, process::Host};
use journal::{Journal, format_error_chain, jetstream::JetStreamJournal};
use telemetry::logging::{self, LogFormat};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use self::shutdown::{ShutdownState, Signals};
use crate::{
    config::{Config, ConfigError, names, origins::Origins},
    http::{
        server::{self, ConnectionLimits},
        tls::Tls,
    },
    probes::{self, Readiness},
};

/// The time that an executor's calls get to finish after SIGUSR1.
pub const EXECUTOR_DRAIN_TIMEOUT: Duration = Duration::from_mins(10);

/// The time that in-flight requests get to finish after load balancers have drained. It exceeds the 10 s after
/// which the API responds that a command is still pending.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(12);

/// Runs a service until shutdown and returns its exit code. This is the `main` of every service.
///
/// `work` receives the host and the configuration. The routes that it returns are served alongside the health
/// endpoints, and its task runs until shutdown.
pub async fn run<W, F>(service: Service, work: W) -> ExitCode
where
    W: FnOnce(Arc<Host>, Config) -> F,
    F: Future<Output = anyhow::Result<Work>>,
{
    if let Some(outcome) = usage::handle_arguments(service, std::env::args().skip(1)) {
        return outcome;
    }
    match try_run(service, work).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("{service} is exiting: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// The parts of a service that `work` sets up.
pub struct Work {
    /// HTTP routes to serve in addition to the health endpoints.
    pub routes: Router,
    /// The service's task, which runs until shutdown.
    pub task: tokio::task::JoinHandle<anyhow::Result<()>>,
}

async fn try_run<W, F>(service: Service, work: W) -> anyhow::Result<()>
where
    W: FnOnce(Arc<Host>, Config) -> F,
    F: Future<Output = anyhow::Result<Work>>,
{
    // If the configuration is invalid, start a default logger so that the error can be logged.
    let start_default_logger = |_: &ConfigError| logging::start("info", LogFormat::Text);
    let mut config = Config::from_env().inspect_err(start_default_logger)?;
    let origins = Origins::from_env().inspect_err(start_default_logger)?;
    logging::start(&config.log, config.log_format);
    // HTTPS clients need a default `rustls` crypto provider. This call fails only if one is already installed.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let tls = load_tls(service, &config)?;
    let shutdown = CancellationToken::new();
    let mut signals = Signals::listen().context("cannot listen for signals")?;

    let connected = tokio::select! {
        connected = connect(service, &mut config) => Arc::new(connected?),
        _ = signals.next() => return Ok(()),
    };
    let journal: Arc<dyn Journal> = connected.clone();
    let host = Arc::new(create_host(service, &connected, &config, shutdown.clone()));
    tokio::select! {
        usable = restore::require_usable_log(&host) => usable?,
        _ = signals.next() => return Ok(()),
    }
    tokio::spawn(host::incident::report_catalogue_losses(Arc::clone(&host)));
    let shutdown_state = Arc::new(ShutdownState::new(Arc::clone(&host)));
    let serves_api = matches!(service, Service::Intake | Service::Projector);
    let grace = if serves_api {
        config.shutdown_delay
    } else {
        Duration::ZERO
    };
    let signal_state = Arc::clone(&shutdown_state);
    tokio::spawn(async move { signal_state.shut_down_on_signal(signals, grace).await });
    shutdown::drain_on_signal(Arc::clone(&host))?;
    let requests_ended = CancellationToken::new();
    let access_log = tokio::spawn(write_access_log(Arc::clone(&host), requests_ended.clone()));
    let listen = config.listen;
    let address_file = config.address_file.clone();
    let Work { routes, mut task } = work(Arc::clone(&host), config).await?;
    let readiness = Readiness::new(host.health.clone(), Arc::clone(&journal));
    let routes = routes
        .merge(probes::routes(readiness.clone()))
        .merge(probes::metrics(Arc::clone(&host.metrics), readiness))
        .layer(middleware::from_fn_with_state(
            Arc::clone(&shutdown_state),
            shutdown::shutdown_middleware,
        ));
    let routes = match origins.layer() {
        Some(layer) if serves_api => routes.layer(layer),
        Some(_) | None => routes,
    };

    let listener = TcpListener::bind(listen)
        .await
        .with_context(|| format!("cannot listen on {listen}"))?;
    let address = listener.local_addr()?;
    tracing::info!(%service, %address, incarnation = %host.incarnation, "running");
    if let Some(path) = address_file {
        write_address_file(&path, address)
            .with_context(|| format!("cannot write `{}`", path.display()))?;
    }
    let mut limits = ConnectionLimits::default();
    if !grace.is_zero() {
        limits.drain_timeout = DRAIN_TIMEOUT;
    }
    let closed = CancellationToken::new();
    let http_server = tokio::spawn(server::serve(listener, tls, routes, closed.clone(), limits));

    let task_result = tokio::select! {
        task_result = &mut task => task_result?,
        () = shutdown.cancelled() => {
            if host.failure.get().is_none() {
                closed.cancel();
            }
            task.await?
        }
    };
    shutdown.cancel();
    shutdown_state.wait_for_final_scrape().await;
    closed.cancel();
    // Wait for in-flight requests to finish, up to the grace period.
    let outcome = http_server.await;
    requests_ended.cancel();
    let outcome = outcome.and(access_log.await);
    journal.close().await;
    if let Some(tracer) = &host.tracer {
        tracer.finish().await;
    }
    outcome?;
    match host.failure.get() {
        Some(reason) => anyhow::bail!("{reason}"),
        None => task_result,
    }
}

fn create_host(
    service: Service,
    journal: &Arc<JetStreamJournal>,
    config: &Config,
    shutdown: CancellationToken,
) -> Host {
    let mut host = Host::new(
        service,
        journal.clone(),
        Arc::new(System),
        config.ack_wait,
        shutdown,
    );
    host.fold_age_max = freshness::fold_age_max(config.archive.live);
    let metrics = Arc::clone(&host.metrics);
    journal.observe_group_commits(move |events, commit_outcome| {
        metrics
            .log
            .record_group(events, observe::group_outcome(commit_outcome));
    });
    host.tracer = logging::tracer(&host.process(), &config.traces, &host.metrics);
    host
}

async fn write_access_log(host: Arc<Host>, stop: CancellationToken) {
    access::write(&host, access::Limits::default(), stop.cancelled()).await;
}

/// Loads the TLS certificate for incoming connections. A service that accepts credentials fails to start if it
/// would receive them unencrypted from other hosts, unless the configuration states that traffic is encrypted
/// elsewhere.
fn load_tls(service: Service, config: &Config) -> anyhow::Result<Option<Arc<Tls>>> {
    if let Some(files) = &config.tls {
        return Ok(Some(Arc::new(Tls::load(files.clone())?)));
    }
    let takes_credentials = matches!(service, Service::Intake | Service::Projector);
    if takes_credentials && !config.listen.ip().is_loopback() {
        let cert = names::TLS_CERT_FILE;
        let key = names::TLS_KEY_FILE;
        anyhow::ensure!(
            config.plaintext,
            "`{}` is {} without TLS, so tokens could be intercepted: set `{cert}` and `{key}`, or set `{}` \
             to `allow` if traffic is encrypted elsewhere",
            names::LISTEN,
            config.listen,
            names::PLAINTEXT
        );
        tracing::warn!(
            listen = %config.listen,
            "accepting tokens from other hosts WITHOUT ENCRYPTION: set `{cert}` and `{key}`, unless traffic \
             is encrypted elsewhere"
        );
    }
    Ok(None)
}

async fn connect(service: Service, config: &mut Config) -> anyhow::Result<JetStreamJournal> {
    let options = config.connect_options(service);
    if options.exposes_password() {
        tracing::warn!(
            "sending the broker password to another host WITHOUT ENCRYPTION: use `tls:` in `{}`",
            names::NATS_URL
        );
    }
    let journal = JetStreamJournal::connect(&options)
        .await
        .map_err(|error| anyhow::anyhow!(format_error_chain(&error)))?;
    restore::apply_mark(&journal, config).await?;
    Ok(journal)
}

/// Writes the address file atomically, so that a reader never sees a partial address.
pub fn write_address_file(path: &std::path::Path, address: SocketAddr) -> std::io::Result<()> {
    let part = path.with_extension("part");
    std::fs::write(&part, address.to_string())?;
    std::fs::rename(part, path)
}
