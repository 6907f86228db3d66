//! Converts one row to an item.

use std::collections::BTreeMap;

use compiler::schema::SchemaViolation;
use contracts::{
    facts::Amount,
    operations::batch::{CellError, PreviewProblem},
    pointer,
};
use domain::task::is_iban;
use policy::effect::normalize_account;
use serde_json::{Value, json};

use crate::{
    field::Field,
    layout::List,
    mapping::{Mapped, Mapping},
    notation::{Notation, currency_of},
    problem, quoted, shortened,
    table::{Cell, CellKind, Row},
    target::Target,
    value::{self, Unread, currency, invalid, money, read_number},
};

pub struct Item {
    pub value: Value,
    /// The fields that are money, by name.
    pub amounts: BTreeMap<String, Amount>,
}

/// Why a row is not an item.
#[derive(Default)]
pub struct Rejected {
    pub errors: Vec<CellError>,
    /// The settings that the row depends on.
    pub problems: Vec<PreviewProblem>,
}

pub struct Converter<'a> {
    pub list: &'a List,
    pub target: &'a Target<'a>,
    pub mapping: &'a Mapping<'a>,
}

impl Converter<'_> {
    pub fn convert(&self, row: &Row) -> Result<Item, Rejected> {
        let mut item = Item {
            value: json!({}),
            amounts: BTreeMap::new(),
        };
        let mut rejected = Rejected::default();
        let currency = self.currency(row);
        for (index, field) in self.target.fields.iter().enumerate() {
            let mapped = self.mapping.get(Some(index));
            let filled = mapped.filter(|it| !it.cell(row).is_empty());
            let converted = match (filled, &currency) {
                (_, Err(message)) if self.target.currency == Some(index) => invalid(message),
                (_, Ok(Some(code))) if self.target.currency == Some(index) => {
                    currency_value(code, field, filled.map(|it| it.cell(row)))
                }
                (Some(_), Err(_)) if field.unit.is_some() => continue,
                (Some(mapped), Ok(code)) if field.unit.is_some() => {
                    let code = code.as_deref().or(self.target.default_currency.as_deref());
                    money::convert(mapped.cell(row), field, &mapped.notation, code).map(
                        |(value, amount)| {
                            item.amounts
                                .extend(amount.map(|it| (field.name.clone(), it)));
                            value
                        },
                    )
                }
                (Some(mapped), _) => value::convert(mapped.cell(row), field, &mapped.notation),
                // Without an amount, a tool may pay or refund everything.
                (None, _) if mapped.is_some() && self.target.amount == Some(index) => {
                    invalid("the amount is empty: enter it, or delete the row")
                }
                (None, _) => match &field.fallback {
                    Some(fallback) => Ok(fallback.clone()),
                    None if field.is_required => invalid(format!(
                        "{} is required: enter a value",
                        quoted(&field.name)
                    )),
                    None => continue,
                },
            };
            match converted {
                Ok(value) => insert(&mut item.value, &field.pointer, value),
                Err(unread) => self.reject(&mut rejected, row, mapped, unread),
            }
        }
        if rejected.errors.is_empty() && rejected.problems.is_empty() {
            let mut violations = self.target.violations(&item.value);
            if compact_ibans(&mut item.value, &violations) {
                violations = self.target.violations(&item.value);
            }
            rejected.errors = violations.iter().map(|it| self.explain(row, it)).collect();
        }
        if rejected.errors.is_empty() && rejected.problems.is_empty() {
            Ok(item)
        } else {
            Err(rejected)
        }
    }

    /// Returns the code for the currency field: from its cell, or else from the amount or its header.
    fn currency(&self, row: &Row) -> Result<Option<String>, String> {
        if self.target.currency.is_none() {
            return Ok(None);
        }
        let own = self
            .mapping
            .get(self.target.currency)
            .map(|it| it.cell(row));
        if let Some(cell) = own.filter(|it| !it.is_empty()) {
            let is_code =
                cell.text.len() == 3 && cell.text.bytes().all(|it| it.is_ascii_alphabetic());
            return match (&cell.kind, currency::codes(&cell.text).as_slice()) {
                (CellKind::Unusable(cause), _) => Err((*cause).to_owned()),
                (_, [code]) => Ok(Some((*code).to_owned())),
                (_, []) if is_code && !self.target.declares_amount() => {
                    Ok(Some(cell.text.to_uppercase()))
                }
                _ => Err("not a currency code: write one such as EUR or USD".to_owned()),
            };
        }
        let Some(amount) = self.mapping.get(self.target.amount) else {
            return Ok(None);
        };
        let notation = &amount.notation;
        let markers = [
            currency_of(amount.cell(row)),
            notation.header_currency.clone(),
        ];
        if let Some(code) = markers.iter().flatten().find_map(|it| currency::code(it)) {
            return Ok(Some(code.to_owned()));
        }
        if read_number(amount.cell(row), notation).is_err() {
            // The error in the amount is the one to report.
            return Ok(notation.currencies.first().map(|it| (*it).to_owned()));
        }
        // People often write a currency only in the first row, so the default may not be what they mean.
        let default = self.target.default_currency.as_deref();
        let has_column = self
            .mapping
            .get(self.target.currency)
            .and_then(Mapped::column)
            .is_some();
        if has_column || notation.currencies.iter().any(|it| Some(*it) != default) {
            return Err("the row has no currency: enter it in every row".to_owned());
        }
        Ok(None)
    }

    fn reject(
        &self,
        rejected: &mut Rejected,
        row: &Row,
        mapped: Option<&Mapped<'_>>,
        unread: Unread,
    ) {
        match unread {
            Unread::Invalid(message) => rejected.errors.push(self.error(row, mapped, message)),
            Unread::Ambiguous {
                setting,
                cause,
                choices,
            } => {
                let text = quoted(mapped.map_or("", |it| &it.cell(row).text));
                let location = mapped.and_then(Mapped::column).map(|column| {
                    format!(
                        " on line {}, column {},",
                        row.line,
                        quoted(&self.list.label(column))
                    )
                });
                let message = format!("{text}{} {cause}", location.unwrap_or_default());
                let choices: Vec<_> = choices.iter().map(|(a, b)| (*a, b.as_str())).collect();
                rejected
                    .problems
                    .push(problem(message, Some(setting), &choices));
            }
        }
    }

    fn error(&self, row: &Row, mapped: Option<&Mapped<'_>>, message: String) -> CellError {
        let cell = mapped.map(|it| it.cell(row)).filter(|it| !it.is_empty());
        CellError {
            message,
            column: mapped
                .and_then(Mapped::column)
                .map(|it| self.list.label(it)),
            value: cell.map(|it| shortened(&it.text)),
        }
    }

    fn explain(&self, row: &Row, violation: &SchemaViolation) -> CellError {
        let mapped = self.mapping.mapped.iter().find(|it| {
            let rest = violation.path.strip_prefix(&it.field.pointer);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        });
        let is_digits =
            mapped.is_some_and(|it| it.cell(row).text.bytes().all(|b| b.is_ascii_digit()));
        let is_minor =
            mapped.is_some_and(|it| it.field.unit.is_some() && it.field.unit != it.notation.unit);
        let is_wrong_iban = mapped.is_some_and(|it| {
            it.field.name.to_lowercase().ends_with("iban")
                && !is_iban(&normalize_account(&it.cell(row).text))
        });
        let fix = match violation.keyword.as_str() {
            "pattern" | "minLength" if is_digits => {
                "if leading zeros were lost, format the column as text and enter them again"
            }
            "pattern" | "maxLength" if is_wrong_iban => {
                "this is not a valid IBAN, so check it for typing errors"
            }
            "required" => "enter it, or map a column to it",
            _ if is_minor => "this limit is in the field's unit, not the column's",
            _ => "correct the value",
        };
        self.error(row, mapped, format!("{}: {fix}", violation.message))
    }
}

