//! What the policies of a loaded bundle refer to: approvers, skills, actions, inputs and budgets. Checks use this to find
//! rules that can never match.

use std::collections::BTreeSet;

use contracts::facts::Eligible;

use crate::{
    annotations::Annotations,
    approval::APPROVE_GRANT,
    dependencies::{self, InputFact},
    engine::Engine,
};

impl Engine {
    /// Returns the quorum and the eligible approvers of each policy that specifies either, or a high risk.
    pub fn approvers(&self) -> impl Iterator<Item = (&str, u32, BTreeSet<Eligible>)> {
        self.policies.iter().filter_map(|(id, policy)| {
            let annotations = &policy.annotations;
            if annotations.quorum.is_none()
                && annotations.approvers.is_none()
                && annotations.risk != Some(contracts::plan::RiskTier::High)
            {
                return None;
            }
            let default_approvers = || BTreeSet::from([Eligible::Grant(APPROVE_GRANT.to_owned())]);
            let eligible = annotations
                .approvers
                .clone()
                .unwrap_or_else(default_approvers);
            Some((id.as_str(), annotations.quorum.unwrap_or(1), eligible))
        })
    }

    pub fn threshold(&self, name: &str) -> Option<i64> {
        self.thresholds.get(name).copied()
    }

    /// Returns the name of the file that contains a policy, and the policy's annotations.
    pub fn source(&self, id: &str) -> Option<(&str, &Annotations)> {
        let policy = self.policies.get(id)?;
        Some((&policy.file, &policy.annotations))
    }

    /// Returns the skills and actions that policies reference, such as `shop` and `shop/refund`, each with the
    /// policy's ID.
    pub fn referenced_resources(&self) -> impl Iterator<Item = (&str, String)> {
        let resources = self
            .resources()
            .filter(|(_, kind, name)| *kind == entity_type_of(name));
        resources.map(|(id, _, name)| (id, name))
    }

    /// Describes each entity literal whose type does not match its name, such as `Skill::"shop/refund"`.
    /// `action_of_tool` resolves an MCP tool name, which users often write instead of the action.
    pub fn misused_resources(
        &self,
        action_of_tool: impl Fn(&str) -> Option<String>,
    ) -> impl Iterator<Item = String> {
        let misused = self
            .resources()
            .filter(|(_, kind, name)| *kind != entity_type_of(name));
        misused.map(move |(id, kind, name)| {
            let meant = action_of_tool(&name).unwrap_or_else(|| name.clone());
            let expected = entity_type_of(&meant);
            format!("policy `{id}` references `{kind}::{name:?}`, which matches nothing: use `{expected}::{meant:?}`")
        })
    }

    /// Returns the policy ID, entity type and entity ID of each skill or action literal.
    fn resources(&self) -> impl Iterator<Item = (&str, String, String)> {
        self.literals(&["Skill", "SkillAction"])
    }

    /// Returns the policy ID, entity type and entity ID of each entity literal that has one of these types.
    pub fn literals(&self, types: &[&str]) -> impl Iterator<Item = (&str, String, String)> {
        self.policies.iter().flat_map(move |(id, policy)| {
            let parsed = cedar_policy::Policy::parse(None, &policy.text).ok();
            let entities = parsed.map(|it| it.entity_literals()).unwrap_or_default();
            let named = entities.into_iter().map(|it| {
                (
                    id.as_str(),
                    it.type_name().basename().to_owned(),
                    it.id().unescaped().to_owned(),
                )
            });
            named.filter(|(_, kind, _)| types.contains(&kind.as_str()))
        })
    }

    /// Returns the strings that policies compare with an attribute of `resource`, each with the policy's ID.
    pub fn compared_with(&self, attribute: &str) -> impl Iterator<Item = (&str, String)> {
        self.syntax_trees().flat_map(move |(id, tree)| {
            let strings = dependencies::strings_compared_with(tree, attribute);
            strings.into_iter().map(move |text| (id, text))
        })
    }

    /// Describes each input or budget that a policy tests for but the bundle does not declare. Such a test is valid
    /// Cedar, and always false.
    pub fn undeclared_names(&self) -> impl Iterator<Item = String> {
        self.syntax_trees().flat_map(move |(id, tree)| {
            let names = dependencies::accessed_names(tree).into_iter();
            let undeclared = names.filter(move |(group, name)| match group.as_str() {
                "inputs" => !self.input_names().any(|it| it == name),
                _ => !self.limits.contains_key(name),
            });
            undeclared.map(move |(group, name)| {
                format!("policy `{id}` tests `context.{group}.{name}`, which is not declared: check `{group}` in `bundle.json`")
            })
        })
    }

    /// Returns each policy in Cedar's JSON format, with its ID.
    pub(crate) fn syntax_trees(&self) -> impl Iterator<Item = (&str, &serde_json::Value)> {
        self.policies
            .iter()
            .filter_map(|(id, policy)| Some((id.as_str(), policy.syntax_tree()?)))
    }

    /// Returns a (policy ID, input name) pair for each input that a policy reads.
    pub fn referenced_inputs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.policies.iter().flat_map(|(id, policy)| {
            let is_read =
                |name: &&String| policy.reads.contains(&InputFact::Input((*name).clone()));
            self.input_names()
                .filter(is_read)
                .map(|name| (id.as_str(), name.as_str()))
        })
    }
}

/// Returns the entity type for a resource ID.
fn entity_type_of(name: &str) -> &'static str {
    if name.contains('/') {
        "SkillAction"
    } else {
        "Skill"
    }
}
