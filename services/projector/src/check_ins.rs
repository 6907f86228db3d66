//! Responds to the check-ins of runners and services, and remembers their last reports. Each replica receives all of them.

mod reports;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use auth::seal::Seal;
use compiler::skills::EntryPoint;
use contracts::{
    canonical::Digest,
    event::Service,
    ids::{ChannelName, SkillKey, WorkspaceId},
    operations::health::{BackupReport, BackupState, ReplicaStatus, RunnerStatus},
    position::{Position, Positions, StreamId},
    principal::CHANNEL_PREFIX,
    runner::{
        Applied, AppliedChannel, AppliedTool, CHECK_IN_INTERVAL, CHECK_IN_ROOT, CheckIn, GATEWAY,
        REPLICA_ROOT, RecordedTool,
    },
};
use domain::{catalogue::Catalogue, principal::directory::Entry};
use edge::config::names;
use journal::{
    format_error_chain,
    request::{Incoming, Reply},
};
use serde::de::DeserializeOwned;
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use self::reports::Reports;
use crate::query_context::Api;

const CHECK_IN_BYTES_MAX: usize = 256 * 1024;

/// Beyond this number of waiting check-ins, a further one gets its response at once.
const WAITING_MAX: usize = 1024;

/// A gateway takes the first response. If only this replica has the wrong session key, another one is therefore faster.
const KEY_MISMATCH_DELAY: Duration = Duration::from_secs(1);

pub struct CheckIns {
    own: ReplicaStatus,
    backup: watch::Receiver<BackupReport>,
    runners: Reports<RunnerStatus>,
    replicas: Reports<ReplicaStatus>,
}

/// What a check-in asks for.
struct Question {
    workspace: WorkspaceId,
    known: Option<u64>,
    lacks_session_key: bool,
}

impl CheckIns {
    pub fn new(session_key: Option<&Seal>, backup: watch::Receiver<BackupReport>) -> Self {
        Self {
            backup,
            own: edge::replica::describe(Service::Projector.as_str(), session_key),
            runners: Reports::new(),
            replicas: Reports::new(),
        }
    }

    pub fn is_incomplete(&self) -> bool {
        self.replicas.is_incomplete()
    }

    /// Returns `None` if this process is too new to know that there are none.
    pub fn runners(&self, workspace: &WorkspaceId) -> Option<Vec<RunnerStatus>> {
        let mut runners = self.runners.of(workspace)?;
        runners.sort_by(|one, other| one.host.cmp(&other.host));
        Some(runners)
    }

    /// Returns all replicas, without the projects of other workspaces.
    pub fn replicas(&self, workspace: &WorkspaceId) -> Vec<ReplicaStatus> {
        let mut replicas = Vec::new();
        for (own, mut status) in self.replicas.all() {
            if own != *workspace {
                status.channels = None;
                status.channel_secrets = None;
                status.missing_destinations = None;
                status.credential_keys = None;
            }
            if own != *workspace && own != WorkspaceId::global() {
                status.settings = None;
                status.invalid_files = None;
                status.api_failure = None;
            }
            replicas.push(status);
        }
        replicas.sort_by_key(|it| (it.service.clone(), it.host.clone()));
        replicas
    }

    fn record_runner(&self, workspace: WorkspaceId, check_in: CheckIn<RunnerStatus>) -> Question {
        self.runners
            .record(&workspace, check_in.id, check_in.status);
        Question {
            workspace,
            known: check_in.known,
            lacks_session_key: false,
        }
    }

    fn record_replica(&self, workspace: WorkspaceId, check_in: CheckIn<ReplicaStatus>) -> Question {
        let lacks_session_key = check_in
            .status
            .as_ref()
            .is_some_and(|it| !self.own.has_key_of(it));
        self.replicas
            .record(&workspace, check_in.id, check_in.status);
        Question {
            workspace,
            known: check_in.known,
            lacks_session_key,
        }
    }
}

/// Serves check-ins until the service stops.
pub async fn serve(api: &Arc<Api>) {
    let runners = format!("{CHECK_IN_ROOT}.*");
    let replicas = format!("{REPLICA_ROOT}.*.*");
    tokio::join!(
        serve_subject(api, &runners, CheckIns::record_runner),
        serve_subject(api, &replicas, CheckIns::record_replica),
        edge::replica::report(Arc::clone(&api.host), || own_status(api)),
        report_backup(api),
    );
}

fn own_status(api: &Api) -> ReplicaStatus {
    let mut settings =
        edge::replica::settings(&[names::IDENTITY_PROVIDERS_FILE, names::CONSOLE_URL]);
    let key = api.signer.as_ref().map(|it| it.verifier().to_string());
    settings.insert(
        names::CHECKPOINT_KEY_FILE.to_owned(),
        edge::replica::fingerprint(key),
    );
    ReplicaStatus {
        settings: Some(settings),
        backup: Some(api.check_ins.backup.borrow().clone()),
        principals_file: Some(api.authenticator.principals().check_files()),
        ..api.check_ins.own.clone()
    }
}

/// Reports a change of the backup's state before the next check-in is due.
async fn report_backup(api: &Api) {
    let host = &api.host;
    let mut backup = api.check_ins.backup.clone();
    let mut reported = BackupState::Starting;
    loop {
        let changed = async {
            backup
                .wait_for(|it| it.state != reported)
                .await
                .map(|it| it.state)
        };
        let Some(Ok(state)) = host.shutdown.run_until_cancelled(changed).await else {
            return;
        };
        reported = state;
        let status = edge::replica::with_invalid_files(own_status(api));
        edge::replica::send(host, &WorkspaceId::global(), Some(&status)).await;
    }
}

