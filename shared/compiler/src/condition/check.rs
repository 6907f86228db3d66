//! Type-checks a condition at compile time against the schemas of the values that it reads.

use contracts::ids::StepId;
use serde_json::Value;

use super::syntax::{Each, Expression, Function, Literal, Operation, Parsed};
use crate::schema::{self, Described, join};

/// Maximum number of field names listed in one finding.
const NAMES_MAX: usize = 20;

/// The schemas of the values available to a condition.
pub struct Scope<'s, F> {
    /// Returns the schema of a step's output, if its action is known.
    pub output: F,
    /// The schema of the parameters. `None` outside a playbook.
    pub params: Option<&'s Value>,
    /// The schema of the step's `forEach` item.
    pub item: Option<&'s Value>,
}

/// Returns all errors in a condition that can be detected from the schemas.
pub fn faults<'s>(
    parsed: &Parsed,
    scope: Scope<'s, impl Fn(&StepId) -> Option<&'s Value>>,
) -> Vec<String> {
    let mut check = Check {
        scope,
        variables: Vec::new(),
        faults: Vec::new(),
    };
    let result = check.kinds(&parsed.expression);
    if check.faults.is_empty() {
        check.expect(result, Kinds::BOOL, "a condition");
    }
    check.faults
}

/// The set of JSON types that a value may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Kinds(u8);

impl Kinds {
    const NULL: Self = Self(1);
    const BOOL: Self = Self(2);
    const NUMBER: Self = Self(4);
    const TEXT: Self = Self(8);
    const LIST: Self = Self(16);
    const OBJECT: Self = Self(32);
    const ANY: Self = Self(63);

    const NAMES: [(Self, &str); 6] = [
        (Self::NULL, "`null`"),
        (Self::BOOL, "a boolean"),
        (Self::NUMBER, "a number"),
        (Self::TEXT, "a string"),
        (Self::LIST, "a list"),
        (Self::OBJECT, "an object"),
    ];

    const fn or(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    const fn and(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    const fn overlaps(self, other: Self) -> bool {
        self.and(other).0 != 0
    }

    fn of_schema(schema: &Value) -> Self {
        let types = schema::types(schema);
        let kinds = types.iter().map(|name| match *name {
            "null" => Self::NULL,
            "boolean" => Self::BOOL,
            "number" | "integer" => Self::NUMBER,
            "string" => Self::TEXT,
            "array" => Self::LIST,
            "object" => Self::OBJECT,
            _ => Self::ANY,
        });
        kinds.reduce(Self::or).unwrap_or(Self::ANY)
    }
}

impl std::fmt::Display for Kinds {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let names = Self::NAMES.iter().filter(|(kind, _)| self.overlaps(*kind));
        let names: Vec<&str> = names.map(|(_, name)| *name).collect();
        f.write_str(&names.join(" or "))
    }
}

/// The static type information for a value.
#[derive(Debug, Clone, Copy)]
struct Known<'s> {
    kinds: Kinds,
    schema: Option<&'s Value>,
}

impl<'s> Known<'s> {
    const ANY: Self = Self::of(Kinds::ANY);

    const fn of(kinds: Kinds) -> Self {
        Self {
            kinds,
            schema: None,
        }
    }

    fn described(schema: &'s Value) -> Self {
        Self {
            kinds: Kinds::of_schema(schema),
            schema: Some(schema),
        }
    }
}

struct Check<'s, F> {
    scope: Scope<'s, F>,
    variables: Vec<Known<'s>>,
    faults: Vec<String>,
}

