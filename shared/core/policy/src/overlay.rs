//! The labels and visible inputs that a bundle adds to what the manifests declare.
//!
//! * `check`: validates them
//! * `extract`: finds the values of an input in a step's inputs
//! * `later`: finds its other targets in the call to a skill that the bundle does not know
//! * `number`, `url`, `email`, `command`: the normalized form of each type
//! * `context`: the Cedar types and values
//! * `literals`: finds comparisons that can never match
//! * `rulings`: evaluates a step once for each value; `combinations`: those values

pub(crate) mod check;
mod combinations;
mod command;
pub(crate) mod context;
mod email;
mod extract;
mod later;
mod literals;
pub mod number;
pub(crate) mod rulings;
mod url;

use std::collections::{BTreeMap, BTreeSet};

use compiler::binding::{self, BindingForms};
use contracts::{
    bundle::Bundle,
    facts::{Facts, StepFacts},
    ids::{ActionName, SkillKey},
    plan::Plan,
    visible::{InputReading, NormalizedValue, OtherTarget, ValueType, VisibleInput},
};
use paths::folders::{Folders, affects_contents};
use serde_json::Value;

use crate::{facts::pending_inputs, flow, resource::resource_id};

/// A bundle's `labels` and `visible`. Applying it to facts replaces what any other bundle added to them.
#[derive(Debug, Clone, Default)]
pub struct Overlay {
    pub(crate) labels: BTreeMap<String, BTreeSet<String>>,
    visible: BTreeMap<String, VisibleInput>,
    pub(crate) folders: Folders,
    /// Whether inputs that read the same list see the same item.
    is_aligned: bool,
}

impl Overlay {
    /// Returns `None` if the bundle's labels or visible inputs are invalid.
    pub fn of(bundle: &Bundle) -> Option<Self> {
        check::findings(bundle).is_empty().then(|| Self {
            labels: bundle.labels.clone(),
            visible: bundle
                .all_visible()
                .map(|(name, it)| (name.clone(), it.clone()))
                .collect(),
            folders: Folders::new(
                bundle.visible.values().flat_map(VisibleInput::folders),
                bundle.places.clone(),
            ),
            is_aligned: crate::ordered::is_used_by(bundle),
        })
    }

    pub fn is_empty(&self) -> bool {
        self.labels.is_empty() && self.visible.is_empty()
    }

    /// Returns whether applying the overlay requires the inputs of steps.
    pub fn reads_inputs(&self) -> bool {
        !self.visible.is_empty()
    }

    pub(crate) fn input(&self, name: &str) -> Option<&VisibleInput> {
        self.visible.get(name)
    }

