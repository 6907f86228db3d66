//! Token parsing. The content of a parsed token is not yet trusted.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use compiler::input;
use serde_json::{Map, Value};

use super::{
    document::Algorithm,
    token_error::{InvalidToken, TOKEN_BYTES_MAX},
};

/// The maximum length of a key ID. Real IDs are thumbprints or a few words.
const KID_CHARS_MAX: usize = 256;

/// A JWS in compact form: `<header>.<claims>.<signature>`.
pub struct Token<'a> {
    /// The bytes that the signature covers.
    pub signing_input: &'a [u8],
    /// The signature, in base64url.
    pub signature: &'a str,
    pub header: Header,
    pub claims: Value,
}

pub struct Header {
    pub algorithm: Algorithm,
    pub key_id: Option<String>,
    pub kind: Option<String>,
}

/// Returns `true` if the string looks like a signed token, whether or not it is valid.
pub fn looks_like_jwt(text: &str) -> bool {
    text.contains('.')
}

impl<'a> Token<'a> {
    /// Parses a token. Duplicate fields and non-canonical encodings are rejected, so that a token has only one
    /// interpretation.
    pub fn parse(text: &'a str) -> Result<Self, InvalidToken> {
        if text.len() > TOKEN_BYTES_MAX {
            return Err(InvalidToken::TooLong);
        }
        let (signed, signature) = text.rsplit_once('.').ok_or(InvalidToken::Malformed)?;
        let (header, claims) = signed.split_once('.').ok_or(InvalidToken::Malformed)?;
        let header = decode_object(header)?;
        let claims = decode_object(claims)?;
        decode_base64url(signature)?;
        Ok(Self {
            signing_input: signed.as_bytes(),
            signature,
            header: Header::read(&header)?,
            claims: Value::Object(claims),
        })
    }
}

impl Header {
    /// Reads the header. Other fields, such as an embedded key or a key URL, are ignored.
    fn read(fields: &Map<String, Value>) -> Result<Self, InvalidToken> {
        let text = |name: &str| match fields.get(name) {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text.clone())),
            Some(_) => Err(InvalidToken::Malformed),
        };
        if fields.contains_key("crit") {
            return Err(InvalidToken::CriticalHeader);
        }
        let algorithm = text("alg")?.ok_or(InvalidToken::Algorithm)?;
        let key = text("kid")?;
        if key.as_ref().is_some_and(|key| key.len() > KID_CHARS_MAX) {
            return Err(InvalidToken::UnknownKey);
        }
        Ok(Self {
            // Unsupported algorithms fail to parse, notably `none` and shared-secret algorithms.
            algorithm: serde_json::from_value(algorithm.into())
                .map_err(|_| InvalidToken::Algorithm)?,
            key_id: key,
            kind: text("typ")?,
        })
    }
}

fn decode_object(part: &str) -> Result<Map<String, Value>, InvalidToken> {
    input::parse(&decode_base64url(part)?).map_err(|_| InvalidToken::Malformed)
}

fn decode_base64url(part: &str) -> Result<Vec<u8>, InvalidToken> {
    match URL_SAFE_NO_PAD.decode(part) {
        Ok(bytes) if !bytes.is_empty() => Ok(bytes),
        Ok(_) | Err(_) => Err(InvalidToken::Malformed),
    }
}
