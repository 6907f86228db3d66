//! Human-readable descriptions of budgets.

use std::collections::BTreeSet;

use contracts::{
    bundle::Bundle,
    facts::{Actor, CauseCode, StepFacts},
    limit::{Limit, LimitStanding, Window},
    wording::{count, format_money, quote_value, sanitize_text},
};

use super::{ACTOR, CURRENCY, SKILL};
use crate::{
    dependencies::{self, InputFact},
    engine::{Engine, Ruling},
};

/// Describes what each budget of a bundle counts.
pub fn bundle_budgets(bundle: &Bundle) -> Vec<String> {
    let zone = bundle.time_zone.as_deref().unwrap_or("UTC");
    let description = |(name, limit): (&String, &Limit)| {
        let by = limit.by.iter().map(|by| match by.as_str() {
            ACTOR => " per actor".to_owned(),
            SKILL => " per skill".to_owned(),
            CURRENCY => " per currency".to_owned(),
            input => format!(" per `{}`", sanitize_text(input)),
        });
        let of = limit
            .of
            .iter()
            .chain(&limit.patterns)
            .map(|of| format!("`{}`", sanitize_text(of)));
        let of = of.collect::<Vec<_>>().join(" and ");
        let per = match limit.per {
            Window::Hour => "hour",
            Window::Day => "day",
            Window::Month => "month",
        };
        let scope = if limit.autonomous {
            " (automatic steps only)"
        } else {
            ""
        };
        let by = by.collect::<String>();
        format!(
            "`{}` counts {of}{scope}{by} per {per} ({zone})",
            sanitize_text(name)
        )
    };
    bundle.limits.iter().map(description).collect()
}

/// Describes a step's usage of each budget that covers it, except those that count only what other policies match.
pub(crate) fn step_usage(
    engine: &Engine,
    actor: &Actor,
    step: &StepFacts,
    ruling: &Ruling,
) -> Vec<String> {
    let is_exceeded = |id: &String| {
        let mut causes = ruling.causes.iter();
        causes.any(|it| it.code == CauseCode::LimitExceeded && it.rule == engine.rule_number(id))
    };
    let limits = engine.covering_limits(step).filter(|(_, limit)| {
        limit.matching.is_empty()
            || !limit.matching.is_disjoint(&ruling.automatic_by)
            || limit.matching.iter().any(is_exceeded)
    });
    let description = limits.filter_map(|(name, limit)| {
        let usage = step.limits.get(name)?;
        Some(self::describe_usage(
            engine,
            (name, limit),
            actor,
            step,
            usage,
        ))
    });
    description.collect()
}

/// Describes the total that a step would result in: “budget `refunds` of `bot` on 2026-03-02 would reach 3 steps
/// and 480.00 EUR”.
fn describe_usage(
    engine: &Engine,
    (name, limit): (&str, &Limit),
    actor: &Actor,
    step: &StepFacts,
    LimitStanding { window, tally, .. }: &LimitStanding,
) -> String {
    let condition = if limit.autonomous {
        " if this step runs automatically"
    } else {
        ""
    };
    let by = limit.by.iter().filter_map(|by| {
        let value = sanitize_text(&engine.key_value(by, actor, step)?);
        Some(match by.as_str() {
            ACTOR => format!(" of `{value}`"),
            SKILL => format!(" with `{value}`"),
            CURRENCY => format!(" in {value}"),
            input => format!(" for {input} {}", quote_value(&value)),
        })
    });
    let by: String = by.collect();
    let when = describe_window(limit.per, window);
    let sum = tally.amount.as_ref().map(format_money);
    let sum = sum.map_or_else(String::new, |sum| format!(" and {sum}"));
    let steps = count(tally.count.into(), "step");
    let subject = match limit.matching.iter().find_map(|id| engine.rule_number(id)) {
        Some(number) => format!("the total for rule {number}"),
        None => format!("budget `{}`", sanitize_text(name)),
    };
    format!("{subject}{by} {when} would reach {steps}{sum}{condition}")
}

/// Lists the budgets whose totals are unknown, each with the cause and a policy that depends on it.
pub(crate) fn unknown_totals(
    engine: &Engine,
    actor: &Actor,
    step: &StepFacts,
    unknown: &BTreeSet<InputFact>,
    ruling: &Ruling,
) -> Vec<String> {
    let description = |(name, limit): (&String, &Limit)| {
        let mut facts = BTreeSet::from(dependencies::limit_facts(name));
        facts.retain(|fact| unknown.contains(fact));
        let policy = engine.find_dependent_policy(&facts, step, ruling);
        let policy = policy.map_or_else(String::new, |id| {
            format!(", and policy `{id}` depends on it")
        });
        let missing = |by: &&String| engine.key_value(by, actor, step).is_none();
        let cause = match limit.by.iter().find(missing) {
            Some(missing) => format!("the step has no readable `{missing}`"),
            None if step.amount.is_none() || limit.by.iter().any(|by| by == CURRENCY) => "an amount could not be read".to_owned(),
            None => "an amount could not be read, or there are several currencies; add `currency` to the budget's \
                     `by` to count each one separately".to_owned(),
        };
        (!facts.is_empty())
            .then(|| format!("the total of budget `{name}` is unknown{policy}: {cause}"))
    };
    engine
        .covering_limits(step)
        .filter_map(description)
        .collect()
}

fn describe_window(per: Window, window: &str) -> String {
    match per {
        Window::Hour => {
            let (day, hour) = window.split_once('T').unwrap_or((window, ""));
            let hour = hour.get(..2).unwrap_or(hour);
            format!("on {day} from {hour}:00")
        }
        Window::Day => format!("on {window}"),
        Window::Month => format!("in {window}"),
    }
}
