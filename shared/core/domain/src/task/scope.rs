//! Votes that an approver has extended to a folder, a site or a recipient.

use std::collections::BTreeSet;

use contracts::{
    canonical::Digest,
    ids::Fingerprint,
    task::{ApprovedScope, ScopeKind, ScopedInput},
};
use paths::requested;

use super::{
    Task,
    call::{Call, SensitiveValue},
    sites::Address,
    values,
};

/// Returns the folder, site or recipient that a vote on this value can be extended to.
pub fn name(kind: ScopeKind, input: &str, text: &str) -> Option<String> {
    match kind {
        ScopeKind::Folder => requested::approvable(input, text).map(str::to_owned),
        ScopeKind::Site => Address::parse(text).map(|it| it.site),
        ScopeKind::Recipient => Some(text.to_ascii_lowercase()),
    }
}

fn kind_of(value: &SensitiveValue) -> Option<ScopeKind> {
    match value.kind.base() {
        "path" => Some(ScopeKind::Folder),
        "url" => Some(ScopeKind::Site),
        "recipient" => Some(ScopeKind::Recipient),
        _ => None,
    }
}

/// Identifies a scope or a target together with its input, so that a move's source does not allow a destination.
fn fingerprint(value: &SensitiveValue, text: &str) -> Fingerprint {
    let segments = value.at.split('/');
    let input: String = segments.filter(|it| it.parse::<usize>().is_err()).collect();
    let text = values::normalize(&value.kind, text);
    Fingerprint::of(Digest::of_parts([input.as_bytes(), text.as_bytes()]))
}

impl Call {
    /// Returns the targets that a scope is compared with, or `None` if no scope can cover the call.
    fn scopable(&self) -> Option<&[SensitiveValue]> {
        let targets = self.targets.as_ref()?;
        let is_readable = targets.values.iter().all(|it| it.text.is_some());
        (is_readable && targets.is_listed() && !self.moves_money).then_some(&targets.values)
    }

    fn scopes(&self) -> impl Iterator<Item = (ScopeKind, &SensitiveValue, String)> {
        self.scopable().into_iter().flatten().filter_map(|value| {
            let kind = kind_of(value)?;
            Some((kind, value, name(kind, &value.at, value.text.as_ref()?)?))
        })
    }

    pub(super) fn scoped_inputs(&self) -> Vec<ScopedInput> {
        let inputs = self.scopes().map(|(kind, value, _)| ScopedInput {
            kind,
            input: value.at.clone(),
        });
        inputs.collect()
    }

    /// Returns what a vote on this call covers if it is extended to `kind`.
    pub fn approved_scope(&self, kind: ScopeKind) -> Option<ApprovedScope> {
        let within: BTreeSet<_> = self
            .scopes()
            .filter(|(own, ..)| *own == kind)
            .map(|(_, value, name)| fingerprint(value, &name))
            .collect();
        let targets = self.scopable()?.iter();
        let targets = targets.filter_map(|it| Some(fingerprint(it, it.text.as_ref()?)));
        (!within.is_empty()).then(|| ApprovedScope {
            kind,
            within,
            targets: targets.collect(),
        })
    }
}

impl Task {
    /// Returns whether a target of the call is in the scope, and each other one is too, was approved, or is trusted.
    pub(super) fn is_in_scope(&self, call: &Call, scope: &ApprovedScope) -> bool {
        let targets = call.scopable().unwrap_or_default();
        let is_acceptable = |value: &SensitiveValue| {
            let text = value.text.as_deref().unwrap_or_default();
            is_within(value, scope)
                || scope.targets.contains(&fingerprint(value, text))
                || self.origin(call, value).origin.is_trusted()
        };
        targets.iter().any(|it| is_within(it, scope))
            && targets.iter().all(is_acceptable)
            && self.plants_in(call).is_none()
    }
}

fn is_within(value: &SensitiveValue, scope: &ApprovedScope) -> bool {
    let text = value.text.as_deref().unwrap_or_default();
    let is_approved = |name: &str| scope.within.contains(&fingerprint(value, name));
    match kind_of(value).filter(|it| *it == scope.kind) {
        Some(ScopeKind::Folder) => requested::enclosing(text).any(is_approved),
        Some(kind) => name(kind, &value.at, text).is_some_and(|it| is_approved(&it)),
        None => false,
    }
}
