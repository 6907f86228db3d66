//! The actions that an MCP client is offered. An action is hidden only if policy denies it to the caller whatever the
//! inputs, time and task state. In doubt, it is offered. No verdict depends on this.
//!
//! * `condition`: splits a policy into the tests that are decidable before a call, and the others
//! * `formula`: determines whether any outcome of the others allows the call

pub(crate) mod condition;
mod formula;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use cedar_policy::{Context, Effect};
use compiler::{rules::Rules, skills::InstalledSkill};
use contracts::{
    canonical::Digest,
    facts::{Actor, StepFacts},
    ids::{ActionName, Pin, WorkspaceId},
    operations::intent::MCP_CHANNEL,
    plan::RiskTier,
    rule::Decision,
};
use domain::catalogue::Catalogue;
use serde_json::json;

use self::{condition::Probe, formula::Formula};
use crate::{
    cedar_values::{pair, record, string_value},
    engine::Engine,
    facts,
    reclassification::lowered,
    request::{CedarAction, Principal},
    resource::resource_id,
    usable::candidate_step,
};

/// The number of pairs of a caller and a skill whose results are cached.
const CACHED_MAX: usize = 1024;

/// An action is offered if more rules than this could decide its calls.
const OPEN_RULES_MAX: usize = 64;

/// Evaluates the current versions of skills for one caller.
pub struct Offer<'a> {
    pub engine: &'a Engine,
    pub catalogue: &'a Catalogue,
    pub workspace: &'a WorkspaceId,
    pub caller: &'a Actor,
}

type DeniedActions = Arc<BTreeSet<ActionName>>;

/// The results for one bundle. Every page of a list needs those of all skills.
#[derive(Debug, Default)]
pub(crate) struct OfferCache(Mutex<BTreeMap<Digest, DeniedActions>>);

impl Offer<'_> {
    /// Returns the actions of a skill that policy always denies to the caller.
    pub fn denied_actions(&self, skill: &InstalledSkill) -> DeniedActions {
        let key = self.cache_key(&skill.pin);
        let cache = &self.engine.offer_cache;
        if let Some(denied) = cache.entries().get(&key) {
            return Arc::clone(denied);
        }
        let actions = skill.metadata.actions.keys();
        let pending = self
            .engine
            .pending
            .as_deref()
            .map(|engine| Offer { engine, ..*self });
        let denied = actions.filter(|it| {
            pending
                .iter()
                .chain([self])
                .any(|offer| offer.may_allow(&skill.pin, it) == Some(false))
        });
        let denied: DeniedActions = Arc::new(denied.cloned().collect());
        let mut entries = cache.entries();
        if entries.len() >= CACHED_MAX {
            entries.pop_first();
        }
        entries.insert(key, Arc::clone(&denied));
        denied
    }

    /// All tasks of an agent share their results, and so do all clients of a user.
    fn cache_key(&self, skill: &Pin) -> Digest {
        let Actor {
            kind,
            id,
            grants,
            task,
            client,
            via,
            ..
        } = self.caller;
        let key = json!([
            self.workspace,
            skill,
            kind,
            id,
            grants,
            via,
            task.is_some(),
            client.is_some()
        ]);
        Digest::of(key.to_string().as_bytes())
    }

    /// Returns `None` if the action cannot be evaluated.
    fn may_allow(&self, skill: &Pin, action: &ActionName) -> Option<bool> {
        let planned = candidate_step(skill, action)?;
        let mut step =
            facts::for_planned(Rules::NEWEST, &planned, self.workspace, self.catalogue).ok()?;
        self.engine.overlay.relabel(&mut step);
        if !self.engine.trusts(&step) {
            return Some(false);
        }
        let caller = Principal::of(self.caller);
        let user = caller.signed_in_user();
        for principal in std::iter::once(caller).chain(user) {
            let may_run = self.allowed_if(&principal, &step)?.may_hold()
                || (self.may_be_lowered(&step)
                    && self
                        .allowed_if(&principal, &lowered(step.clone()))?
                        .may_hold());
            if !may_run {
                return Some(false);
            }
        }
        Some(true)
    }

    fn may_be_lowered(&self, step: &StepFacts) -> bool {
        let action = resource_id(&step.uses.key, &step.action);
        let mut policies = self.engine.policies.values();
        policies.any(|it| it.annotations.lowers_risk.contains(&action))
    }

    /// Returns the condition under which the step may run with approval.
    fn allowed_if(&self, principal: &Principal<'_>, step: &StepFacts) -> Option<Formula> {
        let engine = self.engine;
        let prepared = engine
            .vocabulary
            .prepare_entities(principal, step, None)
            .ok()?;
        let context = self.known_context(principal)?;
        let decide = |probe: &Probe| {
            // The end user of an opened task is part of that task's state.
            if probe.reads_end_user && self.caller.task.is_some() {
                return None;
            }
            let result = engine
                .authorize(
                    &prepared,
                    CedarAction::RunAssisted,
                    context.clone(),
                    &probe.policy,
                )
                .ok()?;
            result
                .failed
                .is_empty()
                .then_some(!result.deciding.is_empty())
        };
        let mut permits = Vec::new();
        let mut forbids = Vec::new();
        for policy in engine
            .assisted
            .for_action(&step.uses.key, &step.action)
            .all
            .policies()
        {
            let id: &str = policy.id().as_ref();
            let loaded = engine.policies.get(id)?;
            let matches = loaded.condition.get(policy)?.reduce(&decide);
            if loaded.effect == Effect::Forbid || loaded.annotations.risk == Some(RiskTier::Blocked)
            {
                forbids.push(matches);
            } else {
                permits.push(matches);
            }
        }
        let mut open = Vec::new();
        for rule in engine.ordered.for_action(&step.uses.key, &step.action) {
            let matches = engine
                .policies
                .get(&rule.id)?
                .condition
                .get(&rule.policy)?
                .reduce(&decide);
            let is_certain = matches!(matches, Formula::Known(true));
            if !matches!(matches, Formula::Known(false)) {
                open.push((rule.decision, matches));
            }
            if open.len() > OPEN_RULES_MAX {
                return None;
            }
            if is_certain {
                break;
            }
        }
        let permitted =
            open.into_iter()
                .rfold(
                    Formula::any(permits),
                    |later, (decision, matches)| match decision {
                        Decision::Allow | Decision::Ask => Formula::any([matches, later]),
                        Decision::Deny => Formula::all([matches.negated(), later]),
                    },
                );
        Some(Formula::all([permitted, Formula::any(forbids).negated()]))
    }

    /// Returns the part of the context that all of the caller's calls share. Every MCP call belongs to a task.
    fn known_context(&self, principal: &Principal<'_>) -> Option<Context> {
        let is_signed_in = self.caller.client.is_some();
        let end_user = is_signed_in.then(|| pair("endUser", string_value(self.caller.id.as_str())));
        let task = pair("task", record(end_user).ok()?);
        Context::from_pairs([
            pair("channel", string_value(MCP_CHANNEL)),
            task,
            pair("caller", principal.caller(None).ok()?),
        ])
        .ok()
    }
}

impl OfferCache {
    fn entries(&self) -> MutexGuard<'_, BTreeMap<Digest, DeniedActions>> {
        // A panic cannot leave an entry half-written.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
