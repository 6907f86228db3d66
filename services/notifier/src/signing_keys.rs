//! The secrets with which webhooks are signed.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use ring::hmac;

/// The prefix of an encoded secret.
const PREFIX: &str = "whsec_";

#[derive(Debug, thiserror::Error)]
#[error("invalid webhook secret: expected `whsec_` followed by 24 to 64 base64-encoded bytes")]
pub struct InvalidSecret;

/// Parses the secrets in a file, one per line. Listing two lets receivers rotate from one to the other.
pub fn keys(text: &str) -> Result<Vec<hmac::Key>, InvalidSecret> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let keys = lines.map(|line| {
        let secret = line.strip_prefix(PREFIX).ok_or(InvalidSecret)?;
        let bytes = STANDARD.decode(secret).map_err(|_| InvalidSecret)?;
        if !(24..=64).contains(&bytes.len()) {
            return Err(InvalidSecret);
        }
        Ok(hmac::Key::new(hmac::HMAC_SHA256, &bytes))
    });
    let keys: Vec<_> = keys.collect::<Result<_, _>>()?;
    if keys.is_empty() {
        return Err(InvalidSecret);
    }
    Ok(keys)
}
