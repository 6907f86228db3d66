//! `controlPlane.action.list`

use std::collections::{BTreeMap, BTreeSet};

use auth::principals::Principal;
use compiler::{
    schema::findings::INVALID_VALUE,
    skills::{EntryPoint, InstalledSkill},
};
use contracts::{
    ids::{ActionName, SkillKey, WorkspaceId},
    manifest::ActionDefinition,
    operations::{
        action::{ActionSummary, ListInput, ListOutput},
        bounds::SEARCH_CHARS_MAX,
    },
    position::{Position, Positions, StreamId},
    problem::Problem,
    registry::OperationName,
};
use domain::catalogue::Catalogue;
use futures::future::join_all;
use tokio::time::Instant;

use super::{Findings, cursor::List, skill::unconfirmed};
use crate::{api::Api, log};

/// An action of an installed skill.
struct Offered<'c> {
    skill: &'c InstalledSkill,
    name: &'c ActionName,
    action: &'c ActionDefinition,
}

/// Lists the actions of the skills that plans currently compile against.
pub async fn list(
    api: &Api,
    principal: &Principal,
    input: ListInput,
) -> Result<ListOutput, Problem> {
    let workspace = &principal.workspace;
    let pages = List::of(OperationName::ActionList, workspace, &input);
    let mut findings = Findings::default();
    let limit = findings.limit(input.limit);
    let after = pages.read(input.cursor.as_deref(), after, &mut findings);
    if let Some(text) = &input.text
        && !(1..=SEARCH_CHARS_MAX).contains(&text.chars().count())
    {
        let message = format!("use 1 to {SEARCH_CHARS_MAX} characters");
        findings.add("/text", INVALID_VALUE, message);
    }
    findings.none()?;
    if let Some(wanted) = &input.at_least {
        api.reached.check(wanted)?;
        log::is_reached(&api.host, wanted).await?;
    }
    let catalogue = api.host.catalogue.confirmed_since(Instant::now()).await;
    let catalogue = catalogue.map_err(|error| unconfirmed(&error))?;
    let _turn = api.turns.take(principal).await?;
    let text = input.text.map(|text| text.to_lowercase());
    let is_wanted = |offered: &Offered<'_>| {
        let key = &offered.skill.pin.key;
        input.skill_key.as_ref().is_none_or(|wanted| wanted == key)
            && text.as_deref().is_none_or(|text| offered.says(text))
    };
    let mut found = offered(&catalogue, workspace);
    found.retain(is_wanted);
    let total = found.len() as u64;
    if let Some(after) = after {
        found.retain(|offered| offered.place() > (&after.0, &after.1));
    }
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let more = found.len() > limit;
    found.truncate(limit);
    let last = found.last().filter(|_| more);
    let next_cursor =
        last.map(|last| pages.after(&format!("{} {}", last.skill.pin.key, last.name)));
    let served = served(api, workspace, &found).await;
    let summary = |offered: &Offered<'_>| offered.summary(&served);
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
        position: Some(Positions::from(Position {
            stream: StreamId::Catalogue,
            sequence: catalogue.sequence(),
        })),
    })
}

/// Returns all actions that a plan may use, ordered by skill and then by name.
fn offered<'c>(catalogue: &'c Catalogue, workspace: &'c WorkspaceId) -> Vec<Offered<'c>> {
    let usable = catalogue.usable(workspace);
    let keys: BTreeSet<&SkillKey> = usable.map(|skill| &skill.pin.key).collect();
    let skills = keys
        .into_iter()
        .filter_map(|key| catalogue.resolve(workspace, key, None));
    let actions = skills.flat_map(|skill| {
        let actions = skill.metadata.actions.iter();
        actions.map(move |(name, action)| Offered {
            skill,
            name,
            action,
        })
    });
    actions.collect()
}

/// Checks whether a worker is connected for each entry point. Each entry point is queried only once.
async fn served<'c>(
    api: &Api,
    workspace: &WorkspaceId,
    offered: &[Offered<'c>],
) -> BTreeMap<&'c str, Option<bool>> {
    let names: BTreeSet<&str> = offered
        .iter()
        .filter_map(|offered| match &offered.skill.entry_point {
            EntryPoint::Nats(name) => Some(name.as_str()),
            EntryPoint::Builtin(_) => None,
        })
        .collect();
    let asked = names.into_iter().map(async |name| {
        let journal = api.host.journal.as_ref();
        (name, api.workers.serve(journal, workspace, name).await)
    });
    join_all(asked).await.into_iter().collect()
}

impl Offered<'_> {
    fn place(&self) -> (&SkillKey, &ActionName) {
        (&self.skill.pin.key, self.name)
    }

    fn uses(&self) -> String {
        format!("{}/{}", self.skill.pin.key, self.name)
    }

    /// Returns whether the name, a description or a label contains `text`, which must be lowercase.
    fn says(&self, text: &str) -> bool {
        let descriptions = [&self.action.description, &self.skill.metadata.description];
        let descriptions = descriptions.into_iter().flatten();
        let words = descriptions.chain(&self.action.labels);
        self.uses().to_lowercase().contains(text)
            || words
                .into_iter()
                .any(|words| words.to_lowercase().contains(text))
    }

    fn summary(&self, served: &BTreeMap<&str, Option<bool>>) -> ActionSummary {
        let action = self.action;
        ActionSummary {
            uses: self.uses(),
            skill_key: self.skill.pin.key.clone(),
            version: self.skill.pin.version.clone(),
            action: self.name.clone(),
            input: action.input.clone(),
            output: action.output.clone(),
            effect: action.effect,
            risk: action.risk,
            labels: action.labels.clone(),
            description: action.description.clone(),
            mcp: action.mcp.clone(),
            visible: (!action.visible.is_empty()).then(|| action.visible.keys().cloned().collect()),
            is_served: match &self.skill.entry_point {
                EntryPoint::Builtin(_) => Some(true),
                EntryPoint::Nats(name) => served.get(name.as_str()).copied().flatten(),
            },
        }
    }
}

/// Parses the last action of the previous page from its cursor.
fn after(key: &str) -> Option<(SkillKey, ActionName)> {
    let (skill, action) = key.split_once(' ')?;
    Some((skill.parse().ok()?, action.parse().ok()?))
}
