//! The test's state for each of two workspaces, and the requests that can be made in each.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
};

use contracts::registry::OperationName as Op;
use serde_json::{Value, json};

use crate::support::transports::{Newcomer, Reply};

/// The roles of the users in each workspace, with their `user add` options. A user's name is the role followed by
/// the workspace's marker.
pub const ROLES: [(&str, &[&str]); 4] = [
    ("submitter", &["--role", "submitter"]),
    ("approver", &["--role", "approver"]),
    ("admin", &["--role", "admin"]),
    ("reporter", &["--role", "worker"]),
];

/// A workspace and the test's state for it.
pub struct Side {
    pub workspace: &'static str,
    /// A word that appears in every string, user name and document of this workspace, and nowhere else.
    pub marker: &'static str,
    /// The key of the workspace's skill. It has no marker, because the other workspace requests it by name.
    pub skill: &'static str,
    pub chance: RefCell<Chance>,
    pub executions: RefCell<Vec<Ids>>,
    pub policy: RefCell<String>,
    /// The locations where this workspace's marker was found. A leaked marker from the other workspace would be
    /// detected there too.
    pub marked: RefCell<BTreeSet<String>>,
    /// Operations that were tried on objects of the other workspace.
    pub foreign: RefCell<BTreeSet<Op>>,
}

/// IDs that an operation can refer to.
#[derive(Debug, Clone)]
pub struct Ids {
    pub execution: String,
    pub intent: String,
    pub plan: String,
    /// The block ID of the step that is pending approval.
    pub block: String,
    pub skill: String,
    pub policy: String,
    pub person: String,
}

impl Ids {
    /// Returns every ID with the placeholder that replaces it.
    pub fn named(&self) -> [(&str, &str); 7] {
        [
            (&self.execution, "<execution>"),
            (&self.intent, "<intent>"),
            (&self.plan, "<plan>"),
            (&self.block, "<block>"),
            (&self.skill, "<skill>"),
            (&self.policy, "<policy>"),
            (&self.person, "<person>"),
        ]
    }
}

/// A seeded pseudo-random number generator.
pub struct Chance(u64);

impl Chance {
    pub fn draw(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    pub fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.draw() % u64::try_from(bound).unwrap()).unwrap()
    }

    pub fn id(&mut self) -> String {
        let (one, other) = (self.draw(), self.draw());
        format!(
            "0198f3b1-{:04x}-7{:03x}-8{:03x}-{:012x}",
            one & 0xffff,
            (one >> 16) & 0xfff,
            (one >> 32) & 0xfff,
            other & 0xffff_ffff_ffff,
        )
    }
}

impl Side {
    pub fn new(
        workspace: &'static str,
        marker: &'static str,
        skill: &'static str,
        seed: u64,
    ) -> Self {
        Self {
            workspace,
            marker,
            skill,
            chance: RefCell::new(Chance(seed)),
            executions: RefCell::default(),
            policy: RefCell::default(),
            marked: RefCell::default(),
            foreign: RefCell::default(),
        }
    }

    pub fn person(&self, role: &str) -> String {
        format!("{role}-{}", self.marker)
    }

    pub fn people(&self) -> impl Iterator<Item = Newcomer> {
        ROLES.into_iter().map(|(role, may)| Newcomer {
            workspace: self.workspace.to_owned(),
            id: self.person(role),
            may,
        })
    }

    pub fn text(&self, what: &str) -> String {
        format!("{what} {}", self.marker)
    }

    pub fn draft(&self) -> Value {
        json!({ "steps": [
            { "id": "only", "uses": "core.echo/echo", "with": { "message": self.text("say") } },
        ] })
    }

    pub fn below(&self, bound: usize) -> usize {
        self.chance.borrow_mut().below(bound)
    }

    /// Returns a random execution of this workspace.
    pub fn any(&self) -> Ids {
        let number = self.below(self.executions.borrow().len());
        self.executions.borrow()[number].clone()
    }

    /// Returns IDs that no object has.
    pub fn nowhere(&self) -> Ids {
        let mut chance = self.chance.borrow_mut();
        let (execution, intent, plan) = (chance.id(), chance.id(), chance.id());
        let block = chance.id();
        Ids {
            skill: format!("nowhere.s{}", chance.draw()),
            policy: format!("{:016x}", chance.draw()).repeat(4),
            person: format!("nobody-{}", chance.draw()),
            execution,
            intent,
            plan,
            block,
        }
    }

    /// Checks that a string contains nothing from the other workspace, and records whether it contains this
    /// workspace's marker.
    #[track_caller]
    pub fn check_no_leak(&self, other: &Self, text: &str, what: &dyn std::fmt::Display) {
        for secret in [other.marker, other.workspace] {
            assert!(
                !text.contains(secret),
                "`{}` received `{secret}` from the other workspace: {what}\n{text}",
                self.workspace
            );
        }
        if text.contains(self.marker) {
            self.marked.borrow_mut().insert(what.to_string());
        }
    }
}

