//! Which actions a requester may use at all. Planners use this to choose actions, and no verdict depends on it.

use std::collections::BTreeSet;

use compiler::rules::Rules;
use contracts::{
    events::intake::IntentReceived,
    facts::Actor,
    ids::{ActionName, Pin, WorkspaceId},
    plan::{Plan, PlanStep, RetryPolicy, Verdict},
    time::Timestamp,
};
use domain::catalogue::Catalogue;
use serde_json::json;

use crate::{
    dependencies::InputFact, engine::Engine, evaluation, facts, verifier::forecast::Forecast,
};

/// Evaluates actions for the requester of one intent, and for its drafter.
pub struct ActionFilter<'a> {
    pub engine: &'a Engine,
    pub catalogue: &'a Catalogue,
    pub workspace: &'a WorkspaceId,
    pub intent: &'a IntentReceived,
    /// The principal that would draft the plan.
    pub drafter: &'a Actor,
    pub now: Timestamp,
}

impl ActionFilter<'_> {
    /// Returns false if policy blocks the action for all inputs, even with unused budgets.
    pub fn allows(&self, skill: &Pin, action: &ActionName) -> bool {
        self.evaluate(skill, action).unwrap_or(false)
    }

    fn evaluate(&self, skill: &Pin, action: &ActionName) -> Option<bool> {
        let Self {
            engine,
            catalogue,
            workspace,
            intent,
            drafter,
            now,
        } = *self;
        let planned = candidate_step(skill, action)?;
        let plan = Plan {
            steps: vec![planned.clone()],
        };
        let facts = facts::for_plan(Rules::NEWEST, intent, &plan, workspace, catalogue).ok()?;
        let mut facts = engine.overlay.apply_to_plan(facts, &plan);
        let step = facts.steps.get_mut(&planned.id)?;
        *step = Forecast::default().predict(engine, &facts.actor, step.clone(), now);
        if drafter.id != intent.actor.id {
            step.drafter = Some(Box::new(drafter.clone()));
        }
        let reads_task =
            engine.trusts(step) && engine.reads(step, &BTreeSet::from([InputFact::Task]));
        let verdict = evaluation::initial_verdict(Some(engine), &facts, &planned);
        // The task's facts are missing here, so only a `forbid` that does not read them is conclusive in a task.
        let is_in_task = engine
            .task_of_sender(
                (&intent.actor, intent.channel_key.as_deref()),
                workspace,
                catalogue,
            )
            .is_some();
        let mut deciding = verdict
            .policy_ids
            .iter()
            .filter_map(|id| engine.policies.get(id));
        let is_conclusive =
            !(is_in_task && reads_task) || deciding.any(|it| !it.reads.contains(&InputFact::Task));
        Some(verdict.verdict != Verdict::Blocked || !is_conclusive)
    }
}

/// Returns a step that calls an action with unknown inputs.
pub(crate) fn candidate_step(skill: &Pin, action: &ActionName) -> Option<PlanStep> {
    Some(PlanStep {
        batch: None,
        item: None,
        poll: None,
        continues_on_failure: false,
        id: "candidate".parse().ok()?,
        uses: skill.clone(),
        action: action.clone(),
        // A binding makes all inputs unknown.
        with: json!({ "$from": "/steps/earlier/output" }),
        needs: Vec::new(),
        after: Vec::new(),
        when: None,
        undoes: None,
        retry: RetryPolicy::default(),
        timeout_ms: 0,
        ask_before_repeat: false,
        runs_in_caller: false,
    })
}
