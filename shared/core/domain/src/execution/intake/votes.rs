//! Votes on a blocked step.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    canonical::Digest,
    events::{
        RULES_VERSION,
        executor::FailureCode,
        intake::{ExecutionApproved, ExecutionRejected},
    },
    facts::Actor,
    ids::{BlockId, StepId},
    manifest::Effect,
    operations::{approval::StandingOptions, task::NAME_CHARS_MAX},
    plan::{Mode, RiskTier},
    task::{ScopeKind, ScopeOption, StandingRequest, VARY_MAX},
    time::Timestamp,
};

use super::rejection::{Decision, Rejection, check_open};
use crate::execution::{
    EffectiveStep,
    state::{ExecutionState, Run, Stage},
    step::{Block, PriorVote, Step},
};

/// A submitted vote.
#[derive(Debug, Clone, PartialEq)]
pub struct Ballot {
    pub step: StepId,
    pub block: Option<BlockId>,
    pub by: Actor,
    pub plan_hash: Option<Digest>,
    pub inputs_digest: Option<Digest>,
    /// Set if an approval should also cover later calls of the task.
    pub standing: Option<StandingRequest>,
}

pub fn approve(
    known: &ExecutionState,
    ballot: &Ballot,
    note: Option<&str>,
    now: Timestamp,
) -> Decision {
    let block = step(known, &ballot.step).and_then(|step| step.block.as_ref());
    let block = block.filter(|block| ballot.block.is_none_or(|id| id == block.opened.block_id));
    let prior = block.and_then(|block| block.prior_vote(&ballot.by, known.rules));
    if prior == Some(PriorVote::Own) {
        let mut cast = block.into_iter().flat_map(|it| it.votes.values());
        if ballot.standing.is_some()
            && !cast.any(|it| it.by.id == ballot.by.id && it.standing == ballot.standing)
        {
            return Err(Rejection::StandingNotPossible(
                "you have already approved this step on other terms".to_owned(),
            ));
        }
        // A second approval by the same approver is idempotent.
        return Ok(Vec::new());
    }
    let (run, block) = require_votable_block(known, ballot, now)?;
    if let Some(PriorVote::Overlapping(other)) = prior {
        let shared = other
            .names()
            .find(|name| ballot.by.names().any(|it| it == *name));
        return Err(Rejection::AlreadyTookPart(
            shared.unwrap_or(&other.id).clone(),
        ));
    }
    let step = known.effective(&ballot.step);
    if step.is_some_and(|step| step.is_author(&ballot.by, known.rules)) {
        return Err(Rejection::AuthorCannotApprove(
            ballot.by.acting_principal().clone(),
        ));
    }
    if step.is_some_and(|step| step.is_excluded_end_user(&ballot.by, known.rules)) {
        return Err(Rejection::EndUserCannotApprove(ballot.by.id.clone()));
    }
    if ballot.plan_hash.is_none() && block.opened.approval.plan_hash_required {
        return Err(Rejection::PlanHashRequired);
    }
    if ballot.standing.is_some()
        && let Some(obstacle) = standing_obstacle(known, run, block)
    {
        return Err(Rejection::StandingNotPossible(obstacle.to_owned()));
    }
    if let Some((terms, step)) = ballot.standing.as_ref().zip(step) {
        check_varied_inputs(step, terms)?;
        check_scope(step, terms)?;
    }
    let covers_identical =
        step.is_some_and(is_read_of_target) && standing_obstacle(known, run, block).is_none();
    let implied = covers_identical.then(StandingRequest::default);
    Ok(vec![
        ExecutionApproved {
            standing: ballot.standing.clone().or(implied),
            execution_id: known.id,
            run_id: run.id(known.id),
            step_id: ballot.step.clone(),
            block_id: block.opened.block_id,
            by: ballot.by.clone(),
            plan_hash: ballot.plan_hash,
            inputs_digest: ballot.inputs_digest,
            note: note.map(str::to_owned),
            approved_at: now,
            rules: RULES_VERSION,
        }
        .into(),
    ])
}

/// Returns whether a step reads a URL, or a target without a trusted origin. Reading it again discloses nothing new.
fn is_read_of_target(step: EffectiveStep<'_>) -> bool {
    let read = step.facts().filter(|it| it.effect == Effect::Read);
    let Some(task) = read.and_then(|it| it.task.as_ref()) else {
        return false;
    };
    task.targets.as_ref().is_some_and(|targets| {
        targets.scopes.iter().any(|it| it.kind == ScopeKind::Site)
            || task
                .origins
                .iter()
                .flatten()
                .any(|it| !it.origin.is_trusted())
    })
}

