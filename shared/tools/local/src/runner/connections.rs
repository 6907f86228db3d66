//! Follows the remote servers that an administrator has connected in the console. They run whichever version of the project is
//! applied.

use std::{collections::BTreeMap, future::pending};

use bridge::{
    connected::{self, Stored},
    file::BridgeFile,
    store::{Store, StoreError},
};
use contracts::{
    facts::facts_digest,
    ids::{SkillKey, WorkspaceId},
    operations::health::{ToolState, ToolStatus},
    runner::{Applied, AppliedTool, CHECK_IN_INTERVAL, RecordedTool},
};
use futures::StreamExt as _;
use project::tools::skills::Server;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tokio_util::task::AbortOnDropHandle;
use worker::Worker;

const OTHER_KEY: &str = "this runner cannot decrypt its connection: give all runners and gateways the same credentials key or, \
    if that key is lost, connect it again in the console";

/// Each connection, or why it cannot be used.
type Loaded = BTreeMap<SkillKey, Result<Connection, String>>;

#[derive(Default)]
pub(super) struct Connections {
    loaded: Loaded,
    following: Option<(watch::Receiver<Loaded>, AbortOnDropHandle<()>)>,
}

#[derive(Clone, PartialEq)]
struct Connection {
    stored: Stored,
    recorded: RecordedTool,
    file: BridgeFile,
}

impl Connections {
    /// Does nothing if it has started. The broker does not restore a subscription that it has denied.
    pub fn start(&mut self, worker: &Worker, workspace: &WorkspaceId) {
        if self.following.is_none()
            && let Some(key) = Store::from_environment().key()
        {
            let store = connected::Connections::read_only(worker, workspace.as_str(), key);
            let (sender, receiver) = watch::channel(Loaded::new());
            let task = AbortOnDropHandle::new(tokio::spawn(follow(store, sender)));
            self.following = Some((receiver, task));
        }
    }

    /// Cancel-safe.
    pub async fn changed(&mut self) {
        if let Some((receiver, _)) = &mut self.following
            && receiver.changed().await.is_ok()
        {
            return self.loaded.clone_from(&receiver.borrow_and_update());
        }
        pending::<()>().await;
    }

    /// A tool of the project replaces a connection with the same name.
    pub fn add_to(&self, applied: &mut Applied) {
        for (name, connection) in &self.loaded {
            if let Ok(Connection { recorded, .. }) = connection {
                let tool = || AppliedTool {
                    recorded: recorded.clone(),
                    installed: [recorded.version.clone()].into(),
                };
                applied.tools.entry(name.clone()).or_insert_with(tool);
            }
        }
    }

    pub fn find(&self, name: &SkillKey, wanted: &RecordedTool) -> Option<Server> {
        let connection = self.loaded.get(name)?.as_ref().ok()?;
        (connection.recorded == *wanted).then(|| Server::Bridge(connection.file.clone()))
    }

    pub fn is_empty(&self) -> bool {
        self.loaded.is_empty()
    }

    pub fn failures(&self) -> impl Iterator<Item = (SkillKey, ToolStatus)> {
        self.loaded.iter().filter_map(|(name, it)| {
            let status = ToolStatus::because(ToolState::Failed, it.as_ref().err()?);
            Some((name.clone(), status))
        })
    }
}

/// While the broker is unavailable, the known connections continue.
async fn follow(store: connected::Connections, loaded: watch::Sender<Loaded>) {
    let mut changes = loop {
        match store.changes().await {
            Ok(changes) => break changes.chain(futures::stream::pending()),
            Err(_) => sleep(CHECK_IN_INTERVAL).await,
        }
    };
    let mut known_revision = None;
    let mut has_warned = false;
    loop {
        let revision = store.revision().await.ok().flatten();
        let known = loaded.borrow().clone();
        // A key file can be corrected at any time.
        if revision.is_none() || revision != known_revision || known.values().any(Result::is_err) {
            match load(&store, &known).await {
                Ok(current) => {
                    known_revision = revision;
                    has_warned = false;
                    if current != known {
                        loaded.send_replace(current);
                    }
                }
                Err(error) if !has_warned => {
                    has_warned = true;
                    tracing::warn!(%error, "cannot read the console's connections");
                }
                Err(_) => {}
            }
        }
        let _ = timeout(CHECK_IN_INTERVAL, changes.next()).await;
    }
}

async fn load(store: &connected::Connections, known: &Loaded) -> Result<Loaded, StoreError> {
    let mut loaded = Loaded::new();
    for name in store.names().await? {
        let before = known.get(&name).and_then(|it| it.as_ref().ok());
        let connection = match load_one(store, &name, before).await {
            Ok(connection) => connection.ok_or_else(|| OTHER_KEY.to_owned()),
            Err(error @ StoreError::Broker(_)) => return Err(error),
            Err(error) => Err(error.to_string()),
        };
        loaded.insert(name, connection);
    }
    Ok(loaded)
}

async fn load_one(
    store: &connected::Connections,
    name: &SkillKey,
    before: Option<&Connection>,
) -> Result<Option<Connection>, StoreError> {
    let Some(stored) = store.get(name).await? else {
        return Ok(None);
    };
    if let Some(unchanged) = before.filter(|it| it.stored == stored) {
        return Ok(Some(unchanged.clone()));
    }
    let file = store.bridge(name, &stored).await?;
    let version = file.skills.first().map(|it| it.version.clone());
    Ok(version.map(|version| Connection {
        recorded: RecordedTool {
            // A new credential also restarts the tool. The digest stays in this process.
            entry: facts_digest(&stored),
            version,
            skills: stored.skills.iter().cloned().collect(),
        },
        stored,
        file,
    }))
}
