//! One replica of the gateway: the MCP endpoint, sign-ins, a project's channels, and the console's connections.
//! `service gateway` and `up` both run it.

use std::{collections::BTreeMap, future::pending, path::PathBuf, sync::Arc, time::Duration};

use axum::Router;
use bridge::connected::Connections;
use channels::{Cursors, Endpoint};
use client::{api::TokenClient, context::Context, failure::Failure};
use contracts::{
    ids::SkillKey,
    operations::health::ReplicaStatus,
    runner::{AppliedTool, GATEWAY},
};
use edge::http::mcp::address::Address;
use gateway::{
    channel_route, connections, oauth, session_key::SessionKey, sign_in_links::SignInLinks,
};
use mcp::{authorization::Authorization, http::McpEndpoint};
use shared_state::{Scope, Store};
use terminal::screen::Screen;
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::timeout,
};
use tokio_util::sync::CancellationToken;
use worker::Worker;

use crate::{
    applied_channels::{self, AppliedChannels, Tokens},
    follower::{Follower, User, lasting_id},
};

/// How long a caller waits for the replica to catch up. Senders retry if it takes longer.
const CATCH_UP_MAX: Duration = Duration::from_secs(15);

pub struct Settings {
    pub key: Arc<SessionKey>,
    pub worker: Worker,
    pub store: Storage,
    pub api: TokenClient,
    pub address: Address,
    /// The origin at which providers reach the channels.
    pub url: String,
    /// How the channels reach the API, and their workspace.
    pub context: Context,
    /// Without one, there are no channels.
    pub project: Option<ProjectFiles>,
    /// Without these, the console only shows the entry for a project file.
    pub connections: Option<connections::Settings>,
}

/// Where sign-ins and the positions of channels are kept.
pub enum Storage {
    Broker,
    /// For a broker that an earlier release has configured. It lacks the gateway's user, so `worker` is a worker's.
    Directory(PathBuf),
}

pub struct ProjectFiles {
    /// This host's copy of the project file.
    pub file: PathBuf,
    /// Whether other hosts may run the channels as long as the file does not exist.
    pub is_optional: bool,
    /// See [`applied_channels::Settings::state`].
    pub state: Option<PathBuf>,
    /// The directory in which releases before 0.4.0 kept the positions of channels.
    pub earlier_positions: PathBuf,
}

pub struct Replica {
    pub oauth: Arc<oauth::Server>,
    pub store: Store,
    pub handle: Handle,
    pub links: SignInLinks,
    connections: Option<Arc<connections::Endpoint>>,
    /// The applied tools that `connections` knows.
    followed_tools: BTreeMap<SkillKey, AppliedTool>,
    endpoint: Endpoint,
    channels: Option<AppliedChannels>,
    follower: Follower,
    /// Absent if the broker user may not report it.
    status: Option<ReplicaStatus>,
    /// Why the API is unreachable, if something checks that.
    pub api_failure: watch::Sender<Option<String>>,
    requests: mpsc::Receiver<CatchUp>,
}

#[derive(Clone)]
pub struct Handle(mpsc::Sender<CatchUp>);

struct CatchUp {
    sequence: u64,
    done: oneshot::Sender<()>,
}

impl Handle {
    /// Waits until the replica has read the project's files, and knows the catalog up to `sequence` or has failed to.
    pub async fn catch_up(&self, sequence: u64) {
        let (done, finished) = oneshot::channel();
        let waiting = async {
            // Both fail only if the replica has stopped.
            let _ = self.0.send(CatchUp { sequence, done }).await;
            let _ = finished.await;
        };
        let _ = timeout(CATCH_UP_MAX, waiting).await;
    }
}

impl Replica {
    pub async fn open(settings: Settings, screen: Screen) -> Result<Self, Failure> {
        let Settings {
            key,
            worker,
            store,
            api,
            address,
            url,
            context,
            project,
            connections,
        } = settings;
        let (store, user) = match store {
            Storage::Broker => (
                Store::in_broker(&worker, Scope::gateway(), key.clone()),
                User::Gateway,
            ),
            Storage::Directory(path) => (Store::in_directory(path, key.clone()), User::Worker),
        };
        let is_shared = user == User::Gateway;
        let mut status = edge::replica::describe(GATEWAY, Some(&key.shared()));
        let origin = edge::replica::fingerprint(Some(url.trim_end_matches('/')));
        status.settings = Some([(edge::config::names::CONSOLE_URL.to_owned(), origin)].into());
        let links = SignInLinks::new(store.clone(), api.clone());
        let connections = connections.map(|it| {
            tokio::spawn(rotate(it.store.clone()));
            connections::Endpoint::new(it, api.clone(), &key)
        });
        let oauth = oauth::Server::open(Arc::clone(&key), &store, api, address)?;
        let follower = Follower::new(worker.clone(), context.workspace.clone(), user).await;
        let endpoint = Endpoint::default();
        let mut channels = None;
        if let Some(project) = project {
            let settings = applied_channels::Settings {
                cursors: Cursors::Shared {
                    store: store.clone(),
                    holder: lasting_id(project.state.as_deref()).map(|it| it.to_string()),
                    earlier: project.earlier_positions,
                },
                // A directory would keep a file for every stranger.
                rates: is_shared.then(|| store.clone()),
                file: project.file,
                is_optional: project.is_optional,
                state: project.state,
                context,
                url,
                tokens: Tokens::SessionKey(key),
            };
            channels = Some(AppliedChannels::new(settings, endpoint.clone(), worker, screen).await);
        } else {
            endpoint.expect([].into());
        }
        let (sender, requests) = mpsc::channel(1);
        Ok(Self {
            oauth: Arc::new(oauth),
            store,
            handle: Handle(sender),
            links,
            connections,
            followed_tools: BTreeMap::new(),
            endpoint,
            channels,
            follower,
            status: is_shared.then_some(status),
            api_failure: watch::Sender::new(None),
            requests,
        })
    }

