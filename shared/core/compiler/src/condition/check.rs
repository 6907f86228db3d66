//! Type-checks a condition at compile time against the schemas of the values that it reads.

use contracts::{ids::StepId, pointer::join};
use serde_json::Value;

use super::syntax::{ComprehensionKind, Expression, Function, Literal, Operation, ParsedCondition};
use crate::schema::{self, SchemaLookup};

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
    /// The schema of the step's own output.
    pub polled: Option<&'s Value>,
}

/// Returns all errors in a condition that can be detected from the schemas.
pub fn type_errors<'s>(
    parsed: &ParsedCondition,
    scope: Scope<'s, impl Fn(&StepId) -> Option<&'s Value>>,
) -> Vec<String> {
    let mut check = TypeChecker {
        scope,
        variables: Vec::new(),
        errors: Vec::new(),
    };
    let result = check.kinds(&parsed.expression);
    if check.errors.is_empty() {
        check.expect(result, TypeSet::BOOL, "a condition");
    }
    check.errors
}

/// The set of JSON types that a value may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct TypeSet(u8);

impl TypeSet {
    const NULL: Self = Self(1);
    const BOOL: Self = Self(2);
    const NUMBER: Self = Self(4);
    const STRING: Self = Self(8);
    const LIST: Self = Self(16);
    const OBJECT: Self = Self(32);
    const ANY: Self = Self(63);

    const NAMES: [(Self, &str); 6] = [
        (Self::NULL, "`null`"),
        (Self::BOOL, "a boolean"),
        (Self::NUMBER, "a number"),
        (Self::STRING, "a string"),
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
            "string" => Self::STRING,
            "array" => Self::LIST,
            "object" => Self::OBJECT,
            _ => Self::ANY,
        });
        kinds.reduce(Self::or).unwrap_or(Self::ANY)
    }
}

impl std::fmt::Display for TypeSet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let names = Self::NAMES.iter().filter(|(kind, _)| self.overlaps(*kind));
        let names: Vec<&str> = names.map(|(_, name)| *name).collect();
        f.write_str(&names.join(" or "))
    }
}

/// The static type information for a value.
#[derive(Debug, Clone, Copy)]
struct TypeInfo<'s> {
    kinds: TypeSet,
    schema: Option<&'s Value>,
}

impl<'s> TypeInfo<'s> {
    const ANY: Self = Self::of(TypeSet::ANY);

    const fn of(kinds: TypeSet) -> Self {
        Self {
            kinds,
            schema: None,
        }
    }

    fn of_schema(schema: &'s Value) -> Self {
        Self {
            kinds: TypeSet::of_schema(schema),
            schema: Some(schema),
        }
    }
}

struct TypeChecker<'s, F> {
    scope: Scope<'s, F>,
    variables: Vec<TypeInfo<'s>>,
    errors: Vec<String>,
}

