//! The condition evaluator. The result depends only on the outputs, and evaluation fails if it exceeds a fixed cost
//! limit.
//!
//! Integers and doubles are compared exactly and may be mixed in arithmetic. A number that is too large, or that a
//! conversion would round, is an error. As in every CEL implementation, `false && …` is false and `true || …` is
//! true even if the other operand is an error.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a value of any other type is an error"
)]

use std::{cmp::Ordering, rc::Rc};

use contracts::{ids::StepId, plan::Condition};
use serde_json::{Map, Value};

use super::{
    numbers,
    syntax::{Comparison, ComprehensionKind, Expression, Function, Literal, Operation},
    value::{Type, Val, compare},
};
use crate::binding::StepResult;

/// The cost limit for one condition. Visiting a value costs one unit, and so does reading `BYTES_PER_COST_UNIT`
/// bytes of a string. The limit is enough to visit each of the 250,000 numbers in the largest output. Evaluation
/// reaches the limit in less than 100 ms.
pub(super) const COST_MAX: usize = 3_000_000;

/// The cost of allocating a list item, and the number of string bytes that cost one unit.
const ITEM_COST: usize = 8;
const BYTES_PER_COST_UNIT: usize = 16;

pub(super) fn evaluate<'a>(
    expression: &Expression,
    Condition { params, engine, .. }: &Condition,
    (item, polled): (&Value, &Value),
    budget: &mut usize,
    is_exact: bool,
    result_of: impl Fn(&StepId) -> Option<StepResult<'a>>,
) -> Result<bool, String> {
    let mut evaluation = Evaluator {
        step_result: result_of,
        is_exact,
        engine: *engine,
        polled,
        params,
        item,
        variables: Vec::new(),
        cost: *budget,
    };
    let result = evaluation.boolean(expression);
    *budget = evaluation.cost;
    result.map_err(|error| match error {
        EvaluationError::Invalid(reason) => reason,
        EvaluationError::CostExceeded => {
            format!(
                "the evaluation cost limit was exceeded ({COST_MAX} units, about one for each value): process \
                 this many values in a step instead"
            )
        }
    })
}

enum EvaluationError {
    Invalid(String),
    /// The cost limit was exceeded. Short-circuiting never suppresses this error.
    CostExceeded,
}

type Result<T, E = EvaluationError> = std::result::Result<T, E>;

fn invalid<T>(reason: impl Into<String>) -> Result<T> {
    Err(EvaluationError::Invalid(reason.into()))
}

struct Evaluator<'e, F> {
    step_result: F,
    /// Whether a conversion that would round a number is an error.
    is_exact: bool,
    engine: u32,
    params: &'e Map<String, Value>,
    /// The step's `forEach` item.
    item: &'e Value,
    polled: &'e Value,
    /// The current values of the iteration variables, outermost first.
    variables: Vec<Val<'e>>,
    cost: usize,
}

