//! Applies restrictions to the skills and versions that are installed after the rules are compiled, for example in the
//! console. Their arguments are unknown here, so the engine finds them in each call.
//!
//! An `ask` or `deny` with conditions on arguments gets one more policy for those tools. An `allow` with such conditions never
//! matches a new tool, but checks the targets that a new version adds. If it has a limit, a new tool needs approval instead,
//! because it could otherwise run by default, without being counted.
//!
//! A call can show a recipient, an account, a path or SQL that its schema does not. The additional policy of a restriction
//! therefore also covers the known tools that no file lists. Compiling the rules again would otherwise loosen them.

use std::collections::BTreeSet;

use contracts::{
    bundle::ALL_TOOLS,
    ids::SkillKey,
    pointer,
    rule::{Condition, Decision, Rule},
    visible::{LaterSkills, ValueType, VisibleInput},
    wording::edit_distance,
};
use serde_json::Value;
use skills::{entry_point::is_reserved, meaning::Meaning};

use crate::{
    arguments::{Argument, field_names, nested_pointer},
    clauses::{Clause, Test},
    compile::{Compiler, rule_problem},
    conditions::{ArgumentTest, Site},
    coverage::Reach,
    inputs::Reading,
    paths::Paths,
    problem::Problem,
    quantity::Quota,
    scope::{Scope, Skill, split},
};

impl Compiler<'_> {
    /// Makes a clause match the later tools in its scope. Returns false if the rule needs no such clause.
    pub(crate) fn add_later_tests(
        &mut self,
        clause: &mut Clause<'_>,
        reach: &Reach<'_>,
    ) -> Result<bool, Problem> {
        let known = self.context.skills;
        let when: Vec<_> = clause
            .rule
            .when
            .iter()
            .filter(|it| !it.1.is_free())
            .collect();
        let is_allow = clause.decision == Decision::Allow;
        let is_limited = clause.rule.limit.is_some() && !matches!(clause.scope, Scope::Action(..));
        if when.is_empty() || (is_allow && !is_limited) || !can_grow(&clause.scope, known) {
            return Ok(false);
        }
        if is_allow {
            clause.decision = Decision::Ask;
        }
        // The first tool that has all arguments shows what they are.
        let example = reach.skills.iter().find_map(|skill| {
            skill.actions.iter().find_map(|action| {
                let arguments = when
                    .iter()
                    .map(|it| Argument::find(&action.listed.input, it.0));
                arguments.collect::<Option<Vec<_>>>()
            })
        });
        let arguments = match example {
            Some(arguments) => arguments,
            None if clause.scope.awaits_tools(known)
                || condition_by_kind(clause.rule).is_some() =>
            {
                when.iter()
                    .map(|it| Argument::assumed(it.0, it.1))
                    .collect()
            }
            None => return Ok(false),
        };
        let Ok(key) = "later".parse::<SkillKey>() else {
            unreachable!("the key is valid")
        };
        let remote = Skill {
            name: key.clone(),
            key,
            paths: Paths::default(),
            is_pinned: false,
            actions: Vec::new(),
        };
        for ((name, condition), argument) in when.into_iter().zip(&arguments) {
            let site = Site {
                paths: self.context.paths,
                skill: &remote,
                named: &reach.skills,
                argument,
                decision: clause.decision,
            };
            let test = ArgumentTest::of(condition, &site).map_err(|it| {
                rule_problem(
                    clause.index,
                    &pointer::join("when", name),
                    format!("`{name}`: {it}"),
                )
            })?;
            let except = named_arguments(clause.rule);
            let (id, input) = self.inputs.entry(Reading {
                label: &format!(
                    "{} {}",
                    if is_allow { "new" } else { "later" },
                    argument.pointer
                ),
                kind: test.kind,
                base: None,
                except: except.clone(),
            });
            let later = include(input, &clause.scope);
            if is_allow {
                later.known.extend(versions(&clause.scope, known));
            } else {
                // The file describes its tools. For a remote one, that leaves out the paths under other names.
                let is_described = |it: &&Skill| {
                    let has_base = it.paths.is_local || it.paths.portable_base.is_some();
                    it.is_pinned && (test.kind != ValueType::Path || has_base)
                };
                let described = known.iter().filter(is_described);
                later.known.extend(described.map(|it| it.key.to_string()));
            }
            later.from.insert(argument.pointer.clone());
            later.except = except;
            later.restricted.extend(test.folders.iter().cloned());
            let test = Test::of_argument(test.cedar(&id), (name, condition));
            clause.tests.push(test);
        }
        clause.is_for_later_tools = true;
        Ok(true)
    }

    /// Describes the scopes that apply only to later tools. A misspelled pattern looks the same.
    pub(crate) fn unmatched_patterns(&self, scopes: &[Scope]) -> Vec<String> {
        let unmatched = scopes
            .iter()
            .filter(|it| **it != Scope::all() && it.awaits_tools(self.context.skills));
        let describe = |scope| {
            format!(
                "no tool matches `{}` yet: check its spelling, unless it is meant for later tools",
                pattern(scope)
            )
        };
        unmatched.map(describe).collect()
    }

    /// Returns the patterns with which a total also counts the later tools in its scopes.
    pub(crate) fn later_patterns(&self, scopes: &[Scope], quota: &Quota) -> BTreeSet<String> {
        let is_listed = |scope: &Scope| match scope {
            Scope::AnySkill(_) => false,
            Scope::Pattern(_, pattern) => pattern == "*" && !quota.is_money(),
            Scope::Action(..) => !quota.is_money(),
        };
        let open = scopes
            .iter()
            .filter(|it| !is_listed(it) && can_grow(it, self.context.skills));
        open.map(pattern).collect()
    }
}

