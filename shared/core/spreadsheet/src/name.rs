//! Compares names regardless of letter case, accents, spaces and punctuation.

use unicode_normalization::{UnicodeNormalization as _, char::is_combining_mark};

use crate::value::currency;

const AMOUNT_WORDS: [&str; 10] = [
    "amount", "betrag", "montant", "importe", "importo", "bedrag", "valor", "kwota", "belopp",
    "suma",
];
const CURRENCY_WORDS: [&str; 9] = [
    "currency", "ccy", "wahrung", "waehrung", "devise", "moneda", "valuta", "waluta", "moeda",
];
const MINOR_WORDS: [&str; 6] = ["cent", "cents", "minor", "pence", "centimes", "centavos"];

/// Words that do not change what a column contains, as in `Account no.` or `Amount in euros`.
const FILLER_WORDS: [&str; 7] = ["number", "no", "nr", "code", "in", "units", "major"];

/// Longer text is not a name, so the rest of it is not compared.
const CHARS_MAX: usize = 200;

/// Splits a name into lowercase words, also at the capitals of `camelCase`.
pub fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut is_after_lowercase = false;
    let characters = name.chars().take(CHARS_MAX).nfkd();
    for character in characters.filter(|it| !is_combining_mark(*it)) {
        if !character.is_alphanumeric() || (is_after_lowercase && character.is_uppercase()) {
            spaced.push(' ');
        }
        if character.is_alphanumeric() {
            spaced.extend(character.to_lowercase());
        }
        is_after_lowercase = character.is_lowercase();
    }
    spaced.split_whitespace().map(str::to_owned).collect()
}

/// Returns the same key for `Payee Name`, `payee_name` and `payeeName`.
pub fn key(name: &str) -> String {
    words(name).concat()
}

/// Like [`key`], but without units and filler words, and with one word for each of amount and currency.
pub fn stem(name: &str) -> String {
    let mut kept = words(name);
    let has_unit = mentions_minor_unit(name);
    kept.retain(|word| {
        let word = word.as_str();
        !FILLER_WORDS.contains(&word)
            && !MINOR_WORDS.contains(&word)
            && currency::in_header(word).is_none()
    });
    let stem = kept.concat();
    if AMOUNT_WORDS.contains(&stem.as_str()) || (stem.is_empty() && has_unit) {
        AMOUNT.to_owned()
    } else if CURRENCY_WORDS.contains(&stem.as_str()) {
        CURRENCY.to_owned()
    } else {
        stem
    }
}

pub const AMOUNT: &str = "amount";
pub const CURRENCY: &str = "currency";

pub fn mentions_minor_unit(name: &str) -> bool {
    let words = words(name);
    let is_percentage = words.windows(2).any(|it| it == ["per", "cent"]);
    !is_percentage && words.iter().any(|it| MINOR_WORDS.contains(&it.as_str()))
}