/// Removes the spaces from each valid IBAN that its field rejects as written. Returns whether there was one.
fn compact_ibans(item: &mut Value, violations: &[SchemaViolation]) -> bool {
    let mut has_changed = false;
    for violation in violations {
        let Some(Value::String(text)) = item.pointer_mut(&violation.path) else {
            continue;
        };
        let account = normalize_account(text);
        if account != *text && is_iban(&account) {
            *text = account;
            has_changed = true;
        }
    }
    has_changed
}

/// Writes a currency code in the letter case that the field expects.
fn currency_value(code: &str, field: &Field, cell: Option<&Cell>) -> Result<Value, Unread> {
    let pattern = field.pattern.as_deref().unwrap_or_default();
    let is_lowercase = if pattern.contains("A-Z") {
        false
    } else {
        pattern.contains("a-z") || cell.is_some_and(|it| it.text == code.to_lowercase())
    };
    let code = if is_lowercase {
        code.to_lowercase()
    } else {
        code.to_owned()
    };
    value::convert(&Cell::of_text(&code), field, &Notation::default())
}

fn insert(item: &mut Value, location: &str, value: Value) {
    let mut place = item;
    for name in pointer::tokens(location) {
        let Value::Object(fields) = place else {
            unreachable!("fields do not contain each other");
        };
        place = fields.entry(name).or_insert_with(|| json!({}));
    }
    *place = value;
}
