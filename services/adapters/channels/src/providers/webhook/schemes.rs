//! How each sender of webhooks signs, identifies and names its events. A request's headers select the scheme.

use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, STANDARD_NO_PAD},
};
use contracts::{
    canonical::Digest,
    problem::{Code, Problem},
};
use ring::{
    hmac,
    signature::{ED25519, UnparsedPublicKey},
};
use serde_json::Value;

use crate::providers::{Message, Request, parse_json, require_match, text_at, unix_seconds};

pub const KEY_BYTES_MIN: usize = 16;
pub const PUBLIC_PREFIX: &str = "whpk_";

const AGE_SECONDS_MAX: u64 = 5 * 60;

/// Each signature costs a pass over the body.
const SIGNATURES_MAX: usize = 8;

pub struct Scheme {
    /// The header with the signatures.
    header: &'static str,
    /// What separates the entries of that header.
    separator: char,
    /// The start of an entry with an HMAC-SHA256 signature.
    prefix: &'static str,
    /// The start of an entry with an Ed25519 signature.
    public_prefix: Option<&'static str>,
    decode: fn(&str) -> Option<Vec<u8>>,
    key: fn(&str) -> Option<Key>,
    /// What is signed before the body, each followed by a dot.
    signed: &'static [Field],
    timestamp: Option<Field>,
    /// It must be signed. Without it, the type and the body identify an event.
    id: Option<Field>,
    kind: Field,
}

