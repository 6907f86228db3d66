//! Roles: named sets of grants that are typically assigned together.

use std::{borrow::Cow, collections::BTreeSet, fmt, str::FromStr};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::grant::Grant;
use crate::{facts::ActorType, truncate};

/// A string that is not a known role.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown role `{unknown}`: use one of {}", Role::ALL.map(Role::as_str).join(", "))]
pub struct UnknownRole {
    unknown: String,
}

macro_rules! roles {
    ($($(#[$doc:meta])* $name:ident = $text:literal, $what:literal [$($grant:ident)*];)+) => {
        /// A named set of grants.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Role { $($(#[$doc])* $name),+ }

        impl Role {
            pub const ALL: [Self; [$($text),+].len()] = [$(Self::$name),+];

            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$name => $text),+ }
            }

            /// Returns a description of what a principal with this role does.
            pub const fn what(self) -> &'static str {
                match self { $(Self::$name => $what),+ }
            }

            pub const fn grants(self) -> &'static [Grant] {
                match self { $(Self::$name => &[$(Grant::$grant),*]),+ }
            }
        }
    };
}

// No role can both submit and approve, and an administrator can do neither. No role includes `act-as`, which must
// be granted explicitly.
roles! {
    Viewer = "viewer", "reads everything except payloads" [
        ExecutionRead TraceRead PolicyRead SkillRead ScheduleList
    ];
    Dashboard = "dashboard", "subscribes to views on NATS, which have no payloads" [
        ViewSubscribe ExecutionRead TraceRead PolicyRead SkillRead ScheduleList
    ];
    Submitter = "submitter", "submits and cancels intents" [
        IntentSubmit PlanCompile PlanDraft PlanVerify ExecutionStart ExecutionCancel ExecutionSignal
        ExecutionRead TraceRead PolicyRead SkillRead ScheduleCreate ScheduleList ScheduleDisable
    ];
    Agent = "agent", "submits intents, and reads and controls only its own" [
        IntentSubmit PlanCompileOwn PlanVerifyOwn ExecutionStartOwn ExecutionCancelOwn ExecutionSignalOwn
        ExecutionReadOwn TraceReadOwn SkillRead ScheduleListOwn ScheduleDisableOwn
    ];
    AgentHost = "agent-host", "opens tasks for agents, and follows and closes its own" [
        TaskOpen TaskCloseOwn ExecutionCancelOwn ExecutionReadOwn TraceReadOwn SkillRead
    ];
    Planner = "planner", "drafts plans for intents, as an external planner" [
        PlanDraft ExecutionRead SkillRead
    ];
    Worker = "worker", "reports the results of the steps assigned to it" [
        StepReport
    ];
    Approver = "approver", "votes on pending approvals, and reads all calls" [
        ExecutionApprove ExecutionComment ExecutionRead TraceRead TracePayloads PolicyRead SkillRead
        ScheduleList
    ];
    TeamApprover = "team-approver", "votes on pending approvals, and reads only the calls that it decides" [
        ExecutionApprove ExecutionComment ExecutionReadOwn TraceReadOwn SkillRead
    ];
    Operator = "operator", "monitors, pauses, retries and cancels executions" [
        PlanVerify ExecutionStart ExecutionCancel ExecutionPause ExecutionRetry ExecutionResolve HoldSet
        ExecutionSignal ExecutionRead TraceRead TracePayloads PolicyRead SkillRead HealthRead
        IncidentResolve NoticeRead ScheduleList ScheduleDisable PrincipalRead TaskClose
    ];
    Auditor = "auditor", "reviews the audit trail and exports evidence" [
        ExecutionRead TraceRead TracePayloads EvidenceRead PolicyRead SkillRead ScheduleList PrincipalRead
        AccessRead RetentionRead
    ];
    Admin = "admin", "manages policies, skills and notifications" [
        PlanVerify ExecutionStart ExecutionCancel ExecutionPause ExecutionRetry ExecutionResolve HoldSet
        ExecutionSignal ExecutionRead TraceRead TracePayloads EvidenceRead PolicyRead SkillRead
        HealthRead IncidentResolve PolicyActivate SkillInstall SkillDisable NoticeSet NoticeRead
        ScheduleList ScheduleDisable PrincipalRead AccessRead TaskClose RetentionManage RetentionRead ErasureRequest
    ];
    UserAdmin = "user-admin", "adds, changes and revokes principals" [
        PrincipalRead PrincipalManage
    ];
    WorkspaceAdmin = "workspace-admin", "creates and lists workspaces, if it belongs to the workspace `global`" [
        WorkspaceCreate WorkspaceList
    ];
}

impl Role {
    /// Returns the roles of a new principal. For an agent, `agent` is the default and also replaces `submitter`,
    /// which could read and cancel everyone's work.
    pub fn for_new_principal(
        kind: ActorType,
        mut requested: BTreeSet<Self>,
        has_grants: bool,
    ) -> BTreeSet<Self> {
        let is_unspecified = requested.is_empty() && !has_grants;
        if kind == ActorType::Agent && (is_unspecified || requested.remove(&Self::Submitter)) {
            requested.insert(Self::Agent);
        }
        requested
    }

    /// Returns the roles that both sets have. `approver` includes everything that `team-approver` permits.
    pub fn common(one: &BTreeSet<Self>, other: &BTreeSet<Self>) -> BTreeSet<Self> {
        let mut common = one & other;
        let votes = |roles: &BTreeSet<Self>| roles.iter().any(|it| it.can_vote());
        if votes(one) && votes(other) && !votes(&common) {
            common.insert(Self::TeamApprover);
        }
        common
    }

    pub fn can_vote(self) -> bool {
        self.grants().contains(&Grant::ExecutionApprove)
    }

    /// Returns the grants that the role gives to a principal of this type. An agent can create schedules only if
    /// its credential lists that grant explicitly, because scheduled runs may be unsupervised.
    pub fn grants_for(self, kind: ActorType) -> impl Iterator<Item = Grant> {
        let is_granted =
            move |grant: &Grant| kind != ActorType::Agent || *grant != Grant::ScheduleCreate;
        self.grants().iter().copied().filter(is_granted)
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Role {
    type Err = UnknownRole;

    fn from_str(text: &str) -> Result<Self, UnknownRole> {
        Self::ALL
            .into_iter()
            .find(|role| role.as_str() == text)
            .ok_or_else(|| UnknownRole {
                unknown: truncate::chars(text, 64),
            })
    }
}

impl Serialize for Role {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for Role {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(de::Error::custom)
    }
}

impl JsonSchema for Role {
    fn schema_name() -> Cow<'static, str> {
        "Role".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "enum": Self::ALL.map(Self::as_str).to_vec() })
    }
}
