//! The required settings of each stream.

use std::{collections::BTreeSet, time::Duration};

use contracts::{
    caller::{OUTCOME_ROOT, outcome_stream},
    ids::WorkspaceId,
    position::StreamId,
    shared_state,
    subject::{AggregateKind, REPUBLISHED_ROOT, ROOT},
};
use serde_json::{Map, Value, json};

use crate::{
    access::{ACCESS_ROOT, RECORDS_PER_SOURCE_MAX, RETENTION_DAYS},
    archive::{PARTS_ROOT, SEALS_ROOT},
    generation::Binding,
    inbox::inbox_filter,
    jetstream::{
        call::{CallError, nanoseconds},
        connect::{ConnectError, SettingMismatch},
    },
    layout::{ACCESS, ARCHIVE, LEGACY_BUDGETS, OBJECTS, REJECTED, StreamCount, TIMERS, inbox},
    legacy_budgets::LEGACY_BUDGETS_ROOT,
    outbox::OUTCOMES_PER_KIND_MAX,
};

/// The metadata key for the stream count. It enables a clear error if a service starts with a different count.
const STREAM_COUNT: &str = "control-plane.streams";

const SUBJECTS: &str = "subjects";
const MAX_PER_SUBJECT: &str = "max_msgs_per_subject";
const DISCARD_NEW_PER_SUBJECT: &str = "discard_new_per_subject";

/// The metadata key that marks log streams whose events are republished. Only [`super::install`] writes it,
/// together with the setting. If the two disagree, the setting was changed externally.
const REPUBLISHED: &str = "control-plane.republish";

/// The metadata key of the archive's stream that names the log's storage.
const STORAGE: &str = "control-plane.storage";

pub(super) struct StreamDefinition {
    pub name: String,
    pub settings: Map<String, Value>,
    /// Values that an older log may have for some settings. Services accept these values, and [`super::install`]
    /// updates them.
    legacy_settings: Map<String, Value>,
    /// The subjects of a log created before budgets, principals and tasks were stored in it. Readers accept them, and
    /// [`super::install`] adds the missing ones.
    legacy_subjects: Option<Value>,
    /// Whether the stream contains events.
    pub has_events: bool,
}

pub(super) fn all_streams(count: StreamCount) -> Vec<StreamDefinition> {
    // Put the catalog first, so that a wrong stream count is reported before a missing stream. Every log has a
    // catalog, and its metadata specifies the number of other streams.
    let mut ids = count.streams();
    ids.rotate_right(1);
    ids.into_iter()
        .map(|id| log_stream(count, id))
        .chain([
            archive_stream(count),
            timer_stream(count),
            object_stream(count),
            rejected_stream(count),
            legacy_budget_stream(count),
        ])
        .collect()
}

/// Returns the streams without which the services still start.
pub(super) fn optional_streams(count: StreamCount) -> [StreamDefinition; 2] {
    [access_stream(count), shared_stream(count)]
}

impl StreamDefinition {
    /// Creates a stream definition with the common settings, including those that must be disabled.
    fn named(name: String, count: StreamCount, subjects: &[String]) -> Self {
        let settings = json!({
            "name": name,
            SUBJECTS: subjects,
            "storage": "file",
            "retention": "limits",
            "discard": "new",
            DISCARD_NEW_PER_SUBJECT: false,
            MAX_PER_SUBJECT: 1,
            "max_msgs": -1,
            "max_bytes": -1,
            "max_age": 0,
            "max_msg_size": -1,
            "max_consumers": -1,
            "no_ack": false,
            "sealed": false,
            "allow_direct": true,
            "allow_atomic": false,
            "allow_rollup_hdrs": false,
            "allow_msg_ttl": false,
            "allow_msg_counter": false,
            "allow_msg_schedules": false,
            "deny_delete": false,
            // Leave purging allowed, because archiving needs it and `deny_purge` cannot be turned off once it is
            // set.
            "deny_purge": false,
            "compression": "none",
            "metadata": { STREAM_COUNT: count.get().to_string() },
            "mirror": null,
            "sources": null,
            "subject_transform": null,
            "republish": null,
            "persist_mode": null,
        });
        let Value::Object(settings) = settings else {
            unreachable!("the value above is a JSON object")
        };
        Self {
            name,
            settings,
            legacy_settings: Map::new(),
            legacy_subjects: None,
            has_events: false,
        }
    }

