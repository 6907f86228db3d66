//! Distinguishes items from totals, notes and repeated headers. A row that may be a total is never an item.

use crate::{
    layout::List,
    mapping::{Mapped, Mapping},
    name,
    table::{CellKind, Row},
    target::Target,
    value::{currency, decimal::Decimal, read_number},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Item,
    Total,
    /// The row may be a total or an item, so the user must decide.
    Suspect,
    /// Contains the reason.
    Skipped(&'static str),
}

const TOTAL_WORDS: [&str; 36] = [
    "total",
    "totals",
    "subtotal",
    "sum",
    "summe",
    "gesamt",
    "gesamtsumme",
    "gesamtbetrag",
    "insgesamt",
    "zwischensumme",
    "ergebnis",
    "gesamtergebnis",
    "totale",
    "totaal",
    "subtotaal",
    "totalt",
    "totaux",
    "somme",
    "suma",
    "summa",
    "soma",
    "razem",
    "celkem",
    "osszesen",
    "yhteensa",
    "toplam",
    "viso",
    "kokku",
    "итого",
    "всего",
    "разом",
    "合計",
    "合计",
    "总计",
    "小計",
    "합계",
];

/// Words that can accompany a total without making it a name.
const QUALIFIERS: [&str; 11] = [
    "grand", "sub", "sous", "general", "amount", "is", "net", "overall", "rows", "items",
    "payments",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Label {
    /// Such as `Grand total:` or `Total EUR`.
    Exact,
    /// Such as `Berlin total`, but also `Total Energies`.
    Partial,
}

/// Returns the role of each row, and warns if a total does not match the items.
pub fn classify(
    list: &List,
    target: &Target<'_>,
    mapping: &Mapping<'_>,
    warnings: &mut Vec<String>,
) -> Vec<Role> {
    let columns = || mapping.mapped.iter().filter(|it| it.column().is_some());
    let amount = columns().find(|it| Some(it.index) == target.amount);
    let details =
        columns().filter(|it| !it.field.is_numeric() && Some(it.index) != target.currency);
    let mut classifier = Classifier {
        header: &list.header,
        summed: amount.or_else(|| columns().rev().find(|it| it.field.is_numeric())),
        details: details.collect(),
        has_several_columns: columns().count() > 1,
        overall: Sum::default(),
        section: Sum::default(),
    };
    let last_full = list.rows.iter().rposition(|it| it.filled().count() > 1);
    let mut roles = Vec::new();
    let mut totals = Vec::new();
    let mut previous_line = list.header.line;
    let mut is_in_footer = false;
    for (index, row) in list.rows.iter().enumerate() {
        let is_detached =
            row.line - previous_line.min(row.line) > 1 || roles.last() == Some(&Role::Total);
        is_in_footer |= is_detached && last_full.is_some_and(|it| index > it);
        let value = classifier.value(row);
        let role = classifier.role(row, value, is_in_footer);
        match role {
            Role::Item => {
                if Some(index) == last_full
                    && classifier.overall.rows > 2
                    && classifier.overall.equals(value)
                {
                    warnings.push(format!(
                        "line {} equals the sum of the rows above it: delete it if it is a total",
                        row.line
                    ));
                }
                classifier.overall.add(value);
                classifier.section.add(value);
            }
            Role::Total => {
                totals.push((row.line, value));
                classifier.section = Sum::default();
            }
            Role::Suspect | Role::Skipped(_) => {}
        }
        roles.push(role);
        previous_line = row.line;
    }
    if let [(line, Some(stated))] = totals.as_slice()
        && let Some(actual) = classifier.overall.value
        && actual != *stated
    {
        warnings.push(format!(
            "the total on line {line} is {stated}, but the rows add up to {actual}"
        ));
    }
    roles
}

struct Classifier<'a> {
    header: &'a Row,
    /// The column that a total would add up.
    summed: Option<&'a Mapped<'a>>,
    /// The columns that identify an item, and that a total leaves empty.
    details: Vec<&'a Mapped<'a>>,
    has_several_columns: bool,
    overall: Sum,
    /// The items since the last total.
    section: Sum,
}

impl Classifier<'_> {
    fn value(&self, row: &Row) -> Option<Decimal> {
        let summed = self.summed?;
        let value = read_number(summed.cell(row), &summed.notation).ok()?;
        Some(value.without_noise())
    }

    fn role(&self, row: &Row, value: Option<Decimal>, is_in_footer: bool) -> Role {
        let header = self.header.cells.iter().map(|it| &it.text);
        if header.eq(row.cells.iter().map(|it| &it.text)) {
            return Role::Skipped("repeats the header");
        }
        if self.summed.is_some_and(|it| it.cell(row).sums_column) {
            return Role::Total;
        }
        let label = self.label(row);
        let label_column = label.map(|(column, _)| column);
        let mut details = self.details.iter().filter(|it| it.column() != label_column);
        let is_anonymous = details.clone().all(|it| it.cell(row).is_empty());
        let is_bare =
            is_anonymous || details.any(|it| it.field.is_required && it.cell(row).is_empty());
        let is_sum = self.overall.equals(value) || self.section.equals(value);
        let is_first_cell = row.filled().next().map(|(column, _)| column) == label_column;
        match label.map(|(_, label)| label) {
            Some(Label::Exact) if is_bare || (is_first_cell && is_sum) => Role::Total,
            Some(Label::Exact) if is_first_cell => Role::Suspect,
            Some(Label::Partial) if is_bare && is_sum => Role::Total,
            Some(Label::Partial) if is_anonymous && value.is_some() => Role::Suspect,
            Some(Label::Partial) if is_first_cell && is_sum && self.section.rows > 1 => {
                Role::Suspect
            }
            _ if value.is_none() && self.is_note(row, is_in_footer) => Role::Skipped("a note"),
            None if is_anonymous && is_sum && self.has_required_details() => Role::Total,
            None if is_anonymous && is_sum && !self.details.is_empty() => Role::Suspect,
            Some(_) | None => Role::Item,
        }
    }

    fn has_required_details(&self) -> bool {
        self.details.iter().any(|it| it.field.is_required)
    }

    /// Returns the first cell that names a total, unless it is an allowed value of its field.
    fn label(&self, row: &Row) -> Option<(usize, Label)> {
        let has_choices = |column| {
            let mut details = self.details.iter();
            details.any(|it| it.column() == Some(column) && !it.field.choices.is_empty())
        };
        row.filled()
            .filter(|(column, cell)| matches!(cell.kind, CellKind::Text) && !has_choices(*column))
            .find_map(|(column, cell)| Some((column, read_label(&cell.text)?)))
    }

    fn is_note(&self, row: &Row, is_in_footer: bool) -> bool {
        let text = &row.cell(0).text;
        let is_comment = text.starts_with("# ");
        let is_rule = row
            .filled()
            .all(|(_, it)| it.text.chars().all(|c| "-=_*".contains(c)));
        let is_alone = self.has_several_columns && row.filled().count() == 1;
        is_rule || (is_alone && (is_in_footer || is_comment))
    }
}

fn read_label(text: &str) -> Option<Label> {
    let words = name::words(text);
    let is_total = |word: &String| TOTAL_WORDS.contains(&word.as_str());
    let is_qualifier = |word: &String| {
        QUALIFIERS.contains(&word.as_str())
            || word.bytes().all(|it| it.is_ascii_digit())
            || !currency::codes(word).is_empty()
    };
    if !words.iter().any(is_total) {
        None
    } else if words.iter().all(|it| is_total(it) || is_qualifier(it)) {
        Some(Label::Exact)
    } else {
        Some(Label::Partial)
    }
}

struct Sum {
    rows: usize,
    /// `None` once a row has no readable number.
    value: Option<Decimal>,
}

impl Default for Sum {
    fn default() -> Self {
        Self {
            rows: 0,
            value: Some(Decimal::default()),
        }
    }
}

impl Sum {
    fn add(&mut self, value: Option<Decimal>) {
        self.rows += 1;
        self.value = self.value.zip(value).and_then(|(sum, it)| sum.plus(it));
    }

    fn equals(&self, value: Option<Decimal>) -> bool {
        self.rows > 0 && value.is_some() && self.value == value
    }
}
