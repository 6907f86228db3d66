//! The supported subset of CEL. The `cel` crate parses the text, and this module converts the supported expressions
//! and rejects the rest.

use std::{
    collections::BTreeSet,
    panic::{AssertUnwindSafe, catch_unwind},
};

use cel::{
    Env,
    common::ast::{CallExpr, Expr, IdedExpr, LiteralValue, operators},
};
use contracts::ids::StepId;

use super::{LENGTH_MAX, value::Type};
use crate::binding::ResultPart;

/// Maximum nesting depth of expressions, and of iteration macros such as `all` and `exists`.
const DEPTH_MAX: usize = 40;
const COMPREHENSION_DEPTH_MAX: usize = 2;

/// A parsed condition, ready for evaluation.
#[derive(Debug)]
pub struct ParsedCondition {
    pub(super) expression: Expression,
    /// The steps whose outputs the condition reads.
    pub outputs: BTreeSet<StepId>,
    /// The steps whose status or error it reads. They do not have to complete.
    pub outcomes: BTreeSet<StepId>,
    /// Whether the condition reads the `output` of the step that polls.
    pub reads_output: bool,
    /// The parameters that the condition reads.
    pub params: BTreeSet<String>,
    /// Whether the condition reads the step's `forEach` item.
    pub reads_item: bool,
}

/// An error from parsing a condition.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct MalformedCondition(String);

#[derive(Debug)]
pub(super) enum Expression {
    Literal(Literal),
    List(Vec<Expression>),
    /// The output of a step, or another part of its result.
    Output(StepId, ResultPart),
    /// The output of the current poll.
    Polled,
    /// All parameters that the condition reads.
    Params,
    /// The step's `forEach` item.
    StepItem,
    /// The iteration variable of a macro such as `all` or `exists`: its index, counted from the outermost macro,
    /// and its name.
    Variable(usize, String),
    Field(Box<Expression>, String),
    /// A test for the presence of a field.
    Has(Box<Expression>, String),
    Index(Box<Expression>, Box<Expression>),
    Not(Box<Expression>),
    Negative(Box<Expression>),
    And(Box<Expression>, Box<Expression>),
    Or(Box<Expression>, Box<Expression>),
    If(Box<[Expression; 3]>),
    Equal(Box<Expression>, Box<Expression>),
    Compare(Comparison, Box<Expression>, Box<Expression>),
    Calculate(Operation, Box<Expression>, Box<Expression>),
    In(Box<Expression>, Box<Expression>),
    Call(Function, Vec<Expression>),
    /// An iteration macro, with its list and the expression applied to each item.
    Comprehension(ComprehensionKind, Box<Expression>, Box<Expression>),
}