    pub fn set(&mut self, setting: &str, value: Value) {
        self.settings.insert(setting.to_owned(), value);
    }

    /// Declares the legacy value that an older log may have for a setting.
    fn set_legacy(&mut self, setting: &str, value: Value) {
        self.legacy_settings.insert(setting.to_owned(), value);
    }

    pub fn set_metadata(&mut self, name: &str, value: Value) {
        if let Some(Value::Object(metadata)) = self.settings.get_mut("metadata") {
            metadata.insert(name.to_owned(), value);
        }
    }

    /// Returns a stream's existing settings with legacy values replaced by the current ones.
    pub fn upgraded_settings(&self, found: &Map<String, Value>) -> Map<String, Value> {
        let mut settings = found.clone();
        let subjects = self.has_legacy_subjects(found).then(|| SUBJECTS.to_owned());
        for name in self.legacy_settings.keys().chain(&subjects) {
            if let Some(wanted) = self.settings.get(name)
                && !is_same_setting(wanted, found.get(name))
            {
                settings.insert(name.clone(), wanted.clone());
            }
        }
        settings
    }

    pub fn has_legacy_subjects(&self, found: &Map<String, Value>) -> bool {
        let legacy = self.legacy_subjects.as_ref();
        legacy.is_some_and(|legacy| is_same_setting(legacy, found.get(SUBJECTS)))
    }

    pub fn differences(
        &self,
        found: &Map<String, Value>,
        count: StreamCount,
    ) -> Result<Vec<SettingMismatch>, ConnectError> {
        let stored_count = found
            .get("metadata")
            .and_then(|metadata| metadata.get(STREAM_COUNT));
        if let Some(stored_count) = stored_count.and_then(Value::as_str)
            && stored_count != count.get().to_string()
        {
            return Err(ConnectError::StreamCount {
                log: stored_count.to_owned(),
                given: count.get(),
            });
        }
        let settings = self.settings.iter();
        let has_legacy_subjects = self.has_legacy_subjects(found);
        let settings = settings
            .filter(|(name, _)| *name != "metadata" && !(has_legacy_subjects && *name == SUBJECTS));
        // Accept the legacy values only as a complete set, because mixing old and new values may lose events.
        let has_legacy_value =
            |(name, legacy): (&String, &Value)| is_same_setting(legacy, found.get(name));
        let is_legacy =
            !self.legacy_settings.is_empty() && self.legacy_settings.iter().all(has_legacy_value);
        // Republishing is chosen at install time and recorded in the metadata.
        let republish = republish_setting(self.has_events && is_republished(found));
        let is_bound = found
            .get("metadata")
            .is_some_and(|it| it.get(STORAGE).is_some());
        Ok(settings
            .filter_map(|(name, wanted)| {
                let wanted = if name == "republish" {
                    &republish
                } else if is_bound && name == DISCARD_NEW_PER_SUBJECT {
                    &Value::Bool(false)
                } else {
                    wanted
                };
                let found = found.get(name);
                let is_accepted = is_same_setting(wanted, found)
                    || is_legacy && self.legacy_settings.contains_key(name);
                (!is_accepted).then(|| SettingMismatch {
                    stream: self.name.clone(),
                    setting: name.clone(),
                    expected: wanted.to_string(),
                    found: found.map_or_else(|| "(not set)".to_owned(), Value::to_string),
                })
            })
            .collect())
    }
}

/// Returns `true` if the stream's metadata records that republishing is enabled.
pub(super) fn is_republished(found: &Map<String, Value>) -> bool {
    let metadata = found.get("metadata");
    metadata.and_then(|metadata| metadata.get(REPUBLISHED)) == Some(&json!("on"))
}

