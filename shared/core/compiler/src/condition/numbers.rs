//! Arithmetic in conditions. Overflow is an error.

use contracts::canonical::parsing::is_exact;

use super::{
    syntax::Operation,
    value::{Type, Val},
};

fn invalid<T>(reason: &str) -> Result<T, String> {
    Err(reason.to_owned())
}

/// Returns whether an operation on two whole numbers uses floating-point arithmetic.
pub(super) fn uses_floating_point(
    operation: Operation,
    left: &Val<'_>,
    right: &Val<'_>,
    engine: u32,
) -> bool {
    let is_double = |it: &Val<'_>| matches!(it, Val::Integer(_, Type::Double));
    engine > 1 && matches!(operation, Operation::Divide) && (is_double(left) || is_double(right))
}

/// Applies an arithmetic operation. Integers and doubles may be mixed, in which case the result is a double.
pub(super) fn calculate<'e>(
    operation: Operation,
    left: &Val<'_>,
    right: &Val<'_>,
    engine: u32,
) -> Result<Val<'e>, String> {
    if let Val::Integer(of, one) = left
        && let Val::Integer(by, other) = right
        && !uses_floating_point(operation, left, right, engine)
    {
        let kind = match (one, other) {
            (Type::Double, _) | (_, Type::Double) => Type::Double,
            (Type::Uint, Type::Uint) => Type::Uint,
            (Type::Int, _) | (_, Type::Int) => Type::Int,
        };
        return check_range(calculate_integer(operation, *of, *by)?, kind, engine);
    }
    let mismatch = || {
        let left = left.kind();
        let right = right.kind();
        format!("cannot perform arithmetic on {left} and {right}")
    };
    let of = float(left).ok_or_else(mismatch)?;
    let by = float(right).ok_or_else(mismatch)?;
    check_finite(match operation {
        Operation::Add => of + by,
        Operation::Subtract => of - by,
        Operation::Multiply => of * by,
        Operation::Divide => of / by,
        Operation::Remainder => return invalid("`%` requires whole numbers"),
    })
}

/// Returns whether an integer, or a number in a string, converts to a double without losing digits.
pub(super) fn is_convertible(number: &Val<'_>) -> bool {
    let is_safe = |integer: i128| integer.unsigned_abs() <= 1 << 53;
    match (number, number.text()) {
        (Val::Integer(integer, _), _) => is_safe(*integer),
        (_, Some(text)) => text
            .parse()
            .map_or_else(|_| is_exact(text.trim_start_matches('+')), is_safe),
        (_, None) => true,
    }
}

pub(super) fn double<'e>(of: &Val<'e>) -> Result<Val<'e>, String> {
    match (float(of), of.text()) {
        (Some(float), _) => check_finite(float),
        (None, Some(text)) => text.parse().map_or_else(|_| invalid_number(), check_finite),
        (None, None) => Err(format!("cannot convert {} to a number", of.kind())),
    }
}

fn calculate_integer(
    operation: Operation,
    left: i128,
    right: i128,
) -> Result<Option<i128>, String> {
    let result = match operation {
        Operation::Add => left.checked_add(right),
        Operation::Subtract => left.checked_sub(right),
        Operation::Multiply => left.checked_mul(right),
        Operation::Divide | Operation::Remainder if right == 0 => {
            return invalid("division by zero");
        }
        Operation::Divide => left.checked_div(right),
        Operation::Remainder => left.checked_rem(right),
    };
    Ok(result)
}

/// Checks that a whole number is within the range of its type. Version 1 of the evaluator (`engine`) uses one range
/// for all types.
pub(super) fn check_range<'e>(
    integer: Option<i128>,
    kind: Type,
    engine: u32,
) -> Result<Val<'e>, String> {
    let min = i128::from(i64::MIN);
    let max = i128::from(u64::MAX);
    let range = match kind {
        Type::Int if engine > 1 => min..=i128::from(i64::MAX),
        Type::Uint if engine > 1 => 0..=max,
        Type::Int | Type::Uint | Type::Double => min..=max,
    };
    match integer.filter(|integer| range.contains(integer)) {
        Some(integer) => Ok(Val::Integer(integer, kind)),
        None => invalid("a number is out of range"),
    }
}

#[expect(
    clippy::cast_precision_loss,
    reason = "mixed integer and double arithmetic is done in doubles"
)]
fn float(value: &Val<'_>) -> Option<f64> {
    match value {
        Val::Integer(integer, _) => Some(*integer as f64),
        Val::Float(float) => Some(*float),
        Val::Null
        | Val::Bool(_)
        | Val::Text(_)
        | Val::Concatenated(_)
        | Val::List(_)
        | Val::OwnedList(_)
        | Val::Object(_) => None,
    }
}

fn check_finite<'e>(float: f64) -> Result<Val<'e>, String> {
    if float.is_finite() {
        Ok(Val::Float(float))
    } else {
        invalid("numeric overflow or division by zero")
    }
}

pub(super) fn int<'e>(of: &Val<'e>, engine: u32) -> Result<Val<'e>, String> {
    let in_range = |integer| check_range(integer, Type::Int, engine);
    if let Some(text) = of.text() {
        return text
            .parse()
            .map_or_else(|_| invalid_number(), |integer| in_range(Some(integer)));
    }
    match of {
        Val::Integer(integer, _) => in_range(Some(*integer)),
        Val::Float(float) if float.abs() < 1e30 => {
            #[expect(clippy::cast_possible_truncation, reason = "truncation is intended")]
            let integer = float.trunc() as i128;
            in_range(Some(integer))
        }
        Val::Float(_) => in_range(None),
        Val::Null
        | Val::Bool(_)
        | Val::Text(_)
        | Val::Concatenated(_)
        | Val::List(_)
        | Val::OwnedList(_)
        | Val::Object(_) => Err(format!("cannot convert {} to a number", of.kind())),
    }
}

/// Returns a parse error that omits the string, which may be confidential.
fn invalid_number<'e>() -> Result<Val<'e>, String> {
    invalid("the string is not a valid number")
}
