//! The streams and their settings. [`install`] creates them, and every service verifies them at startup.
//!
//! * `streams`: the required settings of each stream

mod streams;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use bytes::Bytes;
use connection::version::is_new_enough;
use contracts::{ids::WorkspaceId, position::StreamId, subject::INBOX_ROOT};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{Map, Value, json};

use self::streams::{
    StreamDefinition, all_streams, inbox_stream, is_republished, optional_streams, outbox_stream,
    with_republish,
};
pub(super) use self::streams::{binding_of, set_binding};
use super::{
    call::{CallError, with_retries},
    connect::{ConnectError, SettingMismatch, open},
    link::Link,
    options::ConnectOptions,
    versions::is_durable_version,
    write_errors::require_readable_store,
};
use crate::{
    archive::WindowSize,
    generation::Binding,
    layout::{ARCHIVE, INBOX, StreamCount},
    permissions::ACCOUNT_QUERY,
};

/// The timeout for streams to become ready. A cluster must first elect their leaders.
const READY_TIMEOUT: Duration = Duration::from_secs(20);

/// The stream setting that allows pipelining the events of one decision, and the oldest broker version that
/// supports it.
const PIPELINES: &str = "allow_batched";
const OLDEST_WITH_PIPELINES: (u32, u32) = (2, 14);

/// The archive metadata key for the number of sequences in each window.
const ARCHIVE_WINDOW: &str = "control-plane.archive-window";

/// The options of `controlplane install`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstallOptions {
    pub streams: StreamCount,
    /// The number of replicas per stream: 1, or 3 on a cluster. If absent, an existing log keeps its value and a
    /// new log gets 1.
    pub replicas: Option<u8>,
    /// Whether to republish stored events as `events.<workspace>.…` for authorized subscribers. If absent, an
    /// existing log keeps its setting and a new log has it disabled.
    pub republish: Option<bool>,
    /// The workspaces that get an inbox and an outbox: those whose principals have a broker identity.
    pub inboxes: BTreeSet<WorkspaceId>,
    /// The number of sequences in an archive window. Applies only to a new log.
    pub archive_window: WindowSize,
}

impl InstallOptions {
    pub fn new(streams: StreamCount) -> Self {
        Self {
            streams,
            replicas: None,
            republish: None,
            inboxes: BTreeSet::new(),
            archive_window: WindowSize::DEFAULT,
        }
    }
}

/// The changes made by [`install`]. All other streams already had the correct settings.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct InstallReport {
    pub created: Vec<String>,
    pub changed: Vec<String>,
    pub removed: Vec<String>,
    /// The number of replicas per stream.
    pub replicas: u64,
}

/// Creates missing streams and verifies existing ones. Only a restore also creates streams.
pub async fn install(
    options: &ConnectOptions,
    install: InstallOptions,
) -> Result<InstallReport, ConnectError> {
    let link = open(options).await?;
    if link.client.server_info().auth_required && is_default_account(&link).await {
        return Err(ConnectError::SingleAccount);
    }
    let version = link.client.server_info().version;
    let pipelines = is_new_enough(&version, OLDEST_WITH_PIPELINES);
    let mut replicas = install.replicas.map(u64::from);
    let mut installed = InstallReport::default();
    let mut differences = Vec::new();
    let mut to_change = Vec::new();
    if remove_shared_inbox(&link).await? {
        installed.removed.push(INBOX.to_owned());
    }
    let inboxes = install.inboxes.iter();
    let inboxes = inboxes.flat_map(|workspace| {
        [inbox_stream, outbox_stream].map(|stream| stream(install.streams, workspace))
    });
    let definitions = all_streams(install.streams).into_iter();
    let definitions = definitions.chain(optional_streams(install.streams));
    for mut definition in definitions.chain(inboxes) {
        if definition.name == ARCHIVE {
            let window = install.archive_window.get().to_string();
            definition.set_metadata(ARCHIVE_WINDOW, json!(window));
        }
        let found = find(&link, &definition.name).await?;
        if found.is_none() && installed.created.is_empty() {
            require_readable_store(&link).await?;
        }
        let current_replicas = found
            .as_ref()
            .and_then(|it| it.get("num_replicas")?.as_u64());
        let replicas = *replicas.get_or_insert(current_replicas.unwrap_or(1));
        definition.set("num_replicas", json!(replicas));
        installed.replicas = replicas;
        let mut settings = match &found {
            Some(found) => {
                differences.extend(definition.differences(found, install.streams)?);
                definition.upgraded_settings(found)
            }
            None => definition.settings,
        };
        if definition.has_events {
            if let Some(on) = install.republish
                && on != is_republished(&settings)
            {
                settings = with_republish(settings, on);
            }
            if pipelines {
                settings.insert(PIPELINES.to_owned(), json!(true));
            }
        }
        match found {
            None => {
                send(&link, "CREATE", &definition.name, settings).await?;
                installed.created.push(definition.name);
            }
            Some(found) if found != settings => to_change.push((definition.name, settings)),
            Some(_) => {}
        }
    }
    // Do not update any stream if some have incorrect settings.
    if differences.is_empty() {
        for (name, settings) in to_change {
            send(&link, "UPDATE", &name, settings).await?;
            installed.changed.push(name);
        }
    }
    link.close().await;
    if differences.is_empty() {
        Ok(installed)
    } else {
        Err(ConnectError::Settings(differences))
    }
}

