//! The tombstone that remains of an erased history. It contains nothing that a requester or a tool wrote.

mod fingerprint;
mod remainder;
mod target;

use std::{
    collections::{BTreeMap, BTreeSet},
    mem::take,
};

use serde::{Deserialize, Serialize};

pub use self::{
    fingerprint::Fingerprint,
    remainder::{Remainder, RemainderKind},
    target::{InlineScheduleId, Target},
};
use crate::{
    canonical::Digest,
    ids::{BlockId, PrincipalId, TaskId},
    join::Join,
    plan::{Status, Verdict},
    task::RepeatedCall,
    time::Timestamp,
};

/// The time within which the bytes of erased content are deleted. Events must be ten minutes old before the broker
/// can purge them; the rest allows for a deletion that is already running, and for retries.
pub const DELETION_MS: u64 = 60 * 60 * 1000;

/// Who or what caused an erasure.
#[derive(
    Debug,
    Clone,
    Copy,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    schemars::JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub enum Basis {
    /// An operator with access to the store, whose name is not verified.
    #[default]
    Operator,
    /// A principal's erasure request.
    Request,
    /// The retention period that a principal set.
    Retention,
}

impl Basis {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Operator => "operator",
            Self::Request => "request",
            Self::Retention => "retention",
        }
    }
}

/// The second line of a signed tombstone, which distinguishes it from other notes of the same signer.
const KIND: &str = "control plane tombstone v1";

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Tombstone {
    /// The hash of the `policy.erasure.recorded` event.
    pub record: Digest,
    pub history: HistoryDigest,
    pub summary: ErasedSummary,
}

/// Identifies the subjects and hashes of a history's events, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryDigest {
    pub events: u64,
    digest: Digest,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ErasedSummary {
    pub created_at: Timestamp,
    pub updated_at: Timestamp,
    /// The requester of an execution, the host of a task, or the last owner of a schedule.
    pub requester: Option<PrincipalId>,
    pub execution: Option<ErasedExecution>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ErasedExecution {
    pub status: Status,
    /// Whether a write may have taken effect without a recorded result.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unknown_outcome: bool,
    pub task: Option<TaskId>,
    /// The verdicts on each planned action, keyed by `skill/action`.
    pub actions: BTreeMap<String, Vec<Verdict>>,
    /// Includes the principals whose standing approval covered a step.
    pub approved_by: BTreeSet<PrincipalId>,
    pub rejected_by: BTreeSet<PrincipalId>,
    /// The votes for standing approvals, which the verdicts of other executions cite.
    pub standing_votes: BTreeSet<(BlockId, PrincipalId)>,
    /// The kinds of identical request that would have joined the execution when it was erased.
    pub joins: Vec<Join>,
    /// The call that the next identical request repeats.
    pub repeats: Option<RepeatedCall>,
}

impl ErasedSummary {
    /// Returns each name with its field, including any [`PrincipalId::OMITTED`].
    pub fn names(&self) -> impl Iterator<Item = (&'static str, &PrincipalId)> {
        let voters = self.execution.iter().flat_map(|it| {
            let approvers = it.approved_by.iter().map(|name| ("approvedBy", name));
            approvers.chain(it.rejected_by.iter().map(|name| ("rejectedBy", name)))
        });
        let requester = self.requester.iter().map(|name| ("requester", name));
        requester.chain(voters)
    }

    /// Replaces the selected names with [`PrincipalId::OMITTED`].
    pub fn omit_names(&mut self, is_selected: impl Fn(&PrincipalId) -> bool) {
        let replace = |name: PrincipalId| {
            if is_selected(&name) {
                PrincipalId::omitted()
            } else {
                name
            }
        };
        self.requester = self.requester.take().map(replace);
        if let Some(execution) = &mut self.execution {
            for names in [&mut execution.approved_by, &mut execution.rejected_by] {
                *names = take(names).into_iter().map(replace).collect();
            }
            execution.standing_votes = take(&mut execution.standing_votes)
                .into_iter()
                .map(|(block, name)| (block, replace(name)))
                .collect();
        }
    }
}

impl Default for HistoryDigest {
    fn default() -> Self {
        Self {
            events: 0,
            digest: Digest::from_bytes([0; 32]),
        }
    }
}

impl HistoryDigest {
    pub fn add(&mut self, subject: &str, hash: Digest) {
        self.events += 1;
        self.digest = Digest::of(
            &[
                self.digest.bytes().as_slice(),
                hash.bytes().as_slice(),
                subject.as_bytes(),
            ]
            .concat(),
        );
    }
}

impl Tombstone {
    /// Returns the lines of a signed note that follow the signer's name.
    pub fn to_note_body(&self) -> serde_json::Result<String> {
        Ok(format!("{KIND}\n{}\n", serde_json::to_string(self)?))
    }

    /// Reads a signed note without verifying its signature.
    pub fn from_note(note: &[u8]) -> Option<Self> {
        let mut lines = str::from_utf8(note).ok()?.lines().skip(1);
        lines.next().filter(|it| *it == KIND)?;
        serde_json::from_str(lines.next()?).ok()
    }
}
