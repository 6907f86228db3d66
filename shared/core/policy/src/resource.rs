//! The name of an action in Cedar.

use contracts::ids::{ActionName, SkillKey};

/// Returns the Cedar ID of a skill's action.
pub fn resource_id(skill: &SkillKey, action: &ActionName) -> String {
    format!("{skill}/{action}")
}