/// Records the log's storage in the broker.
pub(super) async fn bind(link: &Link, binding: &Binding) -> Result<(), ConnectError> {
    let missing = || ConnectError::Missing {
        stream: ARCHIVE.to_owned(),
    };
    let mut settings = find(link, ARCHIVE).await?.ok_or_else(missing)?;
    set_binding(&mut settings, Some(binding));
    send(link, "UPDATE", ARCHIVE, settings).await
}

/// Creates the optional streams that are missing, with as many replicas as the catalog.
pub(super) async fn ensure_optional_streams(
    link: &Link,
    count: StreamCount,
) -> Result<(), ConnectError> {
    let catalogue = find(link, &StreamId::Catalogue.name()).await?;
    let replicas = catalogue.and_then(|it| it.get("num_replicas")?.as_u64());
    for mut definition in optional_streams(count) {
        if find(link, &definition.name).await?.is_none() {
            definition.set("num_replicas", json!(replicas.unwrap_or(1)));
            send(link, "CREATE", &definition.name, definition.settings).await?;
        }
    }
    Ok(())
}

/// Returns `true` if this connection uses the broker's default account. A user that is not allowed to query its
/// account is assumed to be in it, because such permissions predate separate accounts.
async fn is_default_account(link: &Link) -> bool {
    #[derive(Deserialize)]
    struct AccountReport {
        data: As,
    }
    #[derive(Deserialize)]
    struct As {
        account: String,
    }
    /// The broker's name for the default account.
    const GLOBAL_ACCOUNT: &str = "$G";
    let report = link.call(ACCOUNT_QUERY, None, Bytes::new()).await;
    let report = report
        .ok()
        .and_then(|report| serde_json::from_slice::<AccountReport>(&report.payload).ok());
    report.is_none_or(|report| report.data.account == GLOBAL_ACCOUNT)
}

/// Deletes the legacy inbox that all workspaces shared. Its subjects are removed first, so that no message can
/// arrive between the emptiness check and the deletion. Returns `true` if the inbox existed.
async fn remove_shared_inbox(link: &Link) -> Result<bool, ConnectError> {
    let Some(Info { mut config, .. }) = info(link, INBOX).await? else {
        return Ok(false);
    };
    config.insert("subjects".to_owned(), json!(["cp.inbox-closed"]));
    send(link, "UPDATE", INBOX, config.clone()).await?;
    let waiting = info(link, INBOX).await?;
    let waiting = waiting.map_or(0, |info| info.state.messages);
    if waiting > 0 {
        config.insert("subjects".to_owned(), json!([format!("{INBOX_ROOT}.>")]));
        send(link, "UPDATE", INBOX, config).await?;
        return Err(ConnectError::SharedInbox { waiting });
    }
    send(link, "DELETE", INBOX, Map::new()).await?;
    Ok(true)
}

/// The properties of an existing log.
pub(super) struct LogProperties {
    pub window: WindowSize,
    /// Whether the events of one decision may be sent as a pipeline.
    pub pipelines: bool,
    /// `false` for a log from an earlier release until [`install`] has upgraded it.
    pub stores_budgets: bool,
    /// The version of a server that may lose fsynced data on power loss, if there is one.
    pub non_durable_version: Option<String>,
}

/// The metadata key for the server version of a stream's leader.
const VERSION: &str = "_nats.ver";