impl<'s, F: Fn(&StepId) -> Option<&'s Value>> TypeChecker<'s, F> {
    fn expect(&mut self, found: TypeSet, expected: TypeSet, subject: &str) {
        if !found.overlaps(expected) {
            let verb = if expected == TypeSet::BOOL {
                "must be"
            } else {
                "requires"
            };
            let expected = if expected == TypeSet::BOOL {
                "a boolean".to_owned()
            } else {
                expected.to_string()
            };
            self.errors
                .push(format!("{subject} {verb} {expected}, not {found}"));
        }
    }

    fn kinds(&mut self, expression: &Expression) -> TypeSet {
        self.infer(expression).kinds
    }

    fn infer(&mut self, expression: &Expression) -> TypeInfo<'s> {
        match expression {
            Expression::Literal(literal) => TypeInfo::of(match literal {
                Literal::Null => TypeSet::NULL,
                Literal::Bool(_) => TypeSet::BOOL,
                Literal::Integer(..) | Literal::Float(_) => TypeSet::NUMBER,
                Literal::Text(_) => TypeSet::STRING,
            }),
            Expression::List(items) => {
                for item in items {
                    self.infer(item);
                }
                TypeInfo::of(TypeSet::LIST)
            }
            Expression::Output(step, part) => (self.scope.output)(step)
                .map_or(TypeInfo::ANY, |it| TypeInfo::of_schema(part.schema(it))),
            Expression::Polled => self.scope.polled.map_or(TypeInfo::ANY, TypeInfo::of_schema),
            Expression::Params => self.scope.params.map_or(TypeInfo::ANY, TypeInfo::of_schema),
            Expression::StepItem => self.scope.item.map_or(TypeInfo::ANY, TypeInfo::of_schema),
            Expression::Variable(index, _) => {
                self.variables.get(*index).copied().unwrap_or(TypeInfo::ANY)
            }
            Expression::Field(of, name) => self.field(of, name),
            Expression::Has(of, name) => {
                self.field(of, name);
                TypeInfo::of(TypeSet::BOOL)
            }
            Expression::Index(of, at) => {
                let list = self.infer(of);
                self.expect(list.kinds, TypeSet::LIST.or(TypeSet::OBJECT), "`[…]`");
                self.infer(at);
                item_of(list)
            }
            Expression::Not(of) => {
                let of = self.kinds(of);
                self.expect(of, TypeSet::BOOL, "the operand of `!`");
                TypeInfo::of(TypeSet::BOOL)
            }
            Expression::Negative(of) => {
                let of = self.kinds(of);
                self.expect(of, TypeSet::NUMBER, "`-`");
                TypeInfo::of(TypeSet::NUMBER)
            }
            Expression::And(left, right) | Expression::Or(left, right) => {
                for side in [left, right] {
                    let side = self.kinds(side);
                    self.expect(side, TypeSet::BOOL, "each operand of `&&` and `||`");
                }
                TypeInfo::of(TypeSet::BOOL)
            }
            Expression::If(parts) => {
                let [condition, yes, no] = &**parts;
                let condition = self.kinds(condition);
                self.expect(condition, TypeSet::BOOL, "the expression before `?`");
                TypeInfo::of(self.kinds(yes).or(self.kinds(no)))
            }
            Expression::Equal(left, right) => {
                let left = self.kinds(left);
                let right = self.kinds(right);
                // Allow any comparison with `null`, which is a common test for an optional field.
                if !left.overlaps(right) && left != TypeSet::NULL && right != TypeSet::NULL {
                    self.errors.push(format!("{left} never equals {right}"));
                }
                TypeInfo::of(TypeSet::BOOL)
            }
            Expression::Compare(_, left, right) => {
                let left = self.kinds(left);
                let right = self.kinds(right);
                let ordered = TypeSet::NUMBER.or(TypeSet::STRING).or(TypeSet::BOOL);
                if !left.and(right).overlaps(ordered) {
                    self.errors
                        .push(format!("cannot compare {left} with {right}"));
                }
                TypeInfo::of(TypeSet::BOOL)
            }
            Expression::Calculate(operation, left, right) => {
                let left = self.kinds(left);
                let right = self.kinds(right);
                let allowed_types = if *operation == Operation::Add {
                    TypeSet::NUMBER.or(TypeSet::STRING)
                } else {
                    TypeSet::NUMBER
                };
                let result = left.and(right).and(allowed_types);
                if result.0 == 0 {
                    self.errors
                        .push(format!("cannot perform arithmetic on {left} and {right}"));
                    return TypeInfo::ANY;
                }
                TypeInfo::of(result)
            }
            Expression::In(item, list) => {
                self.infer(item);
                let list = self.kinds(list);
                self.expect(list, TypeSet::LIST.or(TypeSet::OBJECT), "`in`");
                TypeInfo::of(TypeSet::BOOL)
            }
            Expression::Call(function, args) => self.call(*function, args),
            Expression::Comprehension(kind, list, body) => self.comprehension(*kind, list, body),
        }
    }

    fn field(&mut self, of: &Expression, name: &str) -> TypeInfo<'s> {
        let info = self.infer(of);
        let path = format_path(of);
        if !info.kinds.overlaps(TypeSet::OBJECT) {
            let kinds = info.kinds;
            self.errors
                .push(format!("{path} is {kinds} and has no field `{name}`"));
            return TypeInfo::ANY;
        }
        let Some(schema) = info.schema else {
            return TypeInfo::ANY;
        };
        match schema::subschema_at(schema, &join("", name)) {
            SchemaLookup::Found(schema) => TypeInfo::of_schema(schema),
            SchemaLookup::Open if !lists_fields(schema) => TypeInfo::ANY,
            SchemaLookup::Open | SchemaLookup::Absent => {
                let available = format_field_names(schema);
                self.errors
                    .push(format!("{path} has no field `{name}`: it has {available}"));
                TypeInfo::ANY
            }
        }
    }

    fn call(&mut self, function: Function, args: &[Expression]) -> TypeInfo<'s> {
        let (accepted_types, name, result) = match function {
            Function::Size => {
                let sized = TypeSet::STRING.or(TypeSet::LIST).or(TypeSet::OBJECT);
                (sized, "`size`", TypeSet::NUMBER)
            }
            Function::Int => (
                TypeSet::NUMBER.or(TypeSet::STRING),
                "`int`",
                TypeSet::NUMBER,
            ),
            Function::Double => (
                TypeSet::NUMBER.or(TypeSet::STRING),
                "`double`",
                TypeSet::NUMBER,
            ),
            Function::Contains => (TypeSet::STRING, "`contains`", TypeSet::BOOL),
            Function::StartsWith => (TypeSet::STRING, "`startsWith`", TypeSet::BOOL),
            Function::EndsWith => (TypeSet::STRING, "`endsWith`", TypeSet::BOOL),
        };
        for arg in args {
            let arg = self.kinds(arg);
            self.expect(arg, accepted_types, name);
        }
        TypeInfo::of(result)
    }

    fn comprehension(
        &mut self,
        each: ComprehensionKind,
        list: &Expression,
        body: &Expression,
    ) -> TypeInfo<'s> {
        let list = self.infer(list);
        let iterable = TypeSet::LIST.or(TypeSet::OBJECT);
        self.expect(list.kinds, iterable, "iteration");
        let item = if list.kinds.overlaps(TypeSet::OBJECT) {
            // The value may be an object, which yields field names, or a list, which yields items. The variable's
            // type is therefore unknown.
            TypeInfo::ANY
        } else {
            item_of(list)
        };
        self.variables.push(item);
        let body = self.kinds(body);
        self.variables.pop();
        if each != ComprehensionKind::Map {
            self.expect(body, TypeSet::BOOL, "the predicate");
        }
        match each {
            ComprehensionKind::All | ComprehensionKind::Exists | ComprehensionKind::ExistsOne => {
                TypeInfo::of(TypeSet::BOOL)
            }
            ComprehensionKind::Filter if list.kinds == TypeSet::LIST => list,
            ComprehensionKind::Filter | ComprehensionKind::Map => TypeInfo::of(TypeSet::LIST),
        }
    }
}

