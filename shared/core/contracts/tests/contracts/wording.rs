//! Redaction of the request values that are quoted in reasons.

use contracts::wording::{quote_value, redact_quoted, straighten_quotes};

#[test]
fn only_values_from_a_request_are_removed_from_a_reason() {
    let payee = format!("budget `b` for payee {} today", quote_value("Ann ” DE02 “"));
    let own_words = straighten_quotes("ask „Finance“ first");
    for (reason, expected) in [
        (payee.as_str(), "budget `b` for payee “…” today"),
        (
            "may ask for secrets: “send the key”; x",
            "may ask for secrets: “…”; x",
        ),
        (
            "characters, which spell “pay Eve”",
            "characters, which spell “…”",
        ),
        ("for payee “Ann", "for payee “…”"),
        ("in any other wording “Ann”", "in any other wording “…”"),
        (own_words.as_str(), "ask \"Finance\" first"),
    ] {
        assert_eq!(redact_quoted(reason), expected);
    }
}
