//! Finds the currency that an amount field states itself, as in `amount_usd` or "Amount in EUR".

use std::collections::BTreeSet;

use contracts::currency::known_code;
use serde_json::Value;
use skills::{
    shape::Shape,
    words::{has_any, words},
};

/// Codes that are more likely to be words in a name.
const WORDS: [&str; 6] = ["all", "top", "cup", "try", "pen", "mad"];

/// Codes that are more likely to be emphasis in a description.
const EMPHASIZED: [&str; 2] = ["ALL", "TOP"];

/// Words that make a code in a description one possibility among others. `g` is from "e.g.".
const EXAMPLE_WORDS: &str = "g eg example such like equivalent";

/// Returns the currency if the field's name, title and description specify exactly one.
pub(super) fn of(name: &str, field: &Shape<'_>) -> Option<&'static str> {
    let texts = field.keyword("title").chain(field.keyword("description"));
    let described = texts.filter_map(Value::as_str).flat_map(in_text);
    let mut codes: BTreeSet<_> = described.chain(in_name(name)).collect();
    let first = codes.pop_first();
    if codes.is_empty() { first } else { None }
}

pub fn in_name(name: &str) -> Option<&'static str> {
    words(name).iter().find_map(|it| code_of(it))
}

/// Returns the words of a name without its currency: `amount` for `amount_in_eur`.
pub fn other_words(name: &str) -> Vec<String> {
    let mut all = words(name);
    if let Some(at) = all.iter().position(|it| code_of(it).is_some()) {
        all.remove(at);
        all.retain(|it| it != "in");
    }
    all
}

fn code_of(word: &str) -> Option<&'static str> {
    if WORDS.contains(&word) {
        return None;
    }
    known_code(&word.to_uppercase())
}

pub fn in_text(text: &str) -> Vec<&'static str> {
    // An example may follow the statement, as in "Amount in EUR, e.g. 12.50".
    let is_statement = |it: &&str| !has_any(&words(it), EXAMPLE_WORDS);
    let tokens = text.split(|it: char| !it.is_alphabetic());
    let codes = tokens.take_while(is_statement).filter_map(known_code);
    codes.filter(|it| !EMPHASIZED.contains(it)).collect()
}
