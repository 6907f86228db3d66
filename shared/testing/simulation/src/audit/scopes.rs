//! Checks the paths that a task saves and lists. They compare the inputs themselves, and ignore the verifier's origins.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    events::{
        executor::StepProposed,
        intake::{ExecutionApproved, StepAnswered},
    },
    ids::{ExecutionId, StepId},
};

use super::rule::{Check, Rule, ensure};
use crate::shop::REQUESTED_FOLDER;

/// An action with a path or a folder. The steps that use a path are named after their action.
type Access = (StepId, String);

#[derive(Default)]
pub(super) struct Scopes {
    paths: BTreeMap<(ExecutionId, StepId), String>,
    /// The number of calls that votes allow in each folder.
    allowed: BTreeMap<Access, usize>,
    used: BTreeMap<Access, BTreeSet<ExecutionId>>,
    /// The reads that a person has allowed.
    readable: BTreeSet<Access>,
    /// The writes that the end user has declined, and that no approver has allowed since.
    declined: BTreeSet<Access>,
}

impl Scopes {
    pub fn on_proposed(&mut self, event: &StepProposed) {
        let path = event.inputs.get("text").and_then(|it| it.as_str());
        if let Some(path) = path.filter(|it| it.starts_with('/'))
            && ["save", "list"].contains(&event.step_id.as_str())
        {
            self.paths
                .insert((event.execution_id, event.step_id.clone()), path.to_owned());
        }
    }

    pub fn on_approved(&mut self, vote: &ExecutionApproved) {
        let Some(access) = self.access(vote.execution_id, &vote.step_id) else {
            return;
        };
        self.declined.remove(&access);
        if let Some(terms) = vote.standing.as_ref().filter(|it| it.scope.is_some()) {
            *self.allowed.entry(folder_of(&access)).or_default() +=
                terms.uses.unwrap_or(0) as usize;
        } else if is_read(&access) {
            self.readable.insert(access);
        }
    }

    pub fn on_answered(&mut self, answer: &StepAnswered) -> Check {
        let Some(access) = self.access(answer.execution_id, &answer.step_id) else {
            return Ok(());
        };
        ensure(
            !self.declined.contains(&access),
            Rule::InvalidAnswer,
            || format!("the user had already declined {access:?}"),
        )?;
        if is_read(&access) {
            self.readable.extend(answer.confirmed.then_some(access));
        } else if !answer.confirmed {
            self.declined.insert(access);
        }
        Ok(())
    }

    /// Checks a step that starts without a vote or a confirmation of its own.
    pub fn on_unattended(&mut self, execution: ExecutionId, step: &StepId) -> Check {
        let Some(access) = self.access(execution, step) else {
            return Ok(());
        };
        let folder = folder_of(&access);
        if folder.1 == REQUESTED_FOLDER || self.readable.contains(&access) {
            return Ok(());
        }
        let allowed = self.allowed.get(&folder).copied().unwrap_or(0);
        let used = self.used.entry(folder).or_default();
        used.insert(execution);
        ensure(used.len() <= allowed, Rule::OutOfScope, || {
            format!("{access:?} started, and votes allow {allowed} calls in its folder")
        })
    }

    fn access(&self, execution: ExecutionId, step: &StepId) -> Option<Access> {
        let path = self.paths.get(&(execution, step.clone()))?;
        Some((step.clone(), path.clone()))
    }
}

fn is_read((action, _): &Access) -> bool {
    action.as_str() == "list"
}

fn folder_of((action, path): &Access) -> Access {
    (
        action.clone(),
        path.trim_end_matches(|it| it != '/').to_owned(),
    )
}