/// Where a request has a value.
#[derive(Clone, Copy)]
enum Field {
    Header(&'static str),
    /// The entry of the signature header that starts with this.
    Entry(&'static str),
    /// A JSON pointer into the body.
    Body(&'static str),
}

const STANDARD_WEBHOOKS: Scheme = Scheme {
    header: "webhook-signature",
    separator: ' ',
    prefix: "v1,",
    public_prefix: Some("v1a,"),
    decode: from_base64,
    key: Key::standard,
    signed: &[
        Field::Header("webhook-id"),
        Field::Header("webhook-timestamp"),
    ],
    timestamp: Some(Field::Header("webhook-timestamp")),
    id: Some(Field::Header("webhook-id")),
    kind: Field::Body("/type"),
};

const SVIX: Scheme = Scheme {
    header: "svix-signature",
    signed: &[Field::Header("svix-id"), Field::Header("svix-timestamp")],
    timestamp: Some(Field::Header("svix-timestamp")),
    id: Some(Field::Header("svix-id")),
    ..STANDARD_WEBHOOKS
};

const STRIPE: Scheme = Scheme {
    header: "stripe-signature",
    separator: ',',
    prefix: "v1=",
    public_prefix: None,
    decode: |text| hex::decode(text).ok(),
    key: Key::plain,
    signed: &[Field::Entry("t=")],
    timestamp: Some(Field::Entry("t=")),
    id: Some(Field::Body("/id")),
    kind: Field::Body("/type"),
};

const SHOPIFY: Scheme = Scheme {
    header: "x-shopify-hmac-sha256",
    separator: ' ',
    prefix: "",
    public_prefix: None,
    decode: from_base64,
    key: Key::plain,
    signed: &[],
    timestamp: None,
    id: None,
    kind: Field::Header("x-shopify-topic"),
};

const SCHEMES: [&Scheme; 4] = [&SVIX, &STANDARD_WEBHOOKS, &STRIPE, &SHOPIFY];

pub enum Key {
    Shared(hmac::Key),
    Public(Vec<u8>),
}

impl Key {
    /// Reads a key in base64, as Standard Webhooks writes it.
    pub fn standard(secret: &str) -> Option<Self> {
        let (prefix, encoded) = secret.split_once('_').unwrap_or(("whsec", secret));
        let bytes = STANDARD_NO_PAD.decode(encoded.trim_end_matches('=')).ok()?;
        match prefix {
            _ if bytes.len() < KEY_BYTES_MIN => None,
            "whsec" => Some(Self::Shared(hmac::Key::new(hmac::HMAC_SHA256, &bytes))),
            "whpk" => Some(Self::Public(bytes)),
            _ => None,
        }
    }

    /// Uses the secret itself as the key. A public key is no secret.
    pub fn plain(secret: &str) -> Option<Self> {
        let is_secret = secret.len() >= KEY_BYTES_MIN && !secret.starts_with(PUBLIC_PREFIX);
        is_secret.then(|| Self::Shared(hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes())))
    }
}

impl Scheme {
    pub fn of(request: &Request<'_>) -> &'static Self {
        let used = SCHEMES
            .into_iter()
            .find(|it| request.headers.contains_key(it.header));
        used.unwrap_or(&STANDARD_WEBHOOKS)
    }

    /// Verifies and reads a request.
    pub fn read(&self, request: &Request<'_>) -> Result<Message, Problem> {
        self.verify(request)?;
        let payload = parse_json(request.body)?;
        let kind = self.field(self.kind, request, &payload).to_owned();
        let id = match self.id {
            Some(field) => self.field(field, request, &payload).to_owned(),
            None => Digest::of(&[kind.as_bytes(), b"\n", request.body].concat()).to_string(),
        };
        if id.is_empty() {
            return Err(Problem::new(Code::InvalidInput, "the event has no `id`"));
        }
        Ok(Message {
            thread: id.clone(),
            id,
            text: kind,
            payload,
            ..Message::default()
        })
    }

    fn verify(&self, request: &Request<'_>) -> Result<(), Problem> {
        let unparsed = Value::Null;
        let field = |it: Field| self.field(it, request, &unparsed);
        let mut content = Vec::new();
        for part in self.signed {
            content.extend(field(*part).bytes().chain(*b"."));
        }
        content.extend_from_slice(request.body);
        let is_valid = request.settings.secrets().filter_map(self.key).any(|key| {
            let mut entries = self.entries(request).take(SIGNATURES_MAX);
            entries.any(|it| self.is_signature(it, &key, &content))
        });
        let is_complete = self.signed.iter().all(|it| !field(*it).is_empty());
        require_match(is_valid && is_complete, self.header, "`secret`")?;
        let is_recent = |at: Field| {
            let seconds = field(at).parse();
            seconds.is_ok_and(|it| unix_seconds().abs_diff(it) <= AGE_SECONDS_MAX)
        };
        if self.timestamp.is_none_or(is_recent) {
            return Ok(());
        }
        let detail =
            "the request's timestamp differs from this server's clock by more than five minutes";
        Err(Problem::new(Code::Unauthenticated, detail))
    }

    fn is_signature(&self, entry: &str, key: &Key, content: &[u8]) -> bool {
        let after = |prefix: &str| (self.decode)(entry.strip_prefix(prefix)?);
        match key {
            Key::Shared(key) => {
                after(self.prefix).is_some_and(|it| hmac::verify(key, content, &it).is_ok())
            }
            Key::Public(key) => self.public_prefix.and_then(after).is_some_and(|it| {
                let key = UnparsedPublicKey::new(&ED25519, key);
                key.verify(content, &it).is_ok()
            }),
        }
    }

    fn entries<'a>(&self, request: &'a Request<'_>) -> impl Iterator<Item = &'a str> + use<'a> {
        let header = request.header(self.header);
        header.split(self.separator).map(str::trim)
    }

    fn field<'a>(&self, field: Field, request: &'a Request<'_>, payload: &'a Value) -> &'a str {
        let found = match field {
            Field::Header(name) => Some(request.header(name)),
            Field::Entry(start) => self.entries(request).find_map(|it| it.strip_prefix(start)),
            Field::Body(pointer) => text_at(payload, pointer),
        };
        found.unwrap_or_default()
    }
}

fn from_base64(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text).ok()
}

#[cfg(test)]
mod tests {
    use ring::signature::{Ed25519KeyPair, KeyPair as _};

    use super::*;

    #[test]
    fn a_public_key_is_not_accepted_as_a_shared_secret() {
        let pair = Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap();
        let secret = format!("whpk_{}", STANDARD.encode(pair.public_key()));
        assert!(Key::plain(&secret).is_none());
        let key = Key::standard(&secret).unwrap();
        let signature = format!("v1a,{}", STANDARD.encode(pair.sign(b"content")));
        assert!(STANDARD_WEBHOOKS.is_signature(&signature, &key, b"content"));
        assert!(!STANDARD_WEBHOOKS.is_signature(&signature, &key, b"other"));
        let forged = hmac::sign(
            &hmac::Key::new(hmac::HMAC_SHA256, pair.public_key().as_ref()),
            b"content",
        );
        let forged = format!("v1,{}", STANDARD.encode(forged));
        assert!(!STANDARD_WEBHOOKS.is_signature(&forged, &key, b"content"));
    }
}
