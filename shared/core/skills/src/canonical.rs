//! The signed bytes of a manifest: its JSON without `signature` and without whitespace. Fields are in the order in
//! which JavaScript's `JSON.stringify` writes an object whose keys were inserted in `localeCompare` order. An
//! integer that JavaScript would round is written with all its digits.

mod order;

use contracts::{
    canonical::{Digest, Version, format_ecmascript},
    manifest::SkillManifest,
    pointer,
};
use serde_json::{Map, Number, Value};

pub use order::{AmbiguousOrder, compare};

/// The reason why a manifest has no canonical form. It cannot be signed, because other implementations could
/// compute different bytes for it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoCanonicalForm {
    #[error("the keys {left:?} and {right:?} in `{path}` {unsettled}: rename one of them")]
    Keys {
        path: String,
        left: String,
        right: String,
        unsettled: AmbiguousOrder,
    },
    #[error("`{path}`: {number} cannot be represented exactly: write it as a string")]
    Number { path: String, number: String },
}

/// Returns the bytes that a publisher signs.
pub fn canonical_bytes(manifest: &SkillManifest) -> Result<Vec<u8>, NoCanonicalForm> {
    canonical_bytes_in(Version::Lossless, manifest)
}

/// Like [`canonical_bytes`], using the given version of the encoding.
pub fn canonical_bytes_in(
    version: Version,
    manifest: &SkillManifest,
) -> Result<Vec<u8>, NoCanonicalForm> {
    let unsigned = SkillManifest {
        signature: None,
        ..manifest.clone()
    };
    let value = serde_json::to_value(unsigned).map_err(|error| NoCanonicalForm::Number {
        path: String::new(),
        number: error.to_string(),
    })?;
    bytes(version, &value)
}

/// Returns the SHA-256 of [`canonical_bytes`], which is the digest in a plan's pins.
pub fn digest(manifest: &SkillManifest) -> Result<Digest, NoCanonicalForm> {
    Ok(Digest::of(&canonical_bytes(manifest)?))
}

/// Returns the canonical form of any JSON value.
pub fn json_bytes(value: &Value) -> Result<Vec<u8>, NoCanonicalForm> {
    bytes(Version::Lossless, value)
}

fn bytes(version: Version, value: &Value) -> Result<Vec<u8>, NoCanonicalForm> {
    let mut out = String::with_capacity(1024);
    write(version, value, &mut String::new(), &mut out)?;
    Ok(out.into_bytes())
}

fn write(
    version: Version,
    value: &Value,
    path: &mut String,
    out: &mut String,
) -> Result<(), NoCanonicalForm> {
    match value {
        Value::Object(fields) => return write_object(version, fields, path, out),
        Value::Array(items) => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                if index > 0 {
                    out.push(',');
                }
                with_path_token(path, &index.to_string(), |path| {
                    write(version, item, path, out)
                })?;
            }
            out.push(']');
        }
        Value::Number(number) => {
            let text = number_text(version, number).ok_or_else(|| NoCanonicalForm::Number {
                path: path.clone(),
                number: number.to_string(),
            })?;
            out.push_str(&text);
        }
        // `serde_json` escapes the same characters as `JSON.stringify`, in the same way.
        Value::Null | Value::Bool(_) | Value::String(_) => out.push_str(&value.to_string()),
    }
    Ok(())
}

fn write_object(
    version: Version,
    fields: &Map<String, Value>,
    path: &mut String,
    out: &mut String,
) -> Result<(), NoCanonicalForm> {
    let mut sorted: Vec<_> = fields.iter().collect();
    sorted.sort_by(|(left, _), (right, _)| order::total_order(left, right));
    // Comparing adjacent keys is sufficient. If the order of two keys is ambiguous, any key between them is also
    // ambiguous with one of the two.
    for ((left, _), (right, _)) in sorted.iter().zip(sorted.iter().skip(1)) {
        compare(left, right).map_err(|unsettled| NoCanonicalForm::Keys {
            path: path.clone(),
            left: (*left).clone(),
            right: (*right).clone(),
            unsettled,
        })?;
    }
    out.push('{');
    for (index, (key, item)) in sorted.into_iter().enumerate() {
        if index > 0 {
            out.push(',');
        }
        write(version, &Value::String(key.clone()), path, out)?;
        out.push(':');
        with_path_token(path, key, |path| write(version, item, path, out))?;
    }
    out.push('}');
    Ok(())
}

fn with_path_token<T>(path: &mut String, token: &str, then: impl FnOnce(&mut String) -> T) -> T {
    let length = path.len();
    path.push('/');
    path.push_str(&pointer::escape(token));
    let result = then(path);
    path.truncate(length);
    result
}

/// Formats a number as JavaScript does, but never rounds it, because the signed number must be the one that others
/// read.
fn number_text(version: Version, number: &Number) -> Option<String> {
    let text = format_ecmascript(number.as_f64().filter(|float| float.is_finite())?);
    if number.is_f64() {
        return Some(text);
    }
    let digits = number.to_string();
    (version == Version::Lossless || text == digits).then_some(digits)
}
