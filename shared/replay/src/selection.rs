//! The part of the log that is replayed, and the extent of the checks.

use contracts::{
    ids::{ExecutionId, WorkspaceId},
    subject::{AggregateId, AggregateKind},
};

/// The part of the log that is replayed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Selection {
    All,
    /// A single execution, and the skills and policies of its workspace and the shared ones.
    One {
        workspace: WorkspaceId,
        execution: ExecutionId,
    },
}

/// The extent of a replay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Check {
    /// Checks everything, and makes every decision again.
    #[default]
    Everything,
    /// Checks that every event is there, holds the hash of the one before it, and is legal after
    /// it.
    ChainOnly,
}

impl Selection {
    pub(crate) fn takes(&self, aggregate: &AggregateId) -> bool {
        match self {
            Self::All => true,
            Self::One {
                workspace,
                execution,
            } => {
                let owner = aggregate.workspace();
                match aggregate.kind() {
                    AggregateKind::Execution | AggregateKind::Incident => {
                        owner == workspace && aggregate.execution_id() == Some(*execution)
                    }
                    // A budget is compared with all verdicts that cite it, or not at all.
                    AggregateKind::Budget => false,
                    AggregateKind::Skill
                    | AggregateKind::Policy
                    | AggregateKind::Hold
                    | AggregateKind::Schedule => owner == workspace || owner.is_global(),
                }
            }
        }
    }
}
