//! `controlPlane.action.list`

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use auth::principals::Principal;
use compiler::skills::{EntryPoint, InstalledSkill};
use contracts::{
    event::Event,
    ids::{ActionName, ExecutionId, SkillKey, WorkspaceId},
    manifest::ActionDefinition,
    operations::action::{ActionSummary, ListInput, ListOutput},
    problem::{Code, Problem},
    registry::OperationName,
};
use domain::catalogue::Catalogue;
use futures::future::join_all;
use policy::{offered::Offer, usable::ActionFilter};

use super::{Findings, cursor::ListId, policy::engines::Bundle};
use crate::{log, ownership, query_context::Api, workers::Survey};

/// The number of queries that one skill sends to the broker at a time.
const CONCURRENT_CHECKS: usize = 64;

/// An action of an installed skill.
struct AvailableAction<'c> {
    skill: &'c InstalledSkill,
    name: &'c ActionName,
    definition: &'c ActionDefinition,
}

/// Lists the actions that a plan compiled now could use.
pub async fn list(
    api: &Api,
    principal: &Principal,
    input: ListInput,
) -> Result<ListOutput, Problem> {
    let workspace = &principal.workspace;
    let list_id = ListId::of(OperationName::ActionList, workspace, &input);
    let mut findings = Findings::default();
    let limit = findings.limit(input.limit);
    let after = list_id.read(input.cursor.as_deref(), parse_cursor, &mut findings);
    findings.search_text("/text", input.text.as_deref());
    findings.finish()?;
    if let Some(wanted) = &input.at_least {
        api.read_position.check(wanted)?;
        log::ensure_reached(&api.host, wanted).await?;
    }
    let catalogue = log::catalogue(&api.host).await?;
    let usable = match input.for_execution {
        Some(id) => Some(usable_actions(api, principal, id, Arc::clone(&catalogue)).await?),
        None => None,
    };
    let denied = if input.omit_denied == Some(true) {
        denied_actions(api, principal, Arc::clone(&catalogue)).await?
    } else {
        BTreeMap::new()
    };
    let _permit = api.limiter.acquire(principal).await?;
    let text = input.text.map(|text| text.to_lowercase());
    let matches_filter = |available: &AvailableAction<'_>| {
        let key = &available.skill.pin.key;
        input.skill_key.as_ref().is_none_or(|wanted| wanted == key)
            && !denied
                .get(key)
                .is_some_and(|it| it.contains(available.name))
            && usable
                .as_ref()
                .is_none_or(|it| it.contains(&available.qualified_name()))
            && text
                .as_deref()
                .is_none_or(|text| available.contains_text(text))
    };
    let mut found = available_actions(&catalogue, workspace);
    found.retain(matches_filter);
    let total = found.len() as u64;
    if let Some(after) = after {
        found.retain(|available| available.sort_key() > (&after.0, &after.1));
    }
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let more = found.len() > limit;
    found.truncate(limit);
    let last = if more { found.last() } else { None };
    let next_cursor =
        last.map(|last| list_id.cursor_after(&format!("{} {}", last.skill.pin.key, last.name)));
    let survey = Survey {
        workers: &api.workers,
        journal: api.host.journal.as_ref(),
        asks_all_servers: input.ask_all_servers == Some(true),
    };
    let (connected, changed) = futures::join!(
        check_workers(&survey, workspace, &found),
        changed_tools(&survey, workspace, &found)
    );
    let summary = |available: &AvailableAction<'_>| ActionSummary {
        is_tool_changed: changed
            .contains(&available.qualified_name())
            .then_some(true),
        ..available.summary(&connected)
    };
    let skills: BTreeMap<_, _> = found
        .iter()
        .map(|it| (&it.skill.pin.key, it.skill))
        .collect();
    let descriptions = skills
        .into_iter()
        .filter_map(|(key, skill)| Some((key.clone(), skill.metadata.description.clone()?)));
    Ok(ListOutput {
        skill_descriptions: Some(descriptions.collect()),
        items: found.iter().map(summary).collect(),
        total,
        next_cursor,
        position: Some(log::catalogue_position(catalogue.sequence())),
    })
}