impl<'e, 'a: 'e, F: Fn(&StepId) -> Option<StepResult<'a>>> Evaluator<'e, F> {
    fn charge(&mut self, amount: usize) -> Result<()> {
        self.cost = self
            .cost
            .checked_sub(amount)
            .ok_or(EvaluationError::CostExceeded)?;
        Ok(())
    }

    fn value(&mut self, expression: &'e Expression) -> Result<Val<'e>> {
        self.charge(1)?;
        match expression {
            Expression::Literal(literal) => Ok(match literal {
                Literal::Null => Val::Null,
                Literal::Bool(value) => Val::Bool(*value),
                Literal::Integer(integer, kind) => Val::Integer(*integer, *kind),
                Literal::Float(float) => Val::Float(*float),
                Literal::Text(text) => Val::Text(text),
            }),
            Expression::List(items) => {
                self.charge(items.len() * ITEM_COST)?;
                let items = items.iter().map(|item| self.value(item));
                Ok(Val::OwnedList(items.collect::<Result<_>>()?))
            }
            Expression::Output(step, part) => {
                match (self.step_result)(step).and_then(|it| it.part(*part)) {
                    Some(value) => Ok(Val::of(value)),
                    None => invalid(format!("step `{step}` has no {}", part.as_str())),
                }
            }
            Expression::Polled => Ok(Val::of(self.polled)),
            Expression::Params => Ok(Val::Object(self.params)),
            Expression::StepItem => Ok(Val::of(self.item)),
            Expression::Variable(index, name) => match self.variables.get(*index) {
                Some(item) => Ok(item.clone()),
                None => invalid(format!("unknown variable `{name}`")),
            },
            Expression::Field(of, name) => {
                let of = self.value(of)?;
                match get_field(&of, name)? {
                    Some(value) => Ok(Val::of(value)),
                    None => invalid(format!("field `{name}` does not exist")),
                }
            }
            Expression::Has(of, name) => {
                let of = self.value(of)?;
                Ok(Val::Bool(get_field(&of, name)?.is_some()))
            }
            Expression::Index(of, at) => self.item(of, at),
            Expression::Not(of) => Ok(Val::Bool(!self.boolean(of)?)),
            Expression::Negative(of) => match self.value(of)? {
                Val::Integer(_, Type::Uint) if self.engine > 1 => {
                    invalid("`-` cannot be applied to a `uint`")
                }
                Val::Integer(integer, Type::Int) if self.engine > 1 => {
                    numbers::check_range(Some(-integer), Type::Int, self.engine)
                        .map_err(EvaluationError::Invalid)
                }
                Val::Integer(integer, kind) => Ok(Val::Integer(-integer, kind)),
                Val::Float(float) => Ok(Val::Float(-float)),
                other => invalid(format!("`-` requires a number, not {}", other.kind())),
            },
            Expression::And(left, right) => {
                let left = self.boolean(left);
                let right = |it: &mut Self| it.boolean(right);
                Ok(Val::Bool(self.short_circuit(false, left, right)?))
            }
            Expression::Or(left, right) => {
                let left = self.boolean(left);
                let right = |it: &mut Self| it.boolean(right);
                Ok(Val::Bool(self.short_circuit(true, left, right)?))
            }
            Expression::If(parts) => {
                let [condition, yes, no] = &**parts;
                let chosen = if self.boolean(condition)? { yes } else { no };
                self.value(chosen)
            }
            Expression::Equal(left, right) => {
                let left = self.value(left)?;
                let right = self.value(right)?;
                Ok(Val::Bool(self.is_equal(&left, &right)?))
            }
            Expression::Compare(order, left, right) => {
                let left = self.value(left)?;
                let right = self.value(right)?;
                self.compare(*order, &left, &right).map(Val::Bool)
            }
            Expression::Calculate(operation, left, right) => {
                let left = self.value(left)?;
                let right = self.value(right)?;
                self.calculate(*operation, &left, &right)
            }
            Expression::In(item, list) => {
                let item = self.value(item)?;
                let list = self.value(list)?;
                self.is_in(&item, &list).map(Val::Bool)
            }
            Expression::Call(function, args) => {
                let args = args.iter().map(|arg| self.value(arg));
                let args: Vec<Val<'e>> = args.collect::<Result<_>>()?;
                self.call(*function, &args)
            }
            Expression::Comprehension(each, list, body) => {
                let list = self.value(list)?;
                self.comprehension(*each, &list, body)
            }
        }
    }

    fn boolean(&mut self, expression: &'e Expression) -> Result<bool> {
        match self.value(expression)? {
            Val::Bool(value) => Ok(value),
            other => invalid(format!("expected a boolean, found {}", other.kind())),
        }
    }

    /// Combines the two operands of `&&` or `||`. `deciding` is the value that determines the result alone: `false`
    /// for `&&` and `true` for `||`.
    fn short_circuit(
        &mut self,
        deciding: bool,
        left: Result<bool>,
        right: impl FnOnce(&mut Self) -> Result<bool>,
    ) -> Result<bool> {
        match left {
            Ok(left) if left == deciding => Ok(deciding),
            Err(EvaluationError::CostExceeded) => Err(EvaluationError::CostExceeded),
            Ok(_) => right(self),
            Err(reason) => match right(self) {
                Ok(right) if right == deciding => Ok(deciding),
                Err(EvaluationError::CostExceeded) => Err(EvaluationError::CostExceeded),
                Ok(_) | Err(EvaluationError::Invalid(_)) => Err(reason),
            },
        }
    }

    fn item(&mut self, of: &'e Expression, at: &'e Expression) -> Result<Val<'e>> {
        let of = self.value(of)?;
        let at = self.value(at)?;
        if let Some(name) = at.text() {
            return match get_field(&of, name)? {
                Some(value) => Ok(Val::of(value)),
                None => invalid(format!("field `{name}` does not exist")),
            };
        }
        let Some(length) = of.length() else {
            return invalid(format!("cannot index into {}", of.kind()));
        };
        let at = match at {
            Val::Float(float) if self.engine > 1 && float.fract() == 0.0 => {
                numbers::int(&at, self.engine).map_err(EvaluationError::Invalid)?
            }
            other => other,
        };
        let Val::Integer(at, _) = at else {
            return invalid(format!(
                "a list index must be an integer, not {}",
                at.kind()
            ));
        };
        let item = usize::try_from(at).ok().and_then(|at| of.item(at));
        item.map_or_else(
            || {
                invalid(format!(
                    "index {at} is out of range for a list of length {length}"
                ))
            },
            Ok,
        )
    }

    fn comprehension(
        &mut self,
        kind: ComprehensionKind,
        list: &Val<'e>,
        body: &'e Expression,
    ) -> Result<Val<'e>> {
        let items = Items::of(list)?;
        self.charge(items.length() * if items.is_allocated() { ITEM_COST } else { 1 })?;
        let mut result = Ok(kind == ComprehensionKind::All);
        let mut count = 0_usize;
        let mut collected: Vec<Val<'e>> = Vec::new();
        for index in 0..items.length() {
            let Some(item) = items.at(index) else { break };
            self.variables.push(item.clone());
            let body_value = match kind {
                ComprehensionKind::Map => self.value(body),
                ComprehensionKind::All
                | ComprehensionKind::Exists
                | ComprehensionKind::ExistsOne
                | ComprehensionKind::Filter => self.boolean(body).map(Val::Bool),
            };
            self.variables.pop();
            let is_true = matches!(body_value, Ok(Val::Bool(true)));
            match kind {
                ComprehensionKind::All | ComprehensionKind::Exists => {
                    let deciding = kind == ComprehensionKind::Exists;
                    let body_value = body_value.map(|_| is_true);
                    result = self.short_circuit(deciding, result, |_| body_value);
                    if matches!(result, Ok(result) if result == deciding)
                        || matches!(result, Err(EvaluationError::CostExceeded))
                    {
                        break;
                    }
                }
                ComprehensionKind::ExistsOne => {
                    body_value?;
                    count += usize::from(is_true);
                }
                ComprehensionKind::Filter => {
                    body_value?;
                    if is_true {
                        self.charge(ITEM_COST)?;
                        collected.push(item);
                    }
                }
                ComprehensionKind::Map => {
                    self.charge(ITEM_COST)?;
                    collected.push(body_value?);
                }
            }
        }
        match kind {
            ComprehensionKind::All | ComprehensionKind::Exists => result.map(Val::Bool),
            ComprehensionKind::ExistsOne => Ok(Val::Bool(count == 1)),
            ComprehensionKind::Filter | ComprehensionKind::Map => {
                Ok(Val::OwnedList(collected.into()))
            }
        }
    }

    fn charge_string(&mut self, text: &str) -> Result<()> {
        self.charge(text.len() / BYTES_PER_COST_UNIT)
    }

    fn is_equal(&mut self, left: &Val<'_>, right: &Val<'_>) -> Result<bool> {
        self.charge(1)?;
        if let Some(left) = left.text()
            && let Some(right) = right.text()
        {
            self.charge_string(left)?;
            return Ok(left == right);
        }
        if let Some(length) = left.length()
            && let Some(other) = right.length()
        {
            if length != other {
                return Ok(false);
            }
            for index in 0..length {
                let Some(left) = left.item(index) else {
                    return Ok(false);
                };
                let Some(right) = right.item(index) else {
                    return Ok(false);
                };
                if !self.is_equal(&left, &right)? {
                    return Ok(false);
                }
            }
            return Ok(true);
        }
        match (left, right) {
            (Val::Null, Val::Null) => Ok(true),
            (Val::Bool(left), Val::Bool(right)) => Ok(left == right),
            (Val::Object(left), Val::Object(right)) => {
                if left.len() != right.len() {
                    return Ok(false);
                }
                for (name, value) in *left {
                    let Some(other) = right.get(name) else {
                        return Ok(false);
                    };
                    if !self.is_equal(&Val::of(value), &Val::of(other))? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            (Val::Integer(..) | Val::Float(_), Val::Integer(..) | Val::Float(_)) => {
                check_exact([left, right])?;
                Ok(compare(left, right) == Some(Ordering::Equal))
            }
            // Values of different types are never equal.
            _ => Ok(false),
        }
    }

    fn compare(&mut self, order: Comparison, left: &Val<'_>, right: &Val<'_>) -> Result<bool> {
        check_exact([left, right])?;
        let found = if let Some(left) = left.text()
            && let Some(right) = right.text()
        {
            self.charge_string(left)?;
            left.cmp(right)
        } else if let Val::Bool(left) = left
            && let Val::Bool(right) = right
        {
            left.cmp(right)
        } else if let Some(found) = compare(left, right) {
            found
        } else {
            let left = left.kind();
            let right = right.kind();
            return invalid(format!("cannot compare {left} with {right}"));
        };
        Ok(match order {
            Comparison::Less => found.is_lt(),
            Comparison::LessOrEqual => found.is_le(),
            Comparison::Greater => found.is_gt(),
            Comparison::GreaterOrEqual => found.is_ge(),
        })
    }

    fn calculate(
        &mut self,
        operation: Operation,
        left: &Val<'_>,
        right: &Val<'_>,
    ) -> Result<Val<'e>> {
        check_exact([left, right])?;
        if matches!(operation, Operation::Add)
            && let Some(left) = left.text()
            && let Some(right) = right.text()
        {
            self.charge(left.len() + right.len())?;
            return Ok(Val::Concatenated(Rc::from(format!("{left}{right}"))));
        }
        if let (integer @ Val::Integer(..), Val::Float(_))
        | (Val::Float(_), integer @ Val::Integer(..)) = (left, right)
        {
            self.check_convertible(integer)?;
        }
        if numbers::uses_floating_point(operation, left, right, self.engine) {
            self.check_convertible(left)?;
            self.check_convertible(right)?;
        }
        numbers::calculate(operation, left, right, self.engine).map_err(EvaluationError::Invalid)
    }

    /// Fails if a conversion between integer and double would change the digits of a number.
    fn check_convertible(&self, number: &Val<'_>) -> Result<()> {
        if self.is_exact && !numbers::is_convertible(number) {
            return invalid(
                "a number has more digits than a double can hold and would be rounded: compare it directly, or use only integers",
            );
        }
        Ok(())
    }

    fn is_in(&mut self, item: &Val<'_>, list: &Val<'_>) -> Result<bool> {
        if let Val::Object(fields) = list {
            return match item.text() {
                Some(name) => Ok(fields.contains_key(name)),
                None => Ok(false),
            };
        }
        let Some(length) = list.length() else {
            return invalid(format!(
                "`in` requires a list or an object, not {}",
                list.kind()
            ));
        };
        for index in 0..length {
            if let Some(found) = list.item(index)
                && self.is_equal(item, &found)?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn call(&mut self, function: Function, args: &[Val<'e>]) -> Result<Val<'e>> {
        check_exact(args)?;
        for text in args.iter().filter_map(Val::text) {
            self.charge(text.len() / BYTES_PER_COST_UNIT)?;
        }
        match (function, args) {
            (Function::Size, [of]) => {
                let size = match of {
                    Val::Object(fields) => Some(fields.len()),
                    other => (other.length()).or_else(|| Some(other.text()?.chars().count())),
                };
                match size.and_then(|size| i128::try_from(size).ok()) {
                    Some(size) => Ok(Val::Integer(size, Type::Int)),
                    None => invalid(format!("{} has no size", of.kind())),
                }
            }
            (Function::Int, [of]) => {
                let integer = numbers::int(of, self.engine).map_err(EvaluationError::Invalid)?;
                if matches!(of, Val::Float(_)) {
                    self.check_convertible(&integer)?;
                }
                Ok(integer)
            }
            (Function::Double, [of]) => {
                let float = numbers::double(of).map_err(EvaluationError::Invalid)?;
                self.check_convertible(of)?;
                Ok(float)
            }
            (function, [of, part]) => {
                let mismatch = || format!("cannot search for {} in {}", part.kind(), of.kind());
                let Some(of) = of.text() else {
                    return invalid(mismatch());
                };
                let Some(part) = part.text() else {
                    return invalid(mismatch());
                };
                Ok(Val::Bool(match function {
                    Function::StartsWith => of.starts_with(part),
                    Function::EndsWith => of.ends_with(part),
                    Function::Contains | Function::Size | Function::Int | Function::Double => {
                        of.contains(part)
                    }
                }))
            }
            _ => invalid("wrong number of arguments in a function call"),
        }
    }
}

/// The values to iterate over: a list's items or an object's field names.
enum Items<'v, 'e> {
    List(&'v Val<'e>, usize),
    Names(Vec<&'e str>),
}

impl<'v, 'e> Items<'v, 'e> {
    fn of(value: &'v Val<'e>) -> Result<Self> {
        if let Val::Object(fields) = value {
            let mut names: Vec<&'e str> = fields.keys().map(String::as_str).collect();
            // Sort so that the result does not depend on field order.
            names.sort_unstable();
            return Ok(Self::Names(names));
        }
        match value.length() {
            Some(length) => Ok(Self::List(value, length)),
            None => invalid(format!("cannot iterate over {}", value.kind())),
        }
    }

    const fn is_allocated(&self) -> bool {
        matches!(self, Self::Names(_))
    }

    fn length(&self) -> usize {
        match self {
            Self::List(_, length) => *length,
            Self::Names(names) => names.len(),
        }
    }

    fn at(&self, index: usize) -> Option<Val<'e>> {
        match self {
            Self::List(list, _) => list.item(index),
            Self::Names(names) => names.get(index).map(|name| Val::Text(name)),
        }
    }
}

fn check_exact<'v>(values: impl IntoIterator<Item = &'v Val<'v>>) -> Result<()> {
    if values.into_iter().any(Val::is_inexact) {
        return invalid(
            "a number has more digits than a double can hold and would be rounded: evaluate it in a step instead",
        );
    }
    Ok(())
}

fn get_field<'e>(of: &Val<'e>, name: &str) -> Result<Option<&'e Value>> {
    match of {
        Val::Object(fields) => Ok(fields.get(name)),
        other => invalid(format!("{} has no field `{name}`", other.kind())),
    }
}
