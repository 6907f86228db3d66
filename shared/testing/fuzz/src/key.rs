//! Fuzz target for publisher keys and their signatures.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use skills::key::{private_key_from_pem, private_key_pem, public_key_from_text, public_key_text};

use crate::{Reached, message::split_once};

pub const PROPERTIES: &[&str] = &["a private key", "a public key", "a valid signature"];

/// The input is a key as text. After an empty line, it can also contain a base64 signature on one line, followed by
/// the signed message.
pub fn holds(bytes: &[u8]) -> Reached {
    let (key, rest) = split_once(bytes, b"\n\n");
    let mut reached = Reached::new();
    let Ok(text) = std::str::from_utf8(key) else {
        return reached;
    };
    if let Ok(private) = private_key_from_pem(text) {
        let pem = private_key_pem(&private).unwrap();
        assert_eq!(private_key_from_pem(&pem).unwrap(), private);
        let public = public_key_text(&private.verifying_key()).unwrap();
        assert!(public_key_from_text(&public).is_ok());
        assert!(
            public_key_from_text(text).is_err(),
            "a private key was accepted as a public key"
        );
        reached.insert("a private key");
    }
    let Ok(key) = public_key_from_text(text) else {
        return reached;
    };
    reached.insert("a public key");
    assert!(!text.contains("PRIVATE"));
    assert_eq!(public_key_from_text(text).as_ref(), Ok(&key));
    let (signature, message) = split_once(rest, b"\n");
    if let Ok(signature) = STANDARD.decode(signature)
        && key.verify(message, &signature).is_ok()
    {
        let other = [message, b"!"].concat();
        assert!(key.verify(&other, &signature).is_err());
        let longer = [&signature[..], &[0]].concat();
        assert!(key.verify(message, &longer).is_err());
        reached.insert("a valid signature");
    }
    reached
}
