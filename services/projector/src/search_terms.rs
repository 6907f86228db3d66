//! Collects the input values, amounts and event attributes by which an execution can be found. Secrets are masked first.

use std::{collections::BTreeSet, mem};

use contracts::{
    canonical::decimal, event::Event, facts::StepFacts, truncate, wording::format_money,
};
use domain::record::impact::item_amounts;
use masking::Secrets;
use serde_json::{Value, json};

/// The maximum size of one execution's input values.
const BYTES_MAX: usize = 64 * 1024;

/// The number of leading bytes of a value that can be found.
const VALUE_BYTES_MAX: usize = 256;

/// Longer values are skipped, because a value must be masked as a whole.
const MASKED_BYTES_MAX: usize = 16 * 1024;

#[derive(Debug, Default)]
pub struct SearchTerms {
    /// Each value with the name of its field, by which short secrets are recognized.
    inputs: BTreeSet<(String, String)>,
    amounts: BTreeSet<String>,
    bytes: usize,
    has_changed: bool,
}

/// The columns of a row in the search index.
pub struct SearchRow {
    pub inputs: String,
    pub amounts: String,
}

impl SearchTerms {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no other event contains search terms"
    )]
    pub fn apply(&mut self, event: &Event, secrets: &Secrets) {
        match event {
            Event::IntentReceived(it) => {
                if let Some(key) = &it.cloud_event {
                    self.add_text("source", &key.source, secrets);
                    self.add_text("id", &key.id, secrets);
                }
            }
            Event::PlanCompiled(it) => {
                for step in &it.plan.steps {
                    self.add_value("", &step.with, secrets);
                    if let Some(batch) = &step.batch {
                        self.add_value("", &batch.items, secrets);
                    }
                }
            }
            Event::StepProposed(it) => self.add_value("", &it.inputs, secrets),
            Event::StepCorrected(it) => self.add_value("", &it.inputs, secrets),
            Event::PlanVerified(it) => it
                .facts
                .steps
                .values()
                .for_each(|facts| self.add_amounts(facts)),
            Event::StepJudged(it) => self.add_amounts(&it.facts),
            _ => {}
        }
    }

    /// Masks the values again, after an event has added secrets.
    pub fn mask(&mut self, secrets: &Secrets) {
        self.bytes = 0;
        self.has_changed |= !self.inputs.is_empty();
        for (name, text) in mem::take(&mut self.inputs) {
            self.add_text(&name, &text, secrets);
        }
    }

    pub const fn memory_size(&self) -> usize {
        self.bytes
    }

    /// Returns the row if it has changed since the last call.
    pub fn take_change(&mut self) -> Option<SearchRow> {
        mem::take(&mut self.has_changed).then(|| SearchRow {
            inputs: self.inputs.iter().flat_map(|it| [&it.1, "\n"]).collect(),
            amounts: self.amounts.iter().flat_map(|it| [it, "\n"]).collect(),
        })
    }

    fn add_value(&mut self, name: &str, value: &Value, secrets: &Secrets) {
        if self.bytes >= BYTES_MAX || ["$from", "$item", "$secret", "$text"].contains(&name) {
            return;
        }
        match value {
            Value::String(text) => {
                self.add_text(name, decimal::digits(text).unwrap_or(text), secrets);
            }
            Value::Number(number) => self.add_text(name, &number.to_string(), secrets),
            Value::Array(items) => items
                .iter()
                .for_each(|it| self.add_value(name, it, secrets)),
            Value::Object(fields) => fields
                .iter()
                .for_each(|(name, it)| self.add_value(name, it, secrets)),
            Value::Null | Value::Bool(_) => {}
        }
    }

    fn add_text(&mut self, name: &str, text: &str, secrets: &Secrets) {
        if text.len() > MASKED_BYTES_MAX {
            return;
        }
        let mut field = json!({ name: text });
        secrets.mask_data(&mut field);
        let text = leading_words(field.get(name).and_then(Value::as_str).unwrap_or_default());
        if self.inputs.insert((name.to_owned(), text.to_owned())) {
            self.bytes += name.len() + text.len();
            self.has_changed = true;
        }
    }

    fn add_amounts(&mut self, facts: &StepFacts) {
        for amount in facts
            .total()
            .amount
            .into_iter()
            .chain(item_amounts(facts).into_iter().flatten())
        {
            if let Some(term) = amount_term(&format_money(&amount)) {
                self.has_changed |= self.amounts.insert(term);
            }
        }
    }
}