impl<'s, F: Fn(&StepId) -> Option<&'s Value>> Check<'s, F> {
    fn expect(&mut self, found: Kinds, expected: Kinds, taker: &str) {
        if !found.overlaps(expected) {
            let verb = if expected == Kinds::BOOL {
                "must be"
            } else {
                "requires"
            };
            let expected = if expected == Kinds::BOOL {
                "a boolean".to_owned()
            } else {
                expected.to_string()
            };
            self.faults
                .push(format!("{taker} {verb} {expected}, not {found}"));
        }
    }

    fn kinds(&mut self, expression: &Expression) -> Kinds {
        self.known(expression).kinds
    }

    fn known(&mut self, expression: &Expression) -> Known<'s> {
        match expression {
            Expression::Literal(literal) => Known::of(match literal {
                Literal::Null => Kinds::NULL,
                Literal::Bool(_) => Kinds::BOOL,
                Literal::Whole(..) | Literal::Float(_) => Kinds::NUMBER,
                Literal::Text(_) => Kinds::TEXT,
            }),
            Expression::List(items) => {
                for item in items {
                    self.known(item);
                }
                Known::of(Kinds::LIST)
            }
            Expression::Output(step) => {
                (self.scope.output)(step).map_or(Known::ANY, Known::described)
            }
            Expression::Params => self.scope.params.map_or(Known::ANY, Known::described),
            Expression::StepItem => self.scope.item.map_or(Known::ANY, Known::described),
            Expression::Variable(index, _) => {
                self.variables.get(*index).copied().unwrap_or(Known::ANY)
            }
            Expression::Member(of, name) => self.member(of, name),
            Expression::Has(of, name) => {
                self.member(of, name);
                Known::of(Kinds::BOOL)
            }
            Expression::Item(of, at) => {
                let list = self.known(of);
                self.expect(list.kinds, Kinds::LIST.or(Kinds::OBJECT), "`[…]`");
                self.known(at);
                item_of(list)
            }
            Expression::Not(of) => {
                let of = self.kinds(of);
                self.expect(of, Kinds::BOOL, "the operand of `!`");
                Known::of(Kinds::BOOL)
            }
            Expression::Negative(of) => {
                let of = self.kinds(of);
                self.expect(of, Kinds::NUMBER, "`-`");
                Known::of(Kinds::NUMBER)
            }
            Expression::And(left, right) | Expression::Or(left, right) => {
                for side in [left, right] {
                    let side = self.kinds(side);
                    self.expect(side, Kinds::BOOL, "each operand of `&&` and `||`");
                }
                Known::of(Kinds::BOOL)
            }
            Expression::If(parts) => {
                let [condition, yes, no] = &**parts;
                let condition = self.kinds(condition);
                self.expect(condition, Kinds::BOOL, "the expression before `?`");
                Known::of(self.kinds(yes).or(self.kinds(no)))
            }
            Expression::Equal(left, right) => {
                let (left, right) = (self.kinds(left), self.kinds(right));
                // Optional fields are often compared with `null`.
                if !left.overlaps(right) && left != Kinds::NULL && right != Kinds::NULL {
                    self.faults.push(format!("{left} never equals {right}"));
                }
                Known::of(Kinds::BOOL)
            }
            Expression::Compare(_, left, right) => {
                let (left, right) = (self.kinds(left), self.kinds(right));
                let ordered = Kinds::NUMBER.or(Kinds::TEXT).or(Kinds::BOOL);
                if !left.and(right).overlaps(ordered) {
                    self.faults
                        .push(format!("cannot compare {left} with {right}"));
                }
                Known::of(Kinds::BOOL)
            }
            Expression::Calculate(operation, left, right) => {
                let (left, right) = (self.kinds(left), self.kinds(right));
                let taken = if *operation == Operation::Add {
                    Kinds::NUMBER.or(Kinds::TEXT)
                } else {
                    Kinds::NUMBER
                };
                let result = left.and(right).and(taken);
                if result.0 == 0 {
                    self.faults
                        .push(format!("cannot perform arithmetic on {left} and {right}"));
                    return Known::ANY;
                }
                Known::of(result)
            }
            Expression::In(item, list) => {
                self.known(item);
                let list = self.kinds(list);
                self.expect(list, Kinds::LIST.or(Kinds::OBJECT), "`in`");
                Known::of(Kinds::BOOL)
            }
            Expression::Call(function, args) => self.call(*function, args),
            Expression::Each(each, list, body) => self.each(*each, list, body),
        }
    }

    fn member(&mut self, of: &Expression, name: &str) -> Known<'s> {
        let known = self.known(of);
        let path = written(of);
        if !known.kinds.overlaps(Kinds::OBJECT) {
            let kinds = known.kinds;
            self.faults
                .push(format!("{path} is {kinds} and has no field `{name}`"));
            return Known::ANY;
        }
        let Some(schema) = known.schema else {
            return Known::ANY;
        };
        match schema::at(schema, &join("", name)) {
            Described::As(schema) => Known::described(schema),
            Described::Open if !lists_members(schema) => Known::ANY,
            Described::Open | Described::Absent => {
                let there = names(schema);
                self.faults
                    .push(format!("{path} has no field `{name}`: it has {there}"));
                Known::ANY
            }
        }
    }

    fn call(&mut self, function: Function, args: &[Expression]) -> Known<'s> {
        let (takes, name, result) = match function {
            Function::Size => {
                let sized = Kinds::TEXT.or(Kinds::LIST).or(Kinds::OBJECT);
                (sized, "`size`", Kinds::NUMBER)
            }
            Function::Int => (Kinds::NUMBER.or(Kinds::TEXT), "`int`", Kinds::NUMBER),
            Function::Double => (Kinds::NUMBER.or(Kinds::TEXT), "`double`", Kinds::NUMBER),
            Function::Contains => (Kinds::TEXT, "`contains`", Kinds::BOOL),
            Function::StartsWith => (Kinds::TEXT, "`startsWith`", Kinds::BOOL),
            Function::EndsWith => (Kinds::TEXT, "`endsWith`", Kinds::BOOL),
        };
        for arg in args {
            let arg = self.kinds(arg);
            self.expect(arg, takes, name);
        }
        Known::of(result)
    }

    fn each(&mut self, each: Each, list: &Expression, body: &Expression) -> Known<'s> {
        let list = self.known(list);
        let several = Kinds::LIST.or(Kinds::OBJECT);
        self.expect(list.kinds, several, "iteration");
        let item = if list.kinds.overlaps(Kinds::OBJECT) {
            // Iteration yields an object's field names or a list's items, so the type is unknown.
            Known::ANY
        } else {
            item_of(list)
        };
        self.variables.push(item);
        let body = self.kinds(body);
        self.variables.pop();
        if each != Each::Map {
            self.expect(body, Kinds::BOOL, "the predicate");
        }
        match each {
            Each::All | Each::Exists | Each::ExistsOne => Known::of(Kinds::BOOL),
            Each::Filter if list.kinds == Kinds::LIST => list,
            Each::Filter | Each::Map => Known::of(Kinds::LIST),
        }
    }
}

