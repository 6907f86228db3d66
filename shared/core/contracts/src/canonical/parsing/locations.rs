//! Errors in well-formed JSON, with their locations. Finding them requires a second pass over the text, because a
//! parsed value retains neither line numbers nor the original digits.

use std::{collections::BTreeMap, fmt};

use super::Digits;
use crate::{canonical::format_ecmascript, plan::Finding, pointer, truncate};

/// The maximum number of errors reported. Users are unlikely to fix more than this before retrying.
const ERRORS_MAX: usize = 100;

/// The maximum length of a number quoted in a message. The number itself may have any length.
const QUOTED_CHARS_MAX: usize = 40;

/// The number of digits needed to distinguish any two doubles.
const DIGITS_MAX: usize = 17;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContentError {
    /// JSON pointer.
    pub path: String,
    /// The line number, starting at 1.
    pub line: usize,
    pub kind: ContentErrorKind,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ContentErrorKind {
    /// A duplicate field. Parsers differ in which occurrence they use.
    DuplicateField { first_line: usize },
    /// A number that would change when it is parsed.
    InexactNumber { number: String },
}

impl ContentError {
    pub const fn code(&self) -> &'static str {
        match self.kind {
            ContentErrorKind::DuplicateField { .. } => "DUPLICATE_MEMBER",
            ContentErrorKind::InexactNumber { .. } => "NUMBER_NOT_EXACT",
        }
    }
}

impl fmt::Display for ContentError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = self.line;
        match &self.kind {
            ContentErrorKind::DuplicateField { first_line } if *first_line == line => {
                write!(f, "duplicate field on line {line}; remove one occurrence")
            }
            ContentErrorKind::DuplicateField { first_line } => write!(
                f,
                "duplicate field on lines {first_line} and {line}; remove one occurrence"
            ),
            ContentErrorKind::InexactNumber { number } => write!(
                f,
                "{number} on line {line} has too many digits to be represented exactly; send it as a string"
            ),
        }
    }
}

impl From<&ContentError> for Finding {
    fn from(error: &ContentError) -> Self {
        Self {
            path: error.path.clone(),
            code: error.code().to_owned(),
            message: error.to_string(),
        }
    }
}

/// Formats the errors as a string, one per line.
pub(super) fn told(errors: &[ContentError]) -> String {
    let each = errors
        .iter()
        .map(|error| format!("`{}`: {error}", error.path));
    each.collect::<Vec<_>>().join("\n")
}

/// Returns the errors in a syntactically valid JSON document.
pub(super) fn find_errors(json: &[u8], digits: Digits) -> Vec<ContentError> {
    let mut errors = Vec::new();
    let mut scanner = JsonScanner::new(json);
    scanner.value(&mut |found| {
        let kind = match found.kind {
            ScannedKind::DuplicateField { first_line } => {
                ContentErrorKind::DuplicateField { first_line }
            }
            ScannedKind::Number(text) if !round_trips(text, digits) => {
                ContentErrorKind::InexactNumber {
                    number: truncate::with_ellipsis(text, QUOTED_CHARS_MAX),
                }
            }
            ScannedKind::Number(_) | ScannedKind::Other => return,
        };
        if errors.len() < ERRORS_MAX {
            errors.push(ContentError {
                path: found.path.to_owned(),
                line: found.line,
                kind,
            });
        }
    });
    errors
}

/// Returns the numbers in a JSON document, each with its offset.
pub(in crate::canonical) fn numbers(json: &[u8]) -> impl Iterator<Item = (usize, &str)> {
    let mut walk = JsonScanner::new(json);
    std::iter::from_fn(move || {
        loop {
            match walk.ahead()? {
                b'"' => {
                    walk.scan_string();
                }
                b'-' | b'0'..=b'9' => return Some((walk.at, walk.number())),
                _ => walk.at += 1,
            }
        }
    })
}

/// Returns the line of the value at a JSON pointer, or of its nearest ancestor if the value does not exist.
pub fn line(json: &str, pointer: &str) -> usize {
    let mut nearest = (0, 1);
    let mut scanner = JsonScanner::new(json.as_bytes());
    scanner.value(&mut |found| {
        let rest = pointer.strip_prefix(found.path);
        let is_ancestor = rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
        if is_ancestor && found.path.len() >= nearest.0 {
            nearest = (found.path.len(), found.line);
        }
    });
    nearest.1
}

/// A value that [`JsonScanner`] found, with its JSON pointer and line number.
struct ScannedItem<'a> {
    path: &'a str,
    line: usize,
    kind: ScannedKind<'a>,
}

enum ScannedKind<'a> {
    Number(&'a str),
    /// A field whose name already appeared in the same object.
    DuplicateField {
        first_line: usize,
    },
    Other,
}

/// A scanner for JSON that is known to be well-formed. It performs no validation.
struct JsonScanner<'a> {
    json: &'a [u8],
    at: usize,
    line: usize,
    path: String,
}

impl<'a> JsonScanner<'a> {
    fn new(json: &'a [u8]) -> Self {
        Self {
            json,
            at: 0,
            line: 1,
            path: String::new(),
        }
    }

    /// Returns the next non-whitespace byte.
    fn ahead(&mut self) -> Option<u8> {
        loop {
            let byte = *self.json.get(self.at)?;
            match byte {
                b'\n' => self.line += 1,
                b' ' | b'\t' | b'\r' => {}
                _ => return Some(byte),
            }
            self.at += 1;
        }
    }

