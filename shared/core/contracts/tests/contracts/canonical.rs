//! Canonical JSON as defined by RFC 8785, except that integers that the RFC would round keep all their digits.

use std::collections::BTreeMap;

use contracts::canonical::{Digest, Version, to_bytes};
use contracts::facts::{facts_digest, is_digest_of, value_digest};
use proptest::prelude::*;
use serde::Serialize;
use serde_json::{Value, json, value::RawValue};

#[track_caller]
fn writes(value: &Value, expected: &str) {
    let bytes = to_bytes(value).unwrap();
    assert_eq!(String::from_utf8(bytes).unwrap(), expected);
}

#[track_caller]
fn rejects(text: &str, path: &str) {
    let value: Value = serde_json::from_str(text).unwrap();
    let error = Version::SafeIntegers.to_bytes(&value).unwrap_err();
    assert_eq!(error.path, path);
}

/// Non-integral numbers, as bit patterns, and the result of ECMAScript's `String(x)` for each, taken from a
/// JavaScript engine.
const ECMASCRIPT: [(u64, &str); 51] = [
    (0x3fb9_9999_9999_999a, "0.1"),
    (0xbfb9_9999_9999_999a, "-0.1"),
    (0x3fe0_0000_0000_0000, "0.5"),
    (0x3ff8_0000_0000_0000, "1.5"),
    (0xbff8_0000_0000_0000, "-1.5"),
    (0x3fd3_3333_3333_3334, "0.30000000000000004"),
    (0x3fd5_5555_5555_5555, "0.3333333333333333"),
    (0x3fe5_5555_5555_5555, "0.6666666666666666"),
    (0x4012_0000_0000_0000, "4.5"),
    (0x3f60_624d_d2f1_a9fc, "0.002"),
    (0x41b3_de43_5555_5555, "333333333.3333333"),
    (0x3eb0_c6f7_a0b5_ed8d, "0.000001"),
    (0x3eb9_2a73_7110_e454, "0.0000015"),
    (0x3e7a_d7f2_9abc_af48, "1e-7"),
    (0xbe7a_d7f2_9abc_af48, "-1e-7"),
    (0x3e84_21f5_f40d_8376, "1.5e-7"),
    (0x3de0_f782_bf7c_c83f, "1.2345e-10"),
    (0x3a53_ce9a_36f2_3c10, "1e-27"),
    (0x0000_0000_0000_0001, "5e-324"),
    (0x8000_0000_0000_0001, "-5e-324"),
    (0x0010_0000_0000_0000, "2.2250738585072014e-308"),
    (0x000f_ffff_ffff_ffff, "2.225073858507201e-308"),
    (0x40fe_240c_9fbe_76c9, "123456.789"),
    (0x432f_ffff_ffff_ffff, "4503599627370495.5"),
    (0xc32f_ffff_ffff_ffff, "-4503599627370495.5"),
    (0x431f_ffff_ffff_ffff, "2251799813685247.8"),
    (0x3eb4_21f5_f40d_8376, "0.0000012"),
    (0x3eb4_a2cf_4d5a_a6c0, "0.00000123"),
    (0x4059_1000_0000_0000, "100.25"),
    (0x3ee4_f8b5_88e3_68f1, "0.00001"),
    (0x4206_fee0_e1aa_0000, "12345678901.25"),
    (0x3fd3_3333_3333_3333, "0.3"),
    (0x3fe6_6666_6666_6666, "0.7"),
    (0x3e5a_d7f2_9abc_af48, "2.5e-8"),
    (0x01b3_432f_0cb6_8e61, "1.7976931348623157e-300"),
    (0x01a5_6e1f_c2f8_f359, "1e-300"),
    (0x4009_21fb_5444_2d18, "3.141592653589793"),
    (0x4005_bf0a_8b14_5769, "2.718281828459045"),
    (0x3ff6_a09e_667f_3bcd, "1.4142135623730951"),
    (0x3b92_e3b4_0a0e_9b4f, "1e-21"),
    (0x3bc7_9ca1_0c92_4223, "1e-20"),
    (0x430c_6bf5_2633_ffff, "999999999999999.9"),
    (0x42d6_bcc4_1e8f_ffff, "99999999999999.98"),
    (0x3ff0_0000_0000_0001, "1.0000000000000002"),
    (0x3fef_ffff_ffff_fffb, "0.9999999999999994"),
    (0x41b3_de43_5555_5553, "333333333.3333332"),
    (0x41b3_de43_5555_5554, "333333333.33333325"),
    (0x41b3_de43_5555_5556, "333333333.3333334"),
    (0x41b3_de43_5555_5557, "333333333.33333343"),
    (0xbecb_f647_612f_3696, "-0.0000033333333333333333"),
    (0x4314_3ff3_c1cb_0959, "1424953923781206.2"),
];