fn check_scope(step: EffectiveStep<'_>, terms: &StandingRequest) -> Result<(), Rejection> {
    let Some(kind) = terms.scope else {
        return Ok(());
    };
    let options = scope_options(step);
    let offered: Vec<_> = options.iter().map(|it| it.kind.as_str()).collect();
    let obstacle = if !terms.vary.is_empty() {
        "a scope already lets the content differ: omit `vary`".to_owned()
    } else if offered.is_empty() {
        "the call has no folder, site or recipient that a vote can be extended to".to_owned()
    } else if !offered.contains(&kind.as_str()) {
        format!(
            "the call has no {}: use the scope `{}`",
            kind.as_str(),
            offered.join("` or `")
        )
    } else {
        return Ok(());
    };
    Err(Rejection::StandingNotPossible(obstacle))
}

fn scope_options(step: EffectiveStep<'_>) -> Vec<ScopeOption> {
    let targets = step
        .facts()
        .and_then(|it| it.task.as_ref()?.targets.as_ref());
    let inputs = step.inputs().unwrap_or_default();
    let mut names = BTreeMap::<_, BTreeSet<_>>::new();
    for scoped in targets.into_iter().flat_map(|it| &it.scopes) {
        let name = inputs.pointer(&scoped.input).and_then(|value| {
            let text = value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned);
            crate::task::scope::name(scoped.kind, &scoped.input, &text)
        });
        names.entry(scoped.kind).or_default().extend(name);
    }
    let options = names.into_iter().map(|(kind, names)| ScopeOption {
        kind,
        values: names.into_iter().collect(),
    });
    options.collect()
}

/// Rejects terms that promise more than a standing approval would cover.
fn check_varied_inputs(step: EffectiveStep<'_>, terms: &StandingRequest) -> Result<(), Rejection> {
    let inputs = step.inputs().unwrap_or_default();
    for name in &terms.vary {
        let obstacle = if inputs.get(name).is_none() {
            format!("the step has no input `{name}`")
        } else if is_sensitive(step, name) {
            format!("`{name}` is a sensitive input, which cannot vary")
        } else {
            continue;
        };
        return Err(Rejection::StandingNotPossible(obstacle));
    }
    Ok(())
}

/// Returns whether a top-level input is a sensitive value, or a list of them.
fn is_sensitive(step: EffectiveStep<'_>, name: &str) -> bool {
    let origins = step
        .facts()
        .and_then(|it| it.task.as_ref()?.origins.as_ref());
    origins.into_iter().flatten().any(|it| {
        let mut segments = it.input.split('/').skip(1);
        it.kind.base() != "links"
            && segments.next() == Some(name)
            && segments.all(|it| it.parse::<usize>().is_ok())
    })
}

/// Returns the possible terms of a standing approval, or `None` if votes on this request cannot create one.
pub fn standing_options(known: &ExecutionState, block: &Block) -> Option<StandingOptions> {
    if standing_obstacle(known, known.run()?, block).is_some() {
        return None;
    }
    let step = known.effective(&block.opened.step_id)?;
    let inputs = step.inputs().unwrap_or_default();
    let names = inputs
        .as_object()
        .into_iter()
        .flat_map(serde_json::Map::keys);
    let variable = names.filter(|it| it.len() <= NAME_CHARS_MAX && !is_sensitive(step, it));
    Some(StandingOptions {
        vary: variable.take(VARY_MAX).cloned().collect(),
        scopes: scope_options(step),
    })
}

/// Returns the reason why votes on this request cannot create a standing approval, if there is one.
fn standing_obstacle(known: &ExecutionState, run: &Run, block: &Block) -> Option<&'static str> {
    let step = &block.opened.step_id;
    let facts = known.effective(step).and_then(EffectiveStep::facts);
    let has_rule = run.verdict(step).is_some_and(|it| it.approval.is_some());
    if known.batches.contains(step) {
        Some("a vote on a batch covers only its items")
    } else if block.tier >= RiskTier::High {
        Some("each high-risk step needs its own approval")
    } else if facts.is_none_or(|it| it.task.is_none()) {
        Some("the step belongs to no task")
    } else if run.mode == Mode::Assist || !has_rule || facts.is_some_and(|it| it.requires_approval)
    {
        Some("this approval is required by the execution's mode or history, not by policy")
    } else if run.verdict(step).is_some_and(|it| it.excludes_standing) {
        Some("the approval is required by a budget, or by an input that policy cannot read")
    } else if block.votes.values().any(|it| it.standing.is_none()) {
        Some("another approver has approved only this step")
    } else {
        None
    }
}

