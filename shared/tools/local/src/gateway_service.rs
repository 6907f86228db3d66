//! The gateway as a process behind an ingress.

use std::{net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use anyhow::Context as _;
use axum::{Json, Router, extract::State, http::StatusCode, routing::get};
use bridge::{connected::Connections, store::KeyFile};
use client::{
    api::{Api, TokenClient},
    context::Context,
    failure::Failure,
};
use contracts::runner::CHECK_IN_INTERVAL;
use edge::{
    http::{
        mcp::address::Address,
        server::{self, ConnectionLimits},
        tls::Tls,
    },
    serve::write_address_file,
};
use gateway::{connections, oauth, session_key::SessionKey};
use project::PRIVATE_DIRECTORY;
use serde_json::{Value, json};
use shared_state::Store;
use terminal::screen::Screen;
use tokio::{net::TcpListener, sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;

use crate::{
    follower::connect,
    gateway_replica::{self, ProjectFiles, Replica, Storage},
    worker_login::WorkerLogin,
};

/// A restart of the API, or of the ingress, causes fewer consecutive failures than this.
const API_FAILURES_MIN: u64 = 5;
const API_RETRY_DELAY: Duration = Duration::from_secs(1);

pub struct Settings {
    pub listen: SocketAddr,
    pub tls: Option<Arc<Tls>>,
    pub address_file: Option<PathBuf>,
    /// The URL at which clients reach the control plane.
    pub url: String,
    /// How the gateway itself reaches the API, and the workspace of the channels.
    pub context: Context,
    pub login: WorkerLogin,
    pub session_key: PathBuf,
    /// This host's copy of the project. Without one, there are no channels.
    pub project: Option<PathBuf>,
    /// Where to remember the channels that last matched the applied version.
    pub state: Option<PathBuf>,
    /// The key that the runners have. Without it, the gateway hosts no connections.
    pub credentials_key: Option<PathBuf>,
    pub allows_private_tools: bool,
}

/// Serves until `stop`, and then lets open requests finish.
pub async fn run(
    settings: Settings,
    screen: Screen,
    stop: CancellationToken,
) -> Result<(), Failure> {
    let key = Arc::new(SessionKey::read(&settings.session_key)?);
    let credentials_key = settings.credentials_key.clone().map(KeyFile::provided);
    if let Some(key) = &credentials_key {
        key.check().map_err(|it| Failure::Usage(it.to_string()))?;
    }
    let credentials_key = credentials_key.map(Arc::new);
    let api = Api::token_client(&settings.context, "")?;
    let address = Address::new(&settings.url, None)
        .and_then(Address::with_configured_origins)
        .map_err(|error| Failure::Usage(error.to_string()))?;
    let connecting = Box::pin(connect(&settings.login));
    let Some(worker) = stop.run_until_cancelled(connecting).await.transpose()? else {
        return Ok(());
    };
    let project = settings.project.clone().map(|file| ProjectFiles {
        earlier_positions: file.with_file_name(PRIVATE_DIRECTORY),
        file,
        is_optional: false,
        state: settings.state.clone(),
    });
    let workspace = &settings.context.workspace;
    let connections = credentials_key.map(|key| connections::Settings {
        store: Connections::writable(&worker, workspace.as_str(), key),
        workspace: workspace.clone(),
        publisher_key: None,
        allows_private: settings.allows_private_tools,
    });
    let replica = gateway_replica::Settings {
        key,
        worker,
        store: Storage::Broker,
        api: api.clone(),
        address,
        url: settings.url.clone(),
        context: settings.context.clone(),
        project,
        connections,
    };
    let replica = Box::pin(Replica::open(replica, screen)).await?;
    if let Err(error) = replica.store.check().await {
        tracing::warn!("sign-ins, channels and connections do not work yet, because {error}");
    }
    let routes = replica.routes(stop.clone()).merge(probes(&replica));
    let probing = probe_api(api, replica.api_failure.clone());
    tokio::spawn(stop.clone().run_until_cancelled_owned(probing));
    let handle = replica.handle.clone();
    let has_drained = CancellationToken::new();
    let serving = async {
        let _has_drained = has_drained.clone().drop_guard();
        // It must know whether its session key is right before it answers a client.
        stop.run_until_cancelled(handle.catch_up(0)).await;
        let listener = listen(&settings).await?;
        let limits = ConnectionLimits::for_agents();
        server::serve(listener, settings.tls.clone(), routes, stop.clone(), limits).await;
        Ok(())
    };
    tokio::join!(serving, Box::pin(replica.run(has_drained.clone()))).0
}

async fn listen(settings: &Settings) -> Result<TcpListener, Failure> {
    let listen = settings.listen;
    let listener = TcpListener::bind(listen).await;
    let listener =
        listener.map_err(|error| Failure::Usage(format!("cannot listen on {listen}: {error}")))?;
    let address = listener.local_addr().map_err(anyhow::Error::new)?;
    if let Some(file) = &settings.address_file {
        write_address_file(file, address)
            .with_context(|| format!("cannot write `{}`", file.display()))?;
    }
    tracing::info!(%address, url = settings.url, "the gateway is running");
    Ok(listener)
}

/// Reports an API that stays unreachable. Only a request shows that, and an idle gateway makes no other.
async fn probe_api(api: TokenClient, report: watch::Sender<Option<String>>) {
    let mut failures = 0;
    loop {
        let failure = api.probe().await.err().map(|it| it.chain());
        failures = if failure.is_some() { failures + 1 } else { 0 };
        let failure = failure.filter(|_failure| failures >= API_FAILURES_MIN);
        if failure.is_some() != report.borrow().is_some() {
            if let Some(reason) = &failure {
                tracing::error!(reason, "the gateway cannot reach the API");
            }
            report.send_replace(failure);
        }
        sleep(if failures == 0 {
            CHECK_IN_INTERVAL
        } else {
            API_RETRY_DELAY
        })
        .await;
    }
}

#[derive(Clone)]
struct Readiness {
    api_failure: watch::Receiver<Option<String>>,
    store: Store,
    oauth: Arc<oauth::Server>,
}

fn probes(replica: &Replica) -> Router {
    let alive = async || Json(json!({ "status": "alive" }));
    Router::new()
        .route("/healthz", get(alive))
        .route("/readyz", get(ready))
        .with_state(Readiness {
            api_failure: replica.api_failure.subscribe(),
            store: replica.store.clone(),
            oauth: Arc::clone(&replica.oauth),
        })
}

async fn ready(State(checks): State<Readiness>) -> (StatusCode, Json<Value>) {
    let mut reasons = serde_json::Map::new();
    if let Err(error) = checks.store.check().await {
        reasons.insert("broker".to_owned(), error.to_string().into());
    }
    if let Err(reason) = checks.oauth.check_key() {
        reasons.insert("sessionKey".to_owned(), reason.into());
    }
    if let Some(reason) = checks.api_failure.borrow().clone() {
        reasons.insert("api".to_owned(), reason.into());
    }
    if reasons.is_empty() {
        return (StatusCode::OK, Json(json!({ "status": "ready" })));
    }
    let body = json!({ "status": "not_ready", "reasons": reasons });
    (StatusCode::SERVICE_UNAVAILABLE, Json(body))
}
