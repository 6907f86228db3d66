//! The gateway behind an ingress: the MCP endpoint, its sign-in, and a project's channels. Its replicas share their state
//! through the broker.

use std::{net::SocketAddr, path::PathBuf, sync::Arc};

use anyhow::Context as _;
use axum::{Json, Router, extract::State, http::StatusCode, routing::get};
use channels::{Cursors, Endpoint};
use client::{api::Api, context::Context, failure::Failure};
use edge::{
    http::{
        mcp::address::Address,
        server::{self, ConnectionLimits},
        tls::Tls,
    },
    serve::write_address_file,
};
use gateway::{channel_route, oauth, session_key::SessionKey};
use serde_json::{Value, json};
use shared_state::{Scope, Store};
use terminal::screen::Screen;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::{
    applied_channels::{self, AppliedChannels, Tokens},
    runner::connect,
    worker_login::WorkerLogin,
};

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
}

/// Serves until `stop`, and then lets open requests finish.
pub async fn run(
    settings: Settings,
    screen: Screen,
    stop: CancellationToken,
) -> Result<(), Failure> {
    let key = Arc::new(SessionKey::read(&settings.session_key)?);
    let api = Api::token_client(&settings.context, "")?;
    let address = Address::new(&settings.url, None)
        .and_then(Address::with_configured_origins)
        .map_err(|error| Failure::Usage(error.to_string()))?;
    let connecting = Box::pin(connect(&settings.login));
    let Some(worker) = stop.run_until_cancelled(connecting).await.transpose()? else {
        return Ok(());
    };
    let store = Store::in_broker(&worker, Scope::gateway(), key.clone());
    if let Err(error) = store.check().await {
        tracing::warn!("sign-ins and channels do not work yet, because {error}");
    }
    let oauth = oauth::Server::open(Arc::clone(&key), &store, api, address)?;
    let endpoint = Endpoint::default();
    let routes = crate::agent_routes::routes(oauth, stop.clone())
        .merge(channel_route::to(&endpoint))
        .merge(probes(store.clone()));
    let listener = listen(&settings).await?;
    let limits = ConnectionLimits::default();
    let serving = server::serve(listener, settings.tls, routes, stop, limits);
    let Some(file) = settings.project else {
        endpoint.clear();
        serving.await;
        return Ok(());
    };
    let channels = applied_channels::Settings {
        file,
        context: settings.context,
        url: settings.url,
        tokens: Tokens::SessionKey(key),
        cursors: Cursors::Shared(store),
    };
    let mut channels = AppliedChannels::new(channels, endpoint, worker, screen);
    tokio::select! {
        () = serving => {}
        never = Box::pin(channels.follow()) => match never {},
    }
    channels.stop().await;
    Ok(())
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

fn probes(store: Store) -> Router {
    let alive = async || Json(json!({ "status": "alive" }));
    Router::new()
        .route("/healthz", get(alive))
        .route("/readyz", get(ready))
        .with_state(store)
}

async fn ready(State(store): State<Store>) -> (StatusCode, Json<Value>) {
    match store.check().await {
        Ok(()) => (StatusCode::OK, Json(json!({ "status": "ready" }))),
        Err(error) => {
            let reasons = json!({ "broker": error.to_string() });
            let body = json!({ "status": "not_ready", "reasons": reasons });
            (StatusCode::SERVICE_UNAVAILABLE, Json(body))
        }
    }
}
