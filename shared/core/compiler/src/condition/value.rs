//! Runtime values in a condition. Values that come from an output are borrowed from it.

use std::{cmp::Ordering, rc::Rc};

use contracts::canonical::decimal;
use serde_json::{Map, Value};

#[derive(Debug, Clone)]
pub(super) enum Val<'a> {
    Null,
    Bool(bool),
    Integer(i128, Type),
    /// A floating-point number. NaN marks a number with more digits than a double can hold.
    Float(f64),
    Text(&'a str),
    /// The result of a string concatenation.
    Concatenated(Rc<str>),
    List(&'a [Value]),
    /// A list built during evaluation.
    OwnedList(Rc<[Val<'a>]>),
    Object(&'a Map<String, Value>),
}

/// The CEL type of a whole number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Type {
    Int,
    Uint,
    /// A whole number read from JSON. CEL treats every JSON number as a double, but the value is stored as an
    /// integer so that 64-bit IDs stay exact.
    Double,
}

impl<'a> Val<'a> {
    pub fn of(value: &'a Value) -> Self {
        match value {
            Value::Null => Self::Null,
            Value::Bool(value) => Self::Bool(*value),
            Value::Number(number) => match (number.as_i64(), number.as_u64()) {
                (Some(integer), _) => Self::Integer(i128::from(integer), Type::Double),
                (None, Some(integer)) => Self::Integer(i128::from(integer), Type::Double),
                (None, None) => Self::Float(number.as_f64().unwrap_or(f64::NAN)),
            },
            Value::String(text) if decimal::digits(text).is_some() => Self::Float(f64::NAN),
            Value::String(text) => Self::Text(text),
            Value::Array(items) => Self::List(items),
            Value::Object(fields) => Self::Object(fields),
        }
    }

    /// Returns whether this number cannot be used without rounding it.
    pub const fn is_inexact(&self) -> bool {
        matches!(self, Self::Float(float) if float.is_nan())
    }

    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Null => "`null`",
            Self::Bool(_) => "a boolean",
            Self::Integer(..) | Self::Float(_) => "a number",
            Self::Text(_) | Self::Concatenated(_) => "a string",
            Self::List(_) | Self::OwnedList(_) => "a list",
            Self::Object(_) => "an object",
        }
    }

    pub fn text(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            Self::Concatenated(text) => Some(text),
            Self::Null
            | Self::Bool(_)
            | Self::Integer(..)
            | Self::Float(_)
            | Self::List(_)
            | Self::OwnedList(_)
            | Self::Object(_) => None,
        }
    }

    /// Returns the number of items, or `None` if the value is not a list.
    pub fn length(&self) -> Option<usize> {
        match self {
            Self::List(items) => Some(items.len()),
            Self::OwnedList(items) => Some(items.len()),
            Self::Null
            | Self::Bool(_)
            | Self::Integer(..)
            | Self::Float(_)
            | Self::Text(_)
            | Self::Concatenated(_)
            | Self::Object(_) => None,
        }
    }

    pub fn item(&self, index: usize) -> Option<Self> {
        match self {
            Self::List(items) => items.get(index).map(Self::of),
            Self::OwnedList(items) => items.get(index).cloned(),
            Self::Null
            | Self::Bool(_)
            | Self::Integer(..)
            | Self::Float(_)
            | Self::Text(_)
            | Self::Concatenated(_)
            | Self::Object(_) => None,
        }
    }
}

/// Compares two numbers exactly. Returns `None` if either value is not a number.
pub(super) fn compare(left: &Val<'_>, right: &Val<'_>) -> Option<Ordering> {
    match (left, right) {
        (Val::Integer(left, _), Val::Integer(right, _)) => Some(left.cmp(right)),
        (Val::Float(left), Val::Float(right)) => left.partial_cmp(right),
        (Val::Integer(left, _), Val::Float(right)) => compare_integer_to_float(*left, *right),
        (Val::Float(left), Val::Integer(right, _)) => {
            compare_integer_to_float(*right, *left).map(Ordering::reverse)
        }
        _ => None,
    }
}

/// Compares an integer with a double. Integers here have at most 64 bits, so a double beyond 10^30 exceeds all of
/// them in magnitude.
fn compare_integer_to_float(integer: i128, float: f64) -> Option<Ordering> {
    const BEYOND: f64 = 1e30;
    if float.is_nan() {
        return None;
    }
    if float.abs() >= BEYOND {
        return Some(if float > 0.0 {
            Ordering::Less
        } else {
            Ordering::Greater
        });
    }
    let floor = float.floor();
    #[expect(
        clippy::cast_possible_truncation,
        reason = "the value is a whole number below 10^30"
    )]
    let order = integer.cmp(&(floor as i128));
    Some(order.then(if float > floor {
        Ordering::Less
    } else {
        Ordering::Equal
    }))
}
