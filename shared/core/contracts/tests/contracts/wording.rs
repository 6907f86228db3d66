//! Redaction of the request values that are quoted in reasons.

use contracts::wording::{quote_value, redact_quoted};

#[test]
fn only_values_from_a_request_are_removed_from_a_reason() {
    let payee = format!("budget `b` for payee {} today", quote_value("Ann ” DE02 “"));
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
        ("(the error was: “timeout”)", "(the error was: “timeout”)"),
        ("ask “Finance” first", "ask “Finance” first"),
    ] {
        assert_eq!(redact_quoted(reason), expected);
    }
}
