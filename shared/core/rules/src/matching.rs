//! Finds the arguments that a rule's conditions apply to, in each of its tools.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    manifest::Effect,
    pointer,
    rule::{Access, Condition, Decision, Rule},
    truncate,
    visible::ValueType,
};

use crate::{
    arguments::{Argument, field_names},
    clauses::{Clause, Test},
    compile::{Compiler, Location, rule_problem},
    conditions::{ArgumentTest, Site, pitfall},
    coverage::Reach,
    inputs::{Reading, extend},
    later,
    problem::{Problem, alternatives},
    scope::{Action, Scope, Skill},
};

/// An action, with the argument of each condition.
type Matching<'a> = (&'a Skill, &'a Action, Vec<Argument<'a>>);

impl Compiler<'_> {
    /// Returns false if no action in the clause's scope has all arguments.
    pub(crate) fn add_argument_tests(
        &mut self,
        clause: &mut Clause<'_>,
        reach: &Reach<'_>,
    ) -> Result<bool, Problem> {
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
        if matching.is_empty() && self.cover_scope(clause, reach) {
            return Ok(true);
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
                named: &reach.skills,
                argument,
                decision: clause.decision,
            };
            let test = ArgumentTest::of(condition, &site).map_err(|it| problem(&it))?;
            for warning in self.warnings(clause, (condition, &test), argument) {
                let warning = problem(&warning);
                // A rule with several tools would repeat it for each.
                if !self.compiled.warnings.contains(&warning) {
                    self.compiled.warnings.push(warning);
                }
            }
            let input = self.add_input(clause, (name, &test), &matching, position);
            if when.len() == 1 && clause.decision != Decision::Allow {
                let meaning = matching
                    .first()
                    .and_then(|it| it.1.target_kind(&argument.pointer, test.kind));
                self.cover_other_tools((&input, meaning), (clause, &test), &mut skipped);
            }
            clause
                .tests
                .push(Test::of_argument(test.cedar(&input), (name, condition)));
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

    fn warnings(
        &self,
        clause: &Clause<'_>,
        (condition, test): (&Condition, &ArgumentTest),
        argument: &Argument<'_>,
    ) -> Vec<String> {
        let mut all = Vec::from_iter(pitfall(condition, argument));
        let takes_folder = matches!(&clause.scope, Scope::Action(_, name) if name.contains("dir"));
        match condition {
            Condition::Tests(_) if self.context.location == Location::Local => {
                all.extend(
                    test.missing
                        .iter()
                        .map(|it| format!("`{it}` does not exist yet")),
                );
            }
            Condition::Values(_) if clause.decision != Decision::Allow && !takes_folder => {
                all.extend(test.existing_folder.iter().map(|it| {
                    format!("this matches the folder `{it}`, but not the files in it: write `{{ under: {it} }}`")
                }));
            }
            Condition::Tests(_) | Condition::Values(_) => {}
        }
        all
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
        if clause.decision == Decision::Allow {
            later::check_other_targets(input, clause, self.context.skills);
        }
        for (tool, pointer, others) in sources {
            clause.add_covered(&others);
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
pub(crate) fn is_selected(rule: &Rule, action: &Action) -> bool {
    rule.only
        .is_none_or(|only| (only == Access::Reads) == (action.tool.effect == Effect::Read))
}
