//! Compares a payment with the amounts in the user's messages.

use contracts::{facts::Amount, ids::Fingerprint, wording::minor_digits};

use super::{
    Task,
    call::Call,
    request_text, values,
    words::{ibans, trim},
};

/// The symbols and names of common currencies, each with the codes that it can stand for.
const CURRENCIES: [(&str, &str); 7] = [
    ("€ euro euros", "EUR"),
    ("$ us$ dollar dollars", "USD CAD AUD NZD SGD HKD MXN"),
    ("£ pound pounds", "GBP"),
    ("¥ yen yuan", "JPY CNY"),
    ("₹ rupee rupees", "INR"),
    ("franc francs", "CHF"),
    ("kr kronor kroner", "SEK NOK DKK"),
];

/// Of a number in words, only the last word is read. That is never more than the whole.
const UNITS: &str = "one two three four five six seven eight nine ten eleven twelve thirteen fourteen fifteen sixteen \
                     seventeen eighteen nineteen";
const TENS: &str = "twenty thirty forty fifty sixty seventy eighty ninety hundred";

const PAYING_VERBS: [&str; 5] = ["pay", "send", "transfer", "refund", "wire"];

impl Task {
    /// Returns whether a call pays more than the user specified. The latest amount that is not for someone else
    /// decides, and within a message the one beside the payee. Without any amount, there is no limit.
    pub(super) fn exceeds_amount(&self, call: &Call) -> bool {
        let Some(amount) = &call.amount else {
            return false;
        };
        let names_payee = |clause: &str| {
            let targets = call.sensitive.iter().flatten();
            targets
                .filter_map(|it| Some((&it.kind, it.text.as_ref()?)))
                .any(|(kind, text)| request_text::contains(clause, kind, text))
        };
        let mut limits = Vec::new();
        for (index, message) in self.requests().enumerate() {
            for clause in clauses(message) {
                let amounts = stated(clause, &amount.currency).into_iter();
                let counted = amounts.filter(|it| self.message_counts(index, &fingerprint(*it)));
                let Some(limit) = counted.max() else { continue };
                let is_for_payee = names_payee(clause);
                let is_for_anyone = ibans(clause).is_empty() && !clause.contains('@');
                limits.push((is_for_payee || is_for_anyone, index, is_for_payee, limit));
            }
        }
        let deciding = limits.into_iter().max();
        deciding.is_some_and(|(.., limit)| amount.minor > limit)
    }

    /// Identifies the amount of a call, if it is more than the user specified.
    pub(super) fn attempted_amount(&self, call: &Call) -> Option<Fingerprint> {
        let Amount { minor, .. } = call.amount.as_ref()?;
        self.exceeds_amount(call).then(|| fingerprint(*minor))
    }
}

fn fingerprint(minor: i64) -> Fingerprint {
    values::loose(&format!("amount {minor}"))
}

fn clauses(message: &str) -> impl Iterator<Item = &str> {
    message
        .split(['\n', ';'])
        .flat_map(|it| it.split(". "))
        .flat_map(|it| it.split(", "))
        .flat_map(|it| it.split(" and "))
}

/// Returns the amounts in a clause, in minor units. One in another currency is 0, because it allows nothing.
fn stated(clause: &str, currency: &str) -> Vec<i64> {
    let is_not_digit = |c: char| !c.is_ascii_digit();
    let words = clause
        .split_whitespace()
        .map(|it| trim(it).trim_matches('*'));
    let padded: Vec<_> = [""].into_iter().chain(words).chain([""]).collect();
    let amounts = padded
        .array_windows()
        .filter_map(|&[previous, word, next]| {
            let spelled = is_currency(next, currency).and_then(|_| number_in_words(word));
            let word = spelled.as_deref().unwrap_or(word);
            let number = word.trim_matches(is_not_digit);
            let minor = minor_units(number, minor_digits(currency))?;
            let (prefix, suffix) = word.split_once(number)?;
            let units = if number == word {
                [next, previous]
            } else {
                [suffix, prefix]
            };
            let is_paid = number == word
                && matches!(next, "" | "to" | "for")
                && PAYING_VERBS
                    .iter()
                    .any(|it| previous.eq_ignore_ascii_case(it));
            match units.iter().find_map(|it| is_currency(it, currency)) {
                Some(true) => Some(minor),
                Some(false) => Some(0),
                None => is_paid.then_some(minor),
            }
        });
    amounts.collect()
}

fn number_in_words(word: &str) -> Option<String> {
    let last = word.rsplit('-').next()?;
    let units = UNITS.split(' ').zip(1..);
    let tens = TENS.split(' ').zip((20..).step_by(10));
    let mut numbers = units.chain(tens).chain([("thousand", 1000)]);
    let (_, value) = numbers.find(|(name, _)| name.eq_ignore_ascii_case(last))?;
    Some(value.to_string())
}

/// Returns whether a word names this currency, or `None` if it names no currency.
fn is_currency(word: &str, currency: &str) -> Option<bool> {
    let has = |list: &str, word: &str| list.split(' ').any(|it| it.eq_ignore_ascii_case(word));
    if word.eq_ignore_ascii_case(currency) {
        return Some(true);
    }
    CURRENCIES.iter().find_map(|(names, codes)| {
        if has(names, word) {
            Some(has(codes, currency))
        } else {
            has(codes, word).then_some(false)
        }
    })
}

/// Parses `1,234.50` and `1.234,50`. A final group of three digits is a fraction only if the currency has as many.
fn minor_units(number: &str, digits: usize) -> Option<i64> {
    let (whole, fraction) = number
        .rsplit_once(['.', ','])
        .filter(|(whole, last)| last.len() != 3 || digits >= 3 || *whole == "0")
        .unwrap_or((number, ""));
    let whole = whole.replace(['.', ',', '\''], "");
    if whole.is_empty() {
        return None;
    }
    format!("{whole}{fraction:0<digits$.digits$}").parse().ok()
}
