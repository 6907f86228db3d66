//! Converts all rows, and collects the totals, bad rows and warnings of the preview.

use std::collections::{BTreeMap, HashMap};

use compiler::{binding::json_size, draft::control::ITEMS_MAX};
use contracts::{
    facts::Amount,
    operations::batch::{
        BadRow, CellError, HiddenRows, PreviewInput, PreviewOutput, PreviewProblem, SampleRow,
        Setting, SkippedRow,
    },
    size::INPUT_BYTES_MAX,
    wording::{NO_CURRENCY, count},
};
use serde_json::Value;

use crate::{
    Error,
    field::Kind,
    item::{Converter, Item},
    layout::List,
    mapping::Mapping,
    name, problem, quoted,
    role::{self, Role},
    table::Row,
    target::Target,
    value::{currency, display, money},
};

const SAMPLE_ROWS: usize = 5;

/// The number of errors that are reported for one row. It bounds the size of the response.
const ROW_ERRORS_MAX: usize = 4;

pub const fn empty() -> PreviewOutput {
    PreviewOutput {
        problems: Vec::new(),
        warnings: Vec::new(),
        sheets: Vec::new(),
        columns: Vec::new(),
        fields: Vec::new(),
        rows: 0,
        totals: Vec::new(),
        sample: Vec::new(),
        bad_rows: Vec::new(),
        skipped_rows: Vec::new(),
        sheet: None,
        header_line: None,
        submission: None,
    }
}

/// Returns the valid items. While a problem is open, there are none, because their totals would be misleading.
pub fn convert_rows(
    list: &List,
    target: &Target<'_>,
    mapping: &Mapping<'_>,
    input: &PreviewInput,
    output: &mut PreviewOutput,
) -> Result<Vec<Value>, Error> {
    if !output.problems.is_empty() {
        return Ok(Vec::new());
    }
    let converter = Converter {
        list,
        target,
        mapping,
    };
    let candidates = select_rows(&converter, input, output);
    if candidates.len() > ITEMS_MAX as usize {
        return Err(Error::TooManyRows);
    }
    let fixed_values = input.values.iter().flatten().map(|(_, it)| it.len());
    let shared_bytes = target.shared_bytes() + fixed_values.sum::<usize>();
    check_size(shared_bytes.saturating_mul(candidates.len()))?;
    let usual_width = usual_width(list);
    let mut bytes = 0;
    let mut items = Vec::new();
    for (row, role) in candidates {
        let mut errors = match row_error(row, role, list, usual_width) {
            Some(error) => vec![error],
            None => match converter.convert(row) {
                Ok(item) => {
                    bytes += json_size(&item.value);
                    check_size(bytes)?;
                    items.push((row, item));
                    continue;
                }
                Err(rejected) => {
                    add_new_problems(&mut output.problems, rejected.problems);
                    rejected.errors
                }
            },
        };
        errors.truncate(ROW_ERRORS_MAX);
        if !errors.is_empty() {
            let line = row.line;
            output.bad_rows.push(BadRow { line, errors });
        }
    }
    check_undeclared_currency(&items, mapping, output);
    if !output.problems.is_empty() {
        return Ok(Vec::new());
    }
    if items.is_empty() {
        let message = if output.bad_rows.is_empty() {
            "the file has no rows below its header"
        } else {
            "no row is valid: check the columns"
        };
        output.problems.push(problem(message, None, &[]));
    }
    output.rows = u32::try_from(items.len()).unwrap_or(u32::MAX);
    let first = items.iter().take(SAMPLE_ROWS);
    output.sample = first.map(|(row, item)| sample(row, item, target)).collect();
    add_totals(&items, target, output);
    output.warnings.extend(duplicate_warning(&items));
    output.warnings.extend(column_warnings(&items, &converter));
    Ok(items.into_iter().map(|(_, item)| item.value).collect())
}

const fn check_size(bytes: usize) -> Result<(), Error> {
    if bytes > INPUT_BYTES_MAX {
        return Err(Error::InputsTooLarge);
    }
    Ok(())
}

