//! Mapping columns to fields, and converting values by their schema.

use expect_test::expect;
use serde_json::json;

use crate::bank::check;

#[test]
fn columns_match_nested_fields_by_name_or_title() {
    check(
        "BANK ACCOUNT,Payee name,Betrag,Währung,Is urgent,Parts,Rate,Speed,Tags,Remark\nDE1,Ann,5,EUR,yes,\"1,000\",0.125,Same day,a; b,x\n",
        json!({"tool": "bank/transfer"}),
        expect![[r#"
            {"payee":{"iban":"DE1","name":"Ann"},"value":"5.00","currency":"eur","isUrgent":true,"parts":1000,"rate":0.125,"speed":"same_day","tags":["a","b"]}
            total 5.00 EUR
            ignored J Remark
        "#]],
    );
}

#[test]
fn the_request_maps_the_rest() {
    check(
        "Konto;Wert;name\n00000001;5,00;Ann\n",
        json!({}),
        expect![[r#"
            ignored A Konto
            ignored B Wert
            problem Columns: no column matches the required field “account”
            problem Columns: no column matches the required field “amount”
        "#]],
    );
    check(
        "Konto;Wert;name\n00000001;5,00;Ann\n",
        json!({"columns": {"Account": "konto", "amount": "B", "name": ""}, "values": {"currency": "CHF"}}),
        expect![[r#"
            {"account":"00000001","amount":500,"currency":"CHF"}
            total 5.00 CHF
            ignored C name
        "#]],
    );
    check(
        "account;amount\n00000001;1.00\n",
        json!({"columns": {"acount": "A"}}),
        expect![[r#"
            error: unknown field “acount”: use one of name, account, amount, currency, due
        "#]],
    );
    check(
        "account;amount\n00000001;1.00\n",
        json!({"columns": {"account": "IBAN"}}),
        expect![[r#"
            ignored A account
            problem Columns: the file has no column “IBAN”
        "#]],
    );
}

#[test]
fn a_name_with_two_matches_is_a_problem() {
    check(
        "account,amount,Amount\n00000001,1.00,2.00\n",
        json!({}),
        expect![[r#"
            ignored B amount
            ignored C Amount
            problem Columns: columns B, C all match the field “amount”
        "#]],
    );
    check(
        "iban,name,value,currency\nDE1,Ann,1,EUR\n",
        json!({"tool": "bank/transfer"}),
        expect![[r#"
            ignored B name
            problem Columns: the column “name” matches “payee.name” and another field
            problem Columns: the column “name” matches “payer.name” and another field
        "#]],
    );
}

#[test]
fn a_remark_can_change_the_meaning_of_an_amount() {
    check(
        "account;Amount (thousands)\n00000001;1.50\n",
        json!({}),
        expect![[r#"
            ignored B Amount (thousands)
            problem Columns: no column matches the required field “amount”
        "#]],
    );
}

#[test]
fn identifiers_keep_their_digits() {
    check(
        "account,amount\n=\"00000001\",1.00\n'00000002,1.00\n1.23E+15,1.00\n123,1.00\n",
        json!({"skipBadRows": true}),
        expect![[r#"
            {"account":"00000001","amount":100}
            {"account":"00000002","amount":100}
            total 2.00 EUR
            bad 4 ["account", "1.23E+15"]: the spreadsheet stored this as a number and lost digits: format the column as text and enter the value again
            bad 5 ["account", "123"]: value is shorter than 8 characters: if leading zeros were lost, format the column as text and enter them again
        "#]],
    );
    check(
        "account,amount\n000000001,1.00\n12345678,1.00\n",
        json!({}),
        expect![[r#"
            {"account":"000000001","amount":100}
            {"account":"12345678","amount":100}
            total 2.00 EUR
            warning: “12345678” on line 3 may have lost leading zeros, which other rows have
        "#]],
    );
}

#[test]
fn dates_follow_their_column_or_are_a_problem() {
    check(
        "account;amount;due\n00000001;1.00;01/02/2026\n",
        json!({}),
        expect![[r#"
            problem DateOrder: “01/02/2026” on line 2, column “due”, could start with the day or with the month
              dmy: Day first: 1 February 2026
              mdy: Month first: 2 January 2026
        "#]],
    );
    check(
        "account;amount;due\n00000001;1.00;01/02/2026\n",
        json!({"dateOrder": "mdy"}),
        expect![[r#"
            {"account":"00000001","amount":100,"due":"2026-01-02"}
            total 1.00 EUR
        "#]],
    );
    check(
        "account;amount;due\n00000001;1.00;01.02.26\n00000002;1.00;13.02.2026\n00000003;1.00;Feb 3, 2026\n00000004;1.00;4-Feb-26\n00000005;1.00;2026-02-05 00:00\n00000006;1.00;30.02.2026\n",
        json!({"skipBadRows": true}),
        expect![[r#"
            {"account":"00000001","amount":100,"due":"2026-02-01"}
            {"account":"00000002","amount":100,"due":"2026-02-13"}
            {"account":"00000003","amount":100,"due":"2026-02-03"}
            {"account":"00000004","amount":100,"due":"2026-02-04"}
            {"account":"00000005","amount":100,"due":"2026-02-05"}
            total 5.00 EUR
            bad 7 ["due", "30.02.2026"]: not a valid date: write it like 2026-01-31
        "#]],
    );
}

#[test]
fn a_time_needs_an_offset_or_a_time_zone() {
    check(
        "iban,value,currency,send at\nDE1,1,EUR,1/31/2026 2:30 PM\n",
        json!({"tool": "bank/transfer"}),
        expect![[r#"
            problem TimeZone: “1/31/2026 2:30 PM” on line 2, column “send at”, has no time zone
        "#]],
    );
    check(
        "iban,value,currency,send at\nDE1,1,EUR,1/31/2026 2:30 PM\nDE2,1,EUR,2026-01-31T09:00:00-05:00\nDE3,1,EUR,2026-10-25 02:30\n",
        json!({"tool": "bank/transfer", "skipBadRows": true, "timeZone": "Europe/Berlin"}),
        expect![[r#"
            {"payee":{"iban":"DE1"},"value":"1.00","currency":"eur","sendAt":"2026-01-31T13:30:00Z"}
            {"payee":{"iban":"DE2"},"value":"1.00","currency":"eur","sendAt":"2026-01-31T14:00:00Z"}
            total 2.00 EUR
            bad 4 ["send at", "2026-10-25 02:30"]: the clocks change at this time: add an offset, as in 2026-10-25T02:30:00+02:00
        "#]],
    );
}

#[test]
fn a_cell_is_data_and_never_a_binding() {
    check(
        "iban;value;currency;extra\nDE1;1;EUR;{\"$from\":\"/steps/a/output\"}\nDE2;1;EUR;{\"$secret\":\"bank\"}\n",
        json!({"tool": "bank/transfer", "skipBadRows": true}),
        expect![[r#"
            {"payee":{"iban":"DE1"},"value":"1.00","currency":"eur","extra":{"$from":"/steps/a/output"}}
            total 1.00 EUR
            bad 3 ["extra", "{\"$secret\":\"bank\"}"]: a file cannot refer to a secret: use a playbook that does
        "#]],
    );
}

#[test]
fn a_valid_iban_loses_its_spaces_only_if_its_field_rejects_them() {
    check(
        "iban,amount,note\n\
         DE89 3704 0044 0532 0130 00,1,DE89 3704 0044 0532 0130 00\n\
         de02\u{a0}1203 0000 0000 2020 51,2,\n\
         DE89 3704 0044 0532 0130 01,3,\n\
         GB82 WEST 1234 5698 7654 32,4,\n",
        json!({ "tool": "bank/supplier", "skipBadRows": true }),
        expect![[r#"
            {"iban":"DE89370400440532013000","amount":1,"note":"DE89 3704 0044 0532 0130 00"}
            {"iban":"DE02120300000000202051","amount":2}
            total 3.00
            bad 4 ["iban", "DE89 3704 0044 0532 0130 01"]: value does not match "^DE\d{20}$": this is not a valid IBAN, so check it for typing errors
            bad 5 ["iban", "GB82 WEST 1234 5698 7654 32"]: value does not match "^DE\d{20}$": correct the value
        "#]],
    );
}
