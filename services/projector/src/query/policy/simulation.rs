//! `controlPlane.policy.simulate`: reevaluates recorded verdicts with a candidate bundle, without activating it.

use std::{
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use auth::principals::Principal;
use compiler::schema::findings::INVALID_VALUE;
use contracts::{
    bundle::BundleFinding,
    canonical::Digest,
    facts::{FACTS_VERSION, StepFacts, StepVerdict},
    ids::{ExecutionId, StepId},
    operations::policy::{
        Change, ChangedStep, ChangedVerdict, NotJudged, Ruling, SimulateInput, SimulateOutput,
    },
    plan::{RiskTier, Verdict},
    problem::{Code, Problem},
    record::RecordedEvent,
    registry::OperationName,
    time::Timestamp,
};
use journal::stored::Raw;
use policy::{
    engine::Engine,
    evaluation::{evaluate_plan, evaluate_step},
    limits::backtest::UsageByStep,
    overlay::Overlay,
};
use tokio::time::Instant;

use super::{
    budget_usage::BudgetData,
    candidate_facts::CandidateFacts,
    evaluated_at, last_verdict, latest_reevaluations, reevaluate, step_start_times,
    task_facts::{TaskData, TaskReader},
};
use crate::{
    database::read::{
        executions::{ExecutionCursor, ExecutionFilter, TimeRange},
        verdicts::RecordedExecution,
    },
    log,
    payload_access::{Target, Viewer},
    query::{Findings, cursor::ListId, execution},
    query_context::Api,
    secrets, summaries,
};

/// The time limit for one page, after which the remaining executions are left for the next request. A bundle may
/// have a thousand policies, and a plan many steps.
const PAGE_TIME_LIMIT: Duration = Duration::from_secs(2);

/// The size limit for the changes in one page, so that a response fits in one NATS message. The summaries of the calls
/// are added afterwards.
const BYTES_MAX: usize = 256 * 1024;

pub async fn simulate(
    api: &Api,
    principal: &Principal,
    input: SimulateInput,
) -> Result<SimulateOutput, Problem> {
    let mut findings = Findings::default();
    let hash = input.bundle.hash();
    if let Err(error) = &hash {
        let path = format!("/bundle{}", error.path);
        findings.add(&path, INVALID_VALUE, error.to_string());
    }
    let list_id = ListId::of(OperationName::PolicySimulate, &principal.workspace, &input);
    let limit = findings.limit(input.limit);
    let after = list_id.read(
        input.cursor.as_deref(),
        execution::parse_cursor,
        &mut findings,
    );
    findings.finish()?;
    let hash = hash.map_err(|_| Problem::of(Code::Internal))?;
    // Loading the bundle reports the errors of an invalid overlay.
    let overlay = Arc::new(Overlay::of(&input.bundle).unwrap_or_default());
    if overlay.reads_inputs() {
        // The simulated verdicts would reveal any input to the author of the bundle.
        let viewer = Viewer::of(api, principal);
        viewer.of_request(None, Target::Any).require()?;
    }
    api.read_position
        .wait_for_lists(input.at_least.as_ref())
        .await?;
    let execution_filter = ExecutionFilter {
        ids: input.execution_id.into_iter().collect(),
        skill: input.skill_key,
        created: TimeRange {
            from: input.created_from,
            to: input.created_to,
        },
        ..ExecutionFilter::all(principal.workspace.clone())
    };
    let permit = api.engines.acquire_for_simulation(principal).await?;
    let found = api
        .reader
        .verdicts(
            CandidateFacts::required_events(&overlay),
            &execution_filter,
            after,
            limit,
        )
        .await?;
    let is_filtered =
        execution_filter.skill.is_some() || execution_filter.created != TimeRange::default();
    if found.executions.is_empty()
        && !execution_filter.ids.is_empty()
        && !is_filtered
        && after.is_none()
    {
        return Err(Problem::of(Code::ExecutionNotFound).with_position(found.position));
    }
    let executions = found.executions;
    let more = found.more;
    let workspace = &principal.workspace;
    let (engine, permit) = api
        .engines
        .load_candidate(permit, hash, input.bundle.clone())
        .await?;
    let engine = engine.map_err(invalid_bundle_error)?;
    let budget_data =
        BudgetData::load(api, hash, (&input.bundle, &overlay), workspace, &executions).await?;
    let catalogue = log::catalogue(&api.host).await?;
    let task_reader = TaskReader {
        api,
        workspace,
        catalogue: &catalogue,
        bundle: &input.bundle,
        engine: &engine,
        overlay: &overlay,
    };
    let tasks = task_reader.read(&executions).await?;
    let usage_cache = Arc::clone(&api.engines.budget_cache);
    let evaluate_page = move || {
        let candidate = CandidateBundle {
            engine: &engine,
            hash,
            budget_usage: budget_data.usage(&engine, hash, &usage_cache),
            tasks,
        };
        Page::evaluate(&candidate, &executions, more)
    };
    let page = permit.run_blocking(evaluate_page).await?;
    Ok(SimulateOutput {
        hash,
        judged: page.evaluated,
        provisional: page.provisional,
        changed: describe_changes(api, principal, page.changed).await?,
        not_judged: page.not_evaluated,
        next_cursor: page
            .next_after
            .map(|cursor| list_id.cursor_after(&execution::key_of(cursor))),
        position: Some(found.position),
    })
}

/// Omits the executions that were erased after they were evaluated.
async fn describe_changes(
    api: &Api,
    principal: &Principal,
    changes: Vec<ChangedVerdict>,
) -> Result<Vec<ChangedVerdict>, Problem> {
    let mut described = Vec::new();
    for mut change in changes {
        if log::unless_erased(describe_change(api, principal, &mut change).await)?.is_some() {
            described.push(change);
        }
    }
    Ok(described)
}

/// Masks the secrets in a change, and adds the summary of each call.
async fn describe_change(
    api: &Api,
    principal: &Principal,
    change: &mut ChangedVerdict,
) -> Result<(), Problem> {
    let id = change.execution_id;
    let execution = contracts::subject::AggregateId::execution(principal.workspace.clone(), id);
    secrets::mask(&secrets::of_execution(api, &execution).await?, change)?;
    // An error must fail the page, because a missing call would understate the money that becomes automatic.
    let summaries = summaries::load(api, &Viewer::of(api, principal), id, Target::Any).await?;
    for (id, step) in &mut change.steps {
        step.call = summaries.as_ref().and_then(|it| it.call(id)).cloned();
    }
    Ok(())
}

fn invalid_bundle_error(findings: Vec<BundleFinding>) -> Problem {
    let findings = findings.into_iter().map(Into::into);
    Problem::of(Code::PolicyRefused).with_findings(findings.collect())
}

/// The bundle being simulated.
struct CandidateBundle<'a> {
    engine: &'a Engine,
    hash: Digest,
    /// The usage of the bundle's budgets at the time of each past step, or `None` if there were too many executions
    /// to compute it.
    budget_usage: Option<Arc<UsageByStep>>,
    tasks: TaskData,
}