fn republish_setting(on: bool) -> Value {
    if on {
        json!({ "src": format!("{ROOT}.>"), "dest": format!("{REPUBLISHED_ROOT}.>") })
    } else {
        Value::Null
    }
}

/// Enables or disables republishing in both the settings and the metadata.
pub(super) fn with_republish(mut settings: Map<String, Value>, on: bool) -> Map<String, Value> {
    settings.insert("republish".to_owned(), republish_setting(on));
    if let Some(Value::Object(metadata)) = settings.get_mut("metadata") {
        if on {
            metadata.insert(REPUBLISHED.to_owned(), json!("on"));
        } else {
            metadata.remove(REPUBLISHED);
        }
    }
    settings
}

/// Returns the storage that the metadata of the archive's stream names.
pub(in crate::jetstream) fn binding_of(
    metadata: Option<&Value>,
) -> Result<Option<Binding>, CallError> {
    let text = metadata.and_then(|it| it.get(STORAGE)?.as_str());
    let binding = text.map(serde_json::from_str).transpose();
    binding.map_err(|error| CallError::UnexpectedResponse(format!("`{STORAGE}`: {error}")))
}

/// Names a storage in the settings of the archive's stream, or none.
///
/// With a storage, the stream's messages can be replaced, as the index requires. Releases that cannot read a storage
/// reject that setting, and so do not start.
pub(in crate::jetstream) fn set_binding(
    settings: &mut Map<String, Value>,
    binding: Option<&Binding>,
) {
    settings.insert(DISCARD_NEW_PER_SUBJECT.to_owned(), json!(binding.is_none()));
    if let Some(Value::Object(metadata)) = settings.get_mut("metadata") {
        match binding {
            Some(binding) => metadata.insert(STORAGE.to_owned(), json!(binding).to_string().into()),
            None => metadata.remove(STORAGE),
        };
    }
}

/// Compares two setting values. The broker omits settings that are disabled.
fn is_same_setting(wanted: &Value, found: Option<&Value>) -> bool {
    let off = Value::Null;
    let found = found.unwrap_or(&off);
    match (wanted, found) {
        (Value::Bool(false) | Value::Null, Value::Null) => true,
        (Value::Null, Value::String(text)) => text.is_empty(),
        (Value::Object(wanted), Value::Object(found)) => {
            let names: BTreeSet<&String> = wanted.keys().chain(found.keys()).collect();
            names
                .iter()
                .all(|name| is_same_setting(wanted.get(*name).unwrap_or(&off), found.get(*name)))
        }
        (Value::Array(wanted), Value::Array(found)) => {
            wanted.len() == found.len() && wanted.iter().all(|item| found.contains(item))
        }
        (wanted, found) => wanted == found,
    }
}

fn log_stream(count: StreamCount, id: StreamId) -> StreamDefinition {
    let mut stream = StreamDefinition::named(id.name(), count, &count.subjects(id));
    stream.has_events = true;
    let added = [
        AggregateKind::Budget,
        AggregateKind::Principal,
        AggregateKind::Task,
    ]
    .map(|kind| Some(kind.as_str()));
    let mut legacy = count.subjects(id);
    legacy.retain(|it| !added.contains(&it.split('.').nth(2)));
    stream.legacy_subjects = Some(json!(legacy));
    match id {
        StreamId::Catalogue => stream.set(DISCARD_NEW_PER_SUBJECT, json!(true)),
        // Log streams have no per-subject message limit, because a limit of one would slow down every purge. For
        // each filtered consumer, the broker would scan all stored subjects to count pending messages, which takes
        // eight times as long and blocks appends. Optimistic concurrency checks do not need the limit. They miss
        // duplicate versions if the broker cannot read its data, but the limit would catch only some of those.
        StreamId::Log(_) => {
            stream.set(MAX_PER_SUBJECT, json!(-1));
            stream.set_legacy(MAX_PER_SUBJECT, json!(1));
            stream.set_legacy(DISCARD_NEW_PER_SUBJECT, json!(true));
        }
    }
    stream.set("allow_atomic", json!(true));
    stream.set("deny_delete", json!(true));
    stream
}