pub(super) async fn verify(link: &Link, count: StreamCount) -> Result<LogProperties, ConnectError> {
    let found = verify_streams(link, count, all_streams(count)).await?;
    let pipelines = |id: StreamId| found.get(&id.name())?.get(PIPELINES)?.as_bool();
    let mut log_streams = count.streams().into_iter();
    let pipelines = log_streams.all(|id| pipelines(id) == Some(true));
    let is_older = |it: &StreamDefinition| {
        found
            .get(&it.name)
            .is_some_and(|found| it.has_legacy_subjects(found))
    };
    let stores_budgets = !all_streams(count).iter().any(is_older);
    let archive = found.get(ARCHIVE).and_then(|found| found.get("metadata"));
    let window = archive.and_then(|metadata| metadata.get(ARCHIVE_WINDOW));
    let window = window.and_then(Value::as_str);
    let properties = window.and_then(|text| WindowSize::try_new(text.parse().ok()?));
    let leaders = found.values().filter_map(|found| {
        let version = found.get("metadata")?.get(VERSION)?;
        version.as_str().map(str::to_owned)
    });
    let mut versions = leaders.chain([link.client.server_info().version]);
    let properties = properties.map(|window| LogProperties {
        window,
        pipelines,
        stores_budgets,
        non_durable_version: versions.find(|version| !is_durable_version(version)),
    });
    properties.ok_or_else(|| {
        ConnectError::Settings(vec![SettingMismatch {
            stream: ARCHIVE.to_owned(),
            setting: ARCHIVE_WINDOW.to_owned(),
            expected: format!("a number up to {}", WindowSize::DEFAULT.get()),
            found: window.unwrap_or("(not set)").to_owned(),
        }])
    })
}

pub(super) async fn verify_inbox(
    link: &Link,
    count: StreamCount,
    workspace: &WorkspaceId,
) -> Result<(), ConnectError> {
    let inbox = vec![inbox_stream(count, workspace)];
    verify_streams(link, count, inbox).await.map(|_| ())
}

async fn verify_streams(
    link: &Link,
    count: StreamCount,
    streams: Vec<StreamDefinition>,
) -> Result<BTreeMap<String, Map<String, Value>>, ConnectError> {
    let mut all = BTreeMap::new();
    let mut differences = Vec::new();
    for definition in streams {
        let Some(found) = find(link, &definition.name).await? else {
            require_readable_store(link).await?;
            return Err(ConnectError::Missing {
                stream: definition.name,
            });
        };
        differences.extend(definition.differences(&found, count)?);
        all.insert(definition.name, found);
    }
    if differences.is_empty() {
        Ok(all)
    } else {
        Err(ConnectError::Settings(differences))
    }
}

#[derive(Deserialize)]
struct Info {
    config: Map<String, Value>,
    state: State,
}

#[derive(Deserialize)]
struct State {
    messages: u64,
}

/// Returns the settings of a stream, or `None` if it does not exist.
pub(super) async fn is_catalogue_republished(link: &Link) -> Result<bool, ConnectError> {
    let found = find(link, &StreamId::Catalogue.name()).await?;
    Ok(found.as_ref().is_some_and(is_republished))
}

async fn find(link: &Link, name: &str) -> Result<Option<Map<String, Value>>, ConnectError> {
    Ok(info(link, name).await?.map(|info| info.config))
}

async fn info(link: &Link, name: &str) -> Result<Option<Info>, ConnectError> {
    /// "stream not found"
    const NOT_FOUND: u16 = 10059;
    let operation = format!("STREAM.INFO.{name}");
    match link
        .api_with_retries::<Info>(&operation, &Value::Null, READY_TIMEOUT)
        .await
    {
        Ok(info) => Ok(Some(info)),
        Err(error) if error.api_code() == Some(NOT_FOUND) => Ok(None),
        Err(error) => Err(stream_error(name, error)),
    }
}

async fn send(
    link: &Link,
    verb: &str,
    name: &str,
    mut settings: Map<String, Value>,
) -> Result<(), ConnectError> {
    settings.retain(|_, value| !value.is_null());
    let operation = format!("STREAM.{verb}.{name}");
    let settings = Value::Object(settings);
    let sent = with_retries(READY_TIMEOUT, async || {
        let sent = link.api::<IgnoredAny>(&operation, &settings).await;
        match sent {
            // The broker reports this as an internal error, but retrying does not help.
            Err(error) if error.api_code() == Some(INSUFFICIENT_STORAGE) => Ok(Err(error)),
            Ok(_) => Ok(Ok(())),
            Err(error) => Err(error),
        }
    });
    sent.await
        .flatten()
        .map_err(|error| stream_error(name, error))
}

/// "insufficient storage resources available"
pub(super) const INSUFFICIENT_STORAGE: u16 = 10047;

fn stream_error(stream: &str, source: CallError) -> ConnectError {
    /// "stream is offline": the stream has settings that this broker does not support.
    const OFFLINE: u16 = 10194;
    let stream = stream.to_owned();
    let code = source.api_code();
    let source = source.into();
    match code {
        Some(OFFLINE) => ConnectError::NewerBroker { stream, source },
        Some(INSUFFICIENT_STORAGE) => ConnectError::InsufficientStorage { stream, source },
        Some(_) | None => ConnectError::Stream { stream, source },
    }
}
