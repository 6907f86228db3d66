//! Shows that an edit of the rules loosens nothing, from their content and their relative order.
//!
//! A new rule is *confirmed* if an old rule permitted at least as much for all of its calls, and each stricter rule that
//! overlapped and came first still comes first.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    facts::facts_digest,
    ids::{ActionName, SkillKey},
    rule::Decision,
};
use serde_json::{Value, json};

use super::implication::{conjuncts, decide, excludes, implies};
use crate::{
    annotations::Annotations,
    dependencies::{InputFact, compared_input_attributes},
    engine::{Engine, LoadedPolicy},
    exemptions::is_on_trial,
    overlay::entries_for,
    resource::resource_id,
};

type Action<'a> = (&'a SkillKey, &'a ActionName);

/// What a rule means for one action.
struct Meaning<'a> {
    id: &'a str,
    decision: Decision,
    annotations: &'a Annotations,
    lowers_risk: bool,
    /// Each name of a setting is replaced with a digest of its definition.
    tests: Vec<Value>,
    /// The other targets that each input covers.
    others: BTreeMap<String, BTreeSet<&'a String>>,
    reads_paths: bool,
    /// False if a test names a folder that the bundle does not declare, and so may match less than it appears to.
    is_literal: bool,
}

impl Engine {
    /// Returns each action whose risk a rule lowers for calls that `old` did not lower it for.
    pub fn newly_lowered(&self, old: Option<&Self>) -> BTreeSet<String> {
        let rules = self
            .ordered
            .iter()
            .filter_map(|it| self.policies.get(&it.id));
        let actions: BTreeSet<_> = rules.flat_map(|it| &it.annotations.lowers_risk).collect();
        let mut found = BTreeSet::new();
        for name in actions {
            let Some((Ok(skill), Ok(action))) =
                name.split_once('/').map(|it| (it.0.parse(), it.1.parse()))
            else {
                unreachable!("a loaded policy lowers only valid actions")
            };
            let comparison = Comparison::of(self, old, (&skill, &action));
            if !comparison.confirms(|it| it.lowers_risk, |old, _| old.lowers_risk) {
                found.insert(name.clone());
            }
        }
        found
    }

    /// Returns whether these rules are known to treat no call to an action more loosely than those of `old`.
    pub fn has_no_looser_rules(&self, old: &Self, action: Action<'_>) -> bool {
        let comparison = Comparison::of(self, Some(old), action);
        // Without its rule, a call could fall to a looser default. So could one that exceeded a limit.
        let keeps_restrictions =
            comparison
                .old
                .iter()
                .zip(&comparison.kept_at)
                .all(|(rule, at)| {
                    at.is_some()
                        || (rule.decision == Decision::Allow
                            && !old
                                .policies
                                .contains_key(&format!("{}.over-limit", rule.id)))
                });
        keeps_restrictions
            && self.has_no_looser_settings(old, action)
            && comparison.confirms(|it| it.decision != Decision::Deny, Meaning::permits_as_much)
    }

    /// Compares everything but the rules.
    fn has_no_looser_settings(&self, old: &Self, action: Action<'_>) -> bool {
        let [own, earlier] = [self, old].map(|it| it.unordered(action));
        let has_same_definition = |fact: &InputFact| match fact {
            InputFact::Input(name) => {
                self.overlay.input(name) == old.overlay.input(name)
                    && self.inputs.get(name) == old.inputs.get(name)
            }
            InputFact::Count(name) | InputFact::Sum(name) => {
                self.limits.get(name) == old.limits.get(name)
            }
            InputFact::Amount
            | InputFact::Signals
            | InputFact::Secrets
            | InputFact::Time
            | InputFact::Task => true,
        };
        own.iter()
            .map(|it| &it.text)
            .eq(earlier.iter().map(|it| &it.text))
            && own.iter().flat_map(|it| &it.reads).all(has_same_definition)
            && ["thresholds", "labels", "time"]
                .into_iter()
                .all(|it| self.definition(it, action) == old.definition(it, action))
            && self.tasks == old.tasks
            && self.trial.iter().all(|it| is_on_trial(&old.trial, it))
    }

    fn unordered(&self, (skill, action): Action<'_>) -> Vec<&LoadedPolicy> {
        let policies = self
            .applicable_policies(skill, action)
            .into_iter()
            .filter_map(|id| self.policies.get(id));
        policies
            .filter(|it| it.annotations.labels.rule.is_none())
            .collect()
    }

