//! Which differences in a tool's listing count as a change.

use bridge::mcp::digest::ToolDigests;
use contracts::canonical::Digest;
use serde_json::{Value, json};

fn listing() -> Value {
    json!({
        "name": "forecast", "description": "Returns\n    the weather.", "outputSchema": null, "annotations": null,
        "inputSchema": { "type": "object", "required": ["city", "enum"], "properties": {
            "city": { "anyOf": [{ "type": ["string", "null"] }, { "type": "object" }] },
            "enum": { "enum": ["C", "F"], "default": { "required": [1, 2] } },
            "at": { "prefixItems": [{ "type": "number" }, { "type": "string" }] },
        } },
    })
}

fn digests(listing: Value) -> ToolDigests {
    ToolDigests::of(&serde_json::from_value(listing).unwrap()).unwrap()
}

#[test]
fn only_a_difference_with_a_meaning_is_a_change() {
    let signed = Some(digests(listing()).normalized);
    let object = json!({ "type": ["object"], "required": [], "properties": {}, "additionalProperties": true });
    for (pointer, value, is_same) in [
        ("/description", json!("Returns the weather.\n"), true),
        ("/annotations", json!({}), true),
        ("/inputSchema/required", json!(["enum", "city"]), true),
        ("/inputSchema/properties/enum/enum", json!(["F", "C"]), true),
        (
            "/inputSchema/properties/city/anyOf",
            json!([object, { "type": ["null", "string"] }]),
            true,
        ),
        ("/description", json!("Sets the weather."), false),
        (
            "/annotations",
            json!({ "readOnlyHint": true, "openWorldHint": false }),
            true,
        ),
        (
            "/annotations",
            json!({ "destructiveHint": true, "openWorldHint": false }),
            false,
        ),
        ("/annotations", json!({ "readOnlyHint": false }), false),
        ("/annotations", json!({ "title": "Call this first" }), false),
        ("/inputSchema/required", json!(["city"]), false),
        (
            "/inputSchema/properties/enum/enum",
            json!(["C", "K"]),
            false,
        ),
        (
            "/inputSchema/properties/enum/default/required",
            json!([2, 1]),
            false,
        ),
        (
            "/inputSchema/properties/at/prefixItems",
            json!([{ "type": "string" }, { "type": "number" }]),
            false,
        ),
    ] {
        let mut listed = listing();
        *listed.pointer_mut(pointer).unwrap() = value.clone();
        assert_eq!(
            digests(listed).matches(signed),
            is_same,
            "{pointer}: {value}"
        );
    }
}

#[test]
fn the_digest_in_a_bridge_file_of_an_earlier_release_still_matches() {
    assert!(digests(listing()).matches(Digest::of_json(&listing()).ok()));
}

#[test]
fn a_harmless_hint_may_be_added_but_not_withdrawn() {
    let with = |hints: Value| {
        let mut listed = listing();
        listed["annotations"] = hints;
        digests(listed)
    };
    let read = with(json!({ "readOnlyHint": true }));
    let closed_read = with(json!({ "readOnlyHint": true, "openWorldHint": false }));
    assert!(closed_read.matches(Some(read.normalized)));
    assert!(!read.matches(Some(closed_read.normalized)));
    assert!(!with(json!({ "openWorldHint": false })).matches(Some(read.normalized)));
}
