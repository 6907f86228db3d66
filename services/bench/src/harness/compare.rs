//! `bench compare`: compares two benchmark reports.

use std::{fs, path::Path};

use client::failure::Failure;
use terminal::screen::Screen;

use crate::{compare, report::Report};

pub fn run(before: &Path, after: &Path, screen: Screen) -> Result<(), Failure> {
    let (old, new) = (read(before)?, read(after)?);
    let compared = compare::figures(&old, &new);
    screen.print_result(&compared, || {
        let rows: Vec<Vec<String>> = compared
            .iter()
            .map(|it| {
                vec![
                    it.figure.to_owned(),
                    format!("{:.3}", it.before),
                    format!("{:.3}", it.after),
                    format!("{:.3}", it.ratio),
                ]
            })
            .collect();
        let table = screen.table(&["figure", "before", "after", "after/before"], &rows);
        if compare::is_comparable(&old, &new) {
            table
        } else {
            format!("{table}\nthe runs were measured under different conditions: see both reports")
        }
    });
    Ok(())
}

fn read(file: &Path) -> Result<Report, Failure> {
    let bytes = fs::read(file)
        .map_err(|error| Failure::Usage(format!("cannot read `{}`: {error}", file.display())))?;
    serde_json::from_slice(&bytes).map_err(|error| {
        Failure::Usage(format!(
            "`{}` is not a `bench --json` report: {error}",
            file.display()
        ))
    })
}
