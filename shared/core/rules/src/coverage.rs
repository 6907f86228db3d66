//! Applies an `ask` or `deny` with one condition to the tools that have its target under another name, and warns of the
//! tools that it leaves out.

use std::collections::BTreeSet;

use contracts::{
    bundle::ALL_TOOLS,
    manifest::Effect,
    rule::{Condition, Decision, Rule},
    truncate,
    visible::ValueType,
};
use policy::overlay::entries_for;
use skills::meaning::Meaning;

use crate::{
    arguments::{Argument, field_names},
    clauses::{Clause, Test},
    compile::{Compiler, rule_problem},
    conditions::{ArgumentTest, Site},
    inputs::{Reading, extend},
    later::condition_by_kind,
    matching::is_selected,
    scope::{Action, Scope, Skill},
    targets::stated_target,
};

/// What the scopes of one rule have in common.
pub(crate) struct Reach<'a> {
    pub skills: Vec<&'a Skill>,
    restriction: Option<Restriction<'a>>,
}

/// The only condition of an `ask` or `deny`, and the first action that has its argument.
struct Restriction<'a> {
    name: &'a str,
    condition: &'a Condition,
    /// Absent if no known action has it.
    action: Option<&'a Action>,
    argument: Argument<'a>,
}

/// A tool that could read the folders that a rule denies to other servers.
pub(crate) struct Exposure<'a> {
    rule: usize,
    folders: BTreeSet<String>,
    action: &'a Action,
}

impl<'a> Reach<'a> {
    pub fn of(rule: &'a Rule, scopes: &[Scope], known: &'a [Skill]) -> Self {
        let actions = || scopes.iter().flat_map(|it| it.actions(known));
        let mut skills: Vec<_> = actions().map(|it| it.0).collect();
        skills.dedup_by_key(|it| &it.key);
        let conditions: Vec<_> = rule.when.iter().filter(|it| !it.1.is_free()).collect();
        let restriction = match conditions.as_slice() {
            [(name, condition)] if rule.allow.is_none() => actions().find_map(|(_, action)| {
                Some(Restriction {
                    name,
                    condition,
                    action: Some(action),
                    argument: Argument::find(&action.listed.input, name)?,
                })
            }),
            _ => None,
        };
        let assumed = || {
            let (name, condition) = condition_by_kind(rule)?;
            Some(Restriction {
                name,
                condition,
                action: None,
                argument: Argument::assumed(name, condition),
            })
        };
        Self {
            skills,
            restriction: restriction.or_else(assumed),
        }
    }
}

