//! Tests for the results of conditions, and for the limits on their evaluation cost.

use std::time::Duration;

use compiler::{
    binding::StepResult,
    condition::{ENGINE, LENGTH_MAX, evaluate, parse},
};
use contracts::plan::Condition;
use serde_json::{Map, Value, json};
use testkit::time::thread_cpu_time;

fn decide(condition: &str, output: &Value) -> Result<bool, String> {
    let condition = Condition {
        cel: condition.to_owned(),
        engine: ENGINE,
        params: Map::new(),
        item: None,
    };
    evaluate(&condition, |_| Some(StepResult::Output(output)))
}

/// Conditions and their results for [`OUTPUT`], which match those of other CEL implementations.
const DECIDED: &[(&str, bool)] = &[
    ("o.n == 3 && o.n < 3.5 && 2.5 < o.n && o.n != 4", true),
    (
        "o.n + 4 == 7 && o.n * 2 - 1 == 5 && double(o.n) / 2.0 == 1.5 && int(o.n) / 2 == 1 && 3 / 2 == 1 && o.n % 2 == 1",
        true,
    ),
    ("-o.n == -3 && o.f * 2.0 == 5.0 && o.f / 0.5 == 5.0", true),
    (
        "o.t == 'text' && o.t < 'u' && o.t + '!' == 'text!' && size(o.t) == 4",
        true,
    ),
    (
        "o.t.startsWith('te') && o.t.endsWith('xt') && o.t.contains('ex')",
        true,
    ),
    ("size('é') == 1 && 'é'.size() == 1", true),
    (
        "o.l == [1, 2, 3] && o.l[1] == 2 && size(o.l) == 3 && 2 in o.l && !(5 in o.l)",
        true,
    ),
    (
        "o.l.all(x, x > 0) && o.l.exists(x, x == 2) && o.l.exists_one(x, x == 2)",
        true,
    ),
    (
        "o.l.filter(x, x > 1) == [2, 3] && o.l.map(x, x * 2) == [2, 4, 6]",
        true,
    ),
    ("o.l.all(x, o.l.exists(y, y == x))", true),
    ("[].all(x, x) && ![].exists(x, x)", true),
    (
        "o.m.k == null && has(o.m.k) && !has(o.m.z) && 'k' in o.m && o.m['k'] == null",
        true,
    ),
    ("o.m.all(name, name == 'k')", true),
    ("o.b ? o.n > 1 : o.none", true),
    ("false && o.none", false),
    ("o.none || true", true),
    ("o.l.exists(x, x == 3 || o.none)", true),
    ("o.n == 'x'", false),
    (
        "int('12') == 12 && int(2.9) == 2 && double('2.5') == o.f",
        true,
    ),
];

/// Conditions that do not evaluate to a boolean.
const UNDECIDED: &[&str] = &[
    "o.none",
    "o.n",
    "o.none || false",
    "o.l[3] == 1",
    "o.l[-1] == 1",
    "o.n / 0 == 1",
    "o.n % 0 == 1",
    "o.n > 'x'",
    "o.t.none == 1",
    "9223372036854775807 * 9 > 0",
    "o.l.all(x, x > 0 && o.none)",
    "int('x') == 1",
];

fn output() -> Value {
    json!({ "n": 3, "f": 2.5, "big": 9_007_199_254_740_993_i64, "t": "text", "b": true, "l": [1, 2, 3], "m": { "k": null } })
}

#[test]
fn json_numbers_are_divided_as_doubles_regardless_of_notation() {
    for output in [
        json!({ "errors": 30, "total": 100 }),
        json!({ "errors": 30.0, "total": 100.0 }),
    ] {
        let rate = "steps.o.output.errors / steps.o.output.total";
        assert_eq!(decide(&format!("{rate} < 0.05"), &output), Ok(false));
        assert_eq!(decide(&format!("{rate} == 0.3"), &output), Ok(true));
    }
}