#[test]
fn numbers_are_written_as_ecmascript_writes_them() {
    for (bits, expected) in ECMASCRIPT {
        let number = f64::from_bits(bits);
        writes(&json!(number), expected);
        // The string also parses back to the same number.
        let read: f64 = serde_json::from_str(expected).unwrap();
        assert_eq!(read.to_bits(), bits, "{expected}");
    }
}

#[test]
fn integral_numbers_have_no_decimal_point() {
    writes(&json!(0), "0");
    writes(&json!(-0.0), "0");
    writes(&json!(1.0), "1");
    writes(&json!(-7), "-7");
    writes(&json!(1e15), "1000000000000000");
    writes(&json!(9_007_199_254_740_992_i64), "9007199254740992");
    writes(&json!(-9_007_199_254_740_992_i64), "-9007199254740992");
    writes(&json!(9_007_199_254_740_992.0), "9007199254740992");
}

#[test]
fn large_numbers_keep_every_digit() {
    writes(&json!(u64::MAX), "18446744073709551615");
    writes(&json!(i64::MIN), "-9223372036854775808");
    writes(&json!(9_007_199_254_740_993_u64), "9007199254740993");
    writes(&json!([1e20, 1e30]), "[100000000000000000000,1e+30]");
}

#[test]
fn a_large_integer_shares_its_digest_with_no_other_value() {
    let id = 1_851_234_567_890_123_457_u64;
    let values = [
        json!([id, id]),
        json!([id, id + 1]),
        json!([id, id.to_string()]),
    ];
    let digests: std::collections::BTreeSet<_> = values.iter().map(value_digest).collect();
    assert_eq!(digests.len(), values.len());
    // The digest that rules versions 1 and 2 recorded.
    let recorded = Digest::of(format!(r#"["inexact",["{id}","{id}"]]"#).as_bytes());
    assert_eq!(facts_digest(&values[0]), recorded);
    assert!(is_digest_of(&recorded, &values[0]));
    assert!(!is_digest_of(&recorded, &values[1]));
}

proptest! {
    #[test]
    fn both_versions_agree_on_every_value_that_version_1_accepts(value in values()) {
        prop_assert_eq!(Version::SafeIntegers.to_bytes(&value), to_bytes(&value));
    }
}

#[test]
fn version_1_rejects_integers_beyond_2_to_the_53_with_their_path() {
    rejects("9007199254740993", "");
    rejects("-9007199254740993", "");
    rejects("18446744073709551615", "");
    rejects("1e30", "");
    rejects("-1e30", "");
    rejects("1.7976931348623157e308", "");
    rejects(r#"{"a":[1,{"b/c~d":9007199254740994.0}]}"#, "/a/1/b~1c~0d");
    // The first offending number in input order is reported.
    rejects(r#"{"x":{"b":{},"a":0.5,"c":1e30},"b":1e30}"#, "/x/c");
}

#[test]
fn the_sample_of_rfc_8785_section_3_2_2() {
    // The sample without its 1E30, which is rejected here.
    let value: Value = serde_json::from_str(
        r#"{
            "numbers": [333333333.33333329, 4.50, 2e-3, 0.000000000000000000000000001],
            "string": "\u20ac$\u000F\u000aA'\u0042\u0022\u005c\\\"\/",
            "literals": [null, true, false]
        }"#,
    )
    .unwrap();
    let expected = concat!(
        r#"{"literals":[null,true,false],"numbers":[333333333.3333333,4.5,0.002,1e-27],"#,
        r#""string":"€$\u000f\nA'B\"\\\\\"/"}"#,
    );
    writes(&value, expected);
}

#[test]
fn the_sample_of_rfc_8785_section_3_2_3() {
    // Keys are sorted by UTF-16 units: the emoji (D83D) comes before U+FB33. UTF-8 would order them
    // the other way.
    let value: Value = serde_json::from_str(
        r#"{
            "\u20ac": "Euro Sign",
            "\r": "Carriage Return",
            "\ufb33": "Hebrew Letter Dalet With Dagesh",
            "1": "One",
            "\ud83d\ude00": "Emoji: Grinning Face",
            "\u0080": "Control",
            "\u00f6": "Latin Small Letter O With Diaeresis"
        }"#,
    )
    .unwrap();
    let expected = concat!(
        r#"{"\r":"Carriage Return","1":"One","#,
        "\"\u{80}\":\"Control\",",
        r#""ö":"Latin Small Letter O With Diaeresis","€":"Euro Sign","#,
        r#""😀":"Emoji: Grinning Face","#,
        "\"\u{fb33}\":\"Hebrew Letter Dalet With Dagesh\"}",
    );
    writes(&value, expected);
}

#[test]
fn strings_are_escaped_only_where_required() {
    writes(
        &json!("\u{0}\u{8}\t\n\u{b}\u{c}\r\u{1f}\"\\/\u{7f}\u{2028}<>&é"),
        "\"\\u0000\\b\\t\\n\\u000b\\f\\r\\u001f\\\"\\\\/\u{7f}\u{2028}<>&é\"",
    );
}

#[test]
fn digests_are_computed_over_the_canonical_bytes() {
    // printf '{"a":1,"b":[]}' | sha256sum
    let expected = "f87e4099e9be5e75094e0a4f46d3dc18a9c37429314a5a2490fb78d31e7e170c";
    let digest = Digest::of_json(&json!({ "b": [], "a": 1.0 })).unwrap();
    assert_eq!(digest.to_string(), expected);
    // printf '' | sha256sum
    assert_eq!(
        Digest::of(b"").to_string(),
        "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
    );
}

#[test]
fn length_prefixes_keep_parts_distinct() {
    let digest = |parts: &[&str]| Digest::of_parts(parts.iter().map(|part| part.as_bytes()));
    assert_ne!(digest(&["ab", "c"]), digest(&["a", "bc"]));
    assert_ne!(digest(&["ab"]), digest(&["ab", ""]));
    // printf '\0\0\0\0\0\0\0\002ab\0\0\0\0\0\0\0\001c' | sha256sum
    assert_eq!(
        digest(&["ab", "c"]).to_string(),
        "601d5476e2ccfe2c87a2bba7a322659734a05749d5b5aa781f513e4912db0d5f"
    );
}

/// The output uses the JSON field names, not the Rust names.
#[test]
fn a_rust_type_is_serialized_like_its_json_value() {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    enum Kind {
        Unit,
        Newtype(u8),
        Pair(i8, char),
        Fields { second: Option<u8>, first: f32 },
    }
    #[derive(Serialize)]
    struct Both {
        zebra: Vec<Kind>,
        #[serde(flatten)]
        more: BTreeMap<String, Value>,
        apple: (),
    }
    let both = Both {
        zebra: vec![
            Kind::Unit,
            Kind::Newtype(7),
            Kind::Pair(-1, '"'),
            Kind::Fields {
                second: None,
                first: 0.5,
            },
        ],
        // If a field appears twice, the last value wins, as in a map.
        more: [
            ("apple".to_owned(), json!(1)),
            ("b\"".to_owned(), json!({})),
        ]
        .into(),
        apple: (),
    };
    let expected = concat!(
        r#"{"apple":null,"b\"":{},"zebra":["unit",{"newtype":7},{"pair":[-1,"\""]},"#,
        r#"{"fields":{"first":0.5,"second":null}}]}"#,
    );
    let bytes = to_bytes(&both).unwrap();
    assert_eq!(String::from_utf8(bytes).unwrap(), expected);
    writes(&serde_json::to_value(&both).unwrap(), expected);
    let numbered: BTreeMap<u64, f32> = [(u64::MAX, f32::NAN), (9, 1.0)].into();
    let bytes = to_bytes(&numbered).unwrap();
    assert_eq!(bytes, br#"{"18446744073709551615":null,"9":1}"#);
}

/// Raw JSON is rejected because it is not necessarily canonical.
#[test]
fn raw_json_is_rejected() {
    let raw: Box<RawValue> = serde_json::from_str("{ }").unwrap();
    let error = to_bytes(&[raw]).unwrap_err();
    assert_eq!(error.path, "/0");
}

fn values() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        (-(1_i64 << 53)..=1 << 53).prop_map(Value::from),
        any::<f64>()
            .prop_filter("has a canonical form", |number| Version::SafeIntegers
                .to_bytes(number)
                .is_ok())
            .prop_map(|number| json!(number)),
        any::<String>().prop_map(Value::from),
    ];
    leaf.prop_recursive(4, 32, 6, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..6).prop_map(Value::from),
            prop::collection::btree_map(any::<String>(), inner, 0..6)
                .prop_map(|fields| Value::Object(fields.into_iter().collect())),
        ]
    })
}

/// Returns the same value with the fields of every object inserted in reverse order.
fn reversed(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let reversed_fields = fields.iter().rev();
            reversed_fields
                .map(|(key, item)| (key.clone(), reversed(item)))
                .collect()
        }
        Value::Array(items) => items.iter().map(reversed).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}

proptest! {
    #![proptest_config(super::properties())]

    #[test]
    fn the_bytes_do_not_depend_on_field_order(value in values()) {
        prop_assert_eq!(to_bytes(&value).unwrap(), to_bytes(&reversed(&value)).unwrap());
    }

    #[test]
    fn canonicalization_is_idempotent(value in values()) {
        let bytes = to_bytes(&value).unwrap();
        let read: Value = serde_json::from_slice(&bytes).unwrap();
        prop_assert_eq!(to_bytes(&read).unwrap(), bytes);
    }
}
