//! Amounts, their units and their currencies.

use expect_test::expect;
use serde_json::json;

use crate::bank::check;

#[test]
fn major_units_fill_a_field_in_minor_units() {
    check(
        "account;amount\n00000001;1.250,50\n00000002;€1,250.50\n00000003;1'250.–\n00000004;1 250,5 EUR\n00000005;12,34,567.00\n00000006;,50\n00000007;80.25000000000001\n00000008;7\n",
        json!({}),
        expect![[r#"
            {"account":"00000001","amount":125050}
            {"account":"00000002","amount":125050,"currency":"EUR"}
            {"account":"00000003","amount":125000}
            {"account":"00000004","amount":125050,"currency":"EUR"}
            {"account":"00000005","amount":123456700}
            {"account":"00000006","amount":50}
            {"account":"00000007","amount":8025}
            {"account":"00000008","amount":700}
            total 1239656.25 EUR
        "#]],
    );
}

#[test]
fn whole_numbers_have_no_unit_until_the_header_or_the_request_states_it() {
    check(
        "account;amount\n00000001;1250\n00000002;80\n",
        json!({}),
        expect![[r#"
            problem AmountUnit: “1250” on line 2, column “amount”, could be in major units, such as euros, or in minor units, such as cents
              major: Major units: 1250.00 EUR
              minor: Minor units: 12.50 EUR
        "#]],
    );
    check(
        "account;amount\n00000001;1250\n",
        json!({"amountUnit": "major"}),
        expect![[r#"
            {"account":"00000001","amount":125000}
            total 1250.00 EUR
        "#]],
    );
    check(
        "account;amount\n00000001;1250\n",
        json!({"amountUnit": "minor"}),
        expect![[r#"
            {"account":"00000001","amount":1250}
            total 12.50 EUR
        "#]],
    );
    check(
        "account;Amount (EUR)\n00000001;1250\n",
        json!({}),
        expect![[r#"
            {"account":"00000001","amount":125000,"currency":"EUR"}
            total 1250.00 EUR
        "#]],
    );
    check(
        "account;amount_cents\n00000001;1250\n",
        json!({}),
        expect![[r#"
            {"account":"00000001","amount":1250}
            total 12.50 EUR
        "#]],
    );
}

#[test]
fn a_stray_decimal_does_not_turn_cents_into_euros() {
    check(
        "account;amount\n00000001;1250\n00000002;8000\n00000003;12.50\n",
        json!({}),
        expect![[r#"
            problem AmountUnit: “1250” on line 2, column “amount”, could be in major units, such as euros, or in minor units, such as cents
              major: Major units: 1250.00 EUR
              minor: Minor units: 12.50 EUR
        "#]],
    );
    check(
        "account;amount\n00000001;1250.0\n00000002;8000.0\n",
        json!({}),
        expect![[r#"
            problem AmountUnit: “1250.0” on line 2, column “amount”, could be in major units, such as euros, or in minor units, such as cents
              major: Major units: 1250.00 EUR
              minor: Minor units: 12.50 EUR
        "#]],
    );
    check(
        "account;cents\n00000001;1250\n00000002;12.50\n00000003;12.00\n",
        json!({}),
        expect![[r#"
            total 12.50 EUR
            bad 3 ["cents", "12.50"]: the column is in minor units, such as cents: write a whole number
            bad 4 ["cents", "12.00"]: the column is in minor units, such as cents: remove the decimal places and the currency
        "#]],
    );
}

#[test]
fn minor_units_fill_a_field_in_major_units() {
    check(
        "iban;Amount in cents;currency\nDE1;125050;EUR\n",
        json!({"tool": "bank/transfer"}),
        expect![[r#"
            {"payee":{"iban":"DE1"},"value":"1250.50","currency":"eur"}
            total 1250.50 EUR
        "#]],
    );
}

#[test]
fn a_separator_with_two_readings_follows_its_column_or_is_a_problem() {
    check(
        "account;amount\n00000001;1.234\n",
        json!({}),
        expect![[r#"
        problem Decimal: “1.234” on line 2, column “amount”, has a separator that could mark thousands or decimals
          point: Decimal point: 1 and 234/1000
          comma: Decimal comma: 1234
    "#]],
    );
    check(
        "account;amount\n00000001;1.234\n00000002;80,25\n",
        json!({}),
        expect![[r#"
            {"account":"00000001","amount":123400}
            {"account":"00000002","amount":8025}
            total 1314.25 EUR
        "#]],
    );
    check(
        "account;amount\n00000001;1.250\n00000002;80.25\n",
        json!({}),
        expect![[r#"
            problem Decimal: “1.250” on line 2, column “amount”, has a separator that could mark thousands or decimals
              point: Decimal point: 1 and 250/1000
              comma: Decimal comma: 1250
        "#]],
    );
    check(
        "account;amount\n00000001;1.234\n00000002;80.25\n",
        json!({"decimal": "comma", "amountUnit": "major", "skipBadRows": true}),
        expect![[r#"
            {"account":"00000001","amount":123400}
            total 1234.00 EUR
            bad 3 ["amount", "80.25"]: the number does not use the chosen decimal mark: correct it
        "#]],
    );
}

#[test]
fn each_currency_has_its_own_decimal_places_and_total() {
    check(
        "account;amount;currency\n00000001;1250;JPY\n00000002;1.234;KWD\n00000003;5.50;€\n",
        json!({"decimal": "point"}),
        expect![[r#"
            {"account":"00000001","amount":1250,"currency":"JPY"}
            {"account":"00000002","amount":1234,"currency":"KWD"}
            {"account":"00000003","amount":550,"currency":"EUR"}
            total 5.50 EUR
            total 1250 JPY
            total 1.234 KWD
        "#]],
    );
    check(
        "account;amount\n00000001;£5.00\n00000002;USD 6.00\n00000003;7.00\n",
        json!({}),
        expect![[r#"
            total 5.00 GBP
            total 6.00 USD
            bad 4 ["-", "-"]: the row has no currency: enter it in every row
        "#]],
    );
}

#[test]
fn an_amount_that_is_not_exact_is_a_bad_row() {
    check(
        "account;amount\n00000001;1.00\n00000002;-5.00\n00000003;(5.00)\n00000004;1.2345\n00000005;1.25E+03\n00000006;12k\n00000007;1,23,4.00\n00000008;$5.00\n00000009;\n000000010;#REF!\n000000011;99999999999999999.00\n000000012;20000000.00\n",
        json!({}),
        expect![[r##"
            total 1.00 EUR
            bad 3 ["amount", "-5.00"]: the amount is negative: remove the sign or the row
            bad 4 ["amount", "(5.00)"]: the amount is negative: remove the sign or the row
            bad 5 ["amount", "1.2345"]: EUR has 2 decimal places: round the amount
            bad 6 ["amount", "1.25E+03"]: the amount is in scientific notation and may be rounded: write all its digits
            bad 7 ["amount", "12k"]: not a number: write it like 1250.50 or 1250,50
            bad 8 ["amount", "1,23,4.00"]: not a number: write it like 1250.50 or 1250,50
            bad 9 ["amount", "$5.00"]: the amount is in $, but the call is in EUR: correct the amount or the currency
            bad 10 ["amount", "-"]: the amount is empty: enter it, or delete the row
            bad 11 ["amount", "#REF!"]: the formula has an error: fix it in the spreadsheet
            bad 12 ["amount", "99999999999999999.00"]: the amount is too large: check the column
            bad 13 ["amount", "20000000.00"]: value is greater than the maximum of 1000000000: this limit is in the field's unit, not the column's
        "##]],
    );
}

#[test]
fn an_optional_amount_is_not_omitted_by_accident() {
    check(
        "order,refund\nA-1,5.00\n",
        json!({ "tool": "bank/refund" }),
        expect![[r#"
            ignored B refund
            problem Columns: no column matches the amount “amount”
              B: refund
              : Send no amount
        "#]],
    );
    check(
        "order,refund\nA-1,5.00\n",
        json!({ "tool": "bank/refund", "columns": { "amount": "" } }),
        expect![[r#"
            {"order":"A-1"}
            ignored B refund
            warning: no total includes 1 row with an unknown amount or currency
        "#]],
    );
    check(
        "order,amount\nA-1,5.00\nA-2,\n",
        json!({ "tool": "bank/refund" }),
        expect![[r#"
            total 5.00 EUR
            bad 3 ["amount", "-"]: the amount is empty: enter it, or delete the row
        "#]],
    );
}

#[test]
fn an_empty_currency_does_not_become_the_default() {
    check(
        "account,amount,currency\n00000001,1.00,USD\n00000002,2.00,\n",
        json!({}),
        expect![[r#"
            total 1.00 USD
            bad 3 ["currency", "-"]: the row has no currency: enter it in every row
        "#]],
    );
}

#[test]
fn scientific_notation_and_wide_digits_are_read_if_they_are_exact() {
    check(
        "account,amount\n00000001,１２５０．５０\n00000002,8.025E+01\n",
        json!({}),
        expect![[r#"
            {"account":"00000001","amount":125050}
            {"account":"00000002","amount":8025}
            total 1330.75 EUR
        "#]],
    );
}

#[test]
fn a_mistyped_amount_is_not_reported_as_a_missing_currency() {
    check(
        "account,amount\n00000001,£1.00\n00000002,£1.O0\n",
        json!({}),
        expect![[r#"
            total 1.00 GBP
            bad 3 ["amount", "£1.O0"]: not a number: write it like 1250.50 or 1250,50
        "#]],
    );
}

#[test]
fn a_tool_without_a_currency_takes_a_file_in_one_currency() {
    check(
        "note;amount\na;1.250,50 €\nb;3,00 EUR\nc;4,00\n",
        json!({ "tool": "bank/supplier" }),
        expect![[r#"
            {"amount":1250.5,"note":"a"}
            {"amount":3,"note":"b"}
            {"amount":4,"note":"c"}
            total 1257.50
            warning: the amounts are in €, but the tool has no currency: check that it uses the same one
        "#]],
    );
}

#[test]
fn a_tool_without_a_currency_takes_no_mix_of_currencies() {
    check(
        "note,amount\na,$1.00\nb,2.00 USD\nc,3.00 CAD\n",
        json!({ "tool": "bank/supplier", "skipBadRows": true }),
        expect![[r#"
            problem: line 3 is in USD and line 4 is in CAD, but the tool has no currency: keep only the rows in the currency that it uses
        "#]],
    );
}

#[test]
fn yen_are_not_multiplied_for_a_tool_without_a_currency() {
    check(
        "to,amount\na,¥1250\n",
        json!({ "tool": "bank/tip" }),
        expect![[r#"
            bad 2 ["amount", "¥1250"]: the tool has no currency, so ¥ cannot be converted to its minor units: set its `defaultCurrency`
            problem: no row is valid: check the columns
        "#]],
    );
}