/// Returns the actions of each skill that policy always denies to the caller over MCP.
async fn denied_actions(
    api: &Api,
    principal: &Principal,
    catalogue: Arc<Catalogue>,
) -> Result<BTreeMap<SkillKey, Arc<BTreeSet<ActionName>>>, Problem> {
    let bundle = active_bundle(api, principal, &catalogue).await?;
    let permit = api.limiter.acquire(principal).await?;
    let workspace = principal.workspace.clone();
    let caller = principal.actor.clone();
    let evaluation = api.engines.evaluate(permit, bundle, move |engine| {
        let offer = engine.map(|engine| Offer {
            engine,
            catalogue: &catalogue,
            workspace: &workspace,
            caller: &caller,
        });
        let denied = |skill: &InstalledSkill| match &offer {
            Some(offer) => offer.denied_actions(skill),
            None => Arc::new(skill.metadata.actions.keys().cloned().collect()),
        };
        current_skills(&catalogue, &workspace)
            .map(|it| (it.pin.key.clone(), denied(it)))
            .collect()
    });
    evaluation.await
}

async fn active_bundle(
    api: &Api,
    principal: &Principal,
    catalogue: &Catalogue,
) -> Result<Option<Bundle>, Problem> {
    let Some(hash) = catalogue.policy_version(&principal.workspace) else {
        return Ok(None);
    };
    super::policy::bundle(api, principal, hash, catalogue.sequence())
        .await
        .map(Some)
}

/// Returns the names of the actions that a draft for the execution can use.
async fn usable_actions(
    api: &Api,
    principal: &Principal,
    id: ExecutionId,
    catalogue: Arc<Catalogue>,
) -> Result<BTreeSet<String>, Problem> {
    principal.authorize(OperationName::ExecutionGet.entry(), &serde_json::Map::new())?;
    ownership::require(
        api,
        principal,
        ownership::limit(principal, OperationName::ExecutionGet),
        id,
    )
    .await?;
    let permit = api.engines.acquire_for_explanation(principal).await?;
    let first = log::execution(api, principal, id, None)
        .await?
        .events
        .into_iter()
        .next();
    let Some(Event::IntentReceived(intent)) = first.map(|it| it.event) else {
        return Err(Problem::of(Code::ExecutionCorrupt));
    };
    let workspace = principal.workspace.clone();
    let drafter = principal.actor.clone();
    let now = api.host.now();
    let bundle = active_bundle(api, principal, &catalogue).await?;
    let evaluation = api.engines.evaluate(permit, bundle, move |engine| {
        let Some(engine) = engine else {
            return BTreeSet::new();
        };
        let filter = ActionFilter {
            engine,
            catalogue: &catalogue,
            workspace: &workspace,
            intent: &intent,
            drafter: &drafter,
            now,
        };
        let mut actions = available_actions(&catalogue, &workspace);
        actions.retain(|it| {
            it.skill.entry_point != EntryPoint::Caller && filter.allows(&it.skill.pin, it.name)
        });
        actions
            .iter()
            .map(AvailableAction::qualified_name)
            .collect()
    });
    evaluation.await
}

/// Describes all actions that a plan may use, without the state of their workers.
pub(super) fn installed(catalogue: &Catalogue, workspace: &WorkspaceId) -> Vec<ActionSummary> {
    let available = available_actions(catalogue, workspace);
    let unknown = BTreeMap::new();
    available.iter().map(|it| it.summary(&unknown)).collect()
}

/// Returns all actions that a plan may use, ordered by skill and then by name.
fn available_actions<'c>(
    catalogue: &'c Catalogue,
    workspace: &'c WorkspaceId,
) -> Vec<AvailableAction<'c>> {
    let actions = current_skills(catalogue, workspace).flat_map(|skill| {
        let actions = skill.metadata.actions.iter();
        actions.map(move |(name, action)| AvailableAction {
            skill,
            name,
            definition: action,
        })
    });
    actions.collect()
}