/// Truncates between words. Half of a word would not be recognized if it later turns out to be a secret.
fn leading_words(text: &str) -> &str {
    if text.len() <= VALUE_BYTES_MAX {
        return text;
    }
    let start = truncate::bytes(text, VALUE_BYTES_MAX);
    start.rsplit_once(char::is_whitespace).unwrap_or_default().0
}

/// Returns every amount that a search can mean. `4.800` is 4.8 in English and 4800 in German.
pub fn amount_readings(text: &str) -> Vec<String> {
    let text = text.replace(char::is_whitespace, " ").replace('’', "'");
    let is_group = |it: &str| it.bytes().take_while(u8::is_ascii_digit).count() == 3;
    let mut readings = Vec::from_iter(amount_term(&text));
    if text.contains('.') && !text.contains(',') && text.split('.').skip(1).all(is_group) {
        readings.extend(amount_term(&text.replace('.', "")));
    }
    readings
}

/// Normalizes an amount with an optional currency. `1,250.50 EUR` and `eur 1.250,5` both become `1250p5 eur`.
fn amount_term(text: &str) -> Option<String> {
    let currency: String = text.chars().filter(char::is_ascii_alphabetic).collect();
    let number = text.trim_matches(|it: char| it.is_ascii_alphabetic() || " $€£¥".contains(it));
    let is_number = number.starts_with(|it: char| it.is_ascii_digit())
        && number
            .chars()
            .all(|it| it.is_ascii_digit() || ".,' ".contains(it));
    if !is_number || ![0, 3].contains(&currency.len()) {
        return None;
    }
    let decimal_comma = number.rsplit_once(',').filter(|it| it.1.len() < 3);
    let (whole, fraction) = decimal_comma
        .or_else(|| number.rsplit_once('.'))
        .unwrap_or((number, ""));
    let whole: String = whole.chars().filter(char::is_ascii_digit).collect();
    Some(format!(
        "{whole}p{} {}",
        fraction.trim_end_matches('0'),
        currency.to_ascii_lowercase()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_match_however_they_are_written() {
        for text in ["1250.50 EUR", "EUR 1,250.5", "1.250,50 eur", "1'250.50EUR"] {
            assert_eq!(amount_term(text).unwrap(), "1250p5 eur", "{text}");
        }
        assert_eq!(amount_term("$1,250"), amount_term("1250.00"));
        for text in ["order 12", "12-3", "EUR", ""] {
            assert_eq!(amount_term(text), None, "{text}");
        }
    }

    #[test]
    fn a_point_in_a_search_may_separate_thousands() {
        let indexed = amount_term("4800.00").unwrap();
        for text in [
            "4.800",
            "4.800,00",
            "4,800",
            "4.800 €",
            "4\u{202f}800,00\u{a0}€",
        ] {
            assert!(amount_readings(text).contains(&indexed), "{text}");
        }
        assert_eq!(amount_readings("4.800 kwd"), ["4p8 kwd", "4800p kwd"]);
        assert_eq!(amount_readings("48.00"), ["48p "]);
        assert!(amount_readings("1.234.567").contains(&"1234567p ".to_owned()));
    }

    #[test]
    fn a_value_that_turns_out_to_be_a_secret_leaves_the_index() {
        let mut terms = SearchTerms::default();
        let mut secrets = Secrets::default();
        let cut = format!("{} hunter2-hunter2", "x".repeat(VALUE_BYTES_MAX - 9));
        terms.add_value(
            "",
            &json!({ "note": "use hunter2-hunter2", "long": cut }),
            &secrets,
        );
        assert!(terms.take_change().unwrap().inputs.contains("hunter2"));
        secrets.add_marked(&json!({ "format": "password" }), &json!("hunter2-hunter2"));
        terms.mask(&secrets);
        let inputs = terms.take_change().unwrap().inputs;
        assert!(
            inputs.contains("use") && !inputs.contains("hunter2"),
            "{inputs}"
        );
    }
}
