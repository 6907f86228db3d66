//! Encodings, delimiters and limits of text files.

use expect_test::expect;
use proptest::{prop_assert_eq, proptest};
use serde_json::json;
use spreadsheet::Error;

use crate::bank::{check, items, preview};

#[test]
fn every_way_to_save_a_list_gives_the_same_items() {
    let plain = "name,account,amount\n\"Müller, Söhne\",00123456,1250.50\n";
    let tabs = "name\taccount\tamount\r\nMüller, Söhne\t00123456\t1250,50\r\n";
    let utf16 =
        |text: &str, bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
    let files: [Vec<u8>; 9] = [
        plain.into(),
        format!("\u{feff}{plain}\u{1a}").into(),
        plain.replace('\n', "\r").into(),
        "name, account, amount\n \"Müller, Söhne\", \"00123456\", 1250.50,\n".into(),
        "Name;Account no.;AMOUNT\nMüller, Söhne;00123456;1.250,50\n".into(),
        "sep=:\nname:account:amount\nMüller, Söhne:00123456:1250.50".into(),
        tabs.into(),
        utf16(&format!("\u{feff}{tabs}"), u16::to_be_bytes),
        utf16(tabs, u16::to_le_bytes),
    ];
    let expected = json!({ "name": "Müller, Söhne", "account": "00123456", "amount": 125_050 });
    for file in files {
        let output = preview(&file, json!({})).unwrap();
        assert_eq!(
            items(&output),
            Some(vec![expected.clone()]),
            "{}",
            file.escape_ascii()
        );
    }
}

#[test]
fn the_limits_are_exact() {
    let file = |rows| format!("account,amount\n{}", "00000001,0.01\n".repeat(rows));
    assert_eq!(
        preview(file(10_000), json!({})).unwrap().totals[0].minor,
        10_000
    );
    let long_name = json!({ "values": { "name": "x".repeat(1 << 20) } });
    assert_eq!(preview(file(12), long_name), Err(Error::InputsTooLarge));
    for (file, error) in [
        (file(10_001), Error::TooManyRows),
        (file(500_000), Error::TooManyRows),
        (file(600_000), Error::TooLarge),
        (format!("{}x", ";,|\t".repeat(256)), Error::TooManyCells),
    ] {
        assert_eq!(preview(file, json!({})), Err(error));
    }
}

proptest! {
    #[test]
    fn any_cells_give_a_preview_or_an_error(rows in "([0-9]{1,9}|[-,;.:/\"' €eE+()\n]|Total|é){0,40}") {
        if let Ok(output) = preview(format!("account;amount;due\n{rows}"), json!({ "skipBadRows": true })) {
            let paid: i64 = items(&output).iter().flatten().map(|it| it["amount"].as_i64().unwrap()).sum();
            prop_assert_eq!(paid, output.totals.iter().map(|it| it.minor).sum::<i64>());
        }
    }
}

#[test]
fn an_encoding_is_detected_or_is_a_problem() {
    check(
        b"name;account;amount\nM\xfcller;00000001;5,00 \x80\n",
        json!({}),
        expect![[r#"
            {"name":"Müller","account":"00000001","amount":500,"currency":"EUR"}
            total 5.00 EUR
            warning: the file is not UTF-8, so it was read as Windows-1252: check that “Müller” is spelled correctly
        "#]],
    );
    check(
        b"name;account;amount\n\xc8\xe2\xe0\xed;00000001;5,00\n",
        json!({}),
        expect![[r#"
            problem Encoding: the file is not UTF-8, and its encoding is unclear: choose the correct spelling
              windows-1252: “Èâàí”
              windows-1250: “Čâŕí”
              windows-1251: “Иван”
              windows-1257: “Čāąķ”
              macintosh: “»‚‡Ì”
              gbk: “肉囗”
              euc-kr: “흄陝”
        "#]],
    );
    check(
        b"name;account;amount\n\xc8\xe2\xe0\xed;00000001;5,00\n",
        json!({"encoding": "windows-1251"}),
        expect![[r#"
            {"name":"Иван","account":"00000001","amount":500}
            total 5.00 EUR
        "#]],
    );
    check(
        b"name;account;amount\nM\xc3\xbcller;00000001;5,00\nM\xfcller;00000002;5,00\n",
        json!({}),
        expect![[r#"
            problem Encoding: line 3 is not valid UTF-8: save the file as CSV UTF-8 or XLSX
        "#]],
    );
}

#[test]
fn an_unclosed_quotation_mark_does_not_swallow_rows() {
    check(
        "account,amount,name\n00000001,1.00,\"Ann\n00000002,2.00,Bob\n",
        json!({}),
        expect![[r#"
            error: line 2 opens a quotation mark that is not closed: close or remove it
        "#]],
    );
    check(
        "account,amount,name\n00000001,1.00,\"Ann\n00000002,2.00,\"Bob\"\n",
        json!({}),
        expect![[r#"
            error: line 2 opens a quotation mark that is not closed: close or remove it
        "#]],
    );
}

#[test]
fn other_files_are_named() {
    check(
        "",
        json!({}),
        expect![[r#"
        error: the file has no rows
    "#]],
    );
    check(
        "account,amount\n",
        json!({}),
        expect![[r#"
        problem: the file has no rows below its header
    "#]],
    );
    check(
        b"\xd0\xcf\x11\xe0",
        json!({}),
        expect![[r#"
        error: the file is an XLS workbook, or is protected with a password: save the list as XLSX or CSV
    "#]],
    );
    check(
        b"PK\x03\x04",
        json!({}),
        expect![[r#"
        error: the workbook is damaged (invalid Zip archive: Could not find EOCD): open it in a spreadsheet application and save it again
    "#]],
    );
    check(
        "<html><table>",
        json!({}),
        expect![[r#"
        error: the file is HTML or XML: save the list as XLSX or CSV
    "#]],
    );
}
