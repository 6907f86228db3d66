//! The table of all operations, with one module for each area. A row is the single declaration of an operation: name,
//! types, grant, route and example. It lists only the fields that differ from [`Operation::of`].

mod approvals;
mod audit;
mod bulk;
mod calls;
mod connections;
mod executions;
mod holds;
mod monitoring;
mod notices;
mod planning;
mod policies;
mod principals;
mod records;
mod retention;
mod schedules;
mod skills;
mod tasks;
mod workspaces;

use super::{InputVisitor, Operation, declare::operation_names};

// Generated documents list the operations in this order, so an area can appear more than once.
operation_names! {
    planning::{IntentSubmit, PlanCompile, PlanVerify},
    executions::{ExecutionStart},
    approvals::{ExecutionApprove, ExecutionReject},
    executions::{
        ExecutionCancel, ExecutionPause, ExecutionResume, ExecutionRetry, ExecutionAbort,
        ExecutionShutdown,
    },
    bulk::{ExecutionCancelMany, ExecutionPauseMany, ExecutionResumeMany, ExecutionRetryMany},
    approvals::{ExecutionCorrect},
    executions::{ExecutionSignal, QuestionAnswer, ExecutionComment},
    calls::{ExecutionCallerReport},
    executions::{ExecutionResolve},
    calls::{StepReport, CallAuthorize, CallReport},
    skills::{SkillInstall, SkillDisable},
    records::{ExecutionGet, ExecutionList, TraceGet},
    policies::{PolicyExplain},
    skills::{SkillList, SkillVerify},
    approvals::{ApprovalList},
    monitoring::{IncidentList, IncidentResolve, HealthGet},
    skills::{ActionList},
    planning::{BatchPreview},
    policies::{PolicyActivate, PolicyGet, PolicyList, PolicySimulate, PolicyCheck, PolicyPrepare},
    monitoring::{OverviewGet},
    tasks::{TaskApprovalList},
    notices::{NoticeSet, NoticeTest, NoticeList},
    retention::{
        RetentionSet, RetentionHold, RetentionRelease, RetentionGet, ErasurePreview, ErasureRequest,
        ErasureCancel, ErasureList,
    },
    holds::{HoldPlace, HoldLift, HoldList, BackupRequire},
    principals::{
        PrincipalAdd, PrincipalChange, PrincipalRotate, PrincipalRevoke, PrincipalReinstate,
        PrincipalGet, PrincipalList,
    },
    connections::{ConnectionStart, ConnectionAdd, ConnectionRevoke, ConnectionDecline, ConnectionList},
    workspaces::{WorkspaceCreate, WorkspaceList},
    tasks::{
        TaskOpen, TaskContinue, TaskSubtaskOpen, TaskDeclare, TaskGet, TaskList, TaskApprovalRevoke,
        TaskConfirm, TaskClose,
    },
    schedules::{ScheduleCreate, ScheduleDisable, ScheduleList},
    principals::{AccessList},
    audit::{EventList, EvidenceCheckpoint, EvidenceGet},
}
