//! The current state of a workspace, as far as a project file can describe it.

use std::collections::BTreeSet;

use client::{
    api::Api,
    calls::{self, if_permitted},
    failure::Failure,
};
use contracts::{
    bundle::{Bundle, DEVELOPMENT, TrustedPublisher},
    canonical::Digest,
    facts::ActorType,
    operations::{
        action::ActionSummary,
        approval::ApprovalSummary,
        bounds::LIMIT_MAX,
        principal::{self, PrincipalSummary},
        schedule::ScheduleSummary,
        skill::SkillSummary,
    },
    position::Positions,
    principal::PrincipalSource,
    problem::Code,
    registry::{OperationName, Role},
};
use domain::policy::NO_POLICY;
pub use rules::compile::Location;
use serde_json::json;

#[derive(Debug, Clone)]
pub struct Workspace {
    pub location: Location,
    /// The active bundle, or the default one if there is none.
    pub bundle: Bundle,
    pub version: Digest,
    pub actions: Vec<ActionSummary>,
    /// All versions, including disabled ones.
    pub skills: Vec<SkillSummary>,
    /// Each of these is absent if the caller may not read it.
    pub principals: Option<Vec<PrincipalSummary>>,
    pub schedules: Option<Vec<ScheduleSummary>>,
    /// The teams that identity providers map groups to.
    pub groups: Option<BTreeSet<String>>,
    /// The pending approvals that the caller may read.
    pub approvals: Vec<ApprovalSummary>,
}

impl Workspace {
    /// Returns the workspace of a control plane that `up` has just created with these principals.
    pub fn new_local(principals: &[(&str, ActorType, &[Role])]) -> Self {
        let mut bundle = policy::defaults::default_bundle();
        bundle.trust.publishers.push(TrustedPublisher {
            id: DEVELOPMENT.to_owned(),
            provenances: [DEVELOPMENT.to_owned()].into(),
            ..TrustedPublisher::default()
        });
        let principals = principals.iter().filter_map(|(id, kind, roles)| {
            Some(PrincipalSummary {
                id: id.parse().ok()?,
                kind: Some(*kind),
                source: PrincipalSource::File,
                roles: roles.iter().map(ToString::to_string).collect(),
                grants: [].into(),
                tokens: Vec::new(),
                added_at: None,
                revoked_at: None,
                revocations: None,
                version: None,
            })
        });
        Self {
            location: Location::Local,
            bundle,
            version: NO_POLICY,
            actions: Vec::new(),
            skills: Vec::new(),
            principals: Some(principals.collect()),
            schedules: Some(Vec::new()),
            groups: None,
            approvals: Vec::new(),
        }
    }

    pub async fn fetch(
        api: &Api,
        location: Location,
        at_least: Option<Positions>,
    ) -> Result<Self, Failure> {
        let (bundle, version) = match calls::policy(api, None, at_least.clone()).await {
            Ok(active) => (active.bundle, active.summary.hash),
            Err(failure) if failure.has_code(Code::PolicyNotFound) => {
                (policy::defaults::default_bundle(), NO_POLICY)
            }
            Err(failure) => return Err(failure),
        };
        let mut enabled = json!({});
        let mut all = json!({ "includeDisabled": true, "limit": LIMIT_MAX });
        for input in [&mut enabled, &mut all] {
            if let Some(fields) = input.as_object_mut() {
                fields.extend(at_least.iter().map(|it| ("atLeast".to_owned(), json!(it))));
            }
        }
        let first_page: Option<principal::ListOutput> = if_permitted(
            api.call(OperationName::PrincipalList, &json!({ "limit": 1 }))
                .await,
        )?;
        Ok(Self {
            groups: first_page.map(|it| it.groups.unwrap_or_default()),
            approvals: if_permitted(calls::waiting_calls(api).await)?.unwrap_or_default(),
            location,
            bundle,
            version,
            actions: calls::all_items(api, OperationName::ActionList, enabled).await?,
            skills: calls::all_items(api, OperationName::SkillList, all.clone()).await?,
            principals: if_permitted(calls::principals(api, true).await)?,
            schedules: if_permitted(calls::all_items(api, OperationName::ScheduleList, all).await)?,
        })
    }

    /// Returns a principal that is not revoked.
    pub fn active(&self, id: &str) -> Option<&PrincipalSummary> {
        self.principal(id).filter(|it| it.revoked_at.is_none())
    }

    pub fn principal(&self, id: &str) -> Option<&PrincipalSummary> {
        self.principals
            .iter()
            .flatten()
            .find(|it| it.id.as_str() == id)
    }
}
