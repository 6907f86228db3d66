//! Amounts and limits as a rule writes them.

use std::collections::BTreeSet;

use contracts::{
    facts::Amount,
    limit::{Limit, Window},
    wording::minor_digits,
};

use crate::cedar::literal;

/// Matches the actions that move money.
pub(crate) const MOVES_MONEY: &str =
    r#"(resource.effect == Effect::"money" || resource.labels.contains("money"))"#;

/// `up to 50 EUR` or `over 50 EUR`.
pub(crate) struct AmountTest {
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

    pub const fn minor(&self) -> i64 {
        self.bound.minor
    }

    pub fn test(&self) -> String {
        let negation = if self.is_over { "!" } else { "" };
        format!("{negation}({})", is_at_most("amount", &self.bound))
    }
}

/// `20 per hour`, `500 EUR per day` or `5 per month per agent`.
#[derive(Debug)]
pub(crate) struct Quota {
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
            patterns: BTreeSet::new(),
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

/// Rewrites the spellings of numbers and currencies that have only one meaning, such as `€1,000` to `1000 EUR`.
pub fn canonical(text: &str) -> String {
    let mut spaced = text.to_owned();
    for (symbol, code) in [('€', "EUR"), ('£', "GBP"), ('₹', "INR")] {
        spaced = spaced.replace(symbol, &format!(" {code} "));
    }
    let mut words: Vec<_> = spaced.split_whitespace().map(str::to_owned).collect();
    let Some(mut at) = words
        .iter()
        .position(|it| it.starts_with(|it: char| it.is_ascii_digit()))
    else {
        return text.to_owned();
    };
    let is_code = |it: &String| it.len() == 3 && it.bytes().all(|it| it.is_ascii_uppercase());
    if at > 0 && words.get(at - 1).is_some_and(is_code) {
        words.swap(at - 1, at);
        at -= 1;
    }
    let decimals = words
        .get(at + 1)
        .map_or(0, |it| minor_digits(&it.to_ascii_uppercase()));
    if let Some(number) = words.get_mut(at) {
        *number = without_commas(number, decimals);
    }
    let rewritten = words.join(" ");
    // An error quotes what the user wrote.
    if AmountTest::parse(&rewritten).is_ok() || Quota::parse(&rewritten).is_ok() {
        rewritten
    } else {
        text.to_owned()
    }
}

fn without_commas(number: &str, decimals: usize) -> String {
    let whole = number.split('.').next().unwrap_or(number);
    let lengths: Vec<_> = whole.split(',').map(str::len).collect();
    match lengths.as_slice() {
        [_, 1 | 2] if whole == number => number.replace(',', "."),
        // In a currency with three decimals, `1,000` can also be one.
        [_, 3] if whole == number && decimals >= 3 => number.to_owned(),
        [1..=3, groups @ ..] if !number.starts_with('0') && groups.iter().all(|it| *it == 3) => {
            number.replacen(',', "", groups.len())
        }
        _ => number.to_owned(),
    }
}
