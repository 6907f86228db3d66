//! Locates the inputs that an action's `amount` refers to. In its pointers, `*` selects every item of an array.

use std::collections::{BTreeMap, BTreeSet};

use compiler::rules::Rules;
use contracts::{facts::Misfit, manifest::AmountPointer, pointer::tokens};
use serde_json::Value;

use crate::facts::{fold_name, is_lookalike};

const EACH: &str = AmountPointer::EACH;

/// Returns the array indexes that replace the `*` tokens of a pointer, once for each location that it selects. A
/// location need not contain a value. Fails if a server could find a value that the pointer does not select.
pub(super) fn expand(inputs: &Value, pointer: &str) -> Result<Vec<Vec<usize>>, Misfit> {
    let mut reached = vec![(Vec::new(), Some(inputs))];
    for token in tokens(pointer) {
        let mut next = Vec::new();
        for (indexes, value) in reached {
            match value {
                None | Some(Value::Null) => next.push((indexes, None)),
                Some(Value::Array(items)) if token == EACH => {
                    for (index, item) in items.iter().enumerate() {
                        next.push(([indexes.as_slice(), &[index]].concat(), Some(item)));
                    }
                }
                Some(Value::Array(items)) => {
                    let index: usize = token.parse().map_err(|_| Misfit::List)?;
                    next.push((indexes, items.get(index)));
                }
                Some(Value::Object(fields)) => {
                    if fields.keys().any(|name| is_lookalike(name, &token)) {
                        return Err(Misfit::Uncounted);
                    }
                    if fields.contains_key("$secret")
                        || (token == EACH && !fields.contains_key(EACH))
                    {
                        return Err(super::classify_mismatch(value));
                    }
                    next.push((indexes, fields.get(&token)));
                }
                Some(Value::Bool(_) | Value::Number(_) | Value::String(_)) => {
                    return Err(super::classify_mismatch(value));
                }
            }
        }
        reached = next;
    }
    Ok(reached.into_iter().map(|(indexes, _)| indexes).collect())
}

/// Returns the value at a pointer whose `*` tokens are replaced with `indexes`, in order.
pub(super) fn get<'a>(inputs: &'a Value, pointer: &str, indexes: &[usize]) -> Option<&'a Value> {
    if indexes.is_empty() {
        return inputs.pointer(pointer);
    }
    let mut indexes = indexes.iter();
    tokens(pointer).try_fold(inputs, |value, token| match value {
        Value::Array(items) if token == EACH => items.get(*indexes.next()?),
        Value::Array(items) => items.get(token.parse::<usize>().ok()?),
        Value::Object(fields) => fields.get(&token),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    })
}

/// Returns a name in `unknownIf` under which the inputs set a field that is not counted. `null`, zero and an empty
/// array set nothing.
pub(super) fn find_uncounted<'a>(amount: &'a AmountPointer, inputs: &Value) -> Option<&'a String> {
    if amount.unknown_if.is_empty() {
        return None;
    }
    let listed: BTreeMap<_, _> = amount
        .unknown_if
        .iter()
        .map(|it| (fold_name(it), it))
        .collect();
    let counted: Vec<Vec<String>> = amount.pointers().map(|it| tokens(it).collect()).collect();
    // The result is the smallest name, so that it does not depend on the order of the fields.
    let mut found = BTreeSet::new();
    // Each value is paired with the remaining tokens of the counted pointers that lead through it.
    let mut rest: Vec<(&Value, Vec<&[String]>)> =
        vec![(inputs, counted.iter().map(Vec::as_slice).collect())];
    while let Some((value, pointers)) = rest.pop() {
        for (name, field) in value.as_object().into_iter().flatten() {
            let remaining = advance(&pointers, |token| token == name);
            let is_set = !field.is_null()
                && !is_zero(field)
                && field.as_array().is_none_or(|it| !it.is_empty());
            if remaining.is_empty() && is_set {
                found.extend(listed.get(&fold_name(name)).copied());
            }
            rest.push((field, remaining));
        }
        for (index, item) in value.as_array().into_iter().flatten().enumerate() {
            let remaining = advance(&pointers, |token| {
                token == EACH || token.parse() == Ok(index)
            });
            rest.push((item, remaining));
        }
    }
    found.pop_first()
}

fn is_zero(value: &Value) -> bool {
    let is_zero_text =
        |text: &str| text.starts_with('0') && text.bytes().all(|it| it == b'0' || it == b'.');
    value.as_str().is_some_and(is_zero_text)
        || (value.is_number() && is_zero_text(&value.to_string()))
}

fn advance<'a>(pointers: &[&'a [String]], selects: impl Fn(&str) -> bool) -> Vec<&'a [String]> {
    let split = pointers.iter().filter_map(|it| it.split_first());
    let selecting = split.filter(|(token, _)| selects(token));
    selecting.map(|(_, rest)| rest).collect()
}

/// Returns whether `pointer` selects the value at `path`, or a value nested in it.
pub(super) fn leads_to(rules: Rules, path: &str, pointer: &str) -> bool {
    let mut selectors = pointer.split('/');
    path.split('/').all(|token| {
        selectors
            .next()
            .is_some_and(|it| it == token || (it == EACH && rules.count_whole_amounts()))
    })
}