/// Defines the archive stream. Without a storage, each subject is written once, and messages are never deleted.
fn archive_stream(count: StreamCount) -> StreamDefinition {
    let subjects = [PARTS_ROOT, SEALS_ROOT].map(|root| format!("{root}.>"));
    let mut stream = StreamDefinition::named(ARCHIVE.to_owned(), count, &subjects);
    // Older logs compressed this stream, but new ones do not. After `kill -9` the broker rereads the whole stream,
    // which takes nine times as long with compression: a minute for ten million events.
    stream.set_legacy("compression", json!("s2"));
    stream.set(DISCARD_NEW_PER_SUBJECT, json!(true));
    stream.set("deny_delete", json!(true));
    stream
}

/// Defines the timer stream. Behavior measured on 2.15.1: in a work queue, a fired timer is deleted once it is
/// acknowledged, and a schedule persists without a consumer. A new schedule on a subject replaces the old one. An
/// overdue schedule fires within 300 ms, including after a restart.
fn timer_stream(count: StreamCount) -> StreamDefinition {
    let mut stream = StreamDefinition::named(TIMERS.to_owned(), count, &["cp.timer.>".to_owned()]);
    stream.set("retention", json!("workqueue"));
    stream.set("discard", json!("old"));
    stream.set("allow_msg_schedules", json!(true));
    stream.set("allow_rollup_hdrs", json!(true));
    stream
}

fn object_stream(count: StreamCount) -> StreamDefinition {
    let mut stream =
        StreamDefinition::named(OBJECTS.to_owned(), count, &["cp.object.>".to_owned()]);
    stream.set(DISCARD_NEW_PER_SUBJECT, json!(true));
    stream.set("deny_delete", json!(true));
    stream
}

/// The maximum number of messages per principal in a workspace's inbox, and the maximum message size in bytes. One
/// principal can therefore use at most a quarter of the inbox, and far less than the limit of unacknowledged
/// messages, so it cannot block the others by flooding the inbox.
const INBOX_PER_PRINCIPAL_MAX: u32 = 1_000;
const INBOX_MESSAGE_BYTES_MAX: u32 = 128 * 1024;

/// The maximum number of messages in an inbox across all principals. They total at most 512 MiB, so one workspace
/// cannot fill even the smallest store. The limit is a count because the broker reserves disk space for a byte
/// limit even if it is unused. At 256 MiB per inbox, a 1 GB store fits only three inboxes.
const INBOX_MESSAGES_MAX: u32 = 4_096;

/// The byte limit of legacy inboxes.
const LEGACY_INBOX_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// The limits for rejected messages. The oldest are deleted first. The stream needs a byte limit because message
/// sizes vary a thousandfold. The broker reserves this space once for all workspaces.
const REJECTED_MESSAGES_MAX: u32 = 100_000;
const REJECTED_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// Defines the inbox stream of a workspace.
///
/// INVARIANT: every publisher to this stream has its own account. The broker sends its acknowledgment to any reply
/// subject that the publisher specifies, with privileges that the publisher lacks. Within the services' account,
/// that subject could be under `controlPlane.`, and the acknowledgment would be stored as an event.
pub(super) fn inbox_stream(count: StreamCount, workspace: &WorkspaceId) -> StreamDefinition {
    let mut stream = StreamDefinition::named(inbox(workspace), count, &[inbox_filter(workspace)]);
    stream.set("retention", json!("workqueue"));
    stream.set(DISCARD_NEW_PER_SUBJECT, json!(true));
    stream.set(MAX_PER_SUBJECT, json!(INBOX_PER_PRINCIPAL_MAX));
    stream.set("max_msgs", json!(INBOX_MESSAGES_MAX));
    stream.set_legacy("max_msgs", json!(-1));
    stream.set_legacy("max_bytes", json!(LEGACY_INBOX_BYTES_MAX));
    stream.set("max_msg_size", json!(INBOX_MESSAGE_BYTES_MAX));
    stream.set("allow_direct", json!(false));
    // Minimize broker deduplication by using the shortest window allowed (100 ms). It would drop a message whose
    // ID was already used by another principal. Duplicates are detected by the event's own `source` and `id`
    // instead.
    stream.set("duplicate_window", json!(100_000_000));
    stream
}

