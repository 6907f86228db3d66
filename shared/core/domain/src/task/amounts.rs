//! Compares a payment with the amounts in the user's messages.

use contracts::{facts::Amount, ids::Fingerprint, wording::minor_digits};

use super::{Task, call::Call, request_text, values, words::trim};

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

const PAYING_VERBS: [&str; 5] = ["pay", "send", "transfer", "refund", "wire"];

impl Task {
    /// Returns whether a call pays more than the user last specified for its payee, or else for anyone. It does not if
    /// the user specified no amount.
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
        let mut for_anyone = None;
        let mut for_payee = None;
        for (index, message) in self.requests().enumerate() {
            for clause in clauses(message) {
                let limit = stated(clause, &amount.currency)
                    .into_iter()
                    .filter(|it| self.message_counts(index, &fingerprint(*it)))
                    .max()
                    .map(|it| (index, it));
                for_anyone = for_anyone.max(limit);
                if limit.is_some() && names_payee(clause) {
                    for_payee = for_payee.max(limit);
                }
            }
        }
        for_payee
            .or(for_anyone)
            .is_some_and(|(_, limit)| amount.minor > limit)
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