    fn meanings(&self, action: Action<'_>) -> Vec<Meaning<'_>> {
        let rules = self.ordered.for_action(action.0, action.1).into_iter();
        rules
            .filter_map(|rule| {
                let (mut tests, exceptions) = clauses(&rule.policy);
                tests.extend(
                    exceptions
                        .into_iter()
                        .map(|it| json!({ "!": { "arg": it } })),
                );
                self.meaning(&rule.id, rule.decision, tests, action)
            })
            .collect()
    }

    /// Reads the lowerings of a bundle without ordered rules. There, each one lists the earlier rules under `unless`.
    fn unordered_meanings(&self, action: Action<'_>) -> Vec<Meaning<'_>> {
        let permits = self
            .reclassifying
            .for_action(action.0, action.1)
            .permits
            .policies();
        let mut permits: Vec<_> = permits
            .filter(|it| it.principal_constraint() == cedar_policy::PrincipalConstraint::Any)
            .map(|it| (AsRef::<str>::as_ref(it.id()), clauses(it)))
            .collect();
        permits.sort_by_key(|(id, (_, exceptions))| (exceptions.len(), *id));
        let mut all = Vec::new();
        for (id, (tests, exceptions)) in permits {
            all.extend(
                exceptions
                    .iter()
                    .filter_map(|it| self.meaning(id, Decision::Deny, conjuncts(it), action)),
            );
            all.extend(self.meaning(id, Decision::Allow, tests, action));
        }
        all
    }

    /// Returns `None` if the tests select other actions.
    fn meaning<'a>(
        &'a self,
        id: &'a str,
        decision: Decision,
        tests: Vec<Value>,
        action: Action<'_>,
    ) -> Option<Meaning<'a>> {
        let annotations = &self.policies.get(id)?.annotations;
        let mut meaning = Meaning {
            id,
            decision,
            annotations,
            lowers_risk: decision == Decision::Allow
                && annotations
                    .lowers_risk
                    .contains(&resource_id(action.0, action.1)),
            tests: Vec::new(),
            others: BTreeMap::new(),
            reads_paths: false,
            is_literal: true,
        };
        for mut test in tests {
            match decide(&test, action.0.as_str(), action.1.as_str()) {
                Some(true) => continue,
                Some(false) => return None,
                None => {}
            }
            for (input, _, literal) in compared_input_attributes(&test) {
                if let Some(folders) = self.overlay.folders_for(&input) {
                    meaning.reads_paths = true;
                    meaning.is_literal &= folders.has(&literal);
                }
            }
            self.replace_names(&mut test, action, &mut meaning);
            meaning.tests.push(test);
        }
        Some(meaning)
    }

    fn replace_names<'a>(
        &'a self,
        test: &mut Value,
        action: Action<'_>,
        meaning: &mut Meaning<'a>,
    ) {
        let mut rest = vec![(test, false)];
        while let Some((node, is_name)) = rest.pop() {
            match node {
                Value::Object(fields) => {
                    rest.extend(fields.iter_mut().map(|(key, it)| (it, key == "attr")));
                }
                Value::Array(items) => rest.extend(items.iter_mut().map(|it| (it, is_name))),
                Value::String(name) if is_name => {
                    let Some(definition) = self.definition(name, action) else {
                        continue;
                    };
                    let digest = facts_digest(&definition).to_string();
                    if let Some(input) = self.overlay.input(name) {
                        meaning.others.insert(
                            digest.clone(),
                            entries_for(&input.others, action.0, action.1),
                        );
                    }
                    *name = digest;
                }
                Value::String(_) | Value::Null | Value::Bool(_) | Value::Number(_) => {}
            }
        }
    }

    fn definition(&self, name: &str, (skill, action): Action<'_>) -> Option<Value> {
        if let Some(limit) = self.limits.get(name) {
            // A limit that counts only some policies has a meaning only if it counts the rules that test it.
            let readers = self.ordered.iter().filter(|it| {
                it.conditions
                    .iter()
                    .any(|it| it.text.contains(&format!("limits.{name}.")))
            });
            let counts_readers = limit.matching.is_empty()
                || readers
                    .into_iter()
                    .all(|it| limit.matching.contains(&it.id));
            return Some(json!([
                name,
                limit.of,
                limit.by,
                limit.per,
                limit.autonomous,
                limit.exact_keys,
                limit.matching.is_empty(),
                counts_readers,
                self.zone.iana_name()
            ]));
        }
        if let Some(input) = self.overlay.input(name) {
            // Any other name could also be that of an unrelated attribute.
            let is_generated = name.starts_with("arg") && name.contains('_');
            return Some(json!([
                (!is_generated).then_some(name),
                input.kind,
                input.base,
                entries_for(&input.from, skill, action)
            ]));
        }
        match name {
            "thresholds" => Some(json!([name, self.thresholds])),
            "labels" => Some(json!([
                name,
                entries_for(&self.overlay.labels, skill, action)
            ])),
            "time" => Some(json!([name, self.zone.iana_name()])),
            _ => None,
        }
    }
}

/// Returns the tests in a policy's `when` clauses, and its `unless` clauses.
pub(super) fn clauses(policy: &cedar_policy::Policy) -> (Vec<Value>, Vec<Value>) {
    let Ok(tree) = policy.to_json() else {
        return (vec![policy.to_string().into()], Vec::new());
    };
    let bodies = |kind: &'static str| {
        let all = tree
            .get("conditions")
            .and_then(Value::as_array)
            .into_iter()
            .flatten();
        all.filter(move |it| it.get("kind").is_some_and(|it| it == kind))
            .filter_map(|it| it.get("body"))
    };
    (
        bodies("when").flat_map(conjuncts).collect(),
        bodies("unless").cloned().collect(),
    )
}

