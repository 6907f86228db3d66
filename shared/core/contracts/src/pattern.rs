//! Patterns for actions, such as `files/read_*` or `*/delete*`.

use crate::{
    bundle::ALL_TOOLS,
    ids::{ActionName, SkillKey, is_reserved_key},
};

/// Returns whether a pattern names an action. Before the slash, `*` stands for every skill that is not built in.
pub fn matches_action(pattern: &str, skill: &SkillKey, action: &ActionName) -> bool {
    pattern.split_once('/').is_some_and(|(key, name)| {
        let has_skill =
            key == skill.as_str() || (key == ALL_TOOLS && !is_reserved_key(skill.as_str()));
        has_skill && matches_pattern(name, action.as_str())
    })
}

/// Matches a name against a pattern in which `*` stands for any text.
pub fn matches_pattern(pattern: &str, name: &str) -> bool {
    let mut parts = pattern.split('*');
    let Some(mut rest) = name.strip_prefix(parts.next().unwrap_or_default()) else {
        return false;
    };
    let Some(last) = parts.next_back() else {
        return rest.is_empty();
    };
    for part in parts {
        match rest.split_once(part) {
            Some((_, after)) => rest = after,
            None => return false,
        }
    }
    rest.ends_with(last)
}