#[derive(Default)]
struct Page {
    evaluated: u32,
    provisional: u32,
    changed: Vec<ChangedVerdict>,
    not_evaluated: Vec<NotJudged>,
    /// The position after which the next page starts, or `None` if no executions remain.
    next_after: Option<ExecutionCursor>,
}

impl Page {
    fn evaluate(
        candidate: &CandidateBundle<'_>,
        executions: &[RecordedExecution],
        more: bool,
    ) -> Self {
        let started = Instant::now();
        let mut bytes = 0;
        let mut page = Self::default();
        for (at, RecordedExecution { cursor, events }) in executions.iter().enumerate() {
            // Unreadable events are skipped.
            let events: Vec<_> = events.iter().flat_map(Raw::decode).collect();
            match candidate.reevaluate(cursor.id, &events) {
                None => {}
                Some(Err(reason)) => page.not_evaluated.push(NotJudged {
                    execution_id: cursor.id,
                    reason: reason.to_owned(),
                }),
                Some(Ok(steps)) => {
                    page.evaluated += 1;
                    page.provisional += u32::from(steps.values().any(|step| step.now.dynamic));
                    if let Some(changed) = find_changes(*cursor, steps) {
                        bytes += serde_json::to_vec(&changed).map_or(0, |json| json.len());
                        page.changed.push(changed);
                    }
                }
            }
            let is_last = at + 1 == executions.len();
            if !is_last && (started.elapsed() > PAGE_TIME_LIMIT || bytes > BYTES_MAX) {
                page.next_after = Some(*cursor);
                return page;
            }
        }
        let last = if more { executions.last() } else { None };
        page.next_after = last.map(|last| last.cursor);
        page
    }
}

