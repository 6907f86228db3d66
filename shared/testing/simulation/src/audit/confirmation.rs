//! The auditor's record of requests that received a success response.

use contracts::{
    canonical::Digest,
    hold::HoldScope,
    ids::{ExecutionId, PlanId, PrincipalId, SkillKey, SkillVersion, StepId, WorkspaceId},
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
    Execution(ExecutionId, ExecutionChange),
    Catalogue(WorkspaceId, CatalogueChange),
}

/// A confirmed change to an execution. `run` is the number of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExecutionChange {
    Submitted,
    Approved(StepId, PrincipalId),
    /// Also confirmed if another approver had already rejected the step, because one rejection ends the run.
    Rejected(StepId),
    /// The end user confirmed the step, or declined it.
    Answered(StepId, bool),
    Cancelled,
    Signalled,
    Planned(PlanId),
    Evaluated(PlanId),
    Started,
    Paused {
        run: u32,
        before: Pauses,
    },
    Resumed {
        run: u32,
        before: Pauses,
    },
    Retried {
        run: u32,
    },
    Resolved {
        run: u32,
        step: StepId,
    },
    Reported(StepId),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CatalogueChange {
    Activated(Digest),
    Installed(SkillKey, SkillVersion),
    Disabled(SkillKey, SkillVersion),
    Held(HoldScope),
    Lifted(HoldScope),
}
