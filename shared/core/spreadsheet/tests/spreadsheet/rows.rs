//! Rows that are not items.

use expect_test::expect;
use serde_json::json;

use crate::bank::check;

#[test]
fn titles_totals_and_notes_are_skipped() {
    check(
        "Payouts,,\nCurrency:,EUR,\n\nname,account,amount\nAnn,00000001,10.00\nBob,00000002,20.00\nSubtotal,,30.00\n,,\nname,account,amount\nCy,00000003,5.00\n,,35.00\n\nPrinted on Monday\n",
        json!({}),
        expect![[r#"
            {"name":"Ann","account":"00000001","amount":1000}
            {"name":"Bob","account":"00000002","amount":2000}
            {"name":"Cy","account":"00000003","amount":500}
            total 35.00 EUR
            skipped 1: above the header
            skipped 2: above the header
            skipped 7: a total
            skipped 9: repeats the header
            skipped 11: a total
            skipped 13: a note
        "#]],
    );
}

#[test]
fn a_total_is_not_paid_even_if_it_is_a_valid_row() {
    check(
        "account,amount\n00000001,10.00\n00000002,20.00\nGrand total:,31.00\n",
        json!({}),
        expect![[r#"
            {"account":"00000001","amount":1000}
            {"account":"00000002","amount":2000}
            total 30.00 EUR
            skipped 4: a total
            warning: the total on line 4 is 31, but the rows add up to 30
        "#]],
    );
    check(
        "name,account,amount\nAnn,00000001,10.00\nBob,00000002,20.00\nTotal,2 payments,30.00\n",
        json!({}),
        expect![[r#"
            {"name":"Ann","account":"00000001","amount":1000}
            {"name":"Bob","account":"00000002","amount":2000}
            total 30.00 EUR
            skipped 4: a total
        "#]],
    );
    check(
        "name,account,amount\nAnn,00000001,10.00\nBob,00000002,20.00\nTotal,00000003,31.00\n",
        json!({}),
        expect![[r#"
            total 30.00 EUR
            bad 4 ["-", "Total | 00000003 | 31.00"]: the row looks like a total: delete it, or write the full name if it is not one
        "#]],
    );
    check(
        "account,amount\n00000001,10.00\nTotal for Berlin,11.00\n",
        json!({}),
        expect![[r#"
            total 10.00 EUR
            bad 3 ["-", "Total for Berlin | 11.00"]: the row looks like a total: delete it, or write the full name if it is not one
        "#]],
    );
}

#[test]
fn a_payee_is_not_mistaken_for_a_total() {
    check(
        "name,account,amount\nAnn,00000001,10.00\nBob,00000002,20.00\nCy,00000003,30.00\nTotal Energies,00000004,5.00\n",
        json!({}),
        expect![[r#"
            {"name":"Ann","account":"00000001","amount":1000}
            {"name":"Bob","account":"00000002","amount":2000}
            {"name":"Cy","account":"00000003","amount":3000}
            {"name":"Total Energies","account":"00000004","amount":500}
            total 65.00 EUR
        "#]],
    );
}

#[test]
fn bad_rows_block_the_batch_unless_they_are_skipped() {
    check(
        "name,account,amount\nAnn,00000001,10.00\nBob,00000002,20.00\nCy\n",
        json!({}),
        expect![[r#"
            total 30.00 EUR
            bad 4 ["account", "-"]: “account” is required: enter a value
            bad 4 ["amount", "-"]: the amount is empty: enter it, or delete the row
        "#]],
    );
    check(
        "name,account,amount\nAnn,00000001,10.00\nBob,00000002,20.00\nCy\n",
        json!({"skipBadRows": true}),
        expect![[r#"
            {"name":"Ann","account":"00000001","amount":1000}
            {"name":"Bob","account":"00000002","amount":2000}
            total 30.00 EUR
            bad 4 ["account", "-"]: “account” is required: enter a value
            bad 4 ["amount", "-"]: the amount is empty: enter it, or delete the row
        "#]],
    );
}

#[test]
fn an_unquoted_decimal_comma_does_not_shorten_an_amount() {
    check(
        "name,account,amount\nAnn,00000001,10.00\nBob,00000002,20.00\nCy,00000003,1250,50\n",
        json!({}),
        expect![[r#"
            total 30.00 EUR
            ignored D 
            bad 4 ["-", "Cy | 00000003 | 1250 | 50"]: the row has more values than there are columns: put values that contain the delimiter in quotation marks
        "#]],
    );
    check(
        "account,amount,name\n00000001,1.00,\n00000002,2.00,\n00000003,1250,50,\n",
        json!({}),
        expect![[r#"
            total 3.00 EUR
            bad 4 ["-", "00000003 | 1250 | 50"]: the row has more values than there are columns: put values that contain the delimiter in quotation marks
        "#]],
    );
}

#[test]
fn repeated_rows_are_reported() {
    check(
        "name,account,amount\nAnn,00000001,10.00\nBob,00000002,20.00\nAnn,00000001,10.00\n",
        json!({}),
        expect![[r#"
            {"name":"Ann","account":"00000001","amount":1000}
            {"name":"Bob","account":"00000002","amount":2000}
            {"name":"Ann","account":"00000001","amount":1000}
            total 40.00 EUR
            warning: line 4 repeats line 2: identical rows all run
        "#]],
    );
}

#[test]
fn a_file_without_a_header_keeps_its_first_row() {
    check(
        "00000001,1.00\n00000002,2.00\n",
        json!({"columns": {"account": "A", "amount": "B"}}),
        expect![[r#"
            {"account":"00000001","amount":100}
            {"account":"00000002","amount":200}
            total 3.00 EUR
        "#]],
    );
}

#[test]
fn errors_report_the_line_of_the_file() {
    check(
        "sep=;\r\n\r\nname;account;amount\r\n\"Ann\r\nLee\";00000001;1,00\r\n\r\nBob;00000002;x\r\n",
        json!({}),
        expect![[r#"
            total 1.00 EUR
            bad 7 ["amount", "x"]: not a number: write it like 1250.50 or 1250,50
        "#]],
    );
}
