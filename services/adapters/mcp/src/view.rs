//! Which skills an endpoint serves, and under which names.

use contracts::{ids::SkillKey, manifest::McpListing, operations::action::ActionSummary};

use crate::{catalogue, declaration, plans, search};

/// A view only presents actions. It neither allows nor denies any.
#[derive(Debug, Clone, Default)]
pub struct View {
    /// Serves only this skill, with its server's own names and instructions.
    pub skill: Option<SkillKey>,
    /// Offers a search instead of listing every tool.
    pub is_search: bool,
}

impl View {
    /// A tool whose original name is that of a built-in tool keeps its prefix.
    pub(crate) fn tool_name(&self, action: &ActionSummary) -> String {
        let mut original = action.action.as_str();
        if let Some(McpListing::Tool(listing)) = &action.mcp
            && let Some(name) = listing.get("name").and_then(|it| it.as_str())
        {
            original = name;
        }
        if self.skill.is_none() || self.is_reserved(original) {
            return catalogue::action_tool_name(action);
        }
        original.to_owned()
    }

    pub(crate) fn prompt_name(&self, skill: &SkillKey, original: &str) -> String {
        match self.skill {
            Some(_) => original.to_owned(),
            None => catalogue::qualify_name(skill, original),
        }
    }

    /// Returns the skill of the tool or prompt with this name, if the name identifies it.
    pub(crate) fn skill_of(&self, name: &str) -> Option<SkillKey> {
        self.skill
            .clone()
            .or_else(|| catalogue::extract_skill(name))
    }

    fn is_reserved(&self, name: &str) -> bool {
        plans::is_built_in(self, name)
            || name == declaration::TOOL
            || (self.is_search && [search::SEARCH, search::CALL].contains(&name))
    }
}
