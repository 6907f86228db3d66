//! The source of each field: a column, or one value for all rows.

use std::collections::BTreeMap;

use contracts::operations::batch::{
    Column, FieldMapping, PreviewInput, PreviewOutput, PreviewProblem, Setting,
};

use crate::{
    Error,
    field::{Field, Heading},
    layout::List,
    name,
    notation::{self, Notation},
    problem, quoted, shortened,
    table::{Cell, Row, letter},
    target::Target,
};

pub struct Mapping<'a> {
    /// The fields that have a source, in the order of the schema.
    pub mapped: Vec<Mapped<'a>>,
}

pub struct Mapped<'a> {
    /// The index in the target's fields.
    pub index: usize,
    pub field: &'a Field,
    pub source: Source,
    pub notation: Notation,
}

#[derive(Debug, Clone)]
pub enum Source {
    Column(usize),
    Fixed(Cell),
}

impl Mapped<'_> {
    pub const fn column(&self) -> Option<usize> {
        match self.source {
            Source::Column(column) => Some(column),
            Source::Fixed(_) => None,
        }
    }

    pub fn cell<'r>(&'r self, row: &'r Row) -> &'r Cell {
        match &self.source {
            Source::Column(column) => row.cell(*column),
            Source::Fixed(cell) => cell,
        }
    }
}

impl<'a> Mapping<'a> {
    /// Maps the fields, and reports the mapping and its problems in `output`.
    pub fn of(
        list: &List,
        target: &'a Target<'_>,
        input: &PreviewInput,
        output: &mut PreviewOutput,
    ) -> Result<Self, Error> {
        let mut sources = requested_sources(list, &target.fields, input, &mut output.problems)?;
        match_by_name(list, &target.fields, &mut sources, &mut output.problems);
        let is_amount_undecided = target.amount.is_some_and(|it| !sources.contains_key(&it));
        let mapped = sources.into_iter().filter_map(|(index, source)| {
            Some(Mapped {
                index,
                field: target.fields.get(index)?,
                source: source?,
                notation: Notation::default(),
            })
        });
        let mut mapping = Self {
            mapped: mapped.collect(),
        };
        notation::infer(&mut mapping.mapped, list, input)?;
        mapping.report(list, target, output);
        if is_amount_undecided && output.problems.is_empty() {
            output
                .problems
                .extend(missing_amount(target, &output.columns));
        }
        Ok(mapping)
    }

    pub fn get(&self, index: Option<usize>) -> Option<&Mapped<'a>> {
        self.mapped.iter().find(|it| Some(it.index) == index)
    }

    fn report(&self, list: &List, target: &Target<'_>, output: &mut PreviewOutput) {
        let is_used = |column| {
            let mut rows = list.rows.iter().chain([&list.header]);
            rows.any(|row| !row.cell(column).is_empty())
        };
        let columns = (0..list.columns())
            .filter(|it| is_used(*it))
            .map(|column| Column {
                letter: letter(column),
                name: shortened(&list.header.cell(column).text),
                ignored: self.mapped.iter().all(|it| it.column() != Some(column)),
            });
        output.columns = columns.collect();
        let amount = self.get(target.amount);
        for (index, field) in target.fields.iter().enumerate() {
            let mapped = self.get(Some(index));
            let is_from_amount = mapped.is_none()
                && target.currency == Some(index)
                && amount.is_some_and(|it| !it.notation.currencies.is_empty());
            let is_required = field.is_required && field.fallback.is_none();
            let is_reported = output
                .problems
                .iter()
                .any(|it| it.field.as_ref() == Some(&field.name));
            if is_required && mapped.is_none() && !is_from_amount && !is_reported {
                let message = format!(
                    "no column matches the required field {}",
                    quoted(&field.name)
                );
                output.problems.push(field_problem(field, message));
            }
            output.fields.push(FieldMapping {
                name: field.name.clone(),
                required: is_required,
                title: field.title.clone(),
                column: mapped.and_then(Mapped::column).map(letter),
                value: mapped.and_then(|it| match &it.source {
                    Source::Fixed(cell) => Some(cell.text.clone()),
                    Source::Column(_) => None,
                }),
                unit: mapped.and_then(|it| it.notation.unit),
                from_amount: is_from_amount.then_some(true),
            });
        }
        if output.problems.is_empty() && self.mapped.iter().all(|it| it.column().is_none()) {
            let message = "no column matches a field: choose at least one";
            output
                .problems
                .push(problem(message, Some(Setting::Columns), &[]));
        }
    }
}

/// The source of each field that is decided, by index. `None` is a field that must stay empty.
type Sources = BTreeMap<usize, Option<Source>>;

fn requested_sources(
    list: &List,
    fields: &[Field],
    input: &PreviewInput,
    problems: &mut Vec<PreviewProblem>,
) -> Result<Sources, Error> {
    let mut sources = Sources::new();
    let mut add = |index, name: &str, source| match sources.insert(index, source) {
        None => Ok(()),
        Some(_) => Err(Error::Input {
            input: "columns",
            message: format!("the field {} has two sources: remove one", quoted(name)),
        }),
    };
    for (name, value) in input.values.iter().flatten() {
        let (index, _) = find_field(fields, name, "values")?;
        add(index, name, Some(Source::Fixed(Cell::of_text(value))))?;
    }
    for (name, wanted) in input.columns.iter().flatten() {
        let (index, field) = find_field(fields, name, "columns")?;
        let column = find_column(list, wanted).unwrap_or_else(|message| {
            problems.push(field_problem(field, message));
            None
        });
        add(index, name, column.map(Source::Column))?;
    }
    Ok(sources)
}