impl Compiler<'_> {
    /// Applies an `ask` or `deny` to the `skipped` tools that have a target of its kind under another name, such as `paths`
    /// for `path`. Such a call is also evaluated without the rule, so an `ask` never hides a later `deny`.
    pub(crate) fn cover_other_tools(
        &mut self,
        (input, kind): (&str, Option<Meaning>),
        (clause, test): (&Clause<'_>, &ArgumentTest),
        skipped: &mut Vec<&Action>,
    ) {
        if kind.is_none() && test.kind != ValueType::Sql {
            return;
        }
        let Some(input) = self.inputs.0.get_mut(input) else {
            return;
        };
        skipped.retain(|it| is_selected(clause.rule, it));
        for action in skipped.extract_if(.., |it| !it.counterparts(kind, test.kind).is_empty()) {
            let tool = action.tool.name();
            extend(
                &mut input.others,
                &tool,
                action.counterparts(kind, test.kind),
            );
            extend(&mut input.restricted, &tool, test.folders.clone());
        }
        // A tool without any argument cannot name the target.
        skipped.retain(|it| !field_names(&it.listed.input).is_empty());
    }

    /// Applies a restriction on a path, an address, an account or SQL to a scope in which no tool has the argument. Returns
    /// whether any has a target of that kind.
    pub(crate) fn cover_scope(&mut self, clause: &mut Clause<'_>, reach: &Reach<'_>) -> bool {
        let actions: Vec<_> = clause.scope.actions(self.context.skills).collect();
        let Some((restriction, (skill, _))) = reach.restriction.as_ref().zip(actions.first())
        else {
            return false;
        };
        // The scope that has the argument reports an invalid condition.
        let Some(test) = self.test_for(restriction, (skill, &reach.skills), clause.decision) else {
            return false;
        };
        let mut patterns = clause
            .rule
            .decision()
            .into_iter()
            .flat_map(|it| it.1.iter());
        let is_named = patterns.all(|it| it != ALL_TOOLS);
        let base = match test.kind {
            // A server whose command names no directory resolves paths in the one that it starts in.
            ValueType::Path if skill.paths.is_local => {
                let start = skill
                    .paths
                    .directories
                    .is_empty()
                    .then(|| paths::PROJECT.to_owned());
                skill.paths.portable_base.clone().or(start)
            }
            // Unless the rule names it, a remote server is assumed to have other files.
            ValueType::Path if is_named => None,
            ValueType::Email | ValueType::Account | ValueType::Sql => None,
            ValueType::Path
            | ValueType::String
            | ValueType::Integer
            | ValueType::Number
            | ValueType::Boolean
            | ValueType::Url
            | ValueType::Command => return false,
        };
        let pointer = &restriction.argument.pointer;
        let kind = restriction.action.map_or_else(
            || stated_target(test.kind),
            |it| it.target_kind(pointer, test.kind),
        );
        let mut covered: Vec<_> = actions.iter().map(|it| it.1).collect();
        covered.retain(|it| is_selected(clause.rule, it));
        let targets: Vec<_> = covered
            .iter()
            .flat_map(|it| it.counterparts(kind, test.kind))
            .collect();
        if targets.is_empty() {
            return false;
        }
        let (input, _) = self.inputs.entry(Reading {
            label: restriction.name,
            kind: test.kind,
            base,
            except: BTreeSet::new(),
        });
        self.cover_other_tools((&input, kind), (clause, &test), &mut covered);
        clause.add_covered(&targets);
        let named = (restriction.name, restriction.condition);
        clause
            .tests
            .push(Test::of_argument(test.cedar(&input), named));
        true
    }

    /// Notes the tools of other local servers that take a path, if a rule keeps a folder from being read.
    pub(crate) fn note_exposures(&mut self, clauses: &[Clause<'_>], reach: &Reach<'_>) {
        let known = self.context.skills;
        let denies_reads = |clause: &&Clause<'_>| {
            let mut actions = clause.scope.actions(known).map(|it| it.1);
            clause.decision == Decision::Deny
                && actions.any(|it| it.tool.effect == Effect::Read && is_selected(clause.rule, it))
        };
        let denial = clauses.iter().find(denies_reads);
        let Some((clause, restriction)) = denial.zip(reach.restriction.as_ref()) else {
            return;
        };
        let is_named = |skill: &Skill| reach.skills.iter().any(|it| it.key == skill.key);
        for skill in known.iter().filter(|it| it.paths.is_local && !is_named(it)) {
            let test = self.test_for(restriction, (skill, &[]), Decision::Deny);
            let Some(test) = test.filter(|it| it.kind == ValueType::Path) else {
                continue;
            };
            let with_paths = skill
                .actions
                .iter()
                .filter(|it| it.path_arguments().next().is_some());
            self.exposures.extend(with_paths.map(|action| Exposure {
                rule: clause.index,
                folders: test.folders.clone(),
                action,
            }));
        }
    }

    /// Warns of the noted tools that no other rule restricts. `unconditional` has the clauses without conditions.
    pub(crate) fn warn_of_exposures(&mut self, unconditional: &[Clause<'_>]) {
        let is_open = |exposure: &&Exposure<'_>| {
            let tool = &exposure.action.tool;
            let scope = Scope::Action(tool.skill.clone(), tool.action.to_string());
            let is_denied =
                |it: &Clause<'_>| it.decision == Decision::Deny && it.scope.covers(&scope);
            let inputs = self.inputs.0.values();
            let restricted: BTreeSet<_> = inputs
                .flat_map(|it| entries_for(&it.restricted, &tool.skill, &tool.action))
                .collect();
            !unconditional.iter().any(is_denied)
                && !exposure.folders.iter().all(|it| restricted.contains(it))
        };
        let open: Vec<_> = self.exposures.iter().filter(is_open).collect();
        for group in open.chunk_by(|one, other| one.rule == other.rule) {
            let names: Vec<_> = group.iter().map(|it| it.action.tool.name()).collect();
            let names = truncate::with_ellipsis(&names.join(", "), 200);
            let message = format!(
                "it does not cover these tools of other servers, which also take a path: {names}; to include them, \
                 write `deny: \"*\"`"
            );
            let rule = group.first().map(|it| it.rule);
            self.compiled
                .warnings
                .extend(rule.map(|it| rule_problem(it, "when", message)));
        }
    }

    fn test_for(
        &self,
        restriction: &Restriction<'_>,
        (skill, named): (&Skill, &[&Skill]),
        decision: Decision,
    ) -> Option<ArgumentTest> {
        let site = Site {
            paths: self.context.paths,
            skill,
            named,
            argument: &restriction.argument,
            decision,
        };
        ArgumentTest::of(restriction.condition, &site).ok()
    }
}
