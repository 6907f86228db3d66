//! What a condition may say. The parser of `cel` reads the text, and only what is known here is
//! taken over.

use std::{
    collections::BTreeSet,
    panic::{AssertUnwindSafe, catch_unwind},
};

use super::value::Type;
use cel::{
    Env,
    common::ast::{CallExpr, Expr, IdedExpr, LiteralValue, operators},
};
use contracts::ids::StepId;

use super::LENGTH_MAX;

/// Limits on the depth of a condition, and on `all`, `exists` and so on in each other.
const DEPTH_MAX: usize = 40;
const EACH_DEPTH_MAX: usize = 2;

/// A condition that can be evaluated.
#[derive(Debug)]
pub struct Parsed {
    pub(super) expression: Expression,
    /// The steps whose outputs it reads.
    pub steps: BTreeSet<StepId>,
    /// The parameters that it reads.
    pub params: BTreeSet<String>,
    /// Whether it reads the item that its step is for.
    pub reads_item: bool,
}

/// The reason why a text is no condition.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(String);

#[derive(Debug)]
pub(super) enum Expression {
    Literal(Literal),
    List(Vec<Expression>),
    /// The output of a step.
    Output(StepId),
    /// All parameters that the condition reads.
    Params,
    /// The item that the step is for.
    StepItem,
    /// The item that an `all`, `exists` and so on looks at, with its name. They are counted from the
    /// outermost.
    Variable(usize, String),
    Member(Box<Expression>, String),
    /// Whether a member is there.
    Has(Box<Expression>, String),
    Item(Box<Expression>, Box<Expression>),
    Not(Box<Expression>),
    Negative(Box<Expression>),
    And(Box<Expression>, Box<Expression>),
    Or(Box<Expression>, Box<Expression>),
    If(Box<[Expression; 3]>),
    Equal(Box<Expression>, Box<Expression>),
    Compare(Order, Box<Expression>, Box<Expression>),
    Calculate(Operation, Box<Expression>, Box<Expression>),
    In(Box<Expression>, Box<Expression>),
    Call(Function, Vec<Expression>),
    /// A list, and what is said of each of its items.
    Each(Each, Box<Expression>, Box<Expression>),
}