type Steps = BTreeMap<StepId, ChangedStep>;

impl CandidateBundle<'_> {
    /// Returns the last recorded verdict and the simulated verdict for each step, or `None` if the plan has no
    /// verdict. The error explains why the plan cannot be reevaluated.
    fn reevaluate(
        &self,
        execution: ExecutionId,
        events: &[RecordedEvent],
    ) -> Option<Result<Steps, &'static str>> {
        let verified = last_verdict(events)?;
        let Some(plan) =
            reevaluate::plan_with_facts(reevaluate::plan_of(events, verified), verified)
        else {
            return Some(Err(
                "the plan is unreadable or was rejected before policy evaluation",
            ));
        };
        if verified.facts.version != FACTS_VERSION {
            return Some(Err(
                "the recorded facts have a different version than this build uses",
            ));
        }
        let mut reevaluated = latest_reevaluations(events);
        let started = step_start_times(events);
        // A batch is compared by the verdicts on its items.
        let items = reevaluated
            .keys()
            .filter(|it| !verified.steps.contains_key(**it));
        let with_items: BTreeSet<_> = items
            .filter_map(|it| Some(verified.facts.planned(it)?.0))
            .collect();
        if reevaluate::listed_batches(verified).any(|it| !with_items.contains(it))
            || reevaluated.values().any(|it| {
                it.facts.batch.is_some()
                    && it.facts.batch_size > Some(0)
                    && !with_items.contains(&it.step_id)
            })
        {
            return Some(Err(
                "a batch has not started, so its items have no recorded facts: check its list with `plan check`",
            ));
        }

        reevaluated.retain(|_, it| it.facts.batch.is_none());
        let Some(derived) = CandidateFacts::derive(self.engine.overlay(), events, verified, plan)
        else {
            return Some(Err("the inputs of a step are unreadable"));
        };
        let Some(CandidateFacts {
            plan: mut facts,
            reevaluated: later_facts,
        }) = self.tasks.apply(execution, derived)
        else {
            return Some(Err(
                "too many calls in the task to reconstruct what it had read",
            ));
        };
        let mut last = BTreeMap::new();
        let items = later_facts
            .iter()
            .filter(|(id, _)| !facts.steps.contains_key(*id));
        let mut items: BTreeMap<_, _> = items.map(|(id, it)| (id.clone(), it.clone())).collect();
        for (id, first) in facts.steps.iter_mut().chain(&mut items) {
            let (step, at, policy) = match later_facts.get(id).zip(reevaluated.get(id)) {
                Some((step, verdict)) => (step, verdict.judged_at, verdict.policy_version),
                None => (&*first, verified.verified_at, verified.policy_version),
            };
            let at = evaluated_at(step, at, started.get(id).copied());
            let Some(step) = self.historical_facts((execution, id), step.clone(), at, policy)
            else {
                return Some(Err(
                    "too much activity in the budget's hour, day or month to reconstruct its usage",
                ));
            };
            first.time = step.time;
            first.limits.clone_from(&step.limits);
            last.insert(id.clone(), step);
        }
        let mut steps = evaluate_plan(Some(self.engine), &facts, plan).steps;
        for id in items.into_keys() {
            let first = facts
                .planned(&id)
                .and_then(|(batch, _)| steps.get(batch))
                .cloned();
            steps.extend(first.map(|it| (id, it)));
        }
        steps.retain(|id, it| !with_items.contains(id) || it.verdict == Verdict::Blocked);
        let steps = steps.into_iter().filter_map(|(id, first)| {
            let recorded = verified.step(&id)?;
            let reevaluated = reevaluated.get(&id);
            let was = reevaluated
                .map_or(recorded, |reevaluated| &reevaluated.verdict)
                .clone();
            // If the candidate is a different bundle and its initial verdict is provisional (`dynamic`), it would
            // have reevaluated the step once the inputs were known.
            let is_other_bundle = verified.policy_version != Some(self.hash);
            let would_reevaluate =
                |step: &StepFacts| step.inputs_known && first.dynamic && is_other_bundle;
            let step = last.get(&id);
            let now = match step.filter(|step| reevaluated.is_some() || would_reevaluate(step)) {
                Some(step) => evaluate_step(Some(self.engine), &facts, &id, step, &first),
                None => first,
            };
            Some((
                id,
                ChangedStep {
                    was,
                    now,
                    call: None,
                },
            ))
        });
        Some(Ok(steps.collect()))
    }

    /// Returns the facts that the bundle would have received for a step. If the bundle made the original decision,
    /// these are the recorded facts.
    fn historical_facts(
        &self,
        id: (ExecutionId, &StepId),
        step: StepFacts,
        at: Timestamp,
        policy: Option<Digest>,
    ) -> Option<StepFacts> {
        if policy == Some(self.hash) {
            return Some(step);
        }
        let step_usage = self.budget_usage.clone().unwrap_or_default();
        self.engine.historical_facts(id, step, at, &step_usage)
    }
}