fn item_of(list: Known<'_>) -> Known<'_> {
    let items = list.schema.filter(|_| list.kinds == Kinds::LIST);
    match items.and_then(|schema| schema.get("items")) {
        Some(items) => Known::described(items),
        None => Known::ANY,
    }
}

/// Returns whether a schema lists its fields and has no keyword that covers other fields. Reading an unlisted field
/// of such a schema is treated as a typo.
fn lists_members(schema: &Value) -> bool {
    const OTHERS: [&str; 8] = [
        "additionalProperties",
        "patternProperties",
        "allOf",
        "anyOf",
        "oneOf",
        "if",
        "$ref",
        "$dynamicRef",
    ];
    let members = schema.get("properties").and_then(Value::as_object);
    members.is_some_and(|members| !members.is_empty())
        && !OTHERS.iter().any(|name| schema.get(name).is_some())
}

/// Formats the field names of a schema for an error message.
fn names(schema: &Value) -> String {
    let members = schema.get("properties").and_then(Value::as_object);
    let mut names: Vec<&str> = members
        .into_iter()
        .flat_map(|members| members.keys().map(String::as_str))
        .collect();
    names.sort_unstable();
    let rest = names.len().saturating_sub(NAMES_MAX);
    names.truncate(NAMES_MAX);
    let shown: Vec<String> = names.iter().map(|name| format!("`{name}`")).collect();
    match (shown.is_empty(), rest) {
        (true, _) => "no fields".to_owned(),
        (false, 0) => shown.join(", "),
        (false, rest) => format!("{} and {rest} more", shown.join(", ")),
    }
}

/// Formats a path expression as written in the condition, or returns a generic label for other expressions.
fn written(expression: &Expression) -> String {
    fn path(expression: &Expression) -> Option<String> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "only these are paths")]
        match expression {
            Expression::Output(step) if step.as_str().contains('-') => {
                Some(format!("steps[\"{step}\"].output"))
            }
            Expression::Output(step) => Some(format!("steps.{step}.output")),
            Expression::Params => Some("params".to_owned()),
            Expression::StepItem => Some("item".to_owned()),
            Expression::Variable(_, name) => Some(name.clone()),
            Expression::Member(of, name) => Some(format!("{}.{name}", path(of)?)),
            Expression::Item(of, _) => Some(format!("{}[…]", path(of)?)),
            _ => None,
        }
    }
    path(expression).map_or_else(|| "the value".to_owned(), |path| format!("`{path}`"))
}
