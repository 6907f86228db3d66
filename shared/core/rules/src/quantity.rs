//! Amounts and limits as a rule writes them.

use std::collections::BTreeSet;

use contracts::{
    facts::Amount,
    limit::{Limit, Window},
    wording::minor_digits,
};

use crate::cedar::literal;

/// Matches the actions that move money.
const MOVES_MONEY: &str =
    r#"(resource.effect == Effect::"money" || resource.labels.contains("money"))"#;

/// `up to 50 EUR` or `over 50 EUR`.
pub struct AmountTest {
    pub is_over: bool,
    bound: Amount,
}

impl AmountTest {
    pub fn parse(text: &str) -> Result<Self, String> {
        let parsed = match *text.split_whitespace().collect::<Vec<_>>() {
            ["up", "to", number, currency] => money(number, currency).map(|it| (false, it)),
            ["over", number, currency] => money(number, currency).map(|it| (true, it)),
            _ => None,
        };
        let (is_over, bound) = parsed.ok_or_else(|| {
            format!("invalid amount `{text}`: write `up to 49.99 EUR` or `over 500 USD`")
        })?;
        Ok(Self { is_over, bound })
    }

    pub fn currency(&self) -> &str {
        &self.bound.currency
    }

    pub fn test(&self) -> String {
        let negation = if self.is_over { "!" } else { "" };
        format!(
            "{MOVES_MONEY} && {negation}({})",
            is_at_most("amount", &self.bound)
        )
    }
}

/// `20 per hour`, `500 EUR per day` or `5 per month per agent`.
#[derive(Debug)]
pub struct Quota {
    max: Max,
    per: Window,
    is_per_agent: bool,
}

#[derive(Debug)]
enum Max {
    Calls(u32),
    Money(Amount),
}

impl Quota {
    pub fn parse(text: &str) -> Result<Self, String> {
        let words: Vec<_> = text.split_whitespace().collect();
        Self::of_words(&words).ok_or_else(|| {
            format!("invalid limit `{text}`: write `20 per hour`, `500 EUR per day` or `5 per month per agent`")
        })
    }

    fn of_words(words: &[&str]) -> Option<Self> {
        let shortened = words.strip_suffix(&["per", "agent"]);
        let (max, per) = match *shortened.unwrap_or(words) {
            [count, "per", per] | [count, "call" | "calls", "per", per] => {
                (Max::Calls(count.parse().ok().filter(|it| *it > 0)?), per)
            }
            [number, currency, "per", per] => (Max::Money(money(number, currency)?), per),
            _ => return None,
        };
        Some(Self {
            max,
            per: serde_json::from_value(per.into()).ok()?,
            is_per_agent: shortened.is_some(),
        })
    }

    pub const fn is_money(&self) -> bool {
        matches!(self.max, Max::Money(_))
    }

    pub fn currency(&self) -> Option<&str> {
        match &self.max {
            Max::Calls(_) => None,
            Max::Money(max) => Some(&max.currency),
        }
    }

    /// Returns the budget that counts the calls to `of`.
    pub fn limit(&self, of: BTreeSet<String>) -> Limit {
        let by = [("actor", self.is_per_agent), ("currency", self.is_money())];
        Limit {
            of,
            by: by
                .iter()
                .filter(|it| it.1)
                .map(|it| it.0.to_owned())
                .collect(),
            per: self.per,
            autonomous: false,
            exact_keys: false,
            matching: BTreeSet::new(),
        }
    }

    /// Returns the test that the budget `name` is not exceeded.
    pub fn test(&self, name: &str) -> String {
        match &self.max {
            Max::Calls(max) => {
                format!("context has limits.{name} && context.limits.{name}.count <= {max}")
            }
            Max::Money(max) => is_at_most(&format!("limits.{name}.amount"), max),
        }
    }
}

fn is_at_most(attribute: &str, bound: &Amount) -> String {
    format!(
        "context has {attribute} && context.{attribute}.currency == {} && context.{attribute}.minor <= {}",
        literal(&bound.currency),
        bound.minor
    )
}

fn money(number: &str, currency: &str) -> Option<Amount> {
    let currency = currency.to_ascii_uppercase();
    let digits = minor_digits(&currency);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let minor = format!("{whole}{fraction:0<digits$}");
    let is_valid = currency.len() == 3
        && currency.bytes().all(|it| it.is_ascii_uppercase())
        && !whole.is_empty()
        && fraction.len() <= digits
        && minor.bytes().all(|it| it.is_ascii_digit());
    let minor = minor.parse().ok()?;
    is_valid.then_some(Amount { minor, currency })
}