/// Rejects a step, or drops an item from its batch. An approver who has already approved can still reject until the quorum is reached.
pub fn reject(known: &ExecutionState, ballot: &Ballot, reason: &str, now: Timestamp) -> Decision {
    let rejected = known
        .stop_with_code(FailureCode::ApprovalRejected)
        .is_some_and(|stop| stop.step.as_ref() == Some(&ballot.step));
    if rejected && may_vote(known, ballot) {
        return Ok(Vec::new());
    }
    let target = Ballot {
        step: known.rejection_target(&ballot.step),
        ..ballot.clone()
    };
    let item = known
        .item_ref(&ballot.step)
        .filter(|it| it.batch == target.step);
    let is_dropped = item.as_ref().is_some_and(|item| {
        step(known, &item.batch)
            .and_then(|it| it.batch.as_ref())
            .is_some_and(|it| it.dropped.contains_key(&item.index))
    });
    if is_dropped && (may_vote(known, &target) || may_vote(known, ballot)) {
        return Ok(Vec::new());
    }
    let (run, block) = require_votable_block(known, &target, now)?;
    if item.is_some_and(|it| !known.may_drop(&it)) {
        return Err(Rejection::NotDroppable(ballot.step.clone()));
    }
    Ok(vec![
        ExecutionRejected {
            execution_id: known.id,
            run_id: run.id(known.id),
            step_id: ballot.step.clone(),
            block_id: block.opened.block_id,
            by: ballot.by.clone(),
            plan_hash: ballot.plan_hash,
            inputs_digest: ballot.inputs_digest,
            reason: reason.to_owned(),
            rejected_at: now,
            rules: RULES_VERSION,
        }
        .into(),
    ])
}

fn step<'a>(known: &'a ExecutionState, id: &StepId) -> Option<&'a Step> {
    known.steps()?.get(id)
}

fn may_vote(known: &ExecutionState, ballot: &Ballot) -> bool {
    step(known, &ballot.step)
        .and_then(|step| step.block.as_ref())
        .is_some_and(|block| {
            block.opened.approval.is_ever_eligible(
                &ballot.by,
                known.requester(),
                block.opened.blocked_at,
            )
        })
}

fn open_block<'a>(known: &'a ExecutionState, id: &StepId) -> Option<(&'a Run, &'a Block)> {
    let Stage::Running(run) = &known.stage else {
        return None;
    };
    Some((run, run.steps.get(id)?.open_block()?))
}

pub(super) fn require_votable_block<'a>(
    known: &'a ExecutionState,
    ballot: &Ballot,
    now: Timestamp,
) -> Result<(&'a Run, &'a Block), Rejection> {
    // Votes on compensation steps are accepted while the execution is stopping, unlike most requests.
    let is_compensation = step(known, &ballot.step).is_some_and(|step| step.compensates.is_some());
    if !is_compensation || known.stop.is_none() {
        check_open(known)?;
    }
    let Some((run, block)) = open_block(known, &ballot.step) else {
        if let Some(item) = known
            .item_ref(&ballot.step)
            .filter(|it| open_block(known, &it.batch).is_some())
        {
            return Err(Rejection::VoteOnBatch(item.batch));
        }
        let known_step = known
            .compiled()
            .is_some_and(|compiled| compiled.plan.step(&ballot.step).is_some());
        return Err(if known_step {
            Rejection::NoOpenBlock(ballot.step.clone())
        } else {
            Rejection::StepNotFound(ballot.step.clone())
        });
    };
    if let Some(id) = ballot.block.filter(|id| *id != block.opened.block_id) {
        return Err(Rejection::BlockSuperseded(id));
    }
    if ballot.by.shares_principal_with(known.requester()) {
        return Err(Rejection::RequesterCannotVote);
    }
    let rule = &block.opened.approval;
    let opened = block.opened.blocked_at;
    if !rule.is_ever_eligible(&ballot.by, known.requester(), opened) {
        return Err(Rejection::NotEligible(ballot.by.id.clone()));
    }
    // Check eligibility at the time that the vote's event will have, which is never earlier than the previous
    // event's time.
    let at = known.head.time.max(now);
    if at >= block.opened.expires_at {
        return Err(Rejection::ApprovalExpired(block.opened.expires_at));
    }
    if !rule.is_eligible_at(&ballot.by, known.requester(), opened, at) {
        let deputy_periods = rule
            .deputy_periods(opened)
            .filter(|it| it.who.includes(&ballot.by));
        let voter = ballot.by.id.clone();
        return Err(
            match deputy_periods
                .map(|it| it.from)
                .filter(|from| *from > at)
                .min()
            {
                Some(from) => Rejection::NotEligibleYet(voter, from),
                None => Rejection::NoLongerEligible(voter),
            },
        );
    }
    if ballot
        .plan_hash
        .is_some_and(|hash| hash != block.opened.plan_hash)
    {
        return Err(Rejection::PlanHashMismatch);
    }
    if ballot
        .inputs_digest
        .is_some_and(|digest| digest != block.opened.inputs_digest)
    {
        return Err(Rejection::InputsDigestMismatch);
    }
    Ok((run, block))
}
