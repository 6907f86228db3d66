//! Typed shortcuts for the operations that several commands call.

use contracts::{
    bundle::Bundle,
    canonical::Digest,
    hold::PROPAGATION_DELAY_MAX,
    ids::{ExecutionId, SkillKey, SkillVersion},
    manifest::SkillManifest,
    operations::{
        approval::ApprovalSummary, bounds::LIMIT_MAX, execution, policy, principal, skill, trace,
    },
    position::Positions,
    problem::Code,
    registry::OperationName,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use crate::{api::Api, failure::Failure};

/// Waits until every service authenticates with the changes to principals that have been made so far.
pub async fn wait_for_principals() {
    tokio::time::sleep(PROPAGATION_DELAY_MAX).await;
}

/// Returns the items of all pages of a list. `input` is an object.
pub async fn all_items<T: DeserializeOwned>(
    api: &Api,
    operation: OperationName,
    mut input: Value,
) -> Result<Vec<T>, Failure> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Page<T> {
        items: Vec<T>,
        next_cursor: Option<Value>,
    }
    let mut all = Vec::new();
    loop {
        let page: Page<T> = api.call(operation, &input).await?;
        all.extend(page.items);
        match (page.next_cursor, input.as_object_mut()) {
            (Some(cursor), Some(fields)) => drop(fields.insert("cursor".to_owned(), cursor)),
            _ => return Ok(all),
        }
    }
}

/// Fetches an execution. The response includes all events up to the log position `at_least`.
pub async fn execution(
    api: &Api,
    execution_id: ExecutionId,
    at_least: Option<Positions>,
) -> Result<execution::GetOutput, Failure> {
    let input = execution::GetInput {
        execution_id,
        include_payloads: None,
        reveal_secrets: None,
        include_summaries: None,
        at_least,
    };
    api.call(OperationName::ExecutionGet, &input).await
}

/// Calls `execution.get` or `execution.list` with `includeSummaries`, or without it if the server is older than that field.
pub async fn with_summaries<T: DeserializeOwned>(
    api: &Api,
    operation: OperationName,
    input: &(impl Serialize + Sync),
) -> Result<T, Failure> {
    let mut extended = json!(input);
    if let Some(fields) = extended.as_object_mut() {
        fields.insert("includeSummaries".to_owned(), true.into());
    }
    match api.call(operation, &extended).await {
        Err(failure) if failure.has_code(Code::InvalidInput) => api.call(operation, input).await,
        result => result,
    }
}

pub async fn policy(
    api: &Api,
    hash: Option<Digest>,
    at_least: Option<Positions>,
) -> Result<policy::GetOutput, Failure> {
    let input = policy::GetInput { hash, at_least };
    api.call(OperationName::PolicyGet, &input).await
}

/// Activates a bundle, provided that the bundle `based_on` is still active.
pub async fn activate_policy(
    api: &Api,
    bundle: Bundle,
    based_on: Option<Digest>,
    message: Option<&str>,
) -> Result<policy::ActivateOutput, Failure> {
    let mut input = policy::ActivateInput {
        bundle,
        activated_by: None,
        based_on,
        message: message.map(str::to_owned),
    };
    let result = api.call(OperationName::PolicyActivate, &input).await;
    let Err(Failure::Rejected(rejection)) = &result else {
        return result;
    };
    // A server that is older than this client does not know these fields.
    let is_unknown = |path: &str| {
        let mut findings = rejection.findings.iter();
        findings.any(|it| it.path == path && it.code == compiler::schema::findings::UNKNOWN_MEMBER)
    };
    let based_on = input.based_on.take_if(|_| is_unknown("/basedOn"));
    let message = input.message.take_if(|_| is_unknown("/message"));
    if based_on.is_none() && message.is_none() {
        return result;
    }
    api.call(OperationName::PolicyActivate, &input).await
}