/// Returns the rows that are or may be items, and reports the others.
fn select_rows<'a>(
    converter: &Converter<'a>,
    input: &PreviewInput,
    output: &mut PreviewOutput,
) -> Vec<(&'a Row, Role)> {
    let list = converter.list;
    let roles = role::classify(
        list,
        converter.target,
        converter.mapping,
        &mut output.warnings,
    );
    let mut selected = Vec::new();
    for (row, role) in list.rows.iter().zip(roles) {
        let reason = match role {
            Role::Total => "a total",
            Role::Skipped(reason) => reason,
            _ if row.is_hidden && input.hidden_rows == Some(HiddenRows::Skip) => "hidden",
            Role::Item | Role::Suspect => {
                selected.push((row, role));
                continue;
            }
        };
        output.skipped_rows.push(SkippedRow {
            line: row.line,
            reason: reason.to_owned(),
        });
    }
    let mut hidden = selected.iter().filter(|(row, _)| row.is_hidden);
    if input.hidden_rows.is_none()
        && let Some((first, _)) = hidden.next()
    {
        let message = format!(
            "the sheet hides or filters out {}, starting at line {}",
            count(hidden.count() as u64 + 1, "row"),
            first.line
        );
        let choices = [
            ("skip", "Skip hidden rows"),
            ("include", "Include hidden rows"),
        ];
        output
            .problems
            .push(problem(message, Some(Setting::HiddenRows), &choices));
    }
    selected
}

/// Returns the number of fields that the lines of a CSV file should have.
fn usual_width(list: &List) -> Option<usize> {
    let mut widths: Vec<_> = list.rows.iter().filter_map(|it| it.width).collect();
    widths.sort_unstable();
    // Some programs end every line but the header with a delimiter.
    let median = widths.get(widths.len().saturating_sub(1) / 2).copied();
    median.max(list.header.width)
}

/// Returns the error of a row whose cells cannot be trusted, whatever their values.
fn row_error(row: &Row, role: Role, list: &List, usual_width: Option<usize>) -> Option<CellError> {
    let is_shifted =
        row.width > usual_width || list.header.width.is_some_and(|it| row.cells.len() > it);
    let message = if role == Role::Suspect {
        "the row looks like a total: delete it, or write the full name if it is not one"
    } else if is_shifted {
        "the row has more values than there are columns: put values that contain the delimiter in quotation marks"
    } else {
        return None;
    };
    let cells: Vec<_> = row.filled().map(|(_, it)| it.text.as_str()).collect();
    Some(CellError {
        message: message.to_owned(),
        column: None,
        value: Some(crate::shortened(&cells.join(" | "))),
    })
}

/// Keeps the first problem for each setting.
fn add_new_problems(known: &mut Vec<PreviewProblem>, found: Vec<PreviewProblem>) {
    for problem in found {
        if known.iter().all(|it| it.setting != problem.setting) {
            known.push(problem);
        }
    }
}

fn sample(row: &Row, item: &Item, target: &Target<'_>) -> SampleRow {
    let values = target.fields.iter().filter_map(|field| {
        Some((
            field.name.clone(),
            display(item.value.pointer(&field.pointer)?),
        ))
    });
    SampleRow {
        line: row.line,
        values: values.collect(),
        amounts: item.amounts.clone(),
    }
}