fn find_field<'f>(
    fields: &'f [Field],
    name: &str,
    input: &'static str,
) -> Result<(usize, &'f Field), Error> {
    if let Some(exact) = fields.iter().enumerate().find(|(_, it)| it.name == name) {
        return Ok(exact);
    }
    let heading = Heading::of(name);
    let mut similar = fields
        .iter()
        .enumerate()
        .filter(|(_, it)| it.distance(&heading).is_some());
    if let (Some(only), None) = (similar.next(), similar.next()) {
        return Ok(only);
    }
    let names: Vec<_> = fields.iter().take(30).map(|it| it.name.as_str()).collect();
    Err(Error::Input {
        input,
        message: format!(
            "unknown field {}: use one of {}",
            quoted(name),
            names.join(", ")
        ),
    })
}

/// Finds a column by letter or by name. Returns `None` for an empty string.
fn find_column(list: &List, wanted: &str) -> Result<Option<usize>, String> {
    if wanted.is_empty() {
        return Ok(None);
    }
    let columns = 0..list.columns();
    if let Some(column) = columns.clone().find(|it| letter(*it) == wanted) {
        return Ok(Some(column));
    }
    let key = name::key(wanted);
    let named: Vec<_> = columns
        .filter(|it| {
            let name = &list.header.cell(*it).text;
            name == wanted || (!key.is_empty() && name::key(name) == key)
        })
        .collect();
    match named.as_slice() {
        [only] => Ok(Some(*only)),
        [] => Err(format!("the file has no column {}", quoted(wanted))),
        several => Err(format!(
            "columns {} are all named {}: choose one by its letter",
            letters(several),
            quoted(wanted)
        )),
    }
}

/// Matches the remaining fields and columns, closest names first. A tie is a problem.
fn match_by_name(
    list: &List,
    fields: &[Field],
    sources: &mut Sources,
    problems: &mut Vec<PreviewProblem>,
) {
    let mut candidates = Vec::new();
    for (column, cell) in list.header.filled() {
        let heading = Heading::of(&cell.text);
        for (index, field) in fields.iter().enumerate() {
            let distance = field.distance(&heading);
            candidates.extend(distance.map(|it| ((it, !field.is_required), index, column)));
        }
    }
    candidates.sort_unstable();
    for equally_close in candidates.chunk_by(|a, b| a.0 == b.0) {
        let is_taken = |column| {
            let mut taken = sources.values().flatten();
            taken.any(|it| matches!(it, Source::Column(other) if *other == column))
        };
        let open: Vec<_> = (equally_close.iter())
            .filter(|(_, index, column)| !sources.contains_key(index) && !is_taken(*column))
            .map(|(_, index, column)| (*index, *column))
            .collect();
        for of_field in open.chunk_by(|a, b| a.0 == b.0) {
            let Some((index, column)) = of_field.first().copied() else {
                continue;
            };
            let Some(field) = fields.get(index) else {
                continue;
            };
            let columns: Vec<_> = of_field.iter().map(|it| it.1).collect();
            let name = quoted(&field.name);
            let tie = if columns.len() > 1 {
                Some(format!(
                    "columns {} all match the field {name}",
                    letters(&columns)
                ))
            } else if open.iter().filter(|it| it.1 == column).count() > 1 {
                let label = quoted(&list.label(column));
                Some(format!(
                    "the column {label} matches {name} and another field"
                ))
            } else {
                None
            };
            sources.insert(index, tie.is_none().then_some(Source::Column(column)));
            problems.extend(tie.map(|message| field_problem(field, message)));
        }
    }
}

/// Without its optional amount, a tool may pay or refund everything, so an ignored column must not hide one.
fn missing_amount(target: &Target<'_>, columns: &[Column]) -> Option<PreviewProblem> {
    let field = target.fields.get(target.amount?)?;
    let ignored = columns.iter().filter(|it| it.ignored);
    let mut choices: Vec<_> = ignored
        .map(|it| {
            (
                it.letter.as_str(),
                if it.name.is_empty() {
                    &it.letter
                } else {
                    &it.name
                }
                .as_str(),
            )
        })
        .collect();
    if choices.is_empty() {
        return None;
    }
    choices.push(("", "Send no amount"));
    let message = format!("no column matches the amount {}", quoted(&field.name));
    Some(PreviewProblem {
        field: Some(field.name.clone()),
        ..problem(message, Some(Setting::Columns), &choices)
    })
}

fn letters(columns: &[usize]) -> String {
    let letters: Vec<_> = columns.iter().copied().map(letter).collect();
    letters.join(", ")
}

fn field_problem(field: &Field, message: String) -> PreviewProblem {
    PreviewProblem {
        field: Some(field.name.clone()),
        ..problem(message, Some(Setting::Columns), &[])
    }
}
