//! Decodes the text form of a public key into bytes.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use contracts::truncate;

use super::InvalidPublicKey;

/// The maximum length of an encoded key. The SPKI of an 8,192-bit RSA key is 1,500 characters in PEM.
const TEXT_BYTES_MAX: usize = 4096;

const LABEL: &str = "PUBLIC KEY";

/// Decodes a PEM document or a base64 string, without validating the content.
pub(super) fn decode_key_text(text: &str) -> Result<Vec<u8>, InvalidPublicKey> {
    if text.len() > TEXT_BYTES_MAX {
        return Err(InvalidPublicKey::Malformed);
    }
    let text = text.trim();
    let body = match text.strip_prefix("-----BEGIN ") {
        Some(rest) => &pem_body(rest)?,
        None => text,
    };
    STANDARD
        .decode(body)
        .map_err(|_| InvalidPublicKey::Malformed)
}

/// Returns the base64 body of a single PEM document. `rest` is the text after `-----BEGIN `.
fn pem_body(rest: &str) -> Result<String, InvalidPublicKey> {
    let (label, rest) = rest
        .split_once("-----")
        .ok_or(InvalidPublicKey::Malformed)?;
    if label.contains("PRIVATE KEY") {
        return Err(InvalidPublicKey::Private);
    }
    if label != LABEL {
        return Err(InvalidPublicKey::Label(truncate::chars(label, 40)));
    }
    let body = rest
        .strip_suffix("-----END PUBLIC KEY-----")
        .filter(|body| !body.contains('-'))
        .ok_or(InvalidPublicKey::Malformed)?;
    Ok(body.chars().filter(|c| !c.is_ascii_whitespace()).collect())
}
