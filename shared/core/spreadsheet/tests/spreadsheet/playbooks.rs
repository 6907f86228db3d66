//! Rows for the list parameter of a playbook.

use expect_test::expect;
use serde_json::json;

use crate::bank::check;

#[test]
fn an_amount_is_converted_for_the_action_that_receives_it() {
    check(
        "To,Amount\n00000001,12.50\n123,1.00\n",
        json!({"playbook": "payouts", "list": "items", "params": {"currency": "USD"}, "skipBadRows": true}),
        expect![[r#"
            {"to":"00000001","sum":1250}
            total 12.50 USD
            bad 3 ["To", "123"]: value is shorter than 8 characters: if leading zeros were lost, format the column as text and enter them again
        "#]],
    );
}

#[test]
fn the_list_and_the_other_parameters_must_be_known() {
    check(
        "To,Amount\n00000001,12.50\n",
        json!({"playbook": "payouts"}),
        expect![[r#"
            problem List: choose the playbook's list that receives the rows
              items: items
              copies: copies
        "#]],
    );
    check(
        "To,Amount\n00000001,12.50\n",
        json!({"playbook": "payouts", "list": "items"}),
        expect![[r#"
            warning: no total includes 1 row with an unknown amount or currency
            problem Params: invalid playbook parameter: "currency" is a required property
        "#]],
    );
    check(
        "To,Amount\n00000001,12.50\n",
        json!({"playbook": "other"}),
        expect![[r#"
            error: no installed skill has the playbook "other"
        "#]],
    );
}

#[test]
fn the_limit_of_the_playbook_applies() {
    check(
        "To,Amount\n00000001,12.50\n00000002,1.00\n00000003,1.00\n00000004,2.00\n",
        json!({"playbook": "payouts", "list": "items", "params": {"currency": "USD"}}),
        expect![[r#"
            total 16.50 USD
            problem: the playbook rejects these rows: the list has 4 items, but `maxItems` is 3
        "#]],
    );
}

#[test]
fn an_amount_is_converted_if_one_call_takes_the_whole_list() {
    check(
        "To,Amount\nAnn,12.00\nBob,5.00\n",
        json!({ "playbook": "bulk" }),
        expect![[r#"
        {"to":"Ann","sum":1200}
        {"to":"Bob","sum":500}
        total 17.00 EUR
    "#]],
    );
}
