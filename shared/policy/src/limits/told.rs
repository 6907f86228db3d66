//! Limits in words.

use std::collections::BTreeSet;

use contracts::{
    bundle::Bundle,
    facts::{Actor, StepFacts},
    limit::{Limit, LimitStanding, Window},
    wording::{money, plain},
};

use super::{ACTOR, CURRENCY, SKILL};
use crate::{
    dependence::{self, InputFact},
    engine::Engine,
};

/// Says of each limit of a bundle what it counts.
pub fn of_bundle(bundle: &Bundle) -> Vec<String> {
    let zone = bundle.time_zone.as_deref().unwrap_or("UTC");
    let told = |(name, limit): (&String, &Limit)| {
        let by = limit.by.iter().map(|by| match by.as_str() {
            ACTOR => " of each actor".to_owned(),
            SKILL => " of each skill".to_owned(),
            CURRENCY => " in each currency".to_owned(),
            input => format!(" for each `{}`", plain(input)),
        });
        let of = limit.of.iter().map(|of| format!("`{}`", plain(of)));
        let of = of.collect::<Vec<_>>().join(" and ");
        let per = match limit.per {
            Window::Hour => "hour",
            Window::Day => "day",
            Window::Month => "month",
        };
        let alone = if limit.autonomous {
            " that runs by itself"
        } else {
            ""
        };
        let by = by.collect::<String>();
        format!(
            "`{}` counts {of}{alone}{by} in each {per} ({zone})",
            plain(name)
        )
    };
    bundle.limits.iter().map(told).collect()
}

/// Says how a step stands in the limits that cover it.
pub(crate) fn standings(engine: &Engine, actor: &Actor, step: &StepFacts) -> Vec<String> {
    let limits = engine.covering(step);
    let told = limits.filter_map(|(name, limit)| {
        let standing = step.limits.get(name)?;
        Some(self::standing(engine, limit, actor, step, standing))
    });
    told.collect()
}

/// Says how a step stands in a limit: “3rd `refund` of `bot` on 2026-03-02, 480.00 EUR together”.
fn standing(
    engine: &Engine,
    limit: &Limit,
    actor: &Actor,
    step: &StepFacts,
    LimitStanding { window, tally, .. }: &LimitStanding,
) -> String {
    let of = match limit.of.len() {
        1 => format!("`{}`", step.action),
        _ => "step that counts".to_owned(),
    };
    let of = if limit.autonomous {
        format!("{of} by itself")
    } else {
        of
    };
    let by = limit.by.iter().filter_map(|by| {
        let value = plain(&engine.value(by, actor, step)?);
        Some(match by.as_str() {
            ACTOR => format!(" of `{value}`"),
            SKILL => format!(" with `{value}`"),
            CURRENCY => format!(" in {value}"),
            input => format!(" for {input} “{value}”"),
        })
    });
    let by: String = by.collect();
    let when = when(limit.per, window);
    let sum = tally.amount.as_ref().map(money);
    let sum = sum.map_or_else(String::new, |sum| format!(", {sum} together"));
    format!("{} {of}{by} {when}{sum}", ordinal(tally.count))
}

/// Says which limits cannot be told, and why. `by` is the policy that judges by one of them.
pub(crate) fn untold(
    engine: &Engine,
    actor: &Actor,
    step: &StepFacts,
    unknown: &BTreeSet<InputFact>,
    by: Option<&str>,
) -> Vec<String> {
    let judges = by.map_or_else(String::new, |by| {
        format!(", and policy `{by}` judges by it")
    });
    let told = |(name, limit): (&String, &Limit)| {
        let [count, sum] = dependence::of_limit(name);
        let missing = |by: &&String| engine.value(by, actor, step).is_none();
        let why = match limit.by.iter().find(missing) {
            Some(missing) => format!("the step has no `{missing}` that can be read"),
            None => "an amount could not be read, or there are several currencies".to_owned(),
        };
        let is_unknown = unknown.contains(&count) || unknown.contains(&sum);
        is_unknown.then(|| format!("the limit `{name}` cannot be told{judges}: {why}"))
    };
    engine.covering(step).filter_map(told).collect()
}

fn when(per: Window, window: &str) -> String {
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

/// 1st, 2nd, 3rd, 4th, 11th, 21st.
fn ordinal(number: u32) -> String {
    let ending = match (number % 100, number % 10) {
        (11..=13, _) => "th",
        (_, 1) => "st",
        (_, 2) => "nd",
        (_, 3) => "rd",
        _ => "th",
    };
    format!("{number}{ending}")
}
