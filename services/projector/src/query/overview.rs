//! `controlPlane.overview.get`

mod interruptions;

use std::{cmp::Reverse, iter};

use auth::principals::Principal;
use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    facts::Amount,
    ids::WorkspaceId,
    limit::{Tally, Window},
    operations::overview::{
        BudgetTotal, DecisionTime, GetInput, GetOutput, PERIODS_MAX, PeriodStatistics, RuleCount,
        VerdictAmount, VerdictCount,
    },
    problem::Problem,
    registry::Grant,
    time::Timestamp,
    wording::format_money,
};
use domain::{catalogue::Catalogue, schedule::timing};
use policy::limits::{thresholds::Thresholds, window};

use crate::{
    database::read::overview::{BudgetRow, Sums},
    log,
    measures::{self, DECISION_BOUNDS_MS, Measure},
    query_context::Api,
};

const DEFAULT_PERIODS: u32 = 7;
const RULES_MAX: usize = 10;

pub async fn get(api: &Api, principal: &Principal, input: GetInput) -> Result<GetOutput, Problem> {
    let now = api.host.now();
    let starts = period_starts(&input, now)?;
    api.read_position
        .wait_for_lists(input.at_least.as_ref())
        .await?;
    let _permit = api.limiter.acquire(principal).await?;
    let found = api.reader.statistics(&principal.workspace, &starts).await?;
    let mut total = Sums::new();
    for (measure, sum) in found.periods.iter().flatten() {
        measures::add(&mut total, measure.clone(), *sum);
    }
    let decision_times = decision_times(&total);
    let decisions = decision_times.iter().map(|it| it.count).sum();
    let catalogue = log::catalogue(&api.host).await?;
    let bundle = api
        .engines
        .outlines
        .of(&principal.workspace, &catalogue)
        .await;
    total.retain(
        |measure, _| !matches!(measure, Measure::Rule(id) if bundle.automatic_permits.contains(id)),
    );
    let budgets = if Grant::PolicyRead.is_held_by(&principal.actor) {
        Some(
            budgets(
                api,
                &principal.workspace,
                &catalogue,
                &bundle.thresholds,
                now,
            )
            .await?,
        )
    } else {
        None
    };
    let first_start = starts.first().copied().unwrap_or(now);
    let mut interruptions = None;
    if let Some(skill) = &input.skill_key {
        let from = interruptions::start(input.since.unwrap_or(first_start));
        let since = api.reader.statistics(&principal.workspace, &[from]).await?;
        interruptions = Some(interruptions::of(
            skill,
            from,
            &since.periods,
            &bundle.causes,
        ));
    }
    Ok(GetOutput {
        periods: starts
            .iter()
            .zip(&found.periods)
            .map(|(from, sums)| period(*from, sums))
            .collect(),
        total: period(first_start, &total),
        mean_decision_ms: sum_of(&total, &Measure::DecisionMs).checked_div(decisions),
        decision_times,
        rules: top_rules(&total),
        unknown_outcomes: found.unknown_outcomes,
        budgets,
        interruptions,
        position: Some(found.position),
    })
}

fn period_starts(input: &GetInput, now: Timestamp) -> Result<Vec<Timestamp>, Problem> {
    let count = input.periods.unwrap_or(DEFAULT_PERIODS);
    if !(1..=PERIODS_MAX).contains(&count) {
        return Err(one_finding(
            "/periods",
            INVALID_VALUE,
            format!("use a value from 1 to {PERIODS_MAX}"),
        ));
    }
    let zone = timing::zone(input.time_zone.as_deref().unwrap_or("UTC"))
        .map_err(|error| one_finding("/timeZone", INVALID_VALUE, error.to_string()))?;
    let start_at = |at| window::start_at(&zone, input.per.unwrap_or(Window::Day), at);
    let previous = |it: &Timestamp| {
        Some(start_at(Timestamp::from_millis(it.as_millis() - 1))).filter(|start| start < it)
    };
    let mut starts: Vec<_> = iter::successors(Some(start_at(now)), previous)
        .take(count as usize)
        .collect();
    starts.reverse();
    Ok(starts)
}

fn sum_of(sums: &Sums, measure: &Measure) -> u64 {
    sums.get(measure).map_or(0, |it| it.unsigned_abs())
}

fn period(from: Timestamp, sums: &Sums) -> PeriodStatistics {
    let mut executions = Vec::new();
    let mut money = Vec::new();
    for (measure, &sum) in sums {
        let segment = measure.to_string();
        if let Measure::Executions(verdict) = *measure {
            executions.push(VerdictCount {
                verdict,
                count: sum.unsigned_abs(),
                segment,
            });
        } else if let Measure::Money(currency, verdict) = measure.clone() {
            let amount = Amount {
                minor: sum,
                currency,
            };
            money.push(VerdictAmount {
                verdict,
                amount_text: format_money(&amount),
                amount,
                segment,
            });
        }
    }
    PeriodStatistics {
        from,
        executions,
        money,
    }
}

fn decision_times(sums: &Sums) -> Vec<DecisionTime> {
    let range = |index| {
        let measure = Measure::Decisions(index);
        DecisionTime {
            count: sum_of(sums, &measure),
            segment: measure.to_string(),
            under_ms: DECISION_BOUNDS_MS.get(index).copied(),
        }
    };
    (0..=DECISION_BOUNDS_MS.len()).map(range).collect()
}

fn top_rules(sums: &Sums) -> Vec<RuleCount> {
    let rules = sums.iter().filter_map(|(measure, sum)| {
        let Measure::Rule(id) = measure else {
            return None;
        };
        Some(RuleCount {
            policy_id: id.clone(),
            count: sum.unsigned_abs(),
            segment: measure.to_string(),
        })
    });
    let mut rules: Vec<_> = rules.collect();
    rules.sort_by_key(|it| Reverse(it.count));
    rules.truncate(RULES_MAX);
    rules
}

async fn budgets(
    api: &Api,
    workspace: &WorkspaceId,
    catalogue: &Catalogue,
    thresholds: &Thresholds,
    now: Timestamp,
) -> Result<Vec<BudgetTotal>, Problem> {
    let Some(active) = catalogue.active_policy(workspace) else {
        return Ok(Vec::new());
    };

    let zone = window::bundle_zone(&active.bundle);
    let mut totals = Vec::new();
    for (name, limit) in &active.bundle.limits {
        let current = window::name_at(&zone, limit.per, now);
        let mut rows = api.reader.budget_totals(workspace, name, &current).await?;
        if rows.is_empty() {
            rows.push(BudgetRow {
                total: Tally::default(),
                execution: None,
                requester: None,
            });
        }
        totals.extend(rows.into_iter().map(|row| BudgetTotal {
            usage: thresholds.usage(name, &current, &row.total),
            by: limit.by.iter().cloned().collect(),
            from: window::start_at(&zone, limit.per, now),
            segment: Measure::Budget(name.clone()).to_string(),
            actor_id: if limit.by.contains("actor") {
                row.requester
            } else {
                None
            },
            execution_id: row.execution,
        }));
    }
    Ok(totals)
}
