//! The remote MCP servers and HTTP APIs that an administrator connects in the console. The endpoint authorizes and
//! validates each request, and passes it to `up`, which has the signing key.
//!
//! Nothing in a request can specify a command, a variable or a file on this machine.
//!
//! * `routes`: the HTTP endpoints; [`caller`]: calls the API with the request's own credentials
//! * [`discovery`]: validates a request, and lists the server's tools

pub mod caller;
pub mod discovery;
mod routes;

use std::{
    path::PathBuf,
    sync::{Arc, OnceLock},
};

use contracts::{
    ids::{SkillKey, WorkspaceId},
    position::Positions,
    problem::{Code, Problem},
};
use serde::Serialize;
use tokio::sync::{mpsc, oneshot};

use self::{
    caller::{Caller, Rejection},
    discovery::Discovered,
};
use crate::upstreams::Upstreams;

/// The number of requests that may wait. They are handled one at a time.
const QUEUE_LENGTH: usize = 16;

/// It reports that there is no such endpoint until a host has [attached](Self::attach).
#[derive(Clone)]
pub struct Endpoint {
    upstreams: Upstreams,
    workspace: WorkspaceId,
    /// The directory of the credentials.
    secrets: PathBuf,
    allows_private: bool,
    requests: Arc<OnceLock<mpsc::Sender<Request>>>,
}

type Reply = oneshot::Sender<Result<Option<Positions>, Rejection>>;

/// What `up` must do.
pub enum Request {
    List(oneshot::Sender<Vec<Summary>>),
    Add(Box<Discovered>, Caller, Reply),
    Remove(SkillKey, Caller, Reply),
    /// The project file has taken over these names.
    Release(Vec<SkillKey>, oneshot::Sender<()>),
}

/// A connection, without its credential and without the path of its address, which may contain one.
#[derive(Serialize)]
pub struct Summary {
    pub name: SkillKey,
    pub origin: String,
    pub skills: Vec<SkillKey>,
}

impl Endpoint {
    pub fn new(
        upstreams: &Upstreams,
        workspace: &WorkspaceId,
        secrets: PathBuf,
        allows_private: bool,
    ) -> Self {
        Self {
            upstreams: upstreams.clone(),
            workspace: workspace.clone(),
            secrets,
            allows_private,
            requests: Arc::default(),
        }
    }

    /// Returns the requests, which the caller must handle from now on.
    pub fn attach(&self) -> mpsc::Receiver<Request> {
        let (sender, requests) = mpsc::channel(QUEUE_LENGTH);
        let is_first = self.requests.set(sender).is_ok();
        assert!(is_first, "a control plane has one set of connections");
        requests
    }

    /// Stops and forgets the connections with these names.
    pub async fn release(&self, names: Vec<SkillKey>) {
        // If nothing handles requests, no connection is served.
        let _ = self.request(|reply| Request::Release(names, reply)).await;
    }

    async fn request<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<T>) -> Request,
    ) -> Result<T, Problem> {
        let stopping = || Problem::of(Code::ServiceUnavailable);
        let requests = self.requests.get();
        let requests = requests.ok_or_else(|| Problem::of(Code::NotFound))?;
        let (reply, response) = oneshot::channel();
        let sent = requests.send(request(reply)).await;
        sent.map_err(|_| stopping())?;
        response.await.map_err(|_| stopping())
    }
}
