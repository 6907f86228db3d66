//! Grants: the permissions of a credential.

use std::{fmt, str::FromStr};

use crate::{
    facts::{Actor, ActorType},
    truncate,
};

/// A string that is not a known grant.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown grant `{0}`")]
pub struct UnknownGrant(String);

macro_rules! grants {
    ($($(#[$doc:meta])* $name:ident = $text:literal;)+) => {
        /// A permission that a principal can hold. A grant that ends in `.own` applies only to the executions and
        /// schedules that the principal requested. For reading, it also covers the calls that act for a user, and those
        /// that the user decides.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Grant { $($(#[$doc])* $name),+ }

        impl Grant {
            pub const ALL: [Self; [$($text),+].len()] = [$(Self::$name),+];

            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$name => $text),+ }
            }
        }
    };
}

grants! {
    IntentSubmit = "intent.submit";
    PlanCompile = "plan.compile";
    /// Permits submitting a draft to an execution that is waiting for one. This is the only grant that an external
    /// planner needs.
    PlanDraft = "plan.draft";
    PlanVerify = "plan.verify";
    ExecutionStart = "execution.start";
    /// Permits voting to approve or reject a step.
    ExecutionApprove = "execution.approve";
    ExecutionCancel = "execution.cancel";
    /// Permits pausing and resuming a run.
    ExecutionPause = "execution.pause";
    ExecutionRetry = "execution.retry";
    /// Permits placing and lifting holds on all or part of a workspace.
    HoldSet = "hold.set";
    /// Permits creating schedules. The owner must also have `intent.submit` at the time of each run.
    ScheduleCreate = "schedule.create";
    ScheduleList = "schedule.list";
    /// Permits disabling schedules, including those of other principals.
    ScheduleDisable = "schedule.disable";
    /// Permits recording the outcome of a step that failed or has an unknown outcome.
    ExecutionResolve = "execution.resolve";
    /// Permits sending signals to executions.
    ExecutionSignal = "execution.signal";
    /// Permits commenting on executions. `execution.signal` and `execution.approve` each include it.
    ExecutionComment = "execution.comment";
    /// Permits reporting the result of a step, using the completion token of its call.
    StepReport = "step.report";
    ExecutionRead = "execution.read";
    /// Has the projector publish the principal's views on NATS. Its other grants determine their content.
    ViewSubscribe = "view.subscribe";
    TraceRead = "trace.read";
    /// Permits reading the payloads of a trace, which contain personal data.
    TracePayloads = "trace.payloads";
    /// Permits reading complete histories exactly as stored, including all the facts behind their decisions.
    EvidenceRead = "evidence.read";
    /// Permits reading the access log.
    AccessRead = "access.read";
    /// Permits reading the status of the services.
    HealthRead = "health.read";
    /// Permits resolving incidents.
    IncidentResolve = "incident.resolve";
    PolicyActivate = "policy.activate";
    PolicyRead = "policy.read";
    /// Permits setting notification rules and sending test messages.
    NoticeSet = "notice.set";
    NoticeRead = "notice.read";
    /// Permits setting the retention period, and placing and releasing legal holds.
    RetentionManage = "retention.manage";
    /// Permits reading the retention period, legal holds and erasure requests. `retention.manage` and `erasure.request`
    /// each include it.
    RetentionRead = "retention.read";
    /// Permits previewing, requesting and cancelling erasures.
    ErasureRequest = "erasure.request";
    SkillInstall = "skill.install";
    SkillDisable = "skill.disable";
    SkillRead = "skill.read";
    /// Permits listing principals and their permissions.
    PrincipalRead = "principal.read";
    /// Permits adding, changing and revoking principals, and issuing their tokens.
    PrincipalManage = "principal.manage";
    /// Permits creating workspaces. It has an effect only in the workspace `global`.
    WorkspaceCreate = "workspace.create";
    /// Permits listing all workspaces. It has an effect only in the workspace `global`.
    WorkspaceList = "workspace.list";
    /// Permits opening tasks, and so acting as any agent of the workspace within them.
    TaskOpen = "task.open";
    /// Permits declaring the steps of one's own task, and reporting its end user's answers if the task allows that.
    /// `task.open` and `intent.submit` each include it.
    TaskDeclare = "task.declare";
    /// Permits closing tasks, and resetting implicit ones.
    TaskClose = "task.close";
    /// Permits acting on behalf of another principal.
    ActAs = "act-as";
    PlanCompileOwn = "plan.compile.own";
    PlanVerifyOwn = "plan.verify.own";
    ExecutionStartOwn = "execution.start.own";
    ExecutionCancelOwn = "execution.cancel.own";
    ExecutionSignalOwn = "execution.signal.own";
    ExecutionReadOwn = "execution.read.own";
    TraceReadOwn = "trace.read.own";
    ScheduleListOwn = "schedule.list.own";
    ScheduleDisableOwn = "schedule.disable.own";
    TaskCloseOwn = "task.close.own";
}

impl Grant {
    /// Returns whether this type of actor may hold the grant. An agent can never vote, resolve a step, manage
    /// principals or retention, erase, create workspaces, or open and close tasks, regardless of its credential.
    pub const fn may_be_held_by(self, kind: ActorType) -> bool {
        !matches!(
            (self, kind),
            (
                Self::ExecutionApprove
                    | Self::ExecutionResolve
                    | Self::PrincipalManage
                    | Self::WorkspaceCreate
                    | Self::RetentionManage
                    | Self::ErasureRequest
                    | Self::TaskOpen
                    | Self::TaskClose
                    | Self::TaskCloseOwn,
                ActorType::Agent
            )
        )
    }

    /// Returns the variant of this grant that is limited to the holder's own work, if there is one.
    pub fn own(self) -> Option<Self> {
        let is_variant = |it: &Self| it.as_str().strip_suffix(".own") == Some(self.as_str());
        Self::ALL.into_iter().find(is_variant)
    }

    /// Returns the other grants that imply this one.
    pub const fn implied_by(self) -> &'static [Self] {
        if matches!(self, Self::ExecutionComment) {
            &[Self::ExecutionSignal, Self::ExecutionApprove]
        } else if matches!(self, Self::TaskDeclare) {
            &[Self::TaskOpen, Self::IntentSubmit]
        } else if matches!(self, Self::RetentionRead) {
            &[Self::RetentionManage, Self::ErasureRequest]
        } else {
            &[]
        }
    }

    pub fn is_held_by(self, actor: &Actor) -> bool {
        let is_included = self.implied_by().iter().any(|it| it.is_held_by(actor));
        is_included || (self.may_be_held_by(actor.kind) && actor.grants.contains(self.as_str()))
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Grant {
    type Err = UnknownGrant;

    fn from_str(text: &str) -> Result<Self, UnknownGrant> {
        Self::ALL
            .into_iter()
            .find(|grant| grant.as_str() == text)
            .ok_or_else(|| UnknownGrant(truncate::chars(text, 64)))
    }
}
