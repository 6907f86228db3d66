//! Token parsing. The content of a parsed token is not yet trusted.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use compiler::input;
use serde_json::{Map, Value};

use super::{
    document::Algorithm,
    invalid::{Invalid, TOKEN_BYTES_MAX},
};

/// The maximum length of a key ID. Real IDs are thumbprints or a few words.
const KID_CHARS_MAX: usize = 256;

/// A JWS in compact form: `<header>.<claims>.<signature>`.
pub struct Token<'a> {
    /// The bytes that the signature covers.
    pub signed: &'a [u8],
    /// The signature, in base64url.
    pub signature: &'a str,
    pub header: Header,
    pub claims: Value,
}

pub struct Header {
    pub algorithm: Algorithm,
    pub key: Option<String>,
    pub kind: Option<String>,
}

/// Returns `true` if the string looks like a signed token, whether or not it is valid.
pub fn is_alike(text: &str) -> bool {
    text.contains('.')
}

impl<'a> Token<'a> {
    /// Parses a token. Duplicate fields and non-canonical encodings are rejected, so that a token has only one
    /// interpretation.
    pub fn parse(text: &'a str) -> Result<Self, Invalid> {
        if text.len() > TOKEN_BYTES_MAX {
            return Err(Invalid::TooLong);
        }
        let (signed, signature) = text.rsplit_once('.').ok_or(Invalid::Form)?;
        let (header, claims) = signed.split_once('.').ok_or(Invalid::Form)?;
        let (header, claims) = (object(header)?, object(claims)?);
        decoded(signature)?;
        Ok(Self {
            signed: signed.as_bytes(),
            signature,
            header: Header::read(&header)?,
            claims: Value::Object(claims),
        })
    }
}

impl Header {
    /// Reads the header. Other fields, such as an embedded key or a key URL, are ignored.
    fn read(members: &Map<String, Value>) -> Result<Self, Invalid> {
        let text = |name: &str| match members.get(name) {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text.clone())),
            Some(_) => Err(Invalid::Form),
        };
        if members.contains_key("crit") {
            return Err(Invalid::Critical);
        }
        let algorithm = text("alg")?.ok_or(Invalid::Algorithm)?;
        let key = text("kid")?;
        if key.as_ref().is_some_and(|key| key.len() > KID_CHARS_MAX) {
            return Err(Invalid::UnknownKey);
        }
        Ok(Self {
            algorithm: Algorithm::parse(&algorithm).ok_or(Invalid::Algorithm)?,
            key,
            kind: text("typ")?,
        })
    }
}

fn object(part: &str) -> Result<Map<String, Value>, Invalid> {
    input::parse(&decoded(part)?).map_err(|_| Invalid::Form)
}

fn decoded(part: &str) -> Result<Vec<u8>, Invalid> {
    match URL_SAFE_NO_PAD.decode(part) {
        Ok(bytes) if !bytes.is_empty() => Ok(bytes),
        Ok(_) | Err(_) => Err(Invalid::Form),
    }
}
