//! Numbers as people write them: `1.250,50 €`, `$1,250.50`, `1'250.–`, `(80)`.

use contracts::operations::batch::DecimalMark;
use unicode_normalization::UnicodeNormalization as _;

use super::{currency, decimal::Decimal};

/// A number whose decimal mark may still be unknown.
#[derive(Debug)]
pub struct WrittenNumber {
    is_negative: bool,
    /// Digits and separators.
    body: String,
    pub exponent: Option<i32>,
    /// The currency symbol or code.
    pub currency: Option<String>,
}

const MINUS_SIGNS: [char; 3] = ['-', '−', '–'];
const LENGTH_MAX: usize = 64;

impl WrittenNumber {
    pub fn parse(text: &str) -> Option<Self> {
        if text.len() > LENGTH_MAX {
            return None;
        }
        let text: String = text.chars().map(without_full_width).collect();
        let is_digit = |it: char| it.is_ascii_digit();
        let (mut prefix, rest) = text.split_at(text.find(is_digit)?);
        let (digits, mut suffix) = rest.split_at(rest.rfind(is_digit)? + 1);
        let mut body = digits.to_owned();
        if let Some(before) = prefix.strip_suffix(['.', ','])
            && !before.ends_with(char::is_alphabetic)
        {
            body = format!("0{}{digits}", prefix.get(before.len()..)?);
            prefix = before;
        }
        // `1.250,-` has no cents.
        if let Some(rest) = suffix.strip_prefix(['.', ',']) {
            body = format!("{body}{}00", suffix.get(..1)?);
            suffix = rest.trim_start_matches(MINUS_SIGNS);
        }
        let mut exponent = None;
        if let Some((mantissa, power)) = body.split_once(['e', 'E']) {
            exponent = Some(power.parse().ok()?);
            body = mantissa.to_owned();
        }
        let around = format!("{prefix}{suffix}");
        let minus_signs = around.matches(MINUS_SIGNS).count();
        let is_in_parentheses = prefix.contains('(') && suffix.contains(')');
        let is_sign = |it: char| {
            it == '+' || MINUS_SIGNS.contains(&it) || (is_in_parentheses && "()".contains(it))
        };
        let marker = around.replace(|it: char| is_sign(it) || it.is_whitespace(), "");
        let body = body.replace(|it: char| it.is_whitespace() || "'’".contains(it), " ");
        let is_valid = body.chars().all(|it| is_digit(it) || "., ".contains(it))
            && minus_signs <= 1
            && (marker.is_empty() || !currency::codes(&marker).is_empty());
        is_valid.then(|| Self {
            is_negative: minus_signs == 1 || is_in_parentheses,
            body,
            exponent,
            currency: (!marker.is_empty()).then_some(marker),
        })
    }

    /// Returns the value, if the number is well formed with this decimal mark.
    pub fn read(&self, mark: DecimalMark) -> Option<Decimal> {
        let (whole, fraction) = self.split(mark);
        let separator = match mark {
            _ if whole.contains(' ') => ' ',
            DecimalMark::Point => ',',
            DecimalMark::Comma => '.',
        };
        let groups: Vec<_> = whole.split(separator).collect();
        let is_grouped = match groups.as_slice() {
            [] | [_] => true,
            _ if self.exponent.is_some() => false,
            // In India, the groups before the last one have two digits.
            [first, middle @ .., last] => {
                (1..=3).contains(&first.len())
                    && !first.starts_with('0')
                    && last.len() == 3
                    && [2, 3]
                        .iter()
                        .any(|n| middle.iter().all(|it| it.len() == *n))
            }
        };
        let sign = if self.is_negative { "-" } else { "" };
        if !is_grouped {
            return None;
        }
        Decimal::of_digits(&format!("{sign}{}", groups.concat()), fraction)?
            .shifted(self.exponent.unwrap_or(0))
    }

    /// Returns the decimal mark, if the number is well formed with only one of them.
    pub fn evident_mark(&self) -> Option<DecimalMark> {
        match (self.read(DecimalMark::Point), self.read(DecimalMark::Comma)) {
            (Some(_), None) => Some(DecimalMark::Point),
            (None, Some(_)) => Some(DecimalMark::Comma),
            (Some(_), Some(_)) | (None, None) => None,
        }
    }

    /// Returns whether scientific notation omits some of the first `places` decimal places.
    pub fn may_be_rounded(&self, places: usize) -> bool {
        let written = self.evident_mark().map_or(0, |it| self.fraction(it).len());
        let omitted = |exponent| places.saturating_add_signed(exponent as isize) > written;
        self.exponent.is_some_and(omitted)
    }

    /// Returns the decimal places as written.
    pub fn fraction(&self, mark: DecimalMark) -> &str {
        self.split(mark).1
    }

    fn split(&self, mark: DecimalMark) -> (&str, &str) {
        let mark = match mark {
            DecimalMark::Point => '.',
            DecimalMark::Comma => ',',
        };
        self.body.split_once(mark).unwrap_or((&self.body, ""))
    }
}

/// Converts the wide characters of East Asian input methods to ASCII.
fn without_full_width(character: char) -> char {
    match character {
        '！'..='～' => character.nfkc().next().unwrap_or(character),
        _ => character,
    }
}