impl Meaning<'_> {
    fn key(&self) -> String {
        json!(self.tests).to_string()
    }

    fn covers_targets_of(&self, old: &Self) -> bool {
        self.others
            .iter()
            .all(|(input, own)| old.others.get(input).is_none_or(|it| own.is_superset(it)))
    }

    fn permits_as_much(&self, new: &Self) -> bool {
        let own = self.annotations;
        let other = new.annotations;
        match (self.decision, new.decision) {
            (Decision::Allow, Decision::Allow) => {
                self.lowers_risk >= new.lowers_risk && own.confines.is_superset(&other.confines)
            }
            (Decision::Ask, Decision::Ask) => {
                own.approvers == other.approvers && own.quorum <= other.quorum
            }
            (Decision::Allow, _) | (_, Decision::Deny) => true,
            (Decision::Ask | Decision::Deny, _) => false,
        }
    }
}

/// The old and the new rules for one action.
struct Comparison<'a> {
    new: Vec<Meaning<'a>>,
    old: Vec<Meaning<'a>>,
    /// For each old rule, the position of a new rule that matches all of its calls.
    kept_at: Vec<Option<usize>>,
    /// Whether a path in a rule may name another folder than before.
    has_moved: bool,
}

impl<'a> Comparison<'a> {
    fn of(new: &'a Engine, old: Option<&'a Engine>, action: Action<'_>) -> Self {
        let earlier_places = old.map(|it| it.overlay.folders.places());
        let has_moved =
            earlier_places.is_some_and(|it| !it.is_empty() && it != new.overlay.folders.places());
        let old = match old {
            Some(old) if old.ordered.rules.is_empty() => old.unordered_meanings(action),
            Some(old) => old.meanings(action),
            None => Vec::new(),
        };
        let new = new.meanings(action);
        let index = Index::of(&new);
        let kept_at = old.iter().map(|rule| {
            index.find(rule, |_, it| {
                it.is_literal
                    && !(has_moved && it.reads_paths)
                    && it.covers_targets_of(rule)
                    && implies(&rule.tests, &it.tests)
            })
        });
        Self {
            kept_at: kept_at.collect(),
            new,
            old,
            has_moved,
        }
    }

    /// Returns whether all selected new rules are confirmed. `is_as_loose` compares an old rule with a new one.
    fn confirms(
        &self,
        is_selected: fn(&Meaning<'a>) -> bool,
        is_as_loose: fn(&Meaning<'a>, &Meaning<'a>) -> bool,
    ) -> bool {
        let index = Index::of(&self.old);
        let is_confirmed = |position: usize, rule: &Meaning<'a>| {
            let confirms = |at: usize, old: &Meaning<'a>| {
                // An `ask` after an `allow` names the approvers of its high-risk calls.
                let replaces_asks =
                    old.decision == Decision::Allow && rule.decision == Decision::Ask;
                let all = self.old.iter().zip(&self.kept_at).enumerate();
                let mut relevant = all.filter(|(other, it)| {
                    *other < at || (replaces_asks && it.0.decision == Decision::Ask)
                });
                old.is_literal
                    && is_as_loose(old, rule)
                    && rule.covers_targets_of(old)
                    && implies(&rule.tests, &old.tests)
                    && relevant.all(|(_, (it, kept_at))| {
                        kept_at.is_some_and(|it| it < position)
                            || is_as_loose(it, rule)
                            || excludes(&it.tests, &rule.tests)
                    })
            };
            !(self.has_moved && rule.reads_paths) && index.find(rule, confirms).is_some()
        };
        self.new
            .iter()
            .enumerate()
            .all(|(position, it)| !is_selected(it) || is_confirmed(position, it))
    }
}

/// Finds an unchanged rule without scanning the list.
struct Index<'r, 'a> {
    rules: &'r [Meaning<'a>],
    by_key: BTreeMap<String, usize>,
}

impl<'r, 'a> Index<'r, 'a> {
    fn of(rules: &'r [Meaning<'a>]) -> Self {
        let by_key = rules
            .iter()
            .enumerate()
            .rev()
            .map(|(at, it)| (it.key(), at))
            .collect();
        Self { rules, by_key }
    }

    fn find(
        &self,
        similar: &Meaning<'_>,
        is_wanted: impl Fn(usize, &Meaning<'a>) -> bool,
    ) -> Option<usize> {
        let same = self.by_key.get(&similar.key()).copied();
        same.into_iter()
            .chain(0..self.rules.len())
            .find(|at| self.rules.get(*at).is_some_and(|it| is_wanted(*at, it)))
    }
}
