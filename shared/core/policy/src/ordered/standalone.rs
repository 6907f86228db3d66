//! The restrictions of ordered rules as policies that can be added to any bundle.

use std::fmt::Write as _;

use contracts::rule::Decision;

use super::{OrderedRule, overlap};
use crate::engine::Engine;

/// A policy can have only so many operators. Further exceptions are omitted, which is stricter.
const EXCEPTIONS_MAX: usize = 12;

impl Engine {
    /// Returns a `forbid` policy for each `ask` and `deny`, with the earlier rules as its exceptions.
    pub fn standalone_prohibitions(&self) -> Vec<String> {
        let mut all = Vec::new();
        for (index, rule) in self
            .ordered
            .iter()
            .enumerate()
            .filter(|it| it.1.decision != Decision::Allow)
        {
            let original = rule.policy.to_string();
            let lines = original.trim_end_matches(';').lines();
            let lines: Vec<_> = lines
                .filter(|it| !it.starts_with("@rule(") && !it.starts_with("@when"))
                .collect();
            let mut text = lines.join("\n");
            let earlier = self.ordered.iter().take(index);
            let exceptions = earlier
                .filter(|it| it.decision != Decision::Deny && overlap(&it.scope, &rule.scope));
            for exception in exceptions.take(EXCEPTIONS_MAX) {
                let _ = write!(text, "\nunless {{ {} }}", exception.whole_test());
            }
            all.push(text + ";");
        }
        all
    }
}

impl OrderedRule {
    fn whole_test(&self) -> String {
        let scope = match self.scope.split_once('/') {
            Some((skill, action)) => {
                format!("resource.skill == {skill:?} && resource.name == {action:?}")
            }
            None if self.scope.is_empty() => r#"resource.skill like "*""#.to_owned(),
            None => format!("resource.skill == {:?}", self.scope),
        };
        let conditions = self.conditions.iter().map(|it| format!("({})", it.text));
        std::iter::once(scope)
            .chain(conditions)
            .collect::<Vec<_>>()
            .join(" && ")
    }
}
