//! Patterns with lookaround (`(?!…)`, `(?<=…)`) or backreferences (`\1`), which schema generators emit for
//! addresses, durations and names.
//!
//! These patterns require backtracking, which can be very slow. Two limits prevent that: each iteration of a
//! repeated group may inspect only a few characters, and the backtracking limit depends on the amount of text.

use contracts::truncate;
use fancy_regex::Expr;
use serde_json::{Map, Value};

/// Maximum number of characters that one iteration of a repeated group may inspect: twice the longest hostname
/// label and its delimiters.
const REPEATED_CHARS_MAX: usize = 160;

/// Maximum number of characters that pattern matching may inspect across all strings of one instance. This takes
/// half a second in the worst case.
const INSPECTED_CHARS_MAX: usize = 1 << 29;

/// The range of backtracking limits, from large inputs to small ones.
const BACKTRACK_LIMITS: std::ops::RangeInclusive<usize> = 512..=131_072;

/// Returns whether any pattern in the schema uses lookaround or backreferences. Fails if a pattern could be too
/// slow.
pub(super) fn needs_backtracking(schema: &Value) -> Result<bool, String> {
    match schema {
        Value::Array(parts) => any(parts.iter().map(needs_backtracking)),
        Value::Object(fields) => {
            let own = fields.get("pattern").and_then(Value::as_str);
            let names = fields.get("patternProperties").and_then(Value::as_object);
            let names = names.into_iter().flat_map(Map::keys).map(String::as_str);
            let patterns = any(own.into_iter().chain(names).map(pattern_needs_backtracking))?;
            Ok(any(fields.values().map(needs_backtracking))? || patterns)
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Ok(false),
    }
}

fn any(mut found: impl Iterator<Item = Result<bool, String>>) -> Result<bool, String> {
    found.try_fold(false, |all, one| Ok(all | one?))
}

fn pattern_needs_backtracking(pattern: &str) -> Result<bool, String> {
    // Invalid patterns are reported when the schema is compiled.
    let Ok(tree) = Expr::parse_tree(pattern) else {
        return Ok(false);
    };
    let info = analyze(&tree.expr).map_err(|reason| {
        let pattern = truncate::chars(pattern, 100);
        format!("the pattern `{pattern}` {reason}")
    })?;
    Ok(info.has_lookaround)
}

/// The maximum length of one match of a subpattern, and whether it uses lookaround.
#[derive(Clone, Copy)]
struct PatternInfo {
    chars: usize,
    has_lookaround: bool,
}

const SINGLE_CHAR: PatternInfo = PatternInfo {
    chars: 1,
    has_lookaround: false,
};

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "JSON Schema patterns do not support the remaining syntax"
)]
fn analyze(part: &Expr) -> Result<PatternInfo, &'static str> {
    match part {
        Expr::Empty | Expr::Assertion(_) | Expr::Any { .. } | Expr::Delegate { .. } => {
            Ok(SINGLE_CHAR)
        }
        Expr::Literal { val, .. } => Ok(PatternInfo {
            chars: val.chars().count(),
            ..SINGLE_CHAR
        }),
        Expr::Concat(parts) | Expr::Alt(parts) => parts.iter().try_fold(
            PatternInfo {
                chars: 0,
                ..SINGLE_CHAR
            },
            |all, part| {
                let one = analyze(part)?;
                Ok(PatternInfo {
                    chars: all.chars.saturating_add(one.chars),
                    has_lookaround: all.has_lookaround || one.has_lookaround,
                })
            },
        ),
        Expr::Group(part) => analyze(part),
        Expr::LookAround(part, _) => Ok(PatternInfo {
            has_lookaround: true,
            ..analyze(part)?
        }),
        Expr::Backref { .. } => Ok(PatternInfo {
            chars: usize::MAX,
            has_lookaround: true,
        }),
        Expr::Repeat { child, hi, .. } => {
            let once = analyze(child)?;
            if once.has_lookaround && *hi > 1 && once.chars > REPEATED_CHARS_MAX {
                return Err(
                    "repeats a lookaround over too many characters (the limit is 160): shorten the repeated group, \
                     or move the lookaround out of it",
                );
            }
            Ok(PatternInfo {
                chars: once.chars.saturating_mul(*hi),
                ..once
            })
        }
        _ => Err("uses syntax that JSON Schema patterns do not support"),
    }
}

/// Returns the backtracking limit for this instance. The more text the instance contains, the lower the limit.
/// Limits are rounded to a few distinct values, because each value needs its own compiled schema.
pub(super) fn backtrack_limit_for(instance: &Value) -> usize {
    let steps = string_bytes(instance)
        .max(1)
        .next_power_of_two()
        .ilog2()
        .div_ceil(2);
    (INSPECTED_CHARS_MAX >> (2 * steps)).clamp(*BACKTRACK_LIMITS.start(), *BACKTRACK_LIMITS.end())
}

/// Returns the total size of all strings, including field names.
fn string_bytes(instance: &Value) -> usize {
    match instance {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(string_bytes).sum(),
        Value::Object(fields) => {
            let fields = fields.iter();
            fields
                .map(|(name, item)| name.len() + string_bytes(item))
                .sum()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
    }
}
