//! Splits a condition into comparisons that must all hold, and finds pairs of them that cannot. It misses some
//! contradictions, but reports no false ones.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "any other expression is treated as an opaque value"
)]

use std::cmp::Ordering;

use contracts::ids::StepId;

use super::syntax::{Comparison, Expression, Literal, ParsedCondition};
use crate::binding::ResultPart;

const LESS: u8 = 1;
const EQUAL: u8 = 2;
const GREATER: u8 = 4;
const ANY: u8 = LESS | EQUAL | GREATER;

/// A comparison of an expression with an operand.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Constraint {
    subject: String,
    /// The set of orderings that satisfy the comparison.
    accepted: u8,
    operand: Operand,
}

#[derive(Debug, Clone, PartialEq)]
enum Operand {
    Number(f64),
    Text(String),
    Bool(bool),
    Other(String),
}

impl Constraint {
    /// Returns the comparisons that hold whenever the condition is true.
    pub fn all_of(condition: &ParsedCondition) -> Vec<Self> {
        let mut all = Vec::new();
        collect(&condition.expression, true, &mut all);
        all
    }

    /// Requires a step to end with this status, or with any other if `holds` is false.
    pub fn status(step: &StepId, status: &str, holds: bool) -> Self {
        Self::new(
            &Expression::Output(step.clone(), ResultPart::Status),
            EQUAL,
            Operand::Text(status.to_owned()),
            holds,
        )
    }

    fn new(subject: &Expression, accepted: u8, operand: Operand, holds: bool) -> Self {
        Self {
            subject: format!("{subject:?}"),
            accepted: if holds { accepted } else { ANY ^ accepted },
            operand,
        }
    }

    pub fn contradicts(&self, other: &Self) -> bool {
        let order = match (&self.operand, &other.operand) {
            (Operand::Number(own), Operand::Number(other)) => own.partial_cmp(other),
            (Operand::Text(own), Operand::Text(other)) => Some(own.cmp(other)),
            (Operand::Bool(own), Operand::Bool(other)) => Some(own.cmp(other)),
            (own, other) => (own == other).then_some(Ordering::Equal),
        };
        if self.subject != other.subject {
            return false;
        }
        match order {
            Some(Ordering::Equal) => self.accepted & other.accepted == 0,
            Some(Ordering::Less) => self.accepted & GREATER == 0 && other.accepted & LESS == 0,
            Some(Ordering::Greater) => other.contradicts(self),
            None => false,
        }
    }
}

fn collect(expression: &Expression, holds: bool, all: &mut Vec<Constraint>) {
    let (subject, accepted, operand) = match (expression, holds) {
        (Expression::Not(inner), _) => return collect(inner, !holds, all),
        (Expression::Equal(left, right), _) => (&**left, EQUAL, operand(right)),
        (Expression::Compare(comparison, left, right), _) => {
            let accepted = match comparison {
                Comparison::Less => LESS,
                Comparison::LessOrEqual => LESS | EQUAL,
                Comparison::Greater => GREATER,
                Comparison::GreaterOrEqual => GREATER | EQUAL,
            };
            (&**left, accepted, operand(right))
        }
        (Expression::And(left, right), true) | (Expression::Or(left, right), false) => {
            collect(left, holds, all);
            collect(right, holds, all);
            (expression, EQUAL, Operand::Bool(true))
        }
        _ => (expression, EQUAL, Operand::Bool(true)),
    };
    all.push(Constraint::new(subject, accepted, operand, holds));
}

fn operand(expression: &Expression) -> Operand {
    match expression {
        Expression::Literal(Literal::Float(number)) => Operand::Number(*number),
        Expression::Literal(Literal::Integer(number, _))
            if let Ok(number) = i32::try_from(*number) =>
        {
            Operand::Number(number.into())
        }
        Expression::Literal(Literal::Text(text)) => Operand::Text(text.clone()),
        Expression::Literal(Literal::Bool(value)) => Operand::Bool(*value),
        other => Operand::Other(format!("{other:?}")),
    }
}