/// Makes the input of an `allow` cover the other targets in a later version of the clause's skill.
pub(crate) fn check_other_targets(input: &mut VisibleInput, clause: &Clause<'_>, known: &[Skill]) {
    if is_target(input.kind) && can_grow(&clause.scope, known) {
        let later = include(input, &clause.scope);
        later.known.extend(versions(&clause.scope, known));
        later.except.extend(named_arguments(clause.rule));
    }
}

/// Returns the only condition of a restriction for every server, if it is about a folder or the domain of a recipient.
/// Those are found under any name, so no tool needs to have the argument.
pub(crate) fn condition_by_kind(rule: &Rule) -> Option<(&str, &Condition)> {
    let (decision, patterns) = rule.decision()?;
    let conditions: Vec<_> = rule.when.iter().filter(|it| !it.1.is_free()).collect();
    let [(name, condition @ Condition::Tests(tests))] = conditions[..] else {
        return None;
    };
    let is_open = |pattern: &String| {
        let (server, action) = split(pattern);
        server == ALL_TOOLS && action.contains('*')
    };
    let is_recipient = Meaning::of_field("", name) == Meaning::Recipient;
    let is_found = tests.under.is_some() || (tests.domain.is_some() && is_recipient);
    (decision != Decision::Allow && is_found && patterns.iter().all(is_open))
        .then_some((name, condition))
}

/// Returns whether an argument that a schema lacks is probably meant to be one that it has. A usual name such as `path` is
/// not, or else installing a tool with `paths` would make a rule invalid.
pub(crate) fn is_misspelled(name: &str, schema: &Value) -> bool {
    if matches!(
        Meaning::of_field("", name),
        Meaning::Path | Meaning::Recipient
    ) {
        return false;
    }
    let mut names = field_names(schema).into_iter();
    names.any(|it| edit_distance(it, name) <= (name.len() / 2).min(2))
}

fn is_target(kind: ValueType) -> bool {
    [ValueType::Email, ValueType::Account, ValueType::Path].contains(&kind)
}

/// Returns the pointers of the arguments that have their own condition.
fn named_arguments(rule: &Rule) -> BTreeSet<String> {
    rule.when.keys().map(|it| nested_pointer(it)).collect()
}

/// Returns whether a tool can enter the scope, or change its arguments, without the rules being compiled again.
fn can_grow(scope: &Scope, known: &[Skill]) -> bool {
    let (key, _) = scope.parts();
    !is_reserved(key)
        && !known
            .iter()
            .any(|it| it.key.as_str() == key && it.is_pinned)
}

/// Makes an input apply to the later tools in a scope.
fn include<'a>(input: &'a mut VisibleInput, scope: &Scope) -> &'a mut LaterSkills {
    let later = input.later.get_or_insert_default();
    later.of.insert(pattern(scope));
    later
}

fn pattern(scope: &Scope) -> String {
    let (skill, action) = scope.parts();
    format!("{skill}/{action}")
}

/// Returns the known versions of the skills in a scope. A pinned skill has no others.
fn versions(scope: &Scope, known: &[Skill]) -> BTreeSet<String> {
    let (key, _) = scope.parts();
    let named = known
        .iter()
        .filter(|it| it.key.as_str() == key || (key == ALL_TOOLS && !is_reserved(it.key.as_str())));
    let mut versions = BTreeSet::new();
    for skill in named {
        if skill.is_pinned {
            versions.insert(skill.key.to_string());
        } else if let Some(action) = skill.actions.first() {
            versions.insert(format!("{}@{}", skill.key, action.listed.version));
        }
    }
    versions
}
