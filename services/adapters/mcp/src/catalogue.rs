//! Installed actions and the tool names that agents see.

use std::collections::BTreeMap;

use client::{api::Api, failure::Failure, retry::retry_if_rate_limited};
use contracts::{
    canonical::Digest,
    ids::SkillKey,
    operations::action::{ActionSummary, ListInput, ListOutput},
    registry::OperationName,
    truncate,
    wording::edit_distance,
};
use rmcp::ErrorData;

use crate::view::View;

/// The maximum number of actions per page.
const PAGE_SIZE: u32 = 200;

/// The label of actions that were imported from an MCP server.
const MCP: &str = "mcp";

/// The longest tool name that all clients accept.
const NAME_BYTES_MAX: usize = 64;

/// The number of hex digits of a digest that are appended to make a name unique.
const DIGEST_DIGITS: usize = 8;

/// The separator between the skill and the action in a tool name.
const SEPARATOR: &str = "__";

/// A set of actions to list.
pub(crate) struct Selection {
    skill: Option<SkillKey>,
    omits_denied: bool,
    label: Option<&'static str>,
}

impl Selection {
    /// Selects the actions that a request can name. Policy records its denial of those that are not offered.
    pub const fn installed(skill: Option<SkillKey>) -> Self {
        Self {
            skill,
            omits_denied: false,
            label: None,
        }
    }

    /// Selects the actions that policy could allow the caller.
    pub fn offered(skill: Option<SkillKey>) -> Self {
        Self {
            omits_denied: true,
            ..Self::installed(skill)
        }
    }

    /// Keeps only the actions that were imported from MCP servers.
    pub fn imported(self) -> Self {
        Self {
            label: Some(MCP),
            ..self
        }
    }
}

/// Fetches one page of actions, for one skill or for all skills.
pub async fn page(
    api: &Api,
    skill_key: Option<SkillKey>,
    cursor: Option<String>,
) -> Result<ListOutput, ErrorData> {
    query(api, &Selection::installed(skill_key), cursor).await
}

pub(crate) async fn query(
    api: &Api,
    selection: &Selection,
    cursor: Option<String>,
) -> Result<ListOutput, ErrorData> {
    let input = ListInput {
        omit_denied: selection.omits_denied.then_some(true),
        ask_all_servers: None,
        for_execution: None,
        text: selection.label.map(str::to_owned),
        skill_key: selection.skill.clone(),
        limit: Some(PAGE_SIZE),
        cursor,
        at_least: None,
    };
    let page = retry_if_rate_limited(|| api.call(OperationName::ActionList, &input)).await;
    page.map_err(|failure| protocol_error(&failure))
}

/// Finds the action with this tool name.
pub async fn find(api: &Api, view: &View, name: &str) -> Result<Option<ActionSummary>, ErrorData> {
    let skill = view.skill_of(name);
    let mut cursor = None;
    loop {
        let page = page(api, skill.clone(), cursor).await?;
        let mut items = page.items.into_iter();
        let found = items.find(|item| view.tool_name(item) == name);
        if found.is_some() || page.next_cursor.is_none() {
            return Ok(found);
        }
        cursor = page.next_cursor;
    }
}

pub async fn unknown_tool(api: &Api, view: &View, name: &str) -> ErrorData {
    let advice = unknown_tool_advice(api, view, name).await;
    ErrorData::invalid_params(format!("unknown tool `{name}`: {advice}"), None)
}

/// Returns advice for an unknown tool name: a similar name from the first page of its skill's actions, if there is one.
pub async fn unknown_tool_advice(api: &Api, view: &View, name: &str) -> String {
    let is_plausible = name.len() <= NAME_BYTES_MAX;
    let actions = if is_plausible {
        query(api, &Selection::offered(view.skill_of(name)), None)
            .await
            .ok()
    } else {
        None
    };
    let names = actions
        .iter()
        .flat_map(|it| &it.items)
        .map(|it| view.tool_name(it));
    let verb = if view.is_search { "search" } else { "list" };
    match names.map(|it| (edit_distance(&it, name), it)).min() {
        Some((1 | 2, similar)) => {
            format!("did you mean `{similar}`? If not, {verb} the tools again")
        }
        Some(_) | None => format!("{verb} the tools again"),
    }
}

/// All actions of a selection.
#[derive(Default)]
pub(crate) struct Listing {
    pub actions: Vec<ActionSummary>,
    /// The servers' instructions, by skill. Servers without instructions are omitted.
    pub instructions: BTreeMap<SkillKey, String>,
}

pub(crate) async fn fetch(api: &Api, selection: &Selection) -> Result<Listing, ErrorData> {
    let mut listing = Listing::default();
    let mut cursor = None;
    loop {
        let page = query(api, selection, cursor).await?;
        let mut descriptions = page.skill_descriptions.unwrap_or_default();
        let has_label = |it: &ActionSummary| {
            selection
                .label
                .is_none_or(|label| it.labels.contains(label))
        };
        for action in page.items.into_iter().filter(has_label) {
            let instructions = descriptions.remove_entry(&action.skill_key);
            listing.instructions.extend(instructions);
            listing.actions.push(action);
        }
        cursor = page.next_cursor;
        if cursor.is_none() {
            return Ok(listing);
        }
    }
}

/// Converts an API failure to an MCP error.
pub fn protocol_error(failure: &Failure) -> ErrorData {
    let message = if let Failure::Rejected(rejection) = failure {
        format!("{failure}: {}", rejection.detail)
    } else {
        failure.to_string()
    };
    ErrorData::internal_error(message, None)
}

/// Returns the tool name of an action, such as `support_refunds__refund`.
pub fn action_tool_name(action: &ActionSummary) -> String {
    qualify_name(&action.skill_key, action.action.as_str())
}

/// Prefixes a name with its skill. Appends a short digest if the result could be ambiguous or too long.
pub fn qualify_name(skill_key: &SkillKey, name: &str) -> String {
    let skill = skill_key.as_str();
    let plain = |c: char| c.is_ascii_alphanumeric() || c == '-';
    let is_plain = skill
        .split('.')
        .all(|part| !part.is_empty() && part.chars().all(plain))
        && !name.starts_with('_')
        && name.chars().all(|c| plain(c) || c == '_');
    let skill = skill.replace('.', "_");
    let full = format!("{skill}{SEPARATOR}{name}");
    if is_plain && full.len() <= NAME_BYTES_MAX {
        return full;
    }
    let prefix = full
        .chars()
        .map(|c| if plain(c) || c == '_' { c } else { '_' });
    let prefix: String = prefix.take(NAME_BYTES_MAX - DIGEST_DIGITS - 1).collect();
    let digest = Digest::of(format!("{skill_key}/{name}").as_bytes());
    let digits = truncate::chars(&digest.to_string(), DIGEST_DIGITS);
    format!("{prefix}_{digits}")
}

/// Extracts the skill from a tool name. Returns `None` if the name does not identify the skill.
pub fn extract_skill(name: &str) -> Option<SkillKey> {
    let (skill, action) = name.split_once(SEPARATOR)?;
    let has_digits = action.rsplit_once('_').is_some_and(|(_, end)| {
        end.len() == DIGEST_DIGITS && end.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'))
    });
    if has_digits {
        return None;
    }
    skill.replace('_', ".").parse().ok()
}