fn add_totals(items: &[(&Row, Item)], target: &Target<'_>, output: &mut PreviewOutput) {
    let main = target.amount.and_then(|it| target.fields.get(it));
    let mut totals: BTreeMap<String, i64> = BTreeMap::new();
    let mut unknown = 0;
    for (_, item) in items {
        let amounts = match main {
            Some(field) if !target.declares_amount() => {
                vec![item.amounts.get(&field.name).cloned()]
            }
            Some(_) | None => target.amounts(&item.value),
        };
        unknown += u64::from(amounts.contains(&None));
        for Amount { minor, currency } in amounts.into_iter().flatten() {
            let total = totals.entry(currency).or_default();
            *total = total.saturating_add(minor);
        }
    }
    if unknown > 0 {
        output.warnings.push(format!(
            "no total includes {} with an unknown amount or currency",
            count(unknown, "row")
        ));
    }
    if target.may_skip_rows() {
        let warning = "the playbook has a condition, so it may skip rows that are counted here";
        output.warnings.push(warning.to_owned());
    }
    let totals = totals.into_iter();
    output.totals = totals
        .map(|(currency, minor)| Amount { minor, currency })
        .collect();
}

/// A tool without a currency receives only the numbers, so all of them must be in the same one.
fn check_undeclared_currency(
    items: &[(&Row, Item)],
    mapping: &Mapping<'_>,
    output: &mut PreviewOutput,
) {
    let mut first_lines = BTreeMap::new();
    for (row, item) in items {
        for mapped in &mapping.mapped {
            let amount = item.amounts.get(&mapped.field.name);
            if amount.is_some_and(|it| it.currency == NO_CURRENCY) {
                for marker in money::markers(mapped.cell(row), &mapped.notation) {
                    first_lines.entry(marker).or_insert(row.line);
                }
            }
        }
    }
    // `$` agrees with both `USD` and `CAD`, so the others are compared with the most specific marker.
    let specific =
        (first_lines.iter()).min_by_key(|(it, line)| (currency::codes(it).len(), **line));
    let Some((marker, line)) = specific else {
        return;
    };
    let codes = currency::codes(marker);
    let differs =
        |it: &String| it != marker && !currency::codes(it).iter().any(|it| codes.contains(it));
    match first_lines.iter().find(|(it, _)| differs(it)) {
        Some((other, other_line)) => {
            let message = format!(
                "line {line} is in {marker} and line {other_line} is in {other}, but the tool has no currency: keep \
                 only the rows in the currency that it uses"
            );
            output.problems.push(problem(message, None, &[]));
        }
        None => output.warnings.push(format!(
            "the amounts are in {marker}, but the tool has no currency: check that it uses the same one"
        )),
    }
}

fn duplicate_warning(items: &[(&Row, Item)]) -> Option<String> {
    let mut first_lines = HashMap::new();
    let mut repeats = items.iter().filter_map(|(row, item)| {
        let first = *first_lines.entry(&item.value).or_insert(row.line);
        (first != row.line).then_some((row.line, first))
    });
    let (line, first) = repeats.next()?;
    let others = match repeats.count() as u64 {
        0 => String::new(),
        more => format!(", like {} further down", count(more, "repeated row")),
    };
    Some(format!(
        "line {line} repeats line {first}{others}: identical rows all run"
    ))
}

fn column_warnings(items: &[(&Row, Item)], converter: &Converter<'_>) -> Vec<String> {
    let mut warnings = Vec::new();
    for mapped in &converter.mapping.mapped {
        let field = mapped.field;
        if field.unit.is_none() && field.kind == Kind::Integer && field.has_stem(name::AMOUNT) {
            warnings.push(format!(
                "the tool does not declare the unit of {}, so the numbers are sent as written: check whether it expects cents",
                quoted(&field.name)
            ));
        }
        let digits = items.iter().filter_map(|(row, item)| {
            let text = item.value.pointer(&field.pointer)?.as_str()?;
            text.bytes()
                .all(|it| it.is_ascii_digit())
                .then_some((row.line, text))
        });
        let padded = digits
            .clone()
            .find(|(_, it)| it.len() > 1 && it.starts_with('0'));
        let short = padded.and_then(|(_, padded)| {
            digits
                .clone()
                .find(|(_, it)| it.len() < padded.len() && !it.starts_with('0'))
        });
        warnings.extend(short.map(|(line, text)| {
            format!(
                "{} on line {line} may have lost leading zeros, which other rows have",
                quoted(text)
            )
        }));
    }
    warnings
}