    /// Consumes bytes from the current position while they satisfy `is_part`.
    fn take(&mut self, is_part: impl Fn(u8) -> bool) -> &'a str {
        let rest = self.json.get(self.at..).unwrap_or_default();
        let length = rest.iter().take_while(|byte| is_part(**byte)).count();
        self.at += length;
        let taken = rest.get(..length).unwrap_or_default();
        str::from_utf8(taken).unwrap_or_default()
    }

    fn number(&mut self) -> &'a str {
        self.take(|byte| matches!(byte, b'-' | b'+' | b'.' | b'e' | b'E' | b'0'..=b'9'))
    }

    /// Consumes a string, including its quotes.
    fn scan_string(&mut self) -> &'a [u8] {
        let start = self.at;
        self.at += 1;
        while let Some(byte) = self.json.get(self.at) {
            self.at += 1;
            match byte {
                b'"' => break,
                b'\\' => self.at += 1,
                _ => {}
            }
        }
        self.json.get(start..self.at).unwrap_or_default()
    }

    fn emit(&self, what: ScannedKind<'_>, told: &mut impl FnMut(ScannedItem<'_>)) {
        told(ScannedItem {
            path: &self.path,
            line: self.line,
            kind: what,
        });
    }

    fn value(&mut self, told: &mut impl FnMut(ScannedItem<'_>)) {
        match self.ahead() {
            Some(b'-' | b'0'..=b'9') => {
                let number = self.number();
                self.emit(ScannedKind::Number(number), told);
            }
            Some(open @ (b'{' | b'[')) => {
                self.emit(ScannedKind::Other, told);
                self.at += 1;
                if open == b'{' {
                    self.scan_fields(told);
                } else {
                    self.scan_items(told);
                }
            }
            Some(b'"') => {
                self.emit(ScannedKind::Other, told);
                self.scan_string();
            }
            Some(_) | None => {
                self.emit(ScannedKind::Other, told);
                self.take(|byte| byte.is_ascii_alphabetic());
            }
        }
    }

    fn scan_items(&mut self, told: &mut impl FnMut(ScannedItem<'_>)) {
        let mut index = 0_usize;
        while let Some(byte) = self.ahead() {
            match byte {
                b']' => {
                    self.at += 1;
                    return;
                }
                b',' => self.at += 1,
                _ => {
                    self.within(&index.to_string(), |scanner| scanner.value(told));
                    index += 1;
                }
            }
        }
    }

    fn scan_fields(&mut self, told: &mut impl FnMut(ScannedItem<'_>)) {
        let mut lines: BTreeMap<String, usize> = BTreeMap::new();
        while let Some(byte) = self.ahead() {
            match byte {
                b'}' => {
                    self.at += 1;
                    return;
                }
                b'"' => {
                    let name: String =
                        serde_json::from_slice(self.scan_string()).unwrap_or_default();
                    let line = self.line;
                    let first = lines.get(&name).copied();
                    self.within(&name, |scanner| {
                        if let Some(first_line) = first {
                            scanner.emit(ScannedKind::DuplicateField { first_line }, told);
                        }
                        // Skip the colon.
                        scanner.ahead();
                        scanner.at += 1;
                        scanner.value(told);
                    });
                    lines.entry(name).or_insert(line);
                }
                // Skip a comma.
                _ => self.at += 1,
            }
        }
    }

    fn within(&mut self, token: &str, then: impl FnOnce(&mut Self)) {
        let length = self.path.len();
        self.path.push('/');
        self.path.push_str(&pointer::escape(token));
        then(self);
        self.path.truncate(length);
    }
}

/// Returns whether a number survives parsing unchanged. All 64-bit integers do.
pub(super) fn round_trips(text: &str, digits: Digits) -> bool {
    if digits != Digits::Exact || text.parse::<i64>().is_ok() || text.parse::<u64>().is_ok() {
        return true;
    }
    let Ok(read) = text.parse::<f64>() else {
        return false;
    };
    let Some(written) = Decimal::of(text) else {
        return false;
    };
    let is_written = |formatted: &str| Decimal::of(formatted).as_ref() == Some(&written);
    // Accept both the ECMAScript and the Rust form: languages break ties between equally short representations
    // differently.
    let is_shortest = || is_written(&format_ecmascript(read)) || is_written(&format!("{read:e}"));
    let count = written.digits.len();
    let matches_all_digits = || is_written(&format!("{read:.*e}", count.saturating_sub(1)));
    is_shortest() || (count <= DIGITS_MAX && matches_all_digits())
}

/// The absolute value of a number, independent of its notation.
#[derive(PartialEq, Eq)]
pub(in crate::canonical) struct Decimal {
    /// Significant digits, without leading or trailing zeros. Empty for zero.
    digits: String,
    /// The power of ten of the last digit.
    exponent: i64,
}

impl Decimal {
    /// Returns the number of significant digits.
    pub(in crate::canonical) const fn count(&self) -> usize {
        self.digits.len()
    }

    /// Returns a key that orders numbers by absolute value.
    pub(in crate::canonical) fn magnitude(&self) -> (bool, i64, &str) {
        let count = i64::try_from(self.count()).unwrap_or(i64::MAX);
        (count > 0, self.exponent.saturating_add(count), &self.digits)
    }

    /// Parses a number. Returns `None` if the exponent is too large to be represented.
    pub(in crate::canonical) fn of(text: &str) -> Option<Self> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = format!("{}{fraction}", whole.trim_start_matches('-'));
        let digits = digits.trim_start_matches('0');
        let significant = digits.trim_end_matches('0');
        if significant.is_empty() {
            return Some(Self {
                digits: String::new(),
                exponent: 0,
            });
        }
        let zeros = i64::try_from(digits.len() - significant.len()).ok()?;
        let places = i64::try_from(fraction.len()).ok()?;
        Some(Self {
            digits: significant.to_owned(),
            exponent: exponent.parse::<i64>().ok()?.checked_add(zeros - places)?,
        })
    }
}
