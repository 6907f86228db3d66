//! The auditor's record of requests that received a success response.

use contracts::{
    canonical::Digest,
    hold::HoldScope,
    ids::{ExecutionId, PlanId, PrincipalId, RunId, SkillKey, SkillVersion, StepId, WorkspaceId},
};

/// A run's pause state and counters at the time a pause or resume was requested.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Pauses {
    pub is_paused: bool,
    /// How many times the run was paused and resumed.
    pub pauses: u32,
    pub resumes: u32,
}

/// A request that received a success response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Confirmation {
    Submitted {
        execution: ExecutionId,
    },
    Approved {
        execution: ExecutionId,
        step: StepId,
        voter: PrincipalId,
    },
    /// A rejection was accepted. The caller also gets this response if another approver had already rejected the
    /// step, because one rejection ends the run.
    Rejected {
        execution: ExecutionId,
        step: StepId,
    },
    Cancelled {
        execution: ExecutionId,
    },
    Signalled {
        execution: ExecutionId,
    },
    Planned {
        execution: ExecutionId,
        plan: PlanId,
    },
    Judged {
        execution: ExecutionId,
        plan: PlanId,
    },
    Started {
        execution: ExecutionId,
    },
    Paused {
        run: RunId,
        before: Pauses,
    },
    Resumed {
        run: RunId,
        before: Pauses,
    },
    Retried {
        run: RunId,
    },
    Resolved {
        run: RunId,
        step: StepId,
    },
    Reported {
        execution: ExecutionId,
        step: StepId,
    },
    Activated {
        workspace: WorkspaceId,
        hash: Digest,
    },
    Installed {
        workspace: WorkspaceId,
        key: SkillKey,
        version: SkillVersion,
    },
    Disabled {
        workspace: WorkspaceId,
        key: SkillKey,
        version: SkillVersion,
    },
    Held {
        workspace: WorkspaceId,
        scope: HoldScope,
    },
    Lifted {
        workspace: WorkspaceId,
        scope: HoldScope,
    },
}

impl Confirmation {
    /// Returns the execution that the response refers to, or `None` if it refers to the catalog.
    pub fn execution(&self) -> Option<ExecutionId> {
        match self {
            Self::Submitted { execution }
            | Self::Approved { execution, .. }
            | Self::Rejected { execution, .. }
            | Self::Cancelled { execution }
            | Self::Signalled { execution }
            | Self::Planned { execution, .. }
            | Self::Judged { execution, .. }
            | Self::Started { execution }
            | Self::Reported { execution, .. } => Some(*execution),
            Self::Paused { run, .. }
            | Self::Resumed { run, .. }
            | Self::Retried { run }
            | Self::Resolved { run, .. } => Some(run.execution),
            Self::Activated { .. }
            | Self::Installed { .. }
            | Self::Disabled { .. }
            | Self::Held { .. }
            | Self::Lifted { .. } => None,
        }
    }
}
