//! The checks of a call as a whole: whether its targets alone allow it, and what speaks against that.

use std::collections::BTreeSet;

use contracts::{
    ids::{Fingerprint, ValueKind},
    task::{InputOrigin, TargetFacts, TaskFacts},
};

use super::{Task, call::Call};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SensitiveValue {
    /// A JSON pointer into the step's inputs.
    pub at: String,
    pub kind: ValueKind,
    /// `None` if the value is unreadable or not known yet.
    pub text: Option<String>,
    /// Whether the action has no such input.
    pub not_in_schema: bool,
}

impl SensitiveValue {
    pub(super) fn is_url(&self) -> bool {
        matches!(self.kind.base(), "url" | "links")
    }
}

/// What a task needs to know about a step if a policy reads `context.task.targets`.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Targets {
    /// The sensitive values, including the proposed ones whose origin an implicit task does not check.
    pub values: Vec<SensitiveValue>,
    /// See [`TargetFacts::unlisted`].
    pub unlisted: Option<String>,
    /// Whether the inputs have an unmarked field in an object for which the schema lists none.
    pub is_free_form: bool,
    /// Whether the inputs have text that selects no target.
    pub has_content: bool,
    /// The distinctive values in that text.
    pub content: BTreeSet<Fingerprint>,
    pub store: Option<String>,
    /// The addresses that the call writes, each with an action that could return it in a trusted field.
    pub written: Vec<(SensitiveValue, String)>,
}

impl Targets {
    pub(super) const fn is_listed(&self) -> bool {
        self.unlisted.is_none() && !self.is_free_form
    }
}

impl Call {
    /// Returns whether the call reads a URL, and has no other text that its result could repeat.
    pub fn fetches(&self) -> bool {
        self.is_read
            && self.targets.as_ref().is_some_and(|it| !it.has_content)
            && self.sensitive.iter().flatten().any(SensitiveValue::is_url)
    }
}

impl Task {
    /// Returns the facts that a past call would have had as `call`. Whether it repeated another stays as `recorded`.
    pub fn restate_targets(&self, call: &Call, recorded: &TaskFacts) -> Option<TargetFacts> {
        let values = call.sensitive.iter().flatten();
        let origins: Vec<_> = values.map(|it| self.origin(call, it)).collect();
        self.target_facts(
            call,
            &origins,
            !recorded.has_ended && recorded.repeats.is_none(),
        )
    }

    /// `may_cover` is false if only a vote can allow the call, for example because it repeats a rejected one.
    pub(super) fn target_facts(
        &self,
        call: &Call,
        origins: &[InputOrigin],
        may_cover: bool,
    ) -> Option<TargetFacts> {
        let targets = call.targets.as_ref()?;
        let values = call.sensitive.iter().flatten().zip(origins);
        let untrusted: Vec<_> = values
            .filter_map(|(value, it)| (!it.origin.is_trusted()).then_some(value))
            .collect();
        let has_target = origins.iter().any(|it| it.kind.base() != "links");
        let mut facts = TargetFacts {
            trusted: may_cover && has_target && untrusted.is_empty() && targets.is_listed(),
            exceeds_amount: self.exceeds_amount(call),
            plants_in: self.plants_in(call).cloned(),
            scopes: call.scoped_inputs(),
            ..TargetFacts::default()
        };
        facts.trusted &= !facts.exceeds_amount && facts.plants_in.is_none();
        if !call.task_id.is_implicit() && (has_target || !call.is_read) {
            facts.unlisted.clone_from(&targets.unlisted);
            facts.evidence = self.evidence(&untrusted, &targets.content);
        }
        if !untrusted.is_empty() {
            facts.unmatched = self.unmatched.as_deref().cloned();
        }
        Some(facts)
    }

    /// Returns the action that could return an untrusted address of this call as trusted, in any later task.
    pub(super) fn plants_in<'a>(&self, call: &'a Call) -> Option<&'a String> {
        if !self.is_influenced(call) {
            return None;
        }
        let mut written = call.targets.as_ref()?.written.iter();
        let planted = written.find(|(value, _)| !self.origin(call, value).origin.is_trusted());
        planted.map(|(_, reader)| reader)
    }
}
