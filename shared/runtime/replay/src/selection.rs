//! Selects the part of the log to replay and the checks to run.

use contracts::{
    ids::{ExecutionId, WorkspaceId},
    subject::{AggregateId, AggregateKind},
};

/// The part of the log to replay.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Selection {
    All,
    /// A single execution, plus the skills and policies of its workspace and the shared ones.
    One {
        workspace: WorkspaceId,
        execution: ExecutionId,
    },
}

/// The checks that a replay runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Check {
    /// Runs all checks and re-derives every decision.
    #[default]
    Everything,
    /// Checks that every event is present, contains the hash of the previous event, and is legal after it.
    ChainOnly,
}

impl Selection {
    pub(crate) fn includes(&self, aggregate: &AggregateId) -> bool {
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
                    // A budget or a task can be checked only against all verdicts that cite it, so it is excluded.
                    AggregateKind::Budget | AggregateKind::Task => false,
                    AggregateKind::Skill
                    | AggregateKind::Policy
                    | AggregateKind::Hold
                    | AggregateKind::Schedule
                    | AggregateKind::Principal => owner == workspace || owner.is_global(),
                }
            }
        }
    }
}
