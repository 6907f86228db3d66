//! Exact decimal numbers.

use std::fmt;

/// The maximum number of digits. Ten thousand such numbers can be added without overflow.
const DIGITS_MAX: u32 = 28;

/// The precision of a spreadsheet.
pub const STORED_DIGITS_MAX: u32 = 15;

/// `coefficient` × 10^-`scale`, without trailing zeros in the decimal places.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Decimal {
    coefficient: i128,
    scale: u32,
}

impl Decimal {
    pub fn of_integer(integer: i64) -> Self {
        Self {
            coefficient: integer.into(),
            scale: 0,
        }
    }

    /// Rounds to the precision of a spreadsheet, so that 0.1 + 0.2 is 0.3.
    pub fn of_float(float: f64) -> Option<Self> {
        let text = format!("{float:.14e}");
        let (mantissa, exponent) = text.split_once('e')?;
        let (whole, fraction) = mantissa.split_once('.')?;
        Self::of_digits(whole, fraction)?.shifted(exponent.parse().ok()?)
    }

    /// Parses the digits before and after the decimal mark. `whole` may have a minus sign.
    pub fn of_digits(whole: &str, fraction: &str) -> Option<Self> {
        let coefficient = format!("{whole}{fraction}").parse().ok()?;
        Self::normalized(coefficient, u32::try_from(fraction.len()).ok()?)
    }

    fn normalized(mut coefficient: i128, mut scale: u32) -> Option<Self> {
        while scale > 0 && coefficient % 10 == 0 {
            coefficient /= 10;
            scale -= 1;
        }
        let is_in_range =
            scale <= DIGITS_MAX && coefficient.unsigned_abs() < 10_u128.pow(DIGITS_MAX);
        is_in_range.then_some(Self { coefficient, scale })
    }

    /// Multiplies by 10^`places`.
    pub fn shifted(self, places: i32) -> Option<Self> {
        let scale = i64::from(self.scale) - i64::from(places);
        match u32::try_from(scale) {
            Ok(scale) if scale <= 2 * DIGITS_MAX => Self::normalized(self.coefficient, scale),
            Ok(_) => None,
            Err(_) => {
                let factor = 10_i128.checked_pow(u32::try_from(-scale).ok()?)?;
                Self::normalized(self.coefficient.checked_mul(factor)?, 0)
            }
        }
    }

    pub fn plus(self, other: Self) -> Option<Self> {
        let scale = self.scale.max(other.scale);
        let widened = |it: Self| it.coefficient.checked_mul(10_i128.pow(scale - it.scale));
        Self::normalized(widened(self)?.checked_add(widened(other)?)?, scale)
    }

    /// Removes the noise of binary arithmetic, as in 80.25000000000001.
    pub fn without_noise(self) -> Self {
        if self.scale <= 6 || self.digits() <= STORED_DIGITS_MAX {
            return self;
        }
        let float = self.to_string().parse().ok();
        float.and_then(Self::of_float).unwrap_or(self)
    }

    pub const fn integer(self) -> Option<i128> {
        if self.scale == 0 {
            Some(self.coefficient)
        } else {
            None
        }
    }

    pub const fn is_negative(self) -> bool {
        self.coefficient < 0
    }

    pub fn digits(self) -> u32 {
        self.coefficient
            .unsigned_abs()
            .checked_ilog10()
            .unwrap_or(0)
            + 1
    }
}

impl fmt::Display for Decimal {
    /// A precision is the minimum number of decimal places.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scale = self.scale as usize;
        let digits = format!("{:0>1$}", self.coefficient.unsigned_abs(), scale + 1);
        let (whole, fraction) = digits.split_at(digits.len() - scale);
        let sign = if self.is_negative() { "-" } else { "" };
        match f.precision().unwrap_or(0).max(scale) {
            0 => write!(f, "{sign}{whole}"),
            places => write!(f, "{sign}{whole}.{fraction:0<places$}"),
        }
    }
}
