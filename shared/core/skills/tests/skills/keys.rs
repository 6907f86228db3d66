use base64::{Engine as _, engine::general_purpose::STANDARD};
use skills::key::{
    InvalidPublicKey, keygen, private_key_from_pem, private_key_pem, public_key_from_text,
    public_key_text,
};

use crate::{canonical::vectors, foreign::FOREIGN};

#[test]
fn private_keys_are_written_as_node_writes_them() {
    for (seed, vector) in (1_u8..).zip(vectors().signatures) {
        let key = keygen([seed; 32]);
        assert_eq!(*private_key_pem(&key).unwrap(), vector.private_key_pem);
        assert_eq!(private_key_from_pem(&vector.private_key_pem).unwrap(), key);
        assert_eq!(
            public_key_text(&key.verifying_key()).unwrap(),
            vector.public_key_spki
        );
    }
}

#[test]
fn the_three_encodings_of_a_public_key_are_equal() {
    for vector in vectors().signatures {
        let key = public_key_from_text(&vector.public_key_spki).unwrap();
        let padded = format!("\n{}\n", vector.public_key_raw);
        for text in [vector.public_key_pem, vector.public_key_raw, padded] {
            assert_eq!(public_key_from_text(&text).unwrap(), key);
        }
    }
}

#[test]
fn an_invalid_key_is_rejected_with_the_reason() {
    let error = |text: &str| public_key_from_text(text).unwrap_err();
    assert_eq!(error(&STANDARD.encode([0; 32])), InvalidPublicKey::Weak);
    let private = &vectors().signatures[0].private_key_pem;
    assert_eq!(error(private), InvalidPublicKey::Private);
    for text in ["", "AAAA", "not base64!", "MCowBQYDK2VwAyEA"] {
        assert_eq!(error(text), InvalidPublicKey::Malformed, "{text}");
    }
    let why = |name: &str| error(FOREIGN.bad(name)).to_string();
    assert!(why("PKCS #1").contains("has the label `RSA PUBLIC KEY`"));
    assert!(why("a certificate").contains("has the label `CERTIFICATE`"));
    assert!(why("P-256").contains("unsupported key algorithm 1.2.840.10045.2.1"));
    assert!(why("RSA of 1024 bits").ends_with("2048 to 8192 bits, but has 1024"));
    assert!(why("RSA of 8193 bits").ends_with("but has 8193"));
    assert!(why("RSA with exponent 3").contains("65537"));
    assert!(why("RSA with an even modulus").contains("even"));
    assert!(why("RSA-PSS with parameters").contains("parameters"));
    assert!(private_key_from_pem("-----BEGIN PRIVATE KEY-----").is_err());
}