    /// Returns `None` unless policies see this input as the folders that contain it.
    pub(crate) fn folders_for(&self, name: &str) -> Option<&Folders> {
        self.input(name)?.has_folders().then_some(&self.folders)
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &String> {
        self.visible.keys()
    }

    /// Applies the overlay to the facts of a plan before any step has run.
    #[must_use]
    pub fn apply_to_plan(&self, mut facts: Facts, plan: &Plan) -> Facts {
        for planned in &plan.steps {
            if let Some(step) = facts.steps.get_mut(&planned.id) {
                self.read_planned(step, &planned.with);
            }
        }
        self.relabel_plan(facts, plan)
    }

    /// Reads the visible inputs of a step whose inputs may still contain bindings.
    pub(crate) fn read_planned(&self, step: &mut StepFacts, with: &Value) {
        step.bundle_inputs.clear();
        if self.reads_inputs() {
            let inputs = binding::resolve_constants(BindingForms::All, with);
            step.bundle_inputs = self.read(step, &inputs, &pending_inputs(with));
        }
    }

    /// Applies the overlay to the facts of a step whose inputs are all known. `planned` may come from another bundle.
    #[must_use]
    pub fn apply_to_step(
        &self,
        mut step: StepFacts,
        inputs: &Value,
        (plan, planned): (&Plan, &Facts),
    ) -> StepFacts {
        self.relabel(&mut step);
        step.bundle_inputs = self.read(&step, inputs, &[]);
        let flow = self
            .changes_labels(planned)
            .then(|| self.relabel_plan(planned.clone(), plan).flow);
        step.flow = flow.filter(|it| *it != planned.flow);
        step
    }

    fn changes_labels(&self, facts: &Facts) -> bool {
        let mut steps = facts.steps.values();
        steps.any(|step| self.added_labels(step) != step.bundle_labels)
    }

    fn relabel_plan(&self, mut facts: Facts, plan: &Plan) -> Facts {
        if self.changes_labels(&facts) {
            facts.steps.values_mut().for_each(|step| self.relabel(step));
            facts.flow = flow::analyze(plan, &facts.steps);
        }
        facts
    }

    pub(crate) fn relabel(&self, step: &mut StepFacts) {
        let added = self.added_labels(step);
        step.labels.retain(|it| !step.bundle_labels.contains(it));
        step.labels.extend(added.iter().cloned());
        step.bundle_labels = added;
    }

    /// Returns the labels that this bundle assigns to the step and its manifest does not.
    fn added_labels(&self, step: &StepFacts) -> BTreeSet<String> {
        let is_added =
            |it: &&String| !step.labels.contains(*it) || step.bundle_labels.contains(*it);
        let assigned = entries_for(&self.labels, &step.uses.key, &step.action);
        assigned.into_iter().filter(is_added).cloned().collect()
    }

    pub(crate) fn read(
        &self,
        step: &StepFacts,
        inputs: &Value,
        pending: &[String],
    ) -> BTreeMap<String, InputReading> {
        let readings = self.visible.iter().filter_map(|(name, input)| {
            let entries = |table| entries_for(table, &step.uses.key, &step.action);
            let mut pointers = entries(&input.from);
            let mut others = entries(&input.others);
            let mut restricted = entries(&input.restricted);
            let own;
            let found;
            if let Some(later) = input.later_for(&step.uses, &step.action) {
                own = later::locate(&later.from, inputs);
                pointers.extend(&own);
                restricted.extend(&later.restricted);
                let listed = pointers.iter().chain(&others).copied().chain(&later.except);
                found = later::targets(input.kind, inputs, listed);
                others.extend(&found);
            }
            let mut reading =
                extract::read_with_others(input, (&pointers, &others), inputs, pending)?;
            if input.has_folders() && affects_contents(step.action.as_str()) {
                self.add_contents(&mut reading, restricted);
            }
            Some((name.clone(), reading))
        });
        extract::limit_combinations(readings.collect(), self.is_aligned)
    }

    /// Adds the `restricted` folders inside the call's paths to its targets. Moving `hr` also moves `hr/payroll`.
    fn add_contents(&self, reading: &mut InputReading, restricted: BTreeSet<&String>) {
        // `self.folders` lacks those of a pending edit.
        let folders = Folders::new(restricted, self.folders.places().clone());
        let own = reading.values.iter().map(|it| (&it.at, Some(&it.value)));
        let others = reading.others.iter().map(|it| (&it.at, it.value.as_ref()));
        let mut contained = BTreeMap::new();
        for (at, value) in own.chain(others) {
            if let Some(NormalizedValue::Path(path)) = value {
                let found = folders.locate(path);
                for folder in found.may_contain.difference(&found.may_be) {
                    contained
                        .entry(*folder)
                        .or_insert_with(|| format!("{at}/*"));
                }
            }
        }
        let mut targets: Vec<_> = contained
            .into_iter()
            .map(|(folder, at)| OtherTarget {
                at,
                value: Some(NormalizedValue::Path(folder.clone())),
            })
            .collect();
        targets.sort_by(|one, other| one.at.cmp(&other.at));
        reading.others.extend(targets);
    }

    /// Returns the value of a visible input, if the step has exactly one and nothing unreadable.
    pub(crate) fn single_value<'a>(
        &self,
        name: &str,
        step: &'a StepFacts,
    ) -> Option<&'a NormalizedValue> {
        let reading = step.bundle_inputs.get(name)?;
        let (first, others) = reading.values.split_first()?;
        let is_single =
            reading.unreadable.is_none() && others.iter().all(|it| it.value == first.value);
        (is_single && self.visible.contains_key(name)).then_some(&first.value)
    }
}

/// Returns the strings, or else the integers, at a pointer into a step's inputs.
pub(crate) fn read_scalars(pointer: &String, inputs: &Value) -> InputReading {
    let read = |kind| {
        let input = VisibleInput::new(kind);
        extract::read(&input, &BTreeSet::from([pointer]), inputs, &[]).unwrap_or_default()
    };
    let strings = read(ValueType::String);
    let integers = strings
        .unreadable
        .as_ref()
        .map(|_| read(ValueType::Integer));
    integers
        .filter(|it| it.unreadable.is_none())
        .unwrap_or(strings)
}

/// Returns the entries for an action, together with those for its whole skill.
pub fn entries_for<'a>(
    entries: &'a BTreeMap<String, BTreeSet<String>>,
    skill: &SkillKey,
    action: &ActionName,
) -> BTreeSet<&'a String> {
    if entries.is_empty() {
        return BTreeSet::new();
    }
    let found = [
        entries.get(skill.as_str()),
        entries.get(&resource_id(skill, action)),
    ];
    found.into_iter().flatten().flatten().collect()
}