/// Returns the version of each skill that a plan uses by default.
fn current_skills<'c>(
    catalogue: &'c Catalogue,
    workspace: &'c WorkspaceId,
) -> impl Iterator<Item = &'c InstalledSkill> {
    let usable = catalogue.available_skills(workspace);
    let keys: BTreeSet<&SkillKey> = usable.map(|skill| &skill.pin.key).collect();
    keys.into_iter()
        .filter_map(|key| catalogue.resolve(workspace, key, None))
}

/// Checks whether a worker is connected for each entry point. Each entry point is queried only once.
async fn check_workers<'c>(
    survey: &Survey<'_>,
    workspace: &WorkspaceId,
    available: &[AvailableAction<'c>],
) -> BTreeMap<&'c str, Option<bool>> {
    let names: BTreeSet<&str> = available
        .iter()
        .filter_map(|available| match &available.skill.entry_point {
            EntryPoint::Nats(name) => Some(name.as_str()),
            EntryPoint::Builtin(_) | EntryPoint::Caller => None,
        })
        .collect();
    let checks = names
        .into_iter()
        .map(async |name| (name, survey.is_connected(workspace, name).await));
    join_all(checks).await.into_iter().collect()
}

/// Returns the names of the actions whose MCP tools have changed. Actions are queried only if their skill has any.
async fn changed_tools(
    survey: &Survey<'_>,
    workspace: &WorkspaceId,
    available: &[AvailableAction<'_>],
) -> BTreeSet<String> {
    let skills = available.chunk_by(|one, next| one.skill.pin == next.skill.pin);
    let checks = skills.map(async |actions| {
        let Some(tool) = actions.iter().find(|it| it.definition.mcp.is_some()) else {
            return Vec::new();
        };
        if !survey.is_tool_changed(workspace, tool.skill, None).await {
            return Vec::new();
        }
        let mut changed = Vec::new();
        for batch in actions.chunks(CONCURRENT_CHECKS) {
            let checks = batch.iter().map(async |action| {
                let is_changed =
                    survey.is_tool_changed(workspace, action.skill, Some(action.name.as_str()));
                is_changed.await.then(|| action.qualified_name())
            });
            changed.extend(join_all(checks).await.into_iter().flatten());
        }
        changed
    });
    join_all(checks).await.into_iter().flatten().collect()
}

impl AvailableAction<'_> {
    fn sort_key(&self) -> (&SkillKey, &ActionName) {
        (&self.skill.pin.key, self.name)
    }

    fn qualified_name(&self) -> String {
        format!("{}/{}", self.skill.pin.key, self.name)
    }

    /// Returns whether the name, a description or a label contains `text`, which must be lowercase.
    fn contains_text(&self, text: &str) -> bool {
        let descriptions = [
            &self.definition.description,
            &self.skill.metadata.description,
        ];
        let descriptions = descriptions.into_iter().flatten();
        let words = descriptions.chain(&self.definition.labels);
        self.qualified_name().to_lowercase().contains(text)
            || words
                .into_iter()
                .any(|words| words.to_lowercase().contains(text))
    }

    fn summary(&self, connected: &BTreeMap<&str, Option<bool>>) -> ActionSummary {
        ActionSummary {
            is_served: match &self.skill.entry_point {
                EntryPoint::Builtin(_) | EntryPoint::Caller => Some(true),
                EntryPoint::Nats(name) => connected.get(name.as_str()).copied().flatten(),
            },
            ..self.skill.summarize(self.name, self.definition)
        }
    }
}

/// Parses the last action of the previous page from its cursor.
fn parse_cursor(key: &str) -> Option<(SkillKey, ActionName)> {
    let (skill, action) = key.split_once(' ')?;
    Some((skill.parse().ok()?, action.parse().ok()?))
}
