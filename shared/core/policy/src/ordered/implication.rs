//! When one condition, in Cedar's JSON format, implies or excludes another. In doubt, it does neither.

use contracts::pattern::matches_pattern;
use serde_json::Value;

/// Splits a condition at each `&&`.
pub(super) fn conjuncts(condition: &Value) -> Vec<Value> {
    let mut all = Vec::new();
    let mut rest = vec![condition];
    while let Some(next) = rest.pop() {
        match operands(next, "&&") {
            Some((left, right)) => rest.extend([right, left]),
            None => all.push(next.clone()),
        }
    }
    all
}

/// Returns whether all of `wide` holds whenever all of `narrow` does.
pub(super) fn implies(narrow: &[Value], wide: &[Value]) -> bool {
    wide.iter().all(|wide| {
        narrow
            .iter()
            .any(|it| it == wide || test_implies(it, wide) == Some(true))
    })
}

/// Returns whether two lists of tests require different values of one attribute.
pub(super) fn excludes(one: &[Value], other: &[Value]) -> bool {
    one.iter().filter_map(listed).any(|(attribute, values)| {
        other
            .iter()
            .filter_map(listed)
            .any(|it| it.0 == attribute && it.1.iter().all(|it| !values.contains(it)))
    })
}

fn test_implies(narrow: &Value, wide: &Value) -> Option<bool> {
    let both = |operator| operands(narrow, operator).zip(operands(wide, operator));
    let number = |it: &Value| it.get("Value")?.as_i64();
    if let Some((narrow, wide)) = narrow.pointer("/!/arg").zip(wide.pointer("/!/arg")) {
        Some(implies(&conjuncts(wide), &conjuncts(narrow)))
    } else if let Some((narrow, wide)) = both("||") {
        Some(
            implies(&conjuncts(narrow.0), &conjuncts(wide.0))
                && implies(&conjuncts(narrow.1), &conjuncts(wide.1)),
        )
    } else if let Some((narrow, wide)) = both("<=") {
        Some(narrow.0 == wide.0 && number(narrow.1)? <= number(wide.1)?)
    } else if let Some((narrow, wide)) = both(">=") {
        Some(narrow.0 == wide.0 && number(narrow.1)? >= number(wide.1)?)
    } else if let Some((narrow, wide)) = both("containsAny") {
        members_imply(narrow, wide)
    } else {
        let (narrow, wide) = listed(narrow).zip(listed(wide))?;
        Some(narrow.0 == wide.0 && narrow.1.iter().all(|it| wide.1.contains(it)))
    }
}

/// Compares two tests of the form `value.attribute.containsAny([…])`.
fn members_imply(narrow: (&Value, &Value), wide: (&Value, &Value)) -> Option<bool> {
    let attributes = (
        narrow.0.pointer("/./attr")?.as_str()?,
        wide.0.pointer("/./attr")?.as_str()?,
    );
    let is_folder = matches!(
        attributes,
        ("within" | "under", "within" | "under")
            | ("within" | "under" | "mayBeUnder", "mayBeUnder")
    );
    let covers = |outer: &Value, inner: &Value| {
        let texts = inner.as_str().zip(outer.as_str());
        outer == inner
            || (is_folder
                && texts.is_some_and(|(inner, outer)| paths::relative(inner, outer).is_some()))
    };
    let outer = literals(wide.1)?;
    Some(
        narrow.0.pointer("/./left") == wide.0.pointer("/./left")
            && (is_folder || attributes.0 == attributes.1)
            && literals(narrow.1)?
                .iter()
                .all(|inner| outer.iter().any(|it| covers(it, inner))),
    )
}

/// Reads `[…].contains(attribute)`.
pub(super) fn listed(test: &Value) -> Option<(&Value, Vec<&Value>)> {
    let (values, attribute) = operands(test, "contains")?;
    Some((attribute, literals(values)?))
}

fn literals(set: &Value) -> Option<Vec<&Value>> {
    set.get("Set")?
        .as_array()?
        .iter()
        .map(|it| it.get("Value"))
        .collect()
}

fn operands<'a>(test: &'a Value, operator: &str) -> Option<(&'a Value, &'a Value)> {
    let operands = test.get(operator)?;
    operands.get("left").zip(operands.get("right"))
}

/// Evaluates a test of the tool's name. Returns `None` for any other test.
pub(super) fn decide(test: &Value, skill: &str, action: &str) -> Option<bool> {
    if let Some(negated) = test.pointer("/!/arg") {
        return decide(negated, skill, action).map(|it| !it);
    }
    let operands = test.get("like").or(test.get("=="))?;
    let name = match (
        operands.pointer("/left/./left/Var")?.as_str()?,
        operands.pointer("/left/./attr")?.as_str()?,
    ) {
        ("resource", "skill") => skill,
        ("resource", "name") => action,
        _ => return None,
    };
    let Some(elements) = operands.get("pattern").and_then(Value::as_array) else {
        return Some(operands.pointer("/right/Value")? == name);
    };
    let parts = elements.iter().map(|it| match it.get("Literal") {
        Some(literal) => literal.as_str().filter(|it| !it.contains('*')),
        None => Some("*"),
    });
    Some(matches_pattern(&parts.collect::<Option<String>>()?, name))
}