#[test]
fn conditions_follow_cel_semantics() {
    let spelled = |condition: &str| condition.replace("o.", "steps.o.output.");
    for (condition, expected) in DECIDED {
        let decided = decide(&spelled(condition), &output());
        assert_eq!(decided, Ok(*expected), "{condition}");
        assert_eq!(by_cel(condition), Some(*expected), "{condition}");
    }
    for condition in UNDECIDED {
        assert!(
            decide(&spelled(condition), &output()).is_err(),
            "{condition}"
        );
        assert_eq!(by_cel(condition), None, "{condition}");
    }
}

/// Evaluates a condition with the `cel` crate, which the product uses only for parsing.
fn by_cel(condition: &str) -> Option<bool> {
    let execute = |text: &str, context: &cel::Context<'_, '_>| {
        let program = cel::Env::stdlib().compile(text).unwrap();
        program.execute(context)
    };
    let mut context = cel::Context::default();
    // JSON is also valid CEL.
    let output = execute(&output().to_string(), &context).unwrap();
    context.add_variable_from_value("o", output);
    match execute(condition, &context) {
        Ok(cel::Value::Bool(decided)) => Some(decided),
        Ok(_) | Err(_) => None,
    }
}

#[test]
fn a_condition_fails_instead_of_rounding() {
    for (condition, rounded) in [
        ("steps.o.output.big * 1.0 == 9007199254740992.0", true),
        ("double(steps.o.output.big) == 9007199254740992.0", true),
        ("double('9007199254740993') == 9007199254740992.0", true),
        ("double('0.100000000000000000001') > 0.1", false),
        ("int(1.851234567890123e18) == 1851234567890123000", false),
    ] {
        let error = decide(condition, &output()).unwrap_err();
        assert!(error.contains("would be rounded"), "{condition}: {error}");
        let condition = json!({ "cel": condition, "engine": ENGINE });
        let condition = serde_json::from_value(condition).unwrap();
        let (before, output) = (compiler::rules::Rules::of(2).unwrap(), output());
        let given = |_: &_| Some(StepResult::Output(&output));
        assert_eq!(
            compiler::condition::evaluate_with_rules(before, &condition, given),
            Ok(rounded)
        );
    }
    let exact = "steps.o.output.big - 1 == 9007199254740992 && double('19.90') == 19.9";
    assert_eq!(decide(exact, &output()), Ok(true));
}

