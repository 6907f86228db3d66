//! XLSX files that other software wrote. `workbooks/generate.py` describes their content.

use std::io::{Cursor, Write as _};

use expect_test::expect;
use serde_json::json;
use spreadsheet::Error;
use zip::{ZipWriter, write::SimpleFileOptions};

use crate::bank::{check, preview};

const LIBREOFFICE: &[u8] = include_bytes!("../workbooks/libreoffice.xlsx");
const OPENPYXL: &[u8] = include_bytes!("../workbooks/openpyxl.xlsx");
const XLSXWRITER: &[u8] = include_bytes!("../workbooks/xlsxwriter.xlsx");

#[test]
fn a_workbook_is_limited_by_its_unpacked_size() {
    let mut file = Cursor::new(OPENPYXL.to_vec());
    let mut archive = ZipWriter::new_append(&mut file).unwrap();
    let options = SimpleFileOptions::default().compression_level(Some(1));
    archive.start_file("xl/media/image1.bmp", options).unwrap();
    archive.write_all(&vec![0; 32 << 20]).unwrap();
    archive.finish().unwrap();
    assert_eq!(
        preview(file.get_ref(), json!({})),
        Err(Error::TooLargeUnpacked)
    );
}

#[test]
fn a_truncated_workbook_is_an_error() {
    let result = preview(&OPENPYXL[..OPENPYXL.len() / 2], json!({}));
    assert!(matches!(result, Err(Error::Damaged(_))), "{result:?}");
}

#[test]
fn stored_values_formats_and_totals_are_read() {
    check(
        LIBREOFFICE,
        json!({"hiddenRows": "skip", "skipBadRows": true}),
        expect![[r##"
            {"name":"Müller, Söhne","account":"00123456","amount":125050,"currency":"EUR","due":"2026-02-01"}
            {"name":"North Supply","account":"00987654","amount":30,"currency":"EUR","due":"2026-02-03"}
            total 1250.80 EUR
            skipped 1: above the header
            skipped 6: hidden
            skipped 10: a total
            bad 7 ["Account", "1234567890123460000"]: the spreadsheet stored this as a number and lost digits: format the column as text and enter the value again
            bad 8 ["Amount", "#DIV/0!"]: the formula has an error: fix it in the spreadsheet
            bad 9 ["Amount", "2"]: the value is struck through: delete the row, or remove the formatting
            warning: only the sheet “March” was read, because the other sheets have no matching columns
        "##]],
    );
}

#[test]
fn hidden_rows_need_a_decision() {
    check(
        LIBREOFFICE,
        json!({}),
        expect![[r##"
        skipped 1: above the header
        skipped 10: a total
        bad 7 ["Account", "1234567890123460000"]: the spreadsheet stored this as a number and lost digits: format the column as text and enter the value again
        bad 8 ["Amount", "#DIV/0!"]: the formula has an error: fix it in the spreadsheet
        bad 9 ["Amount", "2"]: the value is struck through: delete the row, or remove the formatting
        warning: only the sheet “March” was read, because the other sheets have no matching columns
        problem HiddenRows: the sheet hides or filters out 1 row, starting at line 6
          skip: Skip hidden rows
          include: Include hidden rows
    "##]],
    );
    check(
        LIBREOFFICE,
        json!({"hiddenRows": "include"}),
        expect![[r##"
        total 1257.80 EUR
        skipped 1: above the header
        skipped 10: a total
        bad 7 ["Account", "1234567890123460000"]: the spreadsheet stored this as a number and lost digits: format the column as text and enter the value again
        bad 8 ["Amount", "#DIV/0!"]: the formula has an error: fix it in the spreadsheet
        bad 9 ["Amount", "2"]: the value is struck through: delete the row, or remove the formatting
        warning: only the sheet “March” was read, because the other sheets have no matching columns
    "##]],
    );
}

#[test]
fn a_formula_without_a_result_is_a_bad_row() {
    check(
        OPENPYXL,
        json!({"hiddenRows": "skip", "skipBadRows": true}),
        expect![[r#"
            {"name":"Müller, Söhne","account":"00123456","amount":125050,"currency":"EUR","due":"2026-02-01"}
            total 1250.50 EUR
            skipped 1: above the header
            skipped 6: hidden
            skipped 10: a total
            bad 5 ["Amount", "=…"]: the formula has no saved result: recalculate the file in a spreadsheet application and save it
            bad 7 ["Account", "1234567890123460000"]: the spreadsheet stored this as a number and lost digits: format the column as text and enter the value again
            bad 8 ["Amount", "=…"]: the formula has no saved result: recalculate the file in a spreadsheet application and save it
            bad 9 ["Amount", "2"]: the value is struck through: delete the row, or remove the formatting
            warning: only the sheet “March” was read, because the other sheets have no matching columns
        "#]],
    );
    check(
        XLSXWRITER,
        json!({"sheet": "february", "skipBadRows": true}),
        expect![[r#"
            {"name":"Ann","account":"00000002","amount":1200,"currency":"USD","due":"2026-01-02"}
            total 12.00 USD
            skipped 6: a total
            bad 4 ["Amount", "=…"]: the formula has no saved result: recalculate the file in a spreadsheet application and save it
            bad 5 ["Amount", "5"]: the amount is in $, but the call is in EUR: correct the amount or the currency
        "#]],
    );
}

#[test]
fn several_matching_sheets_need_a_decision() {
    check(
        XLSXWRITER,
        json!({}),
        expect![[r#"
        problem Sheet: the workbook has several sheets that could be the list
          January: January
          February: February
    "#]],
    );
    check(
        XLSXWRITER,
        json!({"sheet": "May"}),
        expect![[r#"
            problem Sheet: the workbook has no sheet “May”
              January: January
              February: February
        "#]],
    );
}