/// Returns requests about the objects in `about`, which may belong to this workspace, belong to the other one, or
/// not exist. The objects in `own` belong to this workspace.
#[expect(clippy::too_many_lines, reason = "the list covers every operation")]
pub fn requests_for(side: &Side, about: &Ids, own: &Ids) -> Vec<(&'static str, Op, Value)> {
    let Ids {
        execution,
        intent,
        plan,
        skill,
        ..
    } = about;
    let [submitter, approver, admin] = ["submitter", "approver", "admin"].map(|it| side.person(it));
    let run = format!("{execution}:1");
    // These closures add the execution, or its only step, to the fields of a request.
    let of_execution = |mut fields: Value| {
        fields["executionId"] = json!(execution);
        fields
    };
    let of_step = |mut fields: Value| {
        fields["stepId"] = json!("only");
        of_execution(fields)
    };
    let by_id = || of_execution(json!({}));
    let by_ids = || json!({ "executionIds": [execution] });
    let by_plan = || of_execution(json!({ "planId": plan }));
    let with_plan = || json!({ "executionId": own.execution, "planId": plan });
    let with_intent = json!({ "executionId": own.execution, "intentId": intent });
    let with_policy =
        json!({ "executionId": own.execution, "planId": own.plan, "policyVersion": about.policy });
    let with_block = json!({
                    "executionId": own.execution, "stepId": "only", "approvedBy": approver,
                    "blockId": about.block,
    });
    let draft = of_execution(json!({ "intentId": intent, "draft": side.draft() }));
    let rejection = json!({ "rejectedBy": approver, "reason": side.text("no") });
    let correction =
        json!({ "inputs": { "how": side.text("gently") }, "reason": side.text("fragile") });
    let signal = json!({ "name": "go", "data": side.text("now") });
    let resolution = json!({ "resolution": "not_done", "reason": side.text("not there") });
    let report = json!({ "token": "0".repeat(64), "outcome": "completed", "output": {} });
    let targets = [format!("execution:{execution}")];
    let requests = [
        (Op::ExecutionGet, by_id()),
        (
            Op::TraceGet,
            of_execution(json!({ "includePayloads": true })),
        ),
        (Op::PolicyExplain, by_id()),
        (Op::PolicyExplain, of_step(json!({}))),
        (Op::PolicyGet, json!({ "hash": about.policy })),
        (Op::PolicySimulate, of_execution(json!({ "bundle": {} }))),
        (Op::EvidenceGet, by_id()),
        (Op::ApprovalList, of_execution(json!({ "all": true }))),
        (Op::ExecutionList, json!({ "actorId": about.person })),
        (Op::ExecutionList, json!({ "skillKey": skill })),
        (Op::ExecutionList, json!({ "search": about.execution })),
        (Op::PlanCompile, of_execution(json!({ "intentId": intent }))),
        (Op::PlanCompile, draft),
        (Op::PlanCompile, with_intent),
        (Op::PlanVerify, by_plan()),
        (Op::PlanVerify, with_plan()),
        (Op::PlanVerify, with_policy),
        (Op::ExecutionStart, by_plan()),
        (Op::ExecutionStart, with_plan()),
        (
            Op::ExecutionApprove,
            of_step(json!({ "approvedBy": approver })),
        ),
        (Op::ExecutionApprove, with_block),
        (Op::ExecutionReject, of_step(rejection)),
        (
            Op::ExecutionCancel,
            of_execution(json!({ "cancelledBy": submitter })),
        ),
        (
            Op::ExecutionPause,
            json!({ "runId": run, "pausedBy": admin }),
        ),
        (
            Op::ExecutionResume,
            json!({ "runId": run, "resumedBy": admin }),
        ),
        (
            Op::ExecutionRetry,
            json!({ "runId": run, "retriedBy": admin }),
        ),
        (Op::ExecutionCorrect, of_step(correction)),
        (
            Op::QuestionAnswer,
            of_execution(json!({ "questionId": "q1" })),
        ),
        (Op::ExecutionSignal, of_execution(signal)),
        (
            Op::ExecutionComment,
            of_execution(json!({ "text": side.text("urgent") })),
        ),
        (
            Op::ExecutionCallerReport,
            of_execution(json!({ "state": "disconnected" })),
        ),
        (Op::ExecutionResolve, of_step(resolution)),
        (
            Op::ExecutionAbort,
            json!({ "runId": run, "abortedBy": admin }),
        ),
        (
            Op::ExecutionShutdown,
            json!({ "runId": run, "shutdownBy": admin }),
        ),
        (
            Op::CallAuthorize,
            of_execution(crate::support::stage::local_call()),
        ),
        (
            Op::CallReport,
            of_execution(json!({ "token": "0".repeat(64), "outcome": "completed" })),
        ),
        (Op::StepReport, of_step(report)),
        (Op::ExecutionCancelMany, by_ids()),
        (Op::ExecutionPauseMany, by_ids()),
        (Op::ExecutionResumeMany, by_ids()),
        (Op::ExecutionRetryMany, by_ids()),
        (Op::TaskGet, json!({ "principalId": about.person })),
        (
            Op::TaskConfirm,
            of_execution(json!({ "questionId": about.block, "confirmed": true })),
        ),
        (Op::TaskClose, json!({ "taskId": execution })),
        (
            Op::TaskApprovalRevoke,
            json!({ "taskId": execution, "approvalId": about.block }),
        ),
        (Op::IncidentList, by_id()),
        (Op::ErasurePreview, json!({ "targets": targets })),
        (
            Op::ErasureRequest,
            json!({ "name": "privacy", "targets": targets, "reason": "Privacy" }),
        ),
        (Op::IncidentResolve, json!({ "incidentId": run })),
        (
            Op::SkillDisable,
            json!({ "skillKey": skill, "disabledBy": admin }),
        ),
    ];
    requests.map(|(op, input)| (role(op), op, input)).into()
}

