//! Conditions of steps, in the Common Expression Language: `steps.order.output.amount > 100.0`.
//!
//! A condition reads `steps.<id>.output`, in a playbook `params.<name>`, and in a step for each item
//! of a list the `item`. It is checked when its
//! plan is compiled, and evaluated when its step is ready.
//!
//! The crate `cel` reads the language. It does not evaluate it: replay must decide the same for
//! ever, while the results of that crate change between its versions, and it has no limit on costs.
//!
//! * [`syntax`]: what a condition may say
//! * [`check`]: whether everything that it names exists, and whether it can be true or false
//! * [`evaluation`]: whether it holds
//! * `value`, `numbers`: the values in it, and calculations with them
//!
//! Deliberately not there: regular expressions, times, and functions of one's own.

use std::{cell::RefCell, collections::HashMap, rc::Rc};

use contracts::{ids::StepId, plan::Condition};

use crate::{binding::Given, execution::rules::Rules};

pub mod check;
mod evaluation;
mod numbers;
mod syntax;
mod value;

pub use syntax::{Malformed, Parsed};

/// The version of the evaluation. It is raised when a condition would decide otherwise on the same
/// outputs, and the older one is kept for the plans that name it. Version 1 treats a JSON number without a
/// fraction as an integer, so that `30.0 / 100.0` is 0 if both come from outputs.
pub const ENGINE: u32 = 2;

/// The longest condition, in bytes. Longer ones belong into a step of their own.
pub const LENGTH_MAX: usize = 1000;

/// Number of parsed conditions to keep. Every look at a waiting step needs its condition.
const PARSED_MAX: usize = 256;

thread_local! {
    /// Parsed conditions by their text. The result follows from the text alone, so this cache
    /// affects no decision.
    static PARSED: RefCell<HashMap<String, Rc<Parsed>>> = RefCell::default();
}

pub fn parse(text: &str) -> Result<Rc<Parsed>, Malformed> {
    if let Some(parsed) = PARSED.with_borrow(|kept| kept.get(text).cloned()) {
        return Ok(parsed);
    }
    let parsed = Rc::new(Parsed::of(text)?);
    PARSED.with_borrow_mut(|kept| {
        if kept.len() >= PARSED_MAX {
            kept.clear();
        }
        kept.insert(text.to_owned(), Rc::clone(&parsed));
    });
    Ok(parsed)
}

/// Returns whether a condition holds, or why that cannot be said. All steps that it reads must be
/// completed.
pub fn holds<'a>(
    condition: &Condition,
    given: impl Fn(&StepId) -> Option<Given<'a>>,
) -> Result<bool, String> {
    holds_by(Rules::NEWEST, condition, given)
}

/// Like [`holds`], under the given rules.
pub fn holds_by<'a>(
    rules: Rules,
    condition: &Condition,
    given: impl Fn(&StepId) -> Option<Given<'a>>,
) -> Result<bool, String> {
    if !(1..=ENGINE).contains(&condition.engine) {
        let engine = condition.engine;
        return Err(format!("this version does not know engine {engine} of it"));
    }
    let parsed = parse(&condition.cel).map_err(|error| error.to_string())?;
    evaluation::holds(
        &parsed.expression,
        condition,
        rules.exact_conditions(),
        given,
    )
}
