//! Step conditions, written in the Common Expression Language (CEL): `steps.order.output.amount > 100.0`.
//!
//! A condition can read `steps.<id>.output`, `params.<name>` in a playbook, and `item` in a `forEach` step. It is
//! checked when the plan is compiled and evaluated when its step is ready.
//!
//! The `cel` crate is used only for parsing. Replay must always reach the same result, but that crate's results
//! change between versions and it has no cost limit.
//!
//! * [`syntax`]: the supported subset of CEL
//! * [`check`]: checks that all referenced fields exist and that the result can be a boolean
//! * `constraints`: finds conditions that contradict each other
//! * [`evaluation`]: the evaluator
//! * `value`, `numbers`: runtime values and arithmetic
//!
//! Regular expressions, timestamps and user-defined functions are deliberately unsupported.

pub mod check;
pub(crate) mod constraints;
mod evaluation;
mod numbers;
mod syntax;
mod value;

use std::{cell::RefCell, collections::HashMap, rc::Rc};

use contracts::{ids::StepId, plan::Condition};
use serde_json::Value;

pub use self::syntax::{MalformedCondition, ParsedCondition};
pub use crate::rules::CONDITION_ENGINE as ENGINE;
use crate::{binding::StepResult, rules::Rules};

/// Maximum length of a condition, in bytes. Longer logic belongs in a separate step.
pub const LENGTH_MAX: usize = 1000;

/// Capacity of the parse cache, which avoids parsing a waiting step's condition again each time the step is
/// checked.
const PARSED_MAX: usize = 256;

thread_local! {
    /// Parsed conditions, keyed by source text. Parsing depends only on the text, so the cache cannot affect a
    /// decision.
    static PARSED: RefCell<HashMap<String, Rc<ParsedCondition>>> = RefCell::default();
}

pub fn parse(text: &str) -> Result<Rc<ParsedCondition>, MalformedCondition> {
    if let Some(parsed) = PARSED.with_borrow(|cache| cache.get(text).cloned()) {
        return Ok(parsed);
    }
    let parsed = Rc::new(ParsedCondition::of(text)?);
    PARSED.with_borrow_mut(|cache| {
        if cache.len() >= PARSED_MAX {
            cache.clear();
        }
        cache.insert(text.to_owned(), Rc::clone(&parsed));
    });
    Ok(parsed)
}

/// Evaluates a condition, or returns an error message. All steps that it reads must have completed.
pub fn evaluate<'a>(
    condition: &Condition,
    result_of: impl Fn(&StepId) -> Option<StepResult<'a>>,
) -> Result<bool, String> {
    evaluate_with_rules(Rules::NEWEST, condition, result_of)
}

/// Like [`evaluate`], but uses the specified version of the rules.
pub fn evaluate_with_rules<'a>(
    rules: Rules,
    condition: &Condition,
    result_of: impl Fn(&StepId) -> Option<StepResult<'a>>,
) -> Result<bool, String> {
    evaluate_poll(rules, condition, &Value::Null, result_of)
}

/// Like [`evaluate_with_rules`], for a condition that can also read the `output` of a poll.
pub fn evaluate_poll<'a>(
    rules: Rules,
    condition: &Condition,
    output: &Value,
    result_of: impl Fn(&StepId) -> Option<StepResult<'a>>,
) -> Result<bool, String> {
    let item = condition.item.as_ref().unwrap_or(&Value::Null);
    Budget::default().evaluate(rules, condition, (item, output), result_of)
}

/// The remaining evaluation cost. All items of a batch share one budget.
pub(crate) struct Budget(usize);

impl Default for Budget {
    fn default() -> Self {
        Self(evaluation::COST_MAX)
    }
}

impl Budget {
    /// Evaluates a condition with the given values of `item` and `output`.
    pub fn evaluate<'a>(
        &mut self,
        rules: Rules,
        condition: &Condition,
        variables: (&Value, &Value),
        result_of: impl Fn(&StepId) -> Option<StepResult<'a>>,
    ) -> Result<bool, String> {
        let engine = condition.engine;
        if !(1..=ENGINE).contains(&engine) {
            return Err(format!(
                "condition engine {engine} is not supported by this release"
            ));
        }
        let parsed = parse(&condition.cel).map_err(|error| error.to_string())?;
        evaluation::evaluate(
            &parsed.expression,
            condition,
            variables,
            &mut self.0,
            rules.exact_conditions(),
            result_of,
        )
    }
}