/// Returns the role that requests an operation.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the admin requests the rest"
)]
fn role(operation: Op) -> &'static str {
    match operation {
        Op::PlanCompile
        | Op::PlanVerify
        | Op::ExecutionStart
        | Op::ExecutionCancel
        | Op::ExecutionSignal
        | Op::QuestionAnswer
        | Op::ExecutionComment
        | Op::CallAuthorize
        | Op::CallReport
        | Op::TaskConfirm
        | Op::ExecutionCallerReport => "submitter",
        Op::ApprovalList | Op::ExecutionApprove | Op::ExecutionReject | Op::ExecutionCorrect => {
            "approver"
        }
        Op::StepReport => "reporter",
        _ => "admin",
    }
}

/// Operations that create an object or do not refer to an existing one. They cannot be tried on objects of the
/// other workspace.
pub const NAMES_NOTHING: [Op; 51] = [
    Op::BackupRequire,
    Op::ConnectionStart,
    Op::ConnectionAdd,
    Op::ConnectionRevoke,
    Op::ConnectionDecline,
    Op::ConnectionList,
    Op::ErasureCancel,
    Op::ErasureList,
    Op::RetentionSet,
    Op::RetentionHold,
    Op::RetentionRelease,
    Op::RetentionGet,
    Op::TaskOpen,
    Op::TaskContinue,
    Op::TaskSubtaskOpen,
    Op::TaskDeclare,
    Op::PrincipalChange,
    Op::PrincipalGet,
    Op::PrincipalRevoke,
    Op::PrincipalRotate,
    Op::AccessList,
    Op::PrincipalAdd,
    Op::PrincipalList,
    Op::PrincipalReinstate,
    Op::WorkspaceCreate,
    Op::WorkspaceList,
    Op::IntentSubmit,
    Op::SkillInstall,
    Op::SkillList,
    Op::SkillVerify,
    Op::ActionList,
    Op::BatchPreview,
    Op::PolicyActivate,
    Op::PolicyList,
    Op::NoticeSet,
    Op::NoticeTest,
    Op::NoticeList,
    Op::HoldPlace,
    Op::HoldLift,
    Op::HoldList,
    Op::ScheduleCreate,
    Op::ScheduleDisable,
    Op::ScheduleList,
    Op::TaskList,
    Op::TaskApprovalList,
    Op::OverviewGet,
    Op::PolicyCheck,
    Op::PolicyPrepare,
    Op::EventList,
    Op::EvidenceCheckpoint,
    Op::HealthGet,
];

/// Returns requests whose responses contain the names and text submitted with an execution of this workspace.
pub fn marked_requests(own: &Ids) -> Vec<(Op, Value)> {
    let execution = &own.execution;
    vec![
        (Op::ExecutionGet, json!({ "executionId": execution })),
        (
            Op::TraceGet,
            json!({ "executionId": execution, "includePayloads": true }),
        ),
        (Op::ExecutionList, json!({ "limit": 100 })),
        (Op::ApprovalList, json!({ "all": true })),
    ]
}

/// Returns a response with its IDs replaced by placeholders, so that responses about different objects can be
/// compared.
pub fn normalize(reply: &Reply, ids: &Ids) -> (u16, Value, BTreeMap<String, String>) {
    let mut body = reply.body.clone();
    body.as_object_mut().unwrap().remove("position");
    let mut text = body.to_string();
    for (id, name) in ids.named() {
        text = text.replace(id, name);
    }
    let mut headers = reply.headers.clone();
    // These headers differ for every response.
    for name in ["date", "content-length", "etag"] {
        headers.remove(name);
    }
    (reply.status, serde_json::from_str(&text).unwrap(), headers)
}
