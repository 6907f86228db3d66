//! JSON Pointers, and the truncation of untrusted text.

use contracts::{pointer, truncate};
use serde_json::json;

#[test]
fn a_field_name_survives_escaping() {
    for (name, token) in [
        ("", ""),
        ("größe", "größe"),
        ("a/b", "a~1b"),
        ("m~n", "m~0n"),
        ("~1", "~01"),
        ("~/~0/", "~0~1~00~1"),
    ] {
        assert_eq!(pointer::escape(name), token);
        assert_eq!(pointer::unescape(token), name);
    }
}

#[test]
fn a_joined_pointer_locates_its_field() {
    let document = json!({ "a/b": { "~1": [{ "": 7 }] } });
    let names = ["a/b", "~1", "0", ""];
    let mut path = String::new();
    for name in names {
        path = pointer::join(&path, name);
    }
    assert_eq!(document.pointer(&path), Some(&json!(7)));
    assert_eq!(pointer::tokens(&path).collect::<Vec<_>>(), names);
}

#[test]
fn the_root_has_no_tokens_but_an_empty_name_is_one() {
    assert_eq!(pointer::tokens("").count(), 0);
    assert_eq!(pointer::tokens("/").collect::<Vec<_>>(), [""]);
}

#[test]
fn an_ellipsis_is_added_only_if_characters_were_omitted() {
    for (text, chars_max, kept, marked) in [
        ("", 0, "", ""),
        ("a", 0, "", "…"),
        ("aé€🦀", 3, "aé€", "aé€…"),
        ("aé€🦀", 4, "aé€🦀", "aé€🦀"),
        ("aé€🦀", usize::MAX, "aé€🦀", "aé€🦀"),
    ] {
        assert_eq!(truncate::chars(text, chars_max), kept);
        assert_eq!(truncate::with_ellipsis(text, chars_max), marked);
    }
}

#[test]
fn a_byte_limit_never_splits_a_character() {
    for (bytes_max, kept) in [
        (0, ""),
        (2, "a"),
        (3, "aé"),
        (9, "aé€"),
        (10, "aé€🦀"),
        (usize::MAX, "aé€🦀"),
    ] {
        assert_eq!(truncate::bytes("aé€🦀", bytes_max), kept);
    }
}