    /// `stop` ends the responses that stream.
    pub fn routes(&self, stop: CancellationToken) -> Router {
        let oauth = Arc::clone(&self.oauth);
        let authorization =
            Authorization::new(oauth.api.clone(), oauth.address.clone(), oauth.clone());
        McpEndpoint::new(authorization)
            .routes(stop.clone())
            .merge(oauth.routes(stop))
            .merge(self.links.clone().routes())
            .merge(connections::routes(self.connections.clone()))
            .merge(channel_route::to(&self.endpoint))
    }

    /// Follows `apply` until `stop`, and then waits for the replies that are being posted.
    pub async fn run(mut self, stop: CancellationToken) {
        stop.run_until_cancelled(Box::pin(self.follow())).await;
        if let Some(channels) = &mut self.channels {
            channels.stop().await;
        }
        self.follower.leave().await;
    }

    async fn follow(&mut self) {
        let mut waiting: Vec<CatchUp> = Vec::new();
        let mut api_failure = self.api_failure.subscribe();
        loop {
            self.check_key();
            let follower = &self.follower;
            if let Some(channels) = &mut self.channels {
                channels.reconcile(follower).await;
            }
            self.follow_tools().await;
            let follower = &self.follower;
            let is_cut_off = follower.is_denied || follower.lost_at.is_some();
            let is_done = |it: &mut CatchUp| is_cut_off || follower.sequence() >= Some(it.sequence);
            for request in waiting.extract_if(.., is_done) {
                let _ = request.done.send(());
            }
            let status = self.status();
            tokio::select! {
                response = self.follower.check_in(status) => self.follower.receive(response).await,
                () = files_changed(self.channels.as_ref()) => {}
                _ = api_failure.changed() => {}
                Some(request) = self.requests.recv() => waiting.push(request),
            }
        }
    }

    async fn follow_tools(&mut self) {
        if let Some(connections) = &self.connections
            && let Some(applied) = &self.follower.applied
            && self.follower.lost_at.is_none()
            && applied.tools != self.followed_tools
        {
            match connections.follow(applied).await {
                Ok(()) => self.followed_tools.clone_from(&applied.tools),
                Err(error) => {
                    tracing::warn!(%error, "cannot delete the connections that the project replaces");
                }
            }
        }
    }

    fn check_key(&self) {
        let was_right = self.oauth.check_key().is_ok();
        let applied = self.follower.applied.as_ref();
        self.oauth
            .set_wrong_key(applied.is_some_and(|it| it.lacks_session_key));
        if was_right && let Err(reason) = self.oauth.check_key() {
            tracing::error!("{reason}");
        }
    }

    fn status(&self) -> Option<ReplicaStatus> {
        let known = self.channels.as_ref().zip(self.follower.applied.as_ref());
        Some(ReplicaStatus {
            channels: known.and_then(|(channels, applied)| channels.statuses(&applied.channels)),
            channel_secrets: self
                .channels
                .as_ref()
                .and_then(AppliedChannels::secret_fingerprints),
            channel_problems: self.channels.as_ref().and_then(AppliedChannels::problems),
            credential_keys: self
                .connections
                .as_ref()
                .map_or(Some(Vec::new()), |it| it.key_fingerprints()),
            api_failure: self.api_failure.borrow().clone(),
            ..edge::replica::with_invalid_files(self.status.clone()?)
        })
    }
}

async fn files_changed(channels: Option<&AppliedChannels>) {
    match channels {
        Some(channels) => channels.changed().await,
        None => pending().await,
    }
}

async fn rotate(store: Connections) {
    match store.rotate().await {
        Ok(None) => {}
        Ok(Some(connections)) => tracing::info!(
            connections,
            "the console's connections now need only the first credentials key"
        ),
        Err(error) => tracing::warn!(%error, "cannot check the keys of the console's connections"),
    }
}
