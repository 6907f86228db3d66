//! Formats the preview of a spreadsheet.

use contracts::{
    operations::batch::{
        AmountUnit, BadRow, Column, FieldMapping, PreviewOutput, PreviewProblem, Setting,
    },
    wording::{count, format_money},
};
use terminal::screen::{Screen, shell_quote};

pub fn render(screen: Screen, preview: &PreviewOutput) -> String {
    let mut lines = Vec::new();
    let mut add = |topic: &str, parts: Vec<String>| {
        if !parts.is_empty() {
            lines.push(screen.labeled(topic, &parts.join(", ")));
        }
    };
    add("sheet", preview.sheet.iter().cloned().collect());
    let ignored = preview.columns.iter().filter(|it| it.ignored);
    add("ignored", ignored.map(describe_column).collect());
    let skipped = preview.skipped_rows.iter();
    let skipped = skipped.map(|it| format!("line {} ({})", it.line, it.reason));
    add("skipped", skipped.collect());
    if preview.rows > 0 {
        let bad = preview.bad_rows.len();
        let mut counts = vec![format!("{} valid", preview.rows)];
        if bad > 0 {
            counts.push(format!("{bad} bad"));
        }
        add("rows", counts);
    }
    add("total", preview.totals.iter().map(format_money).collect());
    for warning in &preview.warnings {
        add("warning", vec![warning.clone()]);
    }
    let bad_rows = preview
        .bad_rows
        .iter()
        .flat_map(|it| describe_bad_row(screen, it));
    let sections = [
        mapping_table(screen, preview),
        bad_rows.collect::<Vec<_>>().join("\n"),
        lines.join("\n"),
    ];
    let sections: Vec<_> = sections.into_iter().filter(|it| !it.is_empty()).collect();
    sections.join("\n\n")
}

fn mapping_table(screen: Screen, preview: &PreviewOutput) -> String {
    let first = preview.sample.first();
    let rows = preview.fields.iter().filter_map(|field| {
        let example = first.and_then(|row| {
            let money = row.amounts.get(&field.name).map(format_money);
            money.or_else(|| row.values.get(&field.name).cloned())
        });
        let source = describe_source(field, &preview.columns)?;
        Some(vec![
            field.name.clone(),
            source,
            example.unwrap_or_default(),
        ])
    });
    let rows: Vec<_> = rows.collect();
    if rows.is_empty() {
        return String::new();
    }
    let example = if first.is_some() { "FIRST ROW" } else { "" };
    screen.table(&["FIELD", "COLUMN", example], &rows)
}

/// Returns `None` for an optional field that stays empty.
fn describe_source(field: &FieldMapping, columns: &[Column]) -> Option<String> {
    let column = columns
        .iter()
        .find(|it| Some(&it.letter) == field.column.as_ref());
    let source = match (column, &field.value) {
        (Some(column), _) => describe_column(column),
        (None, Some(value)) => format!("always {value}"),
        (None, None) if field.from_amount == Some(true) => "from the amount".to_owned(),
        (None, None) if field.required => "missing".to_owned(),
        (None, None) => return None,
    };
    Some(match field.unit {
        Some(AmountUnit::Major) => format!("{source}, in major units"),
        Some(AmountUnit::Minor) => format!("{source}, in minor units"),
        None => source,
    })
}

fn describe_column(column: &Column) -> String {
    match column.name.as_str() {
        "" => format!("column {}", column.letter),
        name => format!("{name} ({})", column.letter),
    }
}

fn describe_bad_row(screen: Screen, row: &BadRow) -> impl Iterator<Item = String> {
    row.errors.iter().map(move |error| {
        let value = error.value.as_ref().map(|it| format!("“{it}”"));
        let cell: Vec<_> = [error.column.clone(), value]
            .into_iter()
            .flatten()
            .collect();
        let text = match cell.as_slice() {
            [] => error.message.clone(),
            _ => format!("{}: {}", cell.join(" "), error.message),
        };
        screen.labeled(&format!("line {}", row.line), &text)
    })
}

/// Explains why the batch cannot start, with the options that settle each cause.
pub fn obstacles(preview: &PreviewOutput) -> String {
    if preview.problems.is_empty() {
        return format!(
            "the file has {}: correct the file, or pass `--skip-bad-rows` to submit only the valid rows",
            count(preview.bad_rows.len() as u64, "bad row")
        );
    }
    let problems: Vec<_> = preview.problems.iter().map(describe_problem).collect();
    problems.join("\n")
}

fn describe_problem(problem: &PreviewProblem) -> String {
    let message = &problem.message;
    let Some(setting) = problem.setting else {
        return message.clone();
    };
    let field = problem.field.as_deref().unwrap_or("FIELD");
    let option = |value: Option<&str>| {
        let value = |placeholder: &str| value.map_or_else(|| placeholder.to_owned(), shell_quote);
        match setting {
            Setting::List => format!("`--rows {}=FILE`", value("LIST")),
            Setting::Params => "`--param NAME=VALUE`".to_owned(),
            Setting::Columns if !problem.choices.is_empty() => {
                format!("`--column {field}={}`", value(""))
            }
            Setting::Columns => format!("`--column {field}=COLUMN` or `--set {field}=VALUE`"),
            Setting::Sheet => format!("`--sheet {}`", value("NAME")),
            Setting::HeaderLine => "`--header-line N`".to_owned(),
            Setting::Encoding => format!("`--encoding {}`", value("NAME")),
            Setting::Decimal => format!("`--decimal {}`", value("MARK")),
            Setting::DateOrder => format!("`--date-order {}`", value("ORDER")),
            Setting::TimeZone => "`--time-zone ZONE`, such as Europe/Berlin".to_owned(),
            Setting::AmountUnit => format!("`--amount-unit {}`", value("UNIT")),
            Setting::HiddenRows => format!("`--hidden-rows {}`", value("ACTION")),
        }
    };
    if problem.choices.is_empty() {
        return format!("{message}; pass {}", option(None));
    }
    let choices = problem.choices.iter().map(|choice| {
        let option = option(Some(&choice.value));
        if choice.label == choice.value {
            option
        } else {
            format!("{option}  {}", choice.label)
        }
    });
    format!(
        "{message}; pass one of:\n{}",
        choices.collect::<Vec<_>>().join("\n")
    )
}
