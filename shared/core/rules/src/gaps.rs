//! Warns of the tools that a `deny` appears to cover, but does not.

use contracts::{
    rule::{Access, Decision},
    truncate,
};

use crate::{
    arguments::Argument,
    clauses::Clause,
    compile::{Compiler, rule_problem},
    matching::is_selected,
    scope::Action,
};

const NAMES_CHARS_MAX: usize = 200;

impl Compiler<'_> {
    /// Must be called for all clauses, in their order.
    pub(crate) fn warn_of_gaps(&mut self, clause: &Clause<'_>) {
        let rule = clause.rule;
        let actions = clause.scope.actions(self.context.skills).map(|it| it.1);
        let (mut selected, mut others): (Vec<_>, Vec<_>) =
            actions.partition(|it| is_selected(rule, it));
        if clause.decision == Decision::Allow && clause.tests.iter().all(|it| it.label.is_none()) {
            self.always_allowed
                .extend(selected.iter().map(|it| it.tool.name()));
        }
        if clause.decision != Decision::Deny || clause.is_for_later_tools {
            return;
        }
        selected.retain(|action| {
            let mut names = rule.when.keys();
            self.always_allowed.contains(&action.tool.name())
                && names.any(|it| Argument::find(&action.listed.input, it).is_some())
        });
        self.warn_of_gap(
            clause,
            &selected,
            "an earlier `allow` matches first: move this rule above it",
        );
        if rule.only == Some(Access::Reads) && rule.when.is_empty() {
            others.retain(|it| !it.sql_arguments().is_empty());
            self.warn_of_gap(
                clause,
                &others,
                "a tool that runs SQL can count as a write: name it in a rule without `only`",
            );
        }
    }

    fn warn_of_gap(&mut self, clause: &Clause<'_>, tools: &[&Action], reason: &str) {
        if tools.is_empty() {
            return;
        }
        let names: Vec<_> = tools.iter().map(|it| it.tool.name()).collect();
        let names = truncate::with_ellipsis(&names.join(", "), NAMES_CHARS_MAX);
        let message = format!("it does not deny {names}, because {reason}");
        self.compiled
            .warnings
            .push(rule_problem(clause.index, "", message));
    }
}
