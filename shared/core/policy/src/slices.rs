//! Groups policies into subsets ("slices") by the skill or action that they can apply to. Cedar evaluates every
//! policy that it is given, so passing only the relevant slice saves time.

use std::collections::{BTreeMap, BTreeSet};

use cedar_policy::{
    ActionConstraint, Effect, Entities, EntityUid, Policy, PolicySet, ResourceConstraint,
};
use contracts::ids::{ActionName, SkillKey};

use crate::{
    cedar_values::RequestBuildError,
    request::{CedarAction, Vocabulary},
    resource::resource_id,
};

/// The policy slices for one Cedar action.
#[derive(Debug)]
pub struct Slices {
    general: Slice,
    by_skill: BTreeMap<String, Slice>,
    /// Keyed by `<skill key>/<action>`.
    by_action: BTreeMap<String, Slice>,
}

#[derive(Debug)]
pub struct Slice {
    pub all: PolicySet,
    pub permits: PolicySet,
}

/// The resources that a policy's scope matches.
enum ResourceScope {
    Any,
    Skill(String),
    Action(String),
}

impl Slices {
    /// Returns the IDs of the permits, whatever their resource.
    pub fn permit_ids(&self) -> BTreeSet<String> {
        let slices = self
            .by_skill
            .values()
            .chain(self.by_action.values())
            .chain([&self.general]);
        slices
            .flat_map(|it| it.permits.policies())
            .map(|it| it.id().to_string())
            .collect()
    }

    /// Builds the slices for one Cedar action. `actions` is the schema's action hierarchy.
    pub fn new<'p>(
        policies: impl Iterator<Item = &'p Policy>,
        cedar_action: CedarAction,
        vocabulary: &Vocabulary,
        actions: &Entities,
    ) -> Result<Self, RequestBuildError> {
        let action_uid = vocabulary.action(cedar_action);
        let policies: Vec<(ResourceScope, &Policy)> = policies
            .filter(|policy| applies_to_action(policy, action_uid, actions))
            .map(|policy| (resource_scope(policy, vocabulary), policy))
            .collect();
        let mut skills = BTreeSet::new();
        let mut actions = BTreeSet::new();
        for (scope, _) in &policies {
            match scope {
                ResourceScope::Any => {}
                ResourceScope::Skill(skill) => {
                    skills.insert(skill.as_str());
                }
                ResourceScope::Action(action) => {
                    actions.insert(action.as_str());
                }
            }
        }
        let slice = |skill: Option<&str>, action: Option<&str>| {
            Slice::new(policies.iter().filter_map(|(scope, policy)| {
                let applies = match scope {
                    ResourceScope::Any => true,
                    ResourceScope::Skill(id) => Some(id.as_str()) == skill,
                    ResourceScope::Action(id) => Some(id.as_str()) == action,
                };
                applies.then_some(*policy)
            }))
        };
        Ok(Self {
            general: slice(None, None)?,
            by_skill: skills
                .into_iter()
                .map(|skill| Ok((skill.to_owned(), slice(Some(skill), None)?)))
                .collect::<Result<_, RequestBuildError>>()?,
            by_action: actions
                .into_iter()
                .map(|action| {
                    // A skill key never contains a slash.
                    let skill = action.split('/').next();
                    Ok((action.to_owned(), slice(skill, Some(action))?))
                })
                .collect::<Result<_, RequestBuildError>>()?,
        })
    }

    pub fn for_action(&self, skill: &SkillKey, action: &ActionName) -> &Slice {
        self.by_action
            .get(&resource_id(skill, action))
            .or_else(|| self.by_skill.get(skill.as_str()))
            .unwrap_or(&self.general)
    }
}

impl Slice {
    fn new<'p>(policies: impl Iterator<Item = &'p Policy>) -> Result<Self, RequestBuildError> {
        let mut slice = Self {
            all: PolicySet::new(),
            permits: PolicySet::new(),
        };
        for policy in policies {
            add(&mut slice.all, policy)?;
            if policy.effect() == Effect::Permit {
                add(&mut slice.permits, policy)?;
            }
        }
        Ok(slice)
    }
}

fn add(set: &mut PolicySet, policy: &Policy) -> Result<(), RequestBuildError> {
    set.add(policy.clone())
        .map_err(|error| RequestBuildError::new(&error))
}

fn applies_to_action(policy: &Policy, action_uid: &EntityUid, actions: &Entities) -> bool {
    let applies = |uid: &EntityUid| uid == action_uid || actions.is_ancestor_of(uid, action_uid);
    match policy.action_constraint() {
        ActionConstraint::Any => true,
        ActionConstraint::Eq(uid) => uid == *action_uid,
        ActionConstraint::In(uids) => uids.iter().any(applies),
    }
}

fn resource_scope(policy: &Policy, vocabulary: &Vocabulary) -> ResourceScope {
    match policy.resource_constraint() {
        ResourceConstraint::Eq(uid)
        | ResourceConstraint::In(uid)
        | ResourceConstraint::IsIn(_, uid) => {
            let id: &str = uid.id().as_ref();
            if vocabulary.is_skill_action(&uid) {
                ResourceScope::Action(id.to_owned())
            } else if vocabulary.is_skill(&uid) {
                ResourceScope::Skill(id.to_owned())
            } else {
                ResourceScope::Any
            }
        }
        ResourceConstraint::Any | ResourceConstraint::Is(_) => ResourceScope::Any,
    }
}
