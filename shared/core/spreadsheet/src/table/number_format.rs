//! What the number format of a cell adds to its value: leading zeros, decimal places and a currency.

use super::{Cell, CellKind, StoredNumber};
use crate::value::{currency, decimal::Decimal};

#[derive(Debug, Default)]
pub struct NumberFormat {
    /// A pattern of zeros and separators, such as `00-00-00`.
    identifier: Option<String>,
    currency: Option<String>,
    shows_decimals: bool,
}

/// Excel's limit on the length of a format.
const CODE_BYTES_MAX: usize = 255;

impl NumberFormat {
    pub fn parse(code: &str, id: Option<u32>) -> Self {
        let code = contracts::truncate::bytes(code, CODE_BYTES_MAX);
        let positive = code.split(';').next().unwrap_or_default();
        let plain = positive.replace(['\\', '"'], "");
        let is_identifier = plain.starts_with('0') && plain.chars().all(|it| "0 -/".contains(it));
        // The built-in currency formats show the currency of the reader's locale.
        let is_builtin = id.is_some_and(|it| matches!(it, 5..=8 | 41..=44));
        Self {
            currency: if is_builtin {
                None
            } else {
                currency_in(&plain)
            },
            shows_decimals: plain.contains("0.0") || plain.contains("#.0"),
            identifier: is_identifier.then_some(plain),
        }
    }

    pub fn cell(&self, value: Decimal) -> Cell {
        let digits = value.to_string();
        let text = match &self.identifier {
            Some(pattern) if digits.bytes().all(|it| it.is_ascii_digit()) => fill(pattern, digits),
            Some(_) | None => digits,
        };
        Cell {
            text,
            kind: CellKind::Number(Box::new(StoredNumber {
                value,
                currency: self.currency.clone(),
                shows_decimals: self.shows_decimals,
            })),
            sums_column: false,
        }
    }
}

/// Finds the currency in a format such as `[$€-407]#,##0.00` or `0.00 USD`.
fn currency_in(code: &str) -> Option<String> {
    let tagged = code.split_once("[$").map(|(_, rest)| rest);
    let mut words: Box<dyn Iterator<Item = &str>> = match tagged {
        Some(rest) => Box::new(rest.split(['-', ']']).take(1)),
        None => Box::new(code.split(|it: char| it.is_whitespace() || "0#?,.*_()-".contains(it))),
    };
    let found = words.find(|word| !currency::codes(word).is_empty());
    found.map(str::to_owned)
}

/// Replaces the zeros of `pattern` with `digits`, from the right.
fn fill(pattern: &str, mut digits: String) -> String {
    let mut filled: Vec<char> = pattern.chars().collect();
    for place in filled.iter_mut().rev().filter(|it| **it == '0') {
        *place = digits.pop().unwrap_or('0');
    }
    digits.extend(filled);
    digits
}
