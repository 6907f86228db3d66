//! Installed actions, and the names under which agents see them.

use std::collections::BTreeMap;

use contracts::{
    canonical::Digest,
    ids::SkillKey,
    operations::action::{ActionSummary, ListInput, ListOutput},
    registry::OperationName,
};
use rmcp::ErrorData;

use crate::{api::Api, failure::Failure};

/// The most actions of one page.
const PAGE: u32 = 200;

/// The label of actions that were imported from an MCP server.
const MCP: &str = "mcp";

/// The longest name that every client takes.
const NAME_BYTES_MAX: usize = 64;

/// The digits that tell names apart which would otherwise be alike.
const DIGITS: usize = 8;

/// Stands between the skill and its action in a tool's name.
const BETWEEN: &str = "__";

/// One page of the actions of one skill, or of all.
pub async fn page(
    api: &Api,
    skill_key: Option<SkillKey>,
    cursor: Option<String>,
) -> Result<ListOutput, ErrorData> {
    query(api, None, skill_key, cursor).await
}

async fn query(
    api: &Api,
    text: Option<&str>,
    skill_key: Option<SkillKey>,
    cursor: Option<String>,
) -> Result<ListOutput, ErrorData> {
    let input = ListInput {
        text: text.map(str::to_owned),
        skill_key,
        limit: Some(PAGE),
        cursor,
        at_least: None,
    };
    let page = api.ask(OperationName::ActionList, &input).await;
    page.map_err(|failure| protocol_error(&failure))
}

/// The action that has this name.
pub async fn find(api: &Api, name: &str) -> Result<Option<ActionSummary>, ErrorData> {
    let skill = skill_of(name);
    let mut cursor = None;
    loop {
        let page = page(api, skill.clone(), cursor).await?;
        let mut items = page.items.into_iter();
        let found = items.find(|item| name_of(item) == name);
        if found.is_some() || page.next_cursor.is_none() {
            return Ok(found);
        }
        cursor = page.next_cursor;
    }
}

/// What was imported from MCP servers.
#[derive(Default)]
pub struct Attached {
    pub actions: Vec<ActionSummary>,
    /// The instructions of each server that has some, by skill.
    pub instructions: BTreeMap<SkillKey, String>,
}

pub async fn attached(api: &Api) -> Result<Attached, ErrorData> {
    let mut attached = Attached::default();
    let mut cursor = None;
    loop {
        let page = query(api, Some(MCP), None, cursor).await?;
        let mut descriptions = page.skill_descriptions.unwrap_or_default();
        for action in page.items.into_iter().filter(|it| it.labels.contains(MCP)) {
            let instructions = descriptions.remove_entry(&action.skill_key);
            attached.instructions.extend(instructions);
            attached.actions.push(action);
        }
        cursor = page.next_cursor;
        if cursor.is_none() {
            return Ok(attached);
        }
    }
}

/// A failure of the API, as an error of the protocol.
pub fn protocol_error(failure: &Failure) -> ErrorData {
    ErrorData::internal_error(failure.to_string(), None)
}

/// The name of an action as a tool, such as `support_refunds__refund`.
pub fn name_of(action: &ActionSummary) -> String {
    qualified(&action.skill_key, action.action.as_str())
}

/// A name with its skill in front. If the result could also stand for another name, digits of a digest
/// follow.
pub fn qualified(skill_key: &SkillKey, name: &str) -> String {
    let skill = skill_key.as_str();
    let plain = |c: char| c.is_ascii_alphanumeric() || c == '-';
    let is_plain = skill
        .split('.')
        .all(|part| !part.is_empty() && part.chars().all(plain))
        && !name.starts_with('_')
        && name.chars().all(|c| plain(c) || c == '_');
    let skill = skill.replace('.', "_");
    let full = format!("{skill}{BETWEEN}{name}");
    if is_plain && full.len() <= NAME_BYTES_MAX {
        return full;
    }
    let kept = full
        .chars()
        .map(|c| if plain(c) || c == '_' { c } else { '_' });
    let kept: String = kept.take(NAME_BYTES_MAX - DIGITS - 1).collect();
    let digits: String = Digest::of(format!("{skill_key}/{name}").as_bytes())
        .to_string()
        .chars()
        .take(DIGITS)
        .collect();
    format!("{kept}_{digits}")
}

/// The skill in a tool's name. `None` if any skill could have such a tool.
pub fn skill_of(name: &str) -> Option<SkillKey> {
    let (skill, action) = name.split_once(BETWEEN)?;
    let has_digits = action.rsplit_once('_').is_some_and(|(_, end)| {
        end.len() == DIGITS && end.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'))
    });
    if has_digits {
        return None;
    }
    skill.replace('_', ".").parse().ok()
}