fn item_of(list: TypeInfo<'_>) -> TypeInfo<'_> {
    if list.kinds != TypeSet::LIST {
        return TypeInfo::ANY;
    }
    match list.schema.and_then(|schema| schema.get("items")) {
        Some(items) => TypeInfo::of_schema(items),
        None => TypeInfo::ANY,
    }
}

/// Returns whether a schema lists its fields and has no keyword that covers other fields. Reading an unlisted field
/// of such a schema is treated as a typo.
fn lists_fields(schema: &Value) -> bool {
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
    let fields = schema.get("properties").and_then(Value::as_object);
    fields.is_some_and(|fields| !fields.is_empty())
        && !OTHERS.iter().any(|name| schema.get(name).is_some())
}

/// Formats the field names of a schema for an error message.
fn format_field_names(schema: &Value) -> String {
    let fields = schema.get("properties").and_then(Value::as_object);
    let mut names: Vec<&str> = fields
        .into_iter()
        .flat_map(|fields| fields.keys().map(String::as_str))
        .collect();
    names.sort_unstable();
    let rest = names.len().saturating_sub(NAMES_MAX);
    names.truncate(NAMES_MAX);
    let quoted: Vec<String> = names.iter().map(|name| format!("`{name}`")).collect();
    match (quoted.is_empty(), rest) {
        (true, _) => "no fields".to_owned(),
        (false, 0) => quoted.join(", "),
        (false, rest) => format!("{} and {rest} more", quoted.join(", ")),
    }
}

/// Formats a path expression as written in the condition, or returns a generic label for other expressions.
fn format_path(expression: &Expression) -> String {
    fn path(expression: &Expression) -> Option<String> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "only these are paths")]
        match expression {
            Expression::Polled => Some("output".to_owned()),
            Expression::Output(step, part) if step.as_str().contains('-') => {
                Some(format!("steps[\"{step}\"].{}", part.as_str()))
            }
            Expression::Output(step, part) => Some(format!("steps.{step}.{}", part.as_str())),
            Expression::Params => Some("params".to_owned()),
            Expression::StepItem => Some("item".to_owned()),
            Expression::Variable(_, name) => Some(name.clone()),
            Expression::Field(of, name) => Some(format!("{}.{name}", path(of)?)),
            Expression::Index(of, _) => Some(format!("{}[…]", path(of)?)),
            _ => None,
        }
    }
    path(expression).map_or_else(|| "the value".to_owned(), |path| format!("`{path}`"))
}