#[derive(Debug)]
pub(super) enum Literal {
    Null,
    Bool(bool),
    Whole(i128, Type),
    Float(f64),
    Text(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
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
pub(super) enum Each {
    All,
    Exists,
    ExistsOne,
    Filter,
    Map,
}

impl Parsed {
    pub(super) fn of(text: &str) -> Result<Self, Malformed> {
        if text.len() > LENGTH_MAX {
            return malformed(format!(
                "it has {} bytes, and at most {LENGTH_MAX} are taken: let a step of its own decide",
                text.len()
            ));
        }
        // `all` and `has` stay as they are written, because no macro expands them.
        let env = Env::default().with_optional_support(false);
        // Anybody may write a condition, and the parser is not ours: a text that breaks it is refused
        // like any other that it cannot read.
        let Ok(read) = catch_unwind(AssertUnwindSafe(|| env.parser().parse(text))) else {
            return malformed("it cannot be read");
        };
        let read = read.map_err(|errors| {
            let first = errors.errors.first();
            Malformed(first.map_or_else(
                || "it cannot be read".to_owned(),
                |error| {
                    // The rest are the names that the grammar has for everything else.
                    let message = error.msg.split(" expecting ").next().unwrap_or_default();
                    format!("at character {}: {message}", error.pos.1.max(0))
                },
            ))
        })?;
        let mut reading = Reading::default();
        let expression = reading.expression(&read, 0)?;
        Ok(Self {
            expression,
            steps: reading.steps,
            params: reading.params,
            reads_item: reading.reads_item,
        })
    }
}

fn malformed<T>(text: impl Into<String>) -> Result<T, Malformed> {
    Err(Malformed(text.into()))
}

#[derive(Default)]
struct Reading {
    steps: BTreeSet<StepId>,
    params: BTreeSet<String>,
    reads_item: bool,
    /// The names of the items that are looked at here, the outermost first.
    variables: Vec<String>,
}

impl Reading {
    fn expression(&mut self, read: &IdedExpr, depth: usize) -> Result<Expression, Malformed> {
        if depth > DEPTH_MAX {
            return malformed(format!("more than {DEPTH_MAX} parts are in each other"));
        }
        if let Some((of, name)) = member(read) {
            return self.member(of, name, depth);
        }
        match &read.expr {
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
            | Expr::Unspecified => malformed("a condition makes no objects of its own"),
        }
    }

    /// Reads `of.name`.
    fn member(&mut self, of: &IdedExpr, name: &str, depth: usize) -> Result<Expression, Malformed> {
        if is_name(of, "steps") {
            return malformed(format!(
                "`steps.{name}` has only its `output`: write `steps.{name}.output`, or `steps[\"an-id\"].output` for an id with `-` in it"
            ));
        }
        if let Some((steps, id)) = member(of)
            && is_name(steps, "steps")
        {
            let id: StepId = match id.parse() {
                Ok(id) if name == "output" => id,
                Ok(_) => {
                    return malformed(format!(
                        "`steps.{id}` has no `{name}`: a condition reads its `output`"
                    ));
                }
                Err(error) => return malformed(format!("{error}")),
            };
            self.steps.insert(id.clone());
            return Ok(Expression::Output(id));
        }
        let of = if is_name(of, "params") {
            self.params.insert(name.to_owned());
            Expression::Params
        } else {
            self.expression(of, depth + 1)?
        };
        Ok(Expression::Member(Box::new(of), name.to_owned()))
    }

    fn variable(&mut self, name: &str) -> Result<Expression, Malformed> {
        if let Some(index) = self.variables.iter().rposition(|known| known == name) {
            return Ok(Expression::Variable(index, name.to_owned()));
        }
        match name {
            "item" => {
                self.reads_item = true;
                Ok(Expression::StepItem)
            }
            "steps" => malformed("`steps` is read one by one: `steps.<id>.output`"),
            "params" => malformed("`params` are read one by one: `params.<name>`"),
            _ => malformed(format!(
                "there is no `{name}`: a condition reads `steps.<id>.output`, in a playbook `params.<name>`, and beside `forEach` the `item`"
            )),
        }
    }

    fn call(&mut self, call: &CallExpr, depth: usize) -> Result<Expression, Malformed> {
        let name = call.func_name.as_str();
        let (target, args) = (call.target.as_deref(), call.args.as_slice());
        if let (operators::CONDITIONAL, [condition, yes, no]) = (name, args) {
            return Ok(Expression::If(Box::new([
                self.expression(condition, depth)?,
                self.expression(yes, depth)?,
                self.expression(no, depth)?,
            ])));
        }
        if let (Some(each), Some(list), [item, body]) = (each(name), target, args) {
            return self.each(each, list, item, body, depth);
        }
        if let ("has", None, [of]) = (name, target, args) {
            let read = match member(of) {
                Some((of, name)) => self.member(of, name, depth)?,
                None => self.expression(of, depth)?,
            };
            let Expression::Member(of, name) = read else {
                return malformed("`has` takes a member, as in `has(steps.order.output.note)`");
            };
            return Ok(Expression::Has(of, name));
        }
        if let Some(function) = function(name, target.is_some()) {
            let args = target.into_iter().chain(args);
            let args: Vec<Expression> = args
                .map(|arg| self.expression(arg, depth))
                .collect::<Result<_, _>>()?;
            let takes = match function {
                Function::Size | Function::Int | Function::Double => 1,
                Function::Contains | Function::StartsWith | Function::EndsWith => 2,
            };
            if args.len() != takes {
                return malformed(format!("`{name}` has another number of arguments"));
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
                operator(name, left, right)
            }
            _ => unknown(name),
        }
    }

    fn each(
        &mut self,
        each: Each,
        list: &IdedExpr,
        item: &IdedExpr,
        body: &IdedExpr,
        depth: usize,
    ) -> Result<Expression, Malformed> {
        let list = self.expression(list, depth)?;
        let Expr::Ident(name) = &item.expr else {
            return malformed("the items of a list get a name, as in `all(item, item > 0)`");
        };
        if name == "steps" || name == "params" {
            return malformed(format!(
                "`{name}` has a meaning already: name the items otherwise"
            ));
        }
        if self.variables.len() >= EACH_DEPTH_MAX {
            return malformed(format!(
                "more than {EACH_DEPTH_MAX} of `all`, `exists`, `exists_one`, `filter` and `map` are in each other"
            ));
        }
        self.variables.push(name.clone());
        let body = self.expression(body, depth);
        self.variables.pop();
        Ok(Expression::Each(each, Box::new(list), Box::new(body?)))
    }
}

/// Reads `of.name` and `of["name"]`.
fn member(read: &IdedExpr) -> Option<(&IdedExpr, &str)> {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "only these two name a member"
    )]
    match &read.expr {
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

fn is_name(read: &IdedExpr, name: &str) -> bool {
    matches!(&read.expr, Expr::Ident(found) if found == name)
}

fn literal(value: &LiteralValue) -> Result<Expression, Malformed> {
    Ok(Expression::Literal(match value {
        LiteralValue::Null => Literal::Null,
        LiteralValue::Boolean(value) => Literal::Bool(*value.inner()),
        LiteralValue::Int(value) => Literal::Whole(i128::from(*value.inner()), Type::Int),
        LiteralValue::UInt(value) => Literal::Whole(i128::from(*value.inner()), Type::Uint),
        LiteralValue::Double(value) => Literal::Float(*value.inner()),
        LiteralValue::String(value) => Literal::Text(value.inner().to_owned()),
        LiteralValue::Bytes(_) => return malformed("outputs have no bytes to compare with"),
    }))
}

fn each(name: &str) -> Option<Each> {
    match name {
        "all" => Some(Each::All),
        "exists" => Some(Each::Exists),
        "exists_one" => Some(Each::ExistsOne),
        "filter" => Some(Each::Filter),
        "map" => Some(Each::Map),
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

fn operator(
    name: &str,
    left: Box<Expression>,
    right: Box<Expression>,
) -> Result<Expression, Malformed> {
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
        operators::LESS => compare(Order::Less, left, right),
        operators::LESS_EQUALS => compare(Order::LessOrEqual, left, right),
        operators::GREATER => compare(Order::Greater, left, right),
        operators::GREATER_EQUALS => compare(Order::GreaterOrEqual, left, right),
        operators::ADD => calculate(Operation::Add, left, right),
        operators::SUBSTRACT => calculate(Operation::Subtract, left, right),
        operators::MULTIPLY => calculate(Operation::Multiply, left, right),
        operators::DIVIDE => calculate(Operation::Divide, left, right),
        operators::MODULO => calculate(Operation::Remainder, left, right),
        operators::IN => Ok(Expression::In(left, right)),
        operators::INDEX => Ok(Expression::Item(left, right)),
        _ => unknown(name),
    }
}

fn unknown<T>(name: &str) -> Result<T, Malformed> {
    malformed(format!(
        "there is no `{name}` here: there are `has`, `size`, `int`, `double`, `contains`, `startsWith`, `endsWith`, `all`, `exists`, `exists_one`, `filter` and `map`"
    ))
}
