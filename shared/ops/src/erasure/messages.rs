//! Searches the streams outside the log: rejected and queued inbox messages, and the access log.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{ids::WorkspaceId, time::Timestamp};
use domain::erasure::Obstacle;
use journal::{
    inbox::InboxRejection,
    jetstream::{SnapshotClient, SnapshotError, Stage},
    layout::{ACCESS, REJECTED},
    stored::Raw,
};

use super::{outcome::Item, scan::Scan, selection::Selection};

/// The sequences of messages in one stream, by workspace.
pub(super) type Sequences = BTreeMap<WorkspaceId, BTreeSet<u64>>;

/// Returns the rejected messages to delete, and adds the selected messages that must stay to `kept`.
///
/// These payloads can have any format, so a partial match counts.
pub(super) async fn select(
    snapshots: &SnapshotClient,
    selection: &Selection,
    scan: &Scan,
    kept: &mut Vec<Item>,
) -> Result<Sequences, SnapshotError> {
    let item = |workspace: &WorkspaceId, stream: &str, reason: &str| Item {
        workspace: workspace.clone(),
        kind: "stream",
        id: stream.to_owned(),
        reason: reason.to_owned(),
        found: None,
    };
    for stream in snapshots.streams().await? {
        let reason = match stream.as_str() {
            _ if selection.search.values.is_empty() => break,
            ACCESS => "the access log has a value until its records expire",
            _ if Stage::of(&stream) == Stage::Inboxes => {
                "a queued intent has a value: run intake with its NATS API until it is idle"
            }
            _ => continue,
        };
        let search = selection.search.clone();
        let found = snapshots
            .find(&stream, move |it| {
                search.in_message(it).and(workspace_of(it))
            })
            .await?;
        let workspaces: BTreeSet<_> = found.values().filter(|it| selection.includes(it)).collect();
        kept.extend(workspaces.into_iter().map(|it| item(it, &stream, reason)));
    }
    let mut rejected = find_rejected(snapshots, selection, scan).await?;
    rejected.retain(|workspace, _| {
        let hold = scan
            .retention
            .get(workspace)
            .and_then(|it| it.hold_on(None));
        let reported = hold.filter(|_| selection.age.is_none());
        kept.extend(reported.map(|it| {
            item(
                workspace,
                REJECTED,
                &Obstacle::LegalHold(it.clone()).to_string(),
            )
        }));
        hold.is_none()
    });
    Ok(rejected)
}

async fn find_rejected(
    snapshots: &SnapshotClient,
    selection: &Selection,
    scan: &Scan,
) -> Result<Sequences, SnapshotError> {
    let search = selection.search.clone();
    let describe = move |raw: &Raw| -> Option<(WorkspaceId, Timestamp, bool)> {
        let rejection: InboxRejection = serde_json::from_slice(&raw.payload).ok()?;
        let in_payload = search.in_text(&String::from_utf8_lossy(&rejection.decoded_payload()));
        Some((
            workspace_of(raw)?,
            rejection.refused_at,
            in_payload.or_else(|| search.in_message(raw)).is_some(),
        ))
    };
    let mut selected = Sequences::new();
    for (sequence, (workspace, at, matches)) in snapshots.find(REJECTED, describe).await? {
        let cutoff = selection
            .cutoff(&workspace, scan)
            .max(selection.repeated.rejected_before.get(&workspace).copied());
        if selection.includes(&workspace) && (matches || Some(at) < cutoff) {
            selected.entry(workspace).or_default().insert(sequence);
        }
    }
    Ok(selected)
}

/// Reads a subject that starts with `cp.<kind>.<workspace>`.
fn workspace_of(raw: &Raw) -> Option<WorkspaceId> {
    raw.subject.split('.').nth(2)?.parse().ok()
}
