//! The tools that a pattern such as `files/read_*` names.

use std::collections::BTreeMap;

use contracts::{
    bundle::ALL_TOOLS,
    ids::SkillKey,
    operations::{action::ActionSummary, several::Several},
    pattern::matches_pattern,
};
use policy::survey::Tool;
use skills::entry_point::is_reserved;

use crate::{cedar::literal, paths::Paths, problem::alternatives};

/// Matches every skill that is not built in.
const IS_INSTALLED: &str = r#"!(resource.skill like "core.*")"#;

/// A skill that rules can name.
#[derive(Debug, Clone)]
pub struct Skill {
    pub key: SkillKey,
    /// The name in rules. The parts of a large API share it.
    pub name: SkillKey,
    pub paths: Paths,
    /// Whether the project file lists it, so that no other version is installed without compiling the rules.
    pub is_pinned: bool,
    /// Empty if its server is unavailable. Rules can then name any of its tools, and nothing is compiled for them.
    pub actions: Vec<Action>,
}

#[derive(Debug, Clone)]
pub struct Action {
    pub tool: Tool,
    pub listed: ActionSummary,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// The actions whose names match a pattern, in every skill that is not built in or is installed later.
    AnySkill(String),
    /// The actions of a skill whose names match a pattern.
    Pattern(SkillKey, String),
    Action(SkillKey, String),
}

/// Adds installed actions, which must be ordered by skill, to the skills that rules can name.
pub fn add_installed<'a>(
    known: &mut BTreeMap<SkillKey, Skill>,
    actions: impl IntoIterator<Item = &'a ActionSummary>,
) {
    for listed in actions {
        let key = &listed.skill_key;
        let whole = known
            .keys()
            .find(|it| domain::skill::part_number(it, key.as_str()).is_some());
        let name = whole.unwrap_or(key).clone();
        let skill = known.entry(key.clone()).or_insert_with(|| Skill {
            key: key.clone(),
            name,
            paths: Paths::default(),
            is_pinned: false,
            actions: Vec::new(),
        });
        skill.actions.push(Action {
            tool: Tool::of(listed),
            listed: listed.clone(),
        });
    }
}

impl Scope {
    pub fn all() -> Self {
        Self::AnySkill(ALL_TOOLS.to_owned())
    }

    pub fn resolve_all(patterns: &Several<String>, skills: &[Skill]) -> Result<Vec<Self>, String> {
        let mut scopes = Vec::new();
        for pattern in patterns.iter() {
            scopes.extend(Self::resolve(pattern, skills)?);
        }
        Ok(scopes)
    }

    fn resolve(pattern: &str, skills: &[Skill]) -> Result<Vec<Self>, String> {
        if pattern == ALL_TOOLS || pattern == "*/*" {
            return Ok(vec![Self::all()]);
        }
        let (server, action) = split(pattern);
        if server == ALL_TOOLS && action.contains('*') {
            return Ok(vec![Self::AnySkill(action.to_owned())]);
        }
        let matching = skills.iter().filter(|it| {
            it.name.as_str() == server
                || it.key.as_str() == server
                || (server == "*" && !is_reserved(it.key.as_str()))
        });
        let matching: Vec<_> = matching.collect();
        if matching.is_empty() {
            let names = skills
                .iter()
                .map(|it| it.name.as_str())
                .filter(|it| !is_reserved(it));
            return Err(format!(
                "unknown tool `{server}`: {}",
                alternatives(server, names)
            ));
        }
        if server != ALL_TOOLS && matching.iter().all(|it| it.actions.is_empty()) {
            return Ok(Vec::new());
        }
        let scope = |skill: &&Skill| {
            if action.contains('*') {
                Self::Pattern(skill.key.clone(), action.to_owned())
            } else {
                Self::Action(skill.key.clone(), action.to_owned())
            }
        };
        let mut scopes: Vec<_> = matching
            .iter()
            .map(scope)
            .filter(|it| it.actions(skills).next().is_some())
            .collect();
        if scopes.is_empty() {
            let names = matching
                .iter()
                .flat_map(|it| &it.actions)
                .map(|it| &it.tool.action);
            return Err(format!(
                "`{server}` has no tool `{action}`: {}",
                alternatives(action, names)
            ));
        }
        if server == ALL_TOOLS {
            // Only the policies for single actions can lower a risk, so both kinds are needed.
            scopes.push(Self::AnySkill(action.to_owned()));
        }
        Ok(scopes)
    }

