//! Searches the streams that an erasure does not change: the inboxes and the access log.

use std::collections::BTreeSet;

use contracts::ids::WorkspaceId;
use erasure::{outcome::Item, selection::Selection};
use journal::{
    jetstream::{SnapshotClient, SnapshotError, Stage},
    layout::ACCESS,
    stored::Raw,
};

/// These payloads can have any format, so a partial match counts.
pub(super) async fn find(
    snapshots: &SnapshotClient,
    selection: &Selection,
) -> Result<Vec<Item>, SnapshotError> {
    let mut kept = Vec::new();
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
    Ok(kept)
}

/// Reads a subject that starts with `cp.<kind>.<workspace>`.
fn workspace_of(raw: &Raw) -> Option<WorkspaceId> {
    raw.subject.split('.').nth(2)?.parse().ok()
}