async fn serve_subject<Status: DeserializeOwned>(
    api: &Arc<Api>,
    subject: &str,
    record: fn(&CheckIns, WorkspaceId, CheckIn<Status>) -> Question,
) {
    let host = &api.host;
    let queue = format!("check-ins-{}", host.incarnation);
    let mut requests = match host.journal.serve(subject, &queue).await {
        Ok(requests) => requests,
        Err(error) => {
            let reason = format_error_chain(&error);
            return tracing::warn!(reason, subject, "cannot subscribe to check-ins");
        }
    };
    let mut waiting = JoinSet::new();
    while let Some(Some(incoming)) = host.shutdown.run_until_cancelled(requests.next()).await {
        while waiting.try_join_next().is_some() {}
        let recorded =
            parse(&incoming).map(|(workspace, it)| record(&api.check_ins, workspace, it));
        let Some(mut question) = recorded else {
            tracing::warn!(subject = incoming.subject, "ignored an invalid check-in");
            continue;
        };
        if !expects_response(&incoming.subject) {
            continue;
        }
        if waiting.len() >= WAITING_MAX {
            question.known = None;
            respond(Arc::clone(api), incoming, question).await;
        } else {
            waiting.spawn(respond(Arc::clone(api), incoming, question));
        }
    }
    requests.drain().await;
    // Their senders then check in with the remaining replicas.
    while waiting.join_next().await.is_some() {}
}

/// The workspace is taken from the subject, which is protected by broker permissions.
fn parse<Status: DeserializeOwned>(incoming: &Incoming) -> Option<(WorkspaceId, CheckIn<Status>)> {
    if incoming.payload.len() > CHECK_IN_BYTES_MAX {
        return None;
    }
    let workspace = incoming.subject.rsplit('.').next()?.parse().ok()?;
    Some((workspace, serde_json::from_slice(&incoming.payload).ok()?))
}

fn expects_response(subject: &str) -> bool {
    let rest = subject.strip_prefix(REPLICA_ROOT);
    rest.is_none_or(|it| it.split('.').nth(1) == Some(GATEWAY))
}

/// A process that gets no response checks in again.
async fn respond(api: Arc<Api>, incoming: Incoming, question: Question) {
    let confirm = || api.host.catalogue.catalogue_since(Instant::now());
    let mut catalogue = confirm().await;
    if let Some(sequence) = question.known
        && catalogue.as_ref().is_ok_and(|it| it.sequence() == sequence)
    {
        let mut next = Positions::start();
        next.advance(Position {
            stream: StreamId::Catalogue,
            sequence: sequence + 1,
        });
        let changed = timeout(CHECK_IN_INTERVAL, api.read_position.reached(&next));
        api.host.shutdown.run_until_cancelled(changed).await;
        catalogue = confirm().await;
    }
    let Ok(catalogue) = catalogue else { return };
    let applied = Applied {
        sequence: catalogue.sequence(),
        tools: applied_tools(&catalogue, &question.workspace),
        channels: applied_channels(&catalogue, &question.workspace),
        lacks_session_key: question.lacks_session_key,
    };
    if question.lacks_session_key {
        sleep(KEY_MISMATCH_DELAY).await;
    }
    let reply = Reply {
        headers: Vec::new(),
        payload: serde_json::json!(applied).to_string().into(),
    };
    if let Err(error) = incoming.respond(reply).await {
        let reason = format_error_chain(&error);
        tracing::warn!(reason, "cannot respond to a check-in");
    }
}

/// Returns one section of the project's record in the active policy.
fn recorded<T: DeserializeOwned + Default>(
    catalogue: &Catalogue,
    workspace: &WorkspaceId,
    section: &str,
) -> T {
    let policy = catalogue.active_policy(workspace);
    let recorded = policy.and_then(|it| it.bundle.project.as_ref()?.get(section));
    recorded
        .and_then(|it| T::deserialize(it).ok())
        .unwrap_or_default()
}

fn applied_channels(
    catalogue: &Catalogue,
    workspace: &WorkspaceId,
) -> BTreeMap<ChannelName, AppliedChannel> {
    let entries: BTreeMap<ChannelName, Digest> = recorded(catalogue, workspace, "channels");
    let mut channels = BTreeMap::new();
    for (name, entry) in entries {
        let id = format!("{CHANNEL_PREFIX}{name}").parse().ok();
        let principal = id.and_then(|it| catalogue.principals().get(workspace, &it));
        let has_principal = principal.is_some_and(Entry::is_active);
        channels.insert(
            name,
            AppliedChannel {
                entry,
                has_principal,
            },
        );
    }
    channels
}

fn applied_tools(
    catalogue: &Catalogue,
    workspace: &WorkspaceId,
) -> BTreeMap<SkillKey, AppliedTool> {
    let entries: BTreeMap<SkillKey, RecordedTool> = recorded(catalogue, workspace, "tools");
    let mut tools = BTreeMap::new();
    for (name, recorded) in entries {
        let versions = recorded
            .skills
            .iter()
            .flat_map(|key| catalogue.versions(workspace, key));
        let enabled: Vec<_> = versions.filter(|it| it.enabled).collect();
        let runs_in_caller = enabled
            .iter()
            .any(|it| it.pin.version == recorded.version && it.entry_point == EntryPoint::Caller);
        let installed: BTreeSet<_> = enabled.iter().map(|it| it.pin.version.clone()).collect();
        if !runs_in_caller {
            tools.insert(
                name,
                AppliedTool {
                    recorded,
                    installed,
                },
            );
        }
    }
    tools
}