    pub(crate) const fn is_for_any_skill(&self) -> bool {
        matches!(self, Self::AnySkill(_))
    }

    /// Returns whether it is a pattern for any skill that no known action matches.
    pub(crate) fn awaits_tools(&self, skills: &[Skill]) -> bool {
        self.is_for_any_skill() && self.actions(skills).next().is_none()
    }

    /// Replaces a scope for any skill with the skills that are known now.
    pub(crate) fn by_skill(&self, skills: &[Skill]) -> Vec<Self> {
        match self {
            Self::AnySkill(pattern) if pattern.contains('*') => {
                let all = self.actions(skills);
                let mut scopes: Vec<_> = all
                    .map(|it| Self::Pattern(it.0.key.clone(), pattern.clone()))
                    .collect();
                scopes.dedup();
                scopes
            }
            // Each known action with this name has its own scope.
            Self::AnySkill(_) => Vec::new(),
            Self::Pattern(..) | Self::Action(..) => vec![self.clone()],
        }
    }

    /// Returns the key of its skill, or `*`, and the pattern for its actions.
    pub(crate) fn parts(&self) -> (&str, &str) {
        match self {
            Self::AnySkill(pattern) => (ALL_TOOLS, pattern),
            Self::Pattern(key, action) | Self::Action(key, action) => (key.as_str(), action),
        }
    }

    fn contains(&self, skill: &SkillKey, action: &str) -> bool {
        match self {
            Self::AnySkill(pattern) => {
                !is_reserved(skill.as_str()) && matches_pattern(pattern, action)
            }
            Self::Pattern(key, pattern) => key == skill && matches_pattern(pattern, action),
            Self::Action(key, name) => key == skill && name == action,
        }
    }

    pub fn actions<'a>(
        &self,
        skills: &'a [Skill],
    ) -> impl Iterator<Item = (&'a Skill, &'a Action)> {
        let all = skills
            .iter()
            .flat_map(|skill| skill.actions.iter().map(move |it| (skill, it)));
        all.filter(|(skill, action)| self.contains(&skill.key, action.tool.action.as_str()))
    }

    /// Returns whether every action of `other` is in this scope, including those that a later version adds.
    pub fn covers(&self, other: &Self) -> bool {
        match other {
            Self::AnySkill(action) => {
                matches!(self, Self::AnySkill(own) if matches_pattern(own, action))
            }
            // A `*` in the other pattern can be matched only by a `*` in this one.
            Self::Pattern(key, action) | Self::Action(key, action) => self.contains(key, action),
        }
    }

    /// Returns the entries that select these actions in a bundle's settings.
    pub fn bundle_entries(&self, skills: &[Skill]) -> Vec<String> {
        match self {
            Self::AnySkill(pattern) if pattern == "*" => self
                .by_skill(skills)
                .iter()
                .flat_map(|it| it.bundle_entries(skills))
                .collect(),
            Self::Pattern(key, pattern) if pattern == "*" => vec![key.to_string()],
            Self::AnySkill(_) | Self::Pattern(..) | Self::Action(..) => {
                self.actions(skills).map(|it| it.1.tool.name()).collect()
            }
        }
    }

    /// Returns the resource constraint of a policy, which lets the engine skip it for other skills.
    pub fn constraint(&self) -> String {
        match self {
            Self::AnySkill(_) => "resource".to_owned(),
            Self::Pattern(key, _) => format!("resource in Skill::{}", literal(key.as_str())),
            Self::Action(key, action) => format!(
                "resource == SkillAction::{}",
                literal(&format!("{key}/{action}"))
            ),
        }
    }

    /// Returns the tests that a policy needs in addition to [`Self::constraint`].
    pub fn remaining_tests(&self) -> Vec<String> {
        let (skill, action) = self.parts();
        let mut tests = Vec::from_iter((skill == ALL_TOOLS).then(|| IS_INSTALLED.to_owned()));
        if action != "*" && !matches!(self, Self::Action(..)) {
            tests.push(format!("resource.name like {}", literal(action)));
        }
        tests
    }
}

/// Splits a pattern into its server and its tool. Agents see `files/write_file` as `files__write_file`.
pub fn split(pattern: &str) -> (&str, &str) {
    let parts = pattern.split_once('/').or_else(|| pattern.split_once("__"));
    parts.unwrap_or((pattern, "*"))
}