#[test]
fn a_long_decimal_is_neither_compared_nor_treated_as_a_string() {
    let reader = contracts::canonical::parsing::Reader::WORKER_REPLY;
    let output = reader.value(br#"{"r":0.100000000000000000001}"#).unwrap();
    for condition in [
        "r > 0.1",
        "r == 0.1",
        "r * 2 > 0",
        "r in [0.1]",
        "r.contains('1')",
    ] {
        let error = decide(&format!("steps.o.output.{condition}"), &output).unwrap_err();
        assert!(error.contains("would be rounded"), "{condition}: {error}");
    }
    assert_eq!(decide("steps.o.output.r != null", &output), Ok(true));
}

#[test]
fn numbers_are_compared_exactly_and_may_be_mixed() {
    let large = "steps.o.output.big == 9007199254740993 && steps.o.output.big > 9007199254740992.0";
    assert_eq!(decide(large, &output()), Ok(true));
    assert_eq!(decide("steps.o.output.n * 1.5 == 4.5", &output()), Ok(true));
    assert_eq!(decide("steps.o.output.n + 0.5 > 3", &output()), Ok(true));
}

#[test]
fn the_largest_output_is_evaluated_in_bounded_time() {
    let numbers = json!(vec![1; 250_000]);
    let begun = thread_cpu_time();
    assert_eq!(decide("steps.o.output.all(x, x > 0)", &numbers), Ok(true));
    for costly in [
        "steps.o.output.all(x, steps.o.output.all(y, y == x))",
        "steps.o.output.all(x, !(2 in steps.o.output))",
        "size(steps.o.output.map(x, steps.o.output.map(y, y))) == 1",
    ] {
        let why = decide(costly, &numbers).unwrap_err();
        assert!(why.contains("evaluation cost limit was exceeded"), "{why}");
    }
    let text = json!("x".repeat(500_000));
    let joined = "[1, 2, 3, 4, 5, 6, 7, 8, 9].all(x, size(steps.o.output + steps.o.output) > 0)";
    assert!(
        decide(joined, &text)
            .unwrap_err()
            .contains("evaluation cost limit was exceeded")
    );
    // The limit is generous, so that the test passes on a slow machine.
    assert!(thread_cpu_time() < begun + Duration::from_secs(20));
}

/// Test threads have small stacks, like service threads.
#[test]
fn deeply_nested_conditions_are_rejected_without_a_stack_overflow() {
    for part in [
        "(",
        "[",
        "{",
        "!",
        "-",
        "!(",
        "[[1]",
        "size(",
        "has(",
        "a.",
        "a?",
        "1+",
        "1-",
        "a&&",
        "a||",
        "a?b:",
        "a<",
        "[1].all(x,",
        "'",
        "{'a':",
        "a[",
        "a.b(",
        "1,",
        "b'",
        "\\",
    ] {
        let text = part.repeat(LENGTH_MAX / part.len());
        assert!(parse(&text).is_err(), "{part}");
        let ended = format!("{}1", part.repeat((LENGTH_MAX - 1) / part.len()));
        // Any number of unary operators is valid, because they cancel out.
        let is_sign = ["!", "-"].contains(&part);
        assert_eq!(parse(&ended).is_ok(), is_sign, "{part}");
    }
    let members = format!("steps.a.output{}", ".b".repeat(450));
    assert!(parse(&members).is_err());
}

#[test]
fn a_condition_with_an_unknown_engine_is_an_error() {
    let condition = Condition {
        cel: "true".to_owned(),
        engine: ENGINE + 1,
        params: Map::new(),
        item: None,
    };
    assert!(evaluate(&condition, |_| None).is_err());
    assert!(parse("true").is_ok());
}

proptest::proptest! {
    /// Neither parsing nor evaluation panics, whatever the input.
    #[test]
    fn arbitrary_conditions_never_panic(parts in proptest::collection::vec(proptest::sample::select(PARTS), 0..24)) {
        let text = parts.concat();
        if parse(&text).is_ok() {
            let _ = decide(&text, &output());
        }
    }
}

const PARTS: &[&str] = &[
    "steps.a.output",
    ".n",
    ".l",
    ".t",
    "[",
    "]",
    "(",
    ")",
    "1",
    "-",
    "9223372036854775807",
    "0.5",
    "1e308",
    "'x'",
    "\"",
    "'",
    "\\",
    "\u{0}",
    "é",
    "&&",
    "||",
    "!",
    "==",
    "<",
    "+",
    "*",
    "/",
    "%",
    " in ",
    "?",
    ":",
    ",",
    "{",
    "}",
    ".all(x, ",
    ".map(x, ",
    "x",
    "size(",
    "has(",
    "int(",
    "null",
    "true",
    "b'",
    "r'",
    "`",
    ".",
    "0x",
    "u",
    "//",
    "\n",
    "params.p",
    "@",
];

#[test]
fn json_numbers_are_divided_as_doubles_from_engine_2() {
    let output = json!({ "errors": 30, "total": 100 });
    let decided = [1, 2].map(|engine| {
        let condition = json!({ "cel": "steps.a.output.errors / steps.a.output.total < 0.05", "engine": engine });
        let given = |_: &_| Some(StepResult::Output(&output));
        compiler::condition::evaluate(&serde_json::from_value(condition).unwrap(), given)
    });
    assert_eq!(decided, [Ok(true), Ok(false)]);
}
