//! `controlPlane.skill.list` and `.verify`

mod trust;

use std::cmp::Reverse;

use auth::principals::Principal;
use compiler::schema::findings::INVALID_VALUE;
use contracts::{
    events::RULES_VERSION,
    ids::WorkspaceId,
    operations::skill::{
        ListInput, ListOutput, PlaybookSummary, SkillStatus, SkillSummary, VerifyInput,
        VerifyOutput,
    },
    problem::Problem,
    registry::OperationName,
    subject::AggregateId,
};
use domain::catalogue::Catalogue;
use domain::skill::Skill;
use host::aggregate::load_confirmed;
use policy::verifier::check_skill;
use semver::Version;
use skills::verify::Request;

use super::{Findings, cursor::ListId};
use crate::{
    database::read::catalogue::ListedSkill,
    log::{self, load_error},
    query_context::Api,
};

/// Lists the skills that the workspace may use: its own, shared and built-in skills. They are ordered by key, then
/// by version, newest first. `includeDisabled` adds disabled, requested and rejected skills.
pub async fn list(
    api: &Api,
    principal: &Principal,
    input: ListInput,
) -> Result<ListOutput, Problem> {
    let list_id = ListId::of(OperationName::SkillList, &principal.workspace, &input);
    let mut findings = Findings::default();
    let limit = findings.limit(input.limit);
    if input.cursor.is_some() && input.offset.is_some() {
        findings.add(
            "/offset",
            INVALID_VALUE,
            "specify either `cursor` or `offset`, not both",
        );
    }
    let after = list_id.read(input.cursor.as_deref(), parse_cursor, &mut findings);
    findings.finish()?;
    api.read_position
        .wait_for_lists(input.at_least.as_ref())
        .await?;
    let (mut skills, position) = api.reader.skills(&principal.workspace).await?;
    if input.include_disabled != Some(true) {
        skills.retain(|listed| listed.skill.status == SkillStatus::Installed);
    }
    skills.sort_by_cached_key(sort_key_of);
    let total = skills.len() as u64;
    if let Some(after) = after {
        skills.retain(|listed| sort_key_of(listed) > after);
    }
    let offset = usize::try_from(input.offset.unwrap_or(0)).unwrap_or(usize::MAX);
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let mut following = skills.into_iter().skip(offset);
    let items: Vec<_> = following.by_ref().take(limit).collect();
    let has_more = following.next().is_some();
    let last = if has_more { items.last() } else { None };
    // The list comes from the read model, so it remains available when the log is not.
    let catalogue = log::catalogue(&api.host).await.ok();
    let untrusted = catalogue.as_ref().map(|catalogue| {
        let check = |listed| trust::check(catalogue, &principal.workspace, listed, api.host.now());
        items.iter().filter_map(check).collect()
    });
    Ok(ListOutput {
        untrusted,
        next_cursor: last.map(|last| list_id.cursor_after(&key(last))),
        items: items
            .into_iter()
            .map(|listed| with_details(listed, &principal.workspace, catalogue.as_deref()))
            .collect(),
        total,
        position: Some(position),
    })
}

fn with_details(
    listed: ListedSkill,
    workspace: &WorkspaceId,
    catalogue: Option<&Catalogue>,
) -> SkillSummary {
    let ListedSkill { skill, is_shared } = listed;
    let current = catalogue
        .and_then(|it| it.resolve(workspace, &skill.skill_key, None))
        .filter(|it| it.pin.version == skill.version);
    let playbooks = current.into_iter().flat_map(|it| &it.metadata.playbooks);
    let playbooks: Vec<_> = playbooks
        .map(|(name, it)| PlaybookSummary {
            name: name.clone(),
            params: it.params.clone(),
            description: it.description.clone(),
        })
        .collect();
    SkillSummary {
        shared: (is_shared && skill.installed_at.is_some() && !workspace.is_global())
            .then_some(true),
        playbooks: (!playbooks.is_empty()).then_some(playbooks),
        ..skill
    }
}

/// The sort key of a skill: its key, its version, and whether it is shared. These parts identify a row and never
/// change, so the order is unique and stable. The version is also included as a string, in case it cannot be
/// parsed. A shared skill may have the same key and version as one of the workspace's own.
type SortKey = (String, Reverse<Option<Version>>, String, bool);

fn sort_key_of(ListedSkill { skill, is_shared }: &ListedSkill) -> SortKey {
    build_sort_key(skill.skill_key.as_str(), skill.version.as_str(), *is_shared)
}

fn build_sort_key(key: &str, version: &str, is_shared: bool) -> SortKey {
    let compared = Reverse(Version::parse(version).ok());
    (key.to_owned(), compared, version.to_owned(), is_shared)
}

fn key(ListedSkill { skill, is_shared }: &ListedSkill) -> String {
    let owner = if *is_shared { SHARED } else { OWN };
    format!("{} {} {owner}", skill.skill_key, skill.version)
}

const OWN: &str = "own";
const SHARED: &str = "shared";

fn parse_cursor(text: &str) -> Option<SortKey> {
    let mut parts = text.split(' ');
    let key = parts.next()?;
    let version = parts.next()?;
    let owner = parts.next()?;
    let is_shared = match owner {
        OWN => false,
        SHARED => true,
        _ => return None,
    };
    parts
        .next()
        .is_none()
        .then(|| build_sort_key(key, version, is_shared))
}

/// Verifies a skill against the active bundle's trust document and the installed skills. Nothing is recorded.
pub async fn verify(
    api: &Api,
    principal: &Principal,
    input: VerifyInput,
) -> Result<VerifyOutput, Problem> {
    let workspace = &principal.workspace;
    let catalogue = log::catalogue(&api.host).await?;
    let aggregate = AggregateId::skill(workspace.clone(), &input.skill_key);
    let loaded = load_confirmed::<Skill>(&*api.host.journal, &aggregate).await;
    let skill = loaded.map_err(load_error)?;
    let now = api.host.now();
    let workspace = workspace.clone();
    let permit = api.limiter.acquire(principal).await?;
    // Use a blocking thread, because the check compiles the skill's schemas, which can be slow.
    let checking = permit.run_blocking(move || {
        let request = Request {
            skill_key: &input.skill_key,
            version: &input.version,
            artifact_digest: &input.artifact_digest,
            manifest: &input.manifest,
        };
        let mut checked = check_skill(&workspace, &skill, &request, RULES_VERSION, &catalogue, now);
        // Skip the review for a version that is already installed, because it may always be reinstalled unchanged.
        if !skill.installed.contains_key(request.version.as_str()) {
            let issues = skills::review::issues(request.manifest);
            checked.report.verified &= issues.is_empty();
            checked.report.issues.extend(issues);
        }
        checked
    });
    let checked = checking.await?;
    let report = checked.report;
    let codes: Vec<&str> = report
        .issues
        .iter()
        .map(|issue| issue.code.as_str())
        .collect();
    Ok(VerifyOutput {
        verified: report.verified,
        verified_at: now,
        signature_verified: Some(report.signature_verified),
        publisher_trusted: Some(report.publisher_trusted),
        compatibility_verified: Some(report.compatibility_verified),
        manifest_digest: checked.manifest_digest,
        reason: (!codes.is_empty()).then(|| codes.join(", ")),
        issues: (!report.issues.is_empty()).then_some(report.issues),
        position: Some(log::catalogue_position(checked.catalogue)),
    })
}
