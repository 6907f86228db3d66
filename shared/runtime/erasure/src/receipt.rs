//! The receipt of an erasure request: a signed note, like a tombstone.
//!
//! It is derived from the log on demand. It omits the request's reason, so that it can be passed on.

use std::collections::BTreeSet;

use contracts::{
    canonical::Digest,
    erasure::{Fingerprint, Remainder, Target},
    event::Event,
    ids::{ErasureName, PrincipalId, WorkspaceId},
    operations::erasure::ErasureRequest,
    record::RecordedEvent,
    time::Timestamp,
};
use domain::evidence::checkpoint::{CheckpointSigner, Verifier};
use serde::{Deserialize, Serialize};

/// The second line of a receipt, which distinguishes it from other notes of the same signer.
const KIND: &str = "control plane erasure receipt v1";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Receipt {
    pub workspace: WorkspaceId,
    pub name: ErasureName,
    pub requested_by: PrincipalId,
    pub requested_at: Timestamp,
    /// When the last target became unreadable.
    pub erased_at: Timestamp,
    /// When the last bytes were deleted.
    pub completed_at: Timestamp,
    pub targets: BTreeSet<Target>,
    /// The requested targets that are pending, or were withdrawn.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub not_erased: BTreeSet<Target>,
    /// The number of requesters and approvers that the targets' tombstones omit. They keep all other names.
    #[serde(default)]
    pub omitted_names: u64,
    /// Where the requester's last search found the values, apart from the targets. Absent if there was no search.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remains: Option<Vec<Remainder>>,
    /// The hashes of the `policy.erasure.recorded` events that fulfilled the request.
    pub records: Vec<Digest>,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReceiptError {
    #[error("the note is not an erasure receipt: use the one that `erasure show` saves")]
    Malformed,
    #[error("the receipt was changed, or no trusted key signed it: check `--key`")]
    Untrusted,
}

impl Receipt {
    /// Returns why the request has no receipt yet. A legal hold can keep one target for years, so that is no reason.
    pub fn obstacle(request: &ErasureRequest) -> Option<&'static str> {
        if request.erased == 0 {
            return Some("nothing has been erased");
        }
        request
            .delete_by
            .map(|_| "the deletion of the bytes is not completed")
    }

    /// Returns `None` if there is an [`Self::obstacle`]. `history` has the events of the workspace's erasures.
    pub fn of<'a>(
        request: &ErasureRequest,
        history: impl IntoIterator<Item = &'a RecordedEvent>,
    ) -> Option<Self> {
        if Self::obstacle(request).is_some() {
            return None;
        }
        let mut pending = BTreeSet::<Target>::new();
        let mut targets = BTreeSet::new();
        let mut records = Vec::new();
        let mut last = None;
        let mut not_erased = BTreeSet::<Target>::new();
        let mut deleting = BTreeSet::new();
        let mut completed_at = None;
        let mut names = BTreeSet::<Fingerprint>::new();
        let mut remains = None;
        for recorded in history {
            if let Event::ErasureRequested(event) = &recorded.event
                && event.name == request.name
            {
                pending.extend(&event.targets);
                not_erased.extend(&event.targets);
                names.extend(&event.names);
                remains = event.remains.as_ref().or(remains);
            } else if let Event::ErasureCancelled(event) = &recorded.event
                && event.name == request.name
            {
                pending.clear();
            } else if let Event::ErasureRecorded(event) = &recorded.event
                && !pending.is_disjoint(&event.fulfilled)
            {
                targets.extend(pending.extract_if(.., |it| event.fulfilled.contains(it)));
                records.push(recorded.hash);
                last = Some((recorded.subject.aggregate.workspace(), event.erased_at));
                match event.delete_by {
                    Some(_) => deleting.extend([recorded.version()]),
                    None => completed_at = Some(event.erased_at),
                }
            } else if let Event::ErasureCompleted(event) = &recorded.event
                && !deleting.is_disjoint(&event.records)
            {
                deleting.retain(|it| !event.records.contains(it));
                completed_at = Some(event.completed_at);
            }
        }
        // The history can be newer than the request.
        if !deleting.is_empty() {
            return None;
        }
        not_erased.retain(|it| !targets.contains(it));
        let (workspace, erased_at) = last?;
        Some(Self {
            workspace: workspace.clone(),
            name: request.name.clone(),
            requested_by: request.requested_by.clone(),
            requested_at: request.requested_at,
            erased_at,
            completed_at: completed_at?,
            targets,
            not_erased,
            omitted_names: names.len() as u64,
            remains: remains.cloned(),
            records,
        })
    }

    pub fn sign(&self, signer: &CheckpointSigner) -> String {
        let Ok(json) = serde_json::to_string(self) else {
            unreachable!("a receipt consists of strings")
        };
        signer.sign_note(&format!("{KIND}\n{json}\n"))
    }

    /// Reads a note that one of the `trusted` keys has signed.
    pub fn verify(note: &str, trusted: &[Verifier]) -> Result<Self, ReceiptError> {
        let body = trusted
            .iter()
            .find_map(|it| it.open_note(note).ok())
            .ok_or(ReceiptError::Untrusted)?;
        Self::from_body(&body).ok_or(ReceiptError::Malformed)
    }

    /// Reads a note without verifying its signature.
    pub fn from_note(note: &str) -> Option<Self> {
        Self::from_body(note.split_once('\n')?.1)
    }

    fn from_body(body: &str) -> Option<Self> {
        let mut lines = body.lines();
        lines.next().filter(|it| *it == KIND)?;
        serde_json::from_str(lines.next()?).ok()
    }
}