/// Returns the changes, or `None` if every verdict is unchanged.
fn find_changes(cursor: ExecutionCursor, mut steps: Steps) -> Option<ChangedVerdict> {
    let was = strictest(steps.values().map(|step| &step.was));
    let now = strictest(steps.values().map(|step| &step.now));
    steps.retain(|_, step| classify_change(step).is_some());
    let changes = steps.values().filter_map(classify_change);
    Some(ChangedVerdict {
        // Report `Looser` if any step's verdict is looser, even if another step's is stricter.
        change: changes.min()?,
        execution_id: cursor.id,
        created_at: cursor.at,
        was,
        now,
        steps,
    })
}

/// Compares two verdicts. Different reasons or policies for the same verdict do not count as a change.
fn classify_change(ChangedStep { was, now, .. }: &ChangedStep) -> Option<Change> {
    let of = |order: Ordering| match order {
        Ordering::Less => Some(Change::Looser),
        Ordering::Equal => None,
        Ordering::Greater => Some(Change::Stricter),
    };
    let strictness = |it: &StepVerdict| (it.verdict, it.confirmation.is_some());
    of(strictness(now).cmp(&strictness(was)))
        .or_else(|| match (&was.approval, &now.approval) {
            (Some(was), Some(now)) if was != now && !now.is_as_strict_as(was) => {
                Some(Change::Looser)
            }
            (Some(was), Some(now)) if was != now => Some(Change::Stricter),
            (Some(_) | None, _) => None,
        })
        .or_else(|| of(now.tier.cmp(&was.tier)))
}

fn strictest<'a>(steps: impl Iterator<Item = &'a StepVerdict>) -> Ruling {
    let least = Ruling {
        verdict: Verdict::Autonomous,
        risk_tier: RiskTier::Low,
    };
    steps.fold(least, |strictest, step| Ruling {
        verdict: strictest.verdict.max(step.verdict),
        risk_tier: strictest.risk_tier.max(step.tier),
    })
}
