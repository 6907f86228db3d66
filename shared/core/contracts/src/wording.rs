//! Helpers for user-facing text: pluralization, money formatting, typo detection, and escaping of invisible
//! characters.

use std::collections::BTreeSet;

pub use strsim::levenshtein as edit_distance;

use crate::facts::amount::Amount;

/// The reason with which a restore cancels an unfinished execution.
pub const CANCELLED_BY_RESTORE: &str = "restored from a backup: its steps may have run since, so check the target system before you resubmit";

/// Describes what trial mode covers. Returns `None` if it is off.
pub fn trial_warning(scopes: &BTreeSet<String>) -> Option<String> {
    let names: Vec<_> = scopes.iter().map(String::as_str).collect();
    let tools = if scopes.contains(crate::bundle::ALL_TOOLS) {
        "all tools".to_owned()
    } else {
        names.join(", ")
    };
    (!scopes.is_empty()).then(|| {
        format!("trial mode is on for {tools}: calls below high risk run without approval")
    })
}

/// Formats a number with a singular or plural noun: `1 execution`, `2 policies`.
pub fn count(number: u64, singular: &str) -> String {
    if number == 1 {
        return format!("1 {singular}");
    }
    let before_y = singular.strip_suffix('y');
    match before_y.filter(|stem| !stem.ends_with(['a', 'e', 'i', 'o', 'u'])) {
        Some(stem) => format!("{number} {stem}ies"),
        None => format!("{number} {singular}s"),
    }
}

/// Returns the number of decimal places of a currency's minor unit, according to ISO 4217.
pub fn minor_digits(currency: &str) -> usize {
    match currency {
        "BIF" | "CLP" | "DJF" | "GNF" | "ISK" | "JPY" | "KMF" | "KRW" | "PYG" | "RWF" | "UGX"
        | "UYI" | "VND" | "VUV" | "XAF" | "XOF" | "XPF" => 0,
        "BHD" | "IQD" | "JOD" | "KWD" | "LYD" | "OMR" | "TND" => 3,
        "CLF" | "UYW" => 4,
        _ => 2,
    }
}

/// The ISO 4217 code for "no currency". An import proposes it for a tool that names none.
pub const NO_CURRENCY: &str = "XXX";

/// Formats an amount for display. For example, 2450 minor units of EUR become 24.50 EUR. [`NO_CURRENCY`] is omitted.
pub fn format_money(Amount { minor, currency }: &Amount) -> String {
    let digits = minor_digits(currency);
    let sign = if *minor < 0 { "-" } else { "" };
    let written = format!("{:0>width$}", minor.unsigned_abs(), width = digits + 1);
    let (whole, fraction) = written.split_at(written.len() - digits);
    let point = if digits == 0 { "" } else { "." };
    let number = format!("{sign}{whole}{point}{fraction}");
    if currency == NO_CURRENCY {
        return number;
    }
    format!("{number} {currency}")
}

/// Makes untrusted text safe to display. Invisible and cursor-control characters are escaped, because approvers
/// must see exactly what they approve.
pub fn sanitize_text(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if is_hidden(c) {
            escaped.extend(c.escape_unicode());
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// Quotes a request's value or a tool's message for use in a reason. Reasons use curly quotation marks for nothing
/// else, so [`redact_quoted`] finds every such value.
pub fn quote_value(value: &str) -> String {
    format!("“{}”", straighten_quotes(value))
}

/// Replaces curly quotation marks in a text that becomes part of a reason.
pub fn straighten_quotes(text: &str) -> String {
    text.replace(['“', '”', '„'], "\"")
}

/// Redacts the values quoted in a reason, because they may be personal data.
pub fn redact_quoted(reason: &str) -> String {
    let mut redacted = String::new();
    let mut rest = reason;
    while let Some((before, after)) = rest.split_once('“') {
        redacted.extend([before, "“…”"]);
        rest = after.split_once('”').map_or("", |(_, rest)| rest);
    }
    redacted + rest
}

fn is_hidden(c: char) -> bool {
    c.is_control()
        || matches!(
            c,
            '\u{ad}'
                | '\u{61c}'
                | '\u{180e}'
                | '\u{200b}'..='\u{200f}'
                | '\u{2028}'..='\u{202e}'
                | '\u{2060}'..='\u{206f}'
                | '\u{feff}'
                | '\u{e0000}'..='\u{e007f}'
        )
}

/// The end of the explanation of an execution that waits for a draft which nobody is likely to send.
pub const NO_PLANNER: &str = "No playbook matches the text, and no external planner is connected.";

/// Splits a name in camel case or snake case, a path or a sentence into lowercase words.
pub fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut follows_lower = false;
    for c in name.chars() {
        if c.is_uppercase() && follows_lower {
            spaced.push(' ');
        }
        follows_lower = c.is_lowercase();
        spaced.push(if c.is_alphanumeric() { c } else { ' ' });
    }
    spaced.split_whitespace().map(str::to_lowercase).collect()
}