/// Defines the outbox of a workspace. Like an inbox, it reveals its sequences to its clients.
pub(super) fn outbox_stream(count: StreamCount, workspace: &WorkspaceId) -> StreamDefinition {
    let subjects = [format!("{OUTCOME_ROOT}.{workspace}.>")];
    let mut stream = StreamDefinition::named(outcome_stream(workspace), count, &subjects);
    stream.set("retention", json!("workqueue"));
    stream.set(DISCARD_NEW_PER_SUBJECT, json!(true));
    stream.set(MAX_PER_SUBJECT, json!(OUTCOMES_PER_KIND_MAX));
    // A publisher's progress replaces the previous one.
    stream.set("allow_rollup_hdrs", json!(true));
    stream.set("allow_direct", json!(false));
    stream
}

/// Defines the stream in which earlier releases stored budget totals. Each total is deleted when its window ends.
fn legacy_budget_stream(count: StreamCount) -> StreamDefinition {
    let mut stream = StreamDefinition::named(
        LEGACY_BUDGETS.to_owned(),
        count,
        &[format!("{LEGACY_BUDGETS_ROOT}.>")],
    );
    stream.set("allow_msg_ttl", json!(true));
    stream
}

fn rejected_stream(count: StreamCount) -> StreamDefinition {
    let mut stream =
        StreamDefinition::named(REJECTED.to_owned(), count, &["cp.refused.>".to_owned()]);
    stream.set("discard", json!("old"));
    stream.set("max_msgs", json!(REJECTED_MESSAGES_MAX));
    stream.set("max_bytes", json!(REJECTED_BYTES_MAX));
    stream.set("allow_direct", json!(false));
    stream
}

/// The maximum size of an access record. Real records are less than half this size, and a full batch of them fits
/// in one read.
const ACCESS_RECORD_BYTES_MAX: u32 = 4_000;

/// Defines the access log's stream.
///
/// It has no overall size limit, which would let one workspace displace the records of another. Services trim each
/// workspace and subject instead, and record how much they deleted. The per-subject limit here is a backstop.
fn access_stream(count: StreamCount) -> StreamDefinition {
    let subjects = [format!("{ACCESS_ROOT}.>")];
    let mut stream = StreamDefinition::named(ACCESS.to_owned(), count, &subjects);
    stream.set("discard", json!("old"));
    stream.set(MAX_PER_SUBJECT, json!(2 * RECORDS_PER_SOURCE_MAX));
    let retention = Duration::from_hours(24 * RETENTION_DAYS);
    stream.set("max_age", nanoseconds(retention));
    stream.set("max_msg_size", json!(ACCESS_RECORD_BYTES_MAX));
    stream.set("deny_delete", json!(true));
    stream
}

/// A limit on bytes would make the broker reserve that space.
const SHARED_ENTRIES_MAX: u32 = 1_000_000;

/// Defines the stream of the state that replicas share. Each subject keeps its latest value.
fn shared_stream(count: StreamCount) -> StreamDefinition {
    let subjects = [format!("{}.>", shared_state::ENTRY_ROOT)];
    let mut stream = StreamDefinition::named(shared_state::STREAM.to_owned(), count, &subjects);
    stream.set("max_msgs", json!(SHARED_ENTRIES_MAX));
    stream.set("max_msg_size", json!(shared_state::ENTRY_BYTES_MAX));
    stream.set("allow_msg_ttl", json!(true));
    stream.set("allow_direct", json!(false));
    stream
}
