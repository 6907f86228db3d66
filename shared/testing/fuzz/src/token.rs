//! Fuzz target for signed and unsigned bearer tokens.

use std::sync::LazyLock;

use auth::{
    identity::{TOKEN_BYTES_MAX, keys::Keys, looks_like_jwt, token::Token},
    principals::bearer,
};
use axum::http::{HeaderMap, HeaderValue, header::AUTHORIZATION};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use ed25519_dalek::SigningKey;
use serde_json::json;

use crate::Reached;

pub const PROPERTIES: &[&str] = &["a bearer", "a token", "a valid signature"];

/// The public key for the signed tokens in the corpus. The private key is not secret, because it protects nothing.
static KEYS: LazyLock<Keys> = LazyLock::new(|| {
    let public = SigningKey::from_bytes(&[7; 32]).verifying_key();

    let x = URL_SAFE_NO_PAD.encode(public.as_bytes());
    let keys = json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "kid": "one", "x": x }] });
    Keys::parse(keys.to_string().as_bytes()).unwrap()
});

/// The input is the value of an `Authorization` header.
pub fn holds(bytes: &[u8]) -> Reached {
    let Ok(value) = HeaderValue::from_bytes(bytes) else {
        return Reached::new();
    };
    let headers = HeaderMap::from_iter([(AUTHORIZATION, value)]);
    let Ok(text) = bearer(&headers) else {
        return Reached::new();
    };
    let mut reached = Reached::from(["a bearer"]);
    assert!(text.len() >= 32 && !text.contains(' '));
    let Ok(token) = Token::parse(text) else {
        return reached;
    };
    reached.insert("a token");
    assert!(text.len() <= TOKEN_BYTES_MAX);
    assert!(
        looks_like_jwt(text),
        "a signed token was not recognized as one"
    );
    assert_eq!(text.matches('.').count(), 2);
    assert!(token.claims.is_object());
    // Each dot-separated segment must have only one valid base64 encoding, so that a token has exactly one
    // representation.
    let parts = text.split('.').map(|part| {
        let bytes = URL_SAFE_NO_PAD.decode(part).unwrap();
        URL_SAFE_NO_PAD.encode(bytes)
    });
    assert_eq!(parts.collect::<Vec<_>>().join("."), text);
    if KEYS.verify(&token).is_ok() {
        assert_eq!(
            serde_json::to_value(token.header.algorithm).unwrap(),
            "EdDSA"
        );
        // The signature must not be valid for other claims.
        let parts: Vec<&str> = text.split('.').collect();
        let other = [parts[0], "eyJzdWIiOiJyb290In0", parts[2]].join(".");
        let other = Token::parse(&other).unwrap();
        assert!(
            KEYS.verify(&other).is_err(),
            "the signature is valid for different claims"
        );
        reached.insert("a valid signature");
    }
    reached
}
