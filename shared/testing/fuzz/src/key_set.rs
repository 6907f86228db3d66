//! Fuzz target for the key sets (JWKS) of identity providers.

use auth::identity::{
    keys::{BYTES_MAX, Keys},
    token::Token,
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};

use crate::Reached;

pub const PROPERTIES: &[&str] = &["a key set"];

pub fn holds(bytes: &[u8]) -> Reached {
    let Ok(keys) = Keys::parse(bytes) else {
        return Reached::new();
    };
    assert!(bytes.len() <= BYTES_MAX);
    assert!(keys.count() + keys.unusable_keys().count() <= 100);
    let encoded = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
    for algorithm in ["RS256", "PS256", "ES256", "EdDSA"] {
        for signature in [&[0; 1][..], &[0; 64], &[1; 256]] {
            let header = format!("{{\"alg\":\"{algorithm}\"}}");
            let parts = [header.as_bytes(), b"{}", signature].map(encoded);
            let text = parts.join(".");
            let token = Token::parse(&text).unwrap();
            assert!(
                keys.verify(&token).is_err(),
                "a forged signature was accepted"
            );
        }
    }
    assert!(keys.contains(None));
    Reached::from(["a key set"])
}