/// Lists the installed skills that the active policy no longer trusts. Returns `None` if the control plane did not
/// check them.
pub async fn untrusted_skills(api: &Api) -> Result<Option<Vec<skill::UntrustedSkill>>, Failure> {
    let mut untrusted = Vec::new();
    let mut input = skill::ListInput {
        include_disabled: None,
        limit: None,
        offset: None,
        cursor: None,
        at_least: None,
    };
    loop {
        let page: skill::ListOutput = api.call(OperationName::SkillList, &input).await?;
        let Some(found) = page.untrusted else {
            return Ok(None);
        };
        untrusted.extend(found);
        input.cursor = page.next_cursor;
        if input.cursor.is_none() {
            return Ok(Some(untrusted));
        }
    }
}

pub fn skill_identity(manifest: &SkillManifest) -> Result<(SkillKey, SkillVersion), Failure> {
    let malformed = |error| {
        Failure::Usage(format!(
            "invalid skill key or version in the manifest: {error}"
        ))
    };
    Ok((
        manifest.skill.key.parse().map_err(malformed)?,
        manifest.skill.version.parse().map_err(malformed)?,
    ))
}

pub async fn install_skill(
    api: &Api,
    manifest: SkillManifest,
    artifact_digest: String,
) -> Result<skill::InstallOutput, Failure> {
    request_install(api, manifest, artifact_digest, None).await
}

pub async fn request_install(
    api: &Api,
    manifest: SkillManifest,
    artifact_digest: String,
    lowering_reason: Option<String>,
) -> Result<skill::InstallOutput, Failure> {
    let (skill_key, version) = skill_identity(&manifest)?;
    let input = skill::InstallInput {
        skill_key,
        version,
        artifact_digest,
        manifest,
        metadata: None,
        lowering_reason,
    };
    api.call(OperationName::SkillInstall, &input).await
}

/// How much a trace includes. Each level adds to the previous one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TraceDetail {
    Events,
    Payloads,
    Secrets,
}

impl TraceDetail {
    pub const fn payloads(reveals_secrets: bool) -> Self {
        if reveals_secrets {
            Self::Secrets
        } else {
            Self::Payloads
        }
    }
}

pub async fn trace(
    api: &Api,
    execution_id: ExecutionId,
    detail: TraceDetail,
    at_least: Option<Positions>,
) -> Result<trace::GetOutput, Failure> {
    let has_payloads = detail != TraceDetail::Events;
    let input = trace::GetInput {
        execution_id,
        include_payloads: has_payloads.then_some(true),
        reveal_secrets: has_payloads.then_some(detail == TraceDetail::Secrets),
        step_id: None,
        after: None,
        limit: None,
        at_least,
    };
    api.call(OperationName::TraceGet, &input).await
}

/// Returns all principals of the caller's workspace.
pub async fn principals(
    api: &Api,
    include_revoked: bool,
) -> Result<Vec<principal::PrincipalSummary>, Failure> {
    let input = json!({ "includeRevoked": include_revoked });
    all_items(api, OperationName::PrincipalList, input).await
}

/// Returns `None` if the caller lacks the grant for a query.
pub fn if_permitted<T>(result: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match result {
        Err(failure) if failure.status() == Some(403) => Ok(None),
        result => result.map(Some),
    }
}

/// Returns the calls that wait for anyone's approval, without their payloads.
pub async fn waiting_calls(api: &Api) -> Result<Vec<ApprovalSummary>, Failure> {
    let input = json!({ "all": true, "omitPayloads": true, "limit": LIMIT_MAX });
    all_items(api, OperationName::ApprovalList, input).await
}

/// Cancels a call whose tool is gone, so that its agent and its approvers learn that before a vote that has no effect. Does
/// nothing if the call has ended.
pub async fn cancel_waiting(
    api: &Api,
    execution: ExecutionId,
    reason: &str,
) -> Result<Option<Positions>, Failure> {
    #[derive(Deserialize)]
    struct Output {
        position: Option<Positions>,
    }
    let input = json!({ "executionId": execution, "cancelledBy": api.principal, "reason": reason });
    match api
        .call::<Output>(OperationName::ExecutionCancel, &input)
        .await
    {
        Err(failure) if failure.status() == Some(409) => Ok(None),
        cancelled => Ok(cancelled?.position),
    }
}
