//! The forms in which a server may echo a secret: base64, URL and JSON encodings. `outbound-auth` searches for them
//! in responses, and `masking` in views.

use std::fmt::Write as _;

use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, URL_SAFE},
};
use serde_json::Value;

/// The punctuation that common URL encoders leave unescaped: none, RFC 3986, Python's `quote`, HTML forms
/// and JavaScript's `encodeURIComponent`.
const URL_UNESCAPED: [&str; 5] = ["", "-._~", "-._~/", "-._*", "-._~!*'()"];

/// Returns the forms in which a server may echo a secret.
pub fn of(secret: &str) -> Vec<String> {
    let mut plain = vec![secret.to_owned(), STANDARD.encode(secret)];
    // Inside a longer base64 string, the encoding depends on the offset. The characters at both ends also encode
    // bits of the neighboring bytes, so they are not part of the pattern.
    for offset in 0..3_usize {
        let shifted = [&vec![0; offset], secret.as_bytes()].concat();
        let own = (offset * 8).div_ceil(6)..shifted.len() * 8 / 6;
        for engine in [STANDARD, URL_SAFE] {
            plain.extend(engine.encode(&shifted).get(own.clone()).map(str::to_owned));
        }
    }
    let mut all = Vec::new();
    for text in plain.iter().take(2) {
        for unescaped in URL_UNESCAPED {
            for is_upper in [true, false] {
                let encoded = url_encode(text, unescaped, is_upper);
                all.extend([encoded.replace("%20", "+"), encoded]);
            }
        }
        let quoted = Value::from(text.as_str()).to_string();
        let json = quoted.get(1..quoted.len() - 1).unwrap_or_default();
        // PHP escapes `/`, Gson escapes `=`, and .NET escapes `+`.
        all.extend([
            json.to_owned(),
            json.replace('/', "\\/"),
            json.replace('=', "\\u003d"),
            json.replace('+', "\\u002B"),
        ]);
    }
    all.append(&mut plain);
    all
}

fn url_encode(text: &str, unescaped: &str, is_upper: bool) -> String {
    let mut encoded = String::new();
    for byte in text.bytes() {
        // Writing to a string cannot fail.
        let _ = if byte.is_ascii_alphanumeric() || unescaped.as_bytes().contains(&byte) {
            encoded.write_char(byte.into())
        } else if is_upper {
            write!(encoded, "%{byte:02X}")
        } else {
            write!(encoded, "%{byte:02x}")
        };
    }
    encoded
}
