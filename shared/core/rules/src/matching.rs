//! Finds the arguments that a rule's conditions apply to, in each of its tools.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    manifest::Effect,
    pointer,
    rule::{Access, Condition, Decision, Rule},
    truncate,
    visible::ValueType,
};
use policy::ordered::labels::ConditionKind;
use skills::meaning::Meaning;

use crate::{
    arguments::{Argument, field_names},
    clauses::{Clause, Test},
    compile::{Compiler, Location, rule_problem},
    conditions::{ArgumentTest, Site, pitfall},
    inputs::{Reading, extend},
    problem::{Problem, alternatives},
    scope::{Action, Scope, Skill},
};

/// An action, with the argument of each condition.
type Matching<'a> = (&'a Skill, &'a Action, Vec<Argument<'a>>);

impl Compiler<'_> {
    /// Returns false if no action in the clause's scope has all arguments.
    pub(crate) fn add_argument_tests(&mut self, clause: &mut Clause<'_>) -> Result<bool, Problem> {
        let index = clause.index;
        let (free, when): (BTreeMap<_, _>, BTreeMap<_, _>) =
            clause.rule.when.iter().partition(|it| it.1.is_free());
        let mut matching: Vec<Matching<'_>> = Vec::new();
        let mut skipped = Vec::new();
        for (skill, action) in clause.scope.actions(self.context.skills) {
            let arguments = when
                .keys()
                .map(|name| Argument::find(&action.listed.input, name));
            match arguments.collect::<Option<Vec<_>>>() {
                Some(arguments) => matching.push((skill, action, arguments)),
                None => skipped.push(action),
            }
        }
        let is_known = |name: &&String| {
            matching
                .iter()
                .any(|it| Argument::find(&it.1.listed.input, name).is_some())
        };
        if (matching.is_empty() || !free.keys().all(is_known))
            && matches!(clause.scope, Scope::Action(..))
        {
            return Err(self.missing_arguments(
                index,
                clause.rule,
                std::slice::from_ref(&clause.scope),
            ));
        }
        let Some((skill, _, first)) = matching.first() else {
            return Ok(when.is_empty());
        };
        for (position, ((name, condition), argument)) in when.iter().zip(first).enumerate() {
            let problem = |message: &str| {
                rule_problem(
                    index,
                    &pointer::join("when", name),
                    format!("`{name}`: {message}"),
                )
            };
            let site = Site {
                paths: self.context.paths,
                skill,
                argument,
                decision: clause.decision,
            };
            let test = ArgumentTest::of(condition, &site).map_err(|it| problem(&it))?;
            // A rule with several tools would repeat it for each.
            if let Some(warning) = pitfall(condition, argument).map(|it| problem(&it))
                && !self.compiled.warnings.contains(&warning)
            {
                self.compiled.warnings.push(warning);
            }
            if matches!(condition, Condition::Tests(_)) && self.context.location == Location::Local
            {
                let warnings = test
                    .missing
                    .iter()
                    .map(|it| problem(&format!("`{it}` does not exist yet")));
                self.compiled.warnings.extend(warnings);
            }
            let input = self.add_input(clause, (name, &test), &matching, position);
            if when.len() == 1 && clause.decision != Decision::Allow {
                let meaning = matching
                    .first()
                    .and_then(|it| it.1.target_kind(&argument.pointer, test.kind));
                self.cover_other_tools((&input, meaning), (clause, &test), &mut skipped);
            }
            let expected = condition.describe().join(" and ");
            clause.tests.push(Test::new(
                test.cedar(&input),
                ConditionKind::Argument,
                name,
                &expected,
            ));
            if test.confines {
                clause.confined.push(input);
            }
        }
        if !skipped.is_empty() && clause.decision != Decision::Allow {
            let names: Vec<_> = skipped.iter().map(|it| it.tool.name()).collect();
            let names = truncate::with_ellipsis(&names.join(", "), 200);
            let message = format!(
                "it does not apply to these tools, which have other arguments: {names}; add a rule for any that reach the same data"
            );
            self.compiled
                .warnings
                .push(rule_problem(index, "when", message));
        }
        Ok(true)
    }

    /// Makes the argument at `position` visible for each action, and returns the input's name.
    fn add_input(
        &mut self,
        clause: &mut Clause<'_>,
        (label, test): (&str, &ArgumentTest),
        matching: &[Matching<'_>],
        position: usize,
    ) -> String {
        let mut except = BTreeSet::new();
        let mut sources = Vec::new();
        for (_, action, arguments) in matching {
            let Some(Argument { pointer, .. }) = arguments.get(position) else {
                unreachable!("a matching action has every argument")
            };
            let named = clause
                .rule
                .when
                .keys()
                .filter_map(|it| Argument::find(&action.listed.input, it));
            let named: Vec<_> = named.map(|it| it.pointer).collect();
            let mut others = action.same_kind(pointer, test.kind);
            except.extend(others.extract_if(.., |at| {
                named.iter().any(|it| paths::relative(at, it).is_some())
            }));
            sources.push((action.tool.name(), pointer.clone(), others));
        }
        let skill = matching.first().map(|it| it.0);
        let base = if test.kind == ValueType::Path {
            skill.and_then(|it| it.paths.portable_base.clone())
        } else {
            None
        };
        let (name, input) = self.inputs.entry(Reading {
            label,
            kind: test.kind,
            base,
            except,
        });
        for (tool, pointer, others) in sources {
            clause.covered.extend(others.iter().map(|it| {
                pointer::tokens(it)
                    .filter(|it| it != "*")
                    .collect::<Vec<_>>()
                    .join(".")
            }));
            extend(&mut input.from, &tool, [pointer]);
            extend(&mut input.others, &tool, others);
        }
        let mut tools: Vec<_> = matching
            .iter()
            .filter(|it| is_selected(clause.rule, it.1))
            .map(|it| it.1.tool.name())
            .collect();
        if clause.rule.only.is_none() || tools.is_empty() {
            tools = clause.scope.bundle_entries(self.context.skills);
        }
        for tool in tools {
            if clause.decision != Decision::Deny {
                extend(&mut input.allowed, &tool, test.folders.clone());
            }
            if clause.decision != Decision::Allow {
                extend(&mut input.restricted, &tool, test.folders.clone());
            }
        }
        name
    }

    /// Applies an `ask` or `deny` to the `skipped` tools that have a target of its kind under another name, such as `paths`
    /// for `path`. Such a call is also evaluated without the rule, so an `ask` never hides a later `deny`.
    fn cover_other_tools(
        &mut self,
        (input, kind): (&str, Option<Meaning>),
        (clause, test): (&Clause<'_>, &ArgumentTest),
        skipped: &mut Vec<&Action>,
    ) {
        let Some((kind, input)) = kind.zip(self.inputs.0.get_mut(input)) else {
            return;
        };
        skipped.retain(|it| is_selected(clause.rule, it));
        for action in skipped.extract_if(.., |it| !it.targets_of(kind).is_empty()) {
            let tool = action.tool.name();
            extend(&mut input.others, &tool, action.targets_of(kind));
            extend(&mut input.restricted, &tool, test.folders.clone());
        }
        // A tool without any argument cannot name the target.
        skipped.retain(|it| !field_names(&it.listed.input).is_empty());
    }

    pub(crate) fn missing_arguments(&self, index: usize, rule: &Rule, scopes: &[Scope]) -> Problem {
        let actions: Vec<_> = scopes
            .iter()
            .flat_map(|it| it.actions(self.context.skills))
            .map(|it| it.1)
            .collect();
        let is_unknown = |name: &&String| {
            actions
                .iter()
                .all(|it| Argument::find(&it.listed.input, name).is_none())
        };
        let Some(name) = rule.when.keys().find(is_unknown) else {
            return rule_problem(index, "when", "no tool has all of these arguments");
        };
        let known = alternatives(
            name,
            actions.iter().flat_map(|it| field_names(&it.listed.input)),
        );
        let subject = match actions.as_slice() {
            [only] => format!("`{}` has no", only.tool.name()),
            _ => "none of its tools has the".to_owned(),
        };
        rule_problem(
            index,
            &pointer::join("when", name),
            format!("{subject} argument `{name}`: {known}"),
        )
    }
}

/// Returns whether an action has the effect that the rule's `only` requires.
fn is_selected(rule: &Rule, action: &Action) -> bool {
    rule.only
        .is_none_or(|only| (only == Access::Reads) == (action.tool.effect == Effect::Read))
}