#[derive(Debug)]
pub(super) enum Literal {
    Null,
    Bool(bool),
    Integer(i128, Type),
    Float(f64),
    Text(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Comparison {
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Function {
    Size,
    Contains,
    StartsWith,
    EndsWith,
    Int,
    Double,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ComprehensionKind {
    All,
    Exists,
    ExistsOne,
    Filter,
    Map,
}

impl ParsedCondition {
    pub(super) fn of(text: &str) -> Result<Self, MalformedCondition> {
        if text.len() > LENGTH_MAX {
            return malformed(format!(
                "the condition is {} bytes long, but the limit is {LENGTH_MAX}: move the logic into a separate step",
                text.len()
            ));
        }
        // No macros are registered, so `all` and `has` are parsed as ordinary calls.
        let env = Env::default().with_optional_support(false);
        // Conditions are untrusted input and the parser is third-party code, so treat a panic like any other parse
        // error.
        let Ok(parsed) = catch_unwind(AssertUnwindSafe(|| env.parser().parse(text))) else {
            return malformed("the condition cannot be parsed");
        };
        let parsed = parsed.map_err(|errors| {
            let first = errors.errors.first();
            MalformedCondition(first.map_or_else(
                || "the condition cannot be parsed".to_owned(),
                |error| {
                    // Drop the list of expected tokens, which uses the grammar's internal names.
                    let message = error.msg.split(" expecting ").next().unwrap_or_default();
                    format!("at character {}: {message}", error.pos.1.max(0))
                },
            ))
        })?;
        let mut converter = Converter::default();
        let expression = converter.expression(&parsed, 0)?;
        Ok(Self {
            expression,
            outputs: converter.outputs,
            outcomes: converter.outcomes,
            reads_output: converter.reads_output,
            params: converter.params,
            reads_item: converter.reads_item,
        })
    }
}

fn malformed<T>(text: impl Into<String>) -> Result<T, MalformedCondition> {
    Err(MalformedCondition(text.into()))
}

#[derive(Default)]
struct Converter {
    outcomes: BTreeSet<StepId>,
    reads_output: bool,
    outputs: BTreeSet<StepId>,
    params: BTreeSet<String>,
    reads_item: bool,
    /// The iteration variables in scope, outermost first.
    variables: Vec<String>,
}

impl Converter {
    fn expression(
        &mut self,
        parsed: &IdedExpr,
        depth: usize,
    ) -> Result<Expression, MalformedCondition> {
        if depth > DEPTH_MAX {
            return malformed(format!(
                "the condition is nested more than {DEPTH_MAX} levels deep"
            ));
        }
        if let Some((of, name)) = match_field_access(parsed) {
            return self.field(of, name, depth);
        }
        match &parsed.expr {
            Expr::Literal(value) => literal(value),
            Expr::Ident(name) => self.variable(name),
            Expr::List(list) => {
                let items = list.elements.iter();
                let items = items.map(|item| self.expression(item, depth + 1));
                Ok(Expression::List(items.collect::<Result<_, _>>()?))
            }
            Expr::Call(call) => self.call(call, depth + 1),
            Expr::Select(_)
            | Expr::Map(_)
            | Expr::Struct(_)
            | Expr::Comprehension(_)
            | Expr::Unspecified => malformed("object literals are not supported in conditions"),
        }
    }

    /// Converts the field access `of.name`.
    fn field(
        &mut self,
        of: &IdedExpr,
        name: &str,
        depth: usize,
    ) -> Result<Expression, MalformedCondition> {
        if is_name(of, "steps") {
            return malformed(format!(
                "only the `output`, `status` or `error` of `steps.{name}` can be read: use `steps.{name}.output`, or \
                 `steps[\"an-id\"].output` for an ID that contains `-`"
            ));
        }
        if let Some((steps, id)) = match_field_access(of)
            && is_name(steps, "steps")
        {
            let id: StepId = id.parse().or_else(|error| malformed(format!("{error}")))?;
            let Some(part) = ResultPart::parse(name) else {
                return malformed(format!(
                    "`steps.{id}` has no field `{name}`: use `output`, `status` or `error`"
                ));
            };
            let read = if part == ResultPart::Output {
                &mut self.outputs
            } else {
                &mut self.outcomes
            };
            read.insert(id.clone());
            return Ok(Expression::Output(id, part));
        }
        let of = if is_name(of, "params") {
            self.params.insert(name.to_owned());
            Expression::Params
        } else {
            self.expression(of, depth + 1)?
        };
        Ok(Expression::Field(Box::new(of), name.to_owned()))
    }

    fn variable(&mut self, name: &str) -> Result<Expression, MalformedCondition> {
        if let Some(index) = self.variables.iter().rposition(|known| known == name) {
            return Ok(Expression::Variable(index, name.to_owned()));
        }
        match name {
            "item" => {
                self.reads_item = true;
                Ok(Expression::StepItem)
            }
            "output" => {
                self.reads_output = true;
                Ok(Expression::Polled)
            }
            "steps" => malformed("`steps` cannot be used as a value: use `steps.<id>.output`"),
            "params" => malformed("`params` cannot be used as a value: use `params.<name>`"),
            _ => malformed(format!(
                "unknown variable `{name}`: use `steps.<id>.output`, `params.<name>` in a playbook, or \
                 `item` in a step with `forEach`"
            )),
        }
    }

    fn call(&mut self, call: &CallExpr, depth: usize) -> Result<Expression, MalformedCondition> {
        let name = call.func_name.as_str();
        let target = call.target.as_deref();
        let args = call.args.as_slice();
        if name == operators::CONDITIONAL
            && let [condition, yes, no] = args
        {
            return Ok(Expression::If(Box::new([
                self.expression(condition, depth)?,
                self.expression(yes, depth)?,
                self.expression(no, depth)?,
            ])));
        }
        if let Some(kind) = comprehension_kind(name)
            && let Some(list) = target
            && let [item, body] = args
        {
            return self.comprehension(kind, list, item, body, depth);
        }
        if name == "has"
            && target.is_none()
            && let [of] = args
        {
            let parsed = match match_field_access(of) {
                Some((of, name)) => self.field(of, name, depth)?,
                None => self.expression(of, depth)?,
            };
            let Expression::Field(of, name) = parsed else {
                return malformed("`has` requires a field, as in `has(steps.order.output.note)`");
            };
            return Ok(Expression::Has(of, name));
        }
        if let Some(function) = function(name, target.is_some()) {
            let args = target.into_iter().chain(args);
            let args: Vec<Expression> = args
                .map(|arg| self.expression(arg, depth))
                .collect::<Result<_, _>>()?;
            let arity = match function {
                Function::Size | Function::Int | Function::Double => 1,
                Function::Contains | Function::StartsWith | Function::EndsWith => 2,
            };
            if args.len() != arity {
                return malformed(format!("wrong number of arguments for `{name}`"));
            }
            return Ok(Expression::Call(function, args));
        }
        match (target, args) {
            (None, [one]) => {
                let one = Box::new(self.expression(one, depth)?);
                match name {
                    operators::LOGICAL_NOT => Ok(Expression::Not(one)),
                    operators::NEGATE => Ok(Expression::Negative(one)),
                    _ => unknown(name),
                }
            }
            (None, [left, right]) => {
                let left = Box::new(self.expression(left, depth)?);
                let right = Box::new(self.expression(right, depth)?);
                check_status(&left, &right).and(check_status(&right, &left))?;
                operator(name, left, right)
            }
            _ => unknown(name),
        }
    }

    fn comprehension(
        &mut self,
        kind: ComprehensionKind,
        list: &IdedExpr,
        item: &IdedExpr,
        body: &IdedExpr,
        depth: usize,
    ) -> Result<Expression, MalformedCondition> {
        let list = self.expression(list, depth)?;
        let Expr::Ident(name) = &item.expr else {
            return malformed(
                "the first argument must be a variable name, as in `all(item, item > 0)`",
            );
        };
        if name == "steps" || name == "params" {
            return malformed(format!(
                "`{name}` is reserved: choose a different variable name"
            ));
        }
        if self.variables.len() >= COMPREHENSION_DEPTH_MAX {
            return malformed(format!(
                "`all`, `exists`, `exists_one`, `filter` and `map` can be nested at most {COMPREHENSION_DEPTH_MAX} \
                 levels deep"
            ));
        }
        self.variables.push(name.clone());
        let body = self.expression(body, depth);
        self.variables.pop();
        Ok(Expression::Comprehension(
            kind,
            Box::new(list),
            Box::new(body?),
        ))
    }
}

/// Matches `of.name` and `of["name"]`.
fn match_field_access(parsed: &IdedExpr) -> Option<(&IdedExpr, &str)> {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "only these two expressions access a field"
    )]
    match &parsed.expr {
        Expr::Select(select) if !select.test => Some((&select.operand, &select.field)),
        Expr::Call(call) if call.func_name == operators::INDEX => match call.args.as_slice() {
            [of, at] => match &at.expr {
                Expr::Literal(LiteralValue::String(name)) => Some((of, name.inner())),
                _ => None,
            },
            _ => None,
        },
        _ => None,
    }
}

fn is_name(parsed: &IdedExpr, name: &str) -> bool {
    matches!(&parsed.expr, Expr::Ident(found) if found == name)
}

fn literal(value: &LiteralValue) -> Result<Expression, MalformedCondition> {
    Ok(Expression::Literal(match value {
        LiteralValue::Null => Literal::Null,
        LiteralValue::Boolean(value) => Literal::Bool(*value.inner()),
        LiteralValue::Int(value) => Literal::Integer(i128::from(*value.inner()), Type::Int),
        LiteralValue::UInt(value) => Literal::Integer(i128::from(*value.inner()), Type::Uint),
        LiteralValue::Double(value) => Literal::Float(*value.inner()),
        LiteralValue::String(value) => Literal::Text(value.inner().to_owned()),
        LiteralValue::Bytes(_) => {
            return malformed(
                "byte literals are not supported because outputs never contain bytes",
            );
        }
    }))
}

fn comprehension_kind(name: &str) -> Option<ComprehensionKind> {
    match name {
        "all" => Some(ComprehensionKind::All),
        "exists" => Some(ComprehensionKind::Exists),
        "exists_one" => Some(ComprehensionKind::ExistsOne),
        "filter" => Some(ComprehensionKind::Filter),
        "map" => Some(ComprehensionKind::Map),
        _ => None,
    }
}

fn function(name: &str, has_target: bool) -> Option<Function> {
    match (name, has_target) {
        ("size", _) => Some(Function::Size),
        ("contains", true) => Some(Function::Contains),
        ("startsWith", true) => Some(Function::StartsWith),
        ("endsWith", true) => Some(Function::EndsWith),
        ("int", false) => Some(Function::Int),
        ("double", false) => Some(Function::Double),
        _ => None,
    }
}

/// Rejects a comparison of a step's status with a string that is not a status.
fn check_status(subject: &Expression, other: &Expression) -> Result<(), MalformedCondition> {
    match (subject, other) {
        (Expression::Output(_, ResultPart::Status), Expression::Literal(Literal::Text(text)))
            if !ResultPart::STATUSES.contains(&text.as_str()) =>
        {
            malformed(format!(
                "unknown status `{text}`: use `completed`, `failed` or `skipped`"
            ))
        }
        (_, Expression::List(items)) => items.iter().try_for_each(|it| check_status(subject, it)),
        _ => Ok(()),
    }
}

fn operator(
    name: &str,
    left: Box<Expression>,
    right: Box<Expression>,
) -> Result<Expression, MalformedCondition> {
    let compare = |order, left, right| Ok(Expression::Compare(order, left, right));
    let calculate = |operation, left, right| Ok(Expression::Calculate(operation, left, right));
    match name {
        operators::LOGICAL_AND => Ok(Expression::And(left, right)),
        operators::LOGICAL_OR => Ok(Expression::Or(left, right)),
        operators::EQUALS => Ok(Expression::Equal(left, right)),
        operators::NOT_EQUALS => {
            let equal = Expression::Equal(left, right);
            Ok(Expression::Not(Box::new(equal)))
        }
        operators::LESS => compare(Comparison::Less, left, right),
        operators::LESS_EQUALS => compare(Comparison::LessOrEqual, left, right),
        operators::GREATER => compare(Comparison::Greater, left, right),
        operators::GREATER_EQUALS => compare(Comparison::GreaterOrEqual, left, right),
        operators::ADD => calculate(Operation::Add, left, right),
        operators::SUBSTRACT => calculate(Operation::Subtract, left, right),
        operators::MULTIPLY => calculate(Operation::Multiply, left, right),
        operators::DIVIDE => calculate(Operation::Divide, left, right),
        operators::MODULO => calculate(Operation::Remainder, left, right),
        operators::IN => Ok(Expression::In(left, right)),
        operators::INDEX => Ok(Expression::Index(left, right)),
        _ => unknown(name),
    }
}

fn unknown<T>(name: &str) -> Result<T, MalformedCondition> {
    malformed(format!(
        "unknown function `{name}`; supported functions: `has`, `size`, `int`, `double`, `contains`, \
         `startsWith`, `endsWith`, `all`, `exists`, `exists_one`, `filter` and `map`"
    ))
}
